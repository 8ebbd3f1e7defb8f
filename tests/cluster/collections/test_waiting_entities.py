"""An entity whose method is at an ``await`` delays only itself, and keeps every guarantee."""

import asyncio
import functools
import time

import pytest

import superlearner as sl
from superlearner.cluster.client.actors.call_slots import MAX_DURABLE_CALLS
from superlearner.core.durability import entity_queues
from superlearner.core.redaction import for_reader
from superlearner.errors import MoveFailed, ReloadFailed
from superlearner.testing import explore

pytestmark = pytest.mark.slow_after(1)

SHARD = "accounts-0-of-1"


def logged(method):
    @functools.wraps(method)
    def wrapper(*args):
        return method(*args)

    return wrapper


class Account:
    def __init__(self, key):
        self.log = []

    def add(self, item):
        self.log.append(item)

    async def wait(self, seconds, item="end"):
        self.log.append("begin")
        print("waiting", seconds)  # noqa: T201
        await asyncio.sleep(seconds)
        self.log.append(item)

    @logged
    async def wait_decorated(self, seconds):
        await self.wait(seconds)

    async def fail(self, seconds):
        await self.wait(seconds)
        raise ValueError("declined")

    def block(self, seconds):
        time.sleep(seconds)

    def later(self, method, *args, delay=0):
        self.timer = sl.call_later(delay, getattr(self, method), *args)

    def send(self, to, method, *args):
        sl.call_later(0, getattr(sl.collection()[to], method), *args)

    async def run(self, work, *args):
        return await work(self, *args)


class Edited(Account):
    def more(self): ...


@pytest.fixture
def accounts(cluster):
    return cluster.actors(Account, name="accounts", shards=1, max_restarts=10)


def metrics_of(cluster):
    return cluster.metrics()[cluster.whereis(SHARD).node][-1]["sandboxes"][SHARD]


def runs(cluster):
    return cluster.sandbox(SHARD).logs().count("waiting")


@pytest.mark.parametrize("method", ["wait", "wait_decorated"])
def test_its_own_calls_queue_behind_it_and_the_others_run(cluster, accounts, method):
    calls = [getattr(accounts[key], method)(3) for key in range(20)]
    calls += [accounts[0].add(item) for item in ("small", bytes(200_000), "last")]
    assert accounts["other"].add("tea").result(timeout=0.5) is None
    assert (accounts["other"].log, any(call.done() for call in calls)) == (["tea"], False)
    cluster.sleep(4)
    assert all(call.done() for call in calls)
    assert accounts[0].log == ["begin", "end", "small", bytes(200_000), "last"]


@pytest.mark.parametrize("kind", ["record", "inline", "looked up", "new"])
def test_a_checkpoint_has_nothing_of_a_waiting_call_and_a_crash_runs_it_again(cluster, accounts, kind):
    async def pay(account):
        account.send("shop", "add", "paid")
        account.later("add", "timer")
        await account.wait(5)

    if kind != "new":
        accounts[1].add(asyncio if kind == "inline" else "opened").result()
    call = accounts[1].run(pay)
    cluster.sleep(1)
    if kind == "looked up":
        cluster.sandbox(SHARD).get_state("actor")
    accounts["other"].add("tea").result()
    cluster.chaos.kill_sandbox(SHARD)
    call.result()
    cluster.wait_for_deliveries()
    assert accounts[1].log[kind != "new" :] == ["begin", "end", "timer"]
    assert (accounts["shop"].log, cluster.events(kind="state_lost")) == (["paid"], [])


def test_the_tasks_and_calls_of_a_waiting_method_are_not_reported_as_lost(cluster, accounts):
    async def fan_out(account, other):
        await asyncio.sleep(1)  # so that a rerun does not start the same task immediately
        await asyncio.gather(account.wait(5), other.wait(5))

    call = accounts[1].run(fan_out, cluster.actor(Account, "bank", name="bank"))
    cluster.sleep(2)
    accounts["other"].add("tea").result()
    cluster.sandbox(SHARD).checkpoint()
    cluster.chaos.kill_sandbox(SHARD)
    call.result()
    assert cluster.events(kind="state_lost") == []


def test_stored_calls_between_two_shards_stay_in_order(cluster, accounts):
    accounts["slow"].later("wait", 30).result()
    accounts["x"].send("slow", "add", 1)
    accounts["y"].send("idle", "add", 2)
    cluster.sleep(25)  # the sender asks meanwhile whether its calls were lost
    assert accounts["idle"].log == []
    assert metrics_of(cluster)["outbox_error"] is None
    with pytest.raises(TimeoutError, match=r"starting with accounts\['slow'\]\.add\(\)"):
        cluster.wait_for_deliveries(timeout=1)
    cluster.wait_for_deliveries()
    assert (accounts["slow"].log, accounts["idle"].log) == (["begin", "end", 1], [2])


def test_a_timer_or_stored_call_that_raises_after_an_await_is_undone_alone(cluster, accounts):
    accounts[1].later("fail", 2)
    accounts[2].send(3, "fail", 1)
    accounts[4].wait(3).result()
    assert [accounts[key].log for key in (1, 3, 4)] == [[], [], ["begin", "end"]]
    assert sorted(call.receiver for call in cluster.failed_calls()) == ["accounts[1]", "accounts[3]"]


def test_a_queued_call_can_be_cancelled_and_a_queued_timer_too(cluster, accounts):
    async def cancel_late(account):
        await account.wait(5)
        return account.timer.cancel()

    accounts[1].later("add", "timer", delay=1).result()
    first = accounts[1].run(cancel_late)
    queued = accounts[1].add("withdrawn")
    cluster.sleep(2)
    assert (queued.cancel(), first.result(), accounts[1].log) == (True, True, ["begin", "end"])


@pytest.mark.parametrize("is_undone", [False, True])
def test_a_delayed_call_that_a_waiting_method_has_cancelled_is_sent_only_after_an_undo(
    cluster, accounts, is_undone
):
    async def arm(account):
        account.charge = sl.call_later(3, sl.collection()["shop"].add, "charge")
        sl.call_later(3, sl.collection()["shop"].add, "not cancelled")

    async def cancel(account):
        assert account.charge.cancel()
        await (account.fail if is_undone else account.wait)(10)

    accounts[1].run(arm).result()
    accounts[1].later("run", cancel)
    cluster.sleep(8)
    assert accounts["shop"].log == ["not cancelled"]
    cluster.sleep(8)
    assert accounts["shop"].log == ["not cancelled", *["charge"] * is_undone]
    assert len(cluster.failed_calls()) == is_undone


@pytest.mark.parametrize("kind", ["record", "inline"])
def test_operations_show_a_waiting_entity_as_it_was_before_its_call(cluster, accounts, kind):
    async def open_account(account):
        account.orders = sl.DurableDict(tea=1, milk=2)
        account.tool = asyncio if kind == "inline" else None

    async def pay(account):
        account.orders["cake"] = account.orders.pop("tea")
        await account.wait(5)
        return dict(account.orders), account.log

    def shown():
        one = cluster.ops.get_entity("accounts", key=1).value
        return one, cluster.ops.get_process_state(SHARD, process="actor").value["1"]

    accounts[1].run(open_account).result()
    before = shown()
    call = accounts[1].run(pay)
    accounts["new"].wait(5)
    cluster.sleep(1)
    assert shown() == before
    assert call.result() == ({"milk": 2, "cake": 1}, ["begin", "end"])
    assert shown()[0]["log"] == ["begin", "end"]


def test_only_so_many_methods_wait_and_plain_calls_go_on(cluster, accounts, monkeypatch):
    monkeypatch.setattr(entity_queues, "MAX_WAITING", 2)
    calls = [accounts[key].wait(10) for key in range(5)]
    accounts["other"].add("tea").result(timeout=1)
    cluster.sleep(5)
    metrics = metrics_of(cluster)
    assert (runs(cluster), metrics["queue"], metrics["blocking"]) == (2, 3, "wait")
    cluster.sleep(10)
    assert [call.done() for call in calls] == [True, True, False, False, False]
    calls[-1].result()


@pytest.mark.parametrize("popular", [1, 8])
def test_calls_queued_for_waiting_entities_leave_the_others_served(cluster, accounts, popular):
    waits = [accounts[key].wait(30) for key in range(popular)]
    items = range(MAX_DURABLE_CALLS // popular + 10)
    queued = [accounts[key].add(item) for key in range(popular) for item in items]
    accounts["quiet"].add("tea").result(timeout=5)
    assert (accounts["quiet"].log, len(accounts.keys())) == (["tea"], 1)
    assert not any(wait.done() for wait in waits)
    cluster.chaos.kill_sandbox(SHARD)
    for call in queued:
        call.result()
    assert [accounts[key].log for key in range(popular)] == [["begin", "end", *items]] * popular


def begin_waiting(cluster, accounts, way):
    """Let three entities wait 20 s, the last in a `way`; return the direct calls."""
    sender = cluster.actor(Account, "sender", name="sender")
    calls = [accounts[key].wait(20) for key in (1, 2)]
    if way == "timer":
        accounts[3].later("wait", 20)
    elif way == "stored":
        sender.run(store_wait, accounts[3])
    else:
        calls.append(accounts[3].wait(20))
    return calls


def crash(cluster, times):
    """Kill the shard every 6 s; return how many methods were running each time."""
    running = []
    for _ in range(times):
        cluster.sleep(6)
        running.append(len(cluster.sandbox(SHARD).inspect().running))
        cluster.chaos.kill_sandbox(SHARD)
    return running


def failures(cluster, calls):
    cluster.sleep(100)
    return [call for call in calls if call.exception(timeout=0)] + list(cluster.failed_calls())


each_way = pytest.mark.parametrize("way", ["direct", "timer", "stored"])


@each_way
def test_after_two_crashes_methods_still_wait_together_and_others_are_served(cluster, accounts, way):
    begin_waiting(cluster, accounts, way)
    crash(cluster, 2)
    cluster.sleep(6)
    accounts["other"].add("tea").result(timeout=1)
    cluster.sleep(21)
    assert [accounts[key].log for key in (1, 2, 3)] == [["begin", "end"]] * 3
    assert runs(cluster) == 9


@each_way
def test_last_attempts_run_alone_after_a_crash_that_any_may_have_caused(cluster, accounts, way):
    calls = begin_waiting(cluster, accounts, way)
    assert crash(cluster, 4) == [3, 3, 3, 1]
    assert len(failures(cluster, calls)) == 1
    assert sorted(accounts[key].log for key in (1, 2, 3)) == [[], ["begin", "end"], ["begin", "end"]]


def test_a_method_that_waits_alone_is_ended_by_its_third_crash(cluster, accounts):
    call = accounts[1].wait(20)
    crash(cluster, 3)
    assert failures(cluster, [call]) == [call]


@each_way
def test_a_third_crash_during_a_plain_method_ends_only_that_call(cluster, accounts, way):
    calls = begin_waiting(cluster, accounts, way)
    cluster.sleep(1)
    plain = accounts["other"].block(20)
    crash(cluster, 3)
    cluster.sleep(10)
    assert len(cluster.sandbox(SHARD).inspect().running) == 3
    assert failures(cluster, [*calls, plain]) == [plain]


async def store_wait(_, account):
    sl.call_later(0, account.wait, 20)


@pytest.mark.parametrize("hangs", ["timer", "stored"])
def test_a_restart_skips_only_the_call_that_has_waited_longest(cluster, accounts, hangs):
    if hangs == "timer":
        accounts[1].later("wait", 10_000)
    else:
        accounts[0].send(1, "wait", 10_000)
    accounts[2].later("wait", 100, delay=1)
    cluster.sleep(5)
    cluster.sandbox(SHARD).restart(skip_call=True)
    cluster.sleep(110)
    assert [call.receiver for call in cluster.failed_calls()] == ["accounts[1]"]
    assert (accounts[1].log, accounts[2].log) == ([], ["begin", "end"])


async def class_name(account):
    return type(account).__name__


def migrate(cluster):
    cluster.migrate_sandbox(SHARD)


def reload(cluster):
    cluster.actors(Edited, name="accounts", if_exists="reload")


@pytest.mark.parametrize("maintain", [migrate, reload])
def test_maintenance_waits_for_the_methods_even_under_steady_traffic(cluster, accounts, maintain):
    async def count_runs(_, counter):
        await counter.add("run")
        await asyncio.sleep(3)

    counter = cluster.actor(Account, "counter", name="counter")
    calls = [accounts[key].run(count_runs, counter) for key in range(2) for _ in range(15)]
    cluster.sleep(0.5)
    maintain(cluster)
    assert not calls[-1].done()
    assert ([call.result() for call in calls], len(counter.log)) == ([None] * 30, 30)
    assert accounts[0].run(class_name).result() == ("Edited" if maintain is reload else "Account")


@pytest.mark.parametrize(("maintain", "error"), [(migrate, MoveFailed), (reload, ReloadFailed)])
def test_maintenance_gives_up_on_a_very_long_method(cluster, accounts, maintain, error):
    call = accounts[1].wait(200)
    cluster.sleep(0.5)
    with pytest.raises(error):
        maintain(cluster)
    accounts[2].add("tea").result(timeout=5)
    assert (call.result(), runs(cluster)) == (None, 1)


SHOP = """
class Price:
    def text(self):
        return {!r}

class Shop(Account):
    def order(self, to):
        self.later("note", Price(), delay=1)
        self.send(to, "note", Price())

    def note(self, price):
        self.add(price.text())
"""


def shop(text):
    names = {"__name__": "__main__", "Account": Account}
    exec(SHOP.format(text), names)
    return names["Shop"]


def test_queued_timers_and_stored_calls_get_the_classes_of_a_reload(cluster):
    accounts = cluster.actors(shop("old"), name="accounts", shards=1)
    for key in (1, 2):
        accounts[key].add("opened")
    accounts[2].wait(5)
    accounts[1].order(2)
    accounts[1].wait(5)
    cluster.sleep(2)
    cluster.sandbox(SHARD).reload(shop("new"))
    cluster.wait_for_deliveries()
    assert (accounts[1].log[-1], accounts[2].log[-1]) == ("new", "new")


class Relay:
    async def back(self, account):
        await account.add("relayed")


def test_only_a_cycle_through_one_entity_is_a_deadlock(cluster, accounts):
    async def via(_, relay, key):
        await relay.back(sl.collection()[key])

    relay = cluster.actor(Relay, name="relay")
    accounts["ann"].run(via, relay, "bob").result(timeout=1)
    stuck = accounts["ann"].run(via, relay, "ann")
    cluster.sleep(10)
    (alert,) = [alert for alert in cluster.alerts() if alert.rule == "deadlock"]
    assert alert.cycle == "accounts['ann'].run waits for relay.back, which waits for accounts['ann']"
    assert "'ann'" not in str(for_reader([alert, *cluster.events()]))
    stuck.cancel()


def test_what_is_reported_of_a_slow_method_names_its_entity(cluster, accounts):
    slow = accounts["ann"].wait(100)
    accounts["ann"].add("tea")
    cluster.sleep(1)
    why = cluster.sandbox(SHARD)._command("blocking_calls", "actor")  # for the error of a timeout
    assert why == "calls are queued behind accounts['ann'].wait()"
    assert [call.name for call in cluster.sandbox(SHARD).inspect().running] == ["accounts['ann'].wait"]
    slow.result()
    cluster.sleep(1)
    events = [*cluster.events(kind="long_method"), *cluster.events(kind="slow_call")]
    assert [event.detail["method"] for event in events] == [
        f"accounts['ann'].{method}" for method in ("wait", "wait", "add")
    ]
    assert "'ann'" not in str(for_reader(cluster.events()))


class Peeking(Account):
    @sl.read_only
    async def peek(self):
        await asyncio.sleep(1)
        self.log.append("seen")


def test_explore_reports_a_read_only_method_that_changes_its_entity_after_an_await():
    def scenario(cluster):
        accounts = cluster.actors(Peeking, name="accounts", shards=1)
        with cluster.chaos.explored():
            accounts[1].add("tea").result()
            accounts[1].peek().result()

    assert "Peeking.peek" in str(explore(scenario, runs=1))
