"""Tells nodes which places would fail with them; see `superlearner.core.durability.separation`."""

from collections.abc import Callable, Iterable

from superlearner.cluster.control.known_node import KnownNode
from superlearner.cluster.node.agent import DISTANCES_OP
from superlearner.cluster.wire.addresses import host_of
from superlearner.cluster.wire.processes import machine_id
from superlearner.core.control.records import NodeRecord
from superlearner.core.scheduling.placement import Domain


def distance_to_control_plane(domain: Domain, machine: str | None, scheduler: str) -> int:
    """Return the distance from a node to this process, which is in no job, and listens at the address `scheduler`."""
    # A scheduler often listens on another interface than the workers beside it.
    is_here = machine is not None and machine == machine_id()
    return domain.distance(Domain(domain.host if is_here else host_of(scheduler)))


def announce_distances(
    joining: KnownNode, domain: Domain, nodes: Iterable[NodeRecord], send: Callable[..., None]
) -> None:
    """Introduce a joining node and the others on its host to each other; they recognise other hosts by address."""
    address = joining.address
    near = {node.address: domain.distance(node.domain) for node in nodes if node.domain.host == domain.host}
    send(address, DISTANCES_OP, nodes=near, control_plane=joining.distance)
    for other, distance in near.items():
        send(other, DISTANCES_OP, nodes={address: distance})
