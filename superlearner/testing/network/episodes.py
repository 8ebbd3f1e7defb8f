"""A random run as a series of episodes, which skips the steady heartbeats between two faults.

An episode begins with one stimulus, such as a timer or a request, and delivers its consequences to a random audience.
All other messages stay in flight, and all other timers are late. Consensus protocols break at the edges between such
rounds (Drăgoi et al., *Testing Consensus Implementations Using Communication Closure*, 2020).

The one guess about a protocol is that a member which answers a message with a broadcast is in charge: the *hub*. A
wrong guess makes the search less efficient, and never changes a verdict.
"""

from __future__ import annotations

from math import inf

from superlearner.testing.network.message import Message
from superlearner.testing.network.scheduler import ChangeRates, Scheduler
from superlearner.testing.network.world import World

#: The faults without which episodes are impossible.
NEEDED = frozenset({"delay_message", "clock_jump"})
#: How many old messages arrive together, and how often one member's timer fires in a row.
_ECHOES = 6
_REPEATS = 5
#: Weights of the sizes of an audience: nobody, a minority, a bare majority, and everybody.
_Sizes = tuple[float, float, float, float]
QUORUM: _Sizes = (0.3, 0.7, 8, 1)


class Episodes(Scheduler):
    """Plays a network on which any message and any timer may be late."""

    def __init__(self, world: World, rates: ChangeRates, faults: frozenset[str]) -> None:
        super().__init__(world, rates, faults)
        rng = self.rng
        has_load = self.network.workload is not None
        #: The probabilities that a broadcast gets a new audience, that a message arrives twice, that a challenger has
        #: seen the previous challenger's message, and that two challengers race.
        self.churn = rng.choice((0.4, 0.8))
        self._duplication = self.pick("duplicate_message", 0, 0, 0, 0, 0.2)
        self._informed = rng.choice((0.3, 0.95, 0.95))
        self._racing = rng.choice((0, 0, 0.5) if has_load else (0, 0.4, 0.9))
        self._sizes: _Sizes = rng.choice(((3, 3, 4, 0), (5, 2, 2, 0), (2, 5, 2, 0.5)))
        self._bursts = rng.choice(((1,), (1, 2), (1, 3)))
        self.stimuli = {
            self.make_requests: rng.choice((2, 4)) * has_load,
            self._heartbeats: rng.choice((1, 2)),
            self._challenge: rng.choice((2, 4)),
            self._resume: rng.choice((0, 0, 1.5)),
            self._echo: rng.choice((0, 0, 2)),
        }
        #: Those whose timers fire first. With few of them, the same member is often in charge again.
        self._rivals = rng.sample(self.members, min(len(self.members), rng.choice((2, 3))))
        self._hub: str | None = None
        self._hub_is_new = False
        #: The latest hub, and where its messages begin in `_addressed`; for earlier hubs, also where they end.
        self._tenure: tuple[str, int] | None = None
        self._tenures: dict[str, tuple[int, int]] = {}
        #: Those that have failed to take over from the hub, and the last message of a challenger to each member.
        self._failed: set[str] = set()
        self._challenges: dict[str, Message] = {}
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
        rng = self.rng
        if self._queue:  # from `init`
            self.gather(self._sizes, self._queue[0].source)
            self.deliver()
        is_new = self._hub_is_new
        self._hub_is_new = False
        # Deliver replies from its last time in charge.
        if is_new and self._hub in self._tenures and rng.random() < 0.7:
            old = self._addressed[self._hub][slice(*self._tenures[self._hub])]
            self.audience = {self._hub}
            self.deliver([*{message.payload.data: message for message in old}.values()][-_ECHOES:])
        if self._hub is None and rng.random() < 0.8 and any(map(self._has_timer, self.members)):
            self._challenge()
        elif is_new and self.network.workload is not None and rng.random() < 0.6:
            self.make_requests()
        else:
            rng.choices(list(self.stimuli), list(self.stimuli.values()))[0]()
        return True

    # -- Stimuli

    def make_requests(self) -> None:
        """Cast a few requests to the hub."""
        rng = self.rng
        name = self._hub or rng.choice(self.members)
        if rng.random() < self.churn:
            self.gather(self._sizes, name)
        for _ in range(rng.choice(self._bursts)):
            if not self.request(name) or not self.after_step(name):
                break
        self.audience.add(name)
        self.deliver()

    def _heartbeats(self) -> None:
        """Fire the hub's timer again and again, for as long as that gets it anywhere."""
        if (name := self._hub) is not None:
            self.gather(self._sizes if self.rng.random() < 0.3 else QUORUM, name)
            self.has_changed(name)
            for _ in range(self.rng.choice((1, _REPEATS))):
                self.time_out(name)
                if not self.has_changed(name):
                    return

    def _challenge(self) -> None:
        """Fire the timer of a member other than the hub, and pass over one that has just failed to take over."""
        rng = self.rng
        able = [name for name in self.members if name != self._hub and self._has_timer(name)]
        if len(able) > 1 and rng.random() < self._racing:
            self._race(rng.sample(able, 2))
        elif able:
            fresh = [name for name in able if name not in self._failed]
            name = rng.choice([one for one in fresh if one in self._rivals] or fresh or able)
            self._inform(name)
            for neglected in (rng.random() < 0.6, False):
                served = dict(self._served)
                self.gather(QUORUM, name, neglected=neglected)
                self.time_out(name, challenges=True)
                if self._hub == name:
                    return
                self._served = served
            self._failed = {name} if len(self._failed) > self.minority else {name, *self._failed}

    def _race(self, rivals: list[str]) -> None:
        """Let two members time out together, and their broadcasts reach two majorities in turn."""
        world = self.world
        rng = self.rng
        first, second = rivals
        # A protocol may poll its members before the round that counts.
        self.holding = rng.random() < 0.3
        held = []
        for name in rivals:
            self._inform(name)
        for name in rivals:
            self.audience = {name}
            if self.holding:
                self.gather(QUORUM, name)
            self.time_out(name, challenges=True)
            held.append(self.take_backlog(name))
        self.holding = False
        began = len(world.steps)
        usual = world.power_fails
        if "restart" in self.faults and rng.random() < 0.3:
            world.power_fails = lambda: world.steps[-1].member != first and rng.random() < 0.7
        self.gather(QUORUM, first, without=second)
        self.deliver(held[0])
        world.power_fails = usual
        if "restart" in self.faults and rng.random() < 0.6:
            for name in [one for one in self.members if self._served[one] > began]:
                self._restart(name)
        self.gather(QUORUM, second, neglected=rng.random() < 0.6)
        self.deliver(held[1])

    def _resume(self) -> None:
        """Deliver what a recent step has left in flight."""
        if backlog := self._backlog:
            late = backlog[-1 - min(int(self.rng.expovariate(0.2)), len(backlog) - 1)]
            self._backlog = [one for one in backlog if one.id[0] != late.id[0]]
            self.gather(QUORUM, late.source, late.target)
            self.deliver([one for one in backlog if one.id[0] == late.id[0]])

    def _echo(self) -> None:
        """Deliver old messages, which may have arrived before: some to one member, or all that one step has sent."""
        rng = self.rng
        name = self._hub if self._hub and rng.random() < 0.7 else rng.choice(list(self._addressed))
        old = self._addressed[name]
        self.audience = {name}
        if old and name != self._hub and rng.random() < 0.5:
            step = rng.choice(old).id[0]
            self.audience = set(self.members)
            self.deliver([one for sent in self._addressed.values() for one in sent if one.id[0] == step])
        else:
            self.deliver(rng.sample(old, min(len(old), _ECHOES)))

    # -- The parts of an episode

    def _has_timer(self, name: str) -> bool:
        return self.world.next_timer_of(name) < inf

    def _inform(self, name: str) -> None:
        """Deliver the last challenger's message, without which a member may be too far behind to get a response."""
        if self.rng.random() < self._informed and (news := self._challenges.pop(name, None)):
            self.audience = {name}
            self.deliver([] if news.deliveries else [news])

    def time_out(self, name: str, *, challenges: bool = False) -> None:
        """Fire a member's timers until it sends something."""
        world = self.world
        gap = self.rng.choice((0, 30)) * self.network.latency
        if not self.done and world.choose("timer", name, "message", world.time + gap):
            if challenges:
                self._challenges |= {message.target: message for message in world.sent}
            self.after_step(name)
            self.deliver()

    def take_backlog(self, source: str) -> list[Message]:
        """Remove from the backlog what a member has sent last."""
        own = [message for message in self._backlog if message.source == source]
        last = max((message.id[0] for message in own), default=None)
        self._backlog = [message for message in self._backlog if message.id[0] != last]
        return [message for message in own if message.id[0] == last]

    def gather(self, sizes: _Sizes, *present: str, neglected: bool = False, without: str = "") -> None:
        """Draw an audience; if `neglected`, of those that have gone longest without a message."""
        rng = self.rng
        count = len(self.members)
        others = [name for name in self.members if name not in present]
        size = rng.choices((0, self.minority, self.majority, count), sizes)[0]
        rng.shuffle(others)
        others.sort(key=lambda name: (name == without, neglected and self._served[name]))
        self.audience = {*present, *others[: max(0, size - count + len(others))]}

    def deliver(self, messages: list[Message] | None = None) -> None:
        """Deliver the queue breadth first, as a real network would, or depth first, or in any order."""
        world = self.world
        rng = self.rng
        queue = self._queue
        queue += messages or ()
        order = rng.choice((0, -1, None))
        hears_replies = rng.random() < 0.93
        while queue and not self.done:
            message = queue.pop(rng.randrange(len(queue)) if order is None else order)
            name = message.target
            if name not in self.audience or world.instance_of(name) is None:
                self._backlog.append(message)
            elif world.choose("deliver", name, message.id, world.time + 0.1 * self.network.latency):
                self._served[name] = len(world.steps)
                if rng.random() < self._duplication:
                    queue.append(message)
                if self.is_broadcast():
                    self._broadcast_by(name)
                if not hears_replies:
                    self.audience.discard(message.source)
                self.after_step(name)

    def _broadcast_by(self, name: str) -> None:
        if name not in self.clients:
            if self._tenure is not None and (last := self._tenure[0]) != name:
                self._tenures[last] = self._tenure[1], len(self._addressed[last])
            self._tenure = name, len(self._addressed[name])
            self._hub = name
            self._hub_is_new = True
            self._failed = set()
        if self.holding:
            self.audience = {name}
        elif self.rng.random() < self.churn:
            self.gather(self._sizes, name)

    def after_step(self, name: str) -> bool:
        """Queue what a member has sent, and perhaps crash it; return whether the step had an effect."""
        world = self.world
        step = self.world.steps[-1]
        had_effect = world.had_effect
        self.sent(self.new_messages())
        if step.kind == "request" and not had_effect and not self.has_changed(name):
            self._hub = None
        elif step.failing_write or (had_effect and self.crashes(name)):
            if self.stays_down():
                world.choose("kill", name)
            elif "restart" in self.faults:
                self._restart(name)
            self._hub = None if name == self._hub else self._hub
        return had_effect

    def _restart(self, name: str) -> None:
        for _ in range(self.rng.choice((1, 1, 2))):
            if self.world.choose("restart", name):
                self.sent(self.new_messages())
