"""The fast path of actor calls from a client: no task per call, and one wake-up of the event loop per burst."""

import asyncio
from collections import deque
from collections.abc import Coroutine, Mapping
from typing import Any

from superlearner._util.wakeups import call_on
from superlearner.cluster.client.actors.call_slots import CallSlots
from superlearner.cluster.client.actors.future import ActorFuture, closed_during_call
from superlearner.cluster.client.connection.call_reports import SentMessage
from superlearner.cluster.client.connection.transport import ClusterTransport, cluster_replaced
from superlearner.cluster.wire.channel import Response
from superlearner.errors import NotSerializable
from superlearner.sandbox.actors.server import PROCESS, Invoke
from superlearner.sandbox.payloads import payload
from superlearner.sandbox.payloads.parcel import Payload
from superlearner.sandbox.protocol.statuses import OK


class CallPipeline:
    """Passes requests from any thread to `transport`, in order. `slots` has those of each durable actor."""

    def __init__(
        self, transport: ClusterTransport, loop: asyncio.AbstractEventLoop, slots: Mapping[str, CallSlots]
    ) -> None:
        self._transport = transport
        self._slots = slots
        self._loop = loop
        self._queue: deque[_Call] = deque()
        self._scheduled = False
        self._call_type = _Call

    def set_reporting(self, *, enabled: bool) -> None:
        """Set whether new calls are reported to recordings. Both kinds share the queue, so they stay in order."""
        self._call_type = _ReportedCall if enabled else _Call

    def submit(self, future: ActorFuture[object], sandbox: str, body: Payload, *, has_id: bool) -> None:
        """Send a request, whose outcome completes `future`."""
        try:
            self._queue.append(self._call_type(self._transport, future, sandbox, body, has_id=has_id))
            if not self._scheduled:
                self._scheduled = True
                self._loop.call_soon_threadsafe(self._send_queued)
        except BaseException:
            # After an interrupt the flag may be set although the loop was not woken, and no later call would wake it.
            call_on(self._loop, self._send_queued)
            raise

    def _send_queued(self) -> None:
        self._scheduled = False
        for _ in range(len(self._queue)):
            self._queue.popleft().begin(self._slots)


class _Call:
    """The `Waiter` of one call. Unless the first attempt succeeds, the transport's retry rules take over.

    A call with a request id holds one of its actor's `slots` from its first attempt to its end.
    """

    __slots__ = ("_body", "_cluster", "_future", "_position", "_sandbox", "_slots", "_transport", "_verb")

    def __init__(
        self,
        transport: ClusterTransport,
        future: ActorFuture[object],
        sandbox: str,
        body: Payload,
        *,
        has_id: bool,
    ) -> None:
        self._transport = transport
        self._future = future
        self._verb = "once" if has_id else "call"
        self._sandbox = sandbox
        self._body = body

    def begin(self, slots: Mapping[str, CallSlots]) -> None:
        self._slots = slots[self._sandbox] if self._verb == "once" else None
        if self._slots is None or self._slots.take(self._future._entity_key):  # noqa: SLF001
            self._send()
            return
        self._cluster = self._transport.cluster_id
        granted = self._future._slot = self._slots.wait(self._future._entity_key)  # noqa: SLF001
        granted.add_done_callback(self._on_slot)

    def _on_slot(self, granted: asyncio.Future[None]) -> None:
        assert self._slots is not None
        self._slots.resume(granted)
        self._future._slot = None  # noqa: SLF001
        if self._future.cancelled():
            self._drop(asyncio.CancelledError())
        elif granted.cancelled():
            self._drop(closed_during_call())
        elif self._transport.cluster_id != self._cluster:
            self._drop(cluster_replaced(self._sandbox))
        else:
            self._send()
            return
        if not granted.cancelled():
            self._slots.release(self._future._entity_key)  # noqa: SLF001

    def _drop(self, error: BaseException) -> None:
        """End the call without sending it, or sending it again; a cancelled future ignores the error."""
        self._future._fail(error)  # noqa: SLF001

    def _end(self, _: object = None) -> None:
        self._position.finish()
        if self._slots is not None:
            self._slots.release(self._future._entity_key)  # noqa: SLF001

    def _send(self) -> None:
        self._position = self._transport.submit(self, self._verb, self._sandbox, PROCESS, self._body)
        if self._position.place is None:
            self._hand_over(None)

    def done(self) -> bool:
        return False

    def exception(self) -> None:
        return None

    def set_result(self, response: Response, /) -> None:
        if response[0] != OK:
            self._hand_over(response)
            return
        self._end()
        try:
            outcome = payload.loads(response[1], "the reply")
        except NotSerializable as error:
            self._future._fail(error)  # noqa: SLF001 - internal to this package
        else:
            self._future._finish(outcome)  # noqa: SLF001

    def set_exception(self, error: BaseException, /) -> None:
        self._hand_over(error)

    def _hand_over(self, attempt: Response | BaseException | None) -> None:
        if self._future.cancelled():  # a retry would execute it
            self._end()
            self._drop(asyncio.CancelledError())
            return
        # The task may be cancelled before it begins.
        task = self._future._run(self._remaining_work(attempt))  # noqa: SLF001 - internal to this package
        task.add_done_callback(self._end)

    def _remaining_work(self, attempt: Response | BaseException | None) -> Coroutine[Any, Any, Any]:
        return self._transport.request(
            self._verb,
            self._sandbox,
            PROCESS,
            self._body,
            timeout=None,
            idempotent=self._verb == "once",
            position=self._position,
            attempt=attempt,
        )


class _ReportedCall(_Call):
    """A call during a recording."""

    __slots__ = ("_message",)

    def begin(self, slots: Mapping[str, CallSlots]) -> None:
        self._message = SentMessage(self._transport, "call", f"{self._sandbox}/{PROCESS}", self._request())
        super().begin(slots)

    def _request(self) -> Any:
        if type(self._body) is not bytes:  # large arguments are not read
            return Invoke(self._future._method, self._body, self._future._ticket)  # noqa: SLF001
        message = payload.loads(self._body)  # the arguments in it stay pickled
        return message if self._verb == "call" else message[-1]

    def set_result(self, response: Response, /) -> None:
        self._hand_over(response)

    def _drop(self, error: BaseException) -> None:
        self._message.fail(error)
        super()._drop(error)

    async def _remaining_work(self, attempt: Response | BaseException | None) -> Any:
        return await self._message.outcome(super()._remaining_work(attempt))
