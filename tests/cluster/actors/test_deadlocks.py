"""Actors that wait for each other are named in an alert and to their callers; other waits stay quiet."""

import asyncio
import concurrent.futures
import time

import pytest

import superlearner as sl
from superlearner.testing import VirtualCluster
from tests.support.cluster.power_cut import wait_until

CROSSED = "ann.pay waits for bob.deposit, which is queued behind bob.pay, which waits for ann"


@pytest.fixture
def cluster(caplog):
    caplog.set_level("INFO", "superlearner.cluster.client")
    with VirtualCluster(nodes=3) as simulated:
        yield simulated


def firing(cluster):
    return [one.summary for one in cluster.alerts() if (one.rule, one.state) == ("deadlock", "firing")]


async def directly(call):
    await call


async def in_a_group(call):
    async with asyncio.TaskGroup() as group:
        group.create_task(directly(call))


async def for_half_a_minute(call):
    async with asyncio.timeout(30):
        await call


async def in_the_background(call):
    task = asyncio.ensure_future(call)
    await asyncio.sleep(30)
    task.cancel()


async def racing(call):
    tasks = [asyncio.ensure_future(call), asyncio.ensure_future(asyncio.sleep(30))]
    await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)


class Account:
    balance = 100

    async def pay(self, other, wait=directly):
        await asyncio.sleep(0.5)
        await wait(other.deposit())

    def deposit(self):
        self.balance += 1

    def pay_later(self, other):
        sl.call_later(1, self.pay, other)

    async def audit(self, other):
        await asyncio.sleep(0.5)
        return await other.balance

    async def relay(self, others):
        await (others[0].relay(others[1:]) if others else asyncio.sleep(30))


def accounts(cluster, names="ann bob", **options):
    return [cluster.actor(Account, name=name, **options) for name in names.split()]


ENDLESS = {
    "await": directly,
    "gather": lambda call: asyncio.gather(asyncio.sleep(1), call),
    "task group": in_a_group,
    "shield": asyncio.shield,
    "wait": lambda call: asyncio.wait([asyncio.wrap_future(call)]),
    "wait_for": lambda call: asyncio.wait_for(call, None),
}
FINITE = {
    "unawaited": lambda _call: asyncio.sleep(30),
    "background task": in_the_background,
    "first completed": racing,
    "wait_for": lambda call: asyncio.wait_for(call, 30),
}


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("way", ENDLESS)
def test_crossed_transfers_are_named_once_and_keep_waiting(cluster, way, caplog):
    ann, bob = accounts(cluster, durable=True)
    calls = [ann.pay(bob, ENDLESS[way]), bob.pay(ann, ENDLESS[way])]
    cluster.sleep(15)
    (summary,) = firing(cluster)
    assert summary.startswith(f"Deadlock: {CROSSED}. ")
    assert caplog.messages == [f"superlearner: {summary}"]
    with pytest.raises(TimeoutError, match=CROSSED):
        calls[1].result(0.2)
    assert not any(call.done() for call in calls)
    assert (cluster.status().cluster_health, cluster.health().score) == ("degraded", 0)


@pytest.mark.full
def test_a_client_that_connects_during_a_deadlock_is_told_of_it_also_behind_the_cycle():
    with sl.Cluster(nodes=1) as cluster:
        ann, bob, cy = accounts(cluster, "ann bob cy")
        calls = [ann.pay(bob), bob.pay(ann)]
        wait_until(lambda: firing(cluster))
        calls.append(cy.pay(ann))
        wait_until(lambda: cluster.events(kind="deadlocked", sandbox="cy"))

        with sl.connect(cluster.address, security=cluster.security) as late:
            for name in ("ann", "cy"):
                call = late.actor(name).deposit()
                with pytest.raises(TimeoutError, match=CROSSED):
                    call.result(0.01)
                call.cancel()
        for call in calls:
            call.cancel()


def test_each_actor_of_two_deadlocks_gets_one_event(cluster):
    for names in ("ann bob", "cy dee"):
        one, other = accounts(cluster, names)
        one.pay(other)
        other.pay(one)
        cluster.sleep(8)
    assert sorted(event.sandbox for event in cluster.events(kind="deadlocked")) == ["ann", "bob", "cy", "dee"]


def test_the_alert_clears_when_the_node_of_a_deadlock_stays_silent(cluster):
    ann, bob = accounts(cluster, node="alpha", durable=False)  # a retry of the calls would deadlock again
    ann.pay(bob).add_done_callback(lambda call: call.exception())
    bob.pay(ann).add_done_callback(lambda call: call.exception())
    cluster.sleep(8)
    assert firing(cluster)
    cluster.chaos.pause_node("alpha", sandboxes=True)
    cluster.sleep(10)
    assert not firing(cluster)


def test_the_alert_lists_an_actor_that_gets_stuck_behind_the_cycle_later(cluster):
    ann, bob, cy, _ = accounts(cluster, "ann bob cy idle")
    ann.pay(bob)
    bob.pay(ann)
    cluster.sleep(10)
    (fired,) = cluster.events(kind="alert_firing")
    assert (fired.detail["actors"], fired.detail["cycle"]) == (["ann", "bob"], CROSSED)

    cy.pay(ann)
    cluster.sleep(10)
    (alert,) = cluster.alerts()
    assert (alert.actors, alert.cycle) == (("ann", "bob", "cy"), CROSSED)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("way", FINITE)
def test_a_cycle_of_calls_that_can_end_stays_quiet(cluster, way):
    ann, bob = accounts(cluster)
    for call in [ann.pay(bob, FINITE[way]), bob.pay(ann, FINITE[way])]:
        call.exception()
    assert cluster.alerts() == []


@pytest.mark.slow
def test_the_alert_clears_and_a_second_deadlock_warns_again(cluster, caplog):
    ann, bob = accounts(cluster)
    for times in (1, 2):
        for call in [ann.pay(bob, for_half_a_minute), bob.pay(ann, for_half_a_minute)]:
            call.exception()
        cluster.sleep(5)
        assert [alert.state for alert in cluster.alerts()] == ["resolved"] * times
        assert caplog.text.count(CROSSED) == times


@pytest.mark.slow
@pytest.mark.parametrize("end", ["restart", "destroy", "kill_node"])
def test_the_alert_clears_with_a_member(cluster, end):
    ann, bob = accounts(cluster, durable=True)
    calls = [ann.pay(bob), bob.pay(ann)]
    cluster.sleep(10)
    assert firing(cluster)
    for call in calls:
        call.cancel()
    if end == "kill_node":
        cluster.chaos.kill_node(cluster.sandbox("bob").info().node)
    else:
        getattr(cluster, f"{end}_sandbox")("bob")
    cluster.sleep(5)
    assert not firing(cluster)


@pytest.mark.parametrize(
    ("method", "cycle"),
    [("pay_later", CROSSED), ("audit", "ann.audit waits for bob.balance, which is queued behind bob.audit")],
)
def test_timers_and_reads_take_part(cluster, method, cycle):
    ann, bob = accounts(cluster)
    getattr(ann, method)(bob)
    getattr(bob, method)(ann)
    cluster.sleep(10)
    assert cycle in firing(cluster)[0]


@pytest.mark.parametrize("slots", [1, 10])
def test_a_call_back_is_named_also_to_the_actors_behind_it(cluster, slots):
    ann, front = accounts(cluster, "ann front")
    (bob,) = accounts(cluster, "bob", max_concurrency=slots, durable=False)
    front.relay([ann, bob, ann])
    cluster.sleep(10)
    stuck = {event.sandbox: event.reason for event in cluster.events(kind="deadlocked")}
    assert stuck == dict.fromkeys(
        ["ann", "bob", "front"], "ann.relay waits for bob.relay, which waits for ann"
    )


@pytest.mark.parametrize("all_slots_wait", [False, True])
def test_a_concurrent_actor_is_stuck_only_if_all_its_slots_are(cluster, all_slots_wait):
    (ann,) = accounts(cluster, "ann")
    (bob,) = accounts(cluster, "bob", max_concurrency=2, durable=False)
    ann.pay(bob)
    bob.pay(ann)
    bob.relay([ann] if all_slots_wait else [])
    cluster.sleep(10)
    assert len(firing(cluster)) == all_slots_wait


class Worker(Account):
    def __init__(self, dispatcher):
        self.dispatcher = dispatcher

    async def __actor_start__(self):
        await self.dispatcher.deposit()


@pytest.mark.slow
def test_a_start_hook_takes_part_after_a_migration(cluster):
    (boss,) = accounts(cluster, "boss", durable=True)
    worker = cluster.actor(Worker, boss, name="worker", durable=True)
    jobs = [boss.pay(worker) for _ in range(4)]
    jobs[0].result()
    cluster.migrate_sandbox("worker")
    cluster.sleep(10)
    assert "queued behind worker.__actor_start__, which waits for boss" in firing(cluster)[0]


@pytest.mark.slow
def test_only_the_slow_end_of_a_long_chain_is_told_to_split_its_work(cluster):
    first, *others = accounts(cluster, "a b c d")
    first.relay(others).result()
    assert cluster.alerts() == []
    assert [event.sandbox for event in cluster.events(kind="long_method")] == ["d"]


class Consumer:
    async def get(self):
        await asyncio.Queue().get()

    async def consume(self, jobs):
        await jobs.get()

    async def train(self, server):
        for _ in range(40):
            await server.step()

    async def step(self):
        await asyncio.sleep(0.4)


@pytest.mark.parametrize(("method", "warnings"), [("consume", 0), ("train", 1)])
def test_a_waiting_consumer_is_no_long_method_but_a_loop_of_calls_is(cluster, method, warnings, caplog):
    getattr(cluster.actor(Consumer), method)(cluster.actor(Consumer, name="other"))
    cluster.sleep(20)
    assert (caplog.text.count("Split the work"), cluster.alerts()) == (warnings, [])


class BlockingAccount(Account):
    def pay(self, other, folder, wait):
        (folder / other.key).touch()
        while len(list(folder.iterdir())) < 2:
            time.sleep(0.01)
        wait(other.deposit())


@pytest.mark.slow
def test_blocked_threads_of_real_actors_are_named(tmp_path, caplog):
    with sl.Cluster(nodes=2) as cluster:
        ann = cluster.actor(BlockingAccount, name="ann", durable=True)
        bob = cluster.actor(BlockingAccount, name="bob", max_concurrency=5, durable=False)
        first = ann.pay(bob, tmp_path, lambda call: call.result())
        second = bob.pay(ann, tmp_path, lambda call: concurrent.futures.wait([call]))
        wait_until(lambda: CROSSED in caplog.text)
        with pytest.raises(TimeoutError, match=CROSSED):
            first.result(0.01)

        first.cancel()
        cluster.chaos.kill_sandbox("ann")
        second.result()
        wait_until(lambda: not firing(cluster))
