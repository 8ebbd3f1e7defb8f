"""The active alerts and the cluster's health score, with its explanation and advice.

>>> from datetime import UTC
>>> from superlearner.core.health.alerts import Alert
>>> gone = Alert("node_failure-1", "node_failure", "critical", "firing", "Node beta cannot be reached.", 43_384.12)
>>> health = ClusterScore(50, "It is the mean of its nodes: 2 of 2 are scored.", (), (), ("Start node beta again.",))
>>> print(alerts([gone], health, real=True, tz=UTC).text())
1 alert, health 50 of 100 (real)
It is the mean of its nodes: 2 of 2 are scored.
→ Start node beta again.
✕ critical since 12:03:04.120: Node beta cannot be reached. [node_failure-1]
"""

from collections.abc import Iterable
from dataclasses import asdict
from datetime import tzinfo
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.core.health.alerts import Alert
from superlearner.core.health.scores import ClusterScore
from superlearner.views.text import numbers as fmt
from superlearner.views.text.status_marks import Tone, mark, origin

#: The maximum number of recommendations shown.
ADVICE = 3


@immutable
class AlertRow:
    """One alert that is firing, or pending; every field is ready-made text."""

    key: str
    symbol: str
    #: Its severity, and whether it is only pending.
    word: str
    tone: Tone
    #: One sentence.
    what: str
    #: The time of day at which its condition began.
    since: str
    #: Who acknowledged it and when; empty if unacknowledged.
    known: str


@immutable
class AlertsView:
    """The unresolved alerts, firing ones first, and the cluster's health score."""

    real: bool
    rows: tuple[AlertRow, ...]
    #: From 0 to 100, as text; a dash where nothing was measured.
    score: str
    tone: Tone
    #: How the score was computed.
    why: str
    advice: tuple[str, ...]
    note: str = ""

    def text(self) -> str:
        """Return the view as lines of text."""
        heading = f"{fmt.count(len(self.rows), 'alert')}, health {self.score} of 100 ({origin(self.real)})"
        lines = [
            f"{row.symbol} {row.word} since {row.since}: {row.what} [{row.key}]"
            + (f" {row.known}." if row.known else "")
            for row in self.rows
        ]
        notes = [note for note in (self.note, self.why) if note]
        return "\n".join([heading, *notes, *(f"→ {text}" for text in self.advice), *lines])

    def as_dict(self) -> dict[str, Any]:
        """Return the view as plain data, for a widget's trait."""
        rows = [asdict(row) for row in self.rows]
        return asdict(self) | {"advice": list(self.advice), "rows": rows, "text": self.text()}


#: The rule whose alerts report a past event; the others report a condition that still holds.
PAST_RULE = "lost_state"


def alerts(
    known: Iterable[Alert],
    health: ClusterScore | None,
    *,
    real: bool,
    tz: tzinfo | None = None,
    note: str = "",
) -> AlertsView:
    """Turn ``cluster.alerts()`` and ``cluster.health()`` into rows and a score.

    Parameters
    ----------
    known
        The alerts. Resolved alerts are omitted; they appear in the feed.
    health
        The health scores, or None if they have not been fetched yet.
    real
        Whether the cluster is real or simulated. Required, because every view is labelled with it.
    tz
        The time zone for timestamps; local time by default.
    note
        A caveat to show with the view.
    """
    rows = tuple(_row(alert, tz) for alert in active(known))
    score = None if health is None else health.score
    advice = () if health is None else health.advice
    shown = list(advice[:ADVICE])
    if len(advice) > ADVICE:
        shown.append(f"And {len(advice) - ADVICE} more: see cluster.health().")
    why = "" if health is None else health.why
    return AlertsView(real, rows, fmt.number(score), _tone(score), why, tuple(shown), note)


def active(known: Iterable[Alert]) -> list[Alert]:
    """Return the unresolved alerts: firing before pending, then oldest first."""
    wrong = [alert for alert in known if alert.state != "resolved"]
    return sorted(wrong, key=lambda alert: (alert.state != "firing", alert.since, len(alert.id), alert.id))


def _row(alert: Alert, tz: tzinfo | None) -> AlertRow:
    symbol, word, tone = mark(alert.severity)
    if alert.state == "pending":
        word = f"{word}, pending"
        tone = "quiet"
    who = alert.acknowledged
    known = "" if who is None else f"acknowledged by {who.by} at {fmt.clock(who.at, tz)}"
    if who is not None and who.note:
        known += f" ({who.note})"
    return AlertRow(alert.id, symbol, word, tone, alert.summary, fmt.clock(alert.since, tz), known)


def _tone(score: int | None) -> Tone:
    """Return the tone of a score; 50 means that the underlying metric is at its limit."""
    if score is None:
        return "quiet"
    if score < 50:
        return "bad"
    return "warn" if score < 80 else "good"
