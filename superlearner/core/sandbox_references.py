"""Lets a handle or an actor's proxy stand for the id of its sandbox, also in the layers that cannot import them."""

from typing import Any, NamedTuple, Protocol, TypeAlias, cast


class Referent(NamedTuple):
    """The sandbox that a handle or a proxy refers to."""

    id: str
    #: The id of its cluster, which local managers and simulations lack, and that cluster's address.
    cluster_id: str | None
    address: str | None


class Reference(Protocol):
    """A handle or a proxy."""

    def __sandbox__(self) -> Referent: ...


SandboxLike: TypeAlias = str | Reference


def referent(value: Any) -> Referent | None:
    """Return what a handle or a proxy refers to; None for any other value."""
    # On the type: a proxy forwards other attributes to its actor.
    return cast("Referent", value.__sandbox__()) if hasattr(type(value), "__sandbox__") else None


def sandbox_id(value: Any) -> Any:
    """Return the id of a handle's or proxy's sandbox, and any other value unchanged."""
    found = referent(value)
    return value if found is None else found.id
