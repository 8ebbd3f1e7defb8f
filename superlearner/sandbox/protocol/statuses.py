"""The statuses of a response ``[id, status, body]``, and the refusals.

Statuses are plain integers and refusals plain lists, ``[code, definite, *details]``, because both cross the wire as
msgpack and every call reads a status. ``definite`` is true if the request certainly had no effect.

>>> refusal = not_durable("the disk is full", "counter", succeeded=True)
>>> refusal
['not_durable', False, 'the disk is full', 'counter', True]
>>> was_executed(REFUSED, refusal), is_definite(REFUSED, refusal)
(True, False)
"""

from collections.abc import Sequence
from typing import Any, Final, NamedTuple

#: The body is the pickled return value.
OK: Final = 0
#: The body is the pickled exception.
ERROR: Final = 1
#: The body is a refusal: the node responded in place of the sandbox.
REFUSED: Final = 2
#: The last detail of `process_died` if the host died while it handled another request.
BYSTANDER: Final = "bystander"
#: The code of `overtaking`.
OVERTAKING: Final = "overtaking"


class Refusal(NamedTuple):
    """The fields of a refusal that was received."""

    code: str
    definite: bool
    details: Sequence[Any]

    @classmethod
    def of(cls, body: Sequence[Any]) -> Refusal:
        """Read the body of a response with the status `REFUSED`."""
        code, definite, *details = body
        return cls(code, definite, details)


def stale_epoch(why: str, *instance: str | int) -> list[Any]:
    """The instance no longer owns the sandbox; it adds the sandbox, the requested epoch and its own epoch."""
    return ["stale_epoch", True, why, *instance]


def process_died(reason: Any, target: Any, *, bystander: bool, error: bytes | None = None) -> list[Any]:
    """The host died while the request was in flight; `error` is the pickled error with which it had responded."""
    last = BYSTANDER if bystander else error
    refusal = ["process_died", False, reason, target]
    return refusal if last is None else [*refusal, last]


def overtaking() -> list[Any]:
    """The call would overtake the retry of an earlier one."""
    return [OVERTAKING, True, "An earlier call must be retried first; this one was not executed."]


def no_connection(reason: str) -> list[Any]:
    """The node was lost or fenced while the request was in flight."""
    return ["no_connection", False, reason]


def not_durable(reason: str, target: Any, *, succeeded: bool) -> list[Any]:
    """The request was executed, but its effect is not stored as required."""
    return ["not_durable", False, reason, target, succeeded]


def call_timeout(message: str, target: Any, timeout: float | None, *, definite: bool) -> list[Any]:
    """The request timed out; `definite` if it was never sent to the host."""
    return ["call_timeout", definite, message, target, timeout]


def not_serializable(what: str, message: str, *, definite: bool) -> list[Any]:
    """The request or its reply does not fit in a frame."""
    return ["not_serializable", definite, what, message]


def overloaded(reason: str) -> list[Any]:
    """A queue is full."""
    return ["overloaded", True, reason]


def is_definite(status: int, body: Any) -> bool:
    """Return whether a response is the refusal of a request that certainly had no effect."""
    return status == REFUSED and Refusal.of(body).definite


def was_executed(status: int, body: Any) -> bool:
    """Return whether the host executed a request without an error, even if its effect is not stored."""
    match body:
        case ("not_durable", _, _, _, succeeded) if status == REFUSED:
            return bool(succeeded)
    return status == OK
