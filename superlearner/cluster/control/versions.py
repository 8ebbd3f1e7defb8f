"""Detects the superlearner version of a Dask scheduler and its workers, even if it is not installed there."""

import asyncio
from collections.abc import Iterable
from pkgutil import resolve_name
from typing import NamedTuple

from distributed import Client

from superlearner._util.protocol_version import PROTOCOL_VERSION
from superlearner.cluster.client.connection.patience import scheduler_timeout
from superlearner.cluster.dask_compat.clients import worker_names

#: Evaluated remotely, where a function of this package could not be unpickled. It raises no exception for an old
#: release, since Dask would log it as a failure.
_QUERY = "(p := __import__('superlearner')).__version__, getattr(p, '__protocol_version__', None)"
#: How many installations a message names.
_MAX_LISTED = 10


class Installed(NamedTuple):
    """The installation in one process; `version` is None if superlearner is missing."""

    process: str
    version: str | None = None
    protocol: int | None = None

    @property
    def compatible(self) -> bool:
        """Whether it has the protocol of this process."""
        return self.protocol == PROTOCOL_VERSION

    def __str__(self) -> str:
        if self.version is None:
            return f"{self.process} lacks superlearner"
        return f"{self.process} has superlearner {self.version}{'' if self.compatible else ' (incompatible protocol)'}"


async def of_scheduler(client: Client) -> Installed:
    """Return the scheduler's installation."""
    try:
        return Installed("the scheduler", *await client.run_on_scheduler(eval, _QUERY, {}))
    except ImportError, AttributeError:
        return Installed("the scheduler")


async def of_workers(client: Client) -> dict[str, Installed]:
    """Return each worker's installation, by address; raise TimeoutError if one does not respond."""
    async with asyncio.timeout(scheduler_timeout()):
        replies = await client.run(eval, _QUERY, {}, on_error="return")
    names = await worker_names(client)
    found = {}
    for address, reply in replies.items():
        if isinstance(reply, OSError):
            continue  # the worker has left
        who = f"the worker {names.get(address, address)}"
        found[address] = Installed(who) if isinstance(reply, Exception) else Installed(who, *reply)
    return found


def listed(found: Iterable[Installed]) -> str:
    """Return the first ten as the beginning of a sentence.

    >>> listed([Installed("the worker b", "0.1.0"), Installed("the worker a")])
    'The worker a lacks superlearner, the worker b has superlearner 0.1.0 (incompatible protocol)'
    """
    parts = sorted(map(str, found))
    text = ", ".join(parts[:_MAX_LISTED])
    if len(parts) > _MAX_LISTED:
        text += f" and {len(parts) - _MAX_LISTED} more"
    return text[:1].upper() + text[1:]


def advice(found: Iterable[Installed]) -> str:
    """Return what to do about incompatible versions: upgrade the older side, as stored state cannot be downgraded."""
    own = resolve_name("superlearner:__version__")
    newest = max(found, key=lambda one: one.protocol or 0, default=None)
    if newest is not None and (newest.protocol or 0) > PROTOCOL_VERSION:
        return (
            f"Upgrade this client from superlearner {own} to {newest.version}, then restart it. "
            "The scheduler and all workers need that version too."
        )
    return f"Install superlearner {own} (this client's version) on the scheduler and all workers, then connect again."
