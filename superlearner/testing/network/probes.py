"""Episodes for a network with clients: operations that stall halfway, and others that probe what they have left."""

from __future__ import annotations

from superlearner.testing.network.episodes import QUORUM, Episodes
from superlearner.testing.network.scheduler import ChangeRates
from superlearner.testing.network.world import World

#: How many requests of the workload are drawn in search of one with a certain method.
_DRAWS = 8


class Probes(Episodes):
    """Plays the requests of clients, of which it knows only the method names."""

    def __init__(self, world: World, rates: ChangeRates, faults: frozenset[str]) -> None:
        super().__init__(world, rates, faults)
        if self.network.workload is not None:
            self.stimuli |= {
                self.make_requests: self.rng.choice((1, 8)),
                self._finish: self.rng.choice((1, 4)),
                self._stall_and_probe: self.rng.choice((2, 12, 12)),
            }

    def make_requests(self) -> None:
        """Begin an operation, or continue one if all clients are waiting."""
        if idle := self._idle():
            self.gather(QUORUM, name := self.rng.choice(idle), neglected=self.rng.random() < 0.6)
            self._begin(name)
        else:
            self._finish()

    def _idle(self) -> list[str]:
        return [name for name in self.clients if name not in self.world.pending]

    def _method(self, unlike: object = None) -> object:
        """Draw the name of a method; another one than `unlike`, if there is one."""
        methods = [self.world.drawn(self.requests + number)[0] for number in range(1, _DRAWS)]
        return self.rng.choice([*dict.fromkeys(one for one in methods if one != unlike)] or methods)

    def _begin(self, name: str, method: object = None) -> None:
        for _ in range(_DRAWS * (method is not None)):
            self.requests += self.world.drawn(self.requests + 1)[0] != method
        if self.request(name):
            self.after_step(name)
            self.deliver()

    def _finish(self, name: str = "") -> None:
        """Let a waiting client reach a new audience, with the messages that it has sent or with its retries."""
        if self.world.pending:
            name = name or self.rng.choice(list(self.world.pending))
            self.gather(QUORUM, name)
            self.deliver(self.take_backlog(name))
            for _ in range(len(self.members) * (self.rng.random() < 0.5)):
                if name in self.world.pending:
                    self.time_out(name)

    def _stall_and_probe(self) -> None:
        """Let the last round of one or two operations reach only some members. Then ask those, and the others."""
        rng = self.rng
        churn = self.churn
        for name in list(self.world.pending):
            self._finish(name)
        idle = self._idle()
        method = self._method()
        probe = self._method(unlike=method if rng.random() < 0.85 else None)
        stalled = rng.sample(idle, max(0, min(len(idle) - 1, rng.choice((1, 2)))))
        # The first probe may begin before them.
        early = [name for name in idle if name not in stalled][: rng.random() < 0.25]
        self.holding = True
        for name in [*early, *stalled]:
            self._choose_audience(name, self.majority)
            self._begin(name, probe if name in early else method)
        self.holding = False
        self.churn = 0.0
        reached: set[str] = set()
        completes = rng.random() < 0.35 * (len(stalled) - 1)
        for name in stalled:
            few = name == stalled[-1] or rng.random() < 0.2
            size = rng.randint(1, max(1, self.minority)) if few else len(self.members) - 1
            self._choose_audience(name, self.majority if completes else size, avoid=reached)
            reached = self.audience - {name}
            self.deliver(self.take_backlog(name))
        far = set(self.members) - reached
        for name in early:
            self._choose_audience(name, self.majority, avoid=far)
            self.deliver(self.take_backlog(name))
        for avoid in (far, reached, reached if completes else set())[len(early) :]:
            if idle := self._idle():
                self._choose_audience(name := rng.choice(idle), self.majority, avoid=avoid)
                self.holding = avoid is far and rng.random() < 0.3
                self._begin(name, probe)
                self.holding = False
                if name in self.world.pending:
                    self._finish(name)
        self.churn = churn

    def _choose_audience(self, client: str, size: int, avoid: set[str] | None = None) -> None:
        members = sorted(self.rng.sample(self.members, len(self.members)), key=(avoid or set()).__contains__)
        self.audience = {client, *members[:size]}
