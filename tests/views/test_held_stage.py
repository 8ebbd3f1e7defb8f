"""The snapshot and the stage show what exists while a step is held, and claim nothing about uncounted callers."""

import asyncio

import pytest

from superlearner.otp import GenServer, Reply
from superlearner.testing import VirtualCluster
from superlearner.views.stage.layout import stage, text
from superlearner.views.stage.playback import Playback
from tests.support.cluster.stepping import HOLD, advance_to, open_hall, start_migration


@pytest.fixture
def cluster():
    with VirtualCluster() as cluster:
        unwatch = cluster.live_snapshot.watch(lambda: None)
        yield cluster
        unwatch()


def drawn(cluster, playback):
    """Return the stage as it is a moment later, before the next sample can correct it."""
    cluster.sleep(0.05)
    playback.follow(cluster.live_snapshot.events, cluster.live_snapshot.snapshot)
    return playback.state


def hold_migration(cluster, step):
    """Hold a migration from alpha to beta at a step; return the stage that has followed it."""

    async def hold(cluster):
        hall = await open_hall(cluster)
        await hall.call("Hall", "buy")
        await cluster.chaos.hold(hall, HOLD)
        start_migration(hall).add_done_callback(lambda done: done.cancelled() or done.exception())
        await advance_to(hall, step)

    playback = Playback(cluster.live_snapshot.snapshot, lasting=True)
    cluster.run(hold(cluster.awaited()))
    return playback


@pytest.mark.parametrize("step", ["start", "switch"])
def test_a_held_migration_copies_nothing(cluster, step):
    state = drawn(cluster, hold_migration(cluster, step))
    hall = state["sandboxes"]["hall"]
    assert (hall["node"], hall["target"], hall["held"]) == ("alpha", "beta", step)
    assert f"alpha → beta, next: {step}" in text(state)
    assert f"Next step: {step}" in state["glance"]["text"]


@pytest.mark.parametrize("ending", ["next_step", "kill_node"])
def test_the_old_instance_is_shown_until_it_is_gone(cluster, ending):
    playback = hold_migration(cluster, "stop")
    state = drawn(cluster, playback)
    assert state["sandboxes"]["hall"]["node"] == "beta"
    assert state["processes"]["hall/Hall"]["pid"] == cluster.sandbox("hall").tree().children[0].pid
    assert (state["left"]["hall"]["node"], state["left"]["hall"]["fate"]) == ("alpha", "paused")
    getattr(cluster.chaos, ending)("hall" if ending == "next_step" else "alpha")
    state = drawn(cluster, playback)
    assert "held" not in state["sandboxes"]["hall"]
    assert state["left"]["hall"]["fate"] == "moved"


def test_a_migration_that_has_lost_its_source_is_shown_as_a_failover(cluster):
    playback = hold_migration(cluster, "switch")
    cluster.chaos.kill_node("alpha")
    state = drawn(cluster, playback)
    assert "target" not in state["sandboxes"]["hall"]
    assert "hall: ready, not in use" in text(state)


def test_the_processes_are_those_of_the_owner_before_and_after_a_rollback(cluster):
    playback = hold_migration(cluster, "switch")
    held = drawn(cluster, playback)["processes"]["hall/Hall"]
    cluster.chaos.kill_node("beta")
    rolled_back = drawn(cluster, playback)["processes"]["hall/Hall"]
    assert held["pid"] == rolled_back["pid"] == cluster.sandbox("hall").tree().children[0].pid


def test_a_held_failover_has_no_processes_until_it_has_started(cluster):
    playback = Playback(cluster.live_snapshot.snapshot, lasting=True)
    open_hall(cluster).call("Hall", "buy")
    cluster.chaos.hold("hall", HOLD)
    cluster.chaos.kill_node("alpha")
    state = drawn(cluster, playback)
    assert "hall: not started yet" in text(state)
    assert state["processes"] == {}
    cluster.chaos.next_step("hall")
    cluster.sleep(1)
    state = drawn(cluster, playback)
    assert "hall: ready, not in use" in text(state)
    assert (state["processes"]["hall/Hall"]["status"], state["processes"]["hall/Hall"]["value"]) == (
        "up",
        "1",
    )


class SlowHall(GenServer):
    async def handle_call(self, seconds, sender, state):
        await asyncio.sleep(seconds)
        return Reply("seat", state)


def test_the_callers_of_a_migration_are_not_undercounted(cluster):
    async def evening(hall):
        calls = [asyncio.ensure_future(hall.call("SlowHall", 8, timeout=60))]
        await asyncio.sleep(1)
        migration = start_migration(hall)
        for _ in range(10):
            await asyncio.sleep(0.3)
            calls.append(asyncio.ensure_future(hall.call("SlowHall", 0, timeout=60)))
        during = stage(cluster.live_snapshot.snapshot)
        await asyncio.gather(migration, *calls)
        return during

    playback = Playback(cluster.live_snapshot.snapshot, lasting=True)
    cluster.create_sandbox("hall", SlowHall, node="alpha")
    during = cluster.run(evening(cluster.awaited().sandbox("hall")))
    cluster.sleep(1)
    assert during["callers"] == {}
    assert "call" not in drawn(cluster, playback)["sandboxes"]["hall"]["moved"]
