"""Serves the requests of clients to a node's sandboxes while the node's lease is valid."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from superlearner.cluster.node.lease import Lease
from superlearner.cluster.node.message_receiver import FENCED
from superlearner.cluster.node.node import Node, refusals
from superlearner.cluster.wire.channel import ServedChannel, ServedChannels
from superlearner.sandbox.protocol.statuses import REFUSED

if TYPE_CHECKING:
    from distributed.comm import Comm


class ClientServer:
    """The channels of the clients of `node`."""

    def __init__(self, node: Node, lease: Lease) -> None:
        self._node, self._lease = node, lease
        self._clients = ServedChannels()

    async def leave(self) -> None:
        """Notify the clients that the node is shutting down; return once they send no more requests."""
        await self._clients.leave()

    async def serve(self, comm: Comm) -> None:
        """Serve one client until it disconnects."""
        node, lease, channel = self._node, self._lease, ServedChannel(comm)

        def answer(reply: list[Any]) -> None:
            # The lease expired after the request was handled, so the caller learns that the outcome is unknown.
            if lease.holds:
                channel.answer(*reply)
            else:
                ids, _, _ = reply
                for id in ids if type(ids) is list else [ids]:
                    channel.answer(id, REFUSED, FENCED)

        def handle(message: tuple[Any, ...]) -> None:
            if lease.holds:
                node.take(message, answer, channel.spawn)
            else:
                for refused in refusals(message):
                    channel.answer(*refused)

        await self._clients.serve(channel, handle)
