"""The node's client of its fork server: starts hosts, reports their exit, and kills them completely.

The fork server keeps spare hosts: forked in advance while the node is idle, and already warmed up. (Android's zygote
keeps a pool of such "unspecialized" processes.) So many sandboxes can start quickly concurrently, for example after a
node is lost.

A Dask worker is a daemonic process, for which `multiprocessing` does not allow children. So the server is a separate
program (`forkserver_main`), started with `subprocess` and connected by a socket pair.
"""

import asyncio
import contextlib
import functools
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Callable
from typing import Any

import msgpack

from superlearner._util.immutable import immutable
from superlearner._util.os_compat.signals import send_signal
from superlearner.errors import StartFailed, SuperlearnerError
from superlearner.sandbox.limits.limits import ExitStatus
from superlearner.sandbox.limits.usage import Usage, disk_usage, has_ended, own_memory, usage
from superlearner.sandbox.protocol.transport import until_ready
from superlearner.sandbox.spawn import template
from superlearner.sandbox.spawn.detached import kill_detached
from superlearner.sandbox.spawn.environment import of_new_interpreter
from superlearner.sandbox.spawn.output import Output
from superlearner.sandbox.spawn.shared_lease import SharedLease
from superlearner.sandbox.spawn.temporary_root import TemporaryRoot

_READY_TIMEOUT = 60.0
#: Seconds without a start after which the number of spare hosts is adjusted; starts have priority.
_QUIET_TIME = 0.5
#: Seconds to wait after a change of the wanted number of spare hosts, as more changes may follow.
_ADJUST_DELAY = 0.05
_KILL_TIMEOUT = 10.0


@immutable
class HostProcess:
    """A forked host process, with this side's end of its streams."""

    pid: int
    socket: socket.socket
    #: The read end of a pipe with its standard output and error; the owner closes it.
    output: int
    #: Its temporary directory.
    directory: str
    #: Its memory in bytes when it was forked, which it shares with the server.
    shared: int
    #: Done when the process has exited.
    exited: asyncio.Future[ExitStatus]

    async def open_output(self) -> Output:
        """Read its standard output and error from now on."""
        return await Output.open(self.output)

    def signal(self, number: int) -> None:
        """Send it a signal; raise `ProcessLookupError` if it has exited."""
        send_signal(self.pid, number)

    def usage(self) -> Usage:
        """Measure it and its descendants."""
        return usage(self.pid)

    def own_memory(self) -> int:
        """Return the memory that it adds to the machine's use, in bytes."""
        return own_memory(self.pid)

    async def disk_usage(self, most: int) -> int:
        """Return the disk space that its files use, in bytes; stop counting above `most`."""
        # In a thread: a full tree takes long to walk.
        return await asyncio.to_thread(disk_usage, self.directory, most)

    def has_ended(self) -> bool:
        """Return whether it has exited, even before that is reported."""
        return has_ended(self.pid)

    def release(self) -> None:
        """Close this side's end of its frame stream and output."""
        self.socket.close()
        os.close(self.output)


class ServerDied(StartFailed):
    """The fork server has died."""


class ForkServer:
    """The fork server of one node. Start it with the node: it takes almost a second.

    If the server has died, the next call of `host` starts a new one; all its hosts died with it.

    Temporary files go to `directory`, if given. `spares` returns the wanted number of spare hosts; call `adjust_spares`
    when that may have changed.
    """

    #: Whether its hosts are forked, and may fork to take checkpoints.
    forks = True

    def __init__(self, directory: str | None = None, spares: Callable[[], int] = lambda: 0) -> None:
        self._directory = directory
        self._count_wanted = spares
        #: The spare hosts, each with the `Load` frame that it was sent; empty for most, which have no sandbox yet.
        self._spares: dict[HostProcess, bytes] = {}
        self._quiet: asyncio.TimerHandle | None = None
        self._adjusting: asyncio.Task[None] | None = None
        self._process: subprocess.Popen[bytes] | template.ForkedServer | None = None
        self._control: socket.socket | None = None
        self._root: TemporaryRoot | None = None
        self._reader: asyncio.Task[None] | None = None
        self._ready: asyncio.Future[int] | None = None
        self._starting = asyncio.Lock()
        self._sending = asyncio.Lock()
        self._number = 0
        self._answers: dict[int, asyncio.Future[Any]] = {}
        self._exits: dict[int, asyncio.Future[ExitStatus]] = {}
        self._closed = False
        #: The lease without which hosts are suspended; None: they never are.
        self.lease: SharedLease | None = None

    def enforce(self, lease: SharedLease) -> None:
        """Have the hosts suspended whenever this lease is expired; call it before `start`."""
        self.lease = lease

    def suspended_since(self, time: float) -> bool:
        """Return whether the hosts were suspended at any moment after this monotonic time."""
        return self.lease is not None and self.lease.suspended_since(time)

    @property
    def pid(self) -> int | None:
        """The server's pid; None if it is not running."""
        return None if self._process is None else self._process.pid

    @property
    def hosts(self) -> frozenset[int]:
        """The pids of running hosts, without the spare ones."""
        return frozenset(self._exits) - self.spares

    @property
    def spares(self) -> frozenset[int]:
        """The pids of the spare hosts."""
        return frozenset(spare.pid for spare in self._spares)

    async def start(self) -> None:
        """Start the server unless it is running; raise `StartFailed` if it fails to start, or has been closed."""
        async with self._starting:
            if self._closed:
                raise StartFailed("it has been closed", "the fork server")
            if self._control is not None:
                return
            if self._reader is not None:
                # The previous server has died; wait until it is cleaned up.
                await asyncio.wait((self._reader,))
            await self._boot()

    async def _boot(self) -> None:
        loop = asyncio.get_running_loop()
        self._process = None
        self._root = TemporaryRoot.create(self._directory)
        self._control = ours = await self._connect()
        self._ready = loop.create_future()
        self._reader = loop.create_task(self._read(ours, self._ready), name="fork server reader")
        try:
            pid = await asyncio.wait_for(asyncio.shield(self._ready), _READY_TIMEOUT)
        except TimeoutError:
            ours.shutdown(socket.SHUT_RDWR)  # which makes it exit
            raise StartFailed(f"it was not ready within {_READY_TIMEOUT:g} s", "the fork server") from None
        if self._process is None:
            self._process = template.ForkedServer(pid)

    async def _connect(self) -> socket.socket:
        """Start the server's process, and return the control socket."""
        assert self._root is not None
        ours, theirs = socket.socketpair()
        ours.setblocking(False)
        if self.lease is not None and self.lease.descriptor is not None:
            socket.send_fds(ours, [msgpack.packb(["lease", 0, 0])], [self.lease.descriptor])
        with theirs:
            if not template.fork_server(theirs, str(self._root.path)):
                await self._launch(ours, theirs)
        return ours

    async def _launch(self, ours: socket.socket, theirs: socket.socket) -> None:
        assert self._root is not None
        path = os.environ.get("PYTHONPATH", "")
        program = "superlearner.sandbox.spawn.forkserver_main"
        # -P: modules in the node's working directory must not shadow those on its path.
        command = [sys.executable, "-P", "-m", program, str(theirs.fileno()), path, str(self._root.path)]
        launching = asyncio.get_running_loop().run_in_executor(None, _launch, command, theirs.fileno())
        try:
            self._process = await asyncio.shield(launching)
        except asyncio.CancelledError:
            # A thread cannot be cancelled, so its process is awaited and killed, however often this is cancelled.
            while not launching.done():
                with contextlib.suppress(asyncio.CancelledError):
                    await asyncio.wait([launching])
            process = launching.result()
            process.kill()
            process.wait()
            ours.close()
            self._root.remove()
            raise

    async def host(self) -> HostProcess:
        """Return a spare or a new host; raise `StartFailed` if the server cannot fork, or has died."""
        self._adjust_when_quiet()
        if (spare := self.take_spare()) is not None:
            return spare
        try:
            return await self._fork()
        except ServerDied:
            # The server died before or during the request: retry once with a new one.
            return await self._fork()

    async def host_unless(self, stopping: asyncio.Event) -> HostProcess:
        """Like `host`, for a caller that may be stopped meanwhile. A fork is too quick to give up."""
        return await self.host()

    async def prepare(self, load: bytes) -> None:
        """Send a host this `Load` frame, and wait until it has loaded the application of an expected sandbox.

        If the sandbox does not arrive, the host is killed.
        """
        self._adjust_when_quiet()
        if load in self._spares.values():
            return
        spare = self.take_spare() or await self._fork("spare")
        try:
            await asyncio.get_running_loop().sock_sendall(spare.socket, load)
        except BaseException:
            spare.release()  # which makes it exit
            raise
        self._keep_spare(spare, load)
        await self._until_loaded(spare)

    async def _until_loaded(self, spare: HostProcess) -> None:
        """Wait until a host has loaded its application, which it announces with its first frame, or has exited."""
        # A duplicate, as a sandbox that takes this host meanwhile watches the original.
        with spare.socket.dup() as watched:
            await until_ready(watched)

    def take_spare(self, load: bytes = b"") -> HostProcess | None:
        """Return a spare host to which this frame was sent, if there is one."""
        found = next((spare for spare, sent in self._spares.items() if sent == load), None)
        if found is not None:
            del self._spares[found]
        return found

    def adjust_spares(self) -> None:
        """Adjust the number of spare hosts soon; later if a host has just been requested."""
        if self._quiet is None:
            self._schedule_adjustment(_ADJUST_DELAY)

    def _adjust_when_quiet(self) -> None:
        self._schedule_adjustment(_QUIET_TIME)

    def _schedule_adjustment(self, delay: float) -> None:
        if self._quiet is not None:
            self._quiet.cancel()
        self._quiet = asyncio.get_running_loop().call_later(delay, self._adjust_now)

    def _adjust_now(self) -> None:
        self._quiet = None
        if self._control is not None and (self._adjusting is None or self._adjusting.done()):
            self._adjusting = asyncio.create_task(self._adjust(), name="fork server spares")

    async def _adjust(self) -> None:
        """Kill surplus spare hosts; fork others until there are enough or a host is requested."""
        # Spare hosts are optional, so errors are ignored here: a later request for a host reports them.
        with contextlib.suppress(SuperlearnerError, OSError):
            await self._end_surplus()
            while self._quiet is None and len(self._spares) < self._count_wanted():
                self._keep_spare(await self._fork("spare"))

    def _keep_spare(self, spare: HostProcess, load: bytes = b"") -> None:
        self._spares[spare] = load
        spare.exited.add_done_callback(functools.partial(self._on_spare_ended, spare))

    async def trim_spares(self) -> None:
        """Kill surplus spare hosts and wait until they are cleaned up."""
        if self._adjusting is not None:
            await asyncio.wait((self._adjusting,))  # it may be adding one
        await self._end_surplus()

    async def _end_surplus(self) -> None:
        """Kill the hosts whose sandboxes never arrived, and those above the wanted number."""
        while (
            unused := [s for s, load in self._spares.items() if load]
            or [*self._spares][self._count_wanted() :]
        ):
            spare = unused[0]
            del self._spares[spare]
            try:
                await self.kill_group(spare.pid)
            finally:
                spare.release()

    def _on_spare_ended(self, spare: HostProcess, _: asyncio.Future[ExitStatus]) -> None:
        if spare in self._spares:
            del self._spares[spare]
            spare.release()

    async def _fork(self, verb: str = "fork") -> HostProcess:
        await self.start()
        ours, theirs = socket.socketpair()
        output, output_write = os.pipe()
        try:
            pid, directory, exited = await self._ask(verb, 0, [theirs.fileno(), output_write])
        except BaseException:
            ours.close()
            os.close(output)
            raise
        finally:
            theirs.close()
            os.close(output_write)
        ours.setblocking(False)
        return HostProcess(pid, ours, output, directory, usage(pid).resident, exited)

    async def kill_group(self, pid: int) -> None:
        """Kill a host and everything it started; wait until its processes and files are gone.

        Raises `SuperlearnerError` if something is left after 10 s.
        """
        if self._control is None:
            # All hosts died with the server.
            return
        try:
            await asyncio.wait_for(self._ask("kill", pid), _KILL_TIMEOUT)
        except TimeoutError:
            raise SuperlearnerError(
                f"Processes of group {pid} are still running {_KILL_TIMEOUT:g} s after SIGKILL."
            ) from None
        except ServerDied:
            # The server died during the request, and all hosts with it.
            return

    async def close(self) -> None:
        """Stop the server and all hosts; idempotent."""
        self._closed = True
        if self._quiet is not None:
            self._quiet.cancel()
        if self._control is not None:
            with contextlib.suppress(OSError):
                self._control.shutdown(socket.SHUT_WR)
        if self._reader is not None:
            await self._reader
        if self._adjusting is not None:
            await self._adjusting

    # -- The socket

    async def _ask(self, verb: str, argument: Any, descriptors: list[int] | None = None) -> Any:
        control = self._control
        if control is None:
            raise ServerDied("it has exited", "the fork server")
        self._number += 1
        number = self._number
        answer: asyncio.Future[Any] = asyncio.get_running_loop().create_future()
        self._answers[number] = answer
        try:
            async with self._sending:
                await _send(control, msgpack.packb([verb, number, argument]), descriptors or [])
            return await answer
        except OSError as error:
            raise ServerDied(f"it is unreachable ({error})", "the fork server") from error
        finally:
            self._answers.pop(number, None)

    async def _read(self, control: socket.socket, ready: asyncio.Future[int]) -> None:
        loop = asyncio.get_running_loop()
        unpacker = msgpack.Unpacker()
        try:
            while data := await _receive(loop, control):
                unpacker.feed(data)
                for kind, number, value in unpacker:
                    self._on_message(kind, number, value, ready)
        finally:
            await self._on_lost(control, ready)

    def _on_message(self, kind: str, number: int, value: Any, ready: asyncio.Future[int]) -> None:
        answer = self._answers.get(number)
        if kind == "ready":
            ready.set_result(number)
        elif kind == "exited":
            exited = self._exits.pop(number, None)
            if exited is not None and not exited.done():
                exited.set_result(ExitStatus(*value))
        elif kind == "forked":
            # Create the future now: the exit may be reported before the caller resumes.
            exited = self._exits[value] = asyncio.get_running_loop().create_future()
            assert self._root is not None
            value = (value, f"{self._root.path}/{number}", exited)
        if answer is None or answer.done():
            return
        if kind == "not_forked":
            answer.set_exception(StartFailed(value, "the sandbox's process"))
        elif kind in ("forked", "clean"):
            answer.set_result(value)

    async def _on_lost(self, control: socket.socket, ready: asyncio.Future[int]) -> None:
        self._control = None
        for pid, exited in self._exits.items():
            self._kill_orphans(pid)
            if not exited.done():
                exited.set_result(ExitStatus(None))
        self._exits.clear()
        gone = ServerDied("it has exited", "the fork server")
        for answer in (ready, *self._answers.values()):
            if not answer.done():
                answer.set_exception(gone)
                # Mark the exception as retrieved: after a timeout nobody awaits it.
                answer.exception()
        control.close()
        process = self._process
        root = self._root
        if process is not None:
            await asyncio.to_thread(_reap, process)
        if root is not None:
            await asyncio.to_thread(kill_detached, root.path)
            await asyncio.to_thread(root.remove)

    def _kill_orphans(self, pid: int) -> None:
        """Kill the rest of a host's process group; the kernel has killed the host, as the server has died."""
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(pid, signal.SIGKILL)


def _launch(command: list[str], descriptor: int) -> subprocess.Popen[bytes]:
    return subprocess.Popen(
        command,
        # Hosts must be able to import what the node can, including modules found only by its sys.path.
        env=of_new_interpreter(),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        pass_fds=[descriptor],
        # In its own session, so that Ctrl-C in the node's terminal does not reach it.
        start_new_session=True,
    )


def _reap(process: subprocess.Popen[bytes] | template.ForkedServer) -> None:
    try:
        process.wait(_KILL_TIMEOUT)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()


async def _receive(loop: asyncio.AbstractEventLoop, control: socket.socket) -> bytes:
    try:
        return await loop.sock_recv(control, 65536)
    except OSError:
        # A reset means the same as the end of file.
        return b""


async def _send(control: socket.socket, data: bytes, descriptors: list[int]) -> None:
    loop = asyncio.get_running_loop()
    sent = 0
    if descriptors:
        while not sent:
            try:
                sent = socket.send_fds(control, [data], descriptors)
            except BlockingIOError:
                await until_ready(control, write=True)
    await loop.sock_sendall(control, data[sent:])
