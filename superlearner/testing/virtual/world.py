"""What the simulated processes of one hosted cluster share: time, the network, and the links that faults may break."""

from __future__ import annotations

import atexit
import time
from typing import TextIO

from superlearner.cluster.wire.link_faults import Endpoint
from superlearner.core.link_faults import SCHEDULER
from superlearner.testing.network import Network
from superlearner.testing.virtual.event_loop import HostedLoop
from superlearner.testing.virtual_time import Clock, SimulatedProcess, VirtualTime


class World:
    """The world of one hosted cluster, until `end`.

    Parameters
    ----------
    seed
        The seed of the network's delays.
    """

    def __init__(self, seed: int) -> None:
        self.time = VirtualTime()
        self.network = Network(self.time, seed)
        self.network.doubling = 0.0  # only the faults that are asked for
        #: The links between the processes. The control plane sets their faults.
        self.cable = Endpoint(SCHEDULER)
        #: Unix time at the start.
        self.began = time.time()
        #: The loops of all processes that live.
        self._loops: dict[HostedLoop, None] = {}
        #: Whether `end` was called.
        self.ended = False
        _worlds[self] = None

    def start_process(self, name: str, output: TextIO | None = None, pid: int | None = None) -> HostedLoop:
        """Start a process; return its event loop. `output` and `pid` are as for `HostedLoop`."""
        process = SimulatedProcess(self.time, name, Clock())
        loop = HostedLoop(process, self.began, output, pid)
        self._loops[loop] = None
        process.on_death.append(lambda: self._loops.pop(loop))
        return loop

    def end(self) -> None:
        """Kill all processes; idempotent."""
        self.ended = True
        _worlds.pop(self, None)
        while self._loops:
            next(reversed(self._loops)).process.die()


#: The worlds that have not ended. A program may leave them to its end, as it may leave a cluster.
_worlds: dict[World, None] = {}


@atexit.register
def _end_all() -> None:
    for world in list(_worlds):
        world.end()
