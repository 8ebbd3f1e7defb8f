"""Recordings, and the steps and arrows made of them."""

import gc
import weakref
from itertools import accumulate

import pytest

import superlearner as sl
from superlearner.core.message_reports import TRACED
from superlearner.otp import GenServer, Reply, Stop, call, cast, child, supervisor
from superlearner.sandbox.host.reports import message_reporter
from superlearner.teaching.content.shop import Hall
from superlearner.testing import VirtualCluster
from superlearner.views.replay.recording import Recording
from superlearner.views.replay.storyboard import Storyboard, transcript
from superlearner.views.stage.playback import merged


class Kiosk(GenServer):
    async def handle_call(self, request, sender, state):
        match request:
            case ("cast", target):
                cast(target, "buy")
                return Reply("sent", state)
            case ("call", options):
                try:
                    return Reply(await call("hall/Hall", "buy", **options), state)
                except sl.SuperlearnerError:
                    return Reply("sorry", state)
        return Reply(request, state)


class StartsOnce(GenServer):
    async def init(self):
        if await call("hall/Hall", "buy") != "seat 1":
            raise ConnectionError("closed")
        return "connected"


class Quitter(GenServer):
    def handle_call(self, request, sender, state):
        return Stop("done", reply="bye", state=state)


@pytest.fixture(params=["simulated", pytest.param("real", marks=pytest.mark.slow)])
def either(request):
    with VirtualCluster() if request.param == "simulated" else sl.Cluster() as cluster:
        yield cluster


@pytest.fixture
def cluster():
    with VirtualCluster() as cluster:
        yield cluster


def start(cluster, id="hall", app=Hall, **options):
    return cluster.create_sandbox(id, app, labels={TRACED: "yes"}, **options)


def flush(*sandboxes):
    """Wait for the reports of the sandboxes, which precede their checkpoints."""
    for sandbox in sandboxes:
        sandbox.checkpoint()
        sandbox.info()


def arrows(view):
    lanes = view["lanes"]
    return [
        f"{lanes[mark['lane']]} → {lanes[mark['to']]} {mark['label']}"
        f"{' lost' * mark['bad']}{' again' * mark['repeated']}"
        for step in view["steps"]
        for mark in step["marks"]
        if mark["kind"] != "event"
    ]


def stage_at(view, words):
    _, *states = accumulate(view["steps"], merged, initial=view["start"])
    return next(state for step, state in zip(view["steps"], states, strict=True) if words in step["text"])


def test_a_lost_reply_between_sandboxes_is_drawn_with_its_retry(either):
    with Recording(either) as recording:
        hall, kiosk = start(either, node="alpha"), start(either, "kiosk", Kiosk, node="beta")
        kiosk.call("Kiosk", ("call", {}))
        with either.chaos.drop("alpha", "beta", 1.0, one_way=True):
            assert kiosk.call("Kiosk", ("call", {}), timeout=30) == "sorry"
        assert kiosk.call("Kiosk", ("call", {})) == "seat 3"
        flush(hall, kiosk)
    view = Storyboard(recording).view()
    assert [arrow for arrow in arrows(view) if "Hall" in arrow][2:] == [
        "Kiosk → Hall 'buy'",
        "Hall → Kiosk 'seat 2' lost",
        "Kiosk → Hall 'buy' again",
        "Hall → Kiosk 'seat 3'",
    ]
    assert view["real"] is either.real
    assert "'buy'" not in repr([event.as_dict() for event in either.events()]), "messages are not logged"


def test_each_step_shows_the_state_of_its_moment(cluster):
    with Recording(cluster) as recording:
        hall = start(cluster, checkpoint=sl.Checkpoint(every=None))
        hall.call("Hall", "buy")
        hall.checkpoint()
        hall.call("Hall", "buy")
        cluster.chaos.kill_sandbox("hall")
        cluster.sleep(1)
        hall.kill("Hall")
        flush(hall)
    view = Storyboard(recording).view()
    moments = ("'seat 1'", "'seat 2'", "exits", "from a checkpoint", "is killed", "new process")
    rows = [stage_at(view, words)["processes"]["hall/Hall"] for words in moments]
    assert [row["value"] if row["status"] == "up" else row["status"] for row in rows] == [
        "1",
        "2",
        "gone",
        "1",
        "died",
        "0",
    ]
    assert transcript(view).count("A checkpoint") == 1, "only the one that is restored"


def test_a_call_that_waited_arrives_after_the_restart(cluster):
    with Recording(cluster) as recording:
        hall = start(cluster, node="alpha")
        cluster.chaos.kill_node("alpha")
        hall.call("Hall", "buy", timeout=30)
        flush(hall)
    text = transcript(Storyboard(recording).view())
    assert text.index("The call waits.") < text.index("restart") < text.index("'buy' reaches Hall"), text


def test_a_last_reply_precedes_the_exit(cluster):
    with Recording(cluster) as recording:
        box = start(cluster, app=Quitter, node="alpha")
        with cluster.chaos.delay("alpha", "client", 0.05):
            box.call("Quitter", "quit")
        flush(box)
    labels = [mark["label"] for step in Storyboard(recording).view()["steps"] for mark in step["marks"]]
    assert labels.index("'quit'") < labels.index("'bye'") < labels.index("dies")


def test_a_repeated_request_id_gets_the_stored_reply(cluster):
    with Recording(cluster) as recording:
        hall = start(cluster)
        for _ in range(2):
            hall.call("Hall", "buy", request_id="order")
        flush(hall)
    assert arrows(Storyboard(recording).view())[2:] == [
        "the client → Hall 'buy' again",
        "Hall → the client 'seat 1' again",
    ]


def test_a_cast_to_a_dead_pid_is_lost_but_one_to_its_name_is_not(cluster):
    with Recording(cluster) as recording:
        hall, kiosk = start(cluster), start(cluster, "kiosk", Kiosk)
        old = hall.process("Hall").pid
        hall.kill("Hall")
        for target in (old, "hall/Hall"):
            kiosk.call("Kiosk", ("cast", target))
        cluster.sleep(1)
    casts = [arrow for arrow in arrows(Storyboard(recording).view()) if "→ Hall" in arrow]
    assert casts == ["Kiosk → Hall 'buy' lost", "Kiosk → Hall 'buy'"]


def test_partition_shows_the_old_owner_stopping_before_failover(cluster):
    with Recording(cluster) as recording:
        hall = start(cluster, node="alpha")
        hall.call("Hall", "buy")
        with cluster.chaos.partition([["alpha"], ["beta", "gamma"]]):
            hall.call("Hall", "buy", timeout=30, request_id="Bob")
        cluster.sleep(2)
    view = Storyboard(recording).view()
    assert arrows(view)[2:4] == ["the client → Hall 'buy' lost", "the client → Hall 'buy' again"]
    state = stage_at(view, "so its sandboxes are suspended")  # reported only after the partition
    assert state["sandboxes"]["hall"] == {"node": "alpha", "epoch": 1, "status": "suspended"}
    assert "scheduler" in state["nodes"]["alpha"]["cut"]


def test_the_seat_map_of_a_long_sale_follows_the_sold_seats(cluster):
    with Recording(cluster) as recording:
        hall = start(cluster)
        for _ in range(39):
            hall.call("Hall", "buy")
    steps = Storyboard(recording, prefix="hall", seats=True, stage={"layers": ["seats"]}).view()["steps"]
    maps = [(seats["first"], sum(seats["tickets"])) for step in steps for seats in step["seats"]]
    assert maps == [(1, 0), (1, 1), (10, 30)]


@pytest.mark.slow
def test_a_restart_storm_is_one_counted_step(cluster):
    with Recording(cluster) as recording:
        start(cluster)
        app = supervisor([child(StartsOnce, name="cards")], max_restarts=100, max_seconds=60)
        start(cluster, "shop", app, restart="temporary").kill("cards")
        cluster.sleep(5)
    steps = Storyboard(recording).view()["steps"]
    assert len(steps) < 20
    counts = [mark["count"] for step in steps for mark in step["marks"] if mark["label"] == "fails to start"]
    assert sum(counts) == 100
    [folded] = [step["text"] for step in steps if "steps" in step]
    assert f"cards fails to start (×{max(counts)})" in folded


def test_only_the_sandboxes_that_take_part_are_shown(cluster):
    used, _, _, foreign = (start(cluster, id) for id in ("mine-used", "mine-idle", "mine-new", "foreign"))
    with Recording(cluster) as recording, VirtualCluster() as other:
        cluster.destroy_sandbox("mine-new")
        start(cluster, "mine-new")
        for sandbox in (used, foreign, start(other, "mine-used")):
            sandbox.call("Hall", "buy")
    view = Storyboard(recording, prefix="mine").view()
    assert set(view["start"]["sandboxes"]) == {"used"}
    assert set(stage_at(view, "'seat 1'")["sandboxes"]) == {"used", "new"}
    assert len(view["steps"]) == 2


def test_an_untraced_sandbox_reports_nothing_and_no_loss_is_claimed(cluster):
    with Recording(cluster) as recording:
        hall = cluster.create_sandbox("hall", Hall, node="alpha")
        with cluster.chaos.drop("alpha", "client", 1.0, one_way=True), pytest.raises(sl.NoConnection):
            hall.call("Hall", "buy")
    assert [report.phase for report in recording.messages] == ["sent", "failed"]
    assert arrows(Storyboard(recording).view()) == ["the client → Hall 'buy'"]


def test_reports_continue_after_a_trace(cluster):
    hall = start(cluster)
    trace = hall.start_trace()
    hall.call("Hall", "buy")
    assert len(hall.stop_trace(trace).events) == 4
    with Recording(cluster) as recording:
        hall.call("Hall", "buy")
        flush(hall)
    assert "replied" in {report.phase for report in recording.messages}


@pytest.mark.slow
def test_a_replay_says_how_many_messages_the_rate_limit_skipped(cluster, monkeypatch):
    monkeypatch.setattr(message_reporter, "BURST", 5)
    monkeypatch.setattr(message_reporter, "RATE", 0)
    with Recording(cluster) as recording:
        kiosk = start(cluster, "kiosk", Kiosk)
        for number in range(30):
            kiosk.call("Kiosk", number)
        cluster.sleep(1)
    view = Storyboard(recording).view()
    assert len(arrows(view)) == 60
    assert "Too many messages in kiosk: it did not report 25" in view["note"]


def test_a_recording_outlives_its_cluster():
    with VirtualCluster() as cluster, Recording(cluster) as recording:
        start(cluster).call("Hall", "buy")
    reference = weakref.ref(cluster)
    del cluster
    gc.collect()
    assert reference() is None
    widget = recording.replay("One sale")
    assert widget.text().startswith("Replay (simulated) One sale")
    assert "The client calls Hall with 'buy' and gets 'seat 1'." in widget.text()
    widget.close()
    with pytest.raises(sl.InvalidSpec, match="finished"), recording:
        pass
    with pytest.raises(sl.InvalidSpec, match="needs a blocking cluster"):
        Recording("hall")
