"""The path under which the node agent imports `superlearner.cluster.dask_compat.streams`."""

from superlearner.cluster.dask_compat.streams import send_on

__all__ = ["send_on"]
