"""`ActorFuture`: the result of a method call that is in flight.

It does not import Dask, since sandboxes use it too. `register_with_dask` makes it a virtual subclass of
`BaseActorFuture`, for the type checks of programs written for Dask's actors.
"""

from __future__ import annotations

import asyncio
import contextlib
import copy
import math
import sys
import threading
from collections.abc import Awaitable, Callable, Coroutine, Generator, Hashable
from concurrent.futures import CancelledError, InvalidStateError
from functools import partial
from typing import TYPE_CHECKING, Any, NoReturn, Protocol

from superlearner._util.cpython_compat.event_loops import running_loop
from superlearner._util.cpython_compat.stdlib import (
    CANCELLED_STATES,
    exception_of,
    lock_of,
    replace_result,
    replace_waiting,
    result_of,
    state_of,
)
from superlearner._util.durations import Duration, in_seconds
from superlearner._util.interrupts import InterruptibleFuture, guarded, wait_for_result, wait_until_done
from superlearner._util.running_cell import in_running_cell
from superlearner._util.wakeups import Wakeup, call_on
from superlearner.cluster.client.actors.future_misuse import refuse_comparison, refuse_truth_test
from superlearner.cluster.client.actors.unread_errors import NO_REPLY, UnreadError
from superlearner.cluster.client.connection.cancelled_calls import Withdrawn, stop_sending
from superlearner.cluster.client.connection.origin import returned_by
from superlearner.errors import ClusterClosed, NoConnection, NotSerializable, ProcessDied, SuperlearnerError
from superlearner.pickling.classes import copies as class_copies
from superlearner.pickling.classes.identity import Conflict
from superlearner.sandbox.actors.server import PROCESS, MethodResult
from superlearner.sandbox.calls.caller_reports import report_timeout
from superlearner.sandbox.payloads import payload
from superlearner.sandbox.payloads.changed_classes import own_error, own_reply, warn_once
from superlearner.sandbox.payloads.error_chains import drop_tracebacks
from superlearner.sandbox.payloads.parcel import LARGE, Payload

if TYPE_CHECKING:
    from superlearner.cluster.client.connection.session import Transport

#: Seconds that an actor has to confirm a cancellation or an acknowledgement.
_COMMAND_TIMEOUT = 5.0
#: The least and the most seconds for finding the reason of a timeout, and their share of that timeout.
_MIN_EXPLAINING = 0.25
_MAX_EXPLAINING = 1.0
_EXPLAINING_SHARE = 0.25
#: How the message of a timeout ends.
_BEFORE_CANCEL = (
    "it was not cancelled. Call result() again, or await the future. If it is stuck, cancel() it and then restart the "
    "actor's sandbox, with skip_call=True if it hangs in a stored call or timer."
)
_AFTER_CANCEL = "cancel() does not interrupt a running method. To end it, restart the actor's sandbox."
_NOT_RETRIED = "The call was cancelled, so it was not retried. It may have taken effect: check the state."


class ActorCalls(Protocol):
    """How calls reach actors: `SessionCalls` in a client, `FromSandbox` in a sandbox."""

    #: Calls in flight, each keeping its proxy, and so an unnamed actor, alive.
    in_flight: dict[ActorFuture[Any], object]
    #: Returns the maximum size of a call's arguments in bytes; None: there is no limit.
    message_limit: Callable[[], int] | None
    #: The client's connection; None in a sandbox.
    transport: Transport | None

    @property
    def cluster_id(self) -> str | None:
        """The id of the cluster that the calls go to."""

    @property
    def loop(self) -> asyncio.AbstractEventLoop:
        """The event loop that runs the calls."""

    @property
    def is_quiet(self) -> bool:
        """Whether calls are made to fail on purpose, so that unread exceptions are not logged."""

    def call_actor(
        self, sandbox: str, request: Any, request_id: str | None, entity: Hashable = None
    ) -> Coroutine[Any, Any, MethodResult]:
        """Send a request to an actor; a method call is retried only if it has an id."""

    def submit_call(self, future: ActorFuture[Any], sandbox: str, request: Any, id: str | None) -> bool:
        """Send a request on a faster path than `call_actor`; return False if there is none."""

    def command(self, sandbox: str, verb: str, argument: Any) -> Awaitable[Any]:
        """Send a command to an actor's sandbox, which handles it even while a method runs."""

    def deadlock_of(self, sandbox: str) -> str | None:
        """Return the cycle that an actor is known to be stuck in or behind, in words."""

    async def why_waiting(self, sandbox: str, seconds: float) -> str:
        """Return within `seconds` why an actor is not running, or which calls block it; otherwise an empty string."""


async def blocking_calls(calls: ActorCalls, sandbox: str, seconds: float) -> str:
    """Ask an actor which of its calls block others; return an empty string if it does not respond."""
    with contextlib.suppress(SuperlearnerError, TimeoutError):
        async with asyncio.timeout(seconds):
            return str(await calls.command(sandbox, "blocking_calls", PROCESS))
    return ""


class ActorFuture[T](InterruptibleFuture[T]):
    """The future of one method call: a `concurrent.futures.Future` that can also be awaited.

    It works with ``wait`` and ``as_completed`` of `concurrent.futures` and of Dask, and with ``Client.gather``.
    Callbacks run on the event loop of the connection, so they must not block.

    ``asyncio.gather`` and ``wait_for`` accept it; for ``asyncio.wait``, use ``asyncio.wrap_future``.

    Testing its truth, or comparing it with a value, raises ``TypeError``, since ``result()`` is probably missing.

    An exception that is never retrieved is logged when the future is garbage collected, a notebook cell ends, or the
    program exits.
    """

    #: The name of the method; set by the proxy, and empty if an attribute is read.
    _method = ""
    #: The call as it was written, if it is an entity's: the proxy would name only its shard.
    _label = ""
    #: Identifies the entity that is called, if there is one.
    _entity_key: Hashable = None
    _unread: UnreadError | None = None

    #: Whether `cancel` was called before the call finished.
    _cancel_requested = False
    #: Whether closing its connection has reported it as unfinished.
    _is_reported = False
    #: While the call waits in the pipeline for one of its actor's `CallSlots`: what it waits for.
    _slot: asyncio.Future[None] | None = None

    def __init__(self, way: ActorCalls, proxy: Any) -> None:
        super().__init__()
        if way.transport is None and "distributed" in sys.modules:  # a sandbox whose own code uses Dask
            register_with_dask()
        # An unnamed actor stops with its proxy, so the future keeps that alive.
        self._route = way
        self._loop = way.loop
        self._proxy = proxy
        #: Identify the call at the actor, for cancellation and retries; set by the proxy.
        self._ticket = -1
        self._request_id: str | None = None
        self._task: asyncio.Task[MethodResult] | None = None
        #: The result, until the first caller of `result` unpickles it in its own thread.
        self._pickled: Payload | None = None
        #: The Dask task that makes the call, whose classes the result gets.
        self._caller = class_copies.current_task()
        self._simulated = hasattr(self._loop, "wait_until")
        if self._simulated and self._loop.wait_until is not None:  # type: ignore[attr-defined]
            replace_waiting(self, partial(_wait_in_simulated_time, self._loop))

    def __repr__(self) -> str:
        return "<ActorFuture: call .result() for its value>"

    def __bool__(self) -> bool:
        refuse_truth_test(sys._getframe().f_back)  # noqa: SLF001 - documented, despite the underscore
        return True

    def __eq__(self, other: object) -> bool:
        refuse_comparison(sys._getframe().f_back, other)
        return NotImplemented  # Python then compares by identity

    __hash__ = object.__hash__

    def _repr_pretty_(self, printer: Any, _cycle: bool) -> None:
        # IPython keeps a cell's value for good, so garbage collection would never log its exception.
        self.add_done_callback(lambda _: self._log_unread())
        printer.text(repr(self))

    def __reduce__(self) -> NoReturn:
        raise TypeError(
            "the future of an actor's call cannot be sent; pass future.result() instead, or in async code "
            "`await future`"
        )

    def __await__(self) -> Generator[Any, None, T]:
        return self._wait().__await__()

    def result(self, timeout: Duration | None = None) -> T:
        """Wait for the method and return its result, or raise its exception.

        `timeout` limits the wait, not the method: seconds, or a Dask duration such as ``"5s"``. When it expires,
        ``TimeoutError`` is raised and you can call `result` again. An invalid duration raises `InvalidSpec`.
        """
        if (error := self.exception(timeout)) is not None:
            try:
                raise error
            finally:
                del error, self  # a cycle through the traceback would keep an unnamed actor alive
        return guarded(lock_of(self), self._unpickled_result)

    def exception(self, timeout: Duration | None = None) -> BaseException | None:
        """Wait for the method as `result` does, and return its exception, or None."""
        if running_loop() is self._loop and not self.done():
            raise SuperlearnerError(
                "result() would block the event loop that runs the call; the call continues. Await the future instead."
            )
        limit = None if timeout is None else _seconds(timeout)
        if self._simulated and not self.done():
            self._loop.wait_until(math.inf if limit is None else limit, self.done)  # type: ignore[attr-defined]
        if not wait_until_done(self, 0.0 if self._simulated else limit):
            report_timeout(self._loop, self._ticket)
            within = timeout if isinstance(timeout, str) or limit is None else f"{limit:g} s"
            why = self._why_waiting(limit or 0.0)
            because = f": {why}" if why else ""
            advice = _AFTER_CANCEL if self._cancel_requested else _BEFORE_CANCEL
            method = f"{self._label}, in {self._proxy._sandbox!r}," if self._label else "The method"  # noqa: SLF001
            raise TimeoutError(f"{method} did not finish within {within}{because}; {advice}")
        if state_of(self) in CANCELLED_STATES:
            raise CancelledError("The call was cancelled before it started; it was not executed.")
        error: BaseException | None = exception_of(self)
        if error is not None and self._unread is not None:
            self._unread.dismiss()
        return error

    def cancel(self) -> bool:
        """Withdraw the call if it is still queued, and never send it again; return whether it was withdrawn.

        A method that is running is not interrupted, and its result still arrives. To end it, restart the actor's
        sandbox afterwards: the call then fails with an error that is not ``definite``, even on a durable actor.

        This waits for the actor's reply, even while a plain method runs. The event loop of the connection cannot
        wait: there it returns False, and the future is cancelled later if the call had not started.

        If the actor's reply is lost, it also returns False, and the future may still be cancelled later.
        """
        if not self.done() and not self._loop.is_closed():
            asking = asyncio.run_coroutine_threadsafe(self._cancel(), self._loop)
            if running_loop() is not self._loop:
                if not self._simulated:
                    # The question is cancelled when the call ends or the connection closes.
                    with contextlib.suppress(CancelledError):
                        wait_for_result(asking)
                elif self._loop.wait_until is not None:  # type: ignore[attr-defined]
                    self._loop.wait_until(math.inf, asking.done)  # type: ignore[attr-defined]
        return self.cancelled()

    # -- Implementation

    def _unpickled_result(self) -> T:
        with lock_of(self):
            if self._pickled is None:
                return result_of(self)
            result, conflicts = self._load(self._pickled)
            if conflicts:
                result = own_reply(self._proxy._sandbox, result, conflicts)  # noqa: SLF001
            replace_result(self, result)
            self._pickled = None
            if conflicts:
                warn_once(self._proxy._sandbox, conflicts)  # noqa: SLF001
            return result

    def _load(self, body: Payload) -> tuple[Any, list[Conflict]]:
        return returned_by(self._route.transport, payload.loads_comparing, body, "the result", self._caller)

    def _log_unread(self) -> None:
        if self._unread is not None:
            self._unread.log()

    def _why_waiting(self, timeout: float) -> str:
        if (cycle := self._route.deadlock_of(self._proxy._sandbox)) is not None:  # noqa: SLF001
            return f"there is a deadlock, in which {cycle}"
        if self._simulated:
            return ""
        seconds = min(max(_MIN_EXPLAINING, _EXPLAINING_SHARE * timeout), _MAX_EXPLAINING)
        asking = self._proxy._why_waiting(seconds)  # noqa: SLF001
        return str(wait_for_result(asyncio.run_coroutine_threadsafe(asking, self._loop)))

    async def _wait(self) -> T:
        # Cancelling the task that awaits it does not cancel the call.
        loop = asyncio.get_running_loop()
        pass_time = getattr(self._loop, "pass_time", None)
        if pass_time is not None and loop is not self._loop:  # a simulated loop
            await pass_time(self.done)
        if not self.done():
            wakeup = Wakeup(loop)
            self.add_done_callback(wakeup)
            try:
                await wakeup.future
            except asyncio.CancelledError:
                report_timeout(self._loop, self._ticket)
                raise
        try:
            return self.result()
        finally:
            del self

    async def _cancel(self) -> None:
        # Retries stop first: the actor may be stuck, or be killed, before it replies to the command.
        self._cancel_requested = True
        if self._slot is not None:
            self._withdraw()
            return
        if self._task is not None:
            stop_sending(self._task)
        asking = asyncio.current_task()
        assert asking is not None
        # Do not wait for an actor that is down once the call has ended here.
        self.add_done_callback(lambda _: call_on(self._loop, asking.cancel))
        if await self._command("cancel_call", (PROCESS, self._ticket)):
            self._withdraw()

    async def _command(self, verb: str, argument: Any) -> Any:
        """Return the actor's reply to a command; None if there is none."""
        with contextlib.suppress(SuperlearnerError, TimeoutError):
            async with asyncio.timeout(_COMMAND_TIMEOUT):
                return await self._route.command(self._proxy._sandbox, verb, argument)  # noqa: SLF001
        return None

    def _withdraw(self) -> bool:
        """Cancel this future and stop retrying its call; return False if it has finished."""
        if self.cancelled() or not super().cancel():
            return self.cancelled()
        self.set_running_or_notify_cancel()  # wakes concurrent.futures.wait
        self._route.in_flight.pop(self, None)
        with contextlib.suppress(RuntimeError):  # the loop is closed
            self._loop.call_soon_threadsafe(self._cancel_task)
        return True

    # These run on the event loop of the connection.

    def _run(self, work: Coroutine[Any, Any, MethodResult]) -> asyncio.Task[MethodResult]:
        self._task = self._loop.create_task(work)
        self._task.add_done_callback(self._on_task_done)
        if self._cancel_requested:
            stop_sending(self._task)
        return self._task

    def _cancel_task(self) -> None:
        if (work := self._task or self._slot) is not None:
            work.cancel()

    def _on_task_done(self, task: asyncio.Task[MethodResult]) -> None:
        self._task = None
        if task.cancelled():
            self._fail(closed_during_call())
        elif (error := task.exception()) is None:
            self._finish(task.result())
        elif self._cancel_requested:
            self._end_cancelled(error)
        else:
            self._fail(error)

    def _end_cancelled(self, error: BaseException) -> None:
        """End a cancelled call that got no reply."""
        if isinstance(error, Withdrawn):
            if not error.may_have_run:
                self._withdraw()
                return
            error = NoConnection(self._proxy._sandbox)  # noqa: SLF001
        if isinstance(error, NoConnection | ProcessDied) and not error.definite:
            error.advice = _NOT_RETRIED
        self._fail(error)

    def _finish(self, outcome: MethodResult) -> None:
        kind = outcome[0]
        body = outcome[1]
        if len(outcome) > 2:
            self._warn(outcome[2])
        if self._request_id is not None and len(body) >= LARGE:
            self._acknowledge(self._request_id)
        if kind == "value":
            self._pickled = body
            self._succeed(None)
        elif kind == "cancelled":
            self._withdraw()
        else:
            try:
                error, conflicts = self._load(body)
            except NotSerializable as unreadable:
                error = unreadable
                conflicts = []
            if conflicts:
                error = own_error(error, conflicts)
            drop_tracebacks(error)  # a cycle through this frame would delay logging it
            self._warn(conflicts)
            self._fail(error)

    def _warn(self, conflicts: list[Conflict]) -> None:
        try:
            in_running_cell(warn_once, self._proxy._sandbox, conflicts)  # noqa: SLF001
        except Warning as warning:  # the program has turned warnings into errors
            self._fail(warning)

    def _acknowledge(self, request_id: str) -> None:
        """Let the actor drop a stored reply now, rather than with the proxy's next call."""
        task = self._loop.create_task(self._command("acknowledge", request_id))
        _acknowledging.add(task)
        task.add_done_callback(_acknowledging.discard)

    def _succeed(self, value: Any) -> None:
        self._route.in_flight.pop(self, None)
        try:  # noqa: SIM105 - hot path
            self.set_result(value)
        except InvalidStateError:  # cancelled
            pass

    def _fail(self, error: BaseException) -> None:
        self._route.in_flight.pop(self, None)
        if self._label:
            error = _noting_call(error, self._label)
        is_expected = self._ends_with_connection(error) or self._cancel_requested or self._route.is_quiet
        if self._method and not self.done() and not is_expected:
            # Before the exception is set, because a waiting thread retrieves it immediately.
            call = self._label or f"{self._method}() of actor {self._proxy._sandbox!r}"  # noqa: SLF001
            self._unread = UnreadError(call, error, self._loop)
        with contextlib.suppress(InvalidStateError):  # cancelled
            self.set_exception(error)

    def _ends_with_connection(self, error: BaseException) -> bool:
        """Return whether an error is no news: closing has reported the call, or its simulation or sandbox is over."""
        if self._simulated or self._route.transport is None:
            return isinstance(error, ClusterClosed)
        return self._is_reported and isinstance(error, NO_REPLY)


_acknowledging: set[asyncio.Task[Any]] = set()


def closed_during_call() -> ClusterClosed:
    """Return the error for a call that was unfinished when its connection was closed."""
    return ClusterClosed("The connection to the actor was closed during the call.")


def _noting_call(error: BaseException, call: str) -> BaseException:
    """Return an error with a note that names its call. One of ours may have ended other calls too, so it is copied."""
    if isinstance(error, SuperlearnerError):
        with contextlib.suppress(Exception):
            original = error
            error = copy.copy(original)
            error.__cause__ = original.__cause__
    with contextlib.suppress(Exception):  # a frozen dataclass accepts no attribute
        error.__notes__ = [*getattr(error, "__notes__", ()), f"The call was {call}."]
    return error


def _wait_in_simulated_time(loop: Any, is_ready: Callable[[], bool], timeout: float | None) -> bool:
    return bool(loop.wait_until(math.inf if timeout is None else timeout, is_ready))


def _seconds(timeout: Duration) -> float | None:
    """Convert a timeout to seconds; None if it exceeds a lock's maximum, and so is no limit."""
    limit = in_seconds(timeout, "timeout", "the call continues")
    return None if limit > threading.TIMEOUT_MAX else limit


def register_with_dask() -> None:
    """Make `ActorFuture` one of Dask's `BaseActorFuture`, for which Dask's functions wait."""
    from superlearner.cluster.dask_compat import actor_futures

    actor_futures.register(ActorFuture)
