"""What a user is told after closing with the state kept; by then, no session receives events."""

from collections import Counter
from collections.abc import Iterable

from superlearner.core.health.kept_calls import warning_of_kept
from superlearner.core.health.lost_calls import warning_of
from superlearner.core.health.state_loss import loss_of
from superlearner.core.history import Event

#: The kinds of event with which a stop reports its losses.
LOSS_KINDS = (
    "checkpoint_failed",
    "checkpoint_incomplete",
    "failed_call_kept",
    "messages_dropped",
    "state_lost",
)


def losses_at_close(events: Iterable[Event], unsaved: Iterable[str] = ()) -> dict[str, str]:
    """Return a warning for each sandbox that has lost something, given the events since closing began.

    `unsaved` are sandboxes known to lack a final checkpoint, since a node that has died reports nothing.

    >>> dropped = Event("messages_dropped", sandbox="shop", detail={"dropped": 2})
    >>> losses_at_close([dropped, dropped, Event("checkpoint_failed", sandbox="hall")])  # doctest: +ELLIPSIS
    {'shop': "sandbox 'shop' was closed before it had handled 4 of its casts, ..."}
    >>> failed = Event("checkpoint_failed", sandbox="shop", reason="the disk is full", detail={"final": True})
    >>> losses_at_close([dropped, failed])  # doctest: +ELLIPSIS
    {'shop': "sandbox 'shop' was not saved when it was closed: the disk is full. ..."}
    """
    dropped: Counter[str] = Counter()
    failures = dict.fromkeys(unsaved, "it took no final checkpoint")
    others = []
    for event in events:
        if (loss := warning_of(event)) is not None:
            others.append((str(event.sandbox), loss))
        elif event.kind == "messages_dropped":
            dropped[str(event.sandbox)] += event.detail["dropped"]
        elif event.kind == "checkpoint_failed" and event.detail.get("final"):
            failures[str(event.sandbox)] = str(event.reason)
        elif (loss := loss_of(event) or warning_of_kept(event)) is not None:
            others.append((str(event.sandbox), loss))

    warnings = {}
    for sandbox, count in dropped.items():
        warnings[sandbox] = (
            f"sandbox {sandbox!r} was closed before it had handled {count} of its casts, sends and timer messages. "
            "Unhandled messages are dropped. If they matter, stop their senders and timers before closing, then call "
            "the receiving process to wait for it."
        )
    for sandbox, reason in failures.items():  # replaces the count, which would be too low
        warnings[sandbox] = (
            f"sandbox {sandbox!r} was not saved when it was closed: {reason}. It resumes from its last checkpoint, "
            "without any queued casts and sends. If it was busy, let it finish its work before closing."
        )
    for sandbox, loss in others:
        warnings[sandbox] = f"{warnings.get(sandbox, '')} {loss}".lstrip()
    return warnings
