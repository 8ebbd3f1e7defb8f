"""Wherever an interrupt arrives in a blocking call, the caller gets it, and the next call works."""

import gc
import itertools
import sys
import threading
from concurrent.futures import Future
from types import SimpleNamespace
from unittest import mock

import pytest

from superlearner._util.garbage import gc_paused
from superlearner._util.interruptible_futures import wait_until_done
from superlearner.cluster.client.observer import current_observer
from superlearner.otp import GenServer, Reply, Runtime, child
from tests.support.pace import scaled

pytestmark = pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")


class Echo:
    def echo(self, value):
        return value


class EchoServer(GenServer):
    def init(self):
        return 0

    def handle_call(self, request, sender, state):
        return Reply(request, state)


@gc_paused()  # or else the finalizers of other tests' objects could be interrupted
def run_interrupted(call, step):
    """Interrupt a call at a step, and return the interrupt; return None if the call has fewer steps."""
    steps = itertools.count()
    ignored = []  # Python cannot raise an exception from a finalizer

    def profile(frame, event, argument):
        # Python handles signals when a function starts, and after a built-in returns.
        if event in {"call", "c_return"} and next(steps) == step:
            raise KeyboardInterrupt

    with mock.patch.object(sys, "unraisablehook", ignored.append):
        try:
            sys.setprofile(profile)
            call()
        except KeyboardInterrupt as interrupt:
            return interrupt
        finally:
            sys.setprofile(None)
    if ignored:
        return ignored[0].exc_value
    assert next(steps) <= step, "The interrupt was swallowed."
    return None


def succeeds_in_another_thread(call):
    results = []
    thread = threading.Thread(target=lambda: results.append(call()), daemon=True)
    thread.start()
    thread.join(scaled(10))
    return bool(results)


def interrupt_at_every_step(call):
    call()  # the first call imports modules and connects
    interrupts = []  # like a notebook, keep their tracebacks and frames alive
    while interrupt := run_interrupted(call, step=len(interrupts)):
        if not succeeds_in_another_thread(call):
            raise AssertionError("The call after this interrupt failed or hung.") from interrupt
        interrupts.append(interrupt)
    assert len(interrupts) > 10
    interrupts.clear()
    gc.collect()  # while the warnings are filtered


def test_wait_for_a_pending_future():
    """In the other tests, a quick reply may skip the wait."""
    future = Future()
    interrupt_at_every_step(lambda: wait_until_done(future, 0.0001))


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
