"""Logs why a request without a timeout is still waiting for its sandbox."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from superlearner import setting
from superlearner._util.running_cell import CellLogger
from superlearner.errors import NoSandbox, SuperlearnerError, in_words

logger = CellLogger(__name__)
#: Maximum seconds between two warnings about one sandbox.
_MAX_INTERVAL = 600.0


class LongWaits:
    """Warns after ``superlearner.connect-timeout`` seconds, and then at growing intervals.

    `failures` has the reason why the last connection to a node failed, by address.
    """

    def __init__(self, ask: Callable[..., Awaitable[Any]], failures: Mapping[str, str]) -> None:
        self._ask = ask
        self._failures = failures
        #: Off for a local cluster, where long waits are caused on purpose and shown by the dashboard.
        self.enabled = False
        self._waiting: Counter[str] = Counter()
        self._reporters: dict[str, asyncio.Task[None]] = {}

    @contextmanager
    def watch(self, sandbox: str) -> Iterator[None]:
        """Report on a sandbox for as long as any such block waits for it."""
        if self.enabled and sandbox not in self._reporters:
            self._reporters[sandbox] = asyncio.create_task(self._report(sandbox))
        self._waiting[sandbox] += 1
        try:
            yield
        finally:
            self._waiting[sandbox] -= 1
            if not self._waiting[sandbox]:
                del self._waiting[sandbox]
                if (reporter := self._reporters.pop(sandbox, None)) is not None:
                    reporter.cancel()

    async def _report(self, sandbox: str) -> None:
        waited = 0.0
        interval = setting.get("connect-timeout")
        while True:
            await asyncio.sleep(interval)
            waited = waited + interval
            interval = min(2 * interval, _MAX_INTERVAL)
            try:
                reason = await self._reason(sandbox)
            except SuperlearnerError as error:
                reason = in_words(error)
            logger.warning("superlearner: still waiting for %r after %g s: %s", sandbox, waited, reason)

    async def _reason(self, sandbox: str) -> str:
        nodes = {node.name: node.address for node in await self._ask("nodes")}
        try:
            info = await self._ask("sandbox", sandbox=sandbox)
        except NoSandbox:
            return str(await self._ask("why_unplaced"))
        if info.status == "running" and (address := nodes.get(info.node, "")) in self._failures:
            return (
                f"its worker at {address} is unreachable ({self._failures[address]}). Check that the worker is not "
                "blocked, and that the scheduler can connect to that address"
            )
        return in_words(info.reason or f"it is {info.status}")
