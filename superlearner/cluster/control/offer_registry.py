"""The registry of offers in the control plane: see `superlearner.core.offers`."""

import asyncio
import itertools
import secrets

from superlearner._util.immutable import immutable
from superlearner.cluster.wire.channel import ServedChannel
from superlearner.core.offers import NotOffered, Offer, OfferTaken
from superlearner.errors import NoConnection


@immutable
class _RegisteredOffer:
    offer: Offer
    #: Id of the client, which stays the same when it reconnects over another channel.
    by: str
    channel: ServedChannel


class OfferRegistry:
    """Stores the offers of all clients and forwards calls to them."""

    def __init__(self) -> None:
        self._held: dict[str, _RegisteredOffer] = {}
        #: Pending calls by number: the client's channel, the offer's name, and the response future.
        self._pending: dict[int, tuple[ServedChannel, str, asyncio.Future[bytes | None]]] = {}
        self._numbers = itertools.count(1)
        #: Changes whenever an offer is added or removed.
        self.mark = secrets.token_hex(8)

    def add(self, channel: ServedChannel, by: str, offer: Offer, *, replace: bool) -> None:
        """Register an offer of client `by`; it replaces an earlier one of the same client and name.

        Raises `OfferTaken` if the place is taken, or if another client has the name and `replace` is False.
        """
        held = self._held.get(offer.name)
        if held is not None and held.by != by and not replace:
            raise OfferTaken(offer.name, offer.name)
        for other in self._held.values():
            if other.offer.place == offer.place and other.offer.name != offer.name:
                raise OfferTaken(offer.name, other.offer.name, offer.place)
        self._held[offer.name] = _RegisteredOffer(offer, by, channel)
        self._changed()

    def withdraw(self, by: str, name: str) -> Offer | None:
        """Remove an offer of client `by` and return it; None if there is none."""
        held = self._held.get(name)
        if held is None or held.by != by:
            return None
        del self._held[name]
        self._changed()
        return held.offer

    def listed(self, known: str | None = None) -> tuple[str, list[Offer]] | None:
        """Return all offers with their mark; None if `known` is the current mark."""
        if known == self.mark:
            return None
        return self.mark, [held.offer for _, held in sorted(self._held.items())]

    async def ask(self, name: str, mark: str, body: bytes) -> bytes:
        """Call an offer and return its client's response.

        Raises `NotOffered` for an unknown name or mark, and `NoConnection` if the client disconnects first.
        """
        held = self._held.get(name)
        if held is None or held.offer.mark != mark:
            raise NotOffered(name, tuple(self._held))
        number = next(self._numbers)
        future: asyncio.Future[bytes | None] = asyncio.get_running_loop().create_future()
        self._pending[number] = held.channel, name, future
        held.channel.push(("carry_out", (number, name, mark, body)))
        try:
            response = await future
        finally:
            self._pending.pop(number, None)
        if response is None:
            raise NotOffered(name, tuple(self._held))
        return response

    def respond(self, channel: ServedChannel, number: int, response: bytes | None) -> None:
        """Handle a client's response; None means that the offer was withdrawn. A late response is dropped."""
        pending = self._pending.get(number)
        if pending is not None and pending[0] is channel and not pending[2].done():
            pending[2].set_result(response)

    def gone(self, channel: ServedChannel) -> list[Offer]:
        """Remove the offers of a closed channel and return them."""
        for pending, name, future in self._pending.values():
            if pending is channel and not future.done():
                future.set_exception(NoConnection(name, "the process that registered it has exited"))
        gone = [held.offer for held in self._held.values() if held.channel is channel]
        for offer in gone:
            del self._held[offer.name]
        if gone:
            self._changed()
        return gone

    def _changed(self) -> None:
        self.mark = secrets.token_hex(8)
