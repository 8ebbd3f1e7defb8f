"""Simulations restore what they replace, leave other libraries' wrappers in place, and can run in two threads."""

import asyncio
import copyreg
import gc
import os
import random
import signal
import subprocess
import sys
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from time import monotonic
from types import BuiltinFunctionType, SimpleNamespace

import pytest

from superlearner._util.garbage import gc_paused
from superlearner.otp import GenServer, Reply, self_, send_after
from superlearner.testing import Network, VirtualCluster, explore
from superlearner.testing.virtual import interrupts
from superlearner.testing.virtual.environment import installed
from superlearner.testing.virtual.interrupts import between_steps
from superlearner.testing.virtual.patches import exclusive
from superlearner.testing.virtual.runaway_handlers import time_limit

SEEN = ["program"]


class Runner(GenServer):
    def init(self):
        return 0

    def handle_call(self, function, sender, state):
        return Reply(function(), state)


class Ticker(GenServer):
    """Records its name in a global and in a class attribute, and lets other threads run before it reads them."""

    def init(self, me, peers):
        send_after(self_(), "tick", 0.01)
        return {"me": me, "seen": set()}

    def handle_info(self, message, state):
        SEEN.append(state["me"])
        Ticker.last = state["me"]
        threading.Event().wait(0.0002)
        state["seen"] |= {*SEEN, Ticker.last}
        send_after(self_(), "tick", 0.01)
        return state


def isolated(run):
    assert SEEN == ["program"]
    for name, state in run.states.items():
        assert state["seen"] <= {"program", name}


def in_sandbox(function):
    with VirtualCluster(1) as cluster:
        return cluster.create_sandbox("runner", Runner).call("Runner", function)


def in_two_threads(function):
    with ThreadPoolExecutor(2) as pool:
        return list(pool.map(function, range(2)))


def process_state():
    owners = [time, random, uuid, asyncio, asyncio.events, random.randint.__self__]
    owners += [threading.Thread, threading.Condition, ThreadPoolExecutor, random.Random]
    return {
        "attributes": [{name: id(value) for name, value in vars(one).items()} for one in owners],
        "others": (os.getpid, sys.stdout, sys.stderr, sys.unraisablehook, sys.getprofile(), gc.isenabled()),
        "reducer": copyreg.dispatch_table.get(BuiltinFunctionType),
        "signals": [
            signal.getsignal(number)
            for number in (signal.SIGINT, getattr(signal, "SIGVTALRM", signal.SIGTERM))
        ],
    }


def scenario(cluster):
    runner = cluster.create_sandbox("runner", Runner)
    with cluster.chaos.explored():
        runner.call("Runner", gc.isenabled, idempotent=True)
    assert not gc.isenabled()


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    "simulation",
    [
        partial(in_sandbox, uuid.uuid4),
        partial(explore, scenario, runs=3),
        lambda: Network(Ticker).run().sleep(0.05),
    ],
    ids=["cluster", "explore", "network"],
)
def test_everything_is_restored(simulation):
    simulation()  # imports modules
    before = process_state()
    simulation()
    assert process_state() == before


def use_patched_functions():
    thread = threading.Thread(target=int)
    thread.start()
    thread.join()
    return time.time(), random.random(), random.Random().random(), os.getpid()


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("owner", "name"),
    [
        (threading.Thread, "start"),
        (time, "time"),
        (random, "random"),
        (random.Random, "seed"),
        (os, "getpid"),
    ],
)
def test_wrapper_stays_and_reaches_the_original(owner, name, monkeypatch):
    expected = in_sandbox(use_patched_functions)
    monkeypatch.setattr(owner, name, getattr(owner, name))
    calls = []
    with installed():
        ours = getattr(owner, name)

        def wrapper(*args):
            calls.append(args)
            return ours(*args)

        setattr(owner, name, wrapper)

    for _ in range(2):
        assert in_sandbox(use_patched_functions)[1:] == expected[1:]
        assert getattr(owner, name) is wrapper
    calls.clear()
    assert use_patched_functions()[1:] != expected[1:]
    assert calls


def test_actor_may_wrap_a_function(monkeypatch):
    def trace_threads():
        start = threading.Thread.start
        if not hasattr(start, "traced"):
            threading.Thread.start = lambda thread: start(thread)  # noqa: PLW0108
            threading.Thread.start.traced = True

    monkeypatch.setattr(threading.Thread, "start", threading.Thread.start)
    in_sandbox(trace_threads)
    wrapper = threading.Thread.start
    in_sandbox(trace_threads)
    in_sandbox(use_patched_functions)
    use_patched_functions()
    assert threading.Thread.start is wrapper
    assert wrapper.traced


def test_stand_in_that_a_library_puts_back_is_removed():
    original = time.time
    with pytest.MonkeyPatch.context() as library:
        with installed():
            library.setattr(time, "time", lambda: 0.0)
        in_sandbox(int)
    assert time.time() > 0
    in_sandbox(int)
    assert time.time is original


def test_function_imported_before_a_wrapper_is_simulated(monkeypatch):
    class Reader(GenServer):
        def init(self):
            return monotonic(), time.monotonic()

    monkeypatch.setattr(time, "monotonic", partial(monotonic))
    for _ in range(2):
        imported, qualified = Network(Reader).run().states["alpha"]
        assert imported == qualified


def test_existing_reducer_is_kept(monkeypatch):
    def reducer(function):
        return function.__reduce__()

    monkeypatch.setitem(copyreg.dispatch_table, BuiltinFunctionType, reducer)
    in_sandbox(int)
    assert copyreg.dispatch_table[BuiltinFunctionType] is reducer


def test_wrapped_stream_stays(capsys):
    with pytest.MonkeyPatch.context() as library:
        with installed():
            wrapper = SimpleNamespace(write=lambda text, stream=sys.stdout: stream.write(text.upper()))
            library.setattr(sys, "stdout", wrapper)
        in_sandbox(lambda: sys.stdout.write("inside"))
        sys.stdout.write("outside\n")
    assert capsys.readouterr().out == "OUTSIDE\n"


def test_wrapped_signal_handler_stays():
    received = []
    before = signal.signal(signal.SIGINT, lambda number, _frame: received.append(number))
    try:
        with between_steps():
            ours = signal.getsignal(signal.SIGINT)
            wrapper = partial(ours)
            signal.signal(signal.SIGINT, wrapper)
        assert signal.getsignal(signal.SIGINT) is wrapper
        signal.raise_signal(signal.SIGINT)
        assert received == [signal.SIGINT]
    finally:
        signal.signal(signal.SIGINT, before)


def test_wrapped_unraisable_hook_stays(monkeypatch):
    reported = []
    monkeypatch.setattr(sys, "unraisablehook", reported.append)
    with time_limit():
        wrapper = sys.unraisablehook = partial(sys.unraisablehook)
    assert sys.unraisablehook is wrapper
    wrapper("report")
    assert reported == ["report"]


def test_browser_sleep_is_patched_once_and_simulated(monkeypatch):
    waits = []
    monkeypatch.setattr(time, "sleep", waits.append)
    monkeypatch.setattr(interrupts._INTERRUPTIBLE_SLEEP, "active", False)
    monkeypatch.setitem(
        sys.modules, "pyodide_js", SimpleNamespace(checkInterrupt=lambda: waits.append("check"))
    )
    monkeypatch.setitem(sys.modules, "pyodide.ffi", SimpleNamespace(can_run_sync=bool, run_sync=None))
    with monkeypatch.context() as browser:
        browser.setattr(sys, "platform", "emscripten")
        browser.setattr(signal, "signal", lambda *_: None)
        interrupts.interrupt_cells()
        wrapper = time.sleep = partial(time.sleep)
        interrupts.interrupt_cells()
    in_sandbox(lambda: time.sleep(1))
    time.sleep(2)
    assert time.sleep is wrapper
    assert waits[-2:] == [2, "check"]
    assert 1 not in waits


def test_networks_in_two_threads():
    def simulate(seed):
        run = Network(Ticker, always=[isolated]).run(seed)
        run.sleep(0.3)
        return run.violation

    own = SEEN
    assert in_two_threads(simulate) == [None, None]
    assert SEEN is own
    assert SEEN == ["program"]
    assert not hasattr(Ticker, "last")


def test_action_keeps_its_turn_between_steps():
    def take_turn():
        taken = exclusive.acquire(blocking=False)
        if taken:
            exclusive.release()
        return taken

    run = Network(Ticker).run()
    turns = []
    with ThreadPoolExecutor(1) as other_thread:
        run._world.on_step = lambda: turns.append(other_thread.submit(take_turn).result())
        run.sleep(0.05)
        assert other_thread.submit(take_turn).result()
    assert set(turns) == {False}


@pytest.mark.slow
def test_searches_in_two_threads():
    def search(seed):
        report = explore(scenario, runs=5, seed=seed)
        return report.outcome, report.coverage

    expected = [search(0), search(1)]
    before = process_state()
    assert in_two_threads(search) == expected
    assert process_state() == before


def test_pause_leaves_the_collector_on_after_another_thread_resumes(monkeypatch):
    first = gc_paused()
    first.__enter__()

    def isenabled():
        first.__exit__(None, None, None)  # the other thread finishes right after the check
        return False

    with monkeypatch.context() as patch:
        patch.setattr(gc, "isenabled", isenabled)
        with gc_paused():
            pass
    enabled = gc.isenabled()
    gc.enable()
    assert enabled


@pytest.mark.slow
def test_a_cluster_runs_while_a_stand_in_or_a_mock_is_in_the_time_module():
    """In a process of its own, because a failure corrupts memory."""
    program = """
import datetime, time
from unittest import mock
from superlearner.testing import VirtualCluster
from superlearner.testing.virtual.environment import installed

class Calendar:
    def today(self): return datetime.date.today()

for patched in (installed(), mock.patch("time.gmtime")):
    with patched, VirtualCluster() as cluster:
        before = time.time, time.gmtime
        assert abs(cluster.actor(Calendar).today().result() - datetime.date.today()).days <= 1
        assert (time.time, time.gmtime) == before
"""
    subprocess.run([sys.executable, "-c", program], check=True)


@pytest.mark.slow
def test_dates_move_during_and_after_a_first_cluster_beside_mocks_in_the_datetime_module():
    """In a process of its own, as above."""
    program = """
import datetime as dt, time
from unittest import mock
import distributed  # it cannot be imported beside these mocks
from superlearner.testing import VirtualCluster

class Calendar:
    def by_time(self): return time.localtime().tm_year
    def by_datetime(self): return min(dt.date.today().year, dt.datetime.now().year)

def check(year):
    with VirtualCluster(nodes=1) as cluster:
        cluster.skip("400 days")
        assert getattr(cluster.actor(Calendar), year)().result() > time.localtime().tm_year

with mock.patch("datetime.date") as fake_date, mock.patch("datetime.datetime") as fake_datetime:
    check("by_time")
    assert (dt.date, dt.datetime) == (fake_date, fake_datetime)
check("by_datetime")
"""
    subprocess.run([sys.executable, "-c", program], check=True)
