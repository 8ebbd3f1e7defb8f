"""A random run as a series of outages on an otherwise healthy network.

Frequent small faults seldom let a protocol finish a failover, and so hide what goes wrong after one. Here each outage
separates a few members from the others for a long time, while both sides get requests.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from heapq import heapify
from itertools import islice
from operator import attrgetter

from superlearner.testing.network.simulation.message import Message
from superlearner.testing.network.simulation.world import World
from superlearner.testing.network.strategies.scheduler import BURSTS, ChangeRates
from superlearner.testing.network.strategies.timeline import Timeline

#: The faults that can separate members from the others; a repeated one is more likely.
_CAUSES = ("partition", "partition", "delay_message", "delay_message", "restart", "kill")
#: The possible numbers of outages in a run.
_OUTAGES = (1, 2, 4)

# -- Probabilities

#: An outage begins in the middle of a request; and then, just before its client gets a reply.
_INTERRUPTS = 0.7
_BEFORE_REPLY = 0.5
#: It separates only a client; a whole minority, rather than one member.
_ONLY_A_CLIENT = 0.25
_WHOLE_MINORITY = 0.4
#: A delay holds back messages in only one direction.
_ONE_WAY = 0.4
#: During an outage there is a burst of requests. It ends with a quiet period.
_BURST = 0.25
_QUIET = 0.25
#: After it, old messages arrive again; and then, only after a quiet period.
_ECHO = 0.5
_LATE_ECHO = 0.4

# -- Amounts

#: In latencies: the time for a protocol to settle, the possible times for a failover, the longest wait for an
#: operation, and the length of a quiet period.
_SETTLING = 30
_FAILOVERS = (0, 20, 50, 100)
_PATIENCE = 40
_QUIET_PERIOD = 200_000
#: The most steps of one such wait, as a share of the run's.
_LONGEST_WAIT = 0.3
#: A quiet period is skipped in this many parts, since what expires may do so in stages.
_QUIET_PARTS = 3
#: The most steps of a request before an outage interrupts it.
_INTERRUPTED_AFTER = 8
#: The possible numbers of requests for each requester during an outage.
_ROUNDS = (1, 2, 3)
#: How many old messages arrive again, and how many recent ones show which member is busy.
_ECHOES = 8
_RECENT = 30
_ID = attrgetter("id")


class Outages(Timeline):
    """Plays any selection of faults, and keeps them apart in time."""

    def __init__(self, world: World, rates: ChangeRates, faults: frozenset[str]) -> None:
        super().__init__(world, rates, faults)
        # Turn off the timeline's own random faults and requests. Duplicates and crashes remain.
        self._loss = self._lateness = self._cut = self._early_timer = self._load = 0
        self.length = self.full_length
        self._outages = self.rng.choice(_OUTAGES)
        #: The links, as sender and receiver, on which messages are held back, and those messages.
        self._slow_links: set[tuple[str, str]] = set()
        self._held: list[Message] = []
        self._has_skipped = False

    def play(self) -> None:
        """Play the run. A flood after a skipped quiet period ends it without a failure.

        A timer with a fixed rate makes up for all the periods that were skipped, and is right to do so.
        """
        super().play()
        world = self.world
        if self._has_skipped and world.violation is not None and world.violation.property == "flood":
            world.violation = world.failure = None

    def sent(self, messages: list[Message]) -> None:
        """Hold back the messages on slow links."""
        self._held += [one for one in messages if (one.source, one.target) in self._slow_links]
        super().sent([one for one in messages if (one.source, one.target) not in self._slow_links])

    def proceed(self) -> bool:
        """Play one outage, and the time before and after it."""
        rng = self.rng
        self._wait(_SETTLING)
        self._serve(self._requesters)
        if self.chance(_INTERRUPTS):
            self._interrupt_request()

        apart = self._choose_apart()
        self._separate(apart)
        self._wait(rng.choice(_FAILOVERS))
        others = [name for name in self._requesters if name not in apart]
        if self.chance(_BURST):
            self._burst(others)
        for _ in range(rng.choice(_ROUNDS)):
            self._serve(others)
            self._serve([name for name in self._requesters if name in apart])
        if self.chance(_QUIET):
            self._keep_quiet()

        self._reunite(apart)
        if self.chance(_ECHO):
            self._echo()
        self._outages -= 1
        if not self._outages:
            self._wait(rng.uniform(0, _SETTLING))
            self._serve(self._requesters)
        return self._outages > 0

    # -- Time

    def _wait(self, latencies: float, until: Callable[[], object] = lambda: False) -> None:
        """Let time pass, but not for too many steps."""
        world = self.world
        end = world.time + latencies * self.network.latency
        last = len(world.steps) + _LONGEST_WAIT * self.full_length
        while not (self.done or until()) and len(world.steps) < last:
            if not (self._take_automatic_step(end) or self._take_chosen_step(end)):
                world.choose("wait", detail="due", at=end)
                return

    def _keep_quiet(self) -> None:
        """Make no request for long enough that sessions and tombstones expire.

        Where timers may be late, most of that time is skipped: a periodic timer fires once, not thousands of times.
        """
        with self.extra_steps():
            if "clock_jump" not in self.faults:
                self._wait(_QUIET_PERIOD)
                return
            for _ in range(_QUIET_PARTS):
                self._skip(_QUIET_PERIOD / _QUIET_PARTS)
                self._wait(_SETTLING)

    def _skip(self, latencies: float) -> None:
        """Let time pass while no timer fires, unless messages that cannot be late use up the run's steps."""
        world = self.world
        end = world.time + latencies * self.network.latency
        while world.advance_inevitably(end):
            if self.done:
                return
        self._has_skipped |= world.choose("wait", detail="due", at=end)

    # -- Requests

    def _request(self, name: str) -> bool:
        return self.network.workload is not None and not self.done and self.request(name)

    def _serve(self, requesters: Sequence[str]) -> None:
        """Make a request through each of these, one after another."""
        for name in self.rng.sample(requesters, len(requesters)):
            if self._request(name):
                self._wait_for(name)

    def _wait_for(self, name: str) -> None:
        if self.clients:
            self._wait(_PATIENCE, until=lambda: name not in self.world.pending)
        else:
            self._wait(1)

    def _interrupt_request(self) -> None:
        """Make a request, and take only its first steps."""
        world = self.world
        name = self.rng.choice(self.clients) if self.clients else self._busiest(self.members)
        self._request(name)
        if self.clients and self.chance(_BEFORE_REPLY):
            self._wait(_PATIENCE, until=lambda: any(one.target == name for one in world.sent))
        else:
            last = len(world.steps) + self.rng.randrange(_INTERRUPTED_AFTER)
            self._wait(_PATIENCE, until=lambda: len(world.steps) >= last)

    def _burst(self, requesters: Sequence[str]) -> None:
        """Make many requests, for as long as they are answered."""
        if not requesters:
            return
        if not self.clients:
            requesters = [self._busiest(requesters)]
        with self.extra_steps():
            for _ in range(self.rng.choice(BURSTS)):
                idle = list(filter(self.world.is_idle, requesters))
                if not idle or not self._request(idle[0]):
                    return
                self._wait_for(idle[0])

    # -- Outages

    def _recent(self) -> list[Message]:
        return list(islice(reversed(self.world.messages.values()), _RECENT))

    def _busiest(self, members: Sequence[str]) -> str:
        """Return the member that has lately sent the most."""
        sent = Counter(message.source for message in self._recent())
        return max(self.rng.sample(members, len(members)), key=sent.__getitem__)

    def _choose_apart(self) -> list[str]:
        """Draw one side of an outage. It favours a member that is busy, or that has last dealt with a client."""
        rng = self.rng
        if self.clients and self.chance(_ONLY_A_CLIENT):
            return [rng.choice(list(self.world.pending) or self.clients)]

        serving = [one.target for one in self._recent() if one.source in self.clients]
        serving = [name for name in serving if name in self.members]
        first = rng.choice([rng.choice(self.members), self._busiest(self.members), *serving[:2]])
        others = [name for name in self.members if name != first]
        more = max(0, self.minority - 1) if self.chance(_WHOLE_MINORITY) else 0
        # A waiting client that is cut off with them retries only after the others have moved on.
        clients = sorted(rng.sample(self.clients, len(self.clients)), key=self.world.is_idle)
        return [first, *rng.sample(others, more), *clients[: len(clients) // 2]]

    def _separate(self, apart: list[str]) -> None:
        """Begin an outage with one of the faults that this run has, if any."""
        world = self.world
        rest = [name for name in world.members if name not in apart]
        members = [name for name in apart if name in self.members]
        causes = [
            one for one in _CAUSES if one in self.faults and (members or one not in ("restart", "kill"))
        ]
        if self.done or not causes:
            return
        match self.rng.choice(causes):
            case "partition" if rest:
                world.choose("partition", detail=(tuple(apart), tuple(rest)))
            case "delay_message":
                outwards = {(inside, outside) for inside in apart for outside in rest}
                inwards = {(outside, inside) for inside, outside in outwards}
                is_one_way = self.chance(_ONE_WAY)
                self._slow_links = self.rng.choice((outwards, inwards)) if is_one_way else outwards | inwards
                self._hold_in_flight()
            case "restart":
                for name in members:
                    world.choose("kill", name)
            case "kill":
                for name in members:
                    if self.may_kill():
                        world.choose("kill", name)

    def _hold_in_flight(self) -> None:
        """Cancel the deliveries that are planned on slow links."""
        in_flight = sorted(self.world.in_flight, key=_ID)
        self._held = [one for one in in_flight if (one.source, one.target) in self._slow_links]
        ids = {one.id for one in self._held}
        self._agenda = [planned for planned in self._agenda if planned[-1] not in ids]  # by the step's detail
        heapify(self._agenda)

    def _reunite(self, apart: list[str]) -> None:
        """End the outage."""
        world = self.world
        if self.done:
            return
        if world.groups:
            world.choose("heal")
        for name in apart:
            if "restart" in self.faults and name in self.members and world.instance_of(name) is None:
                world.choose("restart", name)
        held = self._held
        self._held = []
        self._slow_links = set()
        self.sent(held)

    def _echo(self) -> None:
        """Deliver some different messages again, from any time in the run."""
        if not self.faults >= {"duplicate_message", "delay_message"}:
            return
        if self.chance(_LATE_ECHO):
            self._wait(_SETTLING)
            self._keep_quiet()
        delivered = sorted((one for one in self.world.messages.values() if one.deliveries), key=_ID)
        distinct = list({(one.target, one.payload.data): one for one in delivered}.values())
        for message in self.rng.sample(distinct, min(len(distinct), _ECHOES)):
            self._plan_delivery(message)
