"""`VirtualCluster`: a whole cluster in this interpreter."""

import asyncio
import math
import threading
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import contextmanager, suppress
from time import monotonic as wall_clock
from typing import Any, cast, overload

from superlearner._util.call_mode import Async, Blocking, Mode, awaitable_if_async
from superlearner._util.cpython_compat.event_loops import running_loop
from superlearner._util.durations import Duration, in_seconds
from superlearner.cluster.client.connection.observer import current_observer
from superlearner.cluster.client.connection.runner import Runner
from superlearner.cluster.client.connection.session import Session
from superlearner.cluster.client.connection.transport import ClusterTransport
from superlearner.cluster.client.manager import Manager
from superlearner.cluster.client.output.sandbox_output import SandboxOutput
from superlearner.cluster.wire.names import NodesWanted, node_labels, node_names
from superlearner.core.link_faults import CLIENT, SCHEDULER
from superlearner.errors import ClusterClosed, InvalidSpec, SuperlearnerError
from superlearner.testing.guard import SimulatorFailed
from superlearner.testing.virtual import dates, skipping
from superlearner.testing.virtual.chaos import VirtualChaos
from superlearner.testing.virtual.comm import VirtualNetwork
from superlearner.testing.virtual.environment import current, installed
from superlearner.testing.virtual.event_loop import VirtualLoop
from superlearner.testing.virtual.interrupts import between_steps
from superlearner.testing.virtual.plane import Nodes, VirtualPlane
from superlearner.testing.virtual.runaway_handlers import NeverEnds, handlers
from superlearner.testing.virtual.world import World

#: Virtual seconds after which a request times out.
_LONGEST = 3600.0
#: Virtual seconds between yields to the other tasks of an asynchronous program.
_SLICE = 0.01
#: Seconds between wall clock checks, and the maximum lag of virtual time.
_TICK = 0.25
_LONGEST_IDLE = 60.0


def labelled(nodes: NodesWanted) -> dict[str, dict[str, str]]:
    """Return the name of each node, with its labels."""
    labels = node_labels(nodes)
    return {name: dict(labels.get(name, {})) for name in node_names(nodes)}


class Simulation:
    """A virtual cluster and its time; if it is `live`, time also follows the wall clock between requests."""

    def __init__(self, nodes: dict[str, dict[str, str]], world: World, *, live: bool = False) -> None:
        self.world = world
        self._nodes = nodes
        #: The event loop of the client, which is this program.
        self.loop = self.world.start_process(CLIENT)
        self.loop.wait_until = self.wait
        self.loop.pass_time = self.pass_time
        self._lock = threading.Lock()
        #: The thread that is running the simulation.
        self._player: int | None = None
        #: The wall clock time at which virtual time began; None unless `live`.
        self._wall = wall_clock() if live else None
        #: The outer loop's timer for the next `_tick`.
        self._clockwork: asyncio.TimerHandle | None = None
        #: Set by `open`: the control plane and its event loop.
        self.plane: VirtualPlane
        self.scheduler: VirtualLoop

    async def open(self) -> ClusterTransport:
        """Start the scheduler and the nodes; return a transport once all nodes have joined."""
        self.scheduler = self.world.start_process(SCHEDULER)
        launcher = Nodes(self.world)
        self.plane = VirtualPlane(launcher, self.world, self.scheduler)

        async def start() -> None:
            await self.plane.start()
            for name, labels in self._nodes.items():
                await launcher.add(name, labels)
            await self.plane.wait_for_nodes(self._nodes)

        await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(start(), self.scheduler))
        return _Transport(self)

    @contextmanager
    def turn(self) -> Iterator[None]:
        """Give this thread exclusive access to the simulation; raise `SuperlearnerError` in simulated code."""
        host = self.world.host_threads.get(threading.current_thread())
        if host is not None:
            raise host.unsupported(
                "a thread that waits for an actor", "Make the method async and await the call"
            )
        self.world.guard.check()
        me = threading.get_ident()
        if self._player == me:
            raise SuperlearnerError(
                "A blocking method was called from code that runs inside the simulated cluster, such as a "
                "handler given to subscribe(); nothing was done. Call it after the handler has returned."
            )
        with self._lock:
            self._player = me
            try:
                self._catch_up()
                yield
            finally:
                self._player = None

    def play(self, seconds: float, done: Callable[[], bool]) -> bool:
        """Advance time by up to `seconds`, until `done` returns True; return whether it did. Requires a `turn`."""
        until = self.world.time.now + seconds
        observer = current_observer.get()
        stopped = handlers.stopped
        guard = self.world.guard
        with guard, between_steps() as let_interrupt_through, dates.simulated_dates(), installed():
            while guard.failure is None and not done() and self.world.time.step(until):
                let_interrupt_through()
                if stopped:
                    raise NeverEnds(stopped.pop())
                if observer is not None:
                    observer.waiting()
        guard.check()
        return done()

    def wait(self, seconds: float, done: Callable[[], bool]) -> bool:
        """Take a `turn` and `play`."""
        with self.turn():
            return self.play(min(seconds, _LONGEST), done)

    async def pass_time(self, done: Callable[[], bool], limit: float = _LONGEST) -> None:
        """Advance time until `done` returns True, yielding to the outer event loop in between."""
        deadline = self.world.time.now + limit
        while not done() and self.world.time.now < deadline:
            self.wait(_SLICE, done)
            await asyncio.sleep(0)

    def _catch_up(self) -> None:
        """Catch up with the wall clock; virtual time may be ahead, as it skips idle periods."""
        if self._wall is None:
            return
        idle = wall_clock() - self._wall - self.world.time.now
        if idle > _LONGEST_IDLE:  # the machine was asleep
            self._wall += idle - _LONGEST_IDLE
        if idle > 0:
            began = wall_clock()
            self.play(min(idle, _LONGEST_IDLE), lambda: False)
            # A machine that cannot keep up would fall further behind with every request, so forgive it this time.
            if (spent := wall_clock() - began) > max(idle / 2, _TICK):
                self._wall += spent

        outer = running_loop()
        if self._clockwork is None and outer is not None:
            self._clockwork = outer.call_later(_TICK, self._tick)

    def _tick(self) -> None:
        """Advance time while the outer program is idle, as a notebook is between cells."""
        self._clockwork = None
        if not self.world.ended:
            with suppress(SimulatorFailed), self.turn():  # the next request reports a failure
                pass  # taking a turn catches up


class _Transport(ClusterTransport):
    """Runs the requests of ``cluster.chaos`` on the client's loop, whichever loop awaits them."""

    def __init__(self, simulation: Simulation) -> None:
        network = VirtualNetwork(simulation.world, simulation.loop)
        super().__init__(simulation.plane.address, {"network": network})
        self.runner = VirtualRunner(simulation, asynchronous=True)
        self._world = simulation.world

    def send_output_to(self, output: SandboxOutput) -> None:
        """Deliver output directly: messages would draw delays, and a seed would give another run in a notebook."""

        def show(sandbox: str, data: bytes) -> None:
            host = current.environment
            current.environment = None  # for the real clock and the real standard output
            try:
                output.show(sandbox, data)
            finally:
                current.environment = host

        self._world.on_output = show

    async def ask_exempt(self, verb: str, **kwargs: Any) -> Any:
        return await self.runner.run(super().ask_exempt(verb, **kwargs))


class VirtualRunner(Runner):
    """Runs a manager's coroutines by advancing virtual time."""

    def __init__(self, simulation: Simulation, *, asynchronous: bool) -> None:
        super().__init__(asynchronous=True)  # so that it creates no loop or thread
        self.asynchronous = asynchronous
        self._simulation = simulation

    def run[T](self, work: Coroutine[Any, Any, T], limit: float = _LONGEST) -> T:
        """Return the result of `work` within `limit` virtual seconds; an awaitable if `asynchronous`."""
        if self.asynchronous:
            return cast("T", self._awaited(work, limit))
        if self._simulation.world.ended:
            work.close()
            raise ClusterClosed("This cluster object has been closed.")
        task: asyncio.Task[T] | None = None
        try:
            with self._simulation.turn():
                task = self._simulation.loop.create_task(work)
                try:
                    self._simulation.play(limit, task.done)
                finally:
                    if not task.done():  # interrupted
                        task.cancel()
                        self._simulation.play(_SLICE, task.done)
        finally:
            if task is None:  # `turn` has refused
                work.close()
        return _result(task)

    async def _awaited[T](self, work: Coroutine[Any, Any, T], limit: float) -> T:
        if asyncio.get_running_loop() is self._simulation.loop:
            return await work
        task = self._simulation.loop.create_task(work)
        try:
            await self._simulation.pass_time(task.done, limit)
        finally:
            if not task.done():
                task.cancel()
        return _result(task)

    def sleep(self, seconds: float) -> Any:
        """Advance virtual time, even beyond the request timeout."""
        return self.run(asyncio.sleep(seconds), seconds + _LONGEST)

    def wait(self, happened: threading.Event, timeout: float) -> bool:
        """Advance virtual time until `happened` is set, by at most `timeout` seconds."""
        return self._simulation.wait(timeout, happened.is_set)

    def close(self) -> None:
        """Stop the cluster."""
        self._simulation.world.end()


def _result[T](task: asyncio.Task[T]) -> T:
    __tracebackhide__ = True
    if not task.done():
        raise SuperlearnerError(
            f"No reply within {_LONGEST:g} virtual seconds; the request may have taken effect. See cluster.events()."
        )
    try:
        return task.result()
    except SuperlearnerError as error:
        raise error.with_traceback(None)  # noqa: B904 - the cause, where there is one, is kept
    except asyncio.CancelledError:
        raise ClusterClosed(
            "This cluster object was closed during the request, which may have taken effect."
        ) from None


class VirtualSession(Session):
    """A session with a virtual cluster, which stops when the session closes."""

    real = False

    def __init__(self, simulation: Simulation, *, asynchronous: bool, quiet: bool = False) -> None:
        super().__init__(
            asynchronous=asynchronous,
            quiet=quiet,
            runner=VirtualRunner(simulation, asynchronous=asynchronous),
        )
        self.simulation = simulation

    @property
    def world(self) -> World:
        """The simulated world of the cluster."""
        return self.simulation.world

    @property
    def closed(self) -> bool:
        """Whether it was closed, or its cluster has stopped or failed."""
        return super().closed or self.world.ended or self.world.guard.failure is not None

    def close_blocking(self) -> None:
        """Close for a synchronous caller. A simulation that has failed takes no further step."""
        if self.world.guard.failure is None:
            super().close_blocking()
        else:
            self.runner.close()

    async def connect(self) -> ClusterTransport:
        """Start the cluster, and return a transport to it."""
        return await self.simulation.open()

    async def _on_client[T](self, work: Coroutine[Any, Any, T]) -> T:
        return await cast("Awaitable[T]", self.run(work))

    async def open(self) -> None:
        """Open, on the client's loop."""
        if asyncio.get_running_loop() is self.simulation.loop:
            await super().open()
        else:
            await self._on_client(super().open())

    async def close(self) -> None:
        """Close, on the client's loop, and stop the cluster: an asynchronous program has no later chance to."""
        if asyncio.get_running_loop() is self.simulation.loop:
            await super().close()
        else:
            if self.world.guard.failure is None:
                await self._on_client(super().close())
            self.runner.close()


class VirtualCluster(Manager[Mode]):
    """A simulated cluster in this interpreter, with the methods of `superlearner.Cluster` for actors and sandboxes.

    It runs the real cluster code and yours, and simulates OS processes, the network and time. Virtual time passes only
    while a method waits, and jumps over idle periods. It starts immediately, needs no threads or sockets, and is
    deterministic. In its sandboxes `time` and `datetime` follow virtual time, and `random` and `uuid.uuid4` are seeded.
    A handler that blocks on anything else, or exits its OS process, does that to this interpreter. ``breakpoint()``
    starts the debugger, unless the cluster is `live`.

    It runs the tasks of `superlearner.submit`, but has no Dask client. It has no state directory, and cannot lose its
    scheduler.

    Parameters
    ----------
    nodes
        The number of nodes, their names, or their names with labels.
    seed
        Seeds the network's delays and the randomness in sandboxes.
    live
        Whether virtual time also follows the wall clock between method calls; runs are then not deterministic.
    asynchronous
        Whether the methods return awaitables.

    Notes
    -----
    An exception in the simulator's own code ends the run with ``SimulatorFailed``, which means a bug in superlearner.
    It bypasses ``except Exception``, so ``explore`` reports no counterexample, and a check gives no verdict and
    leaves your progress unchanged. A simulated cluster that has failed can only be closed.

    Examples
    --------
    A durable actor survives the loss of its OS process. The five seconds are virtual:

    >>> class Counter:
    ...     n = 0
    ...     def increment(self):
    ...         self.n += 1
    ...         return self.n
    >>> with VirtualCluster(nodes=3) as cluster:
    ...     counter = cluster.actor(Counter, name="counter")
    ...     print(counter.increment().result())
    ...     _ = cluster.chaos.kill_sandbox("counter")
    ...     cluster.sleep(5)
    ...     print(counter.increment().result())
    1
    2
    """

    real = False
    chaos: VirtualChaos[Mode]

    @overload
    def __init__(
        self: VirtualCluster[Blocking],
        nodes: NodesWanted = 3,
        *,
        seed: int = 0,
        live: bool = False,
        asynchronous: Blocking = False,
    ) -> None: ...
    @overload
    def __init__(
        self: VirtualCluster[Async],
        nodes: NodesWanted = 3,
        *,
        seed: int = 0,
        live: bool = False,
        asynchronous: Async,
    ) -> None: ...
    @overload
    def __init__(
        self: VirtualCluster[bool],
        nodes: NodesWanted = 3,
        *,
        seed: int = 0,
        live: bool = False,
        asynchronous: bool,
    ) -> None: ...
    def __init__(
        self,
        nodes: NodesWanted = 3,
        *,
        seed: int = 0,
        live: bool = False,
        asynchronous: bool = False,
    ) -> None:
        simulation = Simulation(labelled(nodes), World(seed), live=live)
        simulation.world.can_debug = (
            not live
        )  # that also runs between cells, where no prompt could be answered
        self._begin(VirtualSession(simulation, asynchronous=asynchronous))

    def _begin(self, session: Session) -> None:
        super()._begin(session)
        self.chaos = VirtualChaos(session, cast("VirtualSession", session).world)

    @awaitable_if_async
    def skip(self, duration: Duration) -> None:
        """Let days pass in a moment, and run each `superlearner.call_later` timer that falls due, in order.

        It sets the date forward from timer to timer. After each, it simulates until the actors have finished their
        calls and steps, and every sandbox is running. So the date ends slightly later than `duration`. It waits a
        minute for work that is stuck, and up to an hour for work that sleeps.

        `time.time`, ``datetime.now`` and the times of events advance by all of it. `time.monotonic`, this cluster's
        `time`, ``asyncio.sleep``, ``send_after``, timeouts and leases count only the simulated seconds: use `sleep` for
        those.

        Parameters
        ----------
        duration
            A number of seconds, a string with a unit, or a ``timedelta``.

        Raises
        ------
        Unsupported
            A method or a task would sleep for over an hour, and wake within `duration`; only some of it has passed. Or
            ``datetime.now`` cannot be moved, as in a browser or under freezegun; no time has passed.

        Examples
        --------
        >>> import superlearner as sl
        >>> class Meter:
        ...     days = -1
        ...     def __init__(self):
        ...         self.bill()
        ...     def bill(self):
        ...         self.days += 1
        ...         sl.call_later("1 day", self.bill)
        >>> with VirtualCluster() as cluster:
        ...     meter = cluster.actor(Meter)
        ...     cluster.skip("30 days")
        ...     print(meter.days)
        30
        """
        seconds = in_seconds(duration, "duration", "no time has passed")
        if not 0 <= seconds < math.inf:
            raise InvalidSpec(f"duration={duration!r} must be finite and 0 or more; no time has passed.")
        session = cast("VirtualSession", self._session)
        _ = session.transport  # raises unless the session is open
        if not dates.can_be_moved():
            raise session.world.refuse(
                "skip() cannot move datetime.now() here; no time has passed. It needs time-machine 3.6, which a "
                "browser lacks, and no other tool may be setting the date. Otherwise, use cluster.sleep()."
            )
        work = skipping.skip(session.world, session.simulation.plane, seconds)
        return cast("VirtualRunner", session.runner).run(work, seconds + _LONGEST)

    @property
    def closed(self) -> bool:
        """Whether it has been closed."""
        return self._session.closed
