"""A random run as a series of episodes, which skips the steady heartbeats between two faults.

An episode begins with one stimulus, such as a timer or a request, and delivers its consequences to a random audience.
All other messages stay in flight, and all other timers are late. Consensus protocols break at the edges between such
rounds (Drăgoi et al., *Testing Consensus Implementations Using Communication Closure*, 2020).
"""

from __future__ import annotations

from superlearner.testing.network.scheduler import Habits, Scheduler
from superlearner.testing.network.world import Message, World

#: The faults without which episodes are impossible.
NEEDED = frozenset({"delay_message", "clock_jump"})
#: How many old messages arrive together, and how often one member's timer fires in a row.
_ECHOES, _REPEATS = 6, 5
#: Weights of the sizes of an audience: nobody, a minority, a bare majority, and everybody.
_Sizes = tuple[float, float, float, float]
_QUORUM: _Sizes = (0.3, 0.7, 8, 1)


class Episodes(Scheduler):
    """Plays a network on which any message and any timer may be late."""

    def __init__(self, world: World, habits: Habits, faults: frozenset[str]) -> None:
        super().__init__(world, habits, faults)
        rng = self.rng
        #: The probabilities that a broadcast gets a new audience, and that a message arrives twice.
        self._churn = rng.choice((0.4, 0.8))
        self._duplication = self.pick("duplicate_message", 0, 0, 0, 0, 0.2)
        #: The probability that a challenger first receives the message of the challenger before it.
        self._informed = rng.choice((0.3, 0.95, 0.95))
        self._bursts = rng.choice(((1,), (1, 2), (1, 3)))
        #: The weights of the stimuli.
        self._weights = {
            "request": rng.choice((2, 4)) * (self.network.workload is not None),
            "heartbeat": rng.choice((1, 2)),
            "timeout": rng.choice((2, 4)),
            "resume": rng.choice((0, 0, 1.5)),
            "echo": rng.choice((0, 0, 2)),
        }
        self._sizes: _Sizes = rng.choice(((3, 3, 4, 0), (5, 2, 2, 0), (2, 5, 2, 0.5)))
        #: Those whose timers fire first. With few of them, the same member is often in charge again.
        self._rivals = rng.sample(self.members, min(len(self.members), rng.choice((2, 3))))
        #: The member that has last answered a message with a broadcast, and so is probably in charge.
        self._hub: str | None = None
        self._is_new = False
        #: Those that have failed to take over from it, and the last message of a challenger to each member.
        self._failed: set[str] = set()
        self._challenges: dict[str, Message] = {}
        self._audience: set[str] = set()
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
        rng, waiting = self.rng, list(self.world.pending)
        if self._queue:  # from `init`
            self._gather(self._sizes, self._queue[0].source)
            self._deliver_queue()
        stimulus = rng.choices(list(self._weights), list(self._weights.values()))[0]
        if self._hub is None and not self.clients and rng.random() < 0.8:
            stimulus = "timeout"
        elif self._is_new and self._weights["request"] and rng.random() < 0.6:
            stimulus = "request"
        self._is_new = False
        match stimulus:
            case "request":
                self._make_requests()
            case "heartbeat" if waiting or self._hub:
                self._repeat(rng.choice(waiting or [str(self._hub)]))
            case "timeout" if waiting:
                self._gather(_QUORUM, name := rng.choice(waiting))
                self._time_out(name)
            case "timeout":
                self._challenge()
            case "resume" if self._backlog:
                late = self._backlog[-1 - min(int(rng.expovariate(0.2)), len(self._backlog) - 1)]
                self._queue += [one for one in self._backlog if one.id[0] == late.id[0]]
                self._backlog = [one for one in self._backlog if one.id[0] != late.id[0]]
                self._gather(_QUORUM, late.source, late.target)
                self._deliver_queue()
            case "echo":
                self._echo(self._hub if self._hub and rng.random() < 0.7 else rng.choice(list(self._addressed)))
        return True

    def _make_requests(self) -> None:
        rng = self.rng
        idle = [name for name in self.clients if name not in self.world.pending]
        name = rng.choice(idle or self.clients or ([self._hub] if self._hub else self.members))
        if self.clients or rng.random() < self._churn:
            self._gather(_QUORUM if self.clients else self._sizes, name)
        for _ in range(1 if self.clients else self.rng.choice(self._bursts)):
            if not self.request(name) or not self._after_step(name):
                break
        self._audience.add(name)
        self._deliver_queue()

    def _challenge(self) -> None:
        """Fire the timer of a member that is not in charge, and pass over one that has just failed to take over."""
        rng = self.rng
        passed_over = {self._hub, *self._failed}
        among = [one for one in self._rivals if one not in passed_over]
        name = rng.choice(among or [one for one in self.members if one not in passed_over] or self.members)
        if rng.random() < self._informed and (news := self._challenges.pop(name, None)) in self._backlog:
            self._backlog.remove(news)  # otherwise it may be too far behind to get a response
            self._audience, self._queue[:] = {name}, [news]
            self._deliver_queue()
        neglected = rng.random() < 0.6
        for _ in range(2):
            served = dict(self._served)
            self._gather(_QUORUM, name, neglected=neglected)
            self._time_out(name, challenges=True)
            if self._hub == name:
                return
            self._served, neglected = served, False
        self._failed = {name} if len(self._failed) > self.minority else {name, *self._failed}

    def _repeat(self, name: str) -> None:
        """Fire a member's timer again and again, for as long as that gets it anywhere."""
        self._gather(self._sizes if self.rng.random() < 0.3 else _QUORUM, name)
        self.has_changed(name)
        for _ in range(self.rng.choice((1, _REPEATS))):
            self._time_out(name)
            if not self.has_changed(name):
                return

    def _time_out(self, name: str, *, challenges: bool = False) -> None:
        """Fire a member's timers until it sends something."""
        world, gap = self.world, self.rng.choice((0, 30)) * self.network.latency
        if not self.done and world.choose("timer", name, "message", world.time + gap):
            if challenges:
                self._challenges |= {message.target: message for message in world.sent}
            self._after_step(name)
            self._deliver_queue()

    def _echo(self, name: str) -> None:
        """Deliver some old messages to a member, which may have received them before."""
        self._audience = {name}
        old = self._addressed[name]
        self._queue += self.rng.sample(old, min(len(old), _ECHOES))
        self._deliver_queue()

    def _gather(self, sizes: _Sizes, *present: str, neglected: bool = False) -> None:
        """Draw an audience; if `neglected`, of those that have gone longest without a message."""
        rng, count = self.rng, len(self.members)
        others = [name for name in self.members if name not in present]
        size = rng.choices((0, self.minority, count - self.minority, count), sizes)[0]
        rng.shuffle(others)
        if neglected:
            others.sort(key=self._served.__getitem__)
        self._audience = {*present, *others[: max(0, size - count + len(others))]}

    def _deliver_queue(self) -> None:
        """Deliver breadth first, as a real network would, or depth first, or in any order."""
        world, rng, queue = self.world, self.rng, self._queue
        order, hears_replies = rng.choice((0, -1, None)), rng.random() < 0.93
        while queue and not self.done:
            message = queue.pop(rng.randrange(len(queue)) if order is None else order)
            name = message.target
            if name not in self._audience or world.instance_of(name) is None:
                self._backlog.append(message)
            elif world.choose("deliver", name, message.id, world.time + 0.1 * self.network.latency):
                self._served[name] = len(world.steps)
                if rng.random() < self._duplication:
                    queue.append(message)
                if self.is_broadcast():
                    if name not in self.clients:
                        self._hub, self._is_new, self._failed = name, True, set()
                    if rng.random() < self._churn:
                        self._gather(self._sizes, name)
                if not hears_replies:
                    self._audience.discard(message.source)
                self._after_step(name)

    def _after_step(self, name: str) -> bool:
        """Queue what a member has sent, and perhaps crash it; return whether the step had an effect."""
        world, step = self.world, self.world.steps[-1]
        had_effect = world.had_effect
        self.sent(self.new_messages())
        if step.kind == "request" and not had_effect and not self.has_changed(name):
            self._hub = None
        elif step.failing_write or (had_effect and self.crashes(name)):
            self._hub = None if name == self._hub else self._hub
            if self.stays_down():
                world.choose("kill", name)
                return False
            for _ in range(self.rng.choice((1, 1, 1, 2)) if "restart" in self.faults else 0):
                if world.choose("restart", name):
                    self.sent(self.new_messages())
        return had_effect
