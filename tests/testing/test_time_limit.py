"""`time_limit` stops endless code, whichever thread runs it."""

import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from superlearner.otp import GenServer
from superlearner.testing import Network, VirtualCluster
from superlearner.testing.virtual import runaway_handlers
from superlearner.testing.virtual.runaway_handlers import NeverEnds, time_limit


class Endless(GenServer):
    def handle_call(self, request, sender, state):
        while True:
            pass


class Polling(GenServer):
    def handle_call(self, request, sender, state):
        lock = threading.Lock()
        while True:
            lock.acquire(timeout=0.1)


def call_endless(server: type[GenServer] = Endless) -> str:
    with VirtualCluster(nodes=1) as cluster:
        sandbox = cluster.create_sandbox("endless", server)
        with pytest.raises(NeverEnds) as stopped, time_limit(0.3):
            sandbox.call(server.__name__, None)
    return str(stopped.value)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("in_thread", [False, True])
def test_an_endless_handler_is_stopped_and_named(in_thread: bool):
    with ThreadPoolExecutor(1) as pool:
        assert (pool.submit(call_endless).result() if in_thread else call_endless()) == "Endless.handle_call"


@pytest.mark.slow
def test_a_loop_that_blocks_is_stopped_in_a_thread():
    with ThreadPoolExecutor(1) as pool:
        assert pool.submit(call_endless, Polling).result() == "Polling.handle_call"


@pytest.mark.slow
@pytest.mark.parametrize("in_thread", [False, True])
def test_a_stall_of_the_machine_is_not_an_endless_loop(in_thread: bool):
    class Stalled(GenServer):
        def init(self, me, peers):
            runaway_handlers.handlers.began[-1] -= 60  # as after a minute without the CPU
            until = runaway_handlers.process_time() + 0.5
            while me == "alpha" and runaway_handlers.process_time() < until:
                sum(range(10_000))
            return 0

    def start():
        return Network(Stalled).run().violation

    with ThreadPoolExecutor(1) as pool:
        assert (pool.submit(start).result() if in_thread else start()) is None


@pytest.mark.parametrize(("outer", "inner", "first"), [(0.1, 60, "outer"), (60, 0.1, "inner")])
def test_the_earlier_of_two_limits_interrupts_a_wait(outer: float, inner: float, first: str):
    before = signal.getsignal(signal.SIGALRM)
    with (
        pytest.raises(TimeoutError, match=first),
        time_limit(outer, TimeoutError("outer")),
        time_limit(inner, TimeoutError("inner")),
    ):
        time.sleep(30)
    assert (signal.getsignal(signal.SIGALRM), signal.getitimer(signal.ITIMER_REAL)[1]) == (before, 0)


class SlowFinalizer:
    def __del__(self):
        while True:
            pass


class EndlessAfterFinalizer(Endless):
    def handle_call(self, request, sender, state):
        SlowFinalizer()
        super().handle_call(request, sender, state)


@pytest.mark.slow
def test_a_stop_that_a_finalizer_swallows_is_repeated_and_not_printed(monkeypatch):
    printed = []
    monkeypatch.setattr("sys.unraisablehook", printed.append)
    with VirtualCluster(nodes=1) as cluster:
        sandbox = cluster.create_sandbox("endless", EndlessAfterFinalizer)
        with pytest.raises(NeverEnds), time_limit(0.3):
            sandbox.call("EndlessAfterFinalizer", None)
    assert not printed


def test_browser_time_limit_stops_endless_loops_but_not_pauses(monkeypatch):
    loop = compile("def handle(): pass", "<a cell>", "exec").co_consts[0]

    def iterate(*, began: float, now: float) -> None:
        with monkeypatch.context() as patch:
            patch.setattr(runaway_handlers.handlers, "began", [began])
            patch.setattr(runaway_handlers, "wall_clock", lambda: now)
            runaway_handlers._jumped(loop, 0, 0)

    monkeypatch.setattr(runaway_handlers.handlers, "overdue_since", 0.0)
    for now in (1.1, 60.0, 60.5):  # the laptop has slept for a minute
        iterate(began=1.0, now=now)
    for now in (100.1, 109.1, 109.9):
        iterate(began=100.0, now=now)
    with pytest.raises(runaway_handlers.TookTooLong, match="handle was stopped after 10 s"):
        iterate(began=100.0, now=110.2)
