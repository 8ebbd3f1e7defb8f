"""Delivers the calls that a host receives to its processes, and sends their responses."""

import asyncio
import functools
from collections.abc import Callable
from typing import Any, NoReturn

from superlearner._util.clocks import monotonic
from superlearner.core.durability.stamps import Stamp
from superlearner.errors import CallTimeout, ProcessDied
from superlearner.otp.lowlevel import Deadline, Deadlines, Kernel, Pid, PrivateCaller
from superlearner.pickling.classes.identity import Conflict
from superlearner.sandbox.actors.class_mismatches import ClassMismatches
from superlearner.sandbox.actors.server import Invoke, Read
from superlearner.sandbox.calls.batched_calls import BatchedCalls, ResponseBatcher
from superlearner.sandbox.calls.checkpointed_responses import (
    CheckpointedResponses,
    CoveredReply,
    post_deferred,
)
from superlearner.sandbox.calls.deduplication import CoveredResponse, OnceCalls, Response
from superlearner.sandbox.calls.response_encoder import ResponseEncoder, Write
from superlearner.sandbox.calls.ticketed import Ticketed
from superlearner.sandbox.host.reports.message_reporter import arriving
from superlearner.sandbox.limits.limits import EXIT_MEMORY
from superlearner.sandbox.payloads.changed_classes import with_conflicts
from superlearner.sandbox.payloads.parcel import Payload
from superlearner.sandbox.payloads.payload import loads_comparing

#: Maximum number of different timeouts with a shared timer; calls with other timeouts get a timer each.
_MAX_SHARED_TIMERS = 16


class CallDispatcher:
    """The calls to one running application.

    With ``durability="reply"``, `checkpointed` sends the responses instead of `batcher`. `flush_events` sends the
    events that must precede a response.
    """

    def __init__(
        self,
        kernel: Kernel,
        once_calls: OnceCalls,
        encoder: ResponseEncoder,
        batcher: ResponseBatcher,
        *,
        mismatches: ClassMismatches,
        checkpointed: CheckpointedResponses | None,
        flush_events: Callable[[], None],
        exit: Callable[[int], NoReturn],
    ) -> None:
        self._kernel = kernel
        self._once_calls = once_calls
        self._encoder = encoder
        self._mismatches = mismatches
        self._flush_events = flush_events
        self._exit = exit
        self._loop = kernel.loop
        self._durable = checkpointed is not None
        self._write: Write = batcher.respond_unbatched if checkpointed is None else checkpointed.write
        self._write_covered: Write = self._write if checkpointed is None else checkpointed.write_covered
        self._write_batched = batcher.respond
        self._after_handlers = batcher.after_handlers
        #: By timeout: the deadlines of calls, which share one timer.
        self._deadlines: dict[float, Deadlines] = {}
        #: By timeout: the pending batched calls.
        self._batches: dict[float | None, BatchedCalls] = {}

    def _call(self, number: int, target: Any, payload: bytes, timeout: float | None, arrived: float) -> None:
        try:
            request, conflicts = loads_comparing(payload, "the request")
            self._deliver(self._kernel.outside, timeout, number, target, request, conflicts, arrived)
        except BaseException as error:
            self._encoder.fail(self._write, number, error)

    def _deliver(
        self,
        caller: Pid,
        timeout: float | None,
        number: int,
        target: Any,
        request: Any,
        conflicts: list[Conflict],
        arrived: float,
    ) -> None:
        """Deliver a call without a request id; it has had no effect if this raises."""
        if type(request) is Ticketed:
            with arriving(self._kernel, request.ticket):
                self._call(number, target, request.content, timeout, arrived)
            return
        if conflicts:
            self._mismatches.admit(conflicts)
        # A callback on the reply's future is cheaper than a task per call.
        if self._durable:
            answer = post_deferred(self._kernel, target, request, caller, arrived, number)
        else:
            answer = self._kernel.post_call(target, request, caller, None, arrived)
        self._await(number, target, answer, timeout, conflicts, self._on_reply)

    def calls(
        self, first: int, target: Any, payloads: list[bytes], timeout: float | None, arrived: float
    ) -> None:
        """Dispatch one or more calls; as `BatchedCalls` if the target is a registered name."""
        batch = self._batches.get(timeout)
        if batch is None and len(self._batches) < _MAX_SHARED_TIMERS:
            divert = functools.partial(self._deliver, self._kernel.outside, timeout)
            batch = BatchedCalls(self._kernel, timeout, self._reply_batched, self._fail_batched, divert)
            self._batches[timeout] = batch
        # Partitions, pids, unknown names and durable responses need a separate call each.
        plain = isinstance(target, str) and not self._durable
        callee = self._kernel.addresses.get(target) if plain else None
        if callee is None or batch is None:
            for number, payload in enumerate(payloads, first):
                self._call(number, target, payload, timeout, arrived)
        else:
            batch.take(first, target, callee, payloads, arrived)

    def _reply_batched(self, number: int, value: Any) -> None:
        # Called from within a handler: send its events first. The checkpoint waits until the handler has returned.
        self._flush_events()
        try:
            self._encoder.reply(self._write_batched, number, value)
        except MemoryError:
            self._exit(EXIT_MEMORY)

    def _fail_batched(self, number: int, error: BaseException) -> None:
        # Send the events that led to the error first; they may not be recorded yet.
        self._loop.call_soon(self._encoder.fail, self._write_batched, number, error)

    def ask(self, number: int, target: Any, payload: bytes, timeout: float | None, arrived: float) -> None:
        """Handle a call from a process of another sandbox, or (without a caller) a client's private call."""
        try:
            message, conflicts = loads_comparing(payload, "the request")
            if type(message) is Ticketed:
                with arriving(self._kernel, message.ticket):
                    self.ask(number, target, message.content, timeout, arrived)
                return
            caller, request = message
            caller = PrivateCaller(self._kernel.outside) if caller is None else caller
            self._deliver(caller, timeout, number, target, request, conflicts, arrived)
        except BaseException as error:
            self._encoder.fail(self._write, number, error)

    def once(
        self,
        number: int,
        target: Any,
        payload: bytes,
        timeout: float | None,
        arrived: float,
        stamp: Stamp,
        *,
        retry: int,
    ) -> None:
        """Handle a call with a request id, from a client (without a caller) or from another sandbox."""
        try:
            message, conflicts = loads_comparing(payload, "the request")
            if type(message) is Ticketed:
                with arriving(self._kernel, message.ticket):
                    self.once(number, target, message.content, timeout, arrived, stamp, retry=retry)
                return
            caller, id, request = message
            caller = self._kernel.outside if caller is None else caller
            if type(request) is Invoke and request.acknowledged:
                self._once_calls.memory.acknowledge(id.rpartition(".")[0], request.acknowledged, monotonic())
            retry = 0 if type(request) is Read else retry  # repeating a read is harmless
            admit = functools.partial(self._mismatches.admit, conflicts) if conflicts else None
            answer = self._once_calls.call(
                self._kernel,
                id,
                target,
                request,
                caller,
                stamp,
                received=payload,
                admit=admit,
                retry=retry,
                arrived=arrived,
                number=number,
            )
        except BaseException as error:
            self._encoder.fail(self._write, number, error)
        else:
            self._await(number, target, answer, timeout, conflicts, self._on_once_response)

    def _await(
        self,
        number: int,
        target: Any,
        answer: asyncio.Future[Any],
        timeout: float | None,
        conflicts: list[Conflict],
        then: Callable[[Write, int, asyncio.TimerHandle | Deadline | None, asyncio.Future[Any]], None],
    ) -> None:
        timer: asyncio.TimerHandle | Deadline | None = None
        if timeout is not None:
            limits = self._deadlines.get(timeout)
            if limits is None and len(self._deadlines) < _MAX_SHARED_TIMERS:
                limits = self._deadlines[timeout] = Deadlines(self._loop, timeout)
            if limits is not None:
                timer = limits.add(answer, target)
            else:
                timer = self._loop.call_later(timeout, _expire, answer, target, timeout)
        write = functools.partial(self._write_with_conflicts, conflicts) if conflicts else self._write
        answer.add_done_callback(functools.partial(then, write, number, timer))

    def _write_with_conflicts(
        self, conflicts: list[Conflict], number: int, status: int, body: Payload
    ) -> None:
        self._write(number, status, with_conflicts(body, conflicts))

    def _on_reply(
        self,
        write: Write,
        number: int,
        timer: asyncio.TimerHandle | Deadline | None,
        answer: asyncio.Future[Any],
    ) -> None:
        if timer is not None:
            timer.cancel()
        if answer.cancelled():
            self._encoder.fail(write, number, ProcessDied("the call was cancelled"))
        elif (error := answer.exception()) is not None:
            self._encoder.fail(write, number, error)
        elif type(reply := answer.result()) is CoveredReply:
            self._encoder.reply(self._write_covered, number, reply.value)
        else:
            self._encoder.reply(write, number, reply)
            self._after_handlers()

    def _on_once_response(
        self,
        write: Write,
        number: int,
        timer: asyncio.TimerHandle | Deadline | None,
        answer: asyncio.Future[Response],
    ) -> None:
        if timer is not None:
            timer.cancel()
        if (error := answer.exception()) is not None:
            self._encoder.fail(write, number, error)
        else:
            response = answer.result()
            write = self._write_covered if type(response) is CoveredResponse else write
            self._encoder.send(write, number, response)


def _expire(answer: asyncio.Future[Any], target: Any, timeout: float) -> None:
    if not answer.done():
        answer.set_exception(CallTimeout(target, timeout))
