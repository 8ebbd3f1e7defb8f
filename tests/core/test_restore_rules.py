"""Which checkpoint a sandbox starts from, and what happens when its state is lost."""

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from superlearner import errors
from superlearner.core.control.events import CheckpointStored, InstanceStartFailed
from superlearner.core.control.instructions import StartInstance
from superlearner.core.durability.checkpoints import ANY_VERSION, TornCheckpoint, UnreadableCheckpoint
from superlearner.core.durability.segments import identify
from superlearner.core.instance import decisions
from superlearner.errors import CheckpointFailed, StartFailed
from tests.support.core.core_sim import Sim
from tests.support.core.instance_kit import DURABLE, SAVED, Node, damaged, running, version

LOST = f"{errors.STATE_LOST}: no replica of its checkpoints is left"


def torn(epoch, seq):
    return TornCheckpoint(**damaged(epoch, seq).plain())


def holding(*versions, **order):
    node = Node(**order)
    node.everywhere = list(versions)
    return node


def start(node):
    return node.run(node.state.start())["restored"]


# -- The instance


def test_migration_does_not_fall_back():
    node = holding(version(1, 2), version(1, 1), tentative=True, exact=(1, 2))
    node.outcomes[decisions.StartHost] = [StartFailed("locked")]
    with pytest.raises(StartFailed, match="checkpoint 2 of epoch 1 could not be restored: locked"):
        start(node)
    assert [attempt.strict for attempt in node.of(decisions.StartHost)] == [True]


def test_a_restore_that_times_out_is_still_a_timeout():
    node = holding(version(1, 2), tentative=True, exact=(1, 2))
    node.outcomes[decisions.StartHost] = [decisions.StartTimedOut("too slow")]
    with pytest.raises(decisions.StartTimedOut, match="could not be restored: too slow"):
        start(node)


def test_migration_uses_a_later_checkpoint_only_after_eviction():
    node = Node(tentative=True, expects=(1, 2), exact=(1, 2))
    node.store.put(version(1, 2))
    node.store.put(version(1, 3))
    assert start(node) == [1, 2]
    assert start(holding(version(1, 3), version(1, 1), tentative=True, exact=(1, 2))) == [1, 3]


def test_chosen_checkpoint_has_no_substitute():
    with pytest.raises(StartFailed, match="no intact checkpoint 2 of epoch 1"):
        start(holding(version(1, 3), damaged(1, 2), version(1, 1), exact=(1, 2)))


def test_chosen_checkpoint_applies_until_the_instance_stores_its_own():
    node = holding(version(1, 2), version(1, 1), exact=(1, 1), floor=(1, 2), checkpoint=DURABLE)
    assert start(node) == [1, 1]
    assert node.run(node.state.restart("restart"))["restored"] == [2, 1]
    assert node.events() == []


def test_outdated_local_replica_does_not_hide_a_newer_remote_one():
    node = holding(version(1, 2), expects=(1, 1), floor=(1, 2), checkpoint=DURABLE)
    node.store.put(version(1, 1))
    assert start(node) == [1, 2]


@pytest.mark.parametrize(
    ("left", "floor", "why"),
    [
        ([], ANY_VERSION, "no replica"),
        ([version(1, 1)], (1, 2), "checkpoint 1 of epoch 1, may lack"),
        ([damaged(1, 2), version(1, 1)], ANY_VERSION, "checkpoint 1 of epoch 1, may lack"),
        ([torn(1, 2)], ANY_VERSION, "all its checkpoints are damaged"),
    ],
)
def test_durable_sandbox_does_not_start_without_its_acknowledged_state(left, floor, why):
    with pytest.raises(StartFailed, match=why) as caught:
        start(holding(*left, floor=floor, checkpoint=DURABLE))
    assert errors.is_state_lost(caught.value.reason)


@pytest.mark.parametrize(
    ("broken", "why"),
    [
        (replace(version(1, 2), manifest=identify(b"rows"), segments=(b"ro",)), "missing or truncated"),
        (replace(torn(1, 2), why="the segment 1-a.segment is damaged"), "1-a.segment"),
    ],
)
def test_damaged_segment_is_named_with_the_effect_and_what_to_do(broken, why):
    with pytest.raises(StartFailed, match=why):
        start(holding(broken, checkpoint=DURABLE))
    node = holding(broken, version(1, 1))
    assert start(node) == [1, 1]
    event = node.of(decisions.RecordEvent)[-1]
    assert why in event.reason
    assert "Repeat the lost changes" in event.detail["advice"]


def test_power_cut_resumes_from_the_synced_checkpoint():
    node = holding(torn(1, 9), version(1, 4), floor=ANY_VERSION, checkpoint=DURABLE)
    assert start(node) == [1, 4]
    event = node.of(decisions.RecordEvent)[-1]
    assert (event.kind, event.detail["restored"]) == ("state_lost", [1, 4])
    assert "not synced" in event.reason


@given(
    st.lists(st.sampled_from(["good", "damaged", "unloadable", "gone"]), min_size=1, max_size=4),
    st.booleans(),
)
def test_state_is_never_lost_silently(fates, durable):
    left = [(damaged if f == "damaged" else version)(1, n) for n, f in enumerate(fates, 1) if f != "gone"]
    node = holding(*left, floor=(1, len(fates)), **({"checkpoint": DURABLE} if durable else {}))

    def load(attempt):
        if attempt.version and fates[attempt.version.seq - 1] == "unloadable":
            raise StartFailed("it cannot be unpickled")
        return decisions.StartedHost(7)

    node.outcomes[decisions.StartHost] = load
    if durable and fates[-1] != "good":
        with pytest.raises(StartFailed):
            start(node)
    else:
        assert start(node) == max(([1, n] for n, fate in enumerate(fates, 1) if fate == "good"), default=None)
        assert ("state_lost" in node.events()) == (fates[-1] != "good")


@pytest.mark.parametrize("order", [{}, {"checkpoint": DURABLE}])
def test_unreadable_checkpoint_fails_the_start(order):
    unreadable = UnreadableCheckpoint(**damaged(1, 2).plain(), why="Permission denied")
    node = holding(unreadable, version(1, 1), floor=(1, 2), **order)
    with pytest.raises(StartFailed, match="checkpoint 2 of epoch 1 could not be restored: Permission denied"):
        start(node)
    assert not node.of(decisions.StartHost)


def test_converted_state_is_replicated_before_requests_are_served():
    node = holding(version(1, 1))
    node.outcomes[decisions.StartHost] = decisions.StartedHost(7, converted=True)
    start(node)
    kinds = list(map(type, node.done))
    assert kinds.index(decisions.ReplicateVersion) < kinds.index(decisions.ForwardRequests)


def test_converted_state_that_cannot_be_saved_is_not_served():
    node = holding(version(1, 1))
    node.outcomes[decisions.StartHost] = decisions.StartedHost(7, converted=True)
    node.outcomes[decisions.SaveState] = CheckpointFailed("shop", "the disk is full")
    with pytest.raises(StartFailed, match="checkpoint is unchanged: the disk is full"):
        start(node)
    kinds = list(map(type, node.done))
    assert kinds.count(decisions.StartHost) == kinds.count(decisions.KillHost) == 1
    assert decisions.ForwardRequests not in kinds


def test_incomplete_checkpoint_does_not_replace_durable_state():
    node = running(checkpoint=DURABLE)
    node.run(node.state.store(SAVED, at=1.0))
    for mark in (2, 3):
        node.run(
            node.state.host_saved(
                decisions.HostCheckpoint(b"", skipped=(("shop", "a lock"),), mark=mark), at=2.0
            )
        )
    assert [kept.payload for kept in node.store.newest("shop")] == [SAVED.payload]
    assert [settled.mark for settled in node.of(decisions.SettleReplies) if settled.trouble] == [2, 3]
    assert len(node.of(decisions.AllowCheckpoint)) == 2
    assert node.events() == ["checkpoint_incomplete"]


# -- The control plane


def checkpointed(group=None):
    sim = Sim()
    sim.join("alpha")
    if group:
        sim.group(group)
    sim.create("shop", checkpoint=DURABLE, group=group)
    sim.rest()
    sim.checkpoint(("shop", 1))
    sim.rest()
    return sim


def fail_starts(sim):
    while sim.orders or sim.timers:
        if sim.orders:
            order = sim.orders.pop()
            sim.tell(
                InstanceStartFailed("shop", order.node, order.epoch, LOST, cause=order.cause, at=sim.at())
            )
        else:
            sim.fire(0)
    assert (sim.state.sandboxes["shop"].status, sim.state.sandboxes["shop"].reason) == ("failed", LOST)


def without_state(group=None):
    sim = checkpointed(group)
    sim.join("alpha")
    fail_starts(sim)
    return sim


def test_floor_outlives_its_holders_and_ignores_unreplicated_checkpoints():
    sim = checkpointed()
    sim.tell(CheckpointStored("shop", 1, 2, 10, ("alpha",), safe=False, cause="report", at=sim.at()))
    sim.join("alpha")
    assert sim.orders == [StartInstance.match(expects=None, floor=(1, 1))]


def test_joining_node_is_searched_for_a_replica():
    sim = without_state()
    sim.join("beta")
    assert set(dict(sim.orders[0].sources)) == {"alpha", "beta"}


def test_new_control_plane_requires_a_checkpoint_if_one_was_stored():
    sim = checkpointed()
    sim.crash(frozenset({"shop"}))
    assert sim.orders == [StartInstance.match(floor=ANY_VERSION)]


def test_lost_state_stays_lost_under_a_new_control_plane():
    sim = without_state()
    sim.crash(frozenset({"shop"}))
    sim.restart("shop")
    assert sim.orders[0].floor >= (1, 1)
    fail_starts(sim)
    assert isinstance(sim.values[sim.asked[-1]], errors.StateLost)


@pytest.mark.parametrize("group", [None, "mall"])
def test_reset_ignores_all_earlier_checkpoints(group):
    sim = without_state(group)
    last = sim.state.sandboxes["shop"].epoch
    cause = sim.reset("shop")
    assert sim.orders == [StartInstance.match(above=last, floor=None, expects=None)]
    assert sim.state.discarded("shop") == last
    sim.rest()
    assert sim.values[cause].status == "running"


@pytest.mark.parametrize("group", [None, "mall"])
def test_failed_sandbox_starts_from_its_checkpoint_with_another_spec(group):
    sim = without_state(group)
    sim.make_durable("shop")
    assert sim.orders == [StartInstance.match(above=0, floor=(1, 1))]
    sim.rest()
    assert sim.values[sim.asked[-1]].status == "running"


def test_failed_restore_keeps_the_floor():
    sim = without_state()
    cause = sim.reset("shop", (1, 7))
    assert sim.orders == [StartInstance.match(exact=(1, 7))]
    sim.perform(0, well=False)
    sim.deliver(0)
    assert isinstance(sim.values[cause], errors.CheckpointFailed)
    assert sim.orders == [StartInstance.match(exact=None, floor=(1, 1))]


def test_refused_reset_discards_nothing():
    sim = checkpointed()
    assert isinstance(sim.values[sim.reset("other")], errors.NoSandbox)
    assert isinstance(sim.values[sim.reset("shop")], errors.InvalidSpec)
    sim.join("alpha")
    fail_starts(sim)
    sim.lose("alpha")
    assert isinstance(sim.values[sim.reset("shop")], errors.NoPlacement)
    sim.join("beta")
    assert sim.orders == [StartInstance.match(above=0, floor=(1, 1))]
