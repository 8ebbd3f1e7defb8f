"""How far from its node a durable reply's checkpoint has to be copied, where there is no state directory.

Distances are those of `superlearner.core.scheduling.placement.Domain`. If a peer is on another host, a copy must leave
the node's host. Otherwise any copy is enough, but the most distant place is tried before the reply is sent.
"""

from collections.abc import Mapping
from typing import NamedTuple

from superlearner.core.durability.replies import Replication

OTHER_JOB = 1
OTHER_HOST = 2


class Separation(NamedTuple):
    """The distances from a node to a sandbox's peers, by name, and to the control plane. A missing peer's is 0.

    >>> separation = Separation({"beta": 0, "gamma": OTHER_HOST}, control_plane=0)
    >>> separation.is_confined(Replication(("beta",))), separation.is_confined(Replication(("gamma",)))
    (True, False)
    """

    peers: Mapping[str, int]
    control_plane: int = 0

    def awaits(self, peer: str, copies: Replication) -> bool:
        """Return whether to keep waiting for a late peer, because no other place is as good."""
        if copies.is_empty and not self.control_plane:
            return True
        return self.peers.get(peer, 0) > max(self._reached(copies), self.control_plane)

    def needs_control_plane(self, copies: Replication) -> bool:
        """Return whether the control plane should hold a copy too."""
        return copies.is_empty or self.control_plane > self._reached(copies)

    def is_confined(self, copies: Replication) -> bool:
        """Return whether all copies are on the node's own host, although another host has a peer."""
        return OTHER_HOST in self.peers.values() and self._reached(copies) < OTHER_HOST

    def _reached(self, copies: Replication) -> int:
        distances = [self.peers.get(node, 0) for node in copies.nodes]
        return max([self.control_plane if copies.on_control_plane else 0, *distances])


#: Where any copy is as good as another.
NO_SEPARATION = Separation({})
