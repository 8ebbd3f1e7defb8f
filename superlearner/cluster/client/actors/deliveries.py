"""Implements `Manager.wait_for_deliveries`."""

import asyncio
import math
from collections.abc import Collection
from typing import Any

from superlearner._util.running_cell import CellLogger
from superlearner.cluster.client.connection.session import Session
from superlearner.core.health.deliveries import IF_HANGING, all_delivered, is_only_saving, obstacles
from superlearner.errors import CallTimeout

logger = CellLogger(__name__)
#: The first and the longest interval between sweeps, in seconds.
_FIRST_INTERVAL = 0.002
_MAX_INTERVAL = 0.25
#: Seconds by which a sweep may exceed the timeout, so that even ``timeout=0`` gets an answer.
_GRACE = 1.0
#: Seconds until the first warning about a long wait; the interval then doubles.
_WARN_AFTER = 30.0
_MAX_LISTED = 5


async def wait_for_all(session: Session, in_flight: Collection[Any], timeout: float | None) -> None:
    """Wait for the durable calls `in_flight`, which may store calls, and then until no stored call is pending."""
    loop = asyncio.get_running_loop()
    began = loop.time()
    limit = math.inf if timeout is None else timeout
    calls = [call for call in list(in_flight) if call._request_id is not None]  # noqa: SLF001
    warn_after = _WARN_AFTER if session.real else math.inf
    while True:
        calls = [call for call in calls if not call.done()]
        if calls:
            why = f"this program still waits for {len(calls):,} of its own calls to durable actors"
        elif (found := await _why_pending(session, began + limit + _GRACE)) is None:
            return
        else:
            why = found

        waited = loop.time() - began
        if waited >= limit:
            raise _timed_out(timeout, why)
        if waited >= warn_after:
            logger.warning("superlearner: still waiting for stored calls after %g s: %s.", warn_after, why)
            warn_after *= 2
        await asyncio.sleep(max(_FIRST_INTERVAL, min(waited / 20, _MAX_INTERVAL, limit - waited)))


async def _why_pending(session: Session, deadline: float) -> str | None:
    try:
        async with asyncio.timeout_at(None if math.isinf(deadline) else deadline):
            first = await session.transport.ask("outboxes")
            saved_by = asyncio.get_running_loop().time() + _GRACE / 2
            while is_only_saving(first) and asyncio.get_running_loop().time() < saved_by:
                await asyncio.sleep(_FIRST_INTERVAL)
                first = await session.transport.ask("outboxes")
            found = obstacles(first)
            if not found and all_delivered(first, await session.transport.ask("outboxes")):
                return None
    except TimeoutError:
        return "the scheduler or a node is not responding"
    if len(found) > _MAX_LISTED:
        found[_MAX_LISTED:] = [f"and {len(found) - _MAX_LISTED:,} more"]
    return "; ".join(found) or "actors keep storing new ones"


def _timed_out(timeout: float | None, why: str) -> CallTimeout:
    error = CallTimeout(why, timeout)
    error.template = "Stored calls were not all delivered within {timeout} s: {target!s}."
    error.advice = f"Their delivery continues. Wait longer, or restart an actor that has failed. {IF_HANGING}"
    return error
