"""What the cluster knows of stored calls: what is pending, when all are delivered, and what users must be told."""

from collections.abc import Mapping
from typing import Any, Literal, NamedTuple

from superlearner.core.durability.shards import without_keys
from superlearner.core.durability.stored_calls import NO_CALL, PATIENCE
from superlearner.core.health.alerts import Condition, Subject
from superlearner.core.history import Event

#: What a user does to an actor that discards some or all of its state.
Intervention = Literal["destroyed", "reset", "restored"]

#: The remedy for an actor that hangs in a stored call or timer.
IF_HANGING = (
    "If it hangs in a stored call or timer, use restart(skip_call=True), as an ordinary restart repeats it."
)


class OutboxStatus(NamedTuple):
    """The report of an actor that has ever had a stored call, a step or a failed call. It has no arguments."""

    #: The number of unanswered calls and unfinished steps, and of calls whose delay has not ended.
    pending: int = 0
    delayed: int = 0
    #: The number of its host's newest call, which is too large for a frame's integers.
    newest: str = str(NO_CALL)
    #: Of the oldest pending call: ``actor.method`` or ``entity.method``, its Unix time, and why it last failed.
    oldest: str = ""
    stored_at: float = 0.0
    error: str = ""
    #: Describes the calls to each receiver that has answered nothing for `PATIENCE` seconds; empty if there is none.
    overdue: str = ""
    #: Whether its stored checkpoint may still have answered calls, which a crash would send to a replaced receiver.
    unsaved: bool = False
    #: The Unix time at which the first delay ends; and whether it has, which the node decides, as a host may be busy.
    due_at: float | None = None
    is_due: bool = False
    #: The number of failed calls that it holds, and the id of the newest.
    failed: int = 0
    newest_failed: str = ""
    #: The number of its pending calls that are retries of failed ones.
    retrying: int = 0
    #: How many of the pending ones are steps, and the id of its host's newest step.
    steps: int = 0
    newest_step: str = ""
    #: Whether it has never sent or received a stored call, so that no total across actors depends on its state.
    is_self_contained: bool = False

    def at(self, now: float) -> OutboxStatus:
        """Return the status at a Unix time."""
        return self._replace(is_due=self.due_at is not None and self.due_at <= now)

    def describe(self) -> str:
        """Describe the pending calls.

        >>> OutboxStatus(pending=2, oldest="bob.deposit", error="'bob' has failed.").describe()
        "2 stored calls pending, starting with bob.deposit() ('bob' has failed)"
        """
        why = f" ({self.error.rstrip('.')})" if self.error else ""
        return f"{count_pending(self.pending, self.steps)} pending, starting with {self.oldest}(){why}"

    def metrics(self, now: float) -> dict[str, Any]:
        """Return its part of a sandbox's sample, at a Unix time."""
        return {
            "outbox": self.pending,
            "outbox_steps": self.steps,
            "outbox_age": max(0.0, now - self.stored_at) if self.pending else 0.0,
            "outbox_call": without_keys(self.oldest) or None,
            "outbox_error": without_keys(self.error) or None,
        }


#: By actor: its status, or why that is unknown. It leaves out the actors that have never used stored calls.
Sweep = Mapping[str, OutboxStatus | str]


def count_calls(count: int) -> str:
    """Return a number of stored calls in words."""
    return "1 stored call" if count == 1 else f"{count:,} stored calls"


def count_pending(count: int, steps: int) -> str:
    """Return a number of stored calls and steps in words, given how many of them are `steps`.

    >>> count_pending(2, 0), count_pending(1, 1), count_pending(3, 2)
    ('2 stored calls', '1 step', '1 stored call and 2 steps')
    """
    if not steps:
        return count_calls(count)
    text = "1 step" if steps == 1 else f"{steps:,} steps"
    return text if count == steps else f"{count_calls(count - steps)} and {text}"


def count_failed(count: int) -> str:
    """Return a number of failed calls in words."""
    return "1 failed call" if count == 1 else f"{count:,} failed calls"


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
    Failed calls are not compared, as a periodic timer may keep adding more.
    """
    return not obstacles(later) and _without_failed(earlier) == _without_failed(later)


def _without_failed(sweep: Sweep) -> Sweep:
    return {
        actor: status if isinstance(status, str) else status._replace(failed=0, newest_failed="")
        for actor, status in sweep.items()
    }


def overdue_conditions(statuses: Mapping[str, OutboxStatus]) -> list[Condition]:
    """Return a condition for each sender with overdue calls."""
    return [
        Condition(
            Subject("undelivered_calls", sandbox=actor),
            "warning",
            f"Actor {actor} has {status.overdue}, without an answer for {PATIENCE:g} s. The calls are kept and "
            f"retried: check the receiver, and restart it if it has failed. {IF_HANGING}",
        )
        for actor, status in sorted(statuses.items())
        if status.overdue
    ]


def after_intervention(
    actor: str, what: Intervention, status: OutboxStatus, at: float, after: OutboxStatus | None = None
) -> Event | None:
    """Return the event that warns of an intervention, given the actor's last status before it, and any `after` it.

    >>> after_intervention("jobs", "destroyed", OutboxStatus(is_self_contained=True), at=0) is None
    True
    >>> after_intervention("jobs", "destroyed", OutboxStatus(pending=2, steps=2), at=0).reason
    'it was destroyed with 2 steps unfinished, as last reported'
    """
    after = after or OutboxStatus()
    undelivered = status.pending - status.steps + status.delayed
    had = []
    advice = []
    if undelivered:
        had.append(f"{count_calls(undelivered)} unanswered")
        fate = "Those made after its checkpoint" if what == "restored" else "They"
        advice.append(
            f"{fate} are no longer sent. Totals across actors may have changed: check the receivers. "
            "wait_for_deliveries() waits for pending calls beforehand."
        )
    if status.steps:
        had.append(f"{count_pending(status.steps, status.steps)} unfinished")
        fate = "The steps that its checkpoint lacks" if what == "restored" else "Its steps"
        advice.append(f"{fate} are cancelled, although their tasks may have run.")
    # Between two states with the same newest call, calls were only removed. So equal counts mean the same calls.
    if (status.failed, status.newest_failed) != (after.failed, after.newest_failed):
        had.append(count_failed(status.failed))
        advice.append(
            f"It now holds the {count_failed(after.failed)} of its checkpoint: later ones are lost, and those that "
            "were retried or discarded since are back. Check the receivers before you retry them."
            if after.failed
            else "Its failed calls are lost, and can no longer be retried."
        )
    if not had and status.is_self_contained:
        return None
    if not had:
        reason = f"it was {what}, which undoes no stored call in other actors, so totals may have changed"
        return Event("stored_calls_diverged", at=at, sandbox=actor, reason=reason)
    return Event(
        "state_lost",
        at=at,
        sandbox=actor,
        reason=f"it was {what} with {' and '.join(had)}, as last reported",
        detail={"advice": " ".join(advice), "undelivered": undelivered},
    )
