"""Patterns that users of Dask's and Ray's actors rely on, on a simulated cluster."""

import asyncio
import concurrent.futures
import contextvars
import decimal
import functools
import os
import time

import dask
import pytest

import superlearner as sl
from superlearner import errors
from superlearner.testing import VirtualCluster, explore


@pytest.fixture
def cluster():
    with VirtualCluster(nodes=3) as simulated:
        yield simulated


def fail_over(cluster, name):
    cluster.chaos.kill_node(cluster.sandbox(name).info().node)
    cluster.sleep(5)


class Counter:
    def __init__(self, n=0):
        self.n = n

    def add(self, amount=1):
        self.n += amount
        return self.n


class Signal(Counter):
    """Counts the calls that have begun and ended waiting."""

    def __init__(self):
        self.n, self.ended, self.event = 0, 0, asyncio.Event()

    async def wait(self):
        self.n += 1
        await self.event.wait()
        self.ended += 1

    async def set(self):
        self.event.set()

    async def nap(self, seconds):
        self.n += 1
        await asyncio.sleep(seconds)
        self.ended += 1

    async def fail(self, error):
        await asyncio.sleep(0.1)
        raise error

    def block(self, seconds):
        time.sleep(seconds)


def test_a_returned_dask_collection_is_a_value_although_it_is_awaitable(cluster):
    class Planner:
        def plan(self):
            return dask.delayed(abs)(-1)

    assert cluster.actor(Planner).plan().result().compute(scheduler="sync") == 1


# -- Concurrency


def test_one_call_wakes_all_waiters(cluster):
    class Gate:
        def __init__(self):
            self.event = asyncio.Event()

        async def wait(self):
            return await self.event.wait()

        def open(self):
            self.event.set()

    gate = cluster.actor(Gate, max_concurrency=10, durable=False)
    waiting = [gate.wait() for _ in range(5)]
    cluster.sleep(1)
    assert not any(call.done() for call in waiting)
    gate.open()
    assert [call.result(1) for call in waiting] == [True] * 5


def test_a_queue_serves_a_waiting_consumer(cluster):
    queue = cluster.actor(asyncio.Queue, 1, max_concurrency=10, durable=False)
    item = queue.get()
    queue.put("job")
    assert item.result(1) == "job"


def test_a_queue_is_restored_with_its_items_and_without_its_waiters(cluster):
    class Jobs:
        __checkpoint_at_await__ = True

        def __init__(self):
            self.queue = asyncio.Queue(1)

        async def put(self, job):
            await self.queue.put(job)

        async def get(self):
            return await self.queue.get()

    jobs = cluster.actor(Jobs, name="jobs", max_concurrency=10, durable=False)
    stored, blocked = jobs.put("first"), jobs.put("second")
    stored.result()
    cluster.migrate_sandbox("jobs")
    with pytest.raises(sl.SuperlearnerError):
        blocked.result(10)
    first, second = jobs.get(), jobs.get()
    jobs.put("third")
    assert (first.result(1), second.result(1)) == ("first", "third")


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(("limit", "seconds"), [(1, 6), (2, 3), (6, 1)])
def test_max_concurrency_limits_the_running_calls(cluster, limit, seconds):
    signal, began = cluster.actor(Signal, max_concurrency=limit, durable=False), cluster.time()
    for call in [signal.nap(1) for _ in range(6)]:
        call.result()
    assert cluster.time() - began == pytest.approx(seconds, abs=0.2)


def test_plain_methods_run_one_at_a_time_between_async_ones(cluster):
    signal, began = cluster.actor(Signal, max_concurrency=10, durable=False), cluster.time()
    first, between, second = signal.block(1), signal.set(), signal.block(1)
    between.result()
    assert (first.done(), second.done()) == (True, False)
    second.result()
    assert cluster.time() - began == pytest.approx(2, abs=0.2)


def test_an_exception_fails_only_its_own_concurrent_call(cluster):
    signal = cluster.actor(Signal, max_concurrency=10, durable=False)
    waiting = signal.wait()
    with pytest.raises(LookupError, match="no stock"):
        signal.fail(LookupError("no stock")).result()
    with pytest.raises(RuntimeError, match="Signal raised SystemExit"):
        signal.fail(SystemExit()).result()
    signal.set()
    waiting.result(1)


@pytest.mark.slow
def test_a_checkpoint_waits_for_concurrent_calls_and_an_alert_reports_that(cluster):
    signal = cluster.actor(Signal, name="signal", max_concurrency=10, durable=False)
    cluster.sleep(2)
    waiting = [signal.wait() for _ in range(3)]
    cluster.sleep(60)
    assert not cluster.alerts()  # no acknowledged change is at risk
    assert signal.add(10).result() == 13
    cluster.sleep(60)
    assert ["method or handler is still running" in alert.summary for alert in cluster.alerts()] == [True]
    fail_over(cluster, "signal")
    for call in waiting:
        with pytest.raises((errors.NoConnection, errors.ProcessDied)):
            call.result()
    assert (signal.n, signal.ended) == (0, 0)


@pytest.mark.slow
def test_a_class_may_allow_checkpoints_at_its_awaits(cluster):
    class Ticker(Counter):
        __checkpoint_at_await__ = True

        async def run(self):
            while True:
                await asyncio.sleep(1)
                self.n += 1

    ticker = cluster.actor(Ticker, name="ticker", max_concurrency=2, durable=False)
    ticker.run()
    cluster.sleep(60.5)
    fail_over(cluster, "ticker")
    assert ticker.n >= 59
    assert not cluster.events(kind="state_lost") + cluster.events(kind="state_at_risk")


def test_a_migration_drains_concurrent_calls(cluster):
    signal = cluster.actor(Signal, name="signal", node="alpha", max_concurrency=10, durable=False)
    calls = [signal.nap(seconds) for seconds in (1, 3, 8)]
    cluster.sleep(0.1)
    cluster.migrate_sandbox("signal", "beta")
    assert [call.result() for call in calls] == [None] * 3
    assert (cluster.sandbox("signal").info().node, signal.n, signal.ended) == ("beta", 3, 3)


def test_a_migration_rolls_back_if_a_call_does_not_finish(cluster):
    signal = cluster.actor(Signal, name="signal", node="alpha", max_concurrency=10, durable=False)
    waiting = signal.wait()
    cluster.sleep(0.1)
    with pytest.raises(errors.MoveFailed):
        cluster.migrate_sandbox("signal", "beta")
    signal.set()
    waiting.result(5)
    assert (cluster.sandbox("signal").info().node, signal.ended) == ("alpha", 1)


@pytest.mark.slow
def test_a_reload_does_not_replace_the_object_under_a_running_call(cluster):
    class Newer(Signal):
        version = 2

    signal = cluster.actor(Signal, name="signal", max_concurrency=10, durable=False)
    signal.wait()
    with pytest.raises(errors.ReloadFailed, match=r"calls of wait\(\) are still running"):
        cluster.sandbox("signal").reload(Newer)
    signal.set()
    cluster.sandbox("signal").reload(Newer)
    assert (signal.version, signal.ended) == (2, 1)


# -- Options


@pytest.mark.parametrize(
    ("cls", "options", "message"),
    [
        (Signal, {"max_concurrency": 0}, "must be an integer, 1 or more"),
        (Signal, {"max_concurrency": 2, "durable": True}, "cannot be durable"),
        (Signal, {"max_concurrency": 2, "checkpoint": sl.Checkpoint(fsync=True)}, "cannot be durable"),
        (Signal, {"max_concurrency": 2}, "Omit max_concurrency, or pass durable=False"),
        (Counter, {"max_concurrency": 2}, r"no async methods.*asyncio\.to_thread"),
        (Counter, {"get_if_exists": True}, "needs a name"),
        (Counter, {"env": {"THREADS": 1}}, "env must map variable names to strings"),
        (Counter, {"num_gpus": 1}, r'Use resources={"GPU": 1}'),
        (Counter, {"workers": []}, "must be a list of node names"),
        (Counter, {"resources": {"GPU": -1}}, "positive numbers"),
        (Counter, {"resources": {"memory": 1}}, r"Resources\(memory=1\)"),
        (functools.partial(Counter), {"n": 1}, r"no option 'n'.*functools\.partial"),
    ],
)
def test_invalid_options_are_refused(cluster, cls, options, message):
    with pytest.raises(sl.InvalidSpec, match=message):
        cluster.actor(cls, **options)
    assert not cluster.sandboxes()


def test_get_if_exists_returns_the_first_actor(cluster):
    first, second = (cluster.actor(Counter, n, name="counter", get_if_exists=True) for n in (1, 2))
    assert (first, second.n) == (second, 1)


def test_workers_restrict_placement_and_failover(cluster):
    gamma = next(node.address for node in cluster.nodes() if node.name == "gamma")
    cluster.actor(Counter, name="counter", workers=["beta", gamma])
    first = cluster.sandbox("counter").info().node
    with pytest.raises((errors.NoPlacement, errors.MoveFailed), match="not one of the workers beta, gamma"):
        cluster.migrate_sandbox("counter", "alpha")
    cluster.remove_node(first)
    cluster.sleep(1)
    assert {first, cluster.sandbox("counter").info().node} == {"beta", "gamma"}
    with pytest.raises(errors.UnknownNode, match="tcp://nowhere:1"):
        cluster.actor(Counter, workers="tcp://nowhere:1")


def test_allow_other_workers_makes_workers_a_preference(cluster):
    cluster.actor(Counter, name="counter", workers="gamma", allow_other_workers=True)
    assert cluster.migrate_sandbox("counter", "alpha").source == "gamma"
    assert cluster.actor(Counter, workers="absent", allow_other_workers=True).n == 0


def test_a_failover_waits_for_a_worker_resource():
    gpu = {"resource:GPU": "1"}
    with VirtualCluster(nodes={"alpha": {}, "beta": gpu, "gamma": gpu}) as cluster:
        first = cluster.actor(Counter, 41, name="first", resources={"GPU": 1}, durable=True)
        cluster.actor(Counter, name="second", resources={"GPU": 1})
        with pytest.raises(errors.NoPlacement, match="0 GPU free"):
            cluster.actor(Counter, resources={"GPU": 0.5})
        cluster.remove_node(cluster.sandbox("first").info().node)
        call = first.add()
        cluster.sleep(5)
        assert not call.done()
        cluster.destroy_sandbox("second")
        assert call.result(5) == 42


def test_env_applies_to_one_actor_also_after_a_failover(cluster):
    class Reader:
        def mode(self):
            return os.environ.get("ACTOR_MODE")

    reader, other = cluster.actor(Reader, name="reader", env={"ACTOR_MODE": "fast"}), cluster.actor(Reader)
    fail_over(cluster, "reader")
    assert (reader.mode().result(), other.mode().result(), Reader().mode()) == ("fast", None, None)


def test_a_factory_runs_once(cluster):
    def make(n):
        return Counter(2 * n)

    async def make_later():
        await asyncio.sleep(1)
        return Counter(7)

    counter = cluster.actor(make, 20, name="counter", durable=True)
    assert counter.add().result() == 41
    fail_over(cluster, "counter")
    assert cluster.actor("counter").add().result() == 42
    assert cluster.actor(make_later).n == 7
    with pytest.raises(TypeError, match="returned None"):
        cluster.actor(lambda: None)


# -- The proxy


def test_a_proxy_is_callable_only_if_the_object_is(cluster):
    class Model:
        def __call__(self, x):
            return 2 * x

    assert cluster.actor(Model)(21).result() == 42
    assert not callable(cluster.actor(Counter))


def test_attributes_of_the_object_hide_the_names_of_the_proxy(cluster):
    class Job:
        def __init__(self):
            self.result = 3

        def lock(self):
            self.key = "secret"

    counter, job = cluster.actor(Counter), cluster.actor(Job)
    assert cluster.actor(counter.key) == counter
    job.lock().result()
    assert (job.key, job.result) == ("secret", 3)


def test_a_key_that_is_not_assigned_by_name_hides_the_name_of_the_actor(cluster):
    class Record:
        def set(self, name, value):
            setattr(self, name, value)

    class Wrapper:
        def __getattr__(self, name):
            if name != "key":
                raise AttributeError(name)
            return "wrapped"

    record = cluster.actor(Record, name="record")
    assert record.key == "record"
    record.set("key", "secret").result()
    assert (record.key, cluster.actor(Wrapper).key) == ("secret", "wrapped")


@pytest.mark.parametrize("word", ["remote", "options"])
def test_the_call_syntax_of_ray_is_refused_with_the_alternative(cluster, word):
    counter = cluster.actor(Counter)
    with pytest.raises(AttributeError, match="Call the method directly"):
        getattr(counter.add, word)(1)
    assert counter.n == 0


@pytest.mark.slow
@pytest.mark.parametrize("kind", [asyncio.Lock, asyncio.Semaphore, asyncio.Condition])
def test_an_actor_migrates_after_calls_have_contended_for_its_lock(cluster, kind):
    class Guarded:
        def __init__(self):
            self.n, self.lock = 0, kind()

        async def add(self):
            async with self.lock:
                n = self.n
                await asyncio.sleep(1)
                self.n = n + 1
                return self.n

    guarded = cluster.actor(Guarded, name="guarded", max_concurrency=5, durable=False)
    for expected in ([1, 2], [3, 4]):
        assert [call.result() for call in [guarded.add(), guarded.add()]] == expected
        cluster.migrate_sandbox("guarded")


@pytest.mark.slow
@pytest.mark.full
def test_explore_finds_that_pipelined_calls_need_a_durable_actor():
    def scenario(cluster, durable):
        counter = cluster.actor(Counter, name="counter", durable=durable)
        with cluster.chaos.explored():
            calls = [counter.add(amount) for amount in (1, 10, 100)]
            cancelled = calls[2].cancel()
            assert [call.result() for call in calls[:2]] == [1, 11]
            concurrent.futures.wait(calls)
        assert calls[2].cancelled() or not cancelled
        if calls[2].cancelled():
            assert counter.n == 11
        elif (error := calls[2].exception()) is None:
            assert counter.n == 111
        else:  # it was interrupted, and not retried
            assert not error.definite
            assert counter.n in {11, 111}

    assert explore(functools.partial(scenario, durable=False), runs=10).outcome == "failed"
    explore(functools.partial(scenario, durable=True), runs=100).assert_ok()


def test_the_error_of_a_property_is_shown(cluster):
    class Job:
        @property
        def model(self):
            return self._model

    with pytest.raises(AttributeError, match="no attribute '_model'"):
        _ = cluster.actor(Job).model


def test_unsupported_patterns_name_the_alternative(cluster):
    class Pages(Counter):
        def read(self):
            yield 1

    pages = cluster.actor(Pages)
    with pytest.raises(errors.NotSerializable, match="Return a list, or one batch per call"):
        pages.read().result()
    with pytest.raises(errors.NotSerializable, match=r"pass future\.result\(\)"):
        pages.add(pages.add())


def test_dasks_separate_thread_is_ignored_unless_the_method_takes_it(cluster):
    class Echo(Counter):
        def echo(self, **keywords):
            return keywords

    echo = cluster.actor(Echo)
    assert echo.add(separate_thread=False).result() == 1
    assert echo.echo(separate_thread=False).result() == {"separate_thread": False}


class Recursive(Counter):
    def count_down(self, me, steps):
        if self.add() < steps:
            me.count_down(me, steps)

    async def ask(self, me):
        return await me.add()


def test_an_actor_queues_calls_to_itself(cluster):
    actor = cluster.actor(Recursive, durable=True)
    actor.count_down(actor, 5)
    cluster.sleep(1)
    assert actor.n == 5


def test_waiting_for_itself_needs_concurrency(cluster):
    serial, concurrent = cluster.actor(Recursive), cluster.actor(Recursive, max_concurrency=2, durable=False)
    with pytest.raises(errors.CallsItself, match=r"not executed\. Use self\.add\(\).*max_concurrency"):
        serial.ask(serial).result(5)
    assert (serial.n, concurrent.ask(concurrent).result(5)) == (0, 1)


# -- Context variables


class Till:
    def __init__(self):
        decimal.setcontext(decimal.Context(rounding=decimal.ROUND_HALF_UP))

    def cents(self, amount):
        return str(decimal.Decimal(amount).quantize(decimal.Decimal("0.01")))

    async def cents_later(self, amount):
        await asyncio.sleep(0)
        return self.cents(amount)


@pytest.mark.parametrize("limit", [1, 2])
def test_the_decimal_context_persists_and_its_loss_is_reported(cluster, limit):
    till = cluster.actor(Till, name="till", max_concurrency=limit, durable=False)
    assert till.cents("2.665").result() == till.cents_later("2.665").result() == "2.67"
    cluster.sleep(2)
    fail_over(cluster, "till")
    assert ["without its decimal context" in event.reason for event in cluster.events(kind="state_lost")] == [
        True
    ]


def test_plain_and_async_methods_share_their_context(cluster):
    class Session:
        def enter(self, user):
            self.user = contextvars.ContextVar("user", default=None)
            self.token = self.user.set(user)

        async def leave(self):
            before = self.user.get()
            self.user.reset(self.token)
            return before, self.user.get()

    session = cluster.actor(Session, durable=False)
    session.enter("ann")
    assert session.leave().result() == ("ann", None)


# -- The stop hook


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("stop", ["destroy_sandbox", "migrate_sandbox", "restart_sandbox", "crash", "kill"])
def test_the_stop_hook_runs_before_a_planned_stop(cluster, stop):
    class Reporter(Counter):
        def __init__(self, total):
            self.n, self.total = 41, total

        async def __actor_stop__(self):
            await self.total.add(self.n)

    total = cluster.actor(Counter)
    cluster.actor(Reporter, total, name="reporter").add().result()
    if stop.endswith("sandbox"):
        getattr(cluster, stop)("reporter")
        cluster.sleep(1)
    else:
        cluster.sandbox("reporter").kill("actor", reason=stop)
        cluster.sleep(5)
        assert cluster.sandbox("reporter").info().restarts == 1
    assert total.n == (42 if stop in {"destroy_sandbox", "restart_sandbox"} else 0)
