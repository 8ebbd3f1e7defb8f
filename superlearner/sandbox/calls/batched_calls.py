"""Batched calls: each replies from within its handler, and the replies are sent as a batch.

A single call has a future and a callback. Batched calls have neither, which makes them cheaper. Frames written before a
reply are still sent before it.
"""

import asyncio
from collections.abc import Callable, Iterable
from itertools import takewhile
from typing import Any

from superlearner.errors import CallTimeout
from superlearner.otp.lowlevel import Kernel, Pid, Process, Sender
from superlearner.pickling.classes.identity import Conflict
from superlearner.sandbox.calls.ticketed import Ticketed
from superlearner.sandbox.payloads.parcel import Payload
from superlearner.sandbox.payloads.payload import loads_comparing
from superlearner.sandbox.protocol.batch_policy import Turn
from superlearner.sandbox.protocol.calls import CallFrame, batch_frame, response_frame
from superlearner.sandbox.protocol.link import StreamToNode, ToNode
from superlearner.sandbox.protocol.statuses import OK

#: Maximum calls, or replies, in a batch, and the maximum size of each in bytes. The limits let the receiver start on
#: one batch while the sender prepares the next.
MAX_BATCH = 128
MAX_BATCHED_SIZE = 4096


class ResponseBatcher:
    """Merges consecutive successful responses into one frame. All frames are sent in order."""

    def __init__(self, stream: StreamToNode) -> None:
        self._stream = stream
        #: Called before the responses of this iteration of the event loop are sent; their handlers have returned.
        self.after_handlers: Callable[[], None] = lambda: None
        self._turn = Turn(self._end_turn)
        self._numbers: list[int] = []
        self._payloads: list[Payload] = []

    def write_unbatched(self, frame: ToNode | CallFrame) -> None:
        """Send a frame on its own, after the batched responses."""
        if self._numbers:
            self._write_batch()
        self._stream.write(frame)

    def respond_unbatched(self, number: int, status: int, payload: Payload) -> None:
        """Send a response on its own, after the batched ones."""
        self.write_unbatched(response_frame(number, status, payload))

    def respond(self, number: int, status: int, payload: Payload) -> None:
        """Add a response to the batch, which is sent by the end of this event loop iteration."""
        if status != OK or len(payload) > MAX_BATCHED_SIZE:
            self.respond_unbatched(number, status, payload)
            return
        self._numbers.append(number)
        self._payloads.append(payload)
        if self._turn.take() or len(self._numbers) == MAX_BATCH:
            self.flush()

    def _end_turn(self) -> None:
        self.after_handlers()
        self.flush()

    def flush(self) -> None:
        """Send the batch now."""
        if self._numbers:
            self._write_batch()
            self._stream.flush()

    def _write_batch(self) -> None:
        numbers = self._numbers
        self._numbers = []
        payloads = self._payloads
        self._payloads = []
        self._stream.write(batch_frame(numbers, payloads))


class BatchedCall(Sender):
    """A client's call that arrived in a batch."""

    __slots__ = ("_batch", "_on_answered", "due", "number", "target")

    def __init__(
        self,
        batch: BatchedCalls,
        number: int,
        target: Any,
        due: float,
        caller: Pid,
        callee: Process,
        request: Any,
        arrived: float,
    ) -> None:
        super().__init__(caller, None, callee, request, arrived)
        self.number = number
        self.target = target
        #: When the call times out, on the clock of the event loop.
        self.due = due
        self._batch = batch
        self._on_answered: Callable[[], object] | None = None

    def answer(self, value: Any) -> None:
        """Send the reply, unless there was one or the call has timed out."""
        if self._end():
            self._batch.reply(self.number, value)

    def fail(self, error: BaseException) -> None:
        """Raise in the caller, unless there was a reply or the call has timed out."""
        if self._end():
            self._batch.fail(self.number, error)

    def _end(self) -> bool:
        if self._batch.waiting.pop(self.number, None) is None:
            return False
        if self._on_answered is not None:
            self._on_answered()
        return True

    @property
    def answered(self) -> bool:
        """Whether the caller has a reply or has given up."""
        return self.number not in self._batch.waiting

    def on_answered(self, then: Callable[[], object]) -> None:
        """Call `then` when there is a reply, or the call has timed out."""
        self._on_answered = then


class BatchedCalls:
    """The pending batched calls with the same timeout; `reply` and `fail` get a call's number and outcome.

    A call that is `Ticketed` or has conflicting classes leaves the batch: `divert` gets its number, target, request,
    conflicts and arrival.
    """

    def __init__(
        self,
        kernel: Kernel,
        timeout: float | None,
        reply: Callable[[int, Any], None],
        fail: Callable[[int, BaseException], None],
        divert: Callable[[int, Any, Any, list[Conflict], float], None],
    ) -> None:
        self._kernel = kernel
        self._loop = kernel.loop
        self._timeout = timeout
        self.reply = reply
        self.fail = fail
        self._divert = divert
        #: By number. All have the same timeout, so they are in the order of their deadlines.
        self.waiting: dict[int, BatchedCall] = {}
        self._timer: asyncio.TimerHandle | None = None

    def take(
        self, first: int, target: Any, callee: Process, payloads: Iterable[bytes], arrived: float
    ) -> None:
        """Deliver a batch of calls to the callee, in order; the calls are numbered from `first`."""
        kernel = self._kernel
        waiting = self.waiting
        caller = self._kernel.outside
        due = float("inf") if self._timeout is None else self._loop.time() + self._timeout
        for number, payload in enumerate(payloads, first):
            try:
                request, conflicts = loads_comparing(payload, "the request")
                if conflicts or type(request) is Ticketed:
                    self._divert(number, target, request, conflicts, arrived)
                    continue
                call = BatchedCall(self, number, target, due, caller, callee, request, arrived)
                waiting[number] = call
                kernel.deliver_call(call)
            except BaseException as error:  # rebuilding a request may raise SystemExit
                waiting.pop(number, None)
                self.fail(number, error)
        if self._timeout is not None and self._timer is None:
            self._timer = self._loop.call_at(due, self._expire)

    def _expire(self) -> None:
        now = self._loop.time()
        self._timer = None
        for call in list(takewhile(lambda call: call.due <= now, self.waiting.values())):
            call.fail(CallTimeout(call.target, self._timeout))
        if self.waiting:
            self._timer = self._loop.call_at(next(iter(self.waiting.values())).due, self._expire)
