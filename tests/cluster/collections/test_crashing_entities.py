"""On real processes: a method that kills its shard ends only its own call, and queued calls block no other entity."""

import asyncio
import os
import time
from pathlib import Path

import pytest

import superlearner as sl
from superlearner.cluster.client.actors.call_slots import MAX_DURABLE_CALLS
from superlearner.errors import ProcessDied
from tests.support.cluster.power_cut import wait_until
from tests.support.pace import scaled

pytestmark = pytest.mark.slow


def exit_after(delay):
    time.sleep(delay)
    os._exit(1)


class Customer:
    def __init__(self, key):
        self.log = []

    def add(self, item):
        self.log.append(item)

    async def pay(self, gate, interval=0.05):
        while not Path(gate).exists():  # noqa: ASYNC110, ASYNC240
            await asyncio.sleep(interval)
        self.log.append("paid")

    async def crash(self, where, delay):
        if where == "thread":
            await asyncio.to_thread(exit_after, delay)
        await asyncio.sleep(delay)
        os._exit(1)


@pytest.fixture(scope="module")
def real():
    with sl.Cluster(nodes=2) as cluster:
        yield cluster


@pytest.fixture
def gate(tmp_path):
    path = tmp_path / "gate"
    yield path
    path.touch()


@pytest.mark.full_after(1)
@pytest.mark.parametrize(("where", "crashes"), [("method", 3), ("thread", 4)])
def test_only_the_call_that_kills_its_shard_ends(real, gate, where, crashes):
    customers = real.actors(Customer, name=where, shards=1, max_seconds=600)
    shard = f"{where}-0-of-1"
    node = real.whereis(shard).node
    fatal = customers["mallory"].crash(where, scaled(0.5))
    # No code of theirs runs at the moment of a crash.
    payments = [customers[key].pay(gate, scaled(2)) for key in range(5)]
    assert isinstance(fatal.exception(timeout=scaled(60)), ProcessDied)

    customers["another"].add("tea").result(timeout=scaled(30))
    wait_until(lambda: len(real.sandbox(shard).inspect().running) == len(payments))
    gate.touch()
    assert [payment.result(timeout=scaled(30)) for payment in payments] == [None] * 5
    assert [customers[key].log for key in range(5)] == [["paid"]] * 5
    assert len(real.events(sandbox=shard, kind="host_exited")) == crashes
    assert real.whereis(shard).node == node


def test_calls_queued_for_a_waiting_entity_keep_their_order_and_block_no_other(real, gate):
    customers = real.actors(Customer, name="customers", shards=1)
    items = range(2 * MAX_DURABLE_CALLS)
    customers["popular"].pay(gate)
    for item in items:
        customers["popular"].add(item)
    for item in items:
        customers["quiet"].add(item)
    customers["quiet"].add("last").result(timeout=scaled(30))
    assert customers["quiet"].log == [*items, "last"]
    gate.touch()
    assert customers["popular"].log == ["paid", *items]
