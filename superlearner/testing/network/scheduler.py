"""Draws one random run of a network. It knows no message format.

Each run draws its own mix of faults and load, as in swarm testing (Groce et al., 2012): a fault that is always present
hides the bugs that need its absence. Faults favour the moment after a member's state has changed in an unusual way.
There are two kinds of run, `superlearner.testing.network.timeline` and `superlearner.testing.network.episodes`.
"""

from __future__ import annotations

import random
from abc import ABC, abstractmethod
from collections import Counter
from math import inf
from operator import attrgetter
from typing import Any

from superlearner.testing.network.member import Disk
from superlearner.testing.network.message import Message
from superlearner.testing.network.variables import fields_of
from superlearner.testing.network.world import World

#: The steps of a run of up to five members, before its faults end.
STEPS = 500
#: A run without faults lasts at least this many latencies.
_ROUNDS = 25
#: A change is unusual if its variable has changed in fewer than this share of the steps.
_UNUSUAL = 0.25
_MAX_VARIABLES = 100
_PLAIN = frozenset({int, str, bool, type(None)})
_ID = attrgetter("id")


class ChangeRates:
    """How often each variable changes, over a whole search: a timer's counter always does, and a term seldom."""

    def __init__(self) -> None:
        self._steps = 0
        self._changes: Counter[str] = Counter()

    def is_unusual(self, before: dict[str, Any], after: dict[str, Any]) -> bool:
        """Count a step of a member; return whether it changed a variable that seldom changes."""
        self._steps += 1
        if before == after:
            return False
        changes = self._changes
        rarest = inf
        for name, value in after.items():
            if before.get(name) != value and (name in changes or len(changes) < _MAX_VARIABLES):
                changes[name] += 1
                rarest = min(rarest, changes[name])
        return rarest < _UNUSUAL * self._steps or len(after) == 1


def _fingerprint(state: Any) -> dict[str, Any]:
    try:
        return {
            name: value if type(value) in _PLAIN else repr(value)
            for name, value in (fields_of(state) or {"": state}).items()
            if type(value) not in (float, Disk)
        }
    except Exception:  # the user's __repr__ may raise anything
        return {}


class Scheduler(ABC):
    """Plays the network in one run, with some of its faults."""

    def __init__(self, world: World, rates: ChangeRates, faults: frozenset[str]) -> None:
        self.world = world
        self.network = world.network
        self.faults = faults
        self.rng = random.Random(f"{world.seed} schedule")
        self.members, self.clients = list(self.network.classes), list(self.network.clients)
        #: The most members that may be down or cut off while a majority is not.
        self.minority = (len(self.members) - 1) // 2
        self.majority = len(self.members) - self.minority
        #: The probabilities that a member crashes after an unusual change, and during a write.
        self._crash = self.pick("restart" if "restart" in faults else "kill", 0, 0, 0, 0, 0.1, 0.35)
        power_failure = self.pick("restart", 0, 0, 0, 0, 0, 0.1, 0.3)
        world.power_fails = (lambda: self.rng.random() < power_failure) if power_failure else None
        self._rates = rates
        self._states: dict[str, dict[str, Any]] = {}
        #: The number of the last request from the workload.
        self.requests = 0
        # Short runs check liveness early, when less has been settled.
        short = (
            self.rng.choice((3, 2, 1, 1) if self.clients else (10, 5, 3, 2)) if self.network.eventually else 1
        )
        self._length = STEPS * max(1, len(self.members) // 5) // short

    def play(self) -> None:
        """Take steps with faults; then end the faults, if liveness is to be checked."""
        world = self.world
        world.begin()
        self.sent(self.new_messages())
        for _ in range(4 * self._length):
            if self.done or not self.proceed():
                break
        world.power_fails = world.on_step = None
        if not self.faults:  # messages that multiply need some rounds to become a flood
            world.choose("wait", at=_ROUNDS * self.network.latency)
        if self.network.eventually:
            if "restart" in self.faults and self.rng.random() < 0.1:  # a blackout
                for name in self.members:
                    world.choose("restart", name)
            world.choose("stabilize")

    @abstractmethod
    def sent(self, messages: list[Message]) -> None:
        """Decide what happens to new messages."""

    @abstractmethod
    def proceed(self) -> bool:
        """Take the next steps; return False if nothing more can happen."""

    @property
    def done(self) -> bool:
        """Whether the run has failed, or is long enough."""
        return self.world.violation is not None or len(self.world.steps) >= self._length

    def pick(self, fault: str, *probabilities: float) -> float:
        """Draw this run's probability of a fault."""
        return self.rng.choice(probabilities) * (fault in self.faults)

    def new_messages(self) -> list[Message]:
        """Return what the last step sent; sorted, since the order of a set of peers differs between interpreters."""
        return sorted(self.world.sent, key=_ID)

    def is_broadcast(self) -> bool:
        """Return whether the last step sent messages to several members."""
        sent = self.world.sent
        return len(sent) > 1 and any(message.target != sent[0].target for message in sent)

    def has_changed(self, name: str) -> bool:
        """Return whether a member's state has changed in an unusual way since this was last asked."""
        instance = self.world.instance_of(name)
        if instance is None or name in self.network.clients:
            return False
        before = self._states.get(name, {})
        self._states[name] = _fingerprint(instance.server.state)
        return self._rates.is_unusual(before, self._states[name])

    def crashes(self, name: str) -> bool:
        """Decide whether a member crashes after its step."""
        if not self._crash or name in self.network.clients:
            return False
        return self.rng.random() < self._crash * (1 if self.has_changed(name) else 0.02)

    def request(self, name: str, at: float = 0.0) -> bool:
        """Make the workload's next request, if its target is ready for one."""
        ready = self.world.is_idle(name)
        self.requests += ready
        return ready and self.world.choose("request", name, self.requests, at)

    def stays_down(self) -> bool:
        """Decide whether a member that crashes now is killed for good, rather than restarted."""
        down = sum(self.world.instance_of(name) is None for name in self.members)
        wanted = "kill" in self.faults and ("restart" not in self.faults or self.rng.random() < 0.2)
        return wanted and down < self.minority
