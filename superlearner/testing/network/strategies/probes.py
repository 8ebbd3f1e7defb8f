"""Episodes for a network with clients: operations that stall halfway, and others that probe what they have left."""

from collections.abc import Collection

from superlearner.testing.network.simulation.world import World
from superlearner.testing.network.strategies.episodes import NEGLECTED, QUORUM, Episodes
from superlearner.testing.network.strategies.scheduler import ChangeRates

#: How many requests of the workload are drawn in search of one with a certain method.
_DRAWS = 8
#: The weights of the stimuli, from which each run draws one.
_REQUEST_WEIGHT = (1, 8)
_FINISH_WEIGHT = (1, 4)
_STALL_WEIGHT = (2, 12, 12)
#: The possible numbers of operations that stall together.
_STALLED = (1, 2)

# -- Probabilities

#: A waiting client's timers fire, so that it retries.
_RETRIES = 0.5
#: The probes call another method than the stalled operations, as reads probe writes.
_OTHER_METHOD = 0.85
#: The first probe begins before the stalled operations.
_EARLY_PROBE = 0.25
#: Two stalled operations complete after all, each with another majority.
_BOTH_COMPLETE = 0.35
#: The first of two stalled operations reaches only a minority, as the last one does.
_FIRST_REACHES_FEW = 0.2
#: The last round of the first probe is held back, and reaches a new audience.
_PROBE_STALLS = 0.3


class Probes(Episodes):
    """Plays the requests of clients, of which it knows only the method names."""

    def __init__(self, world: World, rates: ChangeRates, faults: frozenset[str]) -> None:
        super().__init__(world, rates, faults)
        if self.network.workload is not None:
            self.stimuli |= {
                self.make_requests: self.rng.choice(_REQUEST_WEIGHT),
                self._finish: self.rng.choice(_FINISH_WEIGHT),
                self._stall_and_probe: self.rng.choice(_STALL_WEIGHT),
            }

    def make_requests(self) -> None:
        """Begin an operation, or continue one if all clients are waiting."""
        if idle := self._idle():
            name = self.rng.choice(idle)
            self.gather(QUORUM, name, neglected=self.chance(NEGLECTED))
            self._begin(name)
        else:
            self._finish()

    def _idle(self) -> list[str]:
        return [name for name in self.clients if name not in self.world.pending]

    def _upcoming_method(self, ahead: int) -> object:
        """Return the method of a request that the workload has yet to make; 1 is the next."""
        return self.world.drawn(self.requests + ahead)[0]

    def _method(self, unlike: object = None) -> object:
        """Draw the name of a method; another one than `unlike`, if there is one."""
        methods = [self._upcoming_method(ahead) for ahead in range(1, _DRAWS)]
        others = [method for method in dict.fromkeys(methods) if method != unlike]
        return self.rng.choice(others or methods)

    def _begin(self, name: str, method: object = None) -> None:
        """Begin an operation. With a `method`, skip the workload's next requests for other methods."""
        if method is not None:
            for _ in range(_DRAWS):
                if self._upcoming_method(1) != method:
                    self.requests += 1
        if self.request(name):
            self.after_step(name)
            self.deliver()

    def _finish(self, name: str = "") -> None:
        """Let a waiting client reach a new audience, with the messages that it has sent or with its retries."""
        if not self.world.pending:
            return
        name = name or self.rng.choice(list(self.world.pending))
        self.gather(QUORUM, name)
        self.deliver(self.take_backlog(name))
        if self.chance(_RETRIES):
            for _ in self.members:
                if name in self.world.pending:
                    self.time_out(name)

    def _stall_and_probe(self) -> None:
        """Let the last round of one or two operations reach only some members. Then ask those, and the others."""
        for name in list(self.world.pending):
            self._finish(name)

        idle = self._idle()
        method = self._method()
        probe = self._method(unlike=method if self.chance(_OTHER_METHOD) else None)
        most_stalled = max(0, len(idle) - 1)  # one client remains for the probes
        stalled = self.rng.sample(idle, min(most_stalled, self.rng.choice(_STALLED)))
        others = [name for name in idle if name not in stalled]
        early = others[:1] if self.chance(_EARLY_PROBE) else []

        # Run the operations up to their last round.
        self.holding = True
        for name in [*early, *stalled]:
            self._choose_audience(name, self.majority)
            self._begin(name, probe if name in early else method)
        self.holding = False

        usual_churn = self.churn
        self.churn = 0.0
        complete = self.chance(_BOTH_COMPLETE if len(stalled) == 2 else 0)
        reached = self._release(stalled, complete=complete)
        unreached = set(self.members) - reached

        # The first probe asks the members that were reached, and the second the others.
        if early:
            self._choose_audience(early[0], self.majority, avoid=unreached)
            self.deliver(self.take_backlog(early[0]))
        else:
            self._probe(probe, avoid=unreached, may_stall=True)
        self._probe(probe, avoid=reached)
        self._probe(probe, avoid=reached if complete else ())
        self.churn = usual_churn

    def _release(self, stalled: list[str], *, complete: bool) -> set[str]:
        """Deliver the last rounds, each to different members if possible; return those that the last one reached."""
        reached: set[str] = set()
        for name in stalled:
            reaches_few = name == stalled[-1] or self.chance(_FIRST_REACHES_FEW)
            size = self.rng.randint(1, max(1, self.minority)) if reaches_few else len(self.members) - 1
            self._choose_audience(name, self.majority if complete else size, avoid=reached)
            reached = self.audience - {name}
            self.deliver(self.take_backlog(name))
        return reached

    def _probe(self, method: object, avoid: Collection[str], *, may_stall: bool = False) -> None:
        """Let an idle client run an operation with a majority, if there is such a client."""
        idle = self._idle()
        if not idle:
            return
        name = self.rng.choice(idle)
        self._choose_audience(name, self.majority, avoid=avoid)
        self.holding = may_stall and self.chance(_PROBE_STALLS)
        self._begin(name, method)
        self.holding = False
        if name in self.world.pending:
            self._finish(name)

    def _choose_audience(self, client: str, size: int, avoid: Collection[str] = ()) -> None:
        """Draw `size` members as a client's audience, with as few as possible of those to `avoid`."""
        members = self.rng.sample(self.members, len(self.members))
        members.sort(key=lambda name: name in avoid)
        self.audience = {client, *members[:size]}
