"""Internals of Dask's client."""

from contextlib import suppress
from typing import Any
from urllib.parse import urlsplit

from distributed import Client, utils

from superlearner.cluster.dask_compat.features import DASHBOARD_LINK, QUIET_CLOSE, STOP_SENDER


class ClosingClient(Client):
    """A client that closes instead of reconnecting if it loses a scheduler that was stopped on purpose."""

    def cluster_closed(self) -> bool:
        """Return whether the cluster was closed."""
        raise NotImplementedError

    async def _reconnect(self) -> None:
        if QUIET_CLOSE.available and self.cluster_closed():
            await self._close()
        else:
            await super()._reconnect()

    async def _close(self, *args: Any, **kwargs: Any) -> None:
        await super()._close(*args, **kwargs)
        # If the scheduler closes the stream first, Dask leaves the sender waiting on a timer. Should that fire just as
        # the client's loop stops, asyncio logs "Future exception was never retrieved".
        if STOP_SENDER.available and (sender := getattr(self, "scheduler_comm", None)) is not None:
            sender.abort()
            await sender.close()


async def worker_names(client: Client) -> dict[str, str]:
    """Return the name of every worker, by address."""
    workers = (await client.scheduler.identity(n_workers=-1))["workers"]
    return {address: str(worker["name"]) for address, worker in workers.items()}


async def adaptive_target(client: Client) -> int:
    """Return how many workers the scheduler's tasks need."""
    return int(await client.scheduler.adaptive_target())


def dashboard_link(url: str) -> str:
    """Return the URL of a dashboard in the form of the setting ``distributed.dashboard.link``."""
    parts = urlsplit(url)
    if DASHBOARD_LINK.available:
        with suppress(KeyError):  # the setting names an environment variable that this process lacks
            return str(utils.format_dashboard_link(parts.hostname, parts.port))
    return url
