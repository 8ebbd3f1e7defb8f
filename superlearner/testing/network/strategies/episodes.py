"""A random run as a series of episodes, which skips the steady heartbeats between two faults.

An episode begins with one stimulus, such as a timer or a request, and delivers its consequences to a random audience.
All other messages stay in flight, and all other timers are late. Consensus protocols break at the edges between such
rounds (Drăgoi et al., *Testing Consensus Implementations Using Communication Closure*, 2020).

The one guess about a protocol is that a member which answers a message with a broadcast is in charge: the *hub*. A
wrong guess makes the search less efficient, and never changes a verdict.
"""

from collections.abc import Iterable
from itertools import chain, pairwise
from math import inf
from typing import NamedTuple

from superlearner.testing.network.simulation.message import Message
from superlearner.testing.network.simulation.world import World
from superlearner.testing.network.strategies.scheduler import BURSTS, ChangeRates, Scheduler


class _Sizes(NamedTuple):
    """The weights of the possible sizes of an audience."""

    nobody: float
    minority: float
    bare_majority: float
    everybody: float


#: Mostly a bare majority.
QUORUM = _Sizes(0.3, 0.7, 8, 1)

# -- What each run draws once; see `superlearner.testing.network.strategies.scheduler`

#: The probability that a broadcast gets a new audience, and the sizes of such audiences: mostly less than a majority.
_CHURN = (0.4, 0.8)
_CHURN_SIZES = (_Sizes(3, 3, 4, 0), _Sizes(5, 2, 2, 0), _Sizes(2, 5, 2, 0.5))
#: The probability that a message arrives twice.
_DUPLICATION = (0, 0, 0, 0, 0.2)
#: On ordered links, the probability that a message which misses its audience breaks its connection, instead of holding
#: back all later ones.
_BREAKAGE = (0.3, 0.9, 1)
#: The probability that a challenger has seen the previous challenger's message.
_INFORMED = (0.3, 0.95, 0.95)
#: Without a workload, the probability that a challenger first gets the replies to one of its earlier attempts.
_LATE_REPLIES = (0, 0.7)
#: The probability that two challengers race.
_RACING = (0, 0.4, 0.9)
_RACING_WITH_WORKLOAD = (0, 0, 0.5)
#: The possible numbers of requests in one episode.
_REQUESTS = ((1,), (1, 2), (1, 3))
#: The probability that an episode of requests is the run's one burst, and the sizes of its audience.
_BURST = (0, 0, 0, 0.5)
_BURST_SIZES = _Sizes(2, 1, 3, 0)
#: The number of members whose timers fire first. With few of them, the same member is often in charge again.
_RIVALS = (2, 3)
#: The weights of the stimuli.
_REQUEST_WEIGHT = (2, 4)
_HEARTBEAT_WEIGHT = (1, 2)
_CHALLENGE_WEIGHT = (2, 4)
_RESUME_WEIGHT = (0, 0, 1.5)
_ECHO_WEIGHT = (0, 0, 2)

# -- Probabilities within a run

#: Without a hub, the next episode is a challenge.
_CHALLENGE_WITHOUT_HUB = 0.8
#: A new hub gets replies from its last time in charge; its first episode is a request.
_STALE_REPLIES = 0.7
_REQUEST_TO_NEW_HUB = 0.6
#: Heartbeats reach an audience of the run's small sizes.
_WEAK_HEARTBEATS = 0.3
#: An audience consists of those that have gone longest without a message.
NEGLECTED = 0.6
#: In a race: it has a polling round; it has power failures; one of those hits a given write; the voters restart.
_RACE_POLLS = 0.3
_RACE_WITH_POWER_FAILURES = 0.3
_RACE_POWER_FAILURE = 0.7
_RACE_RESTARTS = 0.6
#: Old messages go to the hub; for another member, they are all those of one step.
_ECHO_TO_HUB = 0.7
_ECHO_WHOLE_STEP = 0.5
#: The senders stay in the audience, and so get their replies.
_HEARS_REPLIES = 0.93

# -- Amounts

#: How many old messages arrive together.
_ECHOES = 6
#: Without a workload, a protocol has finished after this many timer steps in a row without an effect.
_MOST_IDLE_TIMERS = 20
#: The possible numbers of heartbeats in a row, and of restarts in a row.
_HEARTBEATS = (1, 5)
_RESTARTS = (1, 1, 2)
#: In latencies: the possible pauses before a timer, and the time of a delivery.
_TIMER_GAPS = (0, 30)
_DELIVERY_TIME = 0.1
#: The rate of the exponential distribution of how far back in the backlog a resumed message is.
_RESUME_RATE = 0.2
#: The end of the queue from which an episode delivers; None for anywhere.
_BREADTH_FIRST = 0
_DEPTH_FIRST = -1
_ORDERS = (_BREADTH_FIRST, _DEPTH_FIRST, None)


class Episodes(Scheduler):
    """Plays a network on which any message and any timer may be late."""

    def __init__(self, world: World, rates: ChangeRates, faults: frozenset[str]) -> None:
        super().__init__(world, rates, faults)
        rng = self.rng
        has_workload = self.network.workload is not None
        self.churn = rng.choice(_CHURN)
        self._duplication = self.pick("duplicate_message", _DUPLICATION)
        self._informed = rng.choice(_INFORMED)
        self._late_replies = 0 if has_workload else rng.choice(_LATE_REPLIES)
        self._racing = rng.choice(_RACING_WITH_WORKLOAD if has_workload else _RACING)
        self._sizes = rng.choice(_CHURN_SIZES)
        self._requests = rng.choice(_REQUESTS)
        self._burst_chance = rng.choice(_BURST)
        request_weight = rng.choice(_REQUEST_WEIGHT)
        #: The methods that begin an episode, with their weights.
        self.stimuli = {
            self.make_requests: request_weight if has_workload else 0,
            self._heartbeats: rng.choice(_HEARTBEAT_WEIGHT),
            self._challenge: rng.choice(_CHALLENGE_WEIGHT),
            self._resume: rng.choice(_RESUME_WEIGHT),
            self._echo: rng.choice(_ECHO_WEIGHT),
        }
        self._rivals = rng.sample(self.members, min(len(self.members), rng.choice(_RIVALS)))
        self._breakage = self.pick("lose_message", _BREAKAGE) if self.network.ordered else 0

        self._hub: str | None = None
        self._hub_is_new = False
        #: The latest hub, and where its messages begin in `_addressed`; for earlier hubs, also where they end.
        self._tenure: tuple[str, int] | None = None
        self._tenures: dict[str, tuple[int, int]] = {}
        #: Those that have failed to take over from the hub, and the last message of a challenger to each member.
        self._failed: set[str] = set()
        self._challenges: dict[str, Message] = {}

        #: For each challenger, where the responses to each of its attempts begin in `_addressed`.
        self._attempts: dict[str, list[int]] = {name: [] for name in world.members}
        #: How many timer steps in a row have had no effect.
        self._idle_timers = 0

        #: Those to which messages are delivered now; the others' go to the backlog.
        self.audience: set[str] = set()
        #: Whether the next broadcast stays in flight.
        self.holding = False
        #: The step in which each member last received a message.
        self._served = dict.fromkeys(world.members, 0)
        #: What this episode has yet to deliver, what earlier ones left in flight, and what each member was ever sent.
        self._queue: list[Message] = []
        self._backlog: list[Message] = []
        self._addressed: dict[str, list[Message]] = {name: [] for name in world.members}

    def sent(self, messages: list[Message]) -> None:
        """Queue messages for this episode."""
        self.rng.shuffle(messages)
        self._queue += messages
        for message in messages:
            self._addressed[message.target].append(message)

    def proceed(self) -> bool:
        """Play one episode."""
        if self._queue:  # from `init`
            self.gather(self._sizes, self._queue[0].source)
            self.deliver()

        hub_is_new = self._hub_is_new
        self._hub_is_new = False
        if hub_is_new and self._hub in self._tenures and self.chance(_STALE_REPLIES):
            self._deliver_stale_replies(self._hub)

        if (
            self._hub is None
            and self.chance(_CHALLENGE_WITHOUT_HUB)
            and any(map(self._has_timer, self.members))
        ):
            self._challenge()
        elif hub_is_new and self.network.workload is not None and self.chance(_REQUEST_TO_NEW_HUB):
            self.make_requests()
        else:
            [stimulus] = self.rng.choices(list(self.stimuli), list(self.stimuli.values()))
            stimulus()
        return self.network.workload is not None or self._idle_timers < _MOST_IDLE_TIMERS

    def _deliver_stale_replies(self, hub: str) -> None:
        """Deliver the last distinct messages that the hub was sent during its previous time in charge."""
        begin, end = self._tenures[hub]
        distinct = {message.payload.data: message for message in self._addressed[hub][begin:end]}
        self.audience = {hub}
        self.deliver(list(distinct.values())[-_ECHOES:])

    # -- Stimuli

    def make_requests(self) -> None:
        """Cast a few requests to the hub."""
        rng = self.rng
        name = self._hub or rng.choice(self.members)
        if self.chance(self._burst_chance):
            self._burst(name)
            return
        if self.chance(self.churn):
            self.gather(self._sizes, name)
        for _ in range(rng.choice(self._requests)):
            if not self.request(name) or not self.after_step(name):
                break
        self.audience.add(name)
        self.deliver()

    def _burst(self, name: str) -> None:
        """Cast many requests to a member while its audience stays the same, so that the others fall far behind."""
        self._burst_chance = 0
        self.gather(_BURST_SIZES, name)
        audience = self.audience
        usual_churn = self.churn
        self.churn = 0
        with self.extra_steps():
            for _ in range(self.rng.choice(BURSTS)):
                if self.done or not self.request(name, self.world.time + self.network.latency):
                    break
                self.after_step(name)
                self.audience = set(audience)
                self.deliver()
        self.churn = usual_churn

    def _heartbeats(self) -> None:
        """Fire the hub's timer repeatedly, for as long as that changes its state."""
        name = self._hub
        if name is None:
            return
        self.gather(self._sizes if self.chance(_WEAK_HEARTBEATS) else QUORUM, name)
        self.has_changed(name)  # only later changes count
        for _ in range(self.rng.choice(_HEARTBEATS)):
            self.time_out(name)
            if not self.has_changed(name):
                return

    def _challenge(self) -> None:
        """Fire the timer of a member other than the hub, preferably one that has not just failed to take over."""
        able = [name for name in self.members if name != self._hub and self._has_timer(name)]
        if not able:
            return
        if len(able) > 1 and self.chance(self._racing):
            self._race(self.rng.sample(able, 2))
            return

        fresh = [name for name in able if name not in self._failed]
        fresh_rivals = [name for name in fresh if name in self._rivals]
        name = self.rng.choice(fresh_rivals or fresh or able)
        self._inform(name)

        # It gets two attempts, the second with an ordinary audience.
        for neglected in (self.chance(NEGLECTED), False):
            served = dict(self._served)
            self.gather(QUORUM, name, neglected=neglected)
            self.time_out(name, challenges=True)
            if self._hub == name:
                return
            self._served = served

        if len(self._failed) > self.minority:
            self._failed.clear()
        self._failed.add(name)

    def _race(self, rivals: list[str]) -> None:
        """Let two members time out together, and their broadcasts reach two majorities in turn."""
        world = self.world
        first, second = rivals
        # A protocol may poll its members before the round that counts.
        self.holding = self.chance(_RACE_POLLS)
        for name in rivals:
            self._inform(name)
        broadcasts = {}
        for name in rivals:
            self.audience = {name}
            if self.holding:
                self.gather(QUORUM, name)
            self.time_out(name, challenges=True)
            broadcasts[name] = self.take_backlog(name)
        self.holding = False

        # The voters of the first rival may lose their votes, during the write or after it.
        began = len(world.steps)
        usual = world.power_fails
        if "restart" in self.faults and self.chance(_RACE_WITH_POWER_FAILURES):
            world.power_fails = lambda: world.steps[-1].member != first and self.chance(_RACE_POWER_FAILURE)
        self.gather(QUORUM, first, without=second)
        self.deliver(broadcasts[first])
        world.power_fails = usual
        if "restart" in self.faults and self.chance(_RACE_RESTARTS):
            voters = [name for name in self.members if self._served[name] > began]
            for name in voters:
                self._restart(name)

        self.gather(QUORUM, second, neglected=self.chance(NEGLECTED))
        self.deliver(broadcasts[second])

    def _resume(self) -> None:
        """Deliver what a recent step has left in flight."""
        backlog = self._backlog
        if not backlog:
            return
        age = min(int(self.rng.expovariate(_RESUME_RATE)), len(backlog) - 1)
        late = backlog[-1 - age]
        self._backlog = [one for one in backlog if one.sent_in != late.sent_in]
        self.gather(QUORUM, late.source, late.target)
        self.deliver([one for one in backlog if one.sent_in == late.sent_in])

    def _echo(self) -> None:
        """Deliver old messages, which may have arrived before: some to one member, or all that one step has sent."""
        rng = self.rng
        name = self._hub if self._hub and self.chance(_ECHO_TO_HUB) else rng.choice(list(self._addressed))
        old = self._addressed[name]
        if old and name != self._hub and self.chance(_ECHO_WHOLE_STEP):
            step = rng.choice(old).sent_in
            everything = chain.from_iterable(self._addressed.values())
            self.audience = set(self.members)
            self.deliver([one for one in everything if one.sent_in == step])
        else:
            self.audience = {name}
            self.deliver(rng.sample(old, min(len(old), _ECHOES)))

    # -- The parts of an episode

    def _has_timer(self, name: str) -> bool:
        return self.world.next_timer_of(name) < inf

    def _inform(self, name: str) -> None:
        """Deliver the last challenger's message, without which a member may be too far behind to get a response."""
        if self.chance(self._informed) and name in self._challenges:
            news = self._challenges.pop(name)
            self.audience = {name}
            self.deliver([] if news.deliveries else [news])

    def time_out(self, name: str, *, challenges: bool = False) -> None:
        """Fire a member's timers until it sends something."""
        world = self.world
        gap = self.rng.choice(_TIMER_GAPS) * self.network.latency
        if not self.done and world.choose("timer", name, "message", world.time + gap):
            self._idle_timers = 0 if world.had_effect else self._idle_timers + 1
            if challenges:
                self._challenges |= {message.target: message for message in world.sent}
            self.after_step(name)
            if challenges:
                self._begin_attempt(name)
            self.deliver()

    def _begin_attempt(self, name: str) -> None:
        """Perhaps deliver the responses to one of a challenger's earlier attempts, before any to its new one."""
        addressed = self._addressed[name]
        attempts = self._attempts[name]
        attempts.append(len(addressed))
        answered = [(begin, end) for begin, end in pairwise(attempts) if begin < end]
        if answered and self._late_replies and self.chance(self._late_replies):
            begin, end = self.rng.choice(answered)
            self._deliver_now(addressed[begin:end][:_ECHOES])

    def take_backlog(self, source: str) -> list[Message]:
        """Remove from the backlog what a member has sent last."""
        own = [message for message in self._backlog if message.source == source]
        last = max((message.sent_in for message in own), default=None)
        self._backlog = [message for message in self._backlog if message.sent_in != last]
        return [message for message in own if message.sent_in == last]

    def gather(self, sizes: _Sizes, *present: str, neglected: bool = False, without: str = "") -> None:
        """Draw an audience that includes `present`, and includes `without` only if it must.

        If `neglected`, it prefers those that have gone longest without a message.
        """
        [size] = self.rng.choices((0, self.minority, self.majority, len(self.members)), sizes)
        others = [name for name in self.members if name not in present]
        self.rng.shuffle(others)
        if neglected:
            others.sort(key=lambda name: self._served[name])
        others.sort(key=lambda name: name == without)

        members_present = len(self.members) - len(others)
        missing = max(0, size - members_present)
        self.audience = {*present, *others[:missing]}

    def deliver(self, messages: Iterable[Message] = ()) -> None:
        """Add messages to the queue, and deliver it breadth first as a real network would, depth first, or randomly."""
        world = self.world
        rng = self.rng
        queue = self._queue
        queue.extend(messages)
        order = rng.choice(_ORDERS)
        hears_replies = self.chance(_HEARS_REPLIES)
        delay = _DELIVERY_TIME * self.network.latency

        while queue and not self.done:
            message = queue.pop(rng.randrange(len(queue)) if order is None else order)
            name = message.target
            if name not in self.audience or world.instance_of(name) is None:
                self._leave_behind(message)
                continue
            if ahead := world.ahead_of(message):
                queue.append(message)
                message = ahead[0]
            if world.choose("deliver", name, message.id, world.time + delay):
                self._served[name] = len(world.steps)
                if self.chance(self._duplication):
                    queue.append(message)
                if self.is_broadcast():
                    self._broadcast_by(name)
                if not hears_replies:
                    self.audience.discard(message.source)
                self.after_step(name)

    def _leave_behind(self, message: Message) -> None:
        """Keep a message for a later episode, or break its connection."""
        self._backlog.append(message)
        if self._breakage and not self.holding and self.chance(self._breakage):
            self.world.choose("drop", detail=message.id)

    def _broadcast_by(self, name: str) -> None:
        """Make a member that has answered a message with a broadcast the hub, and decide whom that reaches."""
        if name not in self.clients:
            self._begin_tenure(name)
        if self.holding:
            self.audience = {name}
        elif self.chance(self.churn):
            self.gather(self._sizes, name)

    def _begin_tenure(self, name: str) -> None:
        if self._tenure is not None:
            previous, began = self._tenure
            if previous != name:
                self._tenures[previous] = began, len(self._addressed[previous])
        self._tenure = name, len(self._addressed[name])
        self._hub = name
        self._hub_is_new = True
        self._failed.clear()

    def after_step(self, name: str) -> bool:
        """Queue what a member has sent, and perhaps crash it; return whether the step had an effect."""
        world = self.world
        step = world.steps[-1]
        had_effect = world.had_effect
        sent = self.new_messages()
        self.sent(sent)

        if step.kind == "request" and not had_effect and not self.has_changed(name):
            self._hub = None  # it has ignored the request, so it is not in charge
        elif step.failing_write or (had_effect and self.crashes(name)):
            if self.lets_last_words_arrive():
                self._deliver_now(sent)
            if self.stays_down():
                world.choose("kill", name)
            elif "restart" in self.faults:
                self._restart(name)
            if name == self._hub:
                self._hub = None
        return had_effect

    def _deliver_now(self, messages: list[Message]) -> None:
        """Deliver messages, each after those ahead of it, and only queue the responses."""
        for message in messages:
            for one in (*self.world.ahead_of(message), message):
                if self.world.choose("deliver", one.target, one.id):
                    self.sent(self.new_messages())

    def _restart(self, name: str) -> None:
        for _ in range(self.rng.choice(_RESTARTS)):
            if self.world.choose("restart", name):
                self.sent(self.new_messages())
