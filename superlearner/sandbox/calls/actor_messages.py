"""The requests that a proxy sends to its actor, and their replies."""

from dataclasses import field
from typing import Any, Literal, NamedTuple

from superlearner._util.immutable import immutable
from superlearner._util.stored_names import stored_in
from superlearner.core.durability.stored_calls import TimerKey
from superlearner.core.info import ACTOR_PROCESS
from superlearner.pickling.classes.identity import Conflict
from superlearner.sandbox.payloads.parcel import Payload
from superlearner.sandbox.protocol.actors import StoredCallId

PROCESS = ACTOR_PROCESS


@stored_in("sandbox.host.actor")
@immutable
class Invoke:
    """Run a public method."""

    method: str
    #: ``(args, kwargs)``, serialised: large arguments must not block the sandbox's event loop.
    arguments: Payload = field(repr=False)
    #: Identifies a proxy's call, so that it can be cancelled. Without one, any request id is the caller's own.
    ticket: int = field(default=0, repr=False)
    #: For a durable call: the caller no longer awaits any lower-numbered call.
    acknowledged: int = field(default=0, repr=False)

    def __reduce__(self) -> tuple[Any, ...]:
        # Several times as fast as the default.
        return Invoke, (self.method, self.arguments, self.ticket, self.acknowledged)


@stored_in("sandbox.host.actor")
@immutable
class Read:
    """Return a public attribute."""

    attribute: str
    ticket: int = field(default=0, repr=False)


@stored_in("sandbox.host.actor")
@immutable
class Describe:
    """Return the `ActorClass`."""


@immutable
class Completion:
    """Return whether a shard knows that all shards of its collection have existed; with `marks`, tell it so."""

    marks: bool


#: The requests that a client makes for itself, which replays omit.
INTERNAL = (Describe, Completion)


class Delivery(NamedTuple):
    """In place of `Invoke.arguments`, for a stored call; see `superlearner.core.durability.stored_calls`."""

    #: The name of the sending actor, and the id of its outbox.
    source: str
    sender: str
    number: int
    #: The number of the call that must have run before.
    after: int
    arguments: Payload
    #: Of a delayed call: its timer, and the number up to which ``restore`` has revived the sender's timers.
    timer: TimerKey | None = None
    revived: int = 0
    #: Of a retry: the call's `Past`.
    past: tuple[Any, ...] = ()
    #: How many crashes of the receiver were counted against the call.
    deaths: int = 0

    @property
    def id(self) -> StoredCallId:
        """The name by which the receiver's node knows it."""
        return StoredCallId(self.sender, str(self.number))


def is_stored(request: Any) -> bool:
    """Return whether a request is a stored call."""
    return type(request) is Invoke and isinstance(request.arguments, Delivery)


def is_retry(request: Any) -> bool:
    """Return whether a request is the retry of a failed call."""
    return is_stored(request) and bool(request.arguments.past)


#: The reply to a request: a serialised ``value`` or ``error``, ``method`` if the attribute is a method,
#: ``cancelled``, ``refused`` with the error of a call that has not run, or ``duplicate`` for a repeated stored call.
#: A third item lists the classes in the arguments that the actor has a different version of.
_Kind = Literal["value", "error", "method", "cancelled", "refused", "duplicate"]
MethodResult = tuple[_Kind, Payload] | tuple[_Kind, Payload, list[Conflict]]
