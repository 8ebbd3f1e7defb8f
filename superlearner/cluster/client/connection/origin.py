"""Tells a proxy which connection has returned it.

Its cluster's id is not enough: a backup has the id of the cluster that it was copied from.
"""

from collections.abc import Callable
from contextvars import ContextVar
from typing import Protocol

from superlearner.cluster.wire.addresses import location


class Origin(Protocol):
    """What a proxy needs to know about a transport."""

    @property
    def address(self) -> str:
        """The scheduler's address."""

    @property
    def cluster_id(self) -> str | None:
        """The id of the cluster there."""


#: The transport whose reply is being unpickled.
origin: ContextVar[Origin | None] = ContextVar("origin", default=None)


def address_of(transport: Origin | None, cluster_id: str | None) -> str:
    """Return the `location` of the cluster with this id if `transport` leads there; otherwise an empty string."""
    if transport is None or cluster_id is None or transport.cluster_id != cluster_id:
        return ""
    return location(transport.address)


def returned_by[*Ts, T](transport: Origin | None, unpickle: Callable[[*Ts], T], *args: *Ts) -> T:
    """Call `unpickle`; the proxies that it creates remember `transport`."""
    token = origin.set(transport)
    try:
        return unpickle(*args)
    finally:
        origin.reset(token)
