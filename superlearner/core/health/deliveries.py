"""What the cluster knows of stored calls: what is pending, when all are delivered, and what users must be told."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Literal, NamedTuple

from superlearner.core.durability.stored_calls import NO_CALL, PATIENCE
from superlearner.core.health.alerts import Condition, Subject
from superlearner.core.history import Event

#: What a user does to an actor that discards some or all of its state.
Intervention = Literal["destroyed", "reset", "restored"]


class OutboxStatus(NamedTuple):
    """The report of an actor that has ever sent or received a stored call. It has none of their arguments."""

    #: The number of unanswered calls, and of calls whose delay has not ended.
    pending: int = 0
    delayed: int = 0
    #: The number of its host's newest call, which is too large for a frame's integers.
    newest: str = str(NO_CALL)
    #: Of the oldest pending call: ``receiver.method``, its Unix time, and why it last failed.
    oldest: str = ""
    stored_at: float = 0.0
    error: str = ""
    #: Whether that receiver has answered nothing for `PATIENCE` seconds.
    overdue: bool = False
    #: Whether its stored checkpoint may still have answered calls, which a crash would send to a replaced receiver.
    unsaved: bool = False
    #: The Unix time at which the first delay ends; and whether it has, which the node decides, as a host may be busy.
    due_at: float | None = None
    is_due: bool = False

    def at(self, now: float) -> OutboxStatus:
        """Return the status at a Unix time."""
        return self._replace(is_due=self.due_at is not None and self.due_at <= now)

    def describe(self) -> str:
        """Describe the pending calls.

        >>> OutboxStatus(pending=2, oldest="bob.deposit", error="'bob' has failed.").describe()
        "2 stored calls pending, starting with bob.deposit() ('bob' has failed)"
        """
        why = f" ({self.error.rstrip('.')})" if self.error else ""
        return f"{count_calls(self.pending)} pending, starting with {self.oldest}(){why}"

    def metrics(self, now: float) -> dict[str, Any]:
        """Return its part of a sandbox's sample, at a Unix time."""
        return {
            "outbox": self.pending,
            "outbox_age": max(0.0, now - self.stored_at) if self.pending else 0.0,
            "outbox_call": self.oldest or None,
            "outbox_error": self.error or None,
        }


#: By actor: its status, or why that is unknown. It leaves out the actors that have never used stored calls.
Sweep = Mapping[str, OutboxStatus | str]


def count_calls(count: int) -> str:
    """Return a number of stored calls in words."""
    return "1 stored call" if count == 1 else f"{count:,} stored calls"


def obstacles(sweep: Sweep) -> list[str]:
    """Describe the actors that have pending calls, or may have some."""
    found = []
    for actor, status in sorted(sweep.items()):
        if isinstance(status, str):
            found.append(f"{actor} may have some, but {status}")
        elif status.pending:
            found.append(f"{actor} has {status.describe()}")
        elif status.unsaved:
            found.append(f"{actor} has yet to save that its calls were answered")
        elif status.is_due:
            found.append(f"{actor} has yet to store a call whose delay has ended")
    return found


def is_only_saving(sweep: Sweep) -> bool:
    """Return whether all calls are answered, and only the checkpoints that the sweep has requested are missing.

    >>> [is_only_saving({"ann": one}) for one in (OutboxStatus(unsaved=True), OutboxStatus(), "it has failed")]
    [True, False, False]
    """
    saving = sum(isinstance(status, OutboxStatus) and status.unsaved for status in sweep.values())
    return 0 < saving == len(obstacles(sweep))


def all_delivered(earlier: Sweep, later: Sweep) -> bool:
    """Return whether no call was pending at a moment between two consecutive sweeps.

    One sweep is not enough, as it reads the actors at different times: a call can make an actor that was already read
    store another, and be answered before its own sender is read. That changes `OutboxStatus.newest`.
    """
    return earlier == later and not obstacles(later)


def overdue_conditions(statuses: Mapping[str, OutboxStatus]) -> list[Condition]:
    """Return a condition for each sender whose oldest call is overdue."""
    return [
        Condition(
            Subject("undelivered_calls", sandbox=actor),
            "warning",
            f"Actor {actor} has {status.describe()}, and that receiver has answered none for {PATIENCE:g} s. "
            "The calls are kept and retried: check the receiver, and restart it if it has failed.",
        )
        for actor, status in sorted(statuses.items())
        if status.overdue
    ]


def after_intervention(actor: str, what: Intervention, status: OutboxStatus, at: float) -> Event:
    """Return the event that warns of an intervention in an actor, given its last status before that."""
    undelivered = status.pending + status.delayed
    if not undelivered:
        reason = f"it was {what}, which undoes no stored call in other actors, so totals may have changed"
        return Event("stored_calls_diverged", at=at, sandbox=actor, reason=reason)

    fate = "They are no longer sent"
    if what == "restored":
        fate = "Those made after its checkpoint are no longer sent"
    return Event(
        "state_lost",
        at=at,
        sandbox=actor,
        reason=f"it was {what} with {count_calls(undelivered)} unanswered, as last reported",
        detail={
            "advice": f"{fate}. Totals across actors may have changed: check the receivers. "
            "wait_for_deliveries() waits for pending calls beforehand.",
            "undelivered": undelivered,
        },
    )
