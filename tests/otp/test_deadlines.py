"""Deadlines: one timer for all calls with the same timeout."""

import asyncio
from functools import partial

import pytest

from superlearner.errors import CallTimeout
from superlearner.otp import NoReply, child
from superlearner.otp._processes import kernel as _kernel
from superlearner.otp._processes.deadlines import Deadlines
from tests.support.otp.conformance_kit import Doer, answer, running
from tests.support.otp.otp_kit import asynchronous

SHORT = 0.03


class Clock:
    """An event loop with one timer, whose time only passes in `wait`."""

    def __init__(self):
        self.now = 0.0

    def time(self):
        return self.now

    def call_at(self, when, callback):
        self.timer = when, callback
        return self

    def wait(self):
        """Let the time pass until the timer is due."""
        self.now, callback = self.timer
        callback()


@asynchronous
async def test_each_pending_future_fails_at_its_deadline():
    clock = Clock()
    deadlines = Deadlines(clock, 5.0)
    futures = {name: asyncio.get_running_loop().create_future() for name in ("one", "done", "gone", "two")}
    for name, future in futures.items():
        deadlines.add(future, name)
        clock.now += 1.0
    futures["done"].set_result(1)
    futures["gone"].cancel()
    for name, due in (("one", 5.0), ("two", 8.0)):
        assert not futures[name].done()
        clock.wait()
        assert clock.now == due
        with pytest.raises(CallTimeout, match=name):
            await futures[name]
    assert futures["done"].result() == 1
    assert deadlines._timer is None
    assert not deadlines._waiting


@asynchronous
async def test_finished_futures_are_released_behind_a_slow_call():
    loop = asyncio.get_running_loop()
    deadlines = Deadlines(loop, 60.0)
    slow = [loop.create_future() for _ in range(3)]
    for future in slow:
        deadlines.add(future, "slow")
    for _ in range(5_000):
        future = loop.create_future()
        deadlines.add(future, "quick")
        future.set_result(None)
    assert len(deadlines._waiting) <= 1_001
    assert [entry.future for entry in deadlines._waiting][:3] == slow
    deadlines.close()
    assert deadlines._timer is None


@asynchronous
async def test_call_deadline_is_removed_on_exit(monkeypatch):
    monkeypatch.setattr(_kernel, "Deadlines", partial(Deadlines, seconds=SHORT))
    async with running(child(Doer, id="it", name="it")) as rt:
        assert await rt.call("it", answer(1)) == 1
        with pytest.raises(CallTimeout):
            await rt.call("it", lambda _, state: NoReply(state))
        kept = asyncio.ensure_future(rt.call("it", lambda _, state: NoReply(state)))
        await asyncio.sleep(0)
    await asyncio.gather(kept, return_exceptions=True)
    assert rt.kernel._deadlines._timer is None
    assert not rt.kernel._deadlines._waiting
