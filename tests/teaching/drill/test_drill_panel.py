"""The drill's panel: when it runs, which code it runs, and what it leaves behind."""

import asyncio
from dataclasses import replace

import pytest

import superlearner as sl
from superlearner.errors import InvalidSpec, SuperlearnerError
from superlearner.examples.hall import Hall
from superlearner.otp import GenServer, Reply, child
from superlearner.teaching import NoQuestion, Progress, lesson
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.drill import PATIENCE, Button, Choice, Drill, Goal, Lane
from superlearner.teaching.drill.panel import DrillPanel
from superlearner.teaching.housekeeping.background_runs import DRILLS, RUNNING
from superlearner.teaching.site.outline import outline
from superlearner.testing import VirtualCluster
from superlearner.views.charts.plot import Mark, Plot, Series
from tests.support.cluster.signal_kit import until
from tests.support.teaching.drill_kit import panel_of


async def freeze(run):
    await run.inject(run.cluster.chaos.pause_sandbox(run.id("shop")))
    return "Frozen."


async def dawdle(run):
    await asyncio.sleep(5)


WAIT = Goal(
    "Make them wait", "Freeze it.", "It cannot reply.", lambda run: len(run.waiting()) > 2 and "Three wait."
)
SHOP = Drill(
    "A shop",
    open=lambda run: run.start(child(Hall, name="hall")),
    lanes=[Lane("hall", lambda run, _order: run.box().call("hall", "buy", PATIENCE), queue=5)],
    controls=[
        Button("Freeze", freeze, when=lambda run: not run.faults()),
        Button("Dawdle", dawdle),
        Choice("Weather", ["dry", "wet"]),
    ],
    goals=[WAIT],
    solution=[["Freeze"]],
)


@pytest.fixture
def cluster():
    with VirtualCluster() as cluster:
        yield cluster
    assert not RUNNING + DRILLS


@pytest.fixture
def panel(cluster):
    with DrillPanel(SHOP, cluster, "test") as panel:
        yield panel


def is_clean(cluster):
    return not cluster.sandboxes() and not cluster.chaos.faults()


def test_nothing_runs_before_the_shop_is_opened(cluster, panel):
    panel.controls["Freeze"].click()
    cluster.sleep(5)
    assert is_clean(cluster)
    assert "simulated cluster" in panel.text()
    assert "Press “Open the shop” first." in panel.text()


def test_customers_queue_and_then_go_home_and_the_chart_names_each_click(panel):
    panel.open()
    panel.make(2, "Freeze", ("Weather", "wet"), 5)
    assert len(panel.run.waiting()) == 5
    assert panel.reached == {"Make them wait": "Three wait."}
    text = panel.text()
    assert all(part in text for part in (": Freeze", ": Weather: wet", "went home: ", "waiting: 5"))
    assert [panel.run.customers[end].choices["Weather"] for end in (0, -1)] == ["dry", "wet"]


def test_a_button_is_refused_while_another_acts_or_while_it_is_not_possible(cluster, panel):
    panel.open()
    panel.controls["Dawdle"].click()
    assert panel.run.news == "Dawdle…"
    panel.controls["Freeze"].click()
    cluster.sleep(1)
    assert "“Dawdle” has not finished" in panel.run.news
    panel.make("Freeze")
    panel.controls["Freeze"].click()
    cluster.sleep(1)
    assert "“Freeze” is not possible" in panel.run.news
    assert [press.label for press in panel.run.presses] == ["Dawdle", "Freeze"]


def test_a_fault_that_someone_else_heals_no_longer_counts(cluster, panel):
    panel.open()
    panel.make("Freeze")
    cluster.chaos.heal()
    panel.make("Freeze")
    assert len(cluster.chaos.faults()) == 1


@pytest.mark.parametrize("seconds", [0, 0.1, 0.101, 0.102, 0.104, 0.108, 0.2])
def test_closing_during_an_injection_leaves_no_fault(cluster, panel, seconds):
    panel.open()
    panel.controls["Freeze"].click()
    cluster.sleep(seconds)
    panel.stop()
    cluster.sleep(1)
    assert is_clean(cluster)


def test_closing_spares_other_faults_and_sandboxes(cluster, panel):
    cluster.create_sandbox("test-other", Hall)
    panel.open()
    panel.make("Freeze")
    fault = cluster.chaos.delay("alpha", "beta", 0.01)
    panel.stop()
    assert [info.id for info in cluster.sandboxes()] == ["test-other"]
    assert [one.id for one in cluster.chaos.faults()] == [fault.id]
    with pytest.raises(SuperlearnerError, match=r"could not open.*chaos\.heal"):
        panel.open()


def test_a_refusal_to_open_does_not_wait_for_a_node_that_is_cut_off(cluster, panel):
    cluster.chaos.partition([["scheduler", "alpha", "beta"], ["gamma"]])
    cluster.sleep(10)
    began = cluster.time()
    with pytest.raises(SuperlearnerError, match=r"could not open.*chaos\.heal"):
        panel.open()
    assert cluster.time() - began < 1


def test_closing_during_the_opening_is_acknowledged_and_invites_nobody(cluster):
    news = []

    def open_and_close(run):
        panel._doors.click()
        news.append(run.news)
        SHOP.open(run)
        run.say("Come in.")

    with DrillPanel(replace(SHOP, open=open_and_close), cluster, "test") as panel:
        cluster.subscribe(lambda _: news.append(panel.run.news), "sandbox_destroyed")
        with pytest.raises(SuperlearnerError, match="The shop is closed"):
            panel.open()
    assert news == ["Closing the shop…"] * 2
    assert is_clean(cluster)


def test_it_closes_when_it_is_out_of_view(cluster, panel):
    panel.open()
    panel.make("Freeze")
    cluster.sleep(40)
    panel.chart._handle_custom_msg({"heartbeat": True}, [])
    cluster.sleep(40)
    assert panel.is_open
    cluster.sleep(10)
    assert "out of view" in panel.run.news
    assert is_clean(cluster)


def experiment(q, cluster):
    q.predict("hand", "again")
    with q.experiment("hand"):
        pass


def another_drill(q, cluster):
    with DrillPanel(SHOP, cluster, "other") as other:
        other.open()


class Forgetful(GenServer):
    def init(self, name):
        return 0

    def handle_call(self, request, sender, state):
        return Reply("seat 1", state)


@pytest.mark.parametrize(
    ("act", "reason"),
    [
        (lambda q, _: q.check("travel", Forgetful), "A check has started"),
        (experiment, "An experiment has started"),
        (another_drill, "Another run has started"),
        (lambda q, _: q.clean_up(), "q.clean_up()"),
        (lambda _, cluster: lesson("09", cluster), "opened again"),
    ],
)
def test_other_work_closes_it_first(cluster, panel, tmp_path, act, reason):
    q = lesson("09", cluster, progress=Progress(tmp_path / "progress.json"))
    panel.open()
    panel.make("Freeze")
    act(q, cluster)
    assert reason in panel.run.news
    assert is_clean(cluster)


def raises(*_):
    raise KeyError("oops")


def opens_and_raises(run):
    SHOP.open(run)
    raises()


@pytest.mark.parametrize(
    "broken",
    [{"open": opens_and_raises}, {"strip": raises}, {"controls": [Button("Freeze", raises)]}],
    ids=["open", "strip", "button"],
)
def test_an_exception_closes_the_shop_and_is_shown(cluster, broken):
    with DrillPanel(replace(SHOP, **broken), cluster, "test") as panel:
        with pytest.raises(SuperlearnerError, match=r"The shop is closed\. .*KeyError: 'oops'"):
            panel.play()
        assert is_clean(cluster)


def test_a_goal_that_raises_says_so_and_the_shop_stays_open(cluster):
    with DrillPanel(replace(SHOP, goals=[replace(WAIT, reached=raises)]), cluster, "test") as panel:
        panel.open()
        until(lambda: "cannot be checked: KeyError" in panel._cards[0].value, 10)
        assert panel.is_open


def test_it_runs_the_learners_code_right_or_wrong_and_says_so(cluster, tmp_path):
    with panel_of("09", cluster, tmp_path, Forgetful) as panel:
        panel.open()
        panel.make(3)
        assert "Your TravellingHall, on a simulated cluster" in panel.text()
        assert "sold twice: " in panel.text()
    with panel_of("09", cluster, tmp_path) as panel:
        panel.open()
        assert "The worked TravellingHall" in panel.text()


def test_withheld_solution_is_not_run(cluster, tmp_path, monkeypatch):
    monkeypatch.setattr(Lesson, "has_solutions", False)
    with panel_of("09", cluster, tmp_path) as panel, pytest.raises(SuperlearnerError, match="needs your own"):
        panel.open()


def test_goals_are_saved_for_the_course_panel_and_do_not_count_towards_the_lesson(cluster, tmp_path):
    progress = Progress(tmp_path / "progress.json")
    q = lesson("09", cluster, progress=progress)
    before = q.progress().text
    with q.drill() as panel:
        panel.open()
        panel.make(*panel.drill.solution[0], 2)
    assert q.progress().text == before

    (notebook,) = (
        one for one in outline([q.lesson], simulated=True)["parts"][0]["notebooks"] if one["number"] == 9
    )
    (goals,) = (step["goals"] for step in notebook["steps"] if "goals" in step)
    entries = progress.entries(q.lesson.name)
    assert [key in entries and entries[key].outcome in done for key, done in goals.items()] == [
        True,
        False,
        False,
    ]
    with q.drill() as later:
        assert ["reached earlier" in card.value for card in later._cards] == [True, False, False]


def test_a_lesson_without_a_drill_says_so(cluster):
    with pytest.raises(NoQuestion, match=r"no drill\.py"):
        lesson("13", cluster).drill()


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"solution": [["Frieze"]]}, "has the move 'Frieze'"),
        ({"solution": [[("Weather", "snow")]]}, "has the move"),
        ({"solution": []}, "each of the 1 goals"),
        ({"goals": [WAIT, WAIT], "solution": [[], []]}, "'Make them wait' twice"),
        ({"goals": [replace(WAIT, reached=[bool, bool])]}, "one condition"),
        ({"chart": "waits"}, "choose lane, wait or reply"),
    ],
)
def test_an_invalid_declaration_is_refused(changes, message):
    with pytest.raises(InvalidSpec, match=message):
        replace(SHOP, **changes)


def test_marks_that_would_overlap_share_a_label():
    marks = [Mark(2, "Freeze"), Mark(10, "Kill"), Mark(10.3, "Kill"), Mark(15, "Heal")]
    data = Plot("Waits", [Series("served", [1], [0])], x_range=(0, 20), marks=marks).properties()["marks"][
        "data"
    ]
    assert data == {"x": [2, 10, 10.3, 15], "label": ["Freeze", "", "Kill ×2", "Heal"]}


@pytest.mark.slow
def test_the_doors_open_and_close_in_the_background_and_its_sandboxes_depend_on_this_kernel():
    with sl.Cluster(3) as cluster:
        with DrillPanel(SHOP, cluster, "test") as panel:
            panel._doors.click()
            panel._doors.click()  # while it is still opening
            until(lambda: panel._doors.description == "Open the shop" and not RUNNING, 60)
            assert is_clean(cluster)
            panel._doors.click()
            until(panel.run.between, 60)
            (info,) = cluster.sandboxes()
            assert info.id in cluster._actor_calls().owner._owned
        assert is_clean(cluster)
