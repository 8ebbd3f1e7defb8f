"""Draws one random run of a network. It knows no message format.

Each run draws its own mix of faults and load, as in swarm testing (Groce et al., 2012): a fault that is always present
hides the bugs that need its absence. Faults favour the moment after a member's state has changed in an unusual way.
"""

from __future__ import annotations

import itertools
import random
from collections import Counter
from dataclasses import dataclass
from heapq import heappop, heappush
from math import inf
from typing import Any

from superlearner.testing.network.variables import fields_of
from superlearner.testing.network.world import Message, World

#: The steps of a run before its faults end.
STEPS = 300
#: A change is unusual if its variable has changed in fewer than this share of the steps.
_UNUSUAL = 0.25


class Habits:
    """How often each variable changes, over a whole search: a timer's counter always does, and a term seldom."""

    def __init__(self) -> None:
        self._steps = 0
        self._changes: Counter[str] = Counter()

    def is_unusual(self, before: dict[str, Any], after: dict[str, Any]) -> bool:
        """Count a step of a member; return whether it changed a variable that seldom changes."""
        self._steps += 1
        if before == after:
            return False
        changes, rarest = self._changes, inf
        for name, value in after.items():
            if before.get(name) != value and (name in changes or len(changes) < 100):
                changes[name] += 1
                rarest = min(rarest, changes[name])
        return rarest < _UNUSUAL * self._steps or len(after) == 1


def _fingerprint(state: Any) -> dict[str, Any]:
    try:
        return {
            name: value if type(value) in (int, str, bool) or value is None else repr(value)
            for name, value in (fields_of(state) or {"": state}).items()
            if type(value) is not float and not callable(getattr(value, "save", None))
        }
    except Exception:  # the user's __repr__ may raise anything
        return {}


@dataclass(frozen=True)
class Mix:
    """The probabilities of one run."""

    #: For each message.
    loss: float
    duplication: float
    lateness: float
    #: The longest delay, in multiples of the latency.
    delay: float
    #: After an unusual change: that the links change, that the member crashes, that old messages reach it again.
    cut: float
    crash: float
    echo: float
    #: For each disk write.
    power_failure: float
    #: After any step: that a timer fires early, and that a request is made.
    hurry: float
    load: float
    #: That another member's timer fires early together with one that has led to a broadcast.
    race: float
    #: Whether a cut link holds its messages instead of losing them.
    hold: bool

    @classmethod
    def draw(cls, rng: random.Random, allowed: frozenset[str]) -> Mix:
        """Draw a mix of the allowed faults."""

        def pick(fault: str, *choices: float) -> float:
            return rng.choice(choices) * (fault in allowed)

        return cls(
            loss=pick("lose_message", 0, 0, 0.1, 0.3),
            duplication=pick("duplicate_message", 0, 0, 0.2),
            lateness=pick("delay_message", 0, 0.05, 0.2, 0.5),
            delay=rng.choice((3, 15, 100)),
            cut=pick("partition", 0, 0.2, 0.6),
            crash=pick("restart" if "restart" in allowed else "kill", 0, 0, 0.06, 0.15, 0.5),
            echo=pick("duplicate_message", 0, 0, 0.3) * ("delay_message" in allowed),
            power_failure=pick("restart", 0, 0, 0, 0.1, 0.4),
            hurry=pick("clock_jump", 0, 0.02, 0.08),
            load=rng.choice((0.02, 0.08, 0.2)),
            race=pick("clock_jump", 0, 0, 0.3, 0.9),
            hold=rng.random() < 0.5 and "delay_message" in allowed,
        )


class Scheduler:
    """Plays the network in one run, in time order."""

    def __init__(self, world: World, habits: Habits, *, calm: bool = False) -> None:
        self._world, self._habits, self._network = world, habits, world.network
        self._rng = rng = random.Random(f"{world.seed} schedule")
        self._allowed = allowed = frozenset() if calm else world.network.allowed
        self._mix = Mix.draw(rng, allowed)
        #: Whether a message may simply stay in flight. If not, a loss or a partition must be a step.
        self._implicit = {"lose_message", "delay_message"} <= self._network.allowed
        self._members, self._names = list(world.network.classes), list(world.members)
        self._order = itertools.count()
        self._requests = itertools.count(1)
        #: What is planned: the time, a tie-breaker, and a message to deliver or the kind and member of a step.
        self._agenda: list[tuple[float, int, Any]] = []
        self._cut: set[tuple[str, str]] = set()
        self._held: list[Message] = []
        self._delivered: dict[str, list[Message]] = {name: [] for name in self._names}
        self._states: dict[str, dict[str, Any]] = {}
        #: The member that has broadcast last, which is probably in charge.
        self._hub = self._members[0]

    def play(self) -> None:
        """Take steps with faults; then end the faults, if liveness is to be checked."""
        world, network, mix = self._world, self._network, self._mix
        if mix.power_failure:
            world.power_fails = lambda: self._rng.random() < mix.power_failure
        world.on_step = self._observe
        world.begin()
        self._observe()
        length = self._rng.choice((STEPS // 5, STEPS // 2, STEPS, STEPS)) if network.eventually else STEPS
        length *= max(1, len(self._members) // 5)
        for _ in range(4 * length):
            if world.violation is not None or len(world.steps) >= length or not self._next():
                break
        world.power_fails = world.on_step = None
        if network.eventually:
            world.choose("stabilize")

    def _next(self) -> bool:
        """Take the step that is due first; return False if nothing more can happen."""
        world, allowed = self._world, self._network.allowed
        planned = self._agenda[0][0] if self._agenda else inf
        due, owner = world.next_timer() if "clock_jump" in allowed else (inf, "")
        timers, messages = "clock_jump" not in allowed, "delay_message" not in allowed
        if (timers or messages) and world.advance(min(planned, due), timers=timers, messages=messages):
            return True
        if due < planned:
            world.choose("timer", owner, "next", due)
        elif self._agenda:
            self._take(heappop(self._agenda)[2], planned)
        elif self._network.workload is not None and not world.pending:
            self._plan(
                self._network.latency,
                "request",
                self._rng.choice(list(self._network.clients) or self._members),
            )
        elif self._held:
            self._cut.clear()
            self._release()
        else:
            return False
        return True

    def _plan(self, delay: float, *step: Any) -> None:
        heappush(self._agenda, (self._world.time + delay, next(self._order), step))

    def _take(self, step: tuple[Any, ...], at: float) -> None:
        world = self._world
        match step:
            case "deliver", message:
                if (message.source, message.target) in self._cut:
                    self._held += [message] * self._mix.hold
                elif world.instance_of(message.target) is not None or not self._implicit:
                    world.choose("deliver", message.target, message.id, at)
            case "request", name:
                if name not in world.pending and world.instance_of(name) is not None:
                    world.choose("request", name, next(self._requests), at)
            case "kill", name:
                if (
                    sum(world.instance_of(one) is None for one in self._members)
                    < (len(self._members) - 1) // 2
                ):
                    world.choose("kill", name, at=at)
            case kind, name, *detail:
                world.choose(kind, name, *detail, at=at)

    # -- What to do about a step

    def _observe(self) -> None:
        world, rng, mix = self._world, self._rng, self._mix
        for message in sorted(
            world.sent, key=lambda message: message.id
        ):  # the order of a set differs by process
            self._route(message)
        if world.received is not None and mix.echo:
            self._delivered[world.received.target].append(world.received)
        step = world.steps[-1] if world.steps else None
        if step is not None and step.kind in ("deliver", "timer", "request"):
            self._react(step.member, step.kind)
        if rng.random() < 0.005 and mix.cut:
            self._change_links(rng.choice(self._names))
        if rng.random() < mix.hurry:
            self._plan(0, "timer", rng.choice(self._names), "message")
        if self._network.workload is not None and rng.random() < mix.load:
            self._request()

    def _route(self, message: Message) -> None:
        rng, mix, latency = self._rng, self._mix, self._network.latency
        if mix.loss and rng.random() < mix.loss:
            if not self._implicit:
                self._plan(0, "drop", "", message.id)
            return
        twice = bool(mix.duplication) and rng.random() < mix.duplication
        if "delay_message" not in self._network.allowed:
            if twice:
                self._plan(0, "duplicate", "", message.id)
            return
        for _ in range(1 + twice):
            late = rng.random() < mix.lateness
            self._plan(latency * rng.uniform(0.25, mix.delay if late else 1), "deliver", message)

    def _react(self, name: str, kind: str) -> None:
        world, rng, mix = self._world, self._rng, self._mix
        instance = world.instance_of(name)
        if instance is None:
            if world.steps[-1].failing_write:
                self._plan(0, "restart", name)
            return
        before, self._states[name] = self._states.get(name, {}), _fingerprint(instance.server.state)
        broadcast = len(world.sent) > 1 and len({message.target for message in world.sent}) > 1
        is_client = name in self._network.clients
        changed = self._habits.is_unusual(before, self._states[name]) or (broadcast and is_client)
        if broadcast and not is_client and (kind != "timer" or not changed):
            self._hub = name
        if not changed:
            return
        in_charge = name == self._hub or is_client
        if broadcast and kind == "timer" and not in_charge and rng.random() < mix.race / 2:
            self._plan(
                0, "timer", rng.choice([one for one in self._members if one != name] or [name]), "message"
            )
        if rng.random() < mix.cut * (1 if in_charge else 0.1):
            self._change_links(name)
        if rng.random() < mix.echo:
            old = self._delivered[name] + [one for one in world.flying.values() if one.target == name]
            for message in rng.sample(sorted(old, key=lambda one: one.id), min(len(old), 8)):
                self._plan(rng.uniform(0, 2) * self._network.latency, "deliver", message)
        if in_charge and not is_client and self._network.workload and mix.load > 0.05 and rng.random() < 0.5:
            self._request()
        elif not is_client and rng.random() < mix.crash:
            self._crash(name)

    def _request(self) -> None:
        rng, clients = self._rng, list(self._network.clients)
        self._plan(
            0, "request", rng.choice(clients or ([self._hub] if rng.random() < 0.85 else self._members))
        )

    def _crash(self, name: str) -> None:
        rng, allowed = self._rng, self._allowed
        if "restart" not in allowed or ("kill" in allowed and rng.random() < 0.2):
            self._plan(0, "kill", name)
        elif rng.random() < 0.8:
            for _ in range(rng.choice((1, 1, 1, 2))):
                self._plan(0, "restart", name)
        else:
            self._plan(0, "kill", name, None)
            self._plan(rng.uniform(0, 100) * self._network.latency, "restart", name)

    def _change_links(self, name: str) -> None:
        """Isolate a member, split the network or heal it; or let a client reach only some members."""
        rng, names = self._rng, self._names
        if name in self._network.clients and self._implicit:
            reached = rng.sample(self._members, rng.randint(0, len(self._members)))
            self._cut = {link for link in self._cut if name not in link}
            self._cut |= {(name, other) for other in self._members if other not in reached}
        else:
            apart = rng.choice(([name], [name], [], rng.sample(names, len(names) // 2)))
            if not self._implicit:
                groups = (tuple(apart), tuple(one for one in names if one not in apart))
                self._plan(0, *(("partition", "", groups) if apart else ("heal", "", None)))
                return
            self._cut = {(a, b) for a in names for b in names if (a in apart) != (b in apart)}
        self._release()

    def _release(self) -> None:
        for message in self._rng.sample(self._held, min(len(self._held), 6)):
            self._plan(self._rng.uniform(0, 25) * self._network.latency, "deliver", message)
        if not self._cut:
            self._held.clear()
