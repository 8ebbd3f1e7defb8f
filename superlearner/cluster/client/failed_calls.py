"""Implements `Manager.failed_calls`."""

from __future__ import annotations

import asyncio
import functools
import logging
import sys
from collections.abc import Iterable, Mapping
from typing import Any

from superlearner._util.call_mode import HasMode, Mode, awaitable_if_async
from superlearner._util.running_cell import CellLogger
from superlearner.cluster.client.sandbox_handle import SandboxHandle
from superlearner.cluster.client.session import Session
from superlearner.core.durability.failed_calls import PAGE_CALLS, FailedRecord, PageRequest, Past
from superlearner.errors import NoSandbox, SuperlearnerError
from superlearner.sandbox.host.call_texts import stored_call_text
from superlearner.sandbox.pickling import payload

logger = CellLogger(__name__)


class FailedCall(HasMode[Mode]):
    """A stored call, or a timer of a durable actor, that has failed, and is kept until you `retry` or `discard` it.

    Attributes
    ----------
    id : str
        Identifies this failure. If a retry fails too, the call is listed with a new id.
    holder : str
        The actor that keeps it: its receiver, or its sender if the call was dropped.
    sender, receiver, method : str
        Which actor has called which method.
    error : str
        Why it failed, in one line.
    traceback : str
        The whole exception with its frames and causes, in up to 8,000 characters; empty if the call has not raised.
    attempts : int
        How often it has failed: once, and once more for each retry.
    at : float
        When it failed, in Unix time.
    may_have_run : bool
        Whether it was dropped without an answer. Check the receiver before you retry such a call.
    is_timer : bool
        Whether it is a timer, so that its holder is also its sender and receiver.
    has_set_timer : bool
        Whether it is a timer that set another one before it raised. Retrying it would double a periodic job.
    """

    def __init__(self, session: Session, holder: str, record: FailedRecord) -> None:
        self._session = session
        self._pickle = record.arguments
        self._position = record.position
        self.id = record.id
        self.holder = holder
        self.sender = record.sender
        self.receiver = record.receiver
        self.method = record.method
        self.error = record.error
        self.at = record.at
        self.may_have_run = record.may_have_run
        self.traceback = record.traceback
        past = Past(*record.past)
        self.attempts = past.failures
        self.is_timer = past.is_timer
        self.has_set_timer = past.has_set_timer

    def __repr__(self) -> str:
        origin = "from a timer" if self.is_timer else f"from {self.sender}"
        attempts = f", {self.attempts} attempts" if self.attempts > 1 else ""
        doubt = ", may have run" if self.may_have_run else ", has set another" if self.has_set_timer else ""
        return f"<FailedCall {self.receiver}.{self._text} {origin}{attempts}{doubt}: {self.error}>"

    @property
    def _text(self) -> str:
        return stored_call_text(self.method, self._pickle)

    @functools.cached_property
    def _arguments(self) -> tuple[tuple[Any, ...], dict[str, Any]]:
        args, kwargs = payload.loads(self._pickle, "the arguments")
        return args, kwargs

    @property
    def args(self) -> tuple[Any, ...]:
        """A copy of its positional arguments; raises `NotSerializable` if they do not load in this process."""
        return self._arguments[0]

    @property
    def kwargs(self) -> dict[str, Any]:
        """A copy of its keyword arguments."""
        return self._arguments[1]

    @awaitable_if_async
    def retry(self) -> bool:
        """Send the call again, as a new stored call of its holder; return False if it is no longer kept.

        The method runs from its beginning, and the changes that it made before it raised have stayed. This returns
        once the retry is stored; ``wait_for_deliveries`` waits until it has run. Repeating it does nothing.
        """
        return self._settle(retry=True)

    @awaitable_if_async
    def discard(self) -> bool:
        """Delete the call for good; return False if it is no longer kept. Repeating it does nothing."""
        return self._settle(retry=False)

    def _settle(self, *, retry: bool) -> bool:
        was_kept: bool = SandboxHandle(self._session, self.holder)._settle_call(self.id, retry=retry)  # noqa: SLF001
        return was_kept


class FailedCalls(list[FailedCall[Any]]):
    """A list of failed calls, oldest first for each holder. A notebook displays it as a table.

    Attributes
    ----------
    unreadable : dict
        The actors that may hold more, each with the reason why it could not be read.
    """

    def __init__(self, calls: Iterable[FailedCall[Any]], unreadable: Mapping[str, str]) -> None:
        super().__init__(calls)
        self.unreadable = dict(unreadable)

    def _repr_html_(self) -> str:
        from superlearner.views.controls.failed_calls import table

        return table(self)


async def find(
    session: Session,
    actor: str | None,
    after: tuple[str, int] = ("", 0),
    limit: int = sys.maxsize,
    max_size: int | None = None,
) -> FailedCalls:
    """List the calls that one actor holds, or all.

    They begin `after` a holder and position. Reading a holder ends at `limit`; for `max_size`, see `PageRequest`.
    """
    first_holder, position = after
    unreadable: dict[str, str] = {}
    if actor is None:
        sweep = await session.transport.ask("outboxes", saves=False)
        unreadable = {name: status for name, status in sweep.items() if isinstance(status, str)}
        holders = sorted(name for name, status in sweep.items() if name not in unreadable and status.failed)
    else:
        holders = [actor]

    async def read(holder: str) -> list[FailedCall[Any]]:
        calls: list[FailedCall[Any]] = []
        request = PageRequest(position if holder == first_holder else 0, max_size, min(limit, PAGE_CALLS))
        try:
            while True:
                page = await SandboxHandle(session, holder)._read_failed(request)  # noqa: SLF001
                calls += (FailedCall(session, holder, record) for record in page.records)
                if not page.remaining or len(calls) >= limit:
                    break
                request = request._replace(after=page.records[-1].position)
        except NoSandbox:
            if actor is not None:
                raise
        except SuperlearnerError as error:
            unreadable[holder] = error.what().rstrip(".")
        return calls

    found = await asyncio.gather(*(read(holder) for holder in holders if holder >= first_holder))
    return FailedCalls((call for calls in found for call in calls), dict(sorted(unreadable.items())))


async def find_and_warn(session: Session, actor: str | None) -> FailedCalls:
    """As `find`; a program that only loops over the list would not notice that it is incomplete."""
    calls = await find(session, actor)
    if calls.unreadable:
        reasons = "; ".join(f"{name} ({why})" for name, why in calls.unreadable.items())
        level = logging.WARNING if session.real else logging.INFO
        logger.log(level, "superlearner: failed_calls() could not read these actors: %s.", reasons)
    return calls
