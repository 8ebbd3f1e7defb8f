"""What the simulated processes of one virtual cluster share: time, the network, and the links that faults may break."""

from __future__ import annotations

import atexit
import itertools
import re
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Protocol, TextIO

from superlearner.cluster.wire.link_faults import Endpoint
from superlearner.core.link_faults import SCHEDULER
from superlearner.errors import Unsupported
from superlearner.sandbox.protocol.calls import OutgoingMessage
from superlearner.sandbox.protocol.link import ToNode
from superlearner.testing.connections import Connections
from superlearner.testing.guard import Guard, SimulatorFailed
from superlearner.testing.virtual.environment import SimulatedEnvironment, installed
from superlearner.testing.virtual.event_loop import VirtualLoop
from superlearner.testing.virtual.host_loop import HostLoop
from superlearner.testing.virtual_time import Clock, SimulatedProcess, VirtualTime

if TYPE_CHECKING:
    from superlearner.testing.virtual.comm import VirtualComm
    from superlearner.testing.virtual.hosts import VirtualProcess
    from superlearner.testing.virtual.message_faults import MessageRule

#: Simulated pids are above Linux's maximum, so they never collide with real ones.
_FIRST_PID = 5_000_001
#: Unix time at the start of a repeatable world: midnight UTC, 1 January 2026.
_FIXED_START = 1_767_225_600.0
#: What Dask's ``get_client``, ``default_client`` and ``get_worker`` raise without a cluster: whole messages, or their
#: whole first lines, since an application's own errors may have the same words.
_NO_DASK = re.compile(
    r"No global client found and no address provided|No clients found\nStart a client"
    r"|ValueError: No (clients|worker) found$",
    re.MULTILINE,
)


class Watcher(Protocol):
    """Observes the traffic of a world."""

    def mark(self, description: str) -> object:
        """Observe a moment of a step's task."""

    def comm_wrote(self, comm: VirtualComm, message: Any) -> None:
        """Observe a message that is about to enter the network."""

    def host_wrote(self, host: HostLoop, frame: ToNode) -> None:
        """Observe a frame from a host to its node, unless it is on a call's path."""

    def host_sent(self, host: HostLoop, message: OutgoingMessage) -> int:
        """Observe a message to another sandbox; return how many copies of it are to arrive."""

    def host_ran(self, host: HostLoop) -> None:
        """Observe the end of a host's turn."""


class World:
    """The world of one virtual cluster, until `end`.

    `seed` seeds the network's delays and the random numbers in sandboxes. If `repeatable`, Unix time starts at a fixed
    date and each connection has a constant delay, so that additional traffic, such as a recording's, delays no other
    message.
    """

    def __init__(self, seed: int, *, repeatable: bool = False) -> None:
        self.seed = seed
        self.guard = Guard()
        self.time = VirtualTime()
        self.network = Connections(self.time, seed, steady=repeatable)
        self.network.doubling = 0.0  # only requested faults
        #: The links between the processes. The control plane sets their faults.
        self.cable = Endpoint(SCHEDULER)
        self.message_rules: list[MessageRule] = []
        #: Unix time at the start, plus all that was skipped.
        self.began = _FIXED_START if repeatable else time.time()
        self.pids = itertools.count(_FIRST_PID)
        #: The running hosts, by their loops.
        self.hosts: dict[HostLoop, VirtualProcess] = {}
        #: The running tasks of steps: the loop of each, and its sandbox.
        self.workers: dict[HostLoop, str] = {}
        #: The real threads that hosts have started.
        self.host_threads: dict[threading.Thread, HostLoop] = {}
        #: In a notebook: called with a sandbox and each piece of its output.
        self.on_output: Callable[[str, bytes], None] | None = None
        self.watcher: Watcher | None = None
        #: What ``cluster.chaos.explored()`` returns during an exploration.
        self.explored_block: object = None
        #: The environment of the scenario during an exploration.
        self.scenario: SimulatedEnvironment | None = None
        #: Wraps the calls of actors during an exploration.
        self.check_read_only: object = None
        #: The error message for the first unsupported operation of a host's code.
        self.unsupported: str | None = None
        #: Describes each stored call, timer and step that has failed, during an exploration.
        self.failed_calls: list[str] | None = None
        #: Whether ``breakpoint()`` starts the debugger in a host's code.
        self.can_debug = False
        #: The loops of all live processes.
        self._loops: dict[VirtualLoop, None] = {}
        self.ended = False
        _worlds[self] = None

    def start_process(self, name: str) -> VirtualLoop:
        """Start a process; return its event loop."""
        return self._keep(VirtualLoop(SimulatedProcess(self.time, name, Clock()), self.began, self.guard))

    def start_host(self, node: str, output: TextIO) -> HostLoop:
        """Start the process of a host on a node; return its event loop."""
        pid = next(self.pids)
        process = SimulatedProcess(self.time, f"{node}-{pid}", Clock())
        return self._keep(HostLoop(self, process, node, output, pid))

    def _keep[Loop: VirtualLoop](self, loop: Loop) -> Loop:
        self._loops[loop] = None
        loop.process.on_death.append(lambda: self._loops.pop(loop, None))
        return loop

    def refuse(self, message: str) -> Unsupported:
        """Record that the program needs something that cannot be simulated; return the error for it."""
        self.unsupported = self.unsupported or message
        return Unsupported(message)

    def note_error(self, text: str) -> None:
        """Look whether an error means that the code needs Dask. The error itself may reach no caller."""
        if _NO_DASK.search(text):
            self.refuse(
                "The simulation cannot run Dask tasks that are submitted to a client. In a durable actor, use "
                "sl.submit(); or test this on a real Cluster."
            )

    def unix_time(self) -> float:
        """Return Unix time."""
        return self.began + self.time.now

    def advance_date(self, seconds: float) -> None:
        """Set Unix time forward in all processes, as an administrator can."""
        self.began += seconds
        for loop in self._loops:
            loop.advance_date(seconds)
        if self.scenario is not None:
            self.scenario.began += seconds

    def end(self) -> None:
        """Kill all processes; idempotent."""
        self.ended = True
        self.watcher = None
        _worlds.pop(self, None)
        had_failed = self.guard.failure is not None
        with installed():
            while self._loops:
                loop, _ = self._loops.popitem()
                with suppress(SimulatorFailed), self.guard:  # the others must still be killed
                    loop.process.die()
        if not had_failed:
            self.guard.check()


#: The live worlds. As with a real cluster, a program may leave them open until it exits.
_worlds: dict[World, None] = {}


@atexit.register
def _end_all() -> None:
    for world in list(_worlds):
        world.end()
