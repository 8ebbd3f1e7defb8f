"""Runs the handlers that this client has offered to others; see `superlearner.core.offers`."""

import asyncio
import secrets
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from typing import Any

from superlearner._util.running_cell import CellLogger
from superlearner.cluster.wire.channel import Channel, ChannelClosed
from superlearner.core.offers import Offer

logger = CellLogger(__name__)
#: Handles a request, bytes to bytes. It must not raise: errors are part of the response.
OfferHandler = Callable[[bytes], Coroutine[Any, Any, bytes]]


class OfferHandlers:
    """The offers of one transport, with their handlers; registered again after a reconnect."""

    def __init__(self) -> None:
        #: Identifies the transport to the control plane across reconnects.
        self.by = secrets.token_hex(8)
        self._works: dict[str, tuple[Offer, OfferHandler]] = {}
        self._tasks: set[asyncio.Task[None]] = set()

    def __iter__(self) -> Iterator[Offer]:
        return iter([offer for offer, _ in self._works.values()])

    def keep(self, offer: Offer, work: OfferHandler) -> tuple[Offer, OfferHandler] | None:
        """Store the handler of an offer; return the previous one of that name, for `forget`."""
        before = self._works.get(offer.name)
        self._works[offer.name] = offer, work
        return before

    def forget(self, name: str, before: tuple[Offer, OfferHandler] | None = None) -> None:
        """Remove an offer; restore the one before it, if given."""
        self._works.pop(name, None)
        if before is not None:
            self._works[name] = before

    def carry_out(self, channel: Channel, number: int, name: str, mark: str, body: bytes) -> None:
        """Run the handler of an offer, and send the response over `channel`."""
        kept = self._works.get(name)
        work = kept[1](body) if kept is not None and kept[0].mark == mark else _nothing()
        task = asyncio.create_task(_answer(channel, number, work))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def close(self) -> None:
        """Cancel the running handlers, except the one that closes the transport."""
        tasks = [task for task in self._tasks if task is not asyncio.current_task()]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def _nothing() -> None:
    """Return the empty response for a withdrawn offer."""


async def _answer(channel: Channel, number: int, work: Awaitable[bytes | None]) -> None:
    answer = await work
    try:
        channel.post("carried_out", number, answer)
    except ChannelClosed:
        logger.info("superlearner: a response was dropped, because the connection has closed")
