"""Locators: how a node finds the sandboxes to which its own sandboxes send messages.

In a cluster the locator uses a client's transport, which caches addresses and is notified when a node is lost.
"""

import asyncio
import os
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, cast
from weakref import WeakSet

from superlearner.cluster.client.connection.transport import ClusterTransport, InstanceAddress
from superlearner.cluster.wire.channel import PEER_OP, Channel, ChannelClosed
from superlearner.cluster.wire.link_meter import LinkMeter
from superlearner.cluster.wire.pool import ChannelPool
from superlearner.core.durability.stamps import Stamps
from superlearner.core.durability.steps import TaskOutcome
from superlearner.core.info import SandboxInfo
from superlearner.errors import SuperlearnerError, Unsupported
from superlearner.sandbox.payloads.payload import dumps_error

#: Events that change where sandboxes run.
LOCATION_EVENTS = (
    *("node_joined", "node_lost", "sandbox_restarting", "sandbox_started", "sandbox_restarted"),
    *("sandbox_moved", "sandbox_failed", "sandbox_stopped", "sandbox_destroyed"),
)

_NO_DASK = (
    "This manager has no Dask cluster, so the task has not run. Create the actor on superlearner.Cluster()."
)

Lookup = Callable[[str, InstanceAddress | None, float | None], Awaitable[tuple[Any, ...]]]


class ClusterLocator:
    """Locates sandboxes in a cluster. Its transport opens with the first message.

    While the scheduler is busy or restarting, messages wait; only a call's own timeout fails it.

    `own` and `control` are the addresses of this `node` and the scheduler. `on_push` receives other nodes' responses.
    """

    def __init__(
        self,
        node: str,
        own: str,
        control: str,
        connection_args: dict[str, Any],
        on_push: Callable[[Any], None],
    ) -> None:
        self._node = node
        self._own = own
        pool = _PeerPool(own, connection_args, on_push)
        self.meter = LinkMeter(pool)
        self._transport = _NodeTransport(
            control, connection_args, pool, kinds=LOCATION_EVENTS, persistent=True
        )
        self.stamps = self._transport.stamps
        self._opening = asyncio.Lock()
        self._opened = False
        #: The channels whose nodes have responded.
        self._served: WeakSet[Channel] = WeakSet()

    async def locate(
        self, sandbox: str, stale: InstanceAddress | None, patience: float | None
    ) -> tuple[InstanceAddress, Channel | None]:
        """Return the address of a sandbox and the channel to its node; no channel if that is this node."""
        await self._open()
        place, channel = await self._transport.connect_to_sandbox(sandbox, stale, patience)
        peer = cast("Channel | None", channel)
        if peer is not None and peer not in self._served:
            # A node that shuts down waits only for the channels that it serves; a message on another would be lost.
            with suppress(ChannelClosed):  # the sender notices that too, before it has sent anything
                await peer.request("hello")
            self._served.add(peer)
        return place, peer

    async def _open(self) -> None:
        async with self._opening:
            if not self._opened:
                await self._transport.open()
                self._opened = True

    async def ask(self, verb: str, **fields: Any) -> Any:
        """Send a request to the control plane."""
        await self._open()
        return await self._transport.ask(verb, **fields)

    async def has_left(self, sandbox: str, epoch: int) -> bool:
        """Return whether a later instance of a sandbox is starting or running on another node."""
        try:
            info: SandboxInfo = await self._transport.ask("sandbox", sandbox=sandbox)
        except SuperlearnerError, OSError:  # it has no successor, or this node is closing
            return False
        return info.epoch > epoch and info.node not in (None, self._node)

    async def close(self) -> None:
        """Close every channel."""
        await self._transport.close()


class _NodeTransport(ClusterTransport):
    """Unlike a client's transport, it also finds a sandbox that is stopping."""

    async def ask(self, verb: str, **kwargs: Any) -> Any:
        """Send a request to the control plane."""
        if verb == "lookup":
            kwargs["for_sandbox"] = True
        return await super().ask(verb, **kwargs)


class _PeerPool(ChannelPool):
    """Channels to the other nodes."""

    def __init__(self, own: str, connection_args: dict[str, Any], on_push: Callable[[Any], None]) -> None:
        super().__init__(PEER_OP, connection_args, on_push)
        self._own = own

    async def get(self, address: str) -> Any:
        """Return the open channel to `address`; None if that is this node."""
        return None if address == self._own else await super().get(address)

    def prepare(self, address: str) -> None:
        """Open the channel to `address` in advance, unless that is this node."""
        if address != self._own:
            super().prepare(address)


class LocalLocator:
    """Locates sandboxes for a local manager, which has one node."""

    def __init__(self, lookup: Lookup) -> None:
        self._lookup = lookup
        self.stamps = Stamps(os.urandom(8))

    async def locate(
        self, sandbox: str, stale: InstanceAddress | None, patience: float | None
    ) -> tuple[InstanceAddress, None]:
        """Return the address of a sandbox, without a channel."""
        _, address, epoch, *_ = await self._lookup(sandbox, stale, patience)
        return InstanceAddress(address, epoch), None

    async def has_left(self, sandbox: str, epoch: int) -> bool:
        """Return False: there is no other node."""
        return False

    async def ask(self, verb: str, **fields: Any) -> Any:
        """Respond to each request about tasks that there is no Dask."""
        return TaskOutcome(is_error=True, body=dumps_error(Unsupported(_NO_DASK)))

    async def close(self) -> None:
        """Do nothing: no connection is open."""
