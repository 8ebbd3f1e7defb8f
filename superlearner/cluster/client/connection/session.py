"""A session: the transport that a cluster object and its sandbox handles share, and how they run work on it."""

import asyncio
import copy
import math
import sys
from collections.abc import Awaitable, Callable, Coroutine, Generator
from importlib import import_module
from typing import Any, Protocol, TypeVar, cast
from weakref import WeakValueDictionary

from superlearner import setting
from superlearner._util.cpython_compat import features as cpython
from superlearner._util.dependencies import naming_old_dependencies
from superlearner._util.durations import in_seconds
from superlearner._util.private_names import lost_guarantees, warn_once
from superlearner._util.running_cell import cells
from superlearner.cluster.client.connection import validation
from superlearner.cluster.client.connection.calling_context import in_sandbox, this_worker
from superlearner.cluster.client.connection.event_handlers import EventHandler
from superlearner.cluster.client.connection.observer import current_observer, observed_by
from superlearner.cluster.client.connection.offer_handlers import OfferHandler
from superlearner.cluster.client.connection.runner import Runner
from superlearner.cluster.client.connection.state_warnings import StateWarnings
from superlearner.cluster.client.connection.transport import ClusterTransport
from superlearner.cluster.client.output.cell_output import CellOutput
from superlearner.cluster.client.output.sandbox_output import SandboxOutput, in_own_program
from superlearner.cluster.client.output.script_output import ScriptOutput
from superlearner.cluster.dask_compat import tasks as dask_tasks
from superlearner.cluster.storage.connection_file import ConnectionInfo, SchedulerAddress
from superlearner.core.offers import Offer
from superlearner.errors import ClusterClosed, ClusterNotFound, ClusterSilent, InvalidSpec
from superlearner.pickling.classes import identity as class_identity
from superlearner.sandbox.payloads.parcel import Payload

T = TypeVar("T")
#: A generator that yields coroutines, and receives the result or the exception of each.
Steps = Generator[Coroutine[Any, Any, Any], Any, T]
#: This process's open sessions, oldest first, in which an unpickled proxy finds its cluster.
_open_sessions: WeakValueDictionary[int, Session] = WeakValueDictionary()
cells.on_end.append(lambda _error: class_identity.note_names(vars(sys.modules["__main__"])))


def open_sessions() -> list[Session]:
    """Return this process's open sessions, oldest first, but with the current observer's last.

    All simulated clusters have the same address, so a proxy must not prefer one that a background sweep has opened.
    A forked child's own connections are newer than those that it has inherited.
    """
    # Iterate over a copy: another thread may open a session.
    sessions = (reference() for reference in _open_sessions.valuerefs())
    found = [one for one in sessions if one is not None and not one.closed]
    return sorted(found, key=lambda session: session.observer is current_observer.get())


class Transport(Protocol):
    """How a manager reaches the control plane and the sandboxes: `ClusterTransport`, or a combination of transports."""

    @property
    def address(self) -> str:
        """The address of the control plane."""

    @property
    def cluster_id(self) -> str | None:
        """The id of the Dask cluster; None for local managers and simulations."""

    @property
    def why_silent(self) -> str:
        """The message for an unresponsive control plane."""

    async def open(self) -> None:
        """Connect."""

    async def close(self) -> None:
        """Close all connections."""

    async def ask(self, verb: str, **kwargs: Any) -> Any:
        """Send a request to the control plane and return its response."""

    async def ask_exempt(self, verb: str, **kwargs: Any) -> Any:
        """Send a request to the control plane over a connection that is exempt from faults."""

    def subscribe(self, handler: EventHandler, kind: str | None) -> Callable[[], None]:
        """Call `handler` with every new event; return a function that unsubscribes it."""

    def send_output_to(self, output: SandboxOutput) -> None:
        """Deliver what is printed by the sandboxes that `output` follows."""

    async def request(
        self,
        verb: str,
        sandbox: str,
        target: Any,
        body: Payload,
        *,
        timeout: float | None,
        idempotent: bool = False,
    ) -> Any:
        """Send a request to a sandbox and return its response."""

    async def post(self, verb: str, sandbox: str, target: Any, body: Payload) -> None:
        """Send a message without a response to a sandbox."""

    async def offer(self, offer: Offer, work: OfferHandler, *, replace: bool) -> None:
        """Register an offer that this client handles."""

    async def withdraw(self, name: str) -> None:
        """Withdraw an offer."""


async def _await_steps[T](steps: Steps[T]) -> T:
    try:
        work = next(steps)
        while True:
            try:
                result = await work
            except Exception as error:
                work = steps.throw(error)
            else:
                work = steps.send(result)
    except StopIteration as stop:
        return cast("T", stop.value)


class Session:
    """A connection to a cluster that is opened once and closed once.

    `connect` creates the transport to the cluster that `finder` finds or starts; a manager without a cluster overrides
    it. A session that owns its cluster calls `stop` when it closes. A `quiet` one reports neither its sandboxes'
    output nor unread exceptions.
    """

    #: Whether its nodes and sandboxes are OS processes, not simulated ones.
    real = True

    def __init__(
        self,
        finder: Callable[[], Awaitable[ConnectionInfo | SchedulerAddress]] | None = None,
        *,
        asynchronous: bool,
        stop: Callable[[ConnectionInfo], None] | None = None,
        runner: Runner | None = None,
        quiet: bool = False,
    ) -> None:
        self.asynchronous = asynchronous
        #: This session, also in the copies that `awaited` and `blocking` return.
        self.original = self
        #: For the layers above: the class of its manager, its `LiveSnapshot`, and what its copies share, by type.
        self.manager: Any = None
        self.live_snapshot: Any = None
        self.attached: dict[type, Any] = {}
        #: Awaited before the transport closes, with whether the cluster keeps running.
        self.before_close: list[Callable[[bool], Awaitable[None]]] = []
        #: Watches the code that has created this session.
        self.observer = current_observer.get()
        self._finder = finder
        self._stop = stop
        self.runner = runner or Runner(asynchronous=asynchronous)
        self._transport: Transport | None = None
        self._connection_info: ConnectionInfo | SchedulerAddress | None = None
        self._closed = False
        #: Whether it closes because of Ctrl-C, which must not wait for a long queue of calls.
        self.is_interrupted = False
        self.output = self._new_output(quiet=quiet or (self.observer is not None and self.observer.is_quiet))
        self.state_warnings = StateWarnings(self.output, real=self.real)
        #: The durable actors that already existed when it declared them with ``if_exists="reload"``.
        self.redeclared: set[str] = set()
        #: The adaptive scaling task.
        self.adapting: asyncio.Task[None] | asyncio.Future[None]
        #: The event loop that serves the connection.
        self.loop: asyncio.AbstractEventLoop

    def _new_output(self, *, quiet: bool) -> SandboxOutput:
        if quiet:
            return SandboxOutput(quiet=True)
        if self.real:
            warn_once(lost_guarantees(cpython.FEATURES))
        if cells.latest is None:  # IPython keeps the source of each cell in `_ih`
            class_identity.note_earlier_cells(vars(sys.modules["__main__"]).get("_ih", ()))
        cells.track()
        if cells.latest is not None:
            return CellOutput()
        is_script = not (in_own_program.get() or in_sandbox() or this_worker())
        return ScriptOutput() if self.real and is_script else SandboxOutput()

    def __repr__(self) -> str:
        if self._closed:
            return "closed"
        return self._transport.address if self._transport else "not yet connected"

    def awaited(self) -> Session:
        """Return the same open session for code that runs on its loop, which must not block there."""
        other = copy.copy(self)
        other.asynchronous = True
        other.runner = Runner(asynchronous=True)
        return other

    def blocking(self) -> Session:
        """Return the same open session for threads other than its loop's."""
        other = copy.copy(self)
        other.asynchronous = False
        other.live_snapshot = None
        other.runner = Runner(asynchronous=False, loop=self.loop)
        return other

    async def open(self) -> None:
        """Find the cluster and connect, unless already connected."""
        if self._transport is None:
            self.loop = asyncio.get_running_loop()
            self.adapting = self.loop.create_future()
            with naming_old_dependencies():
                transport = await self.connect()
            try:
                with naming_old_dependencies():
                    await transport.open()
            except BaseException as error:
                await transport.close()
                local = self._connection_info if isinstance(self._connection_info, ConnectionInfo) else None
                if isinstance(error, ClusterNotFound) and local is not None and local.alive:
                    raise ClusterSilent(
                        f"The local cluster (process {local.pid}) is running, but did not respond within "
                        f"{setting.get('connect-timeout'):g} s: it is frozen, or the machine is overloaded."
                    ) from None
                raise
            self._transport = transport
            transport.subscribe(self.state_warnings.handle, None)
            if self.output.is_enabled:
                transport.send_output_to(self.output)
            _open_sessions[id(self)] = self

    async def connect(self) -> Transport:
        """Find the cluster and return a transport that is not open yet."""
        assert self._finder is not None
        self._connection_info = await self._finder()
        if "distributed" not in sys.modules:  # it takes a second, and the loop may be the caller's
            await asyncio.to_thread(import_module, "distributed")
        dask_tasks.install_in_client()
        info = self._connection_info
        return ClusterTransport(
            info.address,
            info.security.get_connection_args("client"),
            is_guarded=lambda: isinstance(info, ConnectionInfo) and info.alive,
        )

    def open_blocking(self) -> None:
        """Open for a synchronous caller; close everything if that fails or is interrupted."""
        if self._transport is not None and current_observer.get() is not None:
            return  # another manager for an open session, which an observer's interrupt must not close
        try:
            self.run(self.open())
            if (observer := current_observer.get()) is not None:
                observer.opened(self.manager.of(self))
        except BaseException:
            self.close_blocking()
            raise

    async def close(self) -> None:
        """Close the transport, and stop the cluster if the session owns it."""
        if self._closed:
            return
        self.original.is_interrupted |= isinstance(
            sys.exception(), KeyboardInterrupt | asyncio.CancelledError
        )
        if (adapting := getattr(self, "adapting", None)) is not None:
            adapting.cancel()
            await asyncio.gather(adapting, return_exceptions=True)
        try:
            await self._prepare_close()
        finally:
            await self._disconnect()

    async def _prepare_close(self) -> None:
        for hook in self.before_close:
            await hook(self._stop is None)

    async def _disconnect(self) -> None:
        self._closed = True
        try:
            await self.output.fetch_last_lines()  # first, since it needs the transport
        finally:
            if self._transport is not None:
                await self._transport.close()
            await self.output.close()  # last, since closing a local manager's transport runs the stop hooks
        if self._stop is not None and isinstance(self._connection_info, ConnectionInfo):
            await asyncio.to_thread(self._stop, self._connection_info)

    def close_blocking(self) -> None:
        """Close for a synchronous caller; does nothing in a forked child."""
        if self.runner.forked:
            return
        try:
            if not self._closed:
                self.original.is_interrupted = isinstance(sys.exception(), KeyboardInterrupt)
                with observed_by(None):
                    try:  # a separate step, so that an interrupt skips only the wait for calls
                        self.run(self._prepare_close())
                    except KeyboardInterrupt:
                        self.original.is_interrupted = True
                        raise
                    finally:
                        self.run(self.close())
        finally:
            self.runner.close()

    def run[T](self, work: Coroutine[Any, Any, T]) -> T:
        """Return the result of `work`, or in asynchronous mode `work` itself."""
        return self.runner.run(work)

    def run_steps[T](self, steps: Steps[T]) -> T:
        """Run the coroutines that `steps` yields, and the code between them in the caller's thread.

        Pickling imports modules, so the connection's thread would wait forever for one that the caller is importing.
        """
        if self.asynchronous:
            return self.run(_await_steps(steps))
        try:
            work = next(steps)
            while True:
                try:
                    result = self.run(work)
                except Exception as error:
                    work = steps.throw(error)
                else:
                    work = steps.send(result)
        except StopIteration as stop:
            return cast("T", stop.value)

    def time(self) -> float:
        """Return the time of the loop that serves the connection."""
        if self._transport is None:
            raise ClusterClosed("This cluster object has not been opened: await it first.")
        return self.loop.time()

    def sleep(self, duration: object) -> Any:
        """Wait for a duration by the clock of `time`."""
        seconds = in_seconds(duration, "seconds", "no time has passed")
        if not 0 <= seconds < math.inf:
            raise InvalidSpec(f"seconds={duration!r} must be finite and 0 or more; no time has passed.")
        _ = self.transport  # raises unless the session is open
        return self.runner.sleep(seconds)

    def ask(self, verb: str, **kwargs: Any) -> Any:
        """Send a request to the control plane."""
        validation.check_names(kwargs)
        return self.run(self.transport.ask(verb, **kwargs))

    @property
    def cluster_id(self) -> str | None:
        """The id of the Dask cluster; it changes if the scheduler is restarted without a state directory."""
        return None if self._transport is None else self._transport.cluster_id

    @property
    def closed(self) -> bool:
        """Whether it was closed."""
        return self._closed

    @property
    def connection_info(self) -> ConnectionInfo | SchedulerAddress:
        """Address, keys and, for a local cluster, the process of the connected cluster."""
        if self._connection_info is None:
            raise ClusterClosed("This cluster object has not been opened: await it first.")
        return self._connection_info

    @property
    def transport(self) -> Transport:
        """The transport; raises `ClusterClosed` unless the session is open."""
        if self._closed:
            raise ClusterClosed("This cluster object has been closed.")
        if self._transport is None:
            raise ClusterClosed("This cluster object has not been opened: await it first.")
        return self._transport
