"""Asks sandboxes to report their messages; see `superlearner.core.message_reports`.

A request expires unless it is renewed, and is never stored, so a client that dies leaves nothing behind. It takes two
routes. The control plane passes it to every new instance, which so reports from its start. And the transport sends it
ahead of this client's next message, so that no call waits for the control plane. From there it travels with the
sandbox's own messages; see `superlearner.sandbox.instance.lifecycle.Instance.trace`.
"""

import asyncio
import secrets
from collections.abc import Coroutine
from contextlib import suppress
from typing import Any

from superlearner.cluster.client.connection.session import Session
from superlearner.cluster.client.connection.transport import ClusterTransport
from superlearner.core.snapshot.saved_values import WATCH_SECONDS
from superlearner.errors import NoSandbox, SandboxFailed, SuperlearnerError
from superlearner.sandbox.payloads.payload import dumps

#: Seconds between renewals, and the timeout of each.
_RENEWAL = WATCH_SECONDS / 3


class TraceRequests:
    """One recording's interest in a growing set of sandboxes. All methods run on the session's event loop."""

    def __init__(self, session: Session) -> None:
        self._transport = session.transport
        self._renewals: dict[str, asyncio.Task[None]] = {}
        #: Identifies the recording to its Dask tasks; see `superlearner.cluster.client.connection.task_reports`.
        self.id = secrets.token_hex(8)
        self._for_tasks: asyncio.Task[None] | None = None

    async def include_tasks(self) -> None:
        """Have the recording's Dask tasks report their messages until `close`."""
        self._for_tasks = asyncio.create_task(self._keep_tasks())
        await self._renew_tasks(WATCH_SECONDS)

    async def _keep_tasks(self) -> None:
        while True:
            await asyncio.sleep(_RENEWAL)
            await self._renew_tasks(WATCH_SECONDS)

    async def _renew_tasks(self, seconds: float) -> None:
        await _attempt(self._transport.ask("keep_recording", id=self.id, seconds=seconds), _RENEWAL)

    def add(self, sandbox: str) -> None:
        """Trace a sandbox from this client's next message on."""
        if sandbox not in self._renewals:
            self._renewals[sandbox] = asyncio.create_task(self._keep_renewing(sandbox))
            if isinstance(self._transport, ClusterTransport):
                self._transport.start_tracing(sandbox)

    async def renew(self, sandbox: str) -> None:
        """Have the control plane trace a sandbox, which need not exist yet."""
        await _attempt(self._transport.ask("trace", sandbox=sandbox), _RENEWAL)

    async def _keep_renewing(self, sandbox: str) -> None:
        while True:
            await self.renew(sandbox)
            await asyncio.sleep(_RENEWAL)

    async def catch_up(self, timeout: float) -> list[str]:
        """Wait until what the sandboxes have reported so far has arrived; return those that exceed `timeout`."""
        sandboxes = list(self._renewals)
        flushed = await asyncio.gather(*(_attempt(self._flush(one, timeout), timeout) for one in sandboxes))
        # The control plane pushes reports on the channel that carries this response.
        is_connected = await _attempt(self._transport.ask("hello"), timeout)
        return [one for one, done in zip(sandboxes, flushed, strict=True) if not (done and is_connected)]

    async def _flush(self, sandbox: str, timeout: float) -> None:
        # In the order in which reports travel: from the host to its node, and from there to the control plane.
        for verb, method, argument in (
            ("command", "whereis", "root"),
            ("instance", "flush_reports", timeout),
        ):
            body = dumps(((argument,), {}))
            with suppress(NoSandbox, SandboxFailed):  # it has nothing left to report
                await self._transport.request(verb, sandbox, method, body, timeout=timeout, idempotent=True)

    def close(self) -> None:
        """Let the requests expire."""
        for sandbox, renewal in self._renewals.items():
            renewal.cancel()
            if isinstance(self._transport, ClusterTransport):
                self._transport.stop_tracing(sandbox)
        self._renewals.clear()
        if self._for_tasks is not None:
            self._for_tasks.cancel()
            self._for_tasks = asyncio.create_task(self._renew_tasks(0.0))


async def _attempt(request: Coroutine[Any, Any, Any], timeout: float) -> bool:
    # The recorded code may have broken any part of the cluster; the replay then lacks those reports.
    with suppress(SuperlearnerError, TimeoutError):
        async with asyncio.timeout(timeout):
            await request
        return True
    return False
