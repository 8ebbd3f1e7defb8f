"""``chaos.hold`` steps through a migration or a failover, and no order is lost or repeated at any of its steps."""

import asyncio
from contextlib import asynccontextmanager

import pytest

import superlearner as sl
from superlearner.core.info import HeldStep
from superlearner.examples.hall import Hall
from superlearner.testing import VirtualCluster
from tests.support.cluster.stepping import HOLD, advance_to, open_hall, start_migration, until
from tests.support.pace import scaled

STEPS = [
    *(("migration", step) for step in ("switch", "start", "stop")),
    *(("failover", step) for step in ("start", "switch")),
]
KILLS = [(kind, step, victim) for kind, step in STEPS for victim in ("old", "new")]


@pytest.fixture
def simulated():
    with VirtualCluster() as cluster:
        yield cluster


@asynccontextmanager
async def customers(hall):
    """Order seats by the clock, and check afterwards that each order got one of its own; yield the orders."""
    orders = []

    async def arrive():
        while True:
            order = hall.call("Hall", "buy", timeout=scaled(120), request_id=f"order {len(orders)}")
            orders.append(asyncio.ensure_future(order))
            await asyncio.sleep(0.1)

    arrivals = asyncio.create_task(arrive())
    try:
        await asyncio.sleep(0.3)
        yield orders
        await asyncio.sleep(0.3)
    finally:
        arrivals.cancel()
        seats = await asyncio.gather(*orders)
    assert sorted(seats) == sorted(f"seat {number + 1}" for number in range(len(orders)))
    assert await hall.get_state("Hall") == len(orders)


async def kill_at_step(cluster, id, kind, step, victim):
    async def all_are_up():
        return all(node.status == "up" for node in await cluster.nodes())

    await until(cluster, all_are_up)
    hall = await open_hall(cluster, id)
    async with customers(hall) as orders, cluster.chaos.hold(id, HOLD):
        if kind == "migration":
            cause = start_migration(hall)
        else:
            cause = asyncio.ensure_future(cluster.chaos.pause_node("alpha", sandboxes=True))
        held = await advance_to(hall, step)
        arrived = len(orders)
        await asyncio.sleep(0.5)
        if step == "stop":
            await asyncio.gather(*orders)
        else:
            assert {order.done() for order in orders[arrived:]} == {False}
        if (kind, victim) == (
            "failover",
            "old",
        ):  # a node that was declared lost can be killed once it is back
            await (await cause).revert()
            await until(cluster, all_are_up)
        new = "beta" if kind == "migration" else held.node
        await cluster.chaos.kill_node("alpha" if victim == "old" else new)
        await advance_to(hall, None)
        await asyncio.wait([cause])
        await cluster.chaos.heal()
    if kind == "migration":
        is_rolled_back = victim == "new" and step != "stop"
        assert isinstance(cause.exception(), sl.MoveFailed) == is_rolled_back
        if is_rolled_back or victim == "old":
            assert (await hall.info()).node == ("alpha" if is_rolled_back else "beta")
    await cluster.destroy_sandbox(id)


@pytest.mark.parametrize(("kind", "step", "victim"), KILLS)
def test_a_kill_at_a_held_step_loses_and_repeats_no_order(simulated, kind, step, victim):
    simulated.run(kill_at_step(simulated.awaited(), "hall", kind, step, victim))


@pytest.mark.slow
@pytest.mark.full_after(2)
@pytest.mark.parametrize(("kind", "step", "victim"), KILLS)
def test_a_kill_at_a_held_step_of_real_processes_loses_and_repeats_no_order(
    cluster, fresh, kind, step, victim
):
    cluster.run(kill_at_step(cluster.awaited(), fresh, kind, step, victim))


def test_each_step_of_a_migration_waits_for_next_step(simulated):
    async def step_through(cluster):
        hall = await open_hall(cluster)
        await cluster.chaos.hold(hall, HOLD)
        assert await cluster.chaos.next_step(hall) is None
        migration = start_migration(hall)
        seen = []
        for _ in range(3):
            await asyncio.sleep(2)
            info = await hall.info()
            assert await cluster.chaos.next_step(hall) == info.held
            seen.append((info.held, info.node, migration.done()))
        await asyncio.sleep(2)
        assert (await hall.info()).held is None
        return seen

    assert simulated.run(step_through(simulated.awaited())) == [
        (HeldStep("start", "beta", 2), "alpha", False),
        (HeldStep("switch", "beta", 2), "alpha", False),
        (HeldStep("stop", "alpha", 1), "beta", True),
    ]
    kinds = [event.kind for event in simulated.events() if event.kind.startswith(("step_", "move_"))]
    assert kinds == [*["step_held", "step_released"] * 3, "move_completed"]


@pytest.mark.parametrize("step", ["start", "switch", "stop"])
@pytest.mark.parametrize("end", ["expiry", "heal"])
def test_the_remaining_steps_follow_when_a_hold_ends(simulated, step, end):
    async def migrate(cluster):
        hall = await open_hall(cluster)
        async with customers(hall):
            await cluster.chaos.hold(hall, "3s" if end == "expiry" else HOLD)
            migration = start_migration(hall)
            await advance_to(hall, step)
            await (asyncio.sleep(3) if end == "expiry" else cluster.chaos.heal())
            await asyncio.sleep(0.5)
            assert migration.result().target == "beta"

    simulated.run(migrate(simulated.awaited()))
    assert simulated.events(kind="move_completed")
    assert simulated.chaos.faults() == []


@pytest.mark.slow
# The delay decides whether the new instance is pinged before its first checkpoint.
@pytest.mark.parametrize(("step", "delay"), [("start", 0), ("switch", 0), ("switch", 0.3), ("stop", 0)])
def test_a_long_hold_raises_no_alert_and_no_timeout(simulated, step, delay):
    async def migrate(cluster):
        hall = await open_hall(cluster)
        await hall.call("Hall", "buy")
        await asyncio.sleep(delay)
        async with cluster.chaos.hold(hall, HOLD):
            migration = start_migration(hall)
            await advance_to(hall, step)
            await asyncio.sleep(120)
        await migration
        return await hall.call("Hall", "buy")

    assert simulated.run(migrate(simulated.awaited())) == "seat 2"
    assert simulated.events(kind="alert_firing") == []


def test_a_second_hold_extends_the_first(simulated):
    hall = simulated.create_sandbox("hall", Hall, node="alpha")
    simulated.chaos.hold(hall, 2)
    simulated.chaos.kill_node("alpha")
    simulated.chaos.hold(hall, 4)
    simulated.sleep(3)
    assert hall.info().held.name == "start"
    simulated.sleep(2)
    assert hall.info().status == "running"


def test_other_sandboxes_are_not_held(simulated):
    held, free = (simulated.create_sandbox(id, Hall, node="alpha") for id in ("held", "free"))
    simulated.chaos.hold(held, HOLD)
    simulated.chaos.kill_node("alpha")
    assert free.call("Hall", "buy", idempotent=True) == "seat 1"
    assert held.info().status == "restarting"


@pytest.mark.parametrize("step", ["start", "switch", "stop"])
def test_destroying_a_held_sandbox_ends_its_hold_and_leaves_nothing(simulated, step):
    async def destroy(cluster):
        hall = await open_hall(cluster)
        await cluster.chaos.hold(hall, HOLD)
        migration = start_migration(hall)
        await advance_to(hall, step)
        async with asyncio.timeout(5):
            await cluster.destroy_sandbox("hall")
            await asyncio.gather(migration, return_exceptions=True)

    simulated.run(destroy(simulated.awaited()))
    agents = simulated._session.simulation.plane.launcher.agents.values()
    assert [key for agent in agents for key in agent.instances] == []
    assert simulated.chaos.faults() == []
    began = simulated.time()
    simulated.create_sandbox("hall", Hall)
    assert simulated.time() - began < 5


def test_a_second_migration_releases_the_stop_of_the_first(simulated):
    async def there_and_back(cluster):
        hall = await open_hall(cluster)
        async with customers(hall), cluster.chaos.hold(hall, HOLD):
            there = start_migration(hall)
            await advance_to(hall, "stop")
            await there
            back = start_migration(hall, "alpha")
            await asyncio.sleep(1)
            assert (await hall.info()).held == HeldStep("start", "alpha", 3)
            assert await cluster.events(kind="move_completed")
        return (await back).target

    assert simulated.run(there_and_back(simulated.awaited())) == "alpha"


def test_a_cluster_closes_while_a_step_is_held():
    with VirtualCluster() as cluster:
        hall = cluster.create_sandbox("hall", Hall, node="alpha")
        cluster.chaos.hold(hall, HOLD)
        cluster.chaos.kill_node("alpha")
        assert hall.info().held


@pytest.mark.parametrize("seconds", [None, float("inf"), -1])
def test_a_hold_needs_a_duration(simulated, seconds):
    hall = simulated.create_sandbox("hall", Hall)
    with pytest.raises(sl.InvalidSpec, match="no fault was injected"):
        simulated.chaos.hold(hall, seconds)


def test_an_unknown_sandbox_is_refused(simulated):
    with pytest.raises(sl.NoSandbox):
        simulated.chaos.hold("hall", HOLD)
    with pytest.raises(sl.NoSandbox):
        simulated.chaos.next_step("hall")
