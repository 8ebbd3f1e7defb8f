"""Actors made from ordinary classes, used like Dask's actors."""

import asyncio
import inspect
import os
import pickle
import threading
from concurrent.futures import CancelledError, ThreadPoolExecutor
from pathlib import Path
from unittest import mock

import pytest
from dask.tokenize import tokenize
from distributed import Client
from distributed.actor import BaseActorFuture

import superlearner as sl
from superlearner import errors
from superlearner._util.os_compat.signals import send_signal
from superlearner._util.signal_numbers import SIGKILL
from superlearner.cluster.client.actors import session_calls
from superlearner.cluster.client.connection.send_order import OncePosition
from tests.support.cluster.cluster_kit import awaiting, run
from tests.support.cluster.power_cut import wait_for_reason


class Counter:
    """Counts."""

    n = 0

    def __init__(self, n=0):
        self.n = n
        self.made_by = threading.get_ident()

    def increment(self, by=1):
        """Increment the count."""
        self.n += by
        return self.n

    def fails(self):
        self.n += 100
        raise ValueError("no luck")

    def raises(self, error):
        self.n += 1
        raise error

    async def raises_later(self, error):
        self.n += 1
        raise error

    async def pauses(self):
        before = self.n
        await asyncio.sleep(0.01)
        self.n = before + 1
        return self.n

    def through(self, other):
        return other.increment(10).result()

    async def awaits(self, other):
        return await other.increment(10), await other.n

    def os_pid(self):
        return os.getpid()

    def divide(self, by):
        if by == 0:
            self.kills()
        self.n += 1
        return self.n

    def kills(self):
        send_signal(os.getpid(), SIGKILL)

    async def cancels_every_task(self):
        for task in asyncio.all_tasks():
            task.cancel()
        await asyncio.sleep(0)

    def reads(self, pipe):
        self.n += 1
        Path(pipe).read_text("utf-8")
        self.n += 1
        return self.n


class Refuses:
    def __init__(self, error=None):
        raise error or LookupError("no stock")


class Own(BaseException):
    pass


class Revoked(CancelledError):
    """Like the error of a cancelled Dask future."""


class Sums:
    def __init__(self, node=None):
        self.node = node


def test_dask_docs_counter_needs_one_changed_line(cluster):
    future = cluster.actor(Counter)  # was: client.submit(Counter, actor=True)
    counter = future.result()
    future = counter.increment()
    assert isinstance(future, BaseActorFuture)
    assert future.result() == 1
    future = counter.increment()
    assert future.result() == 2
    assert counter.n == 2


def test_methods_complete_with_signature_and_docstring(cluster, fresh):
    for counter in (cluster.actor(Counter, 41, name=fresh), cluster.actor(fresh)):
        assert {"increment", "n", "pauses", "result"} <= set(dir(counter))
        assert [name for name in vars(counter) if not name.startswith("_")] == []
        assert str(inspect.signature(counter.increment)) == "(by=1)"
        assert counter.increment.__doc__ == "Increment the count."
        assert counter.n == 41


def test_unknown_attribute_raises_only_in_caller(cluster):
    counter = cluster.actor(Counter, 41)
    with pytest.raises(AttributeError, match=r"nothing was done\. Did you mean 'increment'"):
        counter.incremnt()
    with pytest.raises(AttributeError, match="Set it in a method"):
        counter.n = 5
    assert counter.n == 41


def test_exception_reaches_caller_and_actor_survives(cluster):
    counter = cluster.actor(Counter)
    with pytest.raises(ValueError, match="no luck"):
        counter.fails().result()
    assert counter.n == 100


def test_any_exception_reaches_caller_and_keeps_state(cluster):
    counter = cluster.actor(Counter, 41)
    for error in (StopIteration("end"), CancelledError("no"), TimeoutError("no answer"), Own("mine")):
        with pytest.raises(type(error), match=str(error)):
            counter.raises(error).result(timeout=10)
    for error in (SystemExit(3), KeyboardInterrupt(3), GeneratorExit(3), asyncio.CancelledError(3)):
        for method in (counter.raises, counter.raises_later):
            with pytest.raises(RuntimeError, match=f"^Counter raised {type(error).__name__}: 3"):
                method(error).result(timeout=10)
    assert counter.n == 41 + 4 + 8


def test_durable_actor_keeps_all_calls_in_flight(cluster, fresh, monkeypatch):
    counter = cluster.actor(Counter, name=fresh, durable=True)
    limit = sl.setting.get("request-ids.limit")
    in_flight = []
    take = OncePosition.take

    def counted(position, place):
        is_sent = take(position, place)
        in_flight.append(position._lane.in_series)
        return is_sent

    monkeypatch.setattr(OncePosition, "take", counted)
    calls = [counter.increment() for _ in range(limit // 2)]
    assert [call.result() for call in calls] == [*range(1, limit // 2 + 1)]
    assert 1 < max(in_flight) <= limit / 4


@pytest.mark.parametrize("durable", [True, False])
def test_state_survives_process_exit(cluster, fresh, durable):
    counter = cluster.actor(Counter, name=fresh, durable=durable)
    counter.increment(7).result()
    cluster.sandbox(fresh).checkpoint()
    with awaiting(cluster, "sandbox_restarted", sandbox=fresh) as restarted:
        cluster.chaos.kill_process(f"{fresh}/actor")
        restarted()
    assert counter.n == 7


def test_durable_call_survives_process_exit(cluster, fresh, pipe):
    counter = cluster.actor(Counter, name=fresh, durable=True)
    running, *queued = counter.reads(str(pipe)), counter.increment(), counter.increment()
    with pipe.open("w"):
        pipe.unlink()
        cluster.chaos.kill_process(f"{fresh}/actor")
    with pytest.raises(FileNotFoundError):  # from its second run
        running.result()
    assert [call.result() for call in queued] == [2, 3]


def test_init_error_is_raised_and_leaks_nothing(cluster):
    before = {sandbox.id for sandbox in cluster.sandboxes()}
    with pytest.raises(LookupError, match="no stock"):
        cluster.actor(Refuses)
    with pytest.raises(Revoked, match="the price list"):
        cluster.actor(Refuses, Revoked("the price list"))
    with pytest.raises(RuntimeError, match="StopIteration"):
        cluster.actor(Refuses, StopIteration())
    assert {sandbox.id for sandbox in cluster.sandboxes()} <= before  # those without a proxy are destroyed


def test_creation_failure_is_in_history(cluster, fresh):
    with pytest.raises(LookupError, match="no stock"):
        cluster.actor(Refuses, name=fresh)
    (event,) = cluster.events(kind="start_failed", sandbox=fresh)
    assert "no stock" in str(event.reason)


@pytest.mark.slow
def test_hanging_init_times_out_and_leaks_nothing(cluster, fresh, pipe):
    class Hangs:
        def __init__(self, path):
            Path(path).read_text("utf-8")

    with pytest.raises(sl.StartFailed, match=r"'Hangs' failed: start timed out after 0\.5 s"):
        cluster.actor(Hangs, str(pipe), name=fresh, start_timeout=0.5)
    with pytest.raises(sl.NoSandbox):
        cluster.actor(fresh)
    (event,) = cluster.events(kind="start_failed", sandbox=fresh)
    assert event.reason == "start timed out after 0.5 s"


def test_async_methods_do_not_interleave_and_plain_ones_share_a_thread(cluster):
    counter = cluster.actor(Counter)
    assert [future.result() for future in [counter.pauses() for _ in range(20)]] == [*range(1, 21)]
    assert [future.result() for future in [counter.increment() for _ in range(20)]] == [*range(21, 41)]


def test_actors_wait_for_each_other(cluster):
    first, second = cluster.actor(Counter), cluster.actor(Counter)
    assert first.through(second).result() == 10
    assert first.awaits(second).result() == (20, 20)
    assert second.n == 20


def test_arguments_are_copied_when_the_method_is_called(cluster):
    class Keeps:
        def __init__(self):
            self.got = []

        def keep(self, value):
            self.got.append(value)

    keeper, value = cluster.actor(Keeps), [1]
    future = keeper.keep(value)
    value.append(2)
    future.result()
    assert keeper.got == [[1]]


def test_a_dask_task_uses_an_actor(cluster):
    counter = cluster.actor(Counter)
    with Client(cluster.address, security=cluster.security, set_as_default=False) as client:
        assert client.submit(lambda actor: actor.increment(5).result(), counter).result() == 5
    assert counter.n == 5


def test_future_arguments_are_resolved_in_call_order(cluster, pipe):
    circle = []
    circle.append(circle)
    with Client(cluster.address, security=cluster.security, set_as_default=False) as client:
        future = client.submit(sum, [40, 1])
        assert cluster.actor(Counter, [circle, {"n": future}]).n[1] == {"n": 41}
        counter = cluster.actor(Counter, n=future)
        first, second = (
            counter.increment(client.submit(lambda: int(pipe.read_text("utf-8")))),
            counter.increment(),
        )
        with pytest.raises(TimeoutError, match="waiting for a Dask future"):
            second.result(0.01)
        assert counter.increment(1000).cancel()  # it has not been sent
        pipe.write_text("10")
        assert (first.result(), second.result()) == (51, 52)
        with pytest.raises(ZeroDivisionError):
            counter.increment(client.submit(divmod, 1, 0)).result()
        future.cancel()
        with pytest.raises(RuntimeError, match="was cancelled; nothing was sent"):
            counter.increment(future).result()
        assert counter.n == 52


def test_threads_of_an_actor_use_proxies(cluster):
    class Caller:
        def call(self, counter):
            with ThreadPoolExecutor() as pool:
                return pool.submit(lambda: (counter.increment().result(20), counter.n)).result()

    assert cluster.actor(Caller).call(cluster.actor(Counter)).result() == (1, 1)


def test_a_method_that_waits_for_its_own_actor_raises(cluster):
    counter = cluster.actor(Counter)
    with pytest.raises(errors.CallsItself, match=r"Use self\.increment\(\)"):
        counter.through(counter).result(20)
    assert counter.n == 0


def test_timeout_names_the_blocking_call(cluster, pipe):
    class Impatient:
        def ask(self, other):
            return other.increment().result(0.05)

    counter, impatient = cluster.actor(Counter), cluster.actor(Impatient)
    counter.reads(str(pipe))
    with pipe.open("w"):
        wait_for_reason(lambda: counter.increment().result(0.05), r"queued behind reads\(\)")
        wait_for_reason(lambda: impatient.ask(counter).result(), r"queued behind reads\(\)")


@pytest.mark.slow
def test_a_frozen_actor_gets_little_time_to_explain_a_short_timeout(cluster):
    counter = cluster.actor(Counter)
    with (
        cluster.chaos.pause_sandbox(counter),
        mock.patch.object(session_calls, "blocking_calls", wraps=session_calls.blocking_calls) as asked,
    ):
        call = counter.increment()
        wait_for_reason(lambda: call.result(0.2), "within 0.2 s; it was not cancelled")
    _, _, seconds = asked.call_args.args
    assert (seconds <= 0.25, call.result()) == (True, 1)


@pytest.mark.slow
def test_a_timeout_names_the_plain_method_that_async_ones_wait_for(cluster, pipe):
    counter = cluster.actor(Counter, max_concurrency=2, durable=False)
    reading = counter.reads(str(pipe))
    with pipe.open("w"):
        paused = counter.pauses()
        wait_for_reason(lambda: paused.result(0.05), r"wait for the plain method reads\(\)")
        wait_for_reason(lambda: counter.pauses().result(0.05), r"all 2 slots .* reads\(\), pauses\(\)")
    assert (reading.result(), paused.result()) == (2, 3)


def test_successor_does_not_reuse_dask_tasks_of_earlier_actor(cluster, fresh):
    first = tokenize(cluster.actor(Counter, name=fresh))
    assert tokenize(cluster.actor(fresh)) == first
    cluster.destroy_sandbox(fresh)
    assert tokenize(cluster.actor(Counter, name=fresh)) != first


@pytest.mark.slow
def test_task_closing_its_connection_does_not_affect_others(cluster):
    def connects(address, security):
        with sl.connect(address, security=security) as own:
            kept.append(own)  # as a reference cycle would, until the garbage collector comes
            return len(own.nodes()) > 0

    kept = []
    counter = cluster.actor(Counter)
    with Client(cluster.address, security=cluster.security, set_as_default=False) as client:
        worker = next(iter(client.scheduler_info()["workers"]))
        assert client.submit(connects, cluster.address, cluster.security, workers=worker).result()
        assert client.submit(lambda actor: actor.increment(5).result(), counter, workers=worker).result() == 5


def test_returned_proxy_uses_any_open_connection(cluster):
    counter = cluster.actor(Counter, 1)
    with sl.connect(cluster.address, security=cluster.security):
        pass
    assert pickle.loads(pickle.dumps(counter)).increment().result() == 2


def test_only_os_process_exit_restarts_without_init(cluster, fresh):
    counter = cluster.actor(Counter, name=fresh, durable=True)
    counter.increment(7).result()
    made_by, pid = counter.made_by, counter.os_pid().result()
    with awaiting(cluster, "sandbox_restarted", sandbox=fresh) as restarted:
        send_signal(pid, SIGKILL)
        restarted()
    assert (counter.n, counter.made_by) == (7, made_by)
    assert counter.increment().result() == 8


@pytest.fixture
def pipe(tmp_path):
    """A named pipe: a writer blocks until the method opens it, and the method returns when the writer closes it."""
    path = tmp_path / "pipe"
    os.mkfifo(path)
    return path


@pytest.mark.slow
def test_checkpoint_never_splits_a_method(cluster, fresh, pipe):
    counter = cluster.actor(Counter, name=fresh)
    pid = counter.os_pid().result()
    before = cluster.sandbox(fresh).checkpoint()
    reading = counter.reads(str(pipe))
    with awaiting(cluster, "checkpoint_stored", sandbox=fresh) as stored:
        with pipe.open("w"), pytest.raises(TimeoutError):
            reading.result(timeout="1200ms")  # longer than the interval of its checkpoints
        assert stored().detail["seq"] > before["seq"]
    send_signal(pid, SIGKILL)
    assert counter.n == 2


@pytest.mark.slow
def test_a_busy_actor_is_found(cluster, fresh, pipe):
    counter = cluster.actor(Counter, name=fresh, durable=True)
    blocked = counter.reads(str(pipe))
    found = cluster.actor(fresh)
    assert (found, dir(found)) == (counter, dir(counter))
    assert not blocked.done()
    pipe.write_text("")
    assert found.increment().result() == 3


def test_a_broken_call_raises_and_is_not_repeated(cluster, fresh, pipe):
    counter = cluster.actor(Counter, name=fresh, durable=False)
    pid = counter.os_pid().result()
    blocked = counter.reads(str(pipe))
    with pipe.open("w"):
        send_signal(pid, SIGKILL)
    with pytest.raises(sl.ProcessDied):
        blocked.result()
    assert counter.n == 0


@pytest.mark.slow
def test_unsaveable_state_is_reported_immediately_and_until_fixed(cluster, fresh, caplog):
    class Till:
        def __init__(self):
            self.total, self.rows = 0, (n for n in ())

        def opens(self):
            self.rows = None

    till = cluster.actor(Till, name=fresh, durable=False)
    with awaiting(cluster, "alert_firing", sandbox=fresh, rule="unsaved_state") as firing:
        alert = firing()
    assert "rows is of type generator (TypeError" in alert.reason
    (event,) = cluster.events(kind="checkpoint_incomplete", sandbox=fresh)
    assert list(event.detail["skipped"]) == ["Till"]
    assert "rows is of type generator" in cluster.sandbox(fresh).info().unsaved
    (warning,) = [record.getMessage() for record in caplog.records if repr(fresh) in record.getMessage()]
    assert "rows is of type generator" in warning
    assert "__getstate__" in warning
    caplog.clear()
    with sl.connect(cluster.address, security=cluster.security) as other:
        for _ in range(2):
            other.actor(fresh)
    assert [fresh in record.getMessage() for record in caplog.records] == [True]
    with awaiting(cluster, "alert_resolved", sandbox=fresh, rule="unsaved_state") as resolved:
        till.opens().result()
        resolved()
    assert cluster.sandbox(fresh).info().unsaved is None


def test_conflicting_actor_options_are_rejected(cluster, fresh, tmp_path):
    with pytest.raises(sl.InvalidSpec, match="conflict; nothing was created"):
        cluster.actor(Counter, name=fresh, durable=True, checkpoint=sl.Checkpoint(durability="interval"))
    with pytest.raises(sl.InvalidSpec, match=r"write checkpoint=Checkpoint\(every=2.0\)"):
        cluster.actor(Counter, name=fresh, durable=True, checkpoint=5)
    counter = cluster.actor(Counter, name=fresh, durable=True, checkpoint=sl.Checkpoint(copies=1))
    os.mkfifo(tmp_path / "pipe")
    value = counter.reads(str(tmp_path / "pipe"))
    with pytest.raises(sl.InvalidSpec, match="timeout='soon' is not a valid duration; the call continues"):
        value.result(timeout="soon")
    with pytest.raises(TimeoutError, match=r"did not finish within 10 ms.*; it was not cancelled"):
        value.result(timeout="10 ms")
    (tmp_path / "pipe").write_text("go")
    assert value.result(timeout=float("inf")) == 2


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("method", ["kills", "cancels_every_task"])
def test_a_call_that_always_kills_a_durable_actor_fails_alone(cluster, fresh, method):
    counter = cluster.actor(Counter, name=fresh, durable=True)
    assert counter.increment().result() == 1
    killing, *queued = getattr(counter, method)(), counter.increment(), counter.increment()
    with pytest.raises(errors.ProcessDied):
        killing.result()
    assert [call.result() for call in queued] == [2, 3]


@pytest.mark.slow
def test_fatal_method_does_not_fail_earlier_durable_calls(cluster, fresh):
    counter = cluster.actor(Counter, name=fresh, durable=True)
    assert [counter.divide(1).result() for _ in range(20)] == [*range(1, 21)]
    *before, killing, after = (counter.divide(by) for by in (1, 1, 1, 0, 1))
    with pytest.raises(errors.ProcessDied):
        killing.result()
    assert [call.result() for call in (*before, after)] == [21, 22, 23, 24]


def test_a_durable_actor_that_cannot_be_saved_is_not_created(cluster, fresh):
    class Till:
        def __init__(self):
            self.rows = (n for n in ())

    with pytest.raises(
        errors.NotDurable,
        match=r"rows is of type generator.*Nothing was created.*__getstate__.*durable=False",
    ):
        cluster.actor(Till, name=fresh)
    with pytest.raises(sl.NoSandbox):
        cluster.actor(fresh)


class Cents:
    """Counts in another unit."""

    def __setstate__(self, state):
        self.cents = state["cents"] if "cents" in state else 100 * state["n"]

    def value(self):
        return self.cents


class Fussy:
    def __setstate__(self, state):
        raise LookupError("no cents")


def test_class_upgrade_is_atomic(cluster, fresh):
    counter = cluster.actor(Counter, 41, name=fresh)
    with pytest.raises(errors.ReloadFailed, match="no cents"):
        cluster.sandbox(fresh).reload(Fussy)
    assert counter.increment().result() == 42
    cluster.sandbox(fresh).reload(Cents)
    assert cluster.actor(fresh).value().result() == 4200
    cluster.sandbox(fresh).restart()
    assert cluster.actor(fresh).value().result() == 4200


def test_only_unnamed_actor_is_destroyed_with_its_proxy(cluster, fresh):
    named, unnamed = cluster.actor(Counter, name=fresh), cluster.actor(Counter)
    id = repr(unnamed).partition("name=")[2].rstrip(">")
    future = unnamed.increment()
    with awaiting(cluster, "sandbox_destroyed", sandbox=id) as destroyed:
        del named, unnamed
        assert future.result() == 1  # a call in flight keeps it
        del future
        destroyed()
    assert cluster.actor(fresh).n == 0


def test_options_go_to_sandbox_and_ambiguous_ones_are_rejected(cluster, fresh):
    cluster.actor(Counter, n=3, name=fresh, node="beta")
    assert cluster.sandbox(fresh).info().node == "beta"
    with pytest.raises(sl.InvalidSpec, match="Both the actor and Sums accept 'node'; nothing was created"):
        cluster.actor(Sums, node="beta")
    with pytest.raises(sl.InvalidSpec, match=r"actor\(functools.partial\(Sums\), node=\.\.\.\)"):
        cluster.actor(Sums, node="beta")
    sums = cluster.actor(Sums, "the class's own", node="beta")
    assert sums.node == "the class's own"
    with pytest.raises(sl.InvalidSpec, match="Did you mean 'resources'"):
        cluster.actor(Counter, resorces=sl.Resources())
    assert "durable=True" in str(inspect.signature(cluster.actor))


def test_invalid_class_is_rejected_with_advice(cluster):
    with pytest.raises(sl.InvalidSpec, match=r"Use actor\(Counter, 41\)"):
        cluster.actor(Counter(), 1)
    with pytest.raises(sl.NoSandbox):
        cluster.actor("nobody")


def test_async_code_awaits_everything(cluster, fresh):
    async def use():
        async with sl.connect(cluster.address, security=cluster.security, asynchronous=True) as there:
            counter = await there.actor(Counter, 41, name=fresh)
            assert await counter.increment() == 42
            assert await counter.n == 42
            with pytest.raises(AttributeError, match="Did you mean 'increment'"):
                counter.incremnt()
            future = counter.increment()
            with pytest.raises(sl.SuperlearnerError, match="Await the future"):
                future.result()
            assert await future == 43

    run(use())
