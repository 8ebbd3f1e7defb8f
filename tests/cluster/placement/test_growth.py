"""The control plane's cost per event, counted in instructions, is independent of the cluster's size."""

import asyncio
import itertools
from types import SimpleNamespace

import pytest

from superlearner.cluster.control import snapshot_publisher
from superlearner.cluster.node.agent import NodeAgent, spares_needed
from superlearner.core.control.events import (
    CheckpointStored,
    CreateRequested,
    DrainRequested,
    GroupCreateRequested,
    InstanceExited,
)
from superlearner.core.durability.checkpoints import CheckpointStore, CheckpointVersion
from superlearner.core.history import Event
from superlearner.core.spec import GroupSpec, SandboxSpec
from tests.support.cluster.cluster_kit import run
from tests.support.cluster.plane_kit import Plane
from tests.support.instruction_count import Count


def sandboxes(plane, number):
    for n in range(number):
        plane.create(f"s-{n}")


def groups(plane, number):
    for n in range(number):
        plane.tell(GroupCreateRequested, GroupSpec(f"g-{n}"))


def members(plane, number):
    """A sandbox joins a group of the given size."""
    plane.tell(GroupCreateRequested, GroupSpec("team"))
    plane.options["group"] = "team"
    for n in range(number):
        plane.create(f"s-{n}", group="team")


def draining(plane, number):
    """A node with the given number of sandboxes is drained."""
    for n in range(number):
        plane.create(f"s-{n}", node="alpha")
    plane.tell(DrainRequested, "alpha")


def alerts(plane, number):
    """The given number of sandboxes have failed, and an alert is firing for each."""
    for n in range(number):
        plane.create(f"s-{n}", restart="temporary")
        plane.tell(InstanceExited, f"s-{n}", 1, "it broke", True)
    plane.alert_monitor.evaluate()
    assert len(plane.alert_monitor.manager.active) == number


def callers(plane, number):
    """The given number of callers wait for a sandbox that is starting."""
    plane.tell(CreateRequested, SandboxSpec("slow"))
    record = plane.state.sandboxes["slow"]
    plane.callers = [plane.wait_record_change(record) for _ in range(number)]
    for caller in plane.callers:
        caller.send(None)


def test_alert_checks_use_bounded_share_of_time():
    """Each check visits every sandbox, and the loss of a node is an event for each of its sandboxes."""

    async def work():
        plane = Plane()
        monitor, loop = plane.alert_monitor, asyncio.get_running_loop()
        clock = itertools.count(loop.time(), 0.5)  # it is checked every half second
        monitor._loop = SimpleNamespace(
            time=lambda: next(clock), call_later=loop.call_later, call_at=loop.call_at
        )
        monitor.evaluate()
        ended = next(clock)
        plane.record(Event("sandbox_failed", sandbox="shop"))
        assert monitor._timer.when() >= ended + 4.5, "nine tenths are left"
        await monitor.close()

    run(work())


def test_full_snapshots_get_rarer_with_more_sandboxes(monkeypatch):
    monkeypatch.setattr(snapshot_publisher, "EVENTS_PER_SNAPSHOT", 10)

    async def work():
        plane = Plane()
        sandboxes(plane, 100)
        plane.published.clear()
        for _ in range(40):
            plane.live_and_die()
        await plane.alert_monitor.close()
        return [event.rows.complete for event in plane.published]

    whole = run(work())
    assert len(whole) == 120
    assert 1 <= sum(whole) <= 2


def test_sample_costs_the_same_however_many_sandboxes_have_changed_before():
    async def counted(number):
        plane = Plane()
        sandboxes(plane, number)
        for id in plane.state.sandboxes:
            plane.tell(CheckpointStored, id, 1, 1, 10, ("alpha",))
        assert len(plane.snapshots.measure("alpha", {"at": 0.0, "sandboxes": {}}).sandboxes) == number
        counter = Count()
        with counter.counting():
            plane.snapshots.measure("beta", {"at": 0.0, "sandboxes": {}})
        await plane.alert_monitor.close()
        return counter.value

    assert run(counted(100)) == run(counted(10))


@pytest.mark.slow
def test_control_plane_keeps_working_while_it_plans_a_rebalance():
    async def work():
        plane = Plane()
        for number in range(300):
            plane.create(f"s-{number}", node="alpha")
        planning = asyncio.create_task(plane.requests.rebalance(dry_run=True))
        turns = 0
        while not planning.done():
            await asyncio.sleep(0)
            plane.create(f"late-{turns}")
            turns += 1
        await plane.alert_monitor.close()
        return turns, len(planning.result())

    turns, moves = run(work())
    assert turns >= 10
    assert moves == 200


def test_spare_count_does_not_scan_sandboxes():
    def counted(number):
        agent = NodeAgent()
        agent.instances = {(f"s-{n}", 1): None for n in range(number)}
        agent.checkpoints = CheckpointStore()
        for n in range(3 * number):
            agent.checkpoints.put(CheckpointVersion.of(f"s-{n}", 1, 1, b""))
        counter = Count()
        with counter.counting():
            assert spares_needed(agent) == 16
        return counter.value

    assert counted(1000) == counted(100)


@pytest.mark.slow
@pytest.mark.parametrize("beside", [sandboxes, groups, members, draining, alerts, callers])
def test_event_cost_is_independent_of_cluster_size(beside):
    async def counted(number):
        plane = Plane()
        beside(plane, number)
        plane.live_and_die()
        counter = Count()
        with counter.counting():
            plane.live_and_die()
        await plane.alert_monitor.close()
        return counter.value

    few, many = (run(counted(number)) for number in (20, 200))
    assert many < 1.2 * few
