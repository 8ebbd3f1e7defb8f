"""Implements `Manager.failed_calls`."""

import asyncio
import functools
import logging
import sys
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from superlearner._util.call_mode import HasMode, Mode, awaitable_if_async
from superlearner._util.running_cell import CellLogger
from superlearner._util.stored_names import stored_as
from superlearner.cluster.client.connection.origin import returned_by
from superlearner.cluster.client.connection.session import Session
from superlearner.cluster.client.sandboxes.handle import SandboxHandle
from superlearner.cluster.client.sandboxes.names import find_shards
from superlearner.core.durability.failed_calls import (
    NO_END,
    PAGE_CALLS,
    Cursor,
    FailedRecord,
    PageRequest,
    Past,
    retry_risk,
)
from superlearner.core.durability.shards import EntityFilter, ShardId, split_entities
from superlearner.errors import NoSandbox, SandboxDown, SuperlearnerError
from superlearner.sandbox.calls.call_texts import stored_call_text
from superlearner.sandbox.payloads import payload

__name__ = stored_as("cluster.client.failed_calls")

logger = CellLogger(__name__)
#: Maximum number of skipped calls that a message names.
_MAX_NAMED = 5
#: Seconds for which a listing waits for a holder, as during a failover, and between its attempts.
_PATIENCE = 5.0
_RETRY_INTERVAL = 0.25
#: The name of an actor or a collection, the ids of actors or shards, or None for all actors.
Holders = str | list[str] | list[ShardId] | None


class FailedCall(HasMode[Mode]):
    """A stored call, a step or a durable actor's timer that has failed. It is kept until you `retry` or `discard` it.

    Attributes
    ----------
    id : str
        Identifies this failure. If a retry fails too, the call is listed with a new id.
    holder : str
        The actor or shard that keeps it: its receiver, or its sender if the call was dropped.
    sender, receiver, method : str
        Which actor or entity, such as ``carts['ann']``, has called which method.
    error : str
        Why it failed, in one line.
    traceback : str
        The whole exception with its frames and causes, in up to 8,000 characters; empty if the call has not raised.
    attempts : int
        How often it has failed: once, and once more for each retry. A periodic job counts all its failures.
    at : float
        When it failed, in Unix time.
    may_have_run : bool
        Whether it was dropped without an answer. Check the receiver before you retry such a call.
    is_timer : bool
        Whether it is a timer, so that its holder is also its sender and receiver.
    is_step : bool
        Whether it is a step. Its method is then the step's ``then``, and its last argument stands for the result, with
        the task's ``fn`` and ``args``. A retry runs the task again.
    has_set_timer : bool
        Whether it is a timer whose periodic job has gone on without it. A retry then sets no successor.
    is_undone : bool
        Whether its holder has none of its changes. They stay if a thread or task of the actor was running, or if an
        earlier release did not undo it; a retry then repeats them.
    """

    def __init__(self, session: Session, holder: str, record: FailedRecord) -> None:
        self._session = session
        self._origin = session.transport
        self._pickle = record.arguments
        self._position = record.position
        self._risk = retry_risk(record)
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
        self.is_step = bool(past.step)
        self.is_timer = past.is_timer and not self.is_step
        self.has_set_timer = past.has_set_timer
        self.is_undone = past.is_undone

    def __repr__(self) -> str:
        origin = "from a step" if self.is_step else "from a timer" if self.is_timer else f"from {self.sender}"
        attempts = f", {self.attempts} attempts" if self.attempts > 1 else ""
        doubt = ", may have run" if self.may_have_run else "" if self.is_undone else ", not undone"
        return f"<FailedCall {self.receiver}.{self._text} {origin}{attempts}{doubt}: {self.error}>"

    @property
    def _text(self) -> str:
        return stored_call_text(self.method, self._pickle)

    @functools.cached_property
    def _arguments(self) -> tuple[tuple[Any, ...], dict[str, Any]]:
        args, kwargs = returned_by(self._origin, payload.loads, self._pickle, "the arguments")
        return args, split_entities(kwargs)[1]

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

        The method runs from its beginning, so it repeats its changes unless the call `is_undone`. This returns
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


@dataclass(frozen=True, repr=False)
class Retries:
    """The result of `FailedCalls.retry`. A call that was no longer kept is in neither list.

    Attributes
    ----------
    retried : list of FailedCall
        The calls that were sent again.
    skipped : list of FailedCall
        The calls that may have run, or were not undone. Retry or discard each individually.
    """

    retried: list[FailedCall[Any]]
    skipped: list[FailedCall[Any]]

    def __repr__(self) -> str:
        return f"<Retries: {len(self.retried):,} retried, {len(self.skipped):,} skipped>"

    @property
    def _skipped_text(self) -> str:
        return _describe_skipped(self.skipped) if self.skipped else ""


def _describe_skipped(skipped: Sequence[FailedCall[Any]]) -> str:
    """Name the calls that a list has not retried, each with the reason."""
    names = [f"{call.receiver}.{call._text}, as {call._risk}" for call in skipped[:_MAX_NAMED]]  # noqa: SLF001
    if len(skipped) > _MAX_NAMED:
        names.append(f"and {len(skipped) - _MAX_NAMED:,} more")
    return f"{'; '.join(names)}. Retry or discard each of those individually."


class FailedCalls(list[FailedCall[Any]], HasMode[Mode]):
    """A list of failed calls, oldest first for each holder. A notebook displays it as a table.

    Attributes
    ----------
    unreadable : dict
        With ``skip_unreadable=True``: the actors that may hold more, each with the reason why it could not be read.
    """

    #: Set by the listing.
    _session: Session

    def __init__(self, calls: Iterable[FailedCall[Any]], unreadable: Mapping[str, str]) -> None:
        super().__init__(calls)
        self.unreadable = dict(unreadable)

    @awaitable_if_async
    def retry(self) -> Retries:
        """Retry each call in this list once, in its order, as `FailedCall.retry` does. Repeating it does nothing.

        It skips the calls that may have run, or were not undone, since a retry could apply a change twice. Those are
        named in a warning, and in the result's ``skipped``.

        If a holder does not respond, the calls of the others are still retried, and then its error is raised.
        """
        return self._session.run(_retry_and_warn(self._session, list(self)))

    def _repr_html_(self) -> str:
        from superlearner.views.controls.failed_calls import table

        return table(self, self.unreadable)


async def find(
    session: Session,
    actor: Holders,
    cursor: Cursor,
    limit: int = sys.maxsize,
    max_size: int | None = None,
    entities: EntityFilter | None = None,
) -> tuple[FailedCalls[Any], Cursor | None]:
    """List up to `limit` calls that one actor holds, or all; also return where more follow.

    For `max_size` and `entities`, see `PageRequest`.
    """
    first_holder = cursor.holder
    position = cursor.after
    unreadable: dict[str, str] = {}
    ends: dict[str, int] = {}
    if actor is None:
        sweep = await session.transport.ask("outboxes", saves=False)
        unreadable = {name: status for name, status in sweep.items() if isinstance(status, str)}
        holders = sorted(name for name, status in sweep.items() if name not in unreadable and status.failed)
    elif isinstance(actor, str):  # the name of an actor, a collection or both
        holders = sorted([actor, *map(str, await find_shards(session, actor))])
    else:
        holders = sorted(map(str, actor))

    async def read(holder: str) -> list[FailedCall[Any]]:
        calls: list[FailedCall[Any]] = []
        request = PageRequest(
            after=position if holder == first_holder else 0,
            max_size=max_size,
            entities=entities,
            limit=min(limit + 1, PAGE_CALLS),
            end=cursor.holder_end if holder == first_holder else cursor.end,
        )
        try:
            while True:
                page = await SandboxHandle(session, holder)._read_failed(request)  # noqa: SLF001
                calls += (FailedCall(session, holder, record) for record in page.records)
                ends[holder] = page.end
                if not page.remaining or len(calls) > limit:
                    break
                request = request._replace(after=page.records[-1].position, end=page.end)
        except NoSandbox:
            is_collection = holder == actor and len(holders) > 1
            if actor is not None and not is_collection:
                raise
        except SuperlearnerError as error:
            unreadable[holder] = error.what().rstrip(".")
        return calls

    lists = await asyncio.gather(*(read(holder) for holder in holders if holder >= first_holder))
    found = [call for calls in lists for call in calls]
    listing: FailedCalls[Any] = FailedCalls(found[:limit], dict(sorted(unreadable.items())))
    listing._session = session  # noqa: SLF001
    if len(found) <= limit:
        return listing, None
    last = listing[-1]
    end = max(ends.values()) if cursor.end == NO_END else cursor.end
    return listing, Cursor(last.holder, last._position, ends[last.holder], end)  # noqa: SLF001


async def find_all(
    session: Session, actor: Holders, entities: EntityFilter | None = None, *, skip_unreadable: bool
) -> FailedCalls[Any]:
    """List all calls, or raise: a program that only loops over the list would not notice that it is incomplete."""
    loop = asyncio.get_running_loop()
    deadline = loop.time() + _PATIENCE
    while True:
        calls, _ = await find(session, actor, Cursor(), entities=entities)
        if skip_unreadable or not calls.unreadable:
            return calls
        if loop.time() >= deadline:
            raise _incomplete(calls.unreadable)
        await asyncio.sleep(_RETRY_INTERVAL)


def _incomplete(unreadable: Mapping[str, str]) -> SandboxDown:
    reasons = "; ".join(f"{name} ({why})" for name, why in unreadable.items())
    error = SandboxDown(next(iter(unreadable)), reasons)
    error.template = "The failed calls of these actors could not be read: {status}."
    error.advice = (
        "Wait until they run, or restart one that has failed. To list the calls of the others, pass "
        "skip_unreadable=True."
    )
    return error


async def find_and_retry(
    session: Session, actor: str | None, end: int, entities: EntityFilter | None
) -> tuple[Retries, dict[str, str]]:
    """Retry the calls up to a position, without reading their arguments; also return the unreadable actors."""
    calls, _ = await find(session, actor, Cursor(end=end), max_size=0, entities=entities)
    return await _retry(session, calls), calls.unreadable


async def _retry_and_warn(session: Session, calls: list[FailedCall[Any]]) -> Retries:
    if skipped := _skipped(calls):  # first, as an error would hide them
        _warn(session, f"retry() skipped {_describe_skipped(skipped)}")
    return await _retry(session, calls)


def _skipped(calls: Iterable[FailedCall[Any]]) -> list[FailedCall[Any]]:
    return [call for call in calls if call._risk]  # noqa: SLF001


async def _retry(session: Session, calls: list[FailedCall[Any]]) -> Retries:
    by_holder: dict[str, list[str]] = defaultdict(list)
    for call in calls:
        if not call._risk:  # noqa: SLF001
            by_holder[call.holder].append(call.id)
    retried: set[str] = set()
    errors: list[SuperlearnerError] = []

    async def retry(holder: str, ids: list[str]) -> None:
        handle: SandboxHandle[Any] = SandboxHandle(session, holder)
        try:
            for first in range(0, len(ids), PAGE_CALLS):
                retried.update(await handle._settle(ids[first : first + PAGE_CALLS], retry=True))  # noqa: SLF001
        except SuperlearnerError as error:
            errors.append(error)

    await asyncio.gather(*(retry(holder, ids) for holder, ids in by_holder.items()))
    if errors:
        errors[0].definite = errors[0].definite and not retried
        errors[0].advice += f" {len(retried):,} of the listed calls are known to have been retried."
        raise errors[0]
    return Retries([call for call in calls if call.id in retried], _skipped(calls))


def _warn(session: Session, text: str) -> None:
    logger.log(logging.WARNING if session.real else logging.INFO, "superlearner: %s", text)
