"""A durable actor's calls are turns: they hold back no earlier reply, and can be undone."""

import asyncio
import gc
import pickle
import tempfile
import threading
import time
from concurrent.futures import wait
from copy import deepcopy
from itertools import product
from operator import methodcaller

import pytest

import superlearner as sl
from superlearner.core.durability.failed_calls import FailedRecord, retry_risk
from superlearner.errors import NotSerializable
from superlearner.pickling.objects.durable_dict import loading
from superlearner.pickling.savepoints.pickler import Constants
from superlearner.pickling.savepoints.savepoint import Savepoint
from superlearner.testing import VirtualCluster


class Marker:
    pass


OPEN = Marker()


class Account:
    def __init__(self, key=None):
        self.balance = 0
        self.is_down = True
        self.status = OPEN
        self.history = sl.DurableDict()
        self.parts = {"owner": self}

    def run(self, function, *args):
        return function(self, *args)

    def pay(self, other, method, *args):
        sl.call_later(0, getattr(other, method), *args)

    def recover(self):
        self.is_down = False

    def deposit(self, amount):
        self.balance += amount
        self.history[len(self.history)] = [amount]
        if self.is_down:
            raise ConnectionError("the mail server is down")

    def poll(self):
        sl.call_later(86_400, self.poll)
        self.deposit(1)

    def spoil(self):
        self.balance += 1
        self.history["spoiled"] = []
        sl.call_later(1, self.deposit, 1000)
        self.rows = (row for row in ())

    async def dawdle(self, seconds, other=None):
        self.balance += 100
        self.history["slow"] = [*self.history.get("slow", ()), 100]
        if other is not None:
            sl.call_later(0, other.deposit, 100)
        await asyncio.sleep(seconds)

    async def start_task(self):
        asyncio.create_task(self._accrue())  # noqa: RUF006 - its sleep keeps it alive

    async def _accrue(self):
        while True:
            await asyncio.sleep(1)
            self.ticks = getattr(self, "ticks", 0) + 1

    def is_whole(self):
        return self.status is OPEN and self.parts["owner"] is self


@pytest.fixture
def simulated():
    with VirtualCluster(nodes=2) as cluster:
        yield cluster


@pytest.fixture
def ann(simulated):
    return simulated.actor(Account, name="ann")


@pytest.fixture(params=["actor", "entity"])
def bob(request, simulated):
    if request.param == "actor":
        return simulated.actor(Account, name="bob")
    entity = simulated.actors(Account, name="bob", shards=1)["bob"]
    entity.is_whole().result()
    return entity


def failed(cluster):
    cluster.sleep(2)
    cluster.wait_for_deliveries(timeout=60)
    return cluster.failed_calls()


def kill(cluster):
    for sandbox in cluster.sandboxes():
        if sandbox.id.startswith("bob"):
            cluster.chaos.kill_sandbox(sandbox.id)


# -- Replies


def test_a_reply_is_stored_without_the_effects_of_the_running_method(simulated, ann, bob):
    wait([ann.recover(), bob.recover()])
    quick = [bob.deposit(1) for _ in range(5)]
    slow = bob.dawdle(30, ann)
    assert [call.result(5) for call in quick] == [None] * 5
    kill(simulated)
    slow.result(60)
    assert failed(simulated) == []
    assert (bob.balance, bob.history["slow"], len(bob.history), ann.balance) == (105, [100], 6, 100)


class Shelf:
    orders = []  # noqa: RUF012 - the case under test


class Shop(Shelf):
    def add(self, order):
        self.orders.append(order)

    async def add_slowly(self, order):
        self.orders.append(order)
        await asyncio.sleep(30)


def test_a_checkpoint_has_no_half_of_a_change_to_a_class_attribute(simulated):
    bob = simulated.actor(Shop, name="bob")
    quick = [bob.add(order) for order in range(3)]
    slow = bob.add_slowly(3)
    simulated.sleep(5)
    kill(simulated)
    assert wait([*quick, slow], timeout=100).not_done == set()
    assert bob.orders == [0, 1, 2, 3]


VISITS = 0
SEEN = {"first": []}


class Gate(Shelf):
    opened = 0

    def enter(self, guest):
        global VISITS
        VISITS += 1
        SEEN["first"].append(guest)
        self.orders.append(guest)
        Gate.opened += 1

    async def enter_slowly(self, guest):
        self.enter(guest)
        Gate.notes = [*getattr(Gate, "notes", ()), guest]
        await asyncio.sleep(30)

    def report(self):
        return VISITS, SEEN, self.orders, Gate.opened, Gate.notes


class SharingGate(Gate):
    def __init__(self):
        self.guests = SEEN["first"]

    def is_shared(self):
        return self.guests is SEEN["first"]


@pytest.mark.parametrize("is_entity", [False, True])
def test_changed_globals_do_not_hold_back_a_reply_or_count_twice(simulated, is_entity):
    class Keyed(Gate):
        def __init__(self, key=None):
            pass

    bob = (
        simulated.actors(Keyed, name="bob", shards=1)[1] if is_entity else simulated.actor(Keyed, name="bob")
    )
    quick = [bob.enter(guest) for guest in range(3)]
    slow = bob.enter_slowly(3)
    assert wait(quick, timeout=5).not_done == set()
    kill(simulated)
    slow.result(100)
    assert bob.report().result() == (4, {"first": [0, 1, 2, 3]}, [0, 1, 2, 3], 4, [3])


def test_a_checkpoint_during_a_method_does_not_split_what_the_state_shares_with_a_global(simulated):
    bob = simulated.actor(SharingGate, name="bob")
    calls = [bob.enter(0), bob.enter(1), bob.enter_slowly(2)]
    simulated.sleep(5)
    kill(simulated)
    assert wait(calls, timeout=100).not_done == set()
    assert (bob.guests, bob.is_shared().result()) == ([0, 1, 2], True)


def test_a_checkpoint_has_no_counter_that_a_method_has_changed_only_while_it_was_pickled(
    simulated, monkeypatch
):
    class Busy(Shelf):
        depth = 0

        def note(self, order):
            self.orders.append(order)

        async def work(self):
            Busy.depth += 1
            await asyncio.sleep(30)
            Busy.depth -= 1

    compare = Savepoint._with_additions

    def compare_after_the_method_went_on(savepoint):
        with monkeypatch.context() as patch:
            patch.setattr(savepoint._variables.cls, "depth", 0)
            return compare(savepoint)

    monkeypatch.setattr(Savepoint, "_with_additions", compare_after_the_method_went_on)
    bob = simulated.actor(Busy, name="bob")
    quick = [bob.note(order) for order in range(3)]
    slow = bob.work()
    assert wait(quick, timeout=5).not_done == set()
    kill(simulated)
    slow.result(100)
    assert (bob.orders, bob.depth) == ([0, 1, 2], 0)


class Ticket:
    def __init__(self, guest):
        self.guest = guest


@pytest.mark.parametrize("waiting", [[], [Ticket("ann")]])
def test_a_checkpoint_has_no_item_that_a_method_has_added_only_while_it_was_pickled(
    simulated, monkeypatch, waiting
):
    class Busy(Shelf):
        queue = waiting.copy()

        def note(self, order):
            self.orders.append(order)

        async def work(self):
            self.queue.append("guest")
            await asyncio.sleep(30)
            self.queue.pop()

    compare = Savepoint._with_additions

    def compare_after_the_method_went_on(savepoint):
        queue = savepoint._variables.cls.queue
        if "guest" not in queue:
            return compare(savepoint)
        queue.pop()
        earlier = compare(savepoint)
        queue.append("guest")
        return earlier

    monkeypatch.setattr(Savepoint, "_with_additions", compare_after_the_method_went_on)
    bob = simulated.actor(Busy, name="bob")
    quick = [bob.note(order) for order in range(3)]
    slow = bob.work()
    assert wait(quick, timeout=5).not_done == set()
    kill(simulated)
    slow.result(100)
    assert (bob.orders, len(bob.queue)) == ([0, 1, 2], len(waiting))


def test_a_checkpoint_during_a_method_does_not_split_unchanged_class_attributes(simulated):
    class Busy(Shelf):
        halls = {"main": {"ann", "bob"}}  # noqa: RUF012 - the case under test
        default = halls["main"]

        def note(self, order):
            self.orders.append(order)

        async def work(self):
            await asyncio.sleep(30)
            return self.default is self.halls["main"]

    bob = simulated.actor(Busy, name="bob")
    quick = [bob.note(order) for order in range(3)]
    slow = bob.work()
    assert wait(quick, timeout=5).not_done == set()
    kill(simulated)
    assert slow.result(100)


def test_a_method_that_resizes_a_global_during_a_checkpoint_fails_no_earlier_call(simulated, monkeypatch):
    reduce = Savepoint.__reduce__

    def resized(savepoint):
        if savepoint.changed_variables():  # by the running method
            raise RuntimeError("dictionary changed size during iteration")
        return reduce(savepoint)

    monkeypatch.setattr(Savepoint, "__reduce__", resized)
    bob = simulated.actor(Gate, name="bob")
    calls = [*(bob.enter(guest) for guest in range(3)), bob.enter_slowly(3)]
    assert [call.exception(100) for call in calls] == [None] * 4
    kill(simulated)
    assert bob.orders == [0, 1, 2, 3]


class Payer(Account):
    def __init__(self, payee):
        super().__init__()
        self.payee = payee
        self.due = 0
        self.has_orders = asyncio.Event()

    async def __actor_start__(self):
        asyncio.create_task(self._pay_orders())  # noqa: RUF006 - the event keeps it alive

    async def _pay_orders(self):
        while True:
            if self.due:
                sl.call_later(0, self.payee.deposit, self.due)
                self.due = 0
            await self.has_orders.wait()
            self.has_orders.clear()

    async def order(self, amount):
        self.due += amount
        self.has_orders.set()


def test_a_call_that_a_task_stores_between_two_methods_takes_effect_once(simulated, ann):
    ann.recover().result()
    bob = simulated.actor(Payer, ann, name="bob")
    calls = [bob.dawdle(1), bob.order(30), bob.dawdle(30)]
    simulated.sleep(5)
    kill(simulated)
    calls[-1].result(100)
    assert (failed(simulated), ann.balance) == ([], 30)


class Worker:
    done = 0

    def work(self, gate=None):
        while gate is not None and not gate.exists():
            time.sleep(0.01)
        self.done += 1

    def ask(self, other):
        return other.work().result()


def test_a_method_that_is_usually_quick_holds_back_no_reply(cluster, tmp_path):
    worker = cluster.actor(Worker)
    for _ in range(20):
        worker.work().result()
    quick = [worker.work() for _ in range(5)]
    slow = worker.work(tmp_path / "gate")
    late = wait(quick, timeout=30).not_done
    (tmp_path / "gate").touch()
    slow.result()
    assert (len(late), worker.done) == (0, 26)


class Peer:
    def add(self):
        return 1

    async def nap(self):
        await asyncio.sleep(5)

    async def ask(self, other):
        return await other.add()


def test_a_finished_call_is_no_part_of_a_deadlock(simulated):
    ann, bob = (simulated.actor(Peer, name=name) for name in ("ann", "bob"))
    bob.nap()
    simulated.sleep(1)
    first = ann.ask(bob)
    simulated.sleep(1)
    second = bob.ask(ann)  # queued behind bob.add, for which ann waits
    assert (first.result(30), second.result(30)) == (1, 1)


class WithStopHook(Worker):
    def __actor_stop__(self):
        pass

    async def nap(self):
        await asyncio.sleep(0.05)


def test_destroying_an_actor_answers_its_queued_calls(simulated):
    actor = simulated.actor(WithStopHook, name="it")
    calls = [actor.nap(), *(actor.work() for _ in range(10))]
    simulated.sleep(0.01)
    simulated.destroy_sandbox("it")
    assert [call.exception() for call in calls] == [None] * 11


def test_an_item_that_is_deleted_while_it_is_recorded_stays_deleted():
    jobs = sl.DurableDict()

    class Job(dict):
        def __reduce__(self):
            jobs.pop("job", None)  # as a task would, which runs beside the actor's thread
            return dict, ()

    jobs["job"] = Job()
    savepoint = Savepoint([jobs], Constants())
    with loading({}):
        assert pickle.loads(pickle.dumps(savepoint, 5)) == [{}]


def test_an_undo_puts_back_a_durable_dict_after_any_two_changes():
    before = {"a": [1], "b": [2], "c": [3]}
    changes = [
        *(methodcaller("pop", key, None) for key in before),
        *(methodcaller("update", {key: [0]}) for key in [*before, "new"]),
    ]
    for pair in product(changes, repeat=2):
        table = sl.DurableDict(deepcopy(before))
        savepoint = Savepoint([table], Constants())
        for change in pair:
            change(table)
        savepoint.restore()
        assert (list(table.items()), len(table)) == (list(before.items()), 3), pair
        assert [table.get(key) for key in [*before, "new"]] == [*before.values(), None], pair


# -- Calls that raise


def test_a_stored_call_that_raises_takes_effect_once_when_retried(simulated, ann, bob):
    ann.pay(bob, "deposit", 30).result()
    (call,) = calls = failed(simulated)
    assert (call.is_undone, bob.balance, len(bob.history), bob.is_whole().result()) == (True, 0, 0, True)
    bob.recover().result()
    assert calls.retry().retried == [call]
    assert (failed(simulated), bob.balance, dict(bob.history)) == ([], 30, {0: [30]})


def test_a_direct_call_that_raises_keeps_its_changes(simulated, bob):
    with pytest.raises(ConnectionError):
        bob.deposit(30).result()
    kill(simulated)
    assert bob.balance == 30


def test_a_periodic_job_is_undone_and_retried_with_the_others(simulated, bob):
    bob.run(lambda self: sl.call_later(0, self.poll)).result()
    (call,) = failed(simulated).retry().retried
    assert (call.has_set_timer, call.is_undone, bob.balance) == (True, True, 0)


def test_an_undo_never_erases_the_work_of_a_task(simulated, ann, bob):
    bob.start_task().result()
    ann.pay(bob, "deposit", 30).result()
    (call,) = failed(simulated).retry().skipped
    assert "not undone" in repr(call)
    ticks = bob.ticks
    simulated.sleep(3)
    assert (bob.balance, bob.ticks) == (30, ticks + 3)


class Asker(Account):
    async def ask(self, other):
        other.dawdle(5).add_done_callback(lambda _: self.history.update(answered=True))

    async def fail_slowly(self):
        await asyncio.sleep(10)
        raise ConnectionError


def test_an_undo_never_erases_the_work_of_a_callback(simulated, ann):
    bob = simulated.actor(Asker, name="bob")
    bob.ask(simulated.actor(Account, name="slow")).result()
    ann.pay(bob, "fail_slowly").result()
    (call,) = failed(simulated)
    assert (call.is_undone, dict(bob.history)) == (False, {"answered": True})


TILL = Marker()


class Cashier(Account):
    def __init__(self):
        super().__init__()
        self.till = TILL
        self.till.cash = 0

    def deposit(self, amount):
        self.till.cash += amount
        super().deposit(amount)

    def count(self):
        return self.till.cash, self.till is TILL


def test_an_undo_puts_back_an_attribute_that_is_also_a_global(simulated, ann):
    bob = simulated.actor(Cashier, name="bob")
    ann.pay(bob, "deposit", 30).result()
    assert (len(failed(simulated)), bob.count().result()) == (1, (0, True))


def test_an_undo_does_not_delete_a_temporary_directory(simulated, ann, bob, tmp_path):
    bob.run(lambda self: setattr(self, "files", tempfile.TemporaryDirectory(dir=tmp_path))).result()
    ann.pay(bob, "deposit", 30).result()
    assert len(failed(simulated)) == 1
    gc.collect()
    assert len(list(tmp_path.iterdir())) == 1
    bob.run(lambda self: vars(self).pop("files").cleanup()).result()


def test_a_list_skips_the_failed_calls_of_earlier_releases():
    record = FailedRecord("id", 1, "ann", "bob", "deposit", b"", "error", 0.0, may_have_run=False)
    assert retry_risk(record._replace(past=(1, False, False, None, False))) == "it was not undone"


class Connected(Account):
    def __actor_start__(self):
        self.connection = (row for row in ("row",))

    def __getstate__(self):
        return {**vars(self), "connection": None}


class Slotted:
    __slots__ = ("balance",)

    def __init__(self):
        self.balance = 0

    def deposit(self, amount):
        self.balance += amount
        raise ConnectionError


def test_an_undo_runs_the_start_hook_for_what_is_not_saved(simulated, ann):
    bob = simulated.actor(Connected, name="bob")
    ann.pay(bob, "deposit", 30).result()
    assert len(failed(simulated)) == 1
    assert bob.run(lambda self: (self.balance, next(self.connection))).result() == (0, "row")


def test_an_object_with_slots_is_undone(simulated, ann):
    bob = simulated.actor(Slotted, name="bob")
    ann.pay(bob, "deposit", 30).result()
    assert (len(failed(simulated)), bob.balance) == (1, 0)


# -- Calls that leave the state unpicklable


def test_a_call_that_spoils_the_state_is_undone_and_refused(simulated):
    bob = simulated.actor(Account, name="bob")
    with pytest.raises(NotSerializable, match=r"(?s)\.rows.*undone.*__getstate__.*durable=False"):
        bob.spoil().result()
    assert (failed(simulated), bob.balance, len(bob.history), bob.is_whole().result()) == ([], 0, 0, True)


def test_a_refusal_names_the_exception_that_it_replaces(bob):
    with pytest.raises(NotSerializable, match=r"undone.*had raised ConnectionError: the mail server is down"):
        bob.run(lambda self: (self.spoil(), self.deposit(1))).result()
    assert bob.balance == 0
    refusal = bob.run(lambda self: (self.spoil(), {}["key" * 100_000])).exception()
    assert (type(refusal), len(str(refusal)) < 1000) == (NotSerializable, True)


class Mover:
    def __init__(self):
        self.lock = threading.Lock()
        self.here = 100
        self.there = 0

    def start(self, gate):
        threading.Thread(target=self._move, args=[gate]).start()
        while self.here == 100:
            time.sleep(0.01)

    def _move(self, gate):
        with self.lock:
            self.here -= 30
            while not gate.exists():
                time.sleep(0.01)
            self.there += 30

    def balances(self):
        while not self.there:
            time.sleep(0.01)
        return self.here, self.there


@pytest.mark.slow
def test_a_lock_that_a_thread_holds_does_not_undo_half_of_its_work(cluster, tmp_path):
    mover = cluster.actor(Mover)
    mover.start(tmp_path / "gate").exception()  # it cannot be stored yet
    (tmp_path / "gate").touch()
    assert mover.balances().result() == (70, 30)


class Growing:
    """Grows a dict while that is pickled, as a thread would."""

    def __init__(self, items, times):
        self.items = items
        self.times = times

    def __reduce__(self):
        if self.times:
            self.times -= 1
            self.items[len(self.items)] = None
        return int, ()


def test_a_container_that_changes_while_it_is_pickled_refuses_no_call(simulated):
    def grow(self):
        self.parts["growing"] = Growing(self.parts, times=3)
        self.balance += 1

    bob = simulated.actor(Account, name="bob")
    bob.run(grow).result()
    assert bob.balance == 1


class OmitsRows(Account):
    def __getstate__(self):
        return {name: value for name, value in vars(self).items() if name != "rows"}


@pytest.mark.parametrize(("cls", "durable"), [(OmitsRows, True), (Account, False)])
def test_each_remedy_lets_that_call_succeed(simulated, cls, durable):
    bob = simulated.actor(cls, name="bob", durable=durable)
    bob.spoil().result()
    assert bob.balance == 1


class Consumer(Account):
    def __init__(self):
        super().__init__()
        self.queue = asyncio.Queue()

    async def __actor_start__(self):
        self.task = asyncio.create_task(self._consume())

    def __getstate__(self):
        return {name: value for name, value in vars(self).items() if name != "task"}

    async def _consume(self):
        while True:
            amount = await self.queue.get()
            self.balance += amount

    async def put(self, amount):
        self.queue.put_nowait(amount)
        await asyncio.sleep(0.1)
        return self.task.done()


def test_a_task_goes_on_after_a_refused_call(simulated):
    bob = simulated.actor(Consumer, name="bob")
    bob.put(1).result()
    assert type(bob.spoil().exception()) is NotSerializable
    assert (bob.put(10).result(), bob.balance) == (False, 11)


def test_an_undo_keeps_a_change_by_replace_state(simulated):
    bob = simulated.actor(Account, name="bob")
    bob.run(lambda self: setattr(self, "large", bytes(2**17))).result()  # so that its savepoint is reused
    replacement = Account()
    replacement.balance = 7
    simulated.sandbox("bob").replace_state("actor", replacement)
    assert type(bob.spoil().exception()) is NotSerializable
    assert bob.balance == 7
