"""Stored calls: list those that have failed, and retry or discard them."""

from __future__ import annotations

from superlearner.arsenal.access import caller_access, sees_attributes
from superlearner.arsenal.operation import AwaitedCluster, Field, Result, operation
from superlearner.arsenal.results.listing import Next, Page
from superlearner.arsenal.results.rows import SANDBOX, OneSandbox
from superlearner.core.durability.failed_calls import SHOWN_BYTES
from superlearner.errors import (
    CallTimeout,
    NoConnection,
    NoSandbox,
    NotDurable,
    ProcessDied,
    SandboxDown,
    SandboxFailed,
)

_CALL = f"{SANDBOX}/failed-calls/{{call}}"
_ERRORS = (NoSandbox, SandboxDown, SandboxFailed, NoConnection, NotDurable, ProcessDied, CallTimeout)


class FailedCallQuery(Page):
    """Filters for failed calls."""

    actor: str | None = Field(None, max_length=63, description="Only the calls that this actor holds.")
    cursor: str | None = Field(
        None, max_length=200, pattern=r"^[0-9]{1,18}-", description="`next` of the previous response."
    )


class FailedCallRow(Result):
    """A stored call that has failed."""

    id: str = Field(description="Identifies this failure; if a retry fails too, the call gets a new id.")
    holder: str = Field(description="The actor that keeps it: its receiver, or its sender if it was dropped.")
    sender: str
    receiver: str
    method: str
    call: str = Field(description="The method with its arguments, shortened; `read` access omits them.")
    error: str
    at: float = Field(description="When it failed, in Unix time.")
    may_have_run: bool = Field(description="Whether it was dropped without an answer.")


class FailedCallList(Result):
    """Failed calls by holder, oldest first."""

    calls: list[FailedCallRow]
    next: Next
    unreadable: dict[str, str] = Field(
        description="The actors that may hold more, and why they were not read."
    )


@operation("GET", "/distributed/failed-calls", access="read", timeout=30.0, errors=[NoSandbox])
async def list_failed_calls(cluster: AwaitedCluster, params: FailedCallQuery) -> FailedCallList:
    """List the stored calls that have raised, were skipped or were dropped, also while their holder hangs."""
    position, _, holder = (params.cursor or "0-").partition("-")
    max_size = SHOWN_BYTES if sees_attributes(caller_access.get()) else 0
    found = await cluster._some_failed_calls(  # noqa: SLF001
        params.actor, (holder, int(position)), params.limit + 1, max_size
    )
    shown = found[: params.limit]
    rows = [
        FailedCallRow(
            id=call.id,
            holder=call.holder,
            sender=call.sender,
            receiver=call.receiver,
            method=call.method,
            call=call._text,  # noqa: SLF001
            error=call.error,
            at=call.at,
            may_have_run=call.may_have_run,
        )
        for call in shown
    ]
    cursor = f"{shown[-1]._position}-{shown[-1].holder}" if len(found) > len(shown) else None  # noqa: SLF001
    return FailedCallList(calls=rows, next=cursor, unreadable=found.unreadable)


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

    The method runs from its beginning, and the changes that it made before it raised have stayed.
    """
    return Settled(was_kept=await cluster.sandbox(params.id)._settle_call(params.call, retry=True))  # noqa: SLF001


@operation("DELETE", _CALL, access="operate", timeout=30.0, dangerous=True, errors=_ERRORS)
async def discard_failed_call(cluster: AwaitedCluster, params: OneFailedCall) -> Settled:
    """Delete a failed call for good; repeating this does nothing."""
    return Settled(was_kept=await cluster.sandbox(params.id)._settle_call(params.call, retry=False))  # noqa: SLF001
