"""A workload that counts the effects of a durable actor's timers, and watches them through a read-only method."""

import asyncio
import itertools
import time
from contextlib import suppress
from typing import Any

from superlearner.core.checking.verdicts import Verdict
from superlearner.errors import SuperlearnerError
from superlearner.pickling.classes.read_only import read_only
from superlearner.sandbox.actors.timers import call_later
from superlearner.testing.nemesis.workload import PATIENCE, RESTARTS, Workload

TIMERS = "each timer takes effect exactly once, and no read shows an effect that is lost"
#: The delays that the timers cycle through, and the grace period for the last ones, in seconds.
_DELAYS = (0.0, 0.1, 1.0)
_GRACE = 10.0


class Reminders:
    """Keeps the deadline of each timer, and the times at which it ran."""

    def __init__(self) -> None:
        self.timers: dict[int, tuple[float, list[float]]] = {}

    def set(self, number: int) -> None:
        """Set a timer."""
        timer = call_later(_DELAYS[number % len(_DELAYS)], self._ring, number)
        self.timers[number] = (timer.when(), [])

    async def _ring(self, number: int) -> None:
        _, ran = self.timers[number]
        ran.append(time.time())
        await asyncio.sleep(0.01)  # so that faults also strike within a timer

    @read_only
    def effects(self) -> dict[int, list[float]]:
        """Return when each timer ran; omit those not yet due, as a clock fault may have postponed them."""
        return {number: ran for number, (due, ran) in self.timers.items() if ran or due <= time.time()}


class RemindersClient(Workload):
    """Sets timers, and remembers every effect that it has read."""

    sandbox = "reminders"
    interval = 0.03

    def __init__(self, cluster: Any) -> None:
        super().__init__(cluster)
        self._numbers = itertools.count()
        self._seen: set[tuple[int, float]] = set()

    async def create(self) -> None:
        """Create the actor."""
        self._actor = await self._cluster.actor(Reminders, name=self.sandbox, **RESTARTS)

    async def step(self) -> None:
        """Set a timer, and read all effects."""
        async with asyncio.timeout(PATIENCE):
            await self._actor.set(next(self._numbers))
            effects = await self._actor.effects()
        for number, ran in effects.items():
            self._seen.update((number, at) for at in ran)

    async def judge(self) -> Verdict:
        """Count the effects, once the last timers have run."""
        effects = None
        with suppress(SuperlearnerError, TimeoutError):
            async with asyncio.timeout(_GRACE):
                await asyncio.sleep(max(_DELAYS))
                effects = await self._actor.effects()
                while not all(effects.values()):
                    await asyncio.sleep(0.1)
                    effects = await self._actor.effects()
        if effects is None:
            return Verdict(TIMERS, holds=None, why="the final state cannot be read")
        wrong = [f"timer {number} ran {len(ran)} times" for number, ran in effects.items() if len(ran) != 1]
        wrong += [f"an effect of timer {n} was lost" for n, at in self._seen if at not in effects.get(n, ())]
        return Verdict(TIMERS, holds=not wrong, why="; ".join(wrong[:3]) or f"{len(effects)} timers")
