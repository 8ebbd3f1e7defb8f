"""Runs per CPU second of `explore`, and of the same search written by hand on `VirtualCluster`.

Both sell three seats through a kiosk, with one of the same five faults during the second order.
"""

import asyncio
import itertools
import time
from collections.abc import Iterator

import superlearner as sl
from superlearner.examples.hall import Hall
from superlearner.otp import GenServer, Reply, call, child, supervisor
from superlearner.testing import VirtualCluster, explore

FAULTS = [
    "kill_process:hall/Hall",
    "kill_sandbox:hall",
    "kill_sandbox:kiosk",
    "kill_node:alpha",
    "kill_node:beta",
]
SEATS = ["seat 1", "seat 2", "seat 3"]


class Kiosk(GenServer):
    def init(self):
        return 0

    async def handle_call(self, order, sender, state):
        return Reply(await call("hall/Hall", "buy", timeout=20, request_id=order), state)


async def open_shop(cluster):
    """Return a function that orders a seat."""
    hall = supervisor([child(Hall, id="Hall", name="Hall")], max_restarts=0)
    await cluster.create_sandbox("hall", hall, node="alpha", checkpoint=sl.Checkpoint(durability="reply"))
    kiosk = await cluster.create_sandbox("kiosk", Kiosk, node="beta")

    async def order(number):
        while True:
            try:
                return await kiosk.call("Kiosk", f"order {number}", timeout=30)
            except sl.SuperlearnerError:
                await asyncio.sleep(0.5)

    return order


async def scenario(cluster):
    order = await open_shop(cluster)
    first = await order(1)
    with cluster.chaos.explored():
        second = await order(2)
    assert [first, second, await order(3)] == SEATS


async def by_hand(fault, milliseconds, slow_replicas):
    async with VirtualCluster(3, seed=1, asynchronous=True) as cluster:
        order = await open_shop(cluster)

        async def strike():
            kind, _, target = fault.partition(":")
            await asyncio.sleep(milliseconds / 1000)
            await getattr(cluster.chaos, kind)(target)

        async def customers():
            if slow_replicas:
                await cluster.chaos.delay("alpha", "gamma", 0.2)
            first = await order(1)
            second, _ = await asyncio.gather(order(2), strike())
            assert [first, second, await order(3)] == SEATS

        await cluster.run(customers())


def explore_rate() -> Iterator[float]:
    explore(scenario, runs=3, progress=False)  # imports
    while True:
        began = time.process_time()
        report = explore(scenario, runs=70, faults=FAULTS, progress=False)
        report.assert_ok()
        yield report.runs / (time.process_time() - began)


def by_hand_rate() -> Iterator[float]:
    plans = list(itertools.product(FAULTS, range(0, 28, 4), (False, True)))
    asyncio.run(by_hand(*plans[0]))  # imports
    while True:
        began = time.process_time()
        for plan in plans:
            asyncio.run(by_hand(*plan))
        yield len(plans) / (time.process_time() - began)
