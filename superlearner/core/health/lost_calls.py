"""What a user is told about a sandbox's own calls that had no reply when its process ended.

These ``messages_dropped`` events belong to the caller. Unlike the others, they have a reason, and a ``receiver``.
"""

from typing import Any, NamedTuple

from superlearner.core.history import Event

_ADVICE = (
    "Check the receiver's state. Between durable actors, sl.call_later(0, other.method, ...) survives a crash"
)


class CallLoss(NamedTuple):
    """The reason and the detail of such an event."""

    reason: str
    detail: dict[str, Any]


def unanswered_calls(receiver: str, count: int) -> CallLoss:
    """Describe calls that a restored state counts as made, and that nothing will retry."""
    reason = (
        f"{_calls(count)} to {receiver} may be lost: the caller was restored from a checkpoint that had no reply yet. "
        f"{_ADVICE}"
    )
    return CallLoss(reason, {"dropped": count, "receiver": receiver})


def orphaned_calls(receiver: str, count: int) -> CallLoss:
    """Describe calls that have arrived, but have no reply when the only node that can retry them shuts down."""
    reason = (
        f"{_calls(count)} to {receiver} may be lost: the sending node shut down with no reply yet, so there is no "
        f"retry if the receiver fails first. {_ADVICE}"
    )
    return CallLoss(reason, {"dropped": count, "receiver": receiver})


def failed_retry(receiver: str, error: str) -> CallLoss:
    """Describe a call from before its caller's migration or restart that has ended with an error of this type."""
    reason = f"1 call to {receiver} may be lost, as its retry failed with {error}. Check the receiver's state"
    return CallLoss(reason, {"dropped": 1, "receiver": receiver})


def discarded_replies(receiver: str, count: int) -> CallLoss:
    """Describe calls whose waiting task, thread or callback was ended by a planned stop or a reload."""
    replies = f"1 reply from {receiver} is" if count == 1 else f"{count:,} replies from {receiver} are"
    reason = (
        f"{replies} discarded, as the waiting code was stopped. An abandoned call may still run, so a job that it "
        "takes from a queue is lost. Have the receiver keep each job until it is acknowledged"
    )
    return CallLoss(reason, {"dropped": count, "receiver": receiver})


def warning_of(event: Event) -> str | None:
    """Return the warning for such an event; None for any other."""
    if event.kind == "messages_dropped" and "receiver" in event.detail:
        return f"In sandbox {event.sandbox}, {event.reason}."
    return None


def _calls(count: int) -> str:
    return "1 call" if count == 1 else f"{count:,} calls"
