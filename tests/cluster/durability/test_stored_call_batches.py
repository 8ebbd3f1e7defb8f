"""Stored calls that are queued together run as one batch; each still succeeds, fails or is skipped alone."""

import ctypes
import os
import signal
import threading
import time

import pytest

import superlearner as sl
from superlearner.core.retry import MAX_DEATHS
from superlearner.sandbox.payloads.parcel import LARGE


def ledger_class():
    class Ledger:
        def __init__(self, _key=None):
            self.entries = []
            self.batch_sizes = []

        def hold(self, calls, started, _large):
            """Return once that many calls are queued. With a large argument, this never counts as quick."""
            from superlearner.sandbox.actors import quick_calls
            from superlearner.sandbox.actors.server import ActorServer

            quick_calls._QUICK = 60
            quick_calls._BLOCK = 0.3
            started.touch()
            while len(ActorServer.hosted.mailbox) < calls:
                time.sleep(0.001)

        def add(self, entry, log=None):
            from superlearner.sandbox.actors.server import ActorServer

            self.batch_sizes.append(len(ActorServer.hosted.server.quick._requests))
            self.entries.append(entry)
            if log is not None:
                with log.open("a") as file:
                    file.write("x")
            match entry:
                case "raise":
                    raise ValueError(entry)
                case "kill":
                    os.kill(os.getpid(), signal.SIGKILL)
                case "sleep":
                    time.sleep(600)
                case "hold the GIL":
                    ctypes.PyDLL(None).sleep(600)
                case "start a thread":
                    threading.Thread(target=self.add_when_asked, name="adder").start()
                case "ask it, and raise":
                    for thread in threading.enumerate():
                        if thread.name == "adder":
                            thread.join()
                    raise ValueError(entry)

        def add_when_asked(self):
            while "ask it, and raise" not in self.entries:
                time.sleep(0.001)
            self.entries.append("from the thread")

        def send(self, receiver, entries, log=None):
            for entry in entries:
                sl.call_later(0, receiver.add, entry, log if isinstance(entry, str) else None)

    return Ledger


def wait_for(path):
    while not path.exists():
        time.sleep(0.01)


@pytest.fixture(params=["actor", "entity"])
def receiver(cluster, fresh, request):
    """A ledger, and its sandbox."""
    if request.param == "actor":
        return cluster.actor(ledger_class(), name=fresh), cluster.sandbox(fresh)
    return cluster.actors(ledger_class(), name=fresh, shards=1)["ledger"], cluster.sandbox(f"{fresh}-0-of-1")


@pytest.fixture
def send(cluster, receiver, tmp_path):
    """Queue each list of entries from a sender of its own, behind a call that waits for them all."""
    ledger, _ = receiver
    senders = []

    def send(*lists, log=None):
        senders.extend(cluster.actor(ledger_class()) for _ in lists)
        ledger.hold(0, tmp_path / "quick", bytes(LARGE)).result()
        ledger.add(0).result()
        ledger.hold(sum(map(len, lists)), tmp_path / "held", bytes(LARGE))
        wait_for(tmp_path / "held")
        for sender, entries in zip(senders, lists, strict=True):
            sender.send(ledger, entries, log).result()

    yield send
    for call in cluster.failed_calls():
        call.discard()


def failed(cluster):
    cluster.wait_for_deliveries(timeout=60)
    return [call.args[0] for call in cluster.failed_calls()]


def test_the_calls_of_two_senders_run_as_one_batch_and_once(cluster, receiver, send):
    ledger, sandbox = receiver
    send([*range(1, 21)], [*range(21, 41)])
    assert failed(cluster) == []
    cluster.chaos.kill_sandbox(sandbox.id)
    assert [entry for entry in ledger.entries if entry <= 20] == [*range(21)]
    assert [entry for entry in ledger.entries if entry > 20] == [*range(21, 41)]
    assert max(ledger.batch_sizes) == 40


def test_a_call_that_raises_is_undone_alone(cluster, receiver, send):
    ledger, _ = receiver
    send([1, 2, "raise", 3, 4])
    assert failed(cluster) == ["raise"]
    assert ledger.entries == [*range(5)]


def test_a_plain_actor_refuses_a_stored_call_behind_a_quick_one(cluster, fresh, tmp_path):
    ledger = cluster.actor(ledger_class(), name=fresh)
    sender = cluster.actor(ledger_class())
    plain = cluster.actor(ledger_class(), name=fresh, if_exists="replace", durable=False)
    plain.hold(0, tmp_path / "quick", bytes(LARGE)).result()
    plain.add(0).result()
    plain.hold(2, tmp_path / "held", bytes(LARGE))
    direct = plain.add(1)
    wait_for(tmp_path / "held")
    sender.send(ledger, [2]).result()
    direct.result()
    assert plain.entries == [0, 1]
    durable = cluster.actor(ledger_class(), name=fresh, if_exists="replace")
    assert failed(cluster) == []
    assert durable.entries == [2]


@pytest.mark.slow
def test_an_undo_keeps_the_work_of_a_thread_that_an_earlier_call_has_started(cluster, receiver, send):
    ledger, _ = receiver
    send([1, "start a thread", "ask it, and raise"])
    assert failed(cluster) == ["ask it, and raise"]
    assert "from the thread" in ledger.entries


@pytest.mark.slow
def test_a_call_that_kills_the_process_gets_its_attempts_and_fails_alone(cluster, receiver, send, tmp_path):
    ledger, _ = receiver
    log = tmp_path / "attempts"
    send([1, 2, "kill", 3, 4], log=log)
    assert failed(cluster) == ["kill"]
    assert ledger.entries == [*range(5)]
    assert len(log.read_text()) == MAX_DEATHS


@pytest.mark.parametrize(
    ("receiver", "hang"),
    [
        pytest.param("actor", "hold the GIL", marks=pytest.mark.slow),
        pytest.param("actor", "sleep", marks=pytest.mark.full),
        pytest.param("entity", "hold the GIL", marks=pytest.mark.full),
    ],
    indirect=["receiver"],
)
def test_one_skip_frees_the_receiver_of_a_call_that_hangs(cluster, receiver, send, tmp_path, hang):
    ledger, sandbox = receiver
    log = tmp_path / "attempts"
    send([1, 2, hang, 3, 4], log=log)
    wait_for(log)
    sandbox.restart(skip_call=True)
    assert failed(cluster) == [hang]
    assert ledger.entries == [*range(5)]
    assert log.read_text() == "x"
