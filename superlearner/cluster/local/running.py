"""Connects to the running local cluster, without starting one."""

from __future__ import annotations

from superlearner._util.call_mode import Async
from superlearner.cluster.client.session import Session
from superlearner.cluster.local.cluster import Cluster
from superlearner.cluster.local.not_found import not_found
from superlearner.cluster.storage.connection_file import ConnectionInfo, find_connection


async def connect() -> Cluster[Async]:
    """Return the local cluster, connected and asynchronous; raise `ClusterNotFound` if none is running."""

    async def find() -> ConnectionInfo:
        found = find_connection()
        if found is None:
            raise not_found()
        return found

    cluster: Cluster[Async] = Cluster.of(Session(find, asynchronous=True))
    try:
        await cluster
    except BaseException:
        await cluster.close()
        raise
    return cluster
