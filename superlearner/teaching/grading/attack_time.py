"""Time during an attack: the clock that it sees in a simulation, and the progress that the learner sees."""

import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from time import monotonic as wall_clock
from typing import Any

from superlearner._util.cpython_compat.event_loops import running_loop
from superlearner.cluster.client.connection.observer import Observer, current_observer, observed_by
from superlearner.teaching.grading.attack_moves import Referee
from superlearner.teaching.grading.recorder import cluster_time
from superlearner.testing.exploration.progress import ProgressLine
from superlearner.testing.virtual.environment import SimulatedEnvironment, entered, stand_in
from superlearner.testing.virtual.host_loop import FREE_READINGS

#: Virtual seconds that pass when an attack keeps reading the clock, so that a busy-wait ends.
_POLL_TIME = 0.01


@contextmanager
def simulated_time(cluster: Any, referee: Referee, attack: Any) -> Iterator[None]:
    """Make `time` follow a simulated cluster during the block, and `random` always draw the same numbers."""
    began = cluster_time(cluster) - cluster.clock()
    with (
        entered(SimulatedEnvironment(sys.stdout, _Clock(cluster, referee), began, "attack")),
        ExitStack() as undo,
    ):
        namespace = getattr(attack, "__globals__", {})
        for name, value in list(namespace.items()):
            if stand_in(value) is not value:  # as after `from time import sleep`
                undo.callback(namespace.update, {name: value})
                namespace[name] = stand_in(value)
        yield


class _Clock:
    def __init__(self, cluster: Any, referee: Referee) -> None:
        self._cluster = cluster
        self._referee = referee
        self._outer = running_loop()
        self._read_at = 0.0
        self._readings = 0

    def read(self) -> float:
        self._readings = self._readings + 1 if self._read_at == self._cluster.clock() else 0
        if self._readings > FREE_READINGS and running_loop() is self._outer:
            self._readings = 0
            self.block(_POLL_TIME)
        self._read_at = float(self._cluster.clock())
        return self._read_at

    def block(self, seconds: float) -> None:
        self._referee.sleep(seconds)


@contextmanager
def showing_progress(system: str, referee: Referee) -> Iterator[None]:
    """Show an attack's latest move and its duration, whenever the block waits for a cluster."""
    began = wall_clock()
    with closing(ProgressLine()) as line:

        def update() -> None:
            moves = referee.moves
            doing = f"move {len(moves)} ({moves[-1]})" if moves else "starting"
            if referee.is_over:
                doing = "recovering"
            line.update(f"Attacking {system}: {doing}, {wall_clock() - began:.0f} s")

        with observed_by(_Waiting(update)):
            yield


class _Waiting(Observer):
    def __init__(self, update: Callable[[], None]) -> None:
        self._update = update
        self._outer = current_observer.get()

    def waiting(self) -> None:
        self._update()
        if self._outer is not None:
            self._outer.waiting()
