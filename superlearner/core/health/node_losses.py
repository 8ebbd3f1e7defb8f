"""Unplanned losses of nodes, which stay a problem after the cluster has stopped counting them as members."""

from dataclasses import dataclass, field

from superlearner.core.health.alert_rules import NodeFacts, PlannedShutdowns
from superlearner.core.history import Event
from superlearner.errors import in_words

#: Seconds for which a forgotten worker is missed, unless another joins.
MISSED_FOR = 600.0


@dataclass(slots=True)
class NodeLosses:
    """Counts unplanned losses, and tracks the lost nodes that nothing has replaced.

    >>> losses = NodeLosses()
    >>> for kind in ("node_lost", "node_forgotten"):
    ...     changed = losses.note(Event(kind, node="beta", reason="its process has ended"), PlannedShutdowns())
    >>> losses.total, [node.name for node in losses.missing(599.0)], losses.missing(600.0)
    (1, ['beta'], [])
    """

    total: int = 0
    #: The event of each loss, oldest first.
    _lost: dict[str, Event] = field(default_factory=dict)
    #: When those among them that are no longer members were forgotten.
    _forgotten: dict[str, float] = field(default_factory=dict)

    def note(self, event: Event, planned: PlannedShutdowns) -> bool:
        """Process an event that `planned` has seen; return whether a lost node was replaced."""
        node = str(event.node)
        match event.kind:
            case "node_lost" if not planned.explain(event):
                self.total += 1
                self._lost[node] = event
            case "node_forgotten" if node in self._lost:
                self._forgotten[node] = event.at
            case "node_joined":
                self._expire(event.at)
                if self._lost:
                    self.dismiss(node if node in self._lost else next(iter(self._forgotten or self._lost)))
                    return True
        return False

    def dismiss(self, node: str) -> None:
        """Stop missing a node."""
        self._lost.pop(node, None)
        self._forgotten.pop(node, None)

    def missing(self, at: float) -> list[NodeFacts]:
        """Return the forgotten nodes that are still missed at a time."""
        self._expire(at)
        return [
            NodeFacts(node, reachable=False, reason=in_words(self._lost[node].reason))
            for node in sorted(self._forgotten)
        ]

    def _expire(self, at: float) -> None:
        for node, since in list(self._forgotten.items()):
            if at >= since + MISSED_FOR:
                self.dismiss(node)
