"""`outlast_timers` adapts to a solution's timers, and does not make a correct one fail."""

import asyncio
import signal
import time

import pytest

from superlearner.otp import GenServer, cast, self_, send_after
from superlearner.teaching.protocols import outlast_timers
from superlearner.testing import Network


class Idle(GenServer):
    def init(self):
        return {}


def ticker(period, *, catches_up):
    class Ticker(GenServer):
        def init(self, me, peers):
            self.peer = peers[0]
            self.began = time.monotonic()
            send_after(self_(), "tick", period)
            return 0

        def handle_info(self, tick, ticks):
            cast(self.peer, tick)
            remaining = self.began + (ticks + 2) * period - time.monotonic()
            send_after(self_(), tick, max(0, remaining) if catches_up else period)
            return ticks + 1

    return Ticker


@pytest.mark.slow
@pytest.mark.parametrize("catches_up", [False, True])
@pytest.mark.parametrize("period", [0.05, 10])
def test_a_timer_of_any_period_fires_hundreds_of_times(period, catches_up):
    run = Network(ticker(period, catches_up=catches_up), nodes=2).run()
    run.partition([["alpha"]])
    outlast_timers(run, ["alpha"])
    assert run.violation is None
    assert run.states["alpha"] > 500


@pytest.mark.parametrize(("faults", "pauses"), [(["clock_jump"], True), ([], False)])
def test_idle_members_pause_only_if_timers_may_be_late(faults, pauses):
    run = Network(Idle, faults=faults).run()
    outlast_timers(run, ["alpha"])
    assert (run.time > 500) == pauses


def test_an_interrupt_leaves_the_run_usable():
    pending = [signal.SIGINT]

    def interrupts(run):
        if run.time > 1000 and pending:
            signal.raise_signal(pending.pop())

    run = Network(ticker(1, catches_up=False), nodes=2, always=[interrupts]).run()
    run.partition([["alpha"]])
    with pytest.raises(KeyboardInterrupt):
        outlast_timers(run, ["alpha"])
    before = run.states["alpha"]
    run.sleep(5)
    assert run.states["alpha"] > before


@pytest.mark.parametrize("period", [1, 60])
def test_a_heartbeat_does_not_hide_a_slow_timer(period):
    class TwoTimers(GenServer):
        def init(self):
            fired = {0.1: 0, period: 0}
            for seconds in fired:
                send_after(self_(), seconds, seconds)
            return fired

        def handle_info(self, seconds, fired):
            send_after(self_(), seconds, seconds)
            fired[seconds] += 1
            return fired

    run = Network(TwoTimers, nodes=1).run()
    outlast_timers(run, ["alpha"])
    assert run.states["alpha"][period] > 200
    assert run.time > 24 * 3600


@pytest.mark.slow
def test_a_timer_that_can_catch_up_only_after_the_outage_is_no_flood():
    class Waiting(ticker(0.5, catches_up=True)):
        waits = 2

        async def handle_info(self, tick, ticks):
            for _ in range(self.waits):
                await asyncio.sleep(0.2)
            return super().handle_info(tick, ticks)

        def handle_cast(self, message, ticks):
            self.waits = 0
            return ticks

    run = Network(Waiting, nodes=2).run()
    run.partition([["alpha"]])
    outlast_timers(run, ["alpha"])
    run.heal()
    run.sleep(2)
    assert run.violation is None
