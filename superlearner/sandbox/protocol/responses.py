"""Converts a response to its value or error."""

import contextlib
from typing import Any

from superlearner.core.retry import AttemptFailure
from superlearner.errors import (
    CallTimeout,
    NoConnection,
    NotDurable,
    NotSerializable,
    Overloaded,
    ProcessDied,
    StaleEpoch,
    SuperlearnerError,
)
from superlearner.pickling.classes import identity as class_identity
from superlearner.pickling.classes.identity import Conflict
from superlearner.sandbox.payloads import payload
from superlearner.sandbox.payloads.changed_classes import own_reply, warn_once
from superlearner.sandbox.protocol.statuses import BYSTANDER, ERROR, OK, OVERTAKING, REFUSED, Refusal


def unpack(status: int, body: Any, target: str | None = None) -> Any:
    """Return the value of a response, or raise its error."""
    if status == OK:
        return payload.loads(body, "the reply")
    if status == ERROR:
        raise payload.loads(body, "the error")
    match body:
        case ("process_died", _, reason, _, bytes(held)):
            raise ProcessDied(reason, target) from _cause_of_exit(held)
        case ("process_died", _, reason, *_):
            raise ProcessDied(reason, target)
        case ("no_connection", _, reason, *_):
            raise NoConnection(target, reason)
        case ("call_timeout", _, _, _, timeout):
            raise CallTimeout(target, timeout)
        case ("not_durable", _, reason, *_):
            raise NotDurable(target, reason)
        case ("overloaded", _, reason, *_):
            raise Overloaded(target, reason)
        case ("not_serializable", _, what, reason, *_):
            raise NotSerializable(what, reason)
        case (_, definite, message, *_):
            error = SuperlearnerError(message)
            error.definite = bool(definite)
            raise error
    raise SuperlearnerError(
        f"The node refused the request for a reason that this version does not recognise: {body!r}. "
        "Run the same version of superlearner on the client and the cluster."
    )


def unpack_reply(status: int, body: Any, sandbox: str, target: str | None = None) -> Any:
    """Unpack the response to a call; if it has another version of a class, convert it and warn."""
    thread = class_identity.thread
    conflicts: list[Conflict] = []
    thread.conflicts = conflicts
    try:
        reply = payload.loads(body, "the reply") if status == OK else unpack(status, body, target)
    except Exception:
        warn_once(sandbox, conflicts, "sandbox")
        raise
    finally:
        thread.conflicts = None
    if conflicts:
        reply = own_reply(sandbox, reply, conflicts)
        warn_once(sandbox, conflicts, "sandbox")
    return reply


def _cause_of_exit(pickled: bytes) -> BaseException | None:
    """Return the exception that the called process crashed with, if this error response has it."""
    try:
        error = payload.loads(pickled, "the error")
    except NotSerializable:
        return None
    if not isinstance(error, ProcessDied) or error.__cause__ is None:
        return None
    with contextlib.suppress(AttributeError):  # a frozen dataclass
        for frames in getattr(error, "__notes__", ()):
            error.__cause__.add_note(frames)
    return error.__cause__


def outcome(status: int, body: Any) -> AttemptFailure:
    """Classify a failed request for `superlearner.core.retry`."""
    if status != REFUSED:
        return "refused"
    match Refusal.of(body):
        case Refusal(details=[_reason, _target, last]) if last == BYSTANDER:
            return "bystander"
        case refusal:
            return _OUTCOMES.get(refusal.code, "refused")


_OUTCOMES: dict[str, AttemptFailure] = {
    StaleEpoch.code: "stale",
    ProcessDied.code: "died",
    OVERTAKING: "overtaking",
    NoConnection.code: "closed",  # the node's lease expired during the request
}
