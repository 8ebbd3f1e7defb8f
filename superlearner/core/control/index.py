"""An index by node, with a deterministic order."""

from typing import Any


class Index:
    """Node -> keys, in insertion order; a set's order would differ between runs."""

    def __init__(self) -> None:
        self._keys: dict[str, dict[Any, None]] = {}

    def add(self, node: str, key: Any) -> None:
        """Add a key to a node."""
        self._keys.setdefault(node, {})[key] = None

    def remove(self, node: str, key: Any) -> None:
        """Remove a key from a node."""
        keys = self._keys[node]
        del keys[key]
        if not keys:
            del self._keys[node]

    def at(self, node: str) -> list[Any]:
        """Return a copy of a node's keys, which is safe to iterate while the index changes."""
        return list(self._keys.get(node, ()))

    def pairs(self) -> list[tuple[str, Any]]:
        """Return all (node, key), sorted."""
        return sorted((node, key) for node, keys in self._keys.items() for key in keys)
