"""`Offers`: registers handlers with the cluster, and calls those of other clients."""

from typing import Any

from superlearner.cluster.client.connection.offer_handlers import OfferHandler
from superlearner.cluster.client.connection.session import Session
from superlearner.core.offers import Offer


class Offers:
    """The offers of a cluster; the methods are coroutines."""

    def __init__(self, session: Session) -> None:
        self._session = session

    async def add(self, offer: Offer, work: OfferHandler, *, replace: bool = False) -> None:
        """Register an offer until `withdraw`, or until the session closes; raise `OfferTaken`."""
        await self._session.transport.offer(offer, work, replace=replace)

    async def withdraw(self, name: str) -> None:
        """Withdraw an offer of this client."""
        await self._session.transport.withdraw(name)

    async def listed(self, known: str | None = None) -> tuple[str, list[Offer]] | None:
        """Return all offers of the cluster, with a mark that changes with them; None if `known` is the current mark."""
        found: tuple[str, list[Offer]] | None = await self._session.transport.ask("offers", known=known)
        return found

    async def ask(self, offer: Offer, body: bytes) -> Any:
        """Call the handler of an offer, in the process that registered it.

        Raises `NotOffered` if the offer was withdrawn or registered again, and `NoConnection` if the process exits
        before it responds.
        """
        return await self._session.transport.ask("ask_offer", name=offer.name, mark=offer.mark, body=body)
