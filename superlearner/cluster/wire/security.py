"""Dask's security object for the connections of a local cluster."""

from typing import Any
from weakref import WeakKeyDictionary

from distributed import Security

# Kept outside the objects, which are pickled: TLS contexts cannot be.
_connecting: WeakKeyDictionary[Security, dict[str, Any]] = WeakKeyDictionary()
_listening: WeakKeyDictionary[Security, dict[str, Any]] = WeakKeyDictionary()


class ClusterSecurity(Security):
    """One key for all roles. Caches its two TLS contexts, which take 2 ms each to create."""

    def get_connection_args(self, role: str) -> dict[str, Any]:
        """Return the arguments of connections, which are the same for each role."""
        if self not in _connecting:
            _connecting[self] = super().get_connection_args("client")
        return _connecting[self].copy()

    def get_listen_args(self, role: str) -> dict[str, Any]:
        """Return the arguments of listeners, which are the same for each role."""
        if self not in _listening:
            _listening[self] = super().get_listen_args("scheduler")
        return _listening[self].copy()
