"""A random run in time order: timers fire when they are due, and faults strike in between."""

from __future__ import annotations

import itertools
from heapq import heappop, heappush
from math import inf
from typing import Any

from superlearner.testing.network.message import Message
from superlearner.testing.network.scheduler import ChangeRates, Scheduler
from superlearner.testing.network.world import World

#: After this many latencies without a step, a run counts as idle.
_IDLE = 5


class Timeline(Scheduler):
    """Plays any selection of faults, also none."""

    def __init__(self, world: World, rates: ChangeRates, faults: frozenset[str]) -> None:
        super().__init__(world, rates, faults)
        #: For each message, the probabilities of its faults, and its longest delay in multiples of the latency.
        self._loss = self.pick("lose_message", 0, 0, 0.1, 0.3)
        self._duplication = self.pick("duplicate_message", 0, 0, 0.2)
        self._lateness = self.pick("delay_message", 0, 0.05, 0.2, 0.5)
        self._delay = self.rng.choice((3, 15, 100))
        #: For each step, the probabilities that a partition begins or ends, a timer fires early, or a request is made.
        self._cut = self.pick("partition", 0, 0.003, 0.02)
        self._early_timer = self.pick("clock_jump", 0, 0.02, 0.08)
        self._load = self.rng.choice((0.02, 0.08, 0.2)) * (self.network.workload is not None)
        #: What is planned: the time, a tie-breaker, and the kind, member and detail of a step.
        self._agenda: list[tuple[float, int, Any, str, Any]] = []
        self._order = itertools.count()
        world.on_step = self._observe

    def sent(self, messages: list[Message]) -> None:
        """Lose, duplicate or delay each message. Where none can be delayed, they arrive automatically."""
        rng = self.rng
        delays = "delay_message" in self.network.allowed
        for message in messages:
            if rng.random() < self._loss:
                if not delays:
                    self._plan(0, "drop", "", message.id)
                continue
            twice = rng.random() < self._duplication
            if twice and not delays:
                self._plan(0, "duplicate", "", message.id)
            for _ in range((1 + twice) * delays):
                delay = rng.uniform(0.25, self._delay if rng.random() < self._lateness else 1)
                self._plan(delay * self.network.latency, "deliver", message.target, message.id)

    def proceed(self) -> bool:
        """Take the step that is due first."""
        world = self.world
        allowed = self.network.allowed
        timers = "clock_jump" not in allowed
        messages = "delay_message" not in allowed
        planned = self._agenda[0][0] if self._agenda else inf
        due, owner = (inf, "") if timers else world.next_timer()
        if (timers or messages) and world.advance(min(planned, due), timers=timers, messages=messages):
            return True
        # Requests are drawn after steps, so there would be none while only a delayed message is on its way.
        idle = self._load and due == inf and world.time + _IDLE * self.network.latency < planned < inf
        ready = list(filter(world.is_idle, self.clients or self.members)) if idle else []
        if ready and self.rng.random() < 0.5:
            self._plan(self.network.latency, "request", self.rng.choice(ready))
        elif due < planned:
            world.choose("timer", owner, "next", due)
        elif self._agenda:
            at, _, kind, name, detail = heappop(self._agenda)
            if kind == "request":
                self.request(name, at)
            elif kind == "crash":
                self._stop(name)
            else:
                world.choose(kind, name, detail, at)
        elif self._load and not world.pending:
            self._plan(self.network.latency, "request", self.rng.choice(self.clients or self.members))
        else:
            return False
        return True

    def _plan(self, delay: float, kind: str, name: str = "", detail: Any = None) -> None:
        heappush(self._agenda, (self.world.time + delay, next(self._order), kind, name, detail))

    def _observe(self) -> None:
        rng = self.rng
        step = self.world.steps[-1]
        self.sent(self.new_messages())
        ran = step.kind in ("deliver", "timer", "request")
        if step.failing_write:
            self._plan(0, "restart", step.member)
        elif ran and self.crashes(step.member):
            self._plan(0, "crash", step.member)
        if rng.random() < self._cut * (5 if self.is_broadcast() else 1):
            self._partition(step.member if ran else rng.choice(self.members))
        if rng.random() < self._early_timer:
            self._plan(0, "timer", rng.choice(self.members + self.clients), "message")
        if rng.random() < self._load:
            self._plan(0, "request", rng.choice(self.clients or self.members))

    def _stop(self, name: str) -> None:
        if self.stays_down():
            self.world.choose("kill", name)
        elif "restart" in self.faults:
            downtime = self.rng.choice((0, self.rng.uniform(0, 100))) * self.network.latency
            if downtime:
                self.world.choose("kill", name)
            self._plan(downtime, "restart", name)

    def _partition(self, name: str) -> None:
        names = self.members + self.clients
        apart = self.rng.choice(([name], [], self.rng.sample(names, len(names) // 2)))
        if apart:
            self._plan(0, "partition", "", (tuple(apart), tuple(one for one in names if one not in apart)))
        elif self.world.groups:
            self._plan(0, "heal")
