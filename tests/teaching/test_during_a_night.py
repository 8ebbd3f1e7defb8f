"""During a night of the pager, the rest of the course judges nothing, changes nothing, and offers to end the night."""

import ipywidgets
import pytest

from superlearner.errors import SuperlearnerError
from superlearner.examples.hall import Hall
from superlearner.otp import child
from superlearner.teaching import Progress, Questions, lesson
from superlearner.teaching.content.honest_hall import HonestHall
from superlearner.teaching.definition.exercise_script import worked_solution
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.drill import Drill, Goal, Lane
from superlearner.teaching.drill.panel import DrillPanel
from superlearner.teaching.protocols.live_panel import LivePanel
from superlearner.teaching.questions.live_runs import LessonProtocol
from superlearner.testing import Network, VirtualCluster
from superlearner.views.live.base import parts_of
from tests.support.cluster.signal_kit import until

RUNNING = "A night of the pager is running"
TYPED = "cluster.chaos.concealment().end()"


@pytest.fixture
def cluster():
    with VirtualCluster() as cluster:
        yield cluster


@pytest.fixture
def q(cluster):
    return Questions(find_lesson("01"), Progress(), cluster)


@pytest.fixture
def night(cluster):
    hidden = cluster.chaos.conceal()
    hidden.delay("alpha", "beta", 0.01)
    cluster.drain("gamma")
    return hidden


def buttons(widget, label):
    return [
        one for one in parts_of(widget) if isinstance(one, ipywidgets.Button) and one.description == label
    ]


def press(widget, label):
    [button] = buttons(widget, label)
    button.click()


def assert_explains_and_changes_nothing(text, cluster, night):
    assert RUNNING in text
    assert TYPED in text
    assert "delay" not in text
    assert cluster.chaos.concealment() == night
    assert [node.name for node in cluster.nodes()] == ["alpha", "beta"]
    assert cluster.sandboxes() == []


def test_opening_a_lesson_restores_no_node(cluster, night, capsys):
    lesson("01", cluster)
    assert_explains_and_changes_nothing(capsys.readouterr().out, cluster, night)


def test_a_check_is_not_judged_until_the_night_has_ended(cluster, q, night):
    counter = worked_solution(q.lesson, q.lesson.questions()["counter"])
    shown = q.check("counter", counter)
    assert shown.text.startswith("[not judged]")
    assert_explains_and_changes_nothing(shown.text, cluster, night)
    assert not Progress().entries(q.lesson.name)

    press(shown.widget, "End the night")
    assert q.check("counter", counter).outcome == "passed"


def test_an_experiment_is_not_judged(cluster, q, night, capsys):
    with q.experiment("process"):
        pass
    assert_explains_and_changes_nothing(capsys.readouterr().out, cluster, night)
    assert not Progress().entries(q.lesson.name)


def test_a_drill_opens_only_after_the_night(cluster, night):
    drill = Drill(
        "A shop",
        open=lambda run: run.start(child(Hall, name="hall")),
        lanes=[Lane("hall", lambda run, _order: run.box().call("hall", "buy"))],
        controls=[],
        goals=[Goal("Sell", "Wait.", "It sells.", lambda run: bool(run.customers) and "Sold.")],
        solution=[[]],
    )
    with DrillPanel(drill, cluster, "test") as panel:
        with pytest.raises(SuperlearnerError, match="The shop did not open"):
            panel.open()
        assert_explains_and_changes_nothing(panel.text(), cluster, night)
        until(lambda: buttons(panel.widget, "End the night"))
        press(panel.widget, "End the night")
        assert "The night is over" in panel.text()
        until(lambda: not buttons(panel.widget, "End the night"))
        panel.open()
        assert panel.is_open


def test_the_tour_opens_only_after_the_night(cluster, night):
    with HonestHall(cluster) as tour:
        press(tour.widget, "Kill its node")
        cluster.sleep(1)
        assert_explains_and_changes_nothing(tour.text(), cluster, night)
        press(tour.widget, "End the night")
        cluster.sleep(1)
        assert RUNNING not in tour.text()
        assert len(cluster.sandboxes()) == 1


def test_the_live_panel_does_not_start(cluster, q, night):
    with LivePanel(LessonProtocol(q._context, network=Network(Hall))) as panel:
        press(panel.widget, "Start")
        until(lambda: panel._hand is None)
        assert_explains_and_changes_nothing(panel._verdict.value, cluster, night)
        press(panel.widget, "End the night")
        assert cluster.chaos.concealment() is None
        assert not buttons(panel.widget, "End the night")
