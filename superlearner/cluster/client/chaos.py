"""Fault injection: kills, pauses and link faults. Every fault is real, and is recorded before it takes effect."""

import asyncio
import copy
from collections.abc import Callable, Coroutine, Generator, Iterable, Sequence
from contextlib import nullcontext, suppress
from typing import Any, Concatenate, Self, cast

from superlearner._util.call_mode import Async, HasMode, ModalMethod, Mode, awaitable_if_async
from superlearner._util.durations import Duration, in_seconds
from superlearner._util.signal_numbers import SIGKILL
from superlearner.cluster.client.chaos_schedule import ScheduleRunner
from superlearner.cluster.client.connection.session import Session
from superlearner.cluster.client.connection.validation import check_names, split_target
from superlearner.cluster.client.sandboxes.handle import SandboxHandle
from superlearner.cluster.client.sandboxes.names import id_in
from superlearner.core.concealment import ConcealmentRecord
from superlearner.core.fault_kinds import FAULTS, Step, bind, check_arguments, unavailable, with_seconds
from superlearner.core.history import Event
from superlearner.core.info import HeldStep
from superlearner.core.link_faults import FaultRecord
from superlearner.core.sandbox_references import SandboxLike
from superlearner.errors import InvalidSpec, NoConnection, SuperlearnerError, Unsupported


class Fault(FaultRecord, HasMode[Mode]):
    """An active fault. Revert it with `revert`, or use it in a ``with`` block.

    >>> with cluster.chaos.cut("alpha", "beta"):     # doctest: +SKIP
    ...     ...
    """

    __eq__ = object.__eq__
    __hash__ = object.__hash__

    def __init__(self, session: Session, record: FaultRecord) -> None:
        super().__init__(record.id, record.kind, record.detail, record.at)
        self._session: Any = session

    def __repr__(self) -> str:
        return f"<Fault {self.id}: {self.detail}>"

    @awaitable_if_async
    def revert(self) -> bool:
        """Revert the fault and wait until it has no effect; return False if it was no longer active."""
        return self._session.run(self._revert())

    async def _revert(self) -> bool:
        return bool(await self._session.transport.ask_exempt("revert", id=self.id))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.revert()


class Injection:
    """A fault to be injected by asynchronous code: ``await`` it, or use it in ``async with``."""

    def __init__(self, work: Coroutine[Any, Any, Fault[Async]]) -> None:
        self._work = work
        self._fault: Fault[Async] | None = None

    def __await__(self) -> Generator[Any, None, Fault[Async]]:
        return self._work.__await__()

    async def __aenter__(self) -> Fault[Async]:
        self._fault = await self._work
        return self._fault

    async def __aexit__(self, *_: object) -> None:
        assert self._fault is not None
        await self._fault._revert()  # noqa: SLF001 - it is this module's


def _injection_if_async[**P](
    method: Callable[Concatenate[Any, P], Fault],
) -> ModalMethod[P, Fault, Injection]:
    """Declare that on an asynchronous cluster the method returns an `Injection`."""
    return cast("ModalMethod[P, Fault, Injection]", method)


class Chaos(HasMode[Mode]):
    """Injects faults into a cluster; available as ``cluster.chaos``.

    Lasting faults (all but the kills) return a `Fault`. They are listed by `faults`, and end with `Fault.revert`,
    with their ``with`` block, or with `heal`. The endpoints of a link are node names, ``"scheduler"``, ``"client"``
    (all clients), or ``"*"`` (all other endpoints).

    Link faults work in clusters started by `superlearner.Cluster` or ``superlearner start``, and in Dask clusters
    that use ``faulty+tls://``; elsewhere they raise `Unsupported`.
    """

    def __init__(self, session: Session) -> None:
        self._session: Any = session

    # -- Killing -------------------------------------------------------------------------------------

    @awaitable_if_async
    def kill_process(self, target: str, reason: Any = "kill") -> None:
        """Kill one process, named ``"sandbox/process"``; its supervisor restarts it according to its spec.

        Parameters
        ----------
        target
            The sandbox's id and the process's registered name, joined by a slash.
        reason
            The reason of the exit signal; ``"kill"`` cannot be trapped.

        Examples
        --------
        >>> cluster.chaos.kill_process("shop/counter")                          # doctest: +SKIP
        """
        sandbox, process = split_target(target)
        return SandboxHandle(self._session, sandbox).kill(process, reason)

    @awaitable_if_async
    def kill_sandbox(self, id: SandboxLike) -> int:
        """Kill the OS process of a sandbox with SIGKILL and return its pid; its node restarts it.

        Parameters
        ----------
        id
            The id or handle of a sandbox, or the name or proxy of an actor.

        Examples
        --------
        >>> counter = cluster.actor(Counter, 41, name="counter")                # doctest: +SKIP
        >>> pid = cluster.chaos.kill_sandbox("counter")                         # doctest: +SKIP
        >>> counter.increment().result()                                        # doctest: +SKIP
        42
        """
        return self._ask(
            "signal_sandbox", sandbox=id_in(self._session, id), number=int(SIGKILL), **self._scope
        )

    @awaitable_if_async
    def kill_node(self, node: str) -> int:
        """Kill a node's worker process with SIGKILL; return its pid once the control plane detects the loss.

        Everything on the node dies with it, and the control plane restarts the sandboxes elsewhere. If a cut link
        hides the loss from the control plane, this returns without waiting for it. On a local cluster, the node
        then restarts under the same name.

        Parameters
        ----------
        node
            The name of a node, as listed by `Cluster.nodes`.

        Examples
        --------
        >>> counter = cluster.actor(Counter, 41, name="counter")                # doctest: +SKIP
        >>> pid = cluster.chaos.kill_node(cluster.whereis("counter").node)      # doctest: +SKIP
        >>> counter.increment().result()                                        # doctest: +SKIP
        42
        """
        return self._ask("signal_node", node=node, number=int(SIGKILL), **self._scope)

    @awaitable_if_async
    def kill_scheduler(self) -> None:
        """Kill the scheduler process with SIGKILL; return once a new scheduler responds.

        All nodes die with it. The guardian of a local cluster starts a new scheduler, and every sandbox recovers
        from its newest checkpoint on disk, with a higher epoch. Dask's own tasks do not: the new scheduler knows none
        of them, so the futures of every Dask client are cancelled, including finished ones. Other clusters raise
        `Unsupported`, because nothing would restart their scheduler.
        """
        return self._session.run(self._kill_scheduler())

    # -- Pausing -------------------------------------------------------------------------------------

    @_injection_if_async
    def pause_node(self, node: str, seconds: Duration | None = None, *, sandboxes: bool = False) -> Fault:
        """Freeze a node's worker process with SIGSTOP, for `seconds` or until the fault is reverted.

        Its connections stay open; the node just stops responding. The OS processes of its sandboxes keep running but
        cannot be reached. They are suspended once their lease expires. With `sandboxes` they freeze too, as when a
        whole machine stalls; only fencing then keeps them from acting on stale state when they resume.
        """
        return self._inject("pause_node", node=node, seconds=seconds, sandboxes=sandboxes)

    @_injection_if_async
    def pause_sandbox(self, id: SandboxLike, seconds: Duration | None = None) -> Fault:
        """Freeze the OS process of a sandbox, for `seconds` or until the fault is reverted."""
        return self._inject("pause_sandbox", sandbox=id_in(self._session, id), seconds=seconds)

    # -- Stepping ------------------------------------------------------------------------------------

    @_injection_if_async
    def hold(self, id: SandboxLike, seconds: Duration) -> Fault:
        """Make a sandbox's migrations and failovers wait for `next_step` before each step, for `seconds` in all.

        The steps are ``start`` (the new instance), ``switch`` (calls to it), and for a migration ``stop`` (the old
        instance). `SandboxInfo.held` is the one that waits. Calls wait until the switch, and so does a migration's
        caller. Any other start of a new instance, as in a restart of its group, is held like a failover.

        When the hold expires or is reverted, the remaining steps follow. It also ends if the sandbox is destroyed.
        """
        return self._inject("hold", sandbox=id_in(self._session, id), seconds=seconds)

    @awaitable_if_async
    def next_step(self, id: SandboxLike) -> HeldStep | None:
        """Release the step of a sandbox that `hold` is delaying, and return it; None if no step is waiting.

        This does not wait for the step to finish.
        """
        return self._ask("next_step", sandbox=id_in(self._session, id))

    # -- Links ---------------------------------------------------------------------------------------

    @_injection_if_async
    def partition(self, groups: Iterable[Iterable[str]]) -> Fault:
        """Cut all links between the groups, such as ``[["alpha"], ["beta", "gamma"]]``.

        The scheduler is in the group that names ``"scheduler"``, otherwise in the first largest one; clients
        are in the scheduler's group. Unlisted nodes form one more group.

        Parameters
        ----------
        groups
            Lists of node names; a single name stands for a group of one.

        Returns
        -------
        Fault
            The partition lasts until it is reverted, or its ``with`` block ends.

        Examples
        --------
        >>> with cluster.chaos.partition([["alpha"], ["beta", "gamma"]]):       # doctest: +SKIP
        ...     cluster.sleep(2)
        """
        try:
            sides = [[side] if isinstance(side, str) else list(side) for side in groups]
        except TypeError:
            sides = []
        if (
            isinstance(groups, str)
            or not sides
            or not all(isinstance(name, str) for side in sides for name in side)
        ):
            raise InvalidSpec(
                f"groups={groups!r} must be groups of names, such as "
                '[["alpha"], ["beta", "gamma"]]; no fault was injected.'
            )
        return self._inject("partition", groups=sides)

    @_injection_if_async
    def cut(self, a: str, b: str, *, one_way: bool = False) -> Fault:
        """Cut the link between two endpoints: connections stay open, but no data passes until the fault is reverted.

        `one_way`: cut only the direction from `a` to `b`.
        """
        return self._inject("cut", a=a, b=b, one_way=one_way)

    @_injection_if_async
    def delay(
        self,
        a: str,
        b: str,
        seconds: Duration,
        *,
        jitter: Duration = 0.0,
        one_way: bool = False,
        seed: int = 0,
    ) -> Fault:
        """Delay each message between two endpoints by `seconds`, plus a random delay of up to `jitter`."""
        return self._inject("delay", a=a, b=b, seconds=seconds, jitter=jitter, one_way=one_way, seed=seed)

    @_injection_if_async
    def slow(self, a: str, b: str, bytes_per_second: float, *, one_way: bool = False) -> Fault:
        """Limit the bandwidth between two endpoints, in each direction."""
        return self._inject("slow", a=a, b=b, bytes_per_second=bytes_per_second, one_way=one_way)

    @_injection_if_async
    def drop(self, a: str, b: str, probability: float, *, one_way: bool = False, seed: int = 0) -> Fault:
        """Drop each message between two endpoints with the given probability.

        A dropped message breaks its connection, and both ends see it closed, since these are streams. A node that
        loses its connection to the scheduler counts as lost, and its process is restarted: immediately, or after half a
        minute if the response to its registration was dropped.
        """
        return self._inject("drop", a=a, b=b, probability=probability, one_way=one_way, seed=seed)

    @_injection_if_async
    def flap(
        self, a: str, b: str, *, cut_for: Duration = 1.0, open_for: Duration = 1.0, one_way: bool = False
    ) -> Fault:
        """Cut the link between two endpoints for `cut_for` seconds, restore it for `open_for`, and repeat."""
        return self._inject("flap", a=a, b=b, cut_for=cut_for, open_for=open_for, one_way=one_way)

    # -- Concealing ----------------------------------------------------------------------------------

    @awaitable_if_async
    def conceal(self) -> Concealment[Mode]:
        """Begin a `Concealment`, whose faults stay secret until it ends. A cluster has at most one at a time.

        Examples
        --------
        >>> hidden = cluster.chaos.conceal()                                    # doctest: +SKIP
        >>> fault = hidden.delay("alpha", "beta", 0.5)                          # doctest: +SKIP
        >>> cluster.chaos.faults()                                              # doctest: +SKIP
        []
        >>> [event.kind for event in hidden.end()]                              # doctest: +SKIP
        ['fault_injected', 'fault_reverted']
        """
        return self._session.run(self._conceal())

    @awaitable_if_async
    def concealment(self) -> Concealment[Mode] | None:
        """Return the active concealment, whichever client began it, or None. It is active until its nodes are up."""
        return self._session.run(self._concealment())

    async def _conceal(self) -> Concealment[Mode]:
        transport = self._session.transport
        record = await transport.ask_exempt("conceal")

        async def attend() -> None:
            # No fault can break this connection or hide that it has closed, so it tells whether this client lives.
            with suppress(SuperlearnerError):  # the control plane has exited
                await transport.ask_exempt("attend_concealment", concealment=record.id)

        attending = asyncio.create_task(attend(), name="superlearner-concealment")

        async def leave(_cluster_stays: bool) -> None:
            attending.cancel()
            await asyncio.gather(attending, return_exceptions=True)

        self._session.before_close.append(leave)
        return self._concealment_of(record)

    async def _concealment(self) -> Concealment[Mode] | None:
        record = await self._session.transport.ask_exempt("concealment")
        return None if record is None else self._concealment_of(record)

    def _concealment_of(self, record: ConcealmentRecord) -> Concealment[Mode]:
        return Concealment(self._session, record)

    @property
    def _scope(self) -> dict[str, str]:
        """The arguments that assign a request to a concealment."""
        return {}

    # -- Ending --------------------------------------------------------------------------------------

    @awaitable_if_async
    def heal(self) -> list[str]:
        """Revert all faults, including other clients'; return their ids once none is in effect."""
        return self._ask("heal", **self._scope)

    @awaitable_if_async
    def faults(self) -> list[Fault[Mode]]:
        """Return the active faults, oldest first."""
        return self._session.run(self._faults())

    def explored(self) -> Any:
        """Return a context manager for the block in which `superlearner.testing.explore` injects faults.

        It works with ``with`` and ``async with``. Outside of ``explore`` it does nothing.
        """
        return nullcontext()

    @awaitable_if_async
    def run(
        self, schedule: Sequence[tuple[Duration, str, Any]], seed: int = 0
    ) -> list[tuple[float, str, Any]]:
        """Inject faults on a schedule, then heal them; return when the run is complete.

        Parameters
        ----------
        schedule
            Items ``(seconds from the start, fault, arguments)``: a method's name, and its arguments as a list or a
            dict, such as ``(2.0, "cut", ["alpha", "beta"])``. ``"any"`` stands for a random node or sandbox that
            is running at that time.
        seed
            Seeds these choices, and the faults that have no seed of their own.

        Returns
        -------
        list
            The injected faults: the seconds from the start, the fault, and its arguments by name.
        """
        if isinstance(schedule, str | bytes) or not isinstance(schedule, Iterable):
            raise InvalidSpec(f"schedule={schedule!r} must be a list of steps; no fault was injected.")
        check_arguments("run", {"seed": seed})
        return self._session.run(self._run([self._checked(step) for step in schedule], seed))

    def _checked(self, step: Any) -> Step:
        try:
            seconds, fault, arguments = step
            seconds = in_seconds(seconds, "seconds", "no fault was injected")
        except TypeError, ValueError, InvalidSpec:
            raise InvalidSpec(
                f"{step!r} is not a valid step; no fault was injected. Use (seconds, fault, arguments), such as "
                '(2.0, "cut", ["alpha", "beta"]).'
            ) from None
        cluster = "real" if self._session.real else "virtual"
        known = sorted(name for name in FAULTS if hasattr(self, name))
        valid = [name for name in known if cluster in FAULTS[name].clusters]
        if fault not in valid:
            error_class = Unsupported if fault in known else InvalidSpec
            raise error_class(
                f"{unavailable(fault, cluster)}; no fault was injected. Valid faults: {', '.join(valid)}."
            )
        arguments = with_seconds(bind(fault, arguments))
        arguments = {name: id_in(self._session, value) for name, value in arguments.items()}
        check_arguments(fault, arguments)
        return Step(seconds, fault, arguments)

    async def _faults(self) -> list[Fault[Mode]]:
        return [
            Fault(self._session, record)
            for record in await self._session.transport.ask_exempt("faults", **self._scope)
        ]

    async def _run(self, steps: list[Step], seed: int) -> list[tuple[float, str, Any]]:
        awaited = copy.copy(self)
        awaited._session = self._session.awaited()  # noqa: SLF001 - it is the same class
        runner = ScheduleRunner(self._session.transport, seed, awaited)
        try:
            await runner.run(steps)
        except SuperlearnerError as error:
            if ran := [done.step.verb for done in runner.done if done.refused is None]:
                error.add_note(f"Earlier steps of the schedule did take effect: {', '.join(ran)}.")
                error.definite = False
            raise
        finally:
            await runner.heal()
        return [(done.at, done.step.verb, done.arguments) for done in runner.done]

    # -- Implementation ------------------------------------------------------------------------------

    def _inject(self, kind: str, **detail: Any) -> Fault:
        check_names(detail)
        work = self._injected(kind, with_seconds(detail))
        return cast("Fault", Injection(work) if self._session.asynchronous else self._session.run(work))

    async def _injected(self, kind: str, detail: dict[str, Any]) -> Fault[Any]:
        return Fault(
            self._session,
            await self._session.transport.ask_exempt("inject", kind=kind, detail=detail, **self._scope),
        )

    async def _kill_scheduler(self) -> None:
        transport = self._session.transport
        with suppress(NoConnection):  # the scheduler dies before it can respond
            await transport.ask_exempt("signal_scheduler", number=int(SIGKILL))
        await transport.ask("hello")  # waits for the new scheduler

    def _ask(self, verb: str, **kwargs: Any) -> Any:
        check_names(kwargs)
        return self._session.run(self._session.transport.ask_exempt(verb, **kwargs))


class Concealment(Chaos[Mode]):
    """Injects faults in secret, with the methods of `Chaos`; returned by `Chaos.conceal`.

    Its faults act normally, and their effects are visible. The faults themselves stay out of the snapshot, the event
    log, and the `faults` and `heal` of ``cluster.chaos``; this object's own `faults` and `heal` cover only them.
    It lasts until `end`, or until the client that began it closes or dies. Objects for the same concealment are equal.
    """

    def __init__(self, session: Session, record: ConcealmentRecord) -> None:
        self._session = session
        self._record = record

    def __repr__(self) -> str:
        return f"<Concealment {self._record.id[:8]}>"

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Concealment) and other._record == self._record

    def __hash__(self) -> int:
        return hash(self._record.id)

    @awaitable_if_async
    def end(self) -> list[Event]:
        """Revert all faults, reveal the concealed ones, and restore the nodes that existed at the start.

        Nodes that were added since are drained, and missing ones are started with their labels. This returns once all
        are up. A second call, from any client, returns the same events and changes nothing.

        Returns
        -------
        list of Event
            The withheld ``fault_injected`` and ``fault_reverted`` events, oldest first. The log gets one
            ``fault_revealed`` for each fault instead.
        """
        return self._ask("end_concealment", record=self._record)

    async def _kill_scheduler(self) -> None:
        raise Unsupported(
            "A concealment does not outlive the scheduler, so it cannot kill it; nothing was done. "
            "Use cluster.chaos.kill_scheduler()."
        )

    @property
    def _scope(self) -> dict[str, str]:
        return {"concealment": self._record.id}
