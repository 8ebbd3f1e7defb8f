"""The Dask client that `superlearner.Cluster.get_client` returns."""

from superlearner.cluster.dask_compat.clients import ClosingClient


class ClusterClient(ClosingClient):
    """Closes with its cluster object, like Dask's own clients, instead of reconnecting and logging errors."""

    def cluster_closed(self) -> bool:
        """Return whether the cluster object that created this client was closed."""
        return bool(self.cluster._session.closed)  # noqa: SLF001 - its own cluster
