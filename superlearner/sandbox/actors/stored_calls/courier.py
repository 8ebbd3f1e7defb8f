"""Sends the stored calls of one actor to one receiver, as its `Lane` decides."""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Any

from superlearner.core.durability.stored_calls import Attempt, Dropped, Failure, Lane
from superlearner.core.supervision.restart import was_requested
from superlearner.errors import NoSandbox, ProcessDied, SuperlearnerError
from superlearner.otp.lowlevel import CALL, SandboxAddress, Sender, ServerProcess
from superlearner.otp.messages import one_line
from superlearner.sandbox.actors.held_actors import held_actors
from superlearner.sandbox.calls.actor_messages import PROCESS, Invoke
from superlearner.sandbox.payloads.payload import cut, loads
from superlearner.sandbox.protocol.responses import outcome, unpack

#: Maximum length of an error in the status.
_MAX_ERROR = 300


class Courier:
    """The attempts in flight to one receiver.

    `request` builds the request for an attempt. `settle` is called whenever the lane has changed, with the calls that
    were answered or dropped.
    """

    def __init__(
        self,
        process: ServerProcess,
        receiver: str,
        request: Callable[[Attempt], Invoke],
        settle: Callable[[Courier, list[int], Dropped | None], None],
    ) -> None:
        self._process = process
        self._loop = process.loop
        self._gateway: Any = process.kernel.gateway
        self.receiver = receiver
        self._address = SandboxAddress(receiver, PROCESS)
        self._reference = held_actors.reference(receiver)  # keeps an unnamed receiver alive
        self._request = request
        self._settle = settle
        self.lane = Lane(self._loop.time())
        #: How often it has dropped calls that the sender's stored checkpoint still has as pending.
        self.unsaved_drops = 0
        #: By number: the function that cancels each attempt, and the future that tells a tracer its outcome.
        self._in_flight: dict[int, Callable[[], None]] = {}
        self._traced: dict[int, asyncio.Future[Any]] = {}
        self._retry: asyncio.TimerHandle | None = None
        self._inquiry: asyncio.Future[bool] | None = None

    def send(self, stored: int) -> None:
        """Send the calls that are due, up to the number `stored`."""
        pid = self._process.pid
        for attempt in self.lane.take_sendable(stored, self._loop.time()):
            number = attempt.number
            try:
                request = self._request(attempt)
                self._trace(number, request)
                then = partial(self._on_response, number)
                self._in_flight[number] = self._gateway.deliver(self._address, request, pid, then)
            except (OSError, SuperlearnerError) as error:  # such as no shared memory for large arguments
                self._fail(number, "other", error)
                return

    def _trace(self, number: int, request: Invoke) -> None:
        if (tracer := self._process.kernel.tracer) is not None:
            pid = self._process.pid
            self._traced[number] = self._loop.create_future()
            tracer.sent_remote(str(self._address), (CALL, Sender(pid, request=request)))
            tracer.note_call(str(self._address), request, pid, None, self._traced[number])

    def recall(self) -> None:
        """Stop waiting for the attempts in flight, which may still run."""
        for number in list(self._in_flight):
            self._forget(number)
        for waiting in (self._retry, self._inquiry):
            if waiting is not None:
                waiting.cancel()
        self._retry = self._inquiry = None
        self.lane.rewind()

    def _forget(self, number: int) -> None:
        if (cancel := self._in_flight.pop(number, None)) is not None:
            cancel()
        if (traced := self._traced.pop(number, None)) is not None:
            traced.cancel()

    def _on_response(self, number: int, status: int, body: Any) -> None:
        try:
            reply = unpack(status, body, self.receiver)
            if reply[0] == "refused":
                raise loads(reply[1], "the error")  # noqa: TRY301
        except Exception as error:
            self._fail(number, _failure(error, status, body), error)
            return

        if (traced := self._traced.pop(number, None)) is not None:
            traced.set_result(reply)
        answered = self.lane.answered(number, self._loop.time())
        for done in answered:
            self._forget(done)
        self._settle(self, answered, None)

    def _fail(self, number: int, failure: Failure, error: Exception) -> None:
        if (traced := self._traced.pop(number, None)) is not None:
            traced.set_exception(error)
            traced.exception()  # a tracer need not read it
        text = error.what() if isinstance(error, SuperlearnerError) else one_line(error)
        dropped = self.lane.failed(number, failure, cut(text, _MAX_ERROR), self._loop.time())
        # The other attempts stay in flight until then: their responses say which of them has killed the receiver.
        if self._retry is None:
            self._retry = self._loop.call_later(self.lane.backoff, self._start_again)
        self._settle(self, [], dropped)

    def _start_again(self) -> None:
        self.recall()
        self._settle(self, [], None)

    def ask_to_return(self, sender: str) -> asyncio.Future[None]:
        """Have the receiver refuse the calls in its queue, so that they are sent again."""
        request: asyncio.Future[None] = self._gateway.command(self.receiver, "return_calls_from", sender)
        request.add_done_callback(
            lambda _: request.cancelled() or request.exception()
        )  # one that is down has none
        return request

    def inquire_if_silent(self, sender: str) -> None:
        """Ask a silent receiver whether it has the calls; sending them again would lengthen a slow one's queue."""
        if self._inquiry is None and self.lane.is_silent(self._loop.time()):
            self._inquiry = inquiry = self._gateway.command(self.receiver, "has_calls_from", sender)
            inquiry.add_done_callback(self._on_inquiry)

    def _on_inquiry(self, inquiry: asyncio.Future[bool]) -> None:
        # Its response waits for a checkpoint, so it follows those of the calls that had already run.
        has_calls = not inquiry.cancelled() and inquiry.exception() is None and inquiry.result()
        if inquiry is self._inquiry:
            self._inquiry = None
            if not has_calls and self.lane.is_silent(self._loop.time()):
                self._fail(self.lane.pending[0], "other", SuperlearnerError("the call or its reply was lost"))


def _failure(error: Exception, status: int, body: Any) -> Failure:
    if isinstance(error, NoSandbox):
        return "missing"
    has_crashed = isinstance(error, ProcessDied) and not was_requested(error.reason)
    return "died" if has_crashed and outcome(status, body) == "died" else "other"
