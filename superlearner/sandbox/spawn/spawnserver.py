"""The node's client of its spawn server, which takes the fork server's place with the start method ``spawn``.

The requests are the same. But nothing is forked, and no descriptor is passed: the server (`spawnserver_main`) and its
hosts are new interpreters, which connect to private loopback ports of the node.
"""

import asyncio
import os
import socket
import subprocess
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace

from superlearner import setting
from superlearner._util.immutable import immutable
from superlearner._util.stderr_tail import last_words
from superlearner.core.spec import Resources
from superlearner.errors import StartFailed
from superlearner.sandbox.limits.limits import ExitStatus, name_exit
from superlearner.sandbox.limits.usage import Usage, usage
from superlearner.sandbox.spawn.environment import of_new_interpreter
from superlearner.sandbox.spawn.forkserver import ForkServer, HostProcess, ServerDied
from superlearner.sandbox.spawn.output import OUTPUT_KEPT, Output
from superlearner.sandbox.spawn.parent_pipe import send_settings
from superlearner.sandbox.spawn.private_port import PrivatePort
from superlearner.sandbox.spawn.start_method import spawns

#: Seconds between checks of what not every event loop can wait for.
_POLL = 0.01


def new_server(directory: str | None = None, spares: Callable[[], int] = lambda: 0) -> ForkServer:
    """Return the server of the configured start method. A spawned spare shares no memory, so a node keeps only one."""
    if spawns():
        return SpawnServer(directory, lambda: min(1, setting.get("spares")))
    return ForkServer(directory, spares)


@immutable
class SpawnedProcess(HostProcess):
    """A spawned host, whose output arrives on a socket."""

    output_socket: socket.socket
    #: The CPU time of its imports, in seconds.
    startup_cpu_time: float

    async def open_output(self) -> Output:
        """Read its standard output and error from now on."""
        return await Output.open(self.output_socket)

    def usage(self) -> Usage:
        """Measure it and its descendants, without the CPU time of its imports."""
        used = usage(self.pid)
        return replace(used, cpu_time=max(0.0, used.cpu_time - self.startup_cpu_time))

    def release(self) -> None:
        """Close this side's end of its frame stream and output."""
        self.socket.close()
        self.output_socket.close()


class SpawnServer(ForkServer):
    """The spawn server of one node."""

    forks = False

    def __init__(self, directory: str | None = None, spares: Callable[[], int] = lambda: 0) -> None:
        super().__init__(directory, spares)
        #: More simultaneous imports would finish no sooner, and starve the node until its lease expires.
        self._cores = asyncio.Semaphore(os.cpu_count() or 1)
        self._next_spare = asyncio.Lock()
        self._importing: set[int] = set()

    @property
    def hosts(self) -> frozenset[int]:
        """The pids of running hosts, without the spare ones and those that have not connected yet."""
        return super().hosts - self._importing

    async def host(self) -> HostProcess:
        """Return a spare or a new host. One caller waits for a spare that is starting, which will be ready sooner."""
        if self._adjusting is not None and not self._spares and not self._next_spare.locked():
            async with self._next_spare:
                await asyncio.wait([self._adjusting])
        return await super().host()

    async def host_unless(self, stopping: asyncio.Event) -> HostProcess:
        """Like `host`, but raise `StartFailed` once `stopping` is set.

        Without a lease, a new host is suspended before it connects, and a node gets no new lease until its
        instances have stopped. The abandoned host exits when it finds its port closed.
        """

        async def expire_when_stopping() -> None:
            await stopping.wait()
            limit.reschedule(0)

        limit = asyncio.timeout(None)
        watching = asyncio.create_task(expire_when_stopping())
        try:
            async with limit:
                return await self.host()
        except TimeoutError:
            raise StartFailed("it was stopped meanwhile", "the sandbox's process") from None
        finally:
            watching.cancel()

    async def trim_spares(self) -> None:
        """Kill the hosts whose sandboxes never arrived, without waiting for a spare that is starting."""
        await self._end_surplus()

    def _on_spare_ended(self, spare: HostProcess, exited: asyncio.Future[ExitStatus]) -> None:
        if spare in self._spares:
            self._adjust_when_quiet()
        super()._on_spare_ended(spare, exited)

    async def _boot(self) -> None:
        await super()._boot()
        self._adjust_when_quiet()

    async def _connect(self) -> socket.socket:
        from superlearner._util.os_compat.process_trees import start_python  # unavailable in a browser

        assert self._root is not None
        try:
            async with PrivatePort() as port:
                self._process = process = start_python(
                    ["-P", "-m", "superlearner.sandbox.spawn.spawnserver_main", str(self._root.path)],
                    env=of_new_interpreter(),
                    stdin=subprocess.PIPE,
                    stdout=subprocess.DEVNULL,
                    bufsize=0,
                )
                settings = {
                    "control": port.invitation,
                    "lease": None if self.lease is None else self.lease.path,
                    "python_path": os.environ.get("PYTHONPATH", ""),
                }
                assert process.stdin is not None
                with process.stdin:
                    send_settings(process.stdin, settings)
                return await _connection_from(process, port)
        except BaseException:
            if self._process is not None:
                self._process.kill()
                self._process.wait()
            self._root.remove()
            raise

    async def _fork(self, verb: str = "fork") -> HostProcess:
        await self.start()
        async with self._cores, PrivatePort() as stream, PrivatePort() as output:
            pid, directory, exited = await self._ask(verb, [stream.invitation, output.invitation])
            self._importing.add(pid)
            exited.add_done_callback(lambda _: self._importing.discard(pid))
            timeout = setting.get("start-timeout")
            for port in (output, stream):
                await asyncio.wait(
                    [port.connected, exited], timeout=timeout, return_when=asyncio.FIRST_COMPLETED
                )
                if exited.done():
                    raise _early_exit(exited.result(), output)
                if not port.connected.done():
                    await self.kill_group(pid)
                    raise StartFailed(f"Python did not start within {timeout:g} s", "the sandbox's process")
                port.connected.result()  # raises if this process is out of descriptors
        self._importing.discard(pid)
        used = usage(pid)
        return SpawnedProcess(
            pid=pid,
            socket=stream.connected.result(),
            output=output.connected.result().fileno(),
            directory=directory,
            shared=used.resident,
            exited=exited,
            output_socket=output.connected.result(),
            startup_cpu_time=used.cpu_time,
        )

    async def _until_loaded(self, spare: HostProcess) -> None:
        self._adjust_when_quiet()  # again, as its start may have outlasted the quiet time
        with suppress(ConnectionError):  # it has exited
            while spare in self._spares:
                with suppress(BlockingIOError):
                    spare.socket.recv(1, socket.MSG_PEEK)
                    return
                await asyncio.sleep(_POLL)

    def _kill_orphans(self, pid: int) -> None:
        """Do nothing: each process tree dies with the server."""


async def _connection_from(server: subprocess.Popen[bytes], port: PrivatePort) -> socket.socket:
    timeout = setting.get("start-timeout")
    for _ in range(round(timeout / _POLL)):
        await asyncio.wait([port.connected], timeout=_POLL)
        if port.connected.done():
            return port.connected.result()
        if server.poll() is not None:
            raise ServerDied(f"it has exited with code {server.returncode}", "the spawn server")
    raise StartFailed(f"it was not ready within {timeout:g} s", "the spawn server")


def _early_exit(status: ExitStatus, output: PrivatePort) -> StartFailed:
    """Return the error for a host that has exited before it connected."""
    if status.code is None:
        return ServerDied("it has exited", "the spawn server")
    reason = name_exit(status, Resources())
    with suppress(OSError, asyncio.InvalidStateError):
        if last := last_words(output.connected.result().recv(OUTPUT_KEPT).decode(errors="replace")):
            reason = f"{reason} ({last})"
    return StartFailed(reason, "the sandbox's process")
