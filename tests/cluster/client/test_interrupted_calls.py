"""Wherever an interrupt arrives in a blocking call, the caller gets it, and the next call works."""

import gc
import itertools
import sys
import threading
from types import SimpleNamespace

import pytest

from superlearner._util.garbage import gc_paused
from superlearner.cluster.client.observer import current_observer
from superlearner.otp import GenServer, Reply, Runtime, child
from tests.support.pace import scaled

pytestmark = [
    pytest.mark.filterwarnings("ignore:coroutine .* was never awaited"),
    # Python ignores an interrupt in a finalizer.
    pytest.mark.filterwarnings(r"ignore:[\s\S]*KeyboardInterrupt:pytest.PytestUnraisableExceptionWarning"),
]


class Echo:
    def echo(self, value):
        return value


class EchoServer(GenServer):
    def init(self):
        return 0

    def handle_call(self, request, sender, state):
        return Reply(request, state)


def checks_signals(frame, event, function):
    """Python handles signals when a function starts and after a built-in returns, but not on entering a block."""
    if event == "c_return":
        return function.__name__ != "__enter__" or frame.f_code.co_name == "__enter__"
    return event == "call"


@gc_paused()  # or else the finalizers of other tests' objects could be interrupted
def run_interrupted(call, step):
    """Interrupt a call at a step; return whether it got that far, and the exception that the caller got."""
    steps = itertools.count()

    def profile(*event):
        if checks_signals(*event) and next(steps) == step:
            raise KeyboardInterrupt

    interrupt = None
    try:
        sys.setprofile(profile)
        call()
    except KeyboardInterrupt as raised:
        interrupt = raised
    finally:
        sys.setprofile(None)
    return next(steps) > step, interrupt


def returns(call):
    results = []
    thread = threading.Thread(target=lambda: results.append(call()), daemon=True)
    thread.start()
    thread.join(scaled(10))
    return bool(results)


def interrupt_at_every_step(call):
    call()  # the first call imports modules and connects
    interrupts = []  # like a notebook, keep their tracebacks and frames alive
    for step in itertools.count():
        was_reached, interrupt = run_interrupted(call, step)
        if not was_reached:
            break
        if not returns(call):
            raise AssertionError("The call after this interrupt did not return.") from interrupt
        interrupts.append(interrupt)
    assert sum(map(bool, interrupts)) > 20
    interrupts.clear()
    gc.collect()  # while the warnings are filtered


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("observer", [None, SimpleNamespace(waiting=lambda: None)], ids=["plain", "observed"])
def test_request_to_a_cluster(cluster, observer):
    token = current_observer.set(observer)
    try:
        interrupt_at_every_step(cluster.status)
    finally:
        current_observer.reset(token)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("durable", [False, True])
def test_call_of_an_actor(cluster, fresh, durable):
    actor = cluster.actor(Echo, name=fresh, durable=durable)

    def call():
        future = actor.echo(1)
        future.done()
        future.running()
        future.cancelled()
        assert future.result() == 1

    interrupt_at_every_step(call)
    cluster.status()  # by now, the last call's callbacks have run
    assert not actor._request_ids._unfinished  # or else the actor would keep all later replies
    assert not actor._route().in_flight  # or else closing would wait for them


def test_call_in_a_runtime():
    with Runtime(child(EchoServer, name="echo")) as runtime:
        interrupt_at_every_step(lambda: (runtime.whereis("echo"), runtime.call("echo", 1)))
