"""A node's connections to other nodes, and what it knows about their availability."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any

from superlearner.cluster.node.commands import ChannelNodeClient
from superlearner.core.durability.replies import SilentPeers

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
