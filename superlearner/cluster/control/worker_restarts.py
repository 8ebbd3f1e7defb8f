"""Has the nodes that Dask restarts together finish their work together.

Dask closes each worker on its own. A method that calls a sandbox on another of them would never get its reply, and
would run again after the restart. Dask's plugin hook cannot wait, so this wraps the scheduler's handlers.
"""

import asyncio
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any

from distributed import Scheduler

from superlearner._util.clocks import monotonic
from superlearner.cluster.dask_compat import servers
from superlearner.cluster.node.commands import NodeClient

#: Seconds that sandboxes which stop together have to finish their work, before any of them is saved.
_WIND_DOWN_TIMEOUT = 3.0
#: The largest share of a restart's timeout that this may take.
_MAX_TIMEOUT_SHARE = 0.25


async def wind_down(
    nodes: NodeClient,
    addresses: Iterable[str],
    timeout: float = _WIND_DOWN_TIMEOUT,
    *,
    tentative: bool = False,
) -> None:
    """Have the sandboxes of these nodes finish their work; `tentative` is as in `quiescing.wind_down`."""

    async def ask(address: str) -> None:
        with suppress(OSError, TimeoutError):  # leaving reports what is lost
            async with asyncio.timeout(timeout):
                await nodes.ask(address, "wind_down", tentative)

    await asyncio.gather(*map(ask, addresses))


class WorkerRestarts:
    """Wraps the requests of ``client.restart()`` and ``client.restart_workers()``.

    `hosts` returns the worker address of each sandbox. `spawn` runs an effect on an address in the background.
    """

    def __init__(
        self,
        scheduler: Scheduler,
        nodes: NodeClient,
        hosts: Callable[[], Iterable[str | None]],
        spawn: Callable[[Any, str], object],
    ) -> None:
        self._scheduler = scheduler
        self._nodes = nodes
        self._hosts = hosts
        self._spawn = spawn
        self._dask_restart = servers.replace_handler(scheduler, "restart", self._restart)
        self._dask_restart_workers = servers.replace_handler(
            scheduler, "restart_workers", self._restart_workers
        )

    def close(self) -> None:
        """Restore Dask's own handlers."""
        servers.replace_handler(self._scheduler, "restart", self._dask_restart)
        servers.replace_handler(self._scheduler, "restart_workers", self._dask_restart_workers)

    async def _restart(self, **options: Any) -> Any:
        return await self._run(self._dask_restart, options)

    async def _restart_workers(self, **options: Any) -> Any:
        return await self._run(self._dask_restart_workers, options)

    async def _run(self, restart: Callable[..., Any], options: dict[str, Any]) -> Any:
        addresses = self._scheduler.workers.keys() & self._hosts()
        if options.get("workers") is not None:
            addresses &= set(options["workers"])
        if len(addresses) < 2:  # the sandboxes of one node always stop together
            return await restart(**options)

        timeout = options.get("timeout")
        limit = (
            _WIND_DOWN_TIMEOUT if timeout is None else min(_WIND_DOWN_TIMEOUT, _MAX_TIMEOUT_SHARE * timeout)
        )
        began = monotonic()
        try:
            await wind_down(self._nodes, addresses, limit, tentative=True)
            if timeout is not None:
                options["timeout"] = timeout - round(min(limit, monotonic() - began), 2)
            return await restart(**options)
        finally:
            # A node starts commands in order, so this cannot overtake a wind-down that has timed out.
            for address in addresses & self._scheduler.workers.keys():
                self._spawn(self._resume(address), address)

    async def _resume(self, address: str) -> None:
        with suppress(OSError):  # it has exited after all
            await self._nodes.ask(address, "cancel_wind_down")
