"""A pool with one open channel per address."""

import asyncio
import contextlib
from collections.abc import Callable
from functools import partial
from typing import Any

from superlearner import setting
from superlearner.cluster.wire.channel import Channel
from superlearner.cluster.wire.tls import keep_errors_apart

#: `prepare` opens no more channels once the pool has this many.
MAX_PREOPENED = 8


class ChannelPool:
    """Opens channels on first use; concurrent callers for one address share one connection attempt.

    `op` is the RPC handler at the other end, and `on_push` is called with each message that it pushes.
    """

    def __init__(
        self, op: str, connection_args: dict[str, Any], on_push: Callable[[Any], None] | None = None
    ) -> None:
        keep_errors_apart(connection_args)
        self._op = op
        self._args = connection_args
        self._on_push = on_push
        self._opening: dict[str, asyncio.Task[Channel]] = {}
        #: Channels that were open at the last request, for a cheap lookup.
        self._open: dict[str, Channel] = {}
        #: The addresses that were used since `take_used`, and a function that is told when one is added.
        self._used: set[str] = set()
        self.on_use: Callable[[], None] | None = None

    def ready(self, address: str) -> Channel | None:
        """Return the channel to `address` if it is open."""
        channel = self._open.get(address)
        return None if channel is None or channel.closed else channel

    async def get(self, address: str) -> Channel:
        """Return the open channel to `address`; raise OSError if it cannot be opened."""
        return await self.wait_open(address, self.start_opening(address))

    async def wait_open(self, address: str, opening: asyncio.Task[Channel]) -> Channel:
        """Wait for an `opening` channel; raise OSError if it fails or `abandon` cancels it."""
        self._note_use(address)
        # Not `await opening`: cancelling this caller must not cancel the shared task.
        await asyncio.wait((opening,))
        if opening.cancelled():  # by `abandon`: the caller itself was not cancelled
            raise ConnectionError(f"the node at {address} is gone")
        channel = self._open[address] = opening.result()
        self._note_use(address)  # again: `take_used` could not watch a channel that was not open yet
        return channel

    def is_opening(self, address: str) -> bool:
        """Return whether the channel to `address` is being opened."""
        return address in self._opening and not self._opening[address].done()

    def take_used(self) -> set[str]:
        """Return the addresses whose channels were wanted, or have sent a message, since the last call."""
        used = self._used
        self._used = set()
        for address in used & self._open.keys():
            self._open[address].on_use = partial(self._note_use, address)
        return used

    def _note_use(self, address: str) -> None:
        self._used.add(address)
        if address in self._open:
            self._open[address].on_use = None
        if self.on_use is not None:
            self.on_use()

    def prepare(self, address: str) -> None:
        """Pre-open the channel to `address` while the pool is small, to speed up failover."""
        if len(self._opening) < MAX_PREOPENED:
            self.start_opening(address)

    def start_opening(self, address: str) -> asyncio.Task[Channel]:
        """Start opening the channel to `address` unless it is open or opening; `abandon` cancels that."""
        opening = self._opening.get(address)
        if opening is None or (opening.done() and _is_unusable(opening)):
            timeout = setting.get("connect-timeout")
            work = Channel.open(address, self._op, self._args, timeout=timeout, on_push=self._on_push)
            opening = self._opening[address] = asyncio.create_task(work)
            # Retrieves the exception, so that asyncio does not warn when no caller waits.
            opening.add_done_callback(_is_unusable)
        return opening

    def abandon(self, address: str) -> None:
        """Abort the channel to a lost node, so that no request waits for a timeout.

        A node that is shutting down still responds, and closes the channel itself.
        """
        self._used.discard(address)
        channel = self._open.pop(address, None)
        if channel is not None and channel.leaving:
            return
        opening = self._opening.pop(address, None)
        if opening is None:
            return
        opening.cancel()
        if opening.done() and not _is_unusable(opening):
            opening.result().abort()

    async def close(self) -> None:
        """Close every channel; requests in flight fail."""
        closing = self._opening
        self._opening = {}
        self._open = {}
        for opening in closing.values():
            opening.cancel()
            with contextlib.suppress(OSError, asyncio.CancelledError):
                await (await opening).close()


def _is_unusable(opening: asyncio.Task[Channel]) -> bool:
    """Return whether to reconnect; that is pointless while the server is shutting down."""
    if opening.cancelled() or opening.exception() is not None:
        return True
    channel = opening.result()
    return channel.closed and not channel.leaving
