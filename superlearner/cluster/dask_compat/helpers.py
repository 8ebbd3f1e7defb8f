"""Undocumented Dask functions and constants that are re-exported unchanged."""

# ruff: noqa: E402 - the check gives a better error than the imports

from superlearner.cluster.dask_compat.features import HELPERS

HELPERS.require()

from dask.system import CPU_COUNT
from distributed.comm.addressing import get_address_host_port, parse_address, parse_host_port
from distributed.comm.registry import backends, get_backend
from distributed.diskutils import DIR_LOCK_EXT
from distributed.system import MEMORY_LIMIT

__all__ = [
    "CPU_COUNT",
    "DIR_LOCK_EXT",
    "MEMORY_LIMIT",
    "backends",
    "get_address_host_port",
    "get_backend",
    "parse_address",
    "parse_host_port",
]
