"""An actor's futures are `concurrent.futures.Future`s, and quick calls behave like all others."""

import asyncio
import concurrent.futures as cf
import pickle
import queue
import time
from pathlib import Path

import distributed
import pytest

import superlearner as sl
from superlearner.testing import VirtualCluster


class Log:
    def __init__(self):
        self.items = []

    def add(self, item, gate=None):
        if gate is not None:
            Path(f"{gate}-entered").touch()
            while not Path(gate).exists():
                time.sleep(0.002)
        if item == "bad":
            raise ValueError(item)
        self.items.append(item)
        return item

    def sleep(self, seconds):
        time.sleep(seconds)
        return seconds

    async def pause(self, seconds):
        await asyncio.sleep(seconds)

    def cancel_second(self, other):
        first, second = other.sleep(2), other.add("never")
        time.sleep(0.1)
        return second.cancel(), first.done()


def entered(gate):
    deadline = time.monotonic() + 20
    while not Path(f"{gate}-entered").exists():
        assert time.monotonic() < deadline
        time.sleep(0.002)


def warm(log):
    """Let the actor learn that `add` is quick."""
    for _ in range(20):
        log.add(0).result()


def test_wait_as_completed_and_callbacks(cluster, tmp_path):
    log, gate, called = cluster.actor(Log), tmp_path / "gate", queue.Queue()
    good, bad, blocked = log.add(1), log.add("bad"), log.add(2, gate)
    blocked.add_done_callback(lambda future: called.put(future.result()))
    done, pending = cf.wait([good, bad, blocked], timeout=20, return_when=cf.FIRST_EXCEPTION)
    assert (done, pending) == ({good, bad}, {blocked})
    assert (good.exception(), type(bad.exception())) == (None, ValueError)
    gate.touch()
    assert set(cf.as_completed([good, bad, blocked], timeout=20)) == {good, bad, blocked}
    assert called.get(timeout=20) == 2
    with distributed.Client(cluster.address, security=cluster.security):
        futures = [log.add(n) for n in range(5)]
        assert {future.result() for future in distributed.as_completed(futures)} == {*range(5)}
        distributed.wait(futures)


@pytest.fixture
def client(cluster):
    with distributed.Client(cluster.address, security=cluster.security) as connected:
        yield connected


def test_dasks_wait_waits_for_calls_and_tasks(cluster, client, tmp_path):
    log, gate = cluster.actor(Log), tmp_path / "gate"
    blocked, task = log.add(1, gate), client.submit(abs, -2)
    assert distributed.wait([blocked, task], return_when="FIRST_COMPLETED") == ({task}, {blocked})
    with pytest.raises(TimeoutError):
        distributed.wait([blocked, task], timeout=0.05)
    gate.touch()
    assert distributed.wait({"call": blocked, "task": task}) == ({blocked, task}, set())
    assert blocked.result(0) == 1


def test_dasks_gather_returns_the_results_of_calls(cluster, client):
    log = cluster.actor(Log)
    nested = {"calls": (log.add(1), [log.sleep(0.05)]), "task": client.submit(abs, -2)}
    assert client.gather(nested) == {"calls": (1, [0.05]), "task": 2}
    calls = [log.add("bad"), log.add(3)]
    with pytest.raises(ValueError, match="bad"):
        client.gather(calls)
    assert client.gather(calls, errors="skip") == [3]


@pytest.mark.parametrize("with_results", [False, True])
def test_dasks_as_completed_yields_calls_as_they_finish(cluster, client, tmp_path, with_results):
    gate = tmp_path / "gate"
    blocked, quick = cluster.actor(Log).add(1, gate), cluster.actor(Log).add(2)
    completed = distributed.as_completed([blocked, quick], with_results=with_results, timeout=20)
    first = next(completed)
    gate.touch()
    assert [first, *completed] == ([(quick, 2), (blocked, 1)] if with_results else [quick, blocked])


def test_dasks_as_completed_raises_the_error_of_a_call(cluster, client):
    bad = cluster.actor(Log).add("bad")
    with pytest.raises(ValueError, match="bad"):
        next(distributed.as_completed([bad], with_results=True, timeout=20))
    [(_, (kind, *_))] = distributed.as_completed([bad], with_results=True, raise_errors=False, timeout=20)
    assert kind is ValueError


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("durable", [False, True])
def test_only_a_queued_call_can_be_cancelled(cluster, tmp_path, durable):
    log, gate = cluster.actor(Log, durable=durable), tmp_path / "gate"
    warm(log)
    running, cancelled, later = log.add(1, gate), log.add(2), log.add(3)
    entered(gate)
    assert (running.cancel(), cancelled.cancel(), cancelled.cancel()) == (False, True, True)
    assert cf.wait([cancelled], timeout=0).done
    with pytest.raises(cf.CancelledError, match="not executed"):
        cancelled.result()
    gate.touch()
    assert (running.result(), later.result(), later.cancel()) == (1, 3, False)
    assert log.items[20:] == [1, 3]


@pytest.mark.slow
def test_a_lone_durable_call_is_retried_when_its_actor_is_killed(cluster, fresh, tmp_path):
    log, gate = cluster.actor(Log, name=fresh, durable=True), tmp_path / "gate"
    warm(log)
    running = log.add(1, gate)
    entered(gate)
    cluster.chaos.kill_sandbox(fresh)
    gate.touch()
    assert (running.result(20), log.items[20:]) == (1, [1])


@pytest.mark.slow
def test_a_method_that_turns_slow_delays_no_earlier_reply(cluster, fresh, tmp_path):
    log, gate = cluster.actor(Log, name=fresh), tmp_path / "gate"
    warm(log)
    futures = [log.add(n, gate if n == 50 else None) for n in range(1, 1200)]
    assert [future.result(20) for future in futures[:49]] == [*range(1, 50)]
    assert not any(future.done() for future in futures[49:])
    gate.touch()
    assert [future.result(20) for future in futures] == log.items[20:] == [*range(1, 1200)]
    assert cluster.sandbox(fresh).checkpoint()["size"] > 1200


def test_futures_wait_and_cancel_in_virtual_time():
    with VirtualCluster(nodes=2) as cluster:
        one, other = cluster.actor(Log), cluster.actor(Log, max_concurrency=2, durable=False)
        slow, fast, queued = one.sleep(60), other.pause(10), one.add("never")
        assert cf.wait([slow, fast], timeout=30).done == {fast}
        assert queued.cancel()
        assert list(cf.as_completed([slow])) == [slow]
        pauses = [other.pause(10) for _ in range(4)]
        cluster.sleep(1)
        assert [future.cancel() for future in pauses] == [False, False, True, True]
        assert one.items == []


@pytest.mark.slow
@pytest.mark.full
def test_an_actor_cancels_its_call_to_another(cluster):
    one, other = cluster.actor(Log), cluster.actor(Log)
    assert one.cancel_second(other).result() == (True, False)
    assert other.items == []


@pytest.mark.slow
@pytest.mark.full
def test_calls_in_flight_fail_when_the_connection_closes(cluster, fresh, monkeypatch):
    monkeypatch.setattr("superlearner.cluster.client.actors.owner.CLOSE_TIMEOUT", 0.05)
    cluster.actor(Log, name=fresh)
    with sl.connect(cluster.address, security=cluster.security) as other:
        future = other.actor(fresh).pause(60)
    assert isinstance(future.exception(timeout=20), sl.SuperlearnerError)
    assert not future.cancel()


def stream(log, until):
    """Make calls without waiting for them, until a condition holds; return how many."""
    futures = []
    while not until(futures):
        futures.append(log.add(len(futures)))
        time.sleep(0.0001)
    assert not cf.wait(futures, timeout=60).not_done
    return len(futures)


@pytest.mark.slow
def test_calls_stay_in_order_while_the_client_connects(cluster, fresh):
    original = cluster.actor(Log, name=fresh, durable=False)  # a durable one may never catch up
    with sl.connect(cluster.scheduler_address, security=cluster.security):
        log = pickle.loads(pickle.dumps(original))  # it uses the newest connection
        count = stream(log, lambda futures: futures[50:] and futures[-50].done())
        assert log.items == list(range(count))


@pytest.mark.slow
@pytest.mark.parametrize("durable", [False, True])
def test_calls_stay_in_order_while_the_actor_migrates(cluster, fresh, durable):
    log = cluster.actor(Log, name=fresh, node="alpha", durable=durable)
    with cf.ThreadPoolExecutor() as pool:
        migration = pool.submit(cluster.migrate_sandbox, fresh, "beta")
        count = stream(log, lambda futures: migration.done() and len(futures) % 100 == 0)
    assert migration.exception() is None
    assert log.items == list(range(count))


@pytest.mark.slow
def test_a_restart_waits_for_a_call_whose_argument_is_an_unfinished_task(cluster, fresh):
    class Forwarder:
        def forward(self, log):
            log.add(distributed.get_client().submit(lambda: time.sleep(0.3) or "computed", pure=False))

    log = cluster.actor(Log)
    cluster.actor(Forwarder, name=fresh).forward(log).result()
    cluster.restart_sandbox(fresh)
    assert log.items == ["computed"]
    assert cluster.events(kind="messages_dropped", sandbox=cluster.sandbox(log).id) == []
