"""Draws one random run of a network. It knows no message format.

Each run draws its own mix of faults and load, as in swarm testing (Groce et al., 2012): a fault that is always present
hides the bugs that need its absence. Faults favour the moment after a member's state has changed in an unusual way.
There are three kinds of run: `timeline`, `outages` and `episodes`.

The probabilities in these modules were tuned on protocols with known mistakes. A tuple lists the values from which
each run draws one, so a repeated value is more likely. A seed's run depends on the order of all draws, including
those whose result is not used.
"""

import random
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from math import inf
from operator import attrgetter
from typing import Any

from superlearner.core.checking.network_steps import StepId
from superlearner.testing.network.simulation.member import Disk
from superlearner.testing.network.simulation.message import Message
from superlearner.testing.network.simulation.world import World
from superlearner.testing.repr_text import fields_of

#: With both of these faults, any message and any timer may be late, so no step is automatic.
TIMING_FAULTS = frozenset({"delay_message", "clock_jump"})
#: The steps of a run before its faults end; a larger network gets this many for every `_MEMBERS_PER_STEPS` members.
STEPS = 500
_MEMBERS_PER_STEPS = 5
#: A run gives up after this many attempts for each of its steps; an attempt may take no step.
_ATTEMPTS_PER_STEP = 4
#: With liveness properties, a run is shorter by one of these factors, to check them when less has been settled.
_SHORTENINGS = (10, 5, 3, 2)
_SHORTENINGS_WITH_CLIENTS = (3, 2, 1, 1)
#: The probabilities that a member crashes after an unusual change, and that the power fails during a write.
_CRASH = (0, 0, 0, 0, 0.1, 0.35)
_POWER_FAILURE = (0, 0, 0, 0, 0, 0.1, 0.3)
#: The probability that it fails during a later write of a step, which leaves the step half saved.
_LATER_POWER_FAILURE = (0, 0.1, 0.5)
#: The possible numbers of requests in a burst, which should exceed what a protocol sends in one message.
BURSTS = (6, 20, 40)
#: After any other step, a crash is less likely by this factor.
_ORDINARY_CRASH = 0.02
#: The probability that a crash is for good, where both ``kill`` and ``restart`` are allowed.
_STAYS_DOWN = 0.2
#: On ordered links, the probability that a crashed member's last messages arrive before its restart drops them.
_LAST_WORDS = 0.7
#: The probabilities that all members restart before the faults end, and that a new minority is dead from then on.
_BLACKOUT = 0.1
_DEAD_MINORITY = 0.4
#: The probability that liveness is checked a second time, with requests that are made after the faults have ended.
_LATE_REQUESTS = 0.3
#: A run without faults lasts at least this many latencies.
_ROUNDS = 25
#: A change is unusual if its variable has changed in fewer than this share of the steps.
_UNUSUAL = 0.25
#: The most variables whose changes are counted.
_MAX_VARIABLES = 100
#: Values of these types are compared directly, and others by their ``repr``.
_PLAIN = frozenset({int, str, bool, type(None)})
_ID = attrgetter("id")


class ChangeRates:
    """How often each variable changes, over a batch of runs: a timer's counter always does, and a term seldom."""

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
    """Return a comparable copy of a state's variables, without the floats, which are mostly times."""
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
        self.members = list(self.network.classes)
        self.clients = list(self.network.clients)
        #: The most members that may be down or cut off while a majority is not.
        self.minority = (len(self.members) - 1) // 2
        self.majority = len(self.members) - self.minority
        #: The number of the last request from the workload.
        self.requests = 0
        self._rates = rates
        #: The last fingerprint of each member's state.
        self._states: dict[str, dict[str, Any]] = {}

        self._crash = self.pick("restart" if "restart" in faults else "kill", _CRASH)
        self._power_failure = self.pick("restart", _POWER_FAILURE)
        self._later_power_failure = max(self._power_failure, self.pick("restart", _LATER_POWER_FAILURE))
        #: The last step in which a disk's value has changed.
        self._wrote_in: StepId | None = None
        world.power_fails = self._power_fails if self._later_power_failure else None

        self.full_length = STEPS * max(1, len(self.members) // _MEMBERS_PER_STEPS)
        #: The number of steps after which the faults end.
        self.length = self.full_length
        if self.network.eventually:
            self.length //= self.rng.choice(_SHORTENINGS_WITH_CLIENTS if self.clients else _SHORTENINGS)

    def play(self) -> None:
        """Take steps with faults; then end the faults, if liveness is to be checked."""
        world = self.world
        world.begin()
        self.sent(self.new_messages())
        for _ in range(_ATTEMPTS_PER_STEP * self.length):
            if self.done or not self.proceed():
                break

        world.power_fails = None
        world.on_step = None
        if not self.faults:  # messages that multiply need some rounds to become a flood
            world.choose("wait", at=_ROUNDS * self.network.latency)
        if self.network.eventually:
            self._check_liveness()

    def _check_liveness(self) -> None:
        world = self.world
        if "restart" in self.faults and self.chance(_BLACKOUT):
            for name in self.members:
                world.choose("restart", name)
        if "kill" in self.faults and self.chance(_DEAD_MINORITY):
            self._kill_minority()
        world.choose("stabilize")

        if self.network.workload is not None and self.chance(_LATE_REQUESTS):
            requesters = self.clients or self.members
            for name in self.rng.sample(requesters, min(len(requesters), _MEMBERS_PER_STEPS)):
                self.request(name)
            world.choose("stabilize")

    def _kill_minority(self) -> None:
        """Leave a bare majority running: any one, if the members that are down can restart."""
        world = self.world
        members = self.rng.sample(self.members, len(self.members))
        if "restart" in self.faults:
            for name in members[self.minority :]:
                if world.instance_of(name) is None:
                    world.choose("restart", name)
        for name in members:
            if self.may_kill():
                world.choose("kill", name)

    def _power_fails(self) -> bool:
        """Decide whether the power fails during a write that changes a disk's value."""
        step = self.world.steps[-1].id
        is_later = step == self._wrote_in
        self._wrote_in = step
        return self.chance(self._later_power_failure if is_later else self._power_failure)

    @contextmanager
    def extra_steps(self) -> Iterator[None]:
        """Lengthen the run by the steps in this block, so that what they have prepared can still go wrong."""
        if self.done:
            yield
            return
        remaining = self.length - len(self.world.steps)
        self.length = len(self.world.steps) + self.full_length
        yield
        self.length = len(self.world.steps) + remaining

    @abstractmethod
    def sent(self, messages: list[Message]) -> None:
        """Decide what happens to new messages."""

    @abstractmethod
    def proceed(self) -> bool:
        """Take the next steps; return False if nothing more can happen."""

    @property
    def done(self) -> bool:
        """Whether the run has failed, or is long enough."""
        return self.world.violation is not None or len(self.world.steps) >= self.length

    def chance(self, probability: float) -> bool:
        """Return True with this probability."""
        return self.rng.random() < probability

    def pick(self, fault: str, probabilities: Sequence[float]) -> float:
        """Draw this run's probability of a fault; 0 if the run does not have that fault."""
        probability = self.rng.choice(probabilities)
        return probability if fault in self.faults else 0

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
        return self.chance(self._crash if self.has_changed(name) else self._crash * _ORDINARY_CRASH)

    def request(self, name: str, at: float = 0.0) -> bool:
        """Make the workload's next request, if its target is ready for one."""
        if not self.world.is_idle(name):
            return False
        self.requests += 1
        return self.world.choose("request", name, self.requests, at)

    def lets_last_words_arrive(self) -> bool:
        """Decide whether a restart waits for the member's last messages. Only on ordered links would it drop them."""
        return self.network.ordered and self.chance(_LAST_WORDS)

    def stays_down(self) -> bool:
        """Decide whether a member that crashes now is killed for good, rather than restarted."""
        if "kill" not in self.faults:
            return False
        if "restart" in self.faults and not self.chance(_STAYS_DOWN):
            return False
        return self.may_kill()

    def may_kill(self) -> bool:
        """Return whether a majority would still run without one more member."""
        down = sum(self.world.instance_of(name) is None for name in self.members)
        return down < self.minority
