"""The tour of 00_start_here, through its buttons, on a simulated and on a real cluster."""

from pathlib import Path

import ipywidgets
import pytest

import superlearner as sl
from superlearner.teaching.content.honest_hall import HonestHall, box_office, words
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.testing import VirtualCluster
from superlearner.views.live import audience
from superlearner.views.live.base import parts_of
from superlearner.views.text.seats import SeatMap
from tests.support.pace import scaled

FAULTS = ("Kill the process", "Kill its node", "Cut off its node")


class Learner:
    def __init__(self, cluster, tour):
        self.cluster = cluster
        self.tour = tour
        self.office = tour._office

    def press(self, label):
        self.tour._draw()
        buttons = [part for part in parts_of(self.tour.widget) if isinstance(part, ipywidgets.Button)]
        (button,) = [button for button in buttons if button.description.endswith(label)]
        button.click()
        self.watch_until(lambda: not self.office._presses)

    def watch_until(self, condition):
        deadline = self.cluster.time() + scaled(60)
        while not condition():
            assert self.cluster.time() < deadline, self.tour.text()
            self.office.watched()
            self.cluster.sleep(0.02)

    def play(self, saving, fault, after=10):
        before = self.office.show
        self.press(saving)
        self.watch_until(lambda: self.office.show is not before and self.office.show.last_seat >= after)
        self.press(fault)
        return self.result()

    def result(self):
        self.watch_until(lambda: not self.office.is_selling)
        return self.tour.text()

    def red_seats(self):
        self.tour._draw()
        drawn = self.tour.chart.content[0]["properties"]["seats"]["data"]
        return [seat for seat, owners in enumerate(drawn["owners"], 1) if owners == "×2"]

    def forgotten_seats(self):
        """Return the lost sales according to the cluster: its restored checkpoint and the hall's own count."""
        (info,) = self.cluster.sandboxes()
        show = self.office.show
        saved = 0
        if show.restart.detail.get("restored"):
            saved = int(self.cluster.snapshot().saved[info.id].restored.values["hall"])
        lost = len(show.customers) - self.cluster.sandbox(info.id).get_state("hall")
        return list(range(saved + 1, saved + lost + 1))


@pytest.fixture
def learner():
    with VirtualCluster() as cluster, HonestHall(cluster) as tour:
        yield Learner(cluster, tour)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("saving", "losses", "why"),
    [
        ("never", {10}, "had sold 10 seats and saved nothing"),
        # The seventh customer arrives as the checkpoint is taken.
        ("every 2 s", {3, 4}, "had sold 10 seats, but it restarted from a checkpoint that had only {saved}."),
        ("every sale", {0}, "Each sale was saved before"),
    ],
)
def test_red_seats_are_the_sales_that_the_cluster_lost(learner, saving, losses, why):
    for fault in FAULTS:
        text = learner.play(saving, fault)
        twice = learner.forgotten_seats()
        assert len(twice) in losses
        assert learner.red_seats() == twice
        assert why.format(saved=10 - len(twice)) in text
        assert (f"✕ {len(twice)} sold twice" if twice else "✓ none sold twice") in text
        assert (learner.office.show.longest_wait > 2) == (fault == "Cut off its node")
    assert text.count("not tried") == 6
    assert ("through all three faults" in text) == (not twice)
    assert "(simulated cluster)" in text


def test_a_kill_just_after_a_checkpoint_is_called_luck(learner):
    learner.press("every 2 s")
    learner.cluster.sleep(1)
    learner.press("Pause")
    learner.cluster.sleep(3)
    learner.press("Kill its node")
    text = learner.result()
    assert "No seat was sold twice. That was luck" in text
    assert "none, by luck" in text


@pytest.mark.slow
def test_a_kill_before_the_first_checkpoint_loses_everything(learner):
    assert "before its first save" in learner.play("every 2 s", "Kill its node", after=2)
    assert learner.red_seats() == [1, 2]


@pytest.mark.slow
def test_a_fault_between_shows_waits_for_sales_and_a_second_one_is_ignored(learner):
    learner.press("Cut off its node")
    assert "Its node will be cut off after seat 10." in learner.tour.text()
    learner.watch_until(lambda: learner.office.show.waiting > 2)
    learner.press("Kill its node")
    assert "Seats 1 to 10 were sold twice." in learner.result()
    assert len(learner.cluster.events(kind="fault_injected")) == 1


@pytest.mark.slow
def test_the_stage_says_how_long_customers_have_waited(learner):
    learner.press("Cut off its node")
    learner.watch_until(lambda: learner.office.show.waiting == 4)
    learner.press("Pause")
    learner.cluster.sleep(0.5)
    learner.tour._draw()
    learner.tour._picture.draw(learner.cluster.snapshot())
    assert "4 customers wait, the first for 1." in learner.tour.text()


@pytest.mark.slow
def test_its_faults_leave_no_open_alert_for_the_first_lesson(learner):
    for fault in ["Kill its node", "Cut off its node"] * 2:
        learner.play("every sale", fault, after=1)
        learner.cluster.sleep(box_office.HEAL_AFTER + 3)
    (alert,) = learner.cluster.alerts("firing")
    assert alert.rule == "flapping"
    assert alert.acknowledged is not None


@pytest.mark.slow
def test_a_sold_out_hall_begins_the_next_show(learner, monkeypatch):
    monkeypatch.setattr(box_office, "SEATS", 12)
    learner.press("Open the doors")
    first = learner.office.show
    learner.watch_until(lambda: learner.office.show is not first and learner.office.show.last_seat == 12)
    assert first.seats.text() == "12 tickets for 12 seats. No seat was sold twice."
    learner.press("Cut off its node")  # too late for this show
    assert "22 tickets for 12 seats" in learner.result()


@pytest.mark.slow
def test_the_hall_closes_while_nobody_watches_and_opens_again(learner, monkeypatch):
    monkeypatch.setattr(audience, "TIMEOUT", 2)
    learner.press("Open the doors")
    for _ in range(3):
        learner.cluster.sleep(1)
        learner.tour.chart._handle_custom_msg({"heartbeat": True}, [])
    assert learner.office.is_selling
    learner.cluster.sleep(3)
    assert learner.cluster.sandboxes() == []
    learner.press("Open the doors")
    learner.watch_until(lambda: learner.office.show.last_seat == 2)


@pytest.mark.slow
@pytest.mark.parametrize("ending", ["wait", "close", "next show", "run again"])
def test_it_heals_its_own_fault_and_no_other(learner, ending):
    cluster = learner.cluster
    other = cluster.chaos.delay("beta", "gamma", 0.001)
    learner.press("Cut off its node")
    learner.watch_until(lambda: learner.office.show.waiting > 1)
    assert len(cluster.chaos.faults()) == 2
    match ending:
        case "wait":
            cluster.sleep(box_office.HEAL_AFTER + 5)
        case "close":
            learner.tour.close()
            assert cluster.sandboxes() == []
        case "next show":
            assert "No seat was sold twice." in learner.play("every sale", "Kill its node", after=2)
        case "run again":
            with HonestHall(cluster):
                assert learner.tour.closed
    assert [fault.id for fault in cluster.chaos.faults()] == [other.id]


@pytest.mark.slow
def test_a_hall_that_is_removed_from_elsewhere_gives_no_result(learner):
    learner.press("Open the doors")
    learner.cluster.destroy_sandbox(learner.cluster.sandboxes()[0].id)
    assert "This round was abandoned." in learner.result()
    assert learner.office.results == {}
    assert "Seats 1 and 2 were sold twice." in learner.play("never", "Kill the process", after=2)


def test_links_name_their_lessons():
    readings = [value for value in vars(words).values() if isinstance(value, words.Reading)]
    assert readings
    for reading in readings:
        lesson = find_lesson(Path(reading.notebook).stem)
        assert reading.title == f"Lesson {int(lesson.name[:2])}: {lesson.title}"


def test_a_third_owner_is_not_called_twice():
    assert SeatMap.of(["seat 4"] * 3).text() == "3 tickets for 1 seat. Seat 4 was sold more than once."


@pytest.fixture
def real_learner():
    with sl.Cluster(nodes=3) as cluster, HonestHall(cluster) as tour:
        yield Learner(cluster, tour)


@pytest.mark.full
def test_a_restore_from_the_shared_directory_is_not_called_safe(real_learner, monkeypatch):
    learner = real_learner
    cluster = learner.cluster
    monkeypatch.setitem(box_office.CHECKPOINTS, "every 2 s", sl.Checkpoint(every=3600))
    learner.press("every 2 s")
    learner.watch_until(lambda: learner.office.show.last_seat)
    (shop,) = cluster.sandboxes()
    # The test takes the checkpoints itself: a periodic one that waits for a cut link would hold back the next.
    cluster.sandbox(shop.id).checkpoint()
    # However the partition is timed, the next sales are saved in the directory and on no other node.
    for other in {node.name for node in cluster.nodes()} - {shop.node}:
        cluster.chaos.cut(shop.node, other)
    replicated = len(learner.office.show.customers)
    learner.watch_until(lambda: learner.office.show.last_seat > replicated)
    learner.press("Pause")
    learner.watch_until(lambda: learner.office.show.last_seat == len(learner.office.show.customers))
    cluster.sandbox(shop.id).checkpoint()
    learner.press("Cut off its node")
    text = learner.result()
    assert learner.office.show.restart.detail["restored_from"] == "state directory"
    assert learner.red_seats() == learner.forgotten_seats() == []
    assert "machines without a shared disk would have lost" in text
    assert words.SHARED_DISK in text
    assert "✓" not in text


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.timeout(300)
def test_all_nine_shows_on_a_real_cluster(real_learner):
    learner = real_learner
    for saving in words.ROWS:
        for fault in FAULTS:
            text = learner.play(saving, fault)
            assert learner.red_seats() == learner.forgotten_seats(), text
    assert "not tried" not in text
    assert "through all three faults" in text
    learner.tour.close()
    assert learner.cluster.chaos.faults() == learner.cluster.sandboxes() == []
