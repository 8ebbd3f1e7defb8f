"""Reports this client's messages to the recordings of their cluster; see `superlearner.core.message_reports`."""

import asyncio
import itertools
import os
from collections.abc import Awaitable, Callable, Coroutine
from contextvars import ContextVar
from functools import partial
from typing import Any

from superlearner._util.clocks import unix_time
from superlearner.core.message_reports import MessageReport, Phase
from superlearner.sandbox.calls.call_texts import chosen_id, request_text
from superlearner.sandbox.calls.caller_reports import on_timeout, reply_report
from superlearner.sandbox.calls.ticketed import split_ticket

#: Each listener, with the transport whose messages it receives. It is called on that transport's event loop.
listeners: dict[Callable[[MessageReport], None], object] = {}
#: Likewise, what is awaited with a sandbox's id before this client creates that sandbox.
creation_listeners: dict[Callable[[str], Awaitable[None]], object] = {}
_numbers = itertools.count()
#: With the pid, which a fork changes, it distinguishes this process's tickets from those of other clients.
_TICKET_PREFIX = os.urandom(8).hex()
_current: ContextVar[Callable[[Phase], None] | None] = ContextVar("superlearner_call_report", default=None)


def new_ticket() -> str:
    """Return a ticket that no other message has."""
    return f"{_TICKET_PREFIX} {os.getpid()} {next(_numbers)}"


class SentMessage:
    """Reports a message that is about to be sent, and later its outcome; it is `Ticketed`, or a proxy's request."""

    def __init__(
        self, transport: object, verb: str, target: str, message: Any, request_id: str | None = None
    ) -> None:
        self._transport = transport
        ticket, message = split_ticket(message)
        self._type = type(message)
        id = str(next(_numbers))
        self._common = MessageReport(
            "sent", 0.0, id, "", "", target, verb, chosen_id(message, request_id), ticket=ticket
        )
        self._forget_timeout = on_timeout(
            asyncio.get_running_loop(), self._common.ticket, partial(self.report, "timed_out")
        )
        self.report("sent", request_text(message))

    def report(self, phase: Phase, text: str = "", result: str = "") -> None:
        """Publish an observation."""
        self._publish(self._common._replace(phase=phase, at=unix_time(), text=text, result=result))

    def fail(self, error: BaseException) -> None:
        """Report that the message has ended with an error."""
        self._forget_timeout()
        self.report("failed", type(error).__name__)

    def _publish(self, report: MessageReport) -> None:
        for listener, wanted in listeners.copy().items():
            if wanted is self._transport:
                listener(report)

    async def outcome(self, work: Coroutine[Any, Any, Any]) -> Any:
        """Await `work`, which sends the message, and report how it ends."""
        _current.set(self.report)
        try:
            value = await work
        except BaseException as error:
            self.fail(error)
            raise
        finally:
            _current.set(None)
        self._forget_timeout()
        if self._common.verb == "call":
            reply = reply_report("returned", self._common.id, self._type, value)
            self.report(reply.phase, reply.text, reply.result)
        return value


async def reported(
    work: Coroutine[Any, Any, Any],
    transport: object,
    verb: str,
    target: str,
    message: Any,
    request_id: str | None = None,
) -> Any:
    """Await `work`, which sends a message, and report its start and its outcome."""
    return await SentMessage(transport, verb, target, message, request_id).outcome(work)


async def report_creation(transport: object, sandbox: str) -> None:
    """Let the recordings prepare for a new sandbox."""
    for listener, wanted in creation_listeners.copy().items():
        if wanted is transport:
            await listener(sandbox)


def report_retry() -> None:
    """Report a retry of the current call, if it is being recorded."""
    if (report := _current.get()) is not None:
        report("resent")
