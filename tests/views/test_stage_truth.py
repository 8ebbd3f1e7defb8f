"""What the stage shows under faults, compared with the nodes' stores, the registry and the customers' replies."""

import pickle
import random
from itertools import accumulate

import pytest

import superlearner as sl
from superlearner.cluster.client.sandboxes.checkpoint_watch import CheckpointWatch
from superlearner.core.message_reports import TRACED
from superlearner.core.snapshot.saved_values import WATCH_SECONDS
from superlearner.core.snapshot.serialization import event_to_plain
from superlearner.otp import GenServer, Reply
from superlearner.otp.lowlevel import snapshots
from superlearner.sandbox.instance.value_reports import WATCHED_LIMIT
from superlearner.sandbox.payloads.payload import loads
from superlearner.teaching.content.shop import Hall
from superlearner.testing import VirtualCluster
from superlearner.views.replay.recording import Recording
from superlearner.views.replay.storyboard import Storyboard, transcript
from superlearner.views.stage.layout import stage, text
from superlearner.views.stage.lesson_look import LESSON_LAYERS
from superlearner.views.stage.playback import Playback, merged
from superlearner.views.text.seats import SeatMap
from tests.support.pace import scaled

MANUAL = sl.Checkpoint(every=None)
POLICIES = {"manual": MANUAL, "interval": sl.Checkpoint(every=2), "reply": sl.Checkpoint(durability="reply")}


@pytest.fixture
def cluster():
    with VirtualCluster(nodes=4) as cluster:
        unwatch = cluster.live_snapshot.watch(lambda: None)
        yield cluster
        unwatch()


def open_shop(cluster, policy=MANUAL, app=Hall):
    return cluster.create_sandbox("shop", app, node="alpha", checkpoint=policy, labels={TRACED: "yes"})


def sell(shop, seats):
    return [shop.call("Hall", "buy", timeout=60) for _ in range(seats)]


def marks(state):
    """Return the time and the value of the checkpoint that is drawn on each node."""
    saved = state["sandboxes"]["shop"].get("saved", ())
    return {node: (one["at"], one.get("value", "")) for one in saved for node in one["nodes"]}


def values(state):
    return {node: value for node, (_, value) in marks(state).items()}


def stored(cluster, node):
    """Return the time and the unpickled state of each checkpoint in a simulated node's store, newest first."""
    found = []
    for version in cluster._session.simulation.plane.launcher.agents[node].checkpoints.newest("shop"):
        (state,) = loads(version.payload)["states"].values()
        found.append((version.at, str(pickle.loads(snapshots.parts(state)[0]))))
    return found


def steps_of(view):
    states = list(accumulate(view["steps"], merged, initial=view["start"]))[1:]
    return [(step["text"], state) for step, state in zip(view["steps"], states, strict=True)]


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.full) for seed in range(1, 10))])
@pytest.mark.parametrize("policy", POLICIES)
def test_live_stage_agrees_with_the_stores_and_the_registry(cluster, policy, seed):
    live = cluster.live_snapshot
    playback = Playback(live.snapshot, lasting=True)
    shop = open_shop(cluster, POLICIES[policy])
    chance = random.Random(seed)
    chaos = cluster.chaos
    faults = [
        chaos.kill_node,
        chaos.pause_node,
        lambda node: chaos.partition([[node]]),
        lambda _: chaos.kill_sandbox("shop"),
        lambda _: cluster.migrate_sandbox("shop"),
        lambda node: chaos.kill_node(min(set(shop.info().checkpoint.nodes) - {node})),
    ]

    def compare():
        cluster.sleep(15.3)
        playback.follow(list(live.events), live.snapshot)
        state = playback.state
        info = shop.info()
        drawn = marks(state)
        assert f"scheduler: shop → {info.node};" in text(state)
        assert drawn.keys() >= set(info.checkpoint.nodes)
        for node, mark in drawn.items():
            held = stored(cluster, node)
            assert mark in held if state["nodes"][node].get("unheard") else mark == held[0], node
        hall = state["processes"]["shop/Hall"]
        assert (hall["status"], hall["pid"]) == ("up", shop.tree().children[0].pid)
        assert hall["value"] == shop.tree().children[0].value

    for fault in chance.sample(faults, len(faults)):
        sell(shop, chance.randint(1, 3))
        shop.checkpoint()
        sell(shop, chance.randint(1, 3))
        fault(shop.info().node)
        compare()
        chaos.heal()
        compare()


@pytest.mark.parametrize("real", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_replay_explains_the_seats_that_were_sold_twice(real):
    with sl.Cluster() if real else VirtualCluster() as cluster, Recording(cluster) as recording:
        shop = open_shop(cluster)
        replies = sell(shop, 3)
        holders = shop.checkpoint()["nodes"]
        replies += sell(shop, 2)
        cluster.sleep(scaled(0.3))
        cluster.chaos.kill_node("alpha")
        replies += sell(shop, 2)
        shop.checkpoint()
        (restart,) = shop.events(kind="sandbox_restarted")
    view = Storyboard(recording, seats=True).view()
    steps = steps_of(view)
    before = next(state for _, state in steps if state["nodes"]["alpha"].get("killed"))
    after = next(state for _, state in steps if "restored" in state["sandboxes"].get("shop", ()))
    assert values(before) == dict.fromkeys(holders, "3")
    assert values(after) == {"beta": "3", "gamma": "3"}
    assert after["left"]["shop"]["values"] == [["Hall", "5"]]
    assert after["sandboxes"]["shop"]["node"] == restart.node == restart.detail["restored_from"]
    assert after["sandboxes"]["shop"]["restored"]["text"] == f"restored 3 from {restart.node}'s checkpoint"
    assert SeatMap.of(replies).oversold == [4, 5]
    assert "Seats 4 and 5 were sold twice." in transcript(view)


@pytest.mark.full
def test_restore_names_the_state_directory_if_no_node_had_the_checkpoint():
    with sl.Cluster() as cluster, Recording(cluster) as recording:
        shop = open_shop(cluster, sl.Checkpoint(every=0.2))
        sell(shop, 1)
        shop.checkpoint()
        with cluster.chaos.cut("alpha", "beta"), cluster.chaos.cut("alpha", "gamma"):
            sell(shop, 1)
            cluster.sleep(scaled(1.5))
            cluster.chaos.kill_node("alpha")
            assert sell(shop, 1) == ["seat 3"]
    _, last = steps_of(Storyboard(recording).view())[-1]
    assert last["sandboxes"]["shop"]["restored"]["text"] == "restored 2 from the state directory"


@pytest.mark.slow
def test_restore_names_the_other_node_that_it_read_from(cluster):
    shop = open_shop(cluster)
    sell(shop, 2)
    holders = set(shop.checkpoint()["nodes"])
    for node in holders - {"alpha"}:
        cluster.create_sandbox(f"on-{node}", Hall, node=node)
    cluster.chaos.kill_node("alpha")
    sell(shop, 1)
    (restart,) = shop.events(kind="sandbox_restarted")
    assert restart.node not in holders
    assert restart.detail["restored_from"] in holders - {"alpha"}


def test_durable_sale_is_shown_as_saved_at_its_own_step(cluster):
    with Recording(cluster) as recording:
        sell(open_shop(cluster, POLICIES["reply"]), 2)
        cluster.sleep(2)
    sales = [state for said, state in steps_of(Storyboard(recording).view()) if "seat" in said]
    assert [set(values(state).values()) for state in sales] == [{"1"}, {"2"}]


@pytest.mark.slow
def test_values_are_taken_only_while_watched(cluster):
    shop = cluster.create_sandbox("shop", Hall, checkpoint=POLICIES["reply"])

    def shown():
        cluster.sleep(4)
        return set(values(stage(cluster.live_snapshot.snapshot)).values())

    sell(shop, 1)
    CheckpointWatch().renew(cluster, "shop")
    assert shown() == {""}, "the checkpoint is older than the watch"
    reports = []
    cluster.subscribe(lambda event: reports.extend(event.rows.saved), "measured")
    sell(shop, 20)
    assert shown() == {"21"}
    assert len(reports) <= WATCHED_LIMIT[0] + 2
    cluster.sleep(WATCH_SECONDS)
    sell(shop, 1)
    assert shown() == {""}
    cluster.destroy_sandbox("shop")
    cluster.sleep(1)
    assert cluster.live_snapshot.snapshot.saved == {}


@pytest.mark.slow
def test_value_of_a_busy_durable_sandbox_does_not_flicker(cluster):
    shop = cluster.create_sandbox("shop", Hall, checkpoint=POLICIES["reply"])
    sell(shop, 1)
    cluster.sleep(0.5)
    CheckpointWatch().renew(cluster, "shop")
    cluster.sleep(0.1)
    for _ in range(60):
        sell(shop, 1)
        cluster.sleep(0.1)
        shown = values(stage(cluster.live_snapshot.snapshot))
        assert shown
        assert all(shown.values())


def test_live_view_of_a_lesson_uses_its_labels_and_omits_earlier_node_failures(cluster, monkeypatch):
    monkeypatch.setitem(LESSON_LAYERS, "lesson-3f2a", ())
    live = cluster.live_snapshot
    playback = Playback(live.snapshot, only="lesson-3f2a-bank")
    cluster.chaos.kill_node("gamma")
    cluster.sleep(10)
    bank = cluster.create_sandbox("lesson-3f2a-bank", Hall, node="alpha")
    cluster.chaos.pause_node("alpha")
    cluster.sleep(1)
    playback.follow(list(live.events), live.snapshot)
    lines = [change["say"] for change in playback.changes if "say" in change]
    assert "bank was created on alpha" in lines[0]
    assert any("alpha" in line and "bank" not in line for line in lines)
    assert "alpha is frozen; bank will fail over" in text(playback.state)
    assert bank.id not in " ".join(lines)


class Vault(GenServer):
    def handle_call(self, request, sender, state):
        return Reply("kept", request)


def test_values_stay_out_of_logged_events(cluster):
    shop = open_shop(cluster, app=Vault)
    shop.call("Vault", "moonlight")
    shop.checkpoint()
    cluster.chaos.kill_node("alpha")
    cluster.sleep(5)
    live = cluster.live_snapshot
    assert live.snapshot.saved["shop"].restored.values == {"Vault": "moonlight"}
    assert "moonlight" not in repr([event.as_dict() for event in cluster.events()])
    assert not any("saved" in event_to_plain(event).get("rows", ()) for event in live.events)
    assert not live.snapshot.rows().saved


class Unsavable(GenServer):
    def init(self):
        return (seat for seat in range(9))


def test_checkpoint_without_a_state_shows_no_value_for_it(cluster):
    open_shop(cluster, sl.Checkpoint(every=1), app=Unsavable).send("Unsavable", "hello")
    cluster.sleep(5)
    assert set(values(stage(cluster.live_snapshot.snapshot)).values()) == {"(incomplete)"}
