"""`SessionCalls`: how a client's session sends calls to actors."""

import asyncio
import atexit
import threading
from collections import defaultdict
from collections.abc import Callable, Coroutine, Hashable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any, cast

from superlearner.cluster.client.actors.call_pipeline import CallPipeline
from superlearner.cluster.client.actors.call_slots import CallSlots
from superlearner.cluster.client.actors.future import ActorFuture, blocking_calls, register_with_dask
from superlearner.cluster.client.actors.owner import ActorOwner
from superlearner.cluster.client.connection import call_reports, validation
from superlearner.cluster.client.connection.cancelled_calls import queued_in_client
from superlearner.cluster.client.connection.session import Session, Transport, open_sessions
from superlearner.cluster.client.connection.task_reports import TaskReports, recorded_task
from superlearner.cluster.client.connection.transport import ClusterTransport, cluster_replaced
from superlearner.errors import SuperlearnerError, in_words
from superlearner.sandbox.actors.server import PROCESS, Invoke, MethodResult
from superlearner.sandbox.calls.actor_messages import INTERNAL


class SessionCalls:
    """The `ActorCalls` of an open session."""

    def __init__(self, session: Session) -> None:
        self.session = session
        self.loop = session.loop
        self._transport = session.transport
        self.transport: Transport | None = self._transport
        self._runner = session.runner
        self.in_flight: dict[ActorFuture[Any], object] = {}
        self.message_limit: Callable[[], int] | None = validation.message_limit
        self.owner = ActorOwner(session, self.in_flight)
        self._slots: defaultdict[str, CallSlots] = defaultdict(CallSlots)
        self._pipeline: CallPipeline | None = None
        self._recordings = 0
        self._recordings_lock = threading.Lock()
        if session.real:
            register_with_dask()
            if type(self._transport) is ClusterTransport:
                self._pipeline = CallPipeline(self._transport, self.loop, self._slots)
        session.before_close.append(self._close)

    @classmethod
    def of(cls, session: Session) -> SessionCalls:
        """Return the instance that a session shares with its copies, creating it on first use."""
        if SessionCalls not in session.attached:
            session.attached.setdefault(SessionCalls, cls(session.original))  # another thread may be first
        return cast("SessionCalls", session.attached[SessionCalls])

    @property
    def cluster_id(self) -> str | None:
        """The id of the Dask cluster; it changes if the scheduler is restarted without a state directory."""
        return self._transport.cluster_id

    @property
    def is_quiet(self) -> bool:
        """Whether a check, a sweep or a search is using the session."""
        return self.session.output.is_quiet

    async def _close(self, release: bool) -> None:
        self._pipeline = None
        try:
            await self.owner.close(release=release)
        finally:
            # A call without a task would wait forever once the event loop has stopped.
            for slots in self._slots.values():
                slots.cancel_waiters()

    def call_actor(
        self, sandbox: str, request: Any, request_id: str | None, entity: Hashable = None
    ) -> Coroutine[Any, Any, MethodResult]:
        """Send a request to an actor; a method call is retried only if it has an id."""
        self._runner.refuse_fork()
        message = request if request_id is None else (None, request_id, request)
        send = partial(
            self.session.transport.request,
            "call" if request_id is None else "once",
            sandbox,
            PROCESS,
            validation.serialized_message(message),
            timeout=None,
            idempotent=request_id is not None or not isinstance(request, Invoke),
        )
        work = send() if request_id is None else self._in_turn(sandbox, entity, send)
        if (task := recorded_task()) is None or type(request) in INTERNAL:
            return work
        return TaskReports.of(self.session).reported(task, work, "call", f"{sandbox}/{PROCESS}", request)

    @contextmanager
    def reporting(self) -> Iterator[None]:
        """Report the calls of actors to recordings during the block."""
        self._count_recording(1)
        try:
            yield
        finally:
            self._count_recording(-1)

    def _count_recording(self, change: int) -> None:
        # The code that sends is replaced, so that other calls do not even test for a recording.
        with self._recordings_lock:
            self._recordings += change
            if self._recordings:
                self.call_actor = self._call_and_report  # type: ignore[method-assign]
            else:
                del self.call_actor
            if (pipeline := self._pipeline) is not None:
                pipeline.set_reporting(enabled=self._recordings > 0)

    def _call_and_report(
        self, sandbox: str, request: Any, request_id: str | None, entity: Hashable = None
    ) -> Coroutine[Any, Any, MethodResult]:
        work = SessionCalls.call_actor(self, sandbox, request, request_id, entity)
        if type(request) in INTERNAL or recorded_task():
            return work
        return call_reports.reported(work, self._transport, "call", f"{sandbox}/{PROCESS}", request)

    def submit_call(self, future: ActorFuture[Any], sandbox: str, request: Any, id: str | None) -> bool:
        """Send a request through the pipeline; return False if it needs `call_actor`."""
        pipeline = self._pipeline  # another thread may close the session
        if pipeline is None or self._runner.forked:
            return False
        if id is None and type(request) is not Invoke:  # the pipeline would not retry it
            return False
        if future._caller is not None and future._caller.recordings:  # noqa: SLF001 - `call_actor` reports it
            return False
        body = validation.serialized_message(request if id is None else (None, id, request))
        pipeline.submit(future, sandbox, body, has_id=id is not None)
        return True

    async def command(self, sandbox: str, verb: str, argument: Any) -> Any:
        """Send a command to an actor's sandbox, which handles it even while a method runs."""
        body = validation.serialized_message(((argument,), {}))
        return await self.session.transport.request("command", sandbox, verb, body, timeout=None)

    async def _in_turn[T](
        self, sandbox: str, entity: Hashable, send: Callable[[], Coroutine[Any, Any, T]]
    ) -> T:
        """Send a call of a durable actor once it has a slot."""
        cluster = self.cluster_id
        slots = self._slots[sandbox]
        with queued_in_client():
            await slots.acquire(entity)
        try:
            if self.cluster_id != cluster:
                raise cluster_replaced(sandbox)
            return await send()
        finally:
            slots.release(entity)

    def deadlock_of(self, sandbox: str) -> str | None:
        """Return the cycle that an actor is known to be stuck in or behind, in words."""
        return self.session.state_warnings.deadlock_of(sandbox)

    async def why_waiting(self, sandbox: str, seconds: float) -> str:
        """Return within `seconds` why an actor is not running, or which calls block it; otherwise an empty string."""
        deadline = self.loop.time() + seconds
        try:
            async with asyncio.timeout_at(deadline):
                info = await self.session.transport.ask("sandbox", sandbox=sandbox)
        except TimeoutError:
            return f"{self._transport.why_silent} (no reply within {seconds:g} s)"
        except SuperlearnerError as error:
            return in_words(error)
        if info.status != "running":
            return in_words(info.reason or f"it is {info.status}")
        return await blocking_calls(self, sandbox, deadline - self.loop.time())


@atexit.register
def _finish_calls() -> None:
    """Let actor calls finish, and release the unnamed actors, before this process exits."""
    for session in open_sessions():
        if SessionCalls in session.attached:
            SessionCalls.of(session).owner.close_at_exit()
