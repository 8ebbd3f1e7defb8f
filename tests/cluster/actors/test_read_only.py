"""``@read_only`` methods: no checkpoint and no stored reply, yet they never show a write that may be lost."""

import asyncio
import functools
import time

import pytest

import superlearner as sl
from superlearner.otp._runtime import snapshot as _snapshot
from superlearner.testing import VirtualCluster, explore


@pytest.fixture
def cluster():
    with VirtualCluster(nodes=3) as simulated:
        yield simulated


@pytest.fixture
def snapshots(monkeypatch):
    """The checkpoints that simulated hosts take."""
    taken, take = [], _snapshot.take
    monkeypatch.setattr(_snapshot, "take", lambda *a, **k: taken.append(take(*a, **k)) or taken[-1])
    return taken


def logged(method):
    @functools.wraps(method)
    def wrapper(self):
        return method(self)

    return wrapper


class Counter:
    n = 0

    def add(self):
        self.n += 1
        return self.n

    def keep(self, make):
        self.kept = make()

    @sl.read_only
    def get(self, seconds=0):
        time.sleep(seconds)
        return self.n

    @sl.read_only
    async def get_async(self):
        await asyncio.sleep(0.1)
        return self.n

    @sl.read_only
    @logged
    def get_wrapped(self):
        return self.n

    @sl.read_only
    @property
    def value(self):
        return self.n

    @sl.read_only
    @staticmethod
    def one():
        return 1

    @classmethod
    @sl.read_only
    def also_one(cls):
        return 1


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    "options", [{"durable": True}, {"durable": False}, {"checkpoint": sl.Checkpoint(messages=2)}]
)
def test_reads_take_no_checkpoint(cluster, snapshots, options):
    counter = cluster.actor(type("Derived", (Counter,), {}), name="it", **options)
    counter.add().result()
    cluster.sleep(5)
    snapshots.clear()
    reads = [counter.get(), counter.get_async(), counter.get_wrapped(), counter.one(), counter.also_one()]
    assert [*(read.result() for read in reads), counter.value] == [1] * 6
    cluster.sleep(10)
    assert (snapshots, cluster.alerts("firing")) == ([], [])
    counter.add().result()
    cluster.sleep(5)
    cluster.chaos.kill_sandbox("it")
    cluster.sleep(1)
    assert counter.get().result() == 2


class Options(dict):
    __getattr__ = dict.__getitem__  # raises KeyError


class Configured(Counter):
    _options = Options()


def test_looking_for_read_only_methods_runs_no_code_of_class_attributes(cluster):
    assert cluster.actor(Configured).add().result() == 1


def test_replies_to_reads_are_not_stored(cluster, snapshots):
    counter = cluster.actor(Counter, durable=True)
    calls = [counter.get(1) for _ in range(5)] + [counter.add()]  # all sent before any is acknowledged
    assert calls[-1].result() == 1
    assert len(snapshots[-1]["answers"][1]) == 1


def test_a_long_read_that_delays_a_checkpoint_raises_the_alert(cluster):
    counter = cluster.actor(Counter, name="it", durable=False)
    cluster.sleep(5)
    counter.add().result()
    counter.get(20).result()
    assert cluster.events(kind="checkpoint_delayed")


def test_a_read_raises_not_durable_while_a_write_cannot_be_stored(cluster, monkeypatch):
    counter = cluster.actor(Counter, durable=True)
    with monkeypatch.context() as patch:
        patch.setattr(_snapshot, "take", None)
        for call in (counter.keep(list), counter.get()):
            with pytest.raises(sl.NotDurable):
                call.result()
        with pytest.raises(sl.NotDurable):
            counter.get().result()
    counter.keep(list).result()
    assert counter.get().result() == 0


def test_a_read_stores_a_write_whose_checkpoint_has_failed(cluster, monkeypatch):
    counter = cluster.actor(Counter, name="it", durable=True)
    with monkeypatch.context() as patch, pytest.raises(sl.NotDurable):  # noqa: PT012
        patch.setattr(_snapshot, "take", None)
        counter.add().result()
    assert counter.get().result(timeout=0.5) == 1
    cluster.chaos.kill_node(cluster.sandbox("it").info().node)
    assert counter.get().result() == 1


def test_a_read_stores_a_change_that_no_caller_waits_for(cluster):
    class Eager(Counter):
        def add_later(self, me):
            me.add()

    counter = cluster.actor(Eager, name="it", durable=True)
    counter.add_later(counter).result()
    assert counter.get().result() == 1
    cluster.chaos.kill_node(cluster.sandbox("it").info().node)
    assert counter.get().result() == 1


@pytest.mark.slow
def test_a_reload_or_an_override_can_remove_the_mark(cluster):
    def define(decorator):
        class Tally:
            n = 0

            @decorator
            def get(self):
                self.n += 1
                return self.n

        return Tally

    class Override(Counter):
        def get(self):
            return self.add()

    reloaded = cluster.actor(define(sl.read_only), name="reloaded", durable=True)
    cluster.sandbox("reloaded").reload(define(lambda method: method))
    for actor in (reloaded, cluster.actor(Override, name="derived", durable=True)):
        assert [actor.get().result(), actor.get().result()] == [1, 2]
        cluster.chaos.kill_sandbox(actor.key)
        assert actor.get().result() == 3


@pytest.mark.slow
def test_reads_are_retried_and_never_go_back_under_faults():
    def scenario(cluster):
        counter = cluster.actor(Counter, name="it", durable=True)
        with cluster.chaos.explored():
            calls = [counter.add(), counter.get()]
            seen = [calls[1].result(), counter.get().result(), calls[0].result()]
        assert [*seen, counter.get().result()] == [1] * 4

    explore(scenario, runs=40).assert_ok()


class Careless(Counter):
    @sl.read_only
    def counts(self):
        self.add()

    @sl.read_only
    async def counts_later(self):
        await asyncio.sleep(0.1)
        self.add()

    @sl.read_only
    def sets_timer(self):
        sl.call_later(60, self.add)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("method", ["counts", "counts_later", "sets_timer"])
def test_explore_reports_a_read_that_changes_the_state(method):
    report = explore(lambda cluster: getattr(cluster.actor(Careless, durable=True), method)().result())
    assert f"Careless.{method} is read-only, but changed the state" in str(report)


def test_explore_does_not_blame_a_read_for_a_concurrent_write():
    def scenario(cluster):
        counter = cluster.actor(Counter, max_concurrency=2, durable=False)
        read, _ = counter.get_async(), counter.add()
        assert read.result() == 1

    assert explore(scenario, runs=3).counterexample is None
