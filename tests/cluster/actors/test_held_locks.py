"""After a crash, what an interrupted call held is free, and what a finished call has acquired stays acquired."""

import asyncio
import time
from contextlib import suppress

import pytest

from superlearner.testing import VirtualCluster

pytestmark = pytest.mark.slow_after(1)


class NamedSemaphore(asyncio.Semaphore):
    name = "provider"


KINDS = {
    "lock": asyncio.Lock,
    "semaphore": asyncio.Semaphore,
    "bounded": asyncio.BoundedSemaphore,
    "subclass": NamedSemaphore,
    "condition": asyncio.Condition,
}
PLACES = ["state", "class", "global"]
LOCK = None


def define(make, place, monkeypatch, **attributes):
    """Return a class, pickled by value, whose calls use a lock in this place."""
    monkeypatch.setitem(globals(), "LOCK", make())

    class Customer:
        shared = make()

        def __init__(self, key=None):
            self.own = make()
            self.visits = 0

        def lock(self):
            return {"state": self.own, "class": self.shared, "global": LOCK}[place]

        def visit(self):
            self.visits += 1

        async def in_block(self, seconds):
            async with self.lock():
                await asyncio.sleep(seconds)
            return "paid"

        async def by_hand(self, seconds):
            await asyncio.wait_for(self.lock().acquire(), 600)
            try:
                await asyncio.sleep(seconds)
            finally:
                self.lock().release()
            return "paid"

        async def in_tasks(self, seconds):
            await asyncio.gather(self.in_block(seconds), self.by_hand(seconds))
            return "paid"

        async def take(self, seconds=0):
            await self.lock().acquire()
            await asyncio.sleep(seconds)

        async def give_back(self, seconds=0):
            self.lock().release()
            await asyncio.sleep(seconds)

        async def wait_for_a_visit(self):
            async with self.lock():
                with suppress(TimeoutError):
                    await asyncio.wait_for(self.lock().wait(), 1)
                await asyncio.sleep(5)
            return "paid"

        async def start_task(self):
            asyncio.create_task(self.in_block(86_400))  # noqa: RUF006
            await asyncio.sleep(0.1)

        async def free(self):
            """Return how often the lock can be acquired."""
            count = 0
            while not self.lock().locked():
                count += await self.lock().acquire()
            for _ in range(count):
                self.lock().release()
            return count

        def copy(self):
            return self

    for name, value in attributes.items():
        setattr(Customer, name, value)
    return Customer


@pytest.fixture
def simulated():
    with VirtualCluster(nodes=2) as cluster:
        yield cluster


def create(cluster, cls, form):
    """Return two proxies whose calls share a sandbox."""
    if form == "actor":
        return [cluster.actor(cls, name="customer")] * 2
    customers = cluster.actors(cls, name="customers", shards=1)
    return customers["ann"], customers["bob"]


def kill(cluster):
    (sandbox,) = cluster.sandboxes()
    cluster.chaos.kill_sandbox(sandbox.id)


def interrupt(cluster, ann, bob, call):
    """Crash during a call, after a checkpoint that was taken during it; return its future."""
    if ann is bob:
        visit = bob.visit()
        future = call()
    else:
        future = call()
        cluster.sleep(2)
        visit = bob.visit()
    visit.result(1)
    assert not future.done()
    kill(cluster)
    return future


def cases():
    """Return each kind in each place; only some of them are default tests."""
    return [
        pytest.param(kind, place, marks=() if place == "global" or kind == "semaphore" else pytest.mark.full)
        for kind in KINDS
        for place in PLACES
    ]


@pytest.mark.parametrize("form", ["actor", "entity"])
@pytest.mark.parametrize(("kind", "place"), cases())
def test_what_an_interrupted_call_held_is_free(simulated, monkeypatch, kind, place, form):
    ann, bob = create(simulated, define(KINDS[kind], place, monkeypatch), form)
    for method in (ann.in_block, ann.by_hand, ann.in_tasks):
        assert interrupt(simulated, ann, bob, lambda: method(5)).result(60) == "paid"  # noqa: B023
        assert ann.free().result(60) == 1


@pytest.mark.parametrize("form", ["actor", "entity"])
@pytest.mark.parametrize(("kind", "place"), cases())
def test_what_a_finished_call_has_acquired_stays_acquired(simulated, monkeypatch, kind, place, form):
    ann, bob = create(simulated, define(KINDS[kind], place, monkeypatch), form)
    ann.in_tasks(1).result(60)  # the contention binds the lock to an event loop
    interrupt(simulated, ann, bob, lambda: ann.take(5)).result(60)
    kill(simulated)
    assert ann.free().result(60) == 0
    interrupt(simulated, ann, bob, lambda: ann.give_back(5)).result(60)
    kill(simulated)
    assert ann.free().result(60) == 1


def test_entities_share_a_limit_through_a_crash(simulated, monkeypatch):
    cls = define(lambda: asyncio.Semaphore(5), "class", monkeypatch)
    customers = simulated.actors(cls, name="customers", shards=1)
    customers["keeper"].take().result()
    payments = [customers[number].in_block(1) for number in range(12)]
    payments[0].result(2)  # its checkpoint has holders, and waiters with and without a permit
    kill(simulated)
    assert [payment.result(60) for payment in payments] == ["paid"] * 12
    assert customers["keeper"].free().result() == 4


def test_a_reply_may_contain_a_class_whose_lock_is_contended(simulated, monkeypatch):
    customers = simulated.actors(define(asyncio.Lock, "global", monkeypatch), name="customers", shards=1)
    payment = customers["ann"].in_tasks(5)
    simulated.sleep(1)
    assert customers["bob"].copy().result(1).visits == 0
    assert payment.result(60) == "paid"


def test_a_condition_is_free_after_a_wait_has_acquired_it_again(simulated, monkeypatch):
    ann, bob = create(simulated, define(asyncio.Condition, "global", monkeypatch), "entity")
    assert interrupt(simulated, ann, bob, ann.wait_for_a_visit).result(60) == "paid"
    kill(simulated)
    assert ann.free().result(60) == 1


@pytest.mark.parametrize("place", ["state", "global"])
def test_the_block_of_a_background_task_is_free(simulated, monkeypatch, place):
    actor = simulated.actor(define(asyncio.Lock, place, monkeypatch), name="customer")
    actor.start_task().result()
    assert actor.free().result() == 0
    kill(simulated)
    assert actor.free().result(60) == 1


@pytest.mark.parametrize("method", ["in_block", "by_hand"])
def test_a_checkpoint_at_an_await_has_only_the_permits_of_finished_calls(simulated, monkeypatch, method):
    cls = define(lambda: asyncio.Semaphore(3), "state", monkeypatch, __checkpoint_at_await__=True)
    actor = simulated.actor(cls, name="customer", durable=False, max_concurrency=10)
    actor.take().result()
    calls = [getattr(actor, method)(600) for _ in range(3)]
    simulated.sleep(1)
    simulated.sandbox("customer").checkpoint()
    kill(simulated)
    assert all(call.exception(60) for call in calls)
    assert actor.free().result(60) == 2


@pytest.mark.slow
def test_a_real_shard_frees_the_permits_of_its_waiting_entities(cluster, fresh, monkeypatch):
    cls = define(lambda: asyncio.Semaphore(2), "global", monkeypatch)
    customers = cluster.actors(cls, name=fresh, shards=1)
    try:
        customers["keeper"].take().result(60)
        payments = [customers["ann"].by_hand(2), customers["bob"].in_block(0)]
        while customers["keeper"].free().result(60) and not payments[0].done():
            time.sleep(0.01)
        customers["keeper"].visit().result(60)
        cluster.chaos.kill_sandbox(f"{fresh}-0-of-1")
        assert [payment.result(60) for payment in payments] == ["paid"] * 2
        assert customers["keeper"].free().result(60) == 1
    finally:
        customers.destroy()


@pytest.mark.parametrize("kind", ["lock", "semaphore", "subclass", "condition"])
def test_entities_that_keep_a_global_lock_on_self_still_share_it_after_a_crash(simulated, monkeypatch, kind):
    def keep_global(self, key):
        self.own = LOCK
        self.visits = 0

    cls = define(KINDS[kind], "state", monkeypatch, __init__=keep_global)
    customers = simulated.actors(cls, name="customers", shards=1)
    ann, bob, cy = (customers[name] for name in ("ann", "bob", "cy"))
    for customer in (ann, bob, cy):
        customer.visit().result()
    first = ann.in_block(5)
    second = interrupt(simulated, bob, cy, lambda: bob.by_hand(5))
    assert [first.result(60), second.result(60)] == ["paid"] * 2
    assert [customer.free().result() for customer in (ann, bob, cy)] == [1] * 3
    cy.take().result()
    assert [customer.free().result() for customer in (ann, bob, cy)] == [0] * 3
