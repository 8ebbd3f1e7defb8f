"""The Dask client that `superlearner.Cluster.get_client` returns."""

from __future__ import annotations

from superlearner.cluster.dask_compat.clients import ClosingClient


class ClusterClient(ClosingClient):
    """Closes when its scheduler ends after the cluster object was closed, as the clients of Dask's clusters do.

    Any other client would try to reconnect, and log errors.
    """

    def cluster_closed(self) -> bool:
        """Return whether the cluster object that created this client was closed."""
        return bool(self.cluster._session.closed)  # noqa: SLF001 - its own cluster
