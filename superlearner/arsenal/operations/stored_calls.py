"""Stored calls: list those that have failed, and retry or discard them."""

from typing import Any

from superlearner.arsenal.access import caller_access, sees_attributes
from superlearner.arsenal.keys import KEY_SPELLING, OptionalKey
from superlearner.arsenal.operation import AwaitedCluster, Field, Params, Result, operation
from superlearner.arsenal.results.listing import MAX_ITEMS, Next, Page
from superlearner.arsenal.results.rows import SANDBOX, OneSandbox
from superlearner.core.durability.failed_calls import CURSOR_PATTERN, SHOWN_BYTES, Cursor
from superlearner.core.durability.shards import MAX_NAME, EntityFilter
from superlearner.errors import (
    CallTimeout,
    NoConnection,
    NoEntity,
    NoSandbox,
    NotDurable,
    ProcessDied,
    SandboxDown,
    SandboxFailed,
    SuperlearnerError,
)

_CALL = f"{SANDBOX}/failed-calls/{{call}}"
_ERRORS = (NoSandbox, SandboxDown, SandboxFailed, NoConnection, NotDurable, ProcessDied, CallTimeout)


class CallFilters(Params):
    """Filters for failed calls."""

    actor: str | None = Field(None, max_length=63, description="Only the calls that this actor holds.")
    collection: str | None = Field(
        None, max_length=MAX_NAME, description="Only the calls to or from an entity of this collection."
    )
    key: OptionalKey = Field(
        None, description=f"Only the calls to or from an entity with this key. {KEY_SPELLING}"
    )

    @property
    def entities(self) -> EntityFilter | None:
        """The entities that the calls must be to or from; None if they need not have any."""
        is_given = self.collection is not None or self.key is not None
        return EntityFilter(self.collection, self.key) if is_given else None


async def _check_spelling(cluster: AwaitedCluster, filters: CallFilters) -> None:
    """Raise if nothing matches because the collection or the key is misspelt. Failed calls may outlive both."""
    if filters.collection is None:
        return
    entities = cluster._entities  # noqa: SLF001
    shards = await entities.shards(filters.collection)
    if filters.key is not None:
        try:
            await entities.entity(shards, filters.key).inspect()
        except NoEntity:
            raise
        except SuperlearnerError:
            pass  # its shard cannot tell, so the key may be right


class FailedCallQuery(Page, CallFilters):
    """Filters for failed calls, and a page of them."""

    cursor: str | None = Field(
        None, max_length=200, pattern=CURSOR_PATTERN, description="`next` of the previous response."
    )


class FailedCallRow(Result):
    """A stored call, a step, or a timer of a durable actor, that has failed."""

    id: str = Field(description="Identifies this failure; if a retry fails too, the call gets a new id.")
    holder: str = Field(description="The actor that keeps it: its receiver, or its sender if it was dropped.")
    sender: str
    receiver: str
    method: str
    call: str = Field(description="The method with its arguments, shortened; `read` access omits them.")
    error: str
    traceback: str = Field(description="Shortened; empty if it has not raised. `read` access omits it.")
    attempts: int = Field(description="How often it has failed: once, and once more for each retry.")
    at: float = Field(description="When it failed, in Unix time.")
    may_have_run: bool = Field(description="Whether it was dropped without an answer.")
    is_timer: bool
    is_step: bool
    has_set_timer: bool = Field(
        description="Whether it is a timer whose periodic job has gone on without it."
    )
    is_undone: bool = Field(
        description="Whether its holder has none of its changes, which a retry would repeat."
    )


def _row(call: Any) -> FailedCallRow:
    fields = {name: getattr(call, name) for name in FailedCallRow.model_fields.keys() - {"call"}}
    return FailedCallRow(call=call._text, **fields)  # noqa: SLF001


class FailedCallList(Result):
    """Failed calls by holder, oldest first."""

    calls: list[FailedCallRow]
    next: Next
    unreadable: dict[str, str] = Field(
        description="The actors that may hold more, and why they were not read."
    )


@operation("GET", "/distributed/failed-calls", access="read", timeout=30.0, errors=[NoSandbox, NoEntity])
async def list_failed_calls(cluster: AwaitedCluster, params: FailedCallQuery) -> FailedCallList:
    """List the stored calls and timers that have raised, were skipped or were dropped, also while their holder hangs.

    The pages end with the calls that existed when the first one was read.
    """
    cursor = Cursor.parse(params.cursor) if params.cursor else Cursor()
    max_size = SHOWN_BYTES if sees_attributes(caller_access.get()) else 0
    calls, rest = await cluster._some_failed_calls(  # noqa: SLF001
        params.actor, cursor, params.limit, max_size, params.entities
    )
    if not calls and not params.cursor:
        await _check_spelling(cluster, params)
    return FailedCallList(
        calls=list(map(_row, calls)), next=None if rest is None else str(rest), unreadable=calls.unreadable
    )


class CallsToRetry(CallFilters):
    """The failed calls to retry."""


class RetriedCalls(Result):
    """The result of retrying the failed calls."""

    retried: int = Field(description="How many calls were sent again.")
    skipped: list[FailedCallRow] = Field(
        description=f"The first {MAX_ITEMS} calls that were skipped, without their arguments and tracebacks."
    )
    total_skipped: int
    unreadable: dict[str, str] = Field(
        description="The actors that may hold more, and why they were not read."
    )


@operation(
    "POST", "/distributed/failed-calls/retries", access="operate", timeout=60.0, errors=[*_ERRORS, NoEntity]
)
async def retry_failed_calls(cluster: AwaitedCluster, params: CallsToRetry) -> RetriedCalls:
    """Retry each failed call once, except those that may have run, or were not undone.

    Retrying those could apply a change twice: use `retry_failed_call` after checking them.
    """
    retries, unreadable = await cluster._retry_failed_calls(params.actor, entities=params.entities)  # noqa: SLF001
    if not retries.retried and not retries.skipped:
        await _check_spelling(cluster, params)
    return RetriedCalls(
        retried=len(retries.retried),
        skipped=list(map(_row, retries.skipped[:MAX_ITEMS])),
        total_skipped=len(retries.skipped),
        unreadable=unreadable,
    )


class OneFailedCall(OneSandbox):
    """A failed call, and the actor that holds it."""

    call: str = Field(description="The call's id, from `list_failed_calls`.", min_length=1, max_length=63)


class Settled(Result):
    """The result of retrying or discarding a failed call."""

    was_kept: bool = Field(
        description="False if the actor does not hold this call, so that nothing was done."
    )


@operation("POST", f"{_CALL}/retries", access="operate", timeout=30.0, idempotent=True, errors=_ERRORS)
async def retry_failed_call(cluster: AwaitedCluster, params: OneFailedCall) -> Settled:
    """Send a failed call again, as a new stored call of its holder; repeating this does nothing.

    The method runs from its beginning, so it repeats its changes unless the call was undone.
    """
    return Settled(was_kept=await cluster.sandbox(params.id)._settle_call(params.call, retry=True))  # noqa: SLF001


@operation("DELETE", _CALL, access="operate", timeout=30.0, dangerous=True, errors=_ERRORS)
async def discard_failed_call(cluster: AwaitedCluster, params: OneFailedCall) -> Settled:
    """Delete a failed call for good; repeating this does nothing."""
    return Settled(was_kept=await cluster.sandbox(params.id)._settle_call(params.call, retry=False))  # noqa: SLF001
