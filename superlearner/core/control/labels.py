"""Anti-affinity: an index of the labels of the sandboxes on each node.

A sandbox avoids those whose labels include all of its ``anti_affinity``, and they avoid it. Without that symmetry, the
order of two failovers would decide whether the rule holds.
"""

from superlearner.core.spec import SandboxSpec

#: A label with its value.
Pair = tuple[str, str]


class Labels:
    """The labels and anti-affinity of the sandboxes that each node hosts, or that are migrating to it.

    >>> labels = Labels()
    >>> labels.add("alpha", SandboxSpec("db-1", labels={"app": "db"}))
    >>> labels.neighbour(SandboxSpec("db-2", anti_affinity={"app": "db"}), "alpha")
    'db-1'
    """

    def __init__(self) -> None:
        #: (node, pair) -> the sandboxes that have this label.
        self._having: dict[tuple[str, Pair], dict[str, SandboxSpec]] = {}
        #: (node, pair) -> the sandboxes whose anti-affinity names this label.
        self._avoiding: dict[tuple[str, Pair], dict[str, SandboxSpec]] = {}

    def add(self, node: str, spec: SandboxSpec) -> None:
        """Add a sandbox to a node."""
        for index, pairs in ((self._having, spec.labels), (self._avoiding, spec.anti_affinity)):
            for pair in pairs.items():
                index.setdefault((node, pair), {})[spec.id] = spec

    def remove(self, node: str, spec: SandboxSpec) -> bool:
        """Remove a sandbox from a node; return whether it may have excluded another."""
        for index, pairs in ((self._having, spec.labels), (self._avoiding, spec.anti_affinity)):
            for pair in pairs.items():
                found = index[node, pair]
                del found[spec.id]
                if not found:
                    del index[node, pair]
        return bool(spec.labels or spec.anti_affinity)

    def neighbour(self, spec: SandboxSpec, node: str) -> str | None:
        """Return a sandbox on `node` that conflicts with `spec`, if any."""
        for pair in spec.anti_affinity.items():
            for id, other in self._having.get((node, pair), {}).items():
                if id != spec.id and spec.anti_affinity.items() <= other.labels.items():
                    return id
            break  # a sandbox with all the labels has the first
        for pair in spec.labels.items():
            for id, other in self._avoiding.get((node, pair), {}).items():
                if id != spec.id and other.anti_affinity.items() <= spec.labels.items():
                    return id
        return None

    def entries(self) -> set[tuple[str, str]]:
        """Return each indexed (node, sandbox)."""
        return {
            (node, id)
            for index in (self._having, self._avoiding)
            for (node, _), ids in index.items()
            for id in ids
        }
