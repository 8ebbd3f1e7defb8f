"""Monitors the health of nodes and sandboxes, and raises alerts.

The rules are in ``superlearner.core.health.alerts``. They are checked after each event that may matter, and every 30 s.
An alert that fires or is resolved is published as an event in the log (``alert_firing``, ``alert_resolved``,
``alert_acknowledged``), as a message under Dask's topic ``alerts``, and as a line in the process's log at level INFO.
Functions given to `subscribe` receive the events, and the setting ``superlearner.alerts.webhook`` posts them to a URL.
A control plane that replaces a killed one keeps its alerts.
"""

import asyncio
import logging
import shutil
from collections.abc import Mapping
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any, Protocol

from superlearner import setting
from superlearner.cluster.control.deliveries import Deliveries
from superlearner.cluster.control.held_tasks import HeldTasks
from superlearner.cluster.control.known_node import KnownNode
from superlearner.cluster.control.protocols import ClusterView, EventSink
from superlearner.cluster.control.snapshot_publisher import SnapshotPublisher
from superlearner.cluster.control.webhook import Webhook
from superlearner.core.control.records import SandboxRecord
from superlearner.core.health.alert_rules import (
    DiskFacts,
    FlapDetector,
    LostStates,
    NodeFacts,
    PlannedShutdowns,
    SandboxFacts,
    conditions,
    of_disk,
    of_failed_nodes,
)
from superlearner.core.health.alerts import Alert, AlertManager, Condition, Subject
from superlearner.core.health.bottlenecks import Bottlenecks, Resource, bottlenecks, of_node, of_sandbox
from superlearner.core.health.class_mismatch import RecentMismatches
from superlearner.core.health.deadlocks import Deadlocks, Waits, describe
from superlearner.core.health.deliveries import overdue_conditions
from superlearner.core.health.kept_calls import KeptCalls
from superlearner.core.health.node_losses import NodeLosses
from superlearner.core.health.overload import Overloads
from superlearner.core.health.scores import (
    CPU_SAMPLES,
    ClusterScore,
    cluster_score,
    limited_by_alerts,
    node_score,
    sandbox_score,
)
from superlearner.core.health.state_loss import DelayedCheckpoints
from superlearner.core.health.thresholds import DISK_LOW_BELOW, Thresholds
from superlearner.core.history import Event
from superlearner.core.link_faults import silencing
from superlearner.core.scheduling.quorum import can_decide
from superlearner.errors import in_words

logger = logging.getLogger(__name__)
#: Events that trigger an immediate check, besides the failures that `FlapDetector` counts.
_URGENT_KINDS = frozenset(
    {
        *("sandbox_failed", "sandbox_lost", "state_on_self", "sandbox_not_kept", "group_not_kept"),
        *("sandbox_not_restored", "state_at_risk", "state_safe", "node_failed"),
        *("checkpoint_incomplete", "checkpoint_complete", "checkpoint_failed", "checkpoint_written"),
    }
)
#: Events that may resolve an alert of the same node or sandbox.
_RECOVERY_KINDS = frozenset(
    {
        *("node_joined", "node_recovered", "node_forgotten"),
        *("sandbox_started", "sandbox_restarted", "sandbox_moved", "sandbox_responsive", "sandbox_destroyed"),
    }
)
#: Seconds between an event and the check, so that simultaneous events are checked together.
BATCH_DELAY = 0.02
#: Samples read per sandbox: twice as many as are scored, since some may lack a metric.
RECENT_SAMPLES = 2 * CPU_SAMPLES
#: Maximum fraction of the control plane's time spent on checks during a burst of events.
MAX_CHECK_SHARE = 0.1
#: Bytes per second that count as a saturated network: 1 Gbit/s.
FULL_NETWORK = 125_000_000


class MonitoredCluster(ClusterView, EventSink, Protocol):
    """What alerts and health scores need of the control plane."""

    snapshots: SnapshotPublisher
    thresholds: Thresholds
    deliveries: Deliveries
    held_tasks: HeldTasks
    #: Why each node failed to start.
    failed: dict[str, str]

    @property
    def state_dir(self) -> Path | None:
        """The directory with the journal or the checkpoints."""

    @property
    def journal_failure(self) -> str | None:
        """Why the journal cannot be written."""

    @property
    def is_ready(self) -> bool:
        """Whether it knows the sandboxes of an earlier run."""

    def save_unwritten(self) -> list[Condition]:
        """Retry failed writes to the state directory; return what is still wrong."""

    def queued_jobs(self) -> str:
        """Describe the batch jobs that are queued or starting."""

    def publish(self, topic: str, message: Any) -> None:
        """Publish a message under a Dask topic."""


class AlertMonitor:
    """Raises alerts and computes health scores for one control plane."""

    def __init__(self, plane: MonitoredCluster, prefix: str = "") -> None:
        self._plane = plane
        self._interval = float(setting.get("alerts.interval"))
        waits = {"resource_exhaustion": float(setting.get("alerts.resource-wait"))}
        self.manager = AlertManager(waits, setting.get("alerts.keep"), prefix=prefix)  # type: ignore[arg-type]
        self.manager.restore(plane.log)
        self._show_alerts()
        #: What an earlier control plane knew from the actors' own reports.
        self._inherited = [
            Condition(Subject(alert.rule, sandbox=alert.sandbox), alert.severity, alert.summary)
            for alert in self.manager.active
            if alert.rule in ("failed_calls", "undelivered_calls")
        ]
        plane.deliveries.awaited = {condition.subject.sandbox for condition in self._inherited}
        most = setting.get("alerts.flapping-most")
        window = float(setting.get("alerts.flapping-window"))
        self._flaps = FlapDetector(most, window)
        self._lost = LostStates()
        self._kept = KeptCalls()
        self._mismatches = RecentMismatches()
        self._delayed = DelayedCheckpoints()
        for event in plane.log:
            plane.snapshots.unsaved.note(event)
            self._lost.note(event)
            self._kept.note(event)
            self._mismatches.note(event)
            self._delayed.note(event)
        #: Worker shutdowns that were requested.
        self.planned = PlannedShutdowns()
        self.losses = NodeLosses()
        self.overloads = Overloads()
        self._deadlocks = Deadlocks()
        #: The newest report of each actor with waiting methods, by its node and its name.
        self._waits: dict[tuple[str, str], Waits] = {}
        #: Disk problems at the last check.
        self._disk_conditions: list[Condition] = []
        url = setting.get("alerts.webhook")
        self._webhook = None if url is None else Webhook(url, self._on_webhook_failed)
        self._loop = asyncio.get_running_loop()
        #: When the snapshot's health was last scored, on the loop's clock.
        self._scored_at = 0.0
        #: Seconds from a relevant event to the check; adaptive, because a check scans every sandbox.
        self._delay = BATCH_DELAY
        self._timer = self._loop.call_later(self._interval, self.evaluate)

    def note(self, event: Event) -> None:
        """Record an event, and schedule a check if it may change an alert."""
        self.planned.note(event)
        failed = self._flaps.note(event, self.planned)
        failed |= self._lost.note(event)
        failed |= self._kept.note(event)
        failed |= self._mismatches.note(event)
        failed |= self.overloads.note(event)
        if self.losses.note(event, self.planned):
            self._evaluate_within(self._delay)
        if (loss := self._delayed.note(event)) is not None:
            self._loop.call_soon(self._plane.record, loss)  # after the events that are being recorded
        if failed and event.kind == "node_lost":
            # Not the adaptive delay: after one slow check, a restarted node could be back before the next.
            self._evaluate_within(BATCH_DELAY)
        elif (
            failed or event.kind in _URGENT_KINDS or (event.kind in _RECOVERY_KINDS and self._concerns(event))
        ):
            self._evaluate_within(self._delay)

    def evaluate(self) -> None:
        """Check all rules now."""
        self._timer.cancel()
        began = self._loop.time()
        now = self._plane.now()
        unwritten = self._plane.save_unwritten()
        recent = [*self._flaps.conditions(now), *self._lost.conditions(now), *unwritten]
        recent += self._mismatches.conditions(now)
        recent += self.overloads.conditions(now)
        recent += self._deadlocks.conditions()
        recent += self._plane.held_tasks.conditions
        recent += overdue_conditions(self._plane.deliveries.statuses)
        recent += self._kept.conditions(self._plane.deliveries.statuses)
        recent += self._unconfirmed()
        recent += of_failed_nodes(self._plane.failed)
        disk = self.disk()
        self._disk_conditions = of_disk(disk)
        found = conditions(self.nodes(), self.sandboxes(), recent, self._plane.thresholds, disk)
        fired, resolved, due = self.manager.evaluate(found, now)
        wait = self._interval if due is None else max(BATCH_DELAY, min(self._interval, due - now))
        self._timer = self._loop.call_later(wait, self.evaluate)
        self._show_alerts()
        self._show_health()
        for alert in fired:
            self._announce(alert, "alert_firing")
        for alert in resolved:
            self._announce(alert, "alert_resolved")
        self._delay = max(BATCH_DELAY, (self._loop.time() - began) / MAX_CHECK_SHARE)

    def evaluate_soon(self) -> None:
        """Schedule a check, for a change that has no event."""
        self._evaluate_within(self._delay)

    def on_sample(self) -> None:
        """Rescore health at most once per telemetry interval, and poll the disk, which raises no event when full."""
        now = self._loop.time()
        if now - self._scored_at >= float(setting.get("telemetry.interval")):
            self._scored_at = now
            self._show_health()
            if of_disk(self.disk()) != self._disk_conditions:
                self._evaluate_within(self._delay)

    def note_waits(self, node: str, reported: Mapping[str, Waits]) -> None:
        """Replace the waits of a node's actors, and look for deadlocks."""
        waits = {key: report for key, report in self._waits.items() if key[0] != node}
        waits |= {(node, id): report for id, report in reported.items()}
        # A node that is lost does not withdraw its reports.
        records = self._plane.state.sandboxes
        self._waits = {
            (at, id): one for (at, id), one in waits.items() if id in records and records[id].node == at
        }

        before = self._deadlocks.stuck
        self._deadlocks.judge({id: report for (_, id), report in self._waits.items()})
        if self._deadlocks.stuck == before:
            return
        self.evaluate()  # first: a client forgets a deadlock when its alert resolves
        for id, cycle in self._deadlocks.stuck.items():
            if before.get(id) != cycle:
                event = Event("deadlocked", at=self._plane.now(), sandbox=id, node=records[id].node)
                self._plane.record(replace(event, reason=describe(cycle), detail={"first": cycle[0].actor}))

    def _show_alerts(self) -> None:
        """Put the active alerts in the snapshot, and index their sandboxes and nodes."""
        active = self._plane.snapshots.alerts = tuple(self.manager.active)
        self._alerted = {alert.sandbox for alert in active}
        self._alerted_nodes = {alert.node for alert in active}

    def _show_health(self) -> None:
        self._plane.snapshots.health = replace(self.score(), nodes=(), sandboxes=())

    def acknowledge(self, id: str, by: str, note: str | None) -> Alert:
        """Acknowledge an alert."""
        alert = self.manager.acknowledge(id, by, self._plane.now(), note)
        self._show_alerts()
        self._announce(alert, "alert_acknowledged")
        return alert

    def score(self) -> ClusterScore:
        """Compute health scores from the newest samples."""
        samples = self._plane.samples
        limits = self._plane.thresholds
        links = self._plane.snapshots.snapshot.links_by_node()
        nodes = [
            node_score(node, list(samples.get(node.name, ())), limits, links.get(node.name, ()))
            for node in self.nodes()
        ]
        sandboxes = [sandbox_score(one, self._samples_of(one), limits) for one in self.sandboxes()]
        scored = cluster_score(
            nodes, sandboxes, quorum=can_decide(*self._plane.state.reach), disk=self.disk()
        )
        return limited_by_alerts(scored, self.manager.active)

    def bottlenecks(self) -> Bottlenecks:
        """Return the resources that are nearly exhausted or have a queue, by the newest samples."""
        samples = self._plane.samples
        resources: list[Resource] = []
        for node in self.nodes():
            resources += of_node(node, list(samples.get(node.name, ())), FULL_NETWORK)
        for sandbox in self.sandboxes():
            resources += of_sandbox(sandbox, self._samples_of(sandbox))
        return bottlenecks(resources, self._plane.thresholds)

    async def close(self) -> None:
        """Stop the checks."""
        self._timer.cancel()
        if self._webhook is not None:
            await self._webhook.close()

    # -- Facts ---------------------------------------------------------------------------------------

    def nodes(self) -> list[NodeFacts]:
        """Return the facts about all nodes by name, and then about the forgotten workers that are still missed."""
        members = [self._node(name, known) for name, known in sorted(self._plane.known_nodes.items())]
        return members + self.losses.missing(self._plane.now())

    def sandboxes(self) -> list[SandboxFacts]:
        """Return the facts about all sandboxes, by id."""
        records = [record for _, record in sorted(self._plane.state.sandboxes.items())]
        queued = self._plane.queued_jobs() if any(record.status == "lost" for record in records) else ""
        return [self._sandbox(record, queued) for record in records]

    def disk(self) -> DiskFacts | None:
        """Return the facts about the disk with the journal and the checkpoints; None: nothing is kept there."""
        path = self._plane.state_dir
        if path is None:
            return None
        try:
            return DiskFacts(str(path), shutil.disk_usage(path).free, self._plane.journal_failure)
        except OSError as error:
            return DiskFacts(str(path), DISK_LOW_BELOW, str(error))

    def _node(self, name: str, known: KnownNode) -> NodeFacts:
        fault = silencing(name, self._plane.snapshots.faults)
        planned = name in self.planned.nodes
        if not known.is_up:
            why = in_words(known.reason)
            return NodeFacts(name, reachable=False, reason=why, planned=planned, fault=fault)
        lease = self._plane.state.lease_of(name)
        samples = self._plane.samples.get(name)
        newest = samples[-1] if samples else {}
        return NodeFacts(
            name,
            suspected=lease is not None and lease.suspected,
            planned=planned,
            processes=newest.get("processes"),
            memory=newest.get("memory"),
            memory_total=newest.get("memory_total"),
            limit=newest["memory"] / newest["own_limit"] if newest.get("own_limit") else None,
            machine=newest.get("machine"),
            fault=fault,
        )

    def _sandbox(self, record: SandboxRecord, queued: str) -> SandboxFacts:
        samples = self._plane.samples.get(record.node or "")
        metrics = samples[-1]["sandboxes"].get(record.id, {}) if samples else {}
        running = record.status == "running"
        limit = record.spec.resources.memory_bytes
        used = metrics.get("memory")
        reason = self._plane.state.why_waiting if record.status == "lost" else record.reason
        return SandboxFacts(
            record.id,
            "suspended" if self._plane.snapshots.is_suspended(record) else record.status,
            node=record.node,
            reason=None if reason is None else in_words(reason),
            responsive=metrics.get("responsive") if running else None,
            memory=used / limit if running and limit and used is not None else None,
            unsaved=self._plane.snapshots.unsaved.of(record.id),
            unsaved_advice=self._plane.snapshots.unsaved.advice(record.id),
            planned=record.id in self.planned.sandboxes or record.node in self.planned.nodes,
            deadlocked=record.id in self._deadlocks.stuck,
            queued=queued if record.status == "lost" else "",
        )

    def _samples_of(self, sandbox: SandboxFacts) -> list[dict[str, Any]]:
        """Return a sandbox's newest samples from its current node, oldest first."""
        samples = list(self._plane.samples.get(sandbox.node or "", ()))[-RECENT_SAMPLES:]
        return [metrics for sample in samples if (metrics := sample["sandboxes"].get(sandbox.id)) is not None]

    # -- Implementation ------------------------------------------------------------------------------

    def _unconfirmed(self) -> list[Condition]:
        """Return the inherited conditions whose actors have yet to report: their silence is no repair."""
        awaited = self._plane.deliveries.awaited
        if self._plane.is_ready:
            awaited.intersection_update(self._plane.state.sandboxes)
        return [condition for condition in self._inherited if condition.subject.sandbox in awaited]

    def _concerns(self, event: Event) -> bool:
        return event.sandbox in self._alerted if event.sandbox else event.node in self._alerted_nodes

    def _evaluate_within(self, seconds: float) -> None:
        when = self._loop.time() + seconds
        if self._timer.when() > when:
            self._timer.cancel()
            self._timer = self._loop.call_at(when, self.evaluate)

    def _announce(self, alert: Alert, kind: str) -> None:
        event = alert.as_event(kind, self._plane.now())
        self._plane.record(event)
        self._plane.publish("alerts", asdict(alert))
        if self._webhook is not None:
            self._webhook.send(kind, alert)
        logger.info("superlearner: %s: %s", kind.replace("_", " "), alert.summary)

    def _on_webhook_failed(self, alert: Alert, why: str) -> None:
        event = alert.as_event("alert_not_sent", self._plane.now())
        self._plane.record(replace(event, reason=why))
        logger.warning("superlearner: alert %s was not delivered to the webhook: %s", alert.id, why)
