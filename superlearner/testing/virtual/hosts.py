"""The simulated fork server of a node, and the hosts that it starts: the real `Host`, without an OS process."""

import asyncio
import os
from collections.abc import Callable, Mapping
from typing import Any, NoReturn

from superlearner._util.forwarding_stream import ForwardingStream
from superlearner._util.immutable import immutable
from superlearner._util.signal_numbers import SIGCONT, SIGKILL, SIGSTOP
from superlearner.sandbox.host.main import Host
from superlearner.sandbox.limits.limits import SHOW_BLOCKING, ExitStatus
from superlearner.sandbox.limits.usage import Usage
from superlearner.sandbox.spawn.forkserver import ForkServer, HostProcess
from superlearner.sandbox.spawn.output import Output
from superlearner.sandbox.spawn.shared_lease import SharedLease
from superlearner.testing.simulated_suspension import SimulatedSuspension
from superlearner.testing.virtual.event_loop import VirtualLoop
from superlearner.testing.virtual.memory_stream import StreamEnd
from superlearner.testing.virtual.message_faults import FrameFilter
from superlearner.testing.virtual.world import World
from superlearner.testing.virtual_time import SimulatedProcess

#: The nominal memory usage of a simulated host, in bytes.
HOST_MEMORY = 8 * 2**20
#: Seconds from the request for a host until it runs.
_START_TIME = 0.005


class CapturedOutput(Output):
    """What the code of one host has printed."""

    def __init__(self) -> None:
        super().__init__(-1)
        self.text = ForwardingStream(lambda text: self._keep(text.encode(errors="replace")))

    def log(self, text: str) -> None:
        """Write a message from the host itself."""
        self.text.write(text)


@immutable
class VirtualProcess(HostProcess):
    """A `HostProcess` backed by a `SimulatedProcess`."""

    process: SimulatedProcess
    captured: CapturedOutput
    end: Callable[[int], None]

    async def open_output(self) -> Output:
        """Return its output."""
        return self.captured

    def signal(self, number: int) -> None:
        """Kill, stop or continue it."""
        if not self.process.alive:
            raise ProcessLookupError
        if number == SIGSTOP:
            self.process.freeze()
        elif number == SIGCONT:
            self.process.thaw()
        elif number != SHOW_BLOCKING:  # needless here: a blocking call blocks this interpreter
            self.end(-number)

    def usage(self) -> Usage:
        """Return its nominal usage."""
        return Usage(resident=HOST_MEMORY)

    def own_memory(self) -> int:
        """Return its nominal memory usage."""
        return HOST_MEMORY

    async def disk_usage(self, most: int) -> int:
        """Return 0: it has no files of its own."""
        return 0

    def has_ended(self) -> bool:
        """Return whether it has exited."""
        return not self.process.alive

    def release(self) -> None:
        """Do nothing: it holds no descriptors."""


class VirtualForkServer(ForkServer):
    """Starts simulated hosts for the node that runs on `loop`."""

    def __init__(self, world: World, loop: VirtualLoop) -> None:
        super().__init__()
        self._world = world
        self._node = loop
        self._running: dict[int, VirtualProcess] = {}
        self._suspension: SimulatedSuspension | None = None

    def enforce(self, lease: SharedLease) -> None:
        """Suspend the hosts whenever this lease is expired."""
        super().enforce(lease)
        self._suspension = suspension = SimulatedSuspension(
            self._node.process, lease, lambda: [host.process for host in self._running.values()]
        )

        def kill_suspended() -> None:  # the others exit when they notice the node's exit
            for host in list(self._running.values()):
                if host.process in suspension.suspended:
                    host.end(-SIGKILL)

        self._node.process.on_death.append(kill_suspended)

    @property
    def hosts(self) -> frozenset[int]:
        """The pids of running hosts."""
        return frozenset(self._running)

    async def start(self) -> None:
        """Do nothing: there is no server process."""

    async def close(self) -> None:
        """Kill all hosts."""
        for host in list(self._running.values()):
            host.end(-SIGKILL)

    async def host(self) -> HostProcess:
        """Start a host that belongs to no sandbox yet."""
        await asyncio.sleep(_START_TIME)
        with self._world.guard:
            return self._start_host()

    def _start_host(self) -> HostProcess:
        ours, theirs = StreamEnd.pair(self._world.guard)
        exited: asyncio.Future[ExitStatus] = self._node.create_future()
        captured = CapturedOutput()
        loop = self._world.start_host(self._node.process.name, captured.text)
        process = loop.process
        pid = loop.pid
        frames = FrameFilter(self._world, loop)
        ours.filter = frames.to_host
        theirs.filter = frames.from_host

        def end(code: int) -> None:
            if not process.alive:
                return
            with self._world.guard:
                process.die()
                self._running.pop(pid, None)
                del self._world.hosts[loop]
                self._node.call_soon(exited.set_result, ExitStatus(code))

        def exit_now(code: int) -> NoReturn:
            end(code)
            raise SystemExit(code)

        async def live() -> None:
            host = Host(_configure, exit_now, captured.log, loop.variables)
            end(await host.run(theirs))  # type: ignore[arg-type] # the loop takes it as a socket

        self._running[pid] = self._world.hosts[loop] = host = VirtualProcess(
            pid,
            ours,  # type: ignore[arg-type] # the loop takes it as a socket
            -1,
            os.devnull,
            0,
            exited,
            process,
            captured,
            end,
        )
        loop.create_task(live())
        if self._suspension is not None:
            self._suspension.check()
        return host

    async def kill_group(self, pid: int) -> None:
        """Kill a host."""
        if pid in self._running:
            self._running[pid].end(-SIGKILL)

    async def prepare(self, load: bytes) -> None:
        """Do nothing: simulated hosts start immediately."""

    def adjust_spares(self) -> None:
        """Do nothing: there are no spare hosts."""

    async def trim_spares(self) -> None:
        """Do nothing: there are no spare hosts."""


def _configure(title: str, limits: Mapping[str, Any]) -> None:
    """Do nothing: simulated hosts have no resource limits."""
