"""A random run in time order: timers fire when they are due, and faults strike in between."""

import itertools
from heapq import heappop, heappush
from math import inf
from typing import Any

from superlearner.core.checking.network_steps import MessageId
from superlearner.core.checking.step_kinds import STEP_KINDS
from superlearner.testing.network.simulation.message import Message
from superlearner.testing.network.simulation.world import World
from superlearner.testing.network.strategies.scheduler import TIMING_FAULTS, ChangeRates, Scheduler

#: For each message, the probabilities that it is lost, duplicated or late.
_LOSS = (0, 0, 0.1, 0.3)
_DUPLICATION = (0, 0, 0.2)
_LATENESS = (0, 0.05, 0.2, 0.5)
#: In latencies: the shortest delay of any message, the longest of a late one, and the longest downtime of a member.
_SHORTEST_DELAY = 0.25
_LONGEST_DELAY = (3, 15, 100)
_LONGEST_DOWNTIME = 100
#: In latencies: a downtime during which a member's last messages arrive, unless they are late.
_LAST_WORDS_TIME = 2
#: For each step, the probabilities that a partition begins or ends, a timer fires early, or a request is made.
_CUT = (0, 0.003, 0.02)
_EARLY_TIMER = (0, 0.02, 0.08)
_LOAD = (0.02, 0.08, 0.2)
#: A partition is this many times as likely right after a broadcast.
_CUT_AFTER_BROADCAST = 5
#: After this many latencies without a step, a run counts as idle; a request is then made with this probability.
_IDLE = 5
_REQUEST_WHEN_IDLE = 0.5


class Timeline(Scheduler):
    """Plays any selection of faults, also none."""

    def __init__(self, world: World, rates: ChangeRates, faults: frozenset[str]) -> None:
        super().__init__(world, rates, faults)
        self._loss = self.pick("lose_message", _LOSS)
        self._duplication = self.pick("duplicate_message", _DUPLICATION)
        self._lateness = self.pick("delay_message", _LATENESS)
        self._longest_delay = self.rng.choice(_LONGEST_DELAY)
        self._cut = self.pick("partition", _CUT)
        self._early_timer = self.pick("clock_jump", _EARLY_TIMER)
        load = self.rng.choice(_LOAD)
        self._load = 0 if self.network.workload is None else load

        self._requesters = self.clients or self.members
        #: What is planned: the time, a tie-breaker, and the kind, member and detail of a step.
        self._agenda: list[tuple[float, int, Any, str, Any]] = []
        self._order = itertools.count()
        #: On ordered links: when each message is to be delivered or lost.
        self._fates: dict[MessageId, float] = {}
        world.on_step = self._observe

    def sent(self, messages: list[Message]) -> None:
        """Lose, duplicate or delay each message. Where none can be delayed, they arrive automatically."""
        arrive_automatically = "delay_message" not in self.network.allowed
        for message in messages:
            is_lost = self.chance(self._loss)
            is_duplicated = not is_lost and self.chance(self._duplication)
            if arrive_automatically:
                if is_lost:
                    self._plan(0, "drop", "", message.id)
                elif is_duplicated:
                    self._plan(0, "duplicate", "", message.id)
            elif self.network.ordered:
                self._plan_in_order(message, is_lost=is_lost)
            elif not is_lost:
                self._plan_delivery(message)
                if is_duplicated:
                    self._plan_delivery(message)

    def _draw_delay(self) -> float:
        longest = self._longest_delay if self.chance(self._lateness) else 1
        return self.rng.uniform(_SHORTEST_DELAY, longest) * self.network.latency

    def _plan_delivery(self, message: Message) -> None:
        self._plan(self._draw_delay(), "deliver", message.target, message.id)

    def _plan_in_order(self, message: Message, *, is_lost: bool) -> None:
        """Deliver or lose a message, but not before those ahead of it on its link."""
        earlier = [self._fates[one.id] for one in self.world.ahead_of(message)]
        at = max([self.world.time + self._draw_delay(), *earlier])
        self._fates[message.id] = at
        kind, name = ("drop", "") if is_lost else ("deliver", message.target)
        heappush(self._agenda, (at, next(self._order), kind, name, message.id))

    def proceed(self) -> bool:
        """Take the step that is due first."""
        world = self.world
        latency = self.network.latency
        if self._take_automatic_step(inf):
            return True

        # Requests are drawn after steps, so there would be none while only a delayed message is on its way.
        is_idle = world.time + _IDLE * latency < self._next_planned() < inf and self._next_timer()[0] == inf
        ready = list(filter(world.is_idle, self._requesters)) if self._load and is_idle else []
        if ready and self.chance(_REQUEST_WHEN_IDLE):
            self._plan(latency, "request", self.rng.choice(ready))
        elif not self._take_chosen_step(inf):
            if not self._load or world.pending:
                return False
            self._plan(latency, "request", self.rng.choice(self._requesters))
        return True

    def _next_planned(self) -> float:
        return self._agenda[0][0] if self._agenda else inf

    def _next_timer(self) -> tuple[float, str]:
        """Return when the next timer that is not automatic is due, and whose it is."""
        return self.world.next_timer() if "clock_jump" in self.network.allowed else (inf, "")

    def _take_automatic_step(self, until: float) -> bool:
        """Take a step that no allowed fault can shift in time, if it is the next and is due by `until`."""
        if self.network.allowed >= TIMING_FAULTS:
            return False
        return self.world.advance_inevitably(min(until, self._next_planned(), self._next_timer()[0]))

    def _take_chosen_step(self, until: float) -> bool:
        """Fire the next timer or take the next planned step, if it is due by `until`."""
        planned = self._next_planned()
        timer_due, owner = self._next_timer()
        if timer_due < planned and timer_due <= until:
            self.world.choose("timer", owner, "next", timer_due)
        elif self._agenda and planned <= until:
            self._take_planned_step()
        else:
            return False
        return True

    def _plan(self, delay: float, kind: str, name: str = "", detail: Any = None) -> None:
        heappush(self._agenda, (self.world.time + delay, next(self._order), kind, name, detail))

    def _take_planned_step(self) -> None:
        at, _, kind, name, detail = heappop(self._agenda)
        if kind == "request":
            self.request(name, at)
        elif kind == "crash":
            self._stop(name)
        else:
            self.world.choose(kind, name, detail, at)

    def _observe(self) -> None:
        """Plan what follows from the last step: the fate of its messages, faults, and a request."""
        rng = self.rng
        step = self.world.steps[-1]
        self.sent(self.new_messages())

        member_ran = STEP_KINDS[step.kind].runs_handler
        if step.failing_write:
            downtime = _LAST_WORDS_TIME * self.network.latency if self.lets_last_words_arrive() else 0
            self._plan(downtime, "restart", step.member)
        elif member_ran and self.crashes(step.member):
            self._plan(0, "crash", step.member)

        if self.chance(self._cut * _CUT_AFTER_BROADCAST if self.is_broadcast() else self._cut):
            self._partition(step.member if member_ran else rng.choice(self.members))
        if self.chance(self._early_timer):
            self._plan(0, "timer", rng.choice(self.members + self.clients), "message")
        if self.chance(self._load):
            self._plan(0, "request", rng.choice(self._requesters))

    def _stop(self, name: str) -> None:
        """Kill a member for good, or restart it immediately, or after some time."""
        if self.stays_down():
            self.world.choose("kill", name)
        elif "restart" in self.faults:
            downtime = self.rng.choice((0, self.rng.uniform(0, _LONGEST_DOWNTIME))) * self.network.latency
            if downtime:
                self.world.choose("kill", name)
            self._plan(downtime, "restart", name)

    def _partition(self, name: str) -> None:
        """Cut off this member, or a random half of all; or heal the network."""
        names = self.members + self.clients
        half = self.rng.sample(names, len(names) // 2)
        apart = self.rng.choice(([name], [], half))
        if apart:
            rest = [one for one in names if one not in apart]
            self._plan(0, "partition", "", (tuple(apart), tuple(rest)))
        elif self.world.groups:
            self._plan(0, "heal")
