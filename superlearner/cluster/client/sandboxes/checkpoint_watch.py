"""Asks a sandbox to take values with its checkpoints; see `superlearner.core.snapshot.saved_values`."""

import asyncio
from contextlib import suppress
from typing import Any

from superlearner.cluster.client.connection.session import Session
from superlearner.core.snapshot.saved_values import WATCH_SECONDS
from superlearner.errors import SuperlearnerError
from superlearner.sandbox.payloads.payload import dumps

#: Seconds between renewals, and the timeout of each.
_RENEWAL = WATCH_SECONDS / 3


class CheckpointWatch:
    """A view's interest in one sandbox. It expires unless it is renewed, so it needs no closing."""

    def __init__(self) -> None:
        #: The host that was last asked, and when.
        self._host: tuple[str, int, int | None] | None = None
        self._asked_at = 0.0
        self._requests: set[asyncio.Task[None]] = set()

    def renew(self, cluster: Any, sandbox: str) -> None:
        """Keep watching a sandbox, if it is running. Any thread may call this, and it does not block."""
        snapshot = cluster.live_snapshot.snapshot
        row = snapshot.sandbox_rows.get(sandbox)
        if row is None or row.status != "running":
            return
        host = (sandbox, row.epoch, row.pid)
        if host == self._host and snapshot.at < self._asked_at + _RENEWAL:
            return
        self._host = host
        self._asked_at = snapshot.at
        session: Session = cluster._session  # noqa: SLF001
        with suppress(RuntimeError):  # its loop is closed
            session.loop.call_soon_threadsafe(self._start, session, sandbox)

    def _start(self, session: Session, sandbox: str) -> None:
        if not session.closed:
            request = asyncio.create_task(_ask(session, sandbox))
            self._requests.add(request)
            request.add_done_callback(self._requests.discard)


async def _ask(session: Session, sandbox: str) -> None:
    body = dumps(((), {}), "the request")
    with suppress(SuperlearnerError):  # the stage shows no values until a renewal succeeds
        await session.transport.request(
            "instance", sandbox, "take_values", body, timeout=_RENEWAL, idempotent=True
        )
