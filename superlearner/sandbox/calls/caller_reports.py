"""What clients and sandboxes alike report about their calls to actors."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Any
from weakref import WeakValueDictionary

from superlearner._util.clocks import unix_time
from superlearner.core.message_reports import MessageReport, Phase
from superlearner.sandbox.calls.actor_messages import Invoke, Read
from superlearner.sandbox.calls.call_texts import reply_text

#: By event loop and ticket: what reports that the caller of a recorded, unfinished call has stopped waiting.
#: The call keeps its entry alive, so none remains of a simulated process that is killed.
_timeouts: WeakValueDictionary[tuple[int, str], Callable[[], None]] = WeakValueDictionary()


def on_timeout(
    loop: asyncio.AbstractEventLoop, ticket: str, report: Callable[[], None]
) -> Callable[[], object]:
    """Call `report` if the wait for a proxy's call ends before the call; return a function that undoes this."""
    if ticket:
        _timeouts[id(loop), ticket] = report
    return lambda: _timeouts.pop((id(loop), ticket), report)


def report_timeout(loop: asyncio.AbstractEventLoop, ticket: int) -> None:
    """Report, from any thread, that a caller has stopped waiting; do nothing unless its call is being recorded."""
    if (report := _timeouts.pop((id(loop), str(ticket)), None)) is not None:
        with suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(report)


def reply_report(phase: Phase, id: str, request_type: type, reply: Any) -> MessageReport:
    """Return the report of the reply to a type of request."""
    is_result = request_type in (Invoke, Read) and type(reply) is tuple and reply
    result = reply[0] if is_result and type(reply[0]) is str else ""
    return MessageReport(phase, unix_time(), id, reply_text(request_type, reply), result=result)
