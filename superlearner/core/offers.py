"""Offers: handlers that one client registers with the control plane, and other clients call by name.

The control plane only forwards bytes. The handler runs in the client process that registered it, and the offer ends
with that client.
"""

from superlearner._util.immutable import immutable
from superlearner.errors import SuperlearnerError, did_you_mean, with_fields


@immutable
class Offer:
    """A handler that one client has registered for all clients of the cluster."""

    name: str
    #: Must be unique among all offers, as the name must, such as a REST route.
    place: str
    #: Describes the offer to its callers; the control plane does not read it.
    declaration: bytes
    #: Changes when the same name is registered again.
    mark: str


class NotOffered(SuperlearnerError):
    """The offer has been withdrawn or registered again; nothing was done.

    The message suggests the nearest of the `known` names.
    """

    code = "not_offered"
    template = "The process that registered {name!r} has exited, withdrawn it or registered it again; nothing was done."

    def __init__(self, name: str = "it", known: tuple[str, ...] = ()) -> None:
        super().__init__(name, known)
        self.name = name
        near = did_you_mean(name, [other for other in known if other != name])
        self.advice = f"{near} List the operations again; if this one is yours, register it again.".lstrip()


@with_fields
class OfferTaken(SuperlearnerError):
    """Another process has registered an offer with that name or place; nothing was registered."""

    code = "offer_taken"

    #: The name of the refused offer.
    name: str = "it"
    #: The name of the existing offer.
    other: str = "it"
    #: The place that both use; None if they share the name.
    place: str | None = None

    def __post_init__(self) -> None:
        super().__post_init__()
        self.advice = "Choose another path." if self.place else "Choose another name, or pass replace=True."

    def what(self) -> str:
        """Say what happened."""
        if self.place:
            return f"{self.place} is used by {self.other!r} of another process; {self.name!r} was not registered."
        return f"Another process has registered {self.name!r}; nothing was registered."
