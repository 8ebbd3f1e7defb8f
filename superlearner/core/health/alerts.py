"""Alerts: what is wrong, since when, and who has acknowledged it.

The lifecycle is that of Prometheus (https://prometheus.io/docs/prometheus/latest/configuration/alerting_rules/): a
condition makes an alert ``pending``, and ``firing`` once it has held for its rule's wait. When it no longer holds, a
firing alert is ``resolved`` and a pending one is dropped. ``alert_rules`` computes the conditions.
"""

import math
import re
from collections import deque
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any, Literal, NamedTuple

from superlearner._util.immutable import immutable
from superlearner.core.history import Event
from superlearner.errors import NoAlert

Rule = Literal[
    "node_failure",
    "resource_exhaustion",
    "sandbox_failure",
    "flapping",
    "unsaved_state",
    "lost_state",
    "overload",
    "class_mismatch",
    "undelivered_calls",
    "failed_calls",
    "deadlock",
]
Severity = Literal["warning", "critical"]
AlertState = Literal["pending", "firing", "resolved"]
#: How many resolved alerts are kept.
MAX_RESOLVED = 100
#: The rules about a sandbox's own calls. Two of their alerts may read alike, but each needs its own repair.
_NEVER_GROUPED: frozenset[Rule] = frozenset({"failed_calls", "overload"})


class Subject(NamedTuple):
    """What an alert is about; there is one alert for each at a time."""

    rule: Rule
    node: str | None = None
    sandbox: str | None = None
    #: The resource, if it has several.
    resource: str | None = None


class Condition(NamedTuple):
    """Something that is wrong now."""

    subject: Subject
    severity: Severity
    #: One sentence.
    summary: str
    #: The node of the affected sandbox.
    at_node: str | None = None
    #: The minimum seconds that it must hold before its alert fires, whatever its rule's wait.
    wait: float = 0.0
    #: The seconds after which it is critical, whatever its severity.
    critical_after: float = math.inf
    #: As in `Alert`.
    actors: tuple[str, ...] = ()
    cycle: str | None = None


@immutable
class Acknowledgement:
    """Who acknowledged an alert, and when."""

    by: str
    at: float
    note: str | None = None


@immutable
class Alert:
    """One alert, as of its last evaluation."""

    #: Such as ``"node_failure-3"``; a subject that fails again gets another.
    id: str
    #: What kind of problem it reports, such as ``"lost_state"``.
    rule: Rule
    severity: Severity
    state: AlertState
    #: What is wrong, as a sentence.
    summary: str
    #: Since when its condition has held: Unix time in seconds, as all times here.
    since: float
    node: str | None = None
    sandbox: str | None = None
    resource: str | None = None
    #: When it began to fire.
    fired_at: float | None = None
    resolved_at: float | None = None
    acknowledged: Acknowledgement | None = None
    #: For a deadlock: the actors that are stuck in its cycle or behind it, and that cycle in words.
    actors: tuple[str, ...] = ()
    cycle: str | None = None

    @property
    def about(self) -> str:
        """The name of the sandbox or node that it is about."""
        return self.sandbox or self.node or ""

    def as_event(self, kind: str, at: float) -> Event:
        """Return the event for a change of this alert."""
        detail: dict[str, Any] = {
            "id": self.id,
            "rule": self.rule,
            "severity": self.severity,
            "since": self.since,
        }
        if self.resource is not None:
            detail["resource"] = self.resource
        if self.actors:
            detail |= {"actors": list(self.actors), "cycle": self.cycle}
        if self.acknowledged is not None:
            detail |= {"by": self.acknowledged.by, "note": self.acknowledged.note}
        return Event(kind, at=at, node=self.node, sandbox=self.sandbox, reason=self.summary, detail=detail)


class Evaluation(NamedTuple):
    """What an evaluation has changed, and when the next one is due."""

    #: Alerts that began to fire, or escalated from warning to critical.
    fired: tuple[Alert, ...] = ()
    resolved: tuple[Alert, ...] = ()
    #: When the next pending alert has waited long enough; None: none is pending.
    due: float | None = None


def by_cause(alerts: Iterable[Alert]) -> list[list[Alert]]:
    """Group alerts that have one cause, in their order.

    These are the failure of a node with those of its sandboxes, and alerts with the same text about different nodes
    or sandboxes. The first of each group is the cause: a later alert with the same text does not join a group that is
    acknowledged, a sandbox that fails with its node does.

    >>> def about(sandbox):
    ...     text = f"No node can take {sandbox}."
    ...     return Alert(f"of-{sandbox}", "sandbox_failure", "critical", "firing", text, 0.0, sandbox=sandbox)
    >>> full = Alert("full-1", "resource_exhaustion", "warning", "firing", "Node b is full.", 0.0, node="b")
    >>> [[alert.id for alert in group] for group in by_cause([about('s1'), full, about('s2')])]
    [['of-s1', 'of-s2'], ['full-1']]
    """
    alerts = list(alerts)
    causes = {alert.node: _cause(alert) for alert in alerts if alert.rule == "node_failure"}
    groups: dict[tuple[str, str, bool], list[Alert]] = {}
    for alert in sorted(alerts, key=lambda alert: alert.rule == "sandbox_failure"):  # nodes first
        on_failed_node = alert.rule == "sandbox_failure" and alert.node in causes
        groups.setdefault(causes[alert.node] if on_failed_node else _cause(alert), []).append(alert)
    return sorted(groups.values(), key=lambda group: alerts.index(group[0]))


def _cause(alert: Alert) -> tuple[str, str, bool]:
    """Return what alerts with the same cause have in common: all but the name in the text."""
    if alert.rule in _NEVER_GROUPED:
        return alert.rule, alert.id, False
    text = re.sub(rf"(?<= ){re.escape(alert.about)}\b", "", alert.summary, count=1)
    return alert.rule, text, alert.acknowledged is not None


class AlertManager:
    """All alerts of a cluster. `waits` has the seconds that each rule's conditions must hold; by default 0.

    It retains `kept` resolved alerts, and starts its ids with `prefix`.

    >>> manager = AlertManager({"resource_exhaustion": 10.0})
    >>> full = Condition(Subject("resource_exhaustion", "beta", resource="memory"), "warning", "beta is full.")
    >>> manager.evaluate([full], at=0.0)
    Evaluation(fired=(), resolved=(), due=10.0)
    >>> [alert.state for alert in manager.evaluate([full], at=10.0).fired]
    ['firing']
    >>> [alert.id for alert in manager.evaluate([], at=12.0).resolved]
    ['resource_exhaustion-1']
    """

    def __init__(
        self, waits: Mapping[Rule, float] | None = None, kept: int = MAX_RESOLVED, prefix: str = ""
    ) -> None:
        self._waits = dict(waits or {})
        self._active: dict[Subject, Alert] = {}
        self._resolved: deque[Alert] = deque(maxlen=kept)
        self._prefix = prefix
        self._last_number = 0

    def restore(self, events: Iterable[Event]) -> None:
        """Restore firing alerts, acknowledgements and the sequence of ids from an earlier control plane's events.

        The next evaluation decides which of the alerts still hold.
        """
        for event in events:
            if event.kind not in {"alert_firing", "alert_resolved", "alert_acknowledged"}:
                continue
            detail = event.detail
            summary = str(detail.get("public_reason", event.reason))  # readers see it too
            node = None if event.sandbox else event.node
            subject = Subject(detail["rule"], node, event.sandbox, detail.get("resource"))
            self._last_number = max(self._last_number, int(detail["id"].rpartition("-")[2]))
            match event.kind:
                case "alert_firing" if subject in self._active:  # it has become critical
                    self._active[subject] = replace(
                        self._active[subject],
                        severity=detail["severity"],
                        summary=summary,
                        node=event.node,
                    )
                case "alert_firing":
                    self._active[subject] = Alert(
                        detail["id"],
                        detail["rule"],
                        detail["severity"],
                        "firing",
                        summary,
                        since=detail["since"],
                        node=event.node,
                        sandbox=event.sandbox,
                        resource=detail.get("resource"),
                        fired_at=event.at,
                        actors=tuple(detail.get("actors", ())),
                        cycle=detail.get("cycle"),
                    )
                case "alert_acknowledged" if subject in self._active:
                    known = Acknowledgement(detail["by"], event.at, detail["note"])
                    self._active[subject] = replace(self._active[subject], acknowledged=known)
                case "alert_resolved" if subject in self._active:
                    self._resolve(subject, event.at)

    def evaluate(self, conditions: Iterable[Condition], at: float) -> Evaluation:
        """Evaluate the alerts, given all conditions that hold at a time."""
        holding = {condition.subject: condition for condition in conditions}
        resolved = tuple(
            self._resolve(subject, at) for subject in list(self._active) if subject not in holding
        )
        fired = []
        due = []
        for condition in holding.values():
            before = self._active.get(condition.subject)
            alert = self._updated(condition, at)
            if alert.state == "firing":
                if before is not None and (before.severity, alert.severity) == ("warning", "critical"):
                    fired.append(alert)
            else:
                ready = alert.since + max(self._waits.get(alert.rule, 0.0), condition.wait)
                if at >= ready:
                    alert = replace(alert, state="firing", fired_at=at)
                    fired.append(alert)
                else:
                    due.append(ready)
            self._active[condition.subject] = alert
        return Evaluation(
            tuple(fired), tuple(alert for alert in resolved if alert is not None), min(due, default=None)
        )

    def _updated(self, condition: Condition, at: float) -> Alert:
        """Return the updated alert of a condition, or a new one."""
        subject, severity, summary, where, *_ = condition
        node = subject.node or where
        known = self._active.get(subject)
        if known is not None:
            if at >= known.since + condition.critical_after:
                severity = "critical"
            return replace(
                known,
                severity=severity,
                summary=summary,
                node=node,
                actors=condition.actors,
                cycle=condition.cycle,
            )
        self._last_number += 1
        return Alert(
            f"{self._prefix}{subject.rule}-{self._last_number}",
            subject.rule,
            severity,
            "pending",
            summary,
            since=at,
            node=node,
            sandbox=subject.sandbox,
            resource=subject.resource,
            actors=condition.actors,
            cycle=condition.cycle,
        )

    def _resolve(self, subject: Subject, at: float) -> Alert | None:
        """Resolve an alert; return None if it never fired."""
        alert = self._active.pop(subject)
        if alert.state == "pending":
            return None
        resolved = replace(alert, state="resolved", resolved_at=at)
        self._resolved.append(resolved)
        return resolved

    def acknowledge(self, id: str, by: str, at: float, note: str | None = None) -> Alert:
        """Acknowledge an active alert, which keeps firing; raise `NoAlert` if none has that id."""
        for subject, alert in self._active.items():
            if alert.id == id:
                known = replace(alert, acknowledged=Acknowledgement(by, at, note))
                self._active[subject] = known
                return known
        raise NoAlert(id, tuple(alert.id for alert in self._active.values()))

    @property
    def active(self) -> list[Alert]:
        """The pending and firing alerts, oldest first."""
        return sorted(self._active.values(), key=lambda alert: (alert.since, alert.id))

    @property
    def resolved(self) -> list[Alert]:
        """The most recently resolved alerts, in order."""
        return list(self._resolved)
