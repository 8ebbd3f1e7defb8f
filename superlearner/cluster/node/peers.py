"""A node's connections to other nodes, and what it knows about their availability."""

import asyncio
from collections.abc import Callable, Coroutine, Iterable, Mapping
from contextlib import suppress
from typing import Any

from superlearner.cluster.node.commands import ChannelNodeClient
from superlearner.cluster.wire.addresses import host_of
from superlearner.core.durability.replies import SilentPeers
from superlearner.core.durability.separation import NO_SEPARATION, OTHER_HOST, Separation

#: Runs a coroutine in a task that the node cancels when it closes.
Spawn = Callable[[Coroutine[Any, Any, None]], object]


class Peers:
    """The other nodes; `timeout` is the number of seconds that `ask` waits for one."""

    def __init__(self, client: ChannelNodeClient, timeout: float, spawn: Spawn) -> None:
        self.client = client
        self._timeout = timeout
        self._spawn = spawn
        #: Addresses of lost nodes that have not rejoined.
        self.lost: set[str] = set()
        self.silent = SilentPeers()
        #: The distances to the nodes on this host, by address.
        self._distances: dict[str, int] = {}
        #: None where distances do not matter: with a state directory, and in a local or simulated cluster.
        self._control_plane_distance: int | None = None

    def on_distances(self, nodes: Mapping[str, int], control_plane: int | None = None) -> None:
        """Record the distances that the control plane has announced."""
        self._distances.update(nodes)
        if control_plane is not None:
            self._control_plane_distance = control_plane

    def separation(self, own_address: str, peers: Iterable[tuple[str, str]]) -> Separation:
        """Return the distances to these peers; one on this host is assumed to share the job until it is announced."""
        if self._control_plane_distance is None:
            return NO_SEPARATION
        host = host_of(own_address)
        distances = {
            node: self._distances.get(address, 0) if host_of(address) == host else OTHER_HOST
            for node, address in peers
        }
        return Separation(distances, self._control_plane_distance)

    def on_lost(self, address: str) -> None:
        """Close the channel to a lost node, and send it nothing more.

        Otherwise a frozen node could delay a start. Orders sent before its loss may still name it.
        """
        self.lost.add(address)
        self.client.abandon(address)

    def on_rejoined(self, address: str) -> None:
        """Allow requests to a node that has rejoined at the same address."""
        self.lost.discard(address)

    async def ask(self, address: str, command: str, *args: Any) -> Any:
        """Send a command to another node; raise OSError or TimeoutError if it does not respond."""
        if address in self.lost:
            raise ConnectionError(f"the node at {address} is gone")
        async with asyncio.timeout(self._timeout):
            return await self.client.ask(address, command, *args)

    def mark_silent(self, address: str) -> None:
        """Send no checkpoints to a peer until it responds."""
        if self.silent.add(address):
            self._spawn(self._wait_for_peer(address))

    async def _wait_for_peer(self, address: str) -> None:
        """Wait until a silent peer responds or the connection to it closes."""
        try:
            with suppress(OSError):  # the next request reconnects, or reports that the node is gone
                await self.client.ask(address, "running")
        finally:
            self.silent.discard(address)
