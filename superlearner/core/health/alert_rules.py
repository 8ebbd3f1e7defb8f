"""Alert rules: conditions computed from the state of nodes and sandboxes."""

from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field

from superlearner._util.immutable import immutable
from superlearner.core.health.alerts import Condition, Severity, Subject
from superlearner.core.health.state_loss import Risk, ends, loss_of, risk_of
from superlearner.core.health.thresholds import DISK_FULL_BELOW, DISK_LOW_BELOW, Thresholds
from superlearner.core.history import Event
from superlearner.core.info import SandboxStatus
from superlearner.core.reason_codes import GRACEFUL
from superlearner.core.supervision.restart import was_requested
from superlearner.errors import StateLost, is_state_lost
from superlearner.errors.sandboxes import DECLARE_AGAIN, is_from_other_python

#: The events that indicate a failure of a node or a sandbox.
_FAILS = frozenset(
    {"node_lost", "node_suspected", "sandbox_restarting", "sandbox_restarted", "sandbox_unresponsive"}
)
#: Seconds that a worker's planned shutdown and its failovers may take before an alert fires.
REPLACED_WITHIN = 30.0
#: Seconds for which a sandbox may wait for a queued job before its alert is critical.
QUEUED_WITHIN = 600.0
_GONE = frozenset({"node_forgotten", "sandbox_destroyed"})
#: The events that begin or end a risk to a sandbox's state.
STATE_KINDS = frozenset(
    {
        *("checkpoint_incomplete", "checkpoint_complete", "checkpoint_failed", "checkpoint_written"),
        *("state_at_risk", "state_safe", "state_on_self"),
        *("sandbox_restarted", "sandbox_moved", "sandbox_reloaded", "sandbox_destroyed"),
    }
)


@immutable
class NodeFacts:
    """The observed state of a node; None means not measured."""

    name: str
    reachable: bool = True
    #: Whether it has sent no heartbeat for half of its lease.
    suspected: bool = False
    reason: str | None = None
    #: Whether its worker's shutdown is planned.
    planned: bool = False
    processes: int | None = None
    #: Bytes used by the node and its sandboxes.
    memory: int | None = None
    #: The fraction of its memory limit that the node and its sandboxes use; None without a limit.
    limit: float | None = None
    #: The fraction of its machine's memory in use.
    machine: float | None = None
    #: The id of the injected fault that silences it, if any.
    fault: str | None = None
    #: Its memory limit, or else its machine's memory, in bytes.
    memory_total: int | None = None


@immutable
class SandboxFacts:
    """The observed state of a sandbox; None means not measured."""

    id: str
    status: SandboxStatus
    node: str | None = None
    reason: str | None = None
    responsive: bool | None = None
    #: The fraction of its memory limit in use; None without a limit.
    memory: float | None = None
    #: Which part of its state is not saved as configured.
    unsaved: str | None = None
    #: Whether it is affected by a planned shutdown of its worker.
    planned: bool = False
    #: What to do about `unsaved`.
    unsaved_advice: str = ""
    #: Whether it is stuck in or behind a deadlock.
    deadlocked: bool = False
    #: If it has no node: the batch jobs that are about to provide one, as in "1 job is starting".
    queued: str = ""


@immutable
class DiskFacts:
    """The observed state of the state directory's disk."""

    path: str
    #: Bytes.
    free: int
    #: Why the directory cannot be written, in words.
    failure: str | None = None

    @property
    def writable(self) -> bool:
        """Whether more can be saved there."""
        return self.failure is None and self.free >= DISK_FULL_BELOW

    @property
    def advice(self) -> str:
        """How to fix a problem with it."""
        if self.free < DISK_LOW_BELOW:
            return f"Free space on the disk of {self.path}."
        return f"Make sure that {self.path} exists and is writable."


def conditions(
    nodes: Iterable[NodeFacts],
    sandboxes: Iterable[SandboxFacts],
    recent: Iterable[Condition] = (),
    thresholds: Thresholds | None = None,
    disk: DiskFacts | None = None,
) -> list[Condition]:
    """Return everything that is wrong.

    >>> down = NodeFacts("beta", reachable=False, reason="its process has ended")
    >>> [found.summary for found in conditions([down], [])]
    ['Node beta is unreachable (its process has ended).']
    """
    limits = thresholds or Thresholds()
    found = [condition for node in nodes for condition in _of_node(node, limits)]
    found += [condition for sandbox in sandboxes for condition in _of_sandbox(sandbox, limits)]
    return [*found, *of_disk(disk), *recent]


def of_disk(disk: DiskFacts | None) -> list[Condition]:
    """Return what is wrong with the disk of the state directory, if there is one.

    >>> sizes = (0, DISK_LOW_BELOW - 1, DISK_LOW_BELOW)
    >>> [found.severity for free in sizes for found in of_disk(DiskFacts("/state", free))]
    ['critical', 'warning']
    """
    if disk is None or (disk.writable and disk.free >= DISK_LOW_BELOW):
        return []
    if disk.writable:
        severity: Severity = "warning"
        what = (
            f"The disk of the state directory {disk.path} is nearly full: once it is full, nothing more can be "
            "saved."
        )
    else:
        severity = "critical"
        why = (disk.failure or "its disk is full").rstrip(".")
        what = f"The state directory {disk.path} cannot be written ({why}): new changes are lost if the cluster stops."
    return [Condition(Subject("resource_exhaustion", resource="disk"), severity, f"{what} {disk.advice}")]


def of_registry(sandboxes: Mapping[str, str], groups: Mapping[str, str]) -> list[Condition]:
    """Return a condition for each sandbox and group that could not be stored; the values are the reasons.

    >>> [found.summary for found in of_registry({"shop": "the disk is full"}, {})]
    ['Sandbox shop would not be fully restored after a crash: the disk is full.']
    """
    found = [
        (Subject("unsaved_state", sandbox=id, resource="spec"), f"Sandbox {id}", why)
        for id, why in sandboxes.items()
    ]
    found += [
        (Subject("unsaved_state", resource=f"group {id}"), f"Group {id}", why) for id, why in groups.items()
    ]
    return [
        Condition(subject, "critical", f"{name} would not be fully restored after a crash: {why}.")
        for subject, name, why in found
    ]


def of_store(url: str, failure: str | None, *, expired: bool = False) -> list[Condition]:
    """Return a condition if the scheduler cannot write to its object store, before or after its ownership `expired`.

    >>> of_store("s3://state", None), of_store("s3://state", "the store could not be reached")[0].severity
    ([], 'critical')
    """
    if failure is None:
        return []
    effect = (
        "Its ownership of the store has expired, so all sandboxes are suspended"
        if expired
        else "No sandbox starts, and all will be suspended if its ownership of the store expires"
    )
    summary = (
        f"The scheduler cannot write to {url}: {failure}. {effect}. Stored checkpoints are safe, but a destroy "
        "or reload made during the outage is undone if the scheduler exits before it can write again."
    )
    return [Condition(Subject("unsaved_state", resource="store"), "critical", summary)]


def of_unreadable(sandboxes: Iterable[tuple[str, str]]) -> list[Condition]:
    """Return a condition for each sandbox of an earlier run that could not be restored, given with the reason.

    >>> [found.summary for found in of_unreadable([("shop", "its file is missing")])]
    ['Sandbox shop from an earlier run could not be restored: its file is missing.']
    """
    return [
        Condition(
            Subject("lost_state", sandbox=id, resource="spec"),
            "critical",
            f"Sandbox {id} from an earlier run could not be restored: {why}.",
        )
        for id, why in sandboxes
    ]


def of_outdated(sandboxes: Iterable[str]) -> list[Condition]:
    """Return a condition for each sandbox that was restored with an outdated application.

    >>> [found.summary for found in of_outdated(["shop"])]
    ['Sandbox shop was restored with the application from before its last reload, ... reload it again.']
    """
    why = "was restored with the application from before its last reload, which could not be stored: reload it again."
    return [
        Condition(
            Subject("lost_state", sandbox=id, resource="application"), "critical", f"Sandbox {id} {why}"
        )
        for id in sandboxes
    ]


def of_failed_nodes(nodes: Mapping[str, str]) -> list[Condition]:
    """Return a condition for each worker that could not join as a node; the values are the reasons."""
    return [
        Condition(
            Subject("node_failure", node, resource="join"),
            "critical",
            f"Worker {node} runs no sandboxes: {reason.rstrip('.')}.",
        )
        for node, reason in nodes.items()
    ]


def _of_node(node: NodeFacts, limits: Thresholds) -> Iterator[Condition]:
    failure = Subject("node_failure", node.name)
    wait = REPLACED_WITHIN if node.planned else 0.0
    if not node.reachable:
        why = "" if node.reason is None else f" ({node.reason.rstrip('.')})"
        yield Condition(failure, "critical", f"Node {node.name} is unreachable{why}.", wait=wait)
        return
    if node.suspected:
        silent = f"Node {node.name} has sent no heartbeat for half of its lease."
        yield Condition(failure, "warning", silent, wait=wait)

    def exhausted(resource: str, summary: str, severity: Severity = "warning") -> Condition:
        return Condition(Subject("resource_exhaustion", node.name, resource=resource), severity, summary)

    who = f"Node {node.name}"
    if node.processes is not None and node.processes > limits.processes:
        yield exhausted(
            "processes", f"{who} runs {node.processes:,} processes, more than {limits.processes:,}."
        )
    most = limits.memory_of(node.memory_total)
    if node.memory is not None and node.memory > most:
        yield exhausted("memory", f"{who} uses {node.memory:,} bytes, more than {most:,}.")
    if node.limit is not None and node.limit > 1:
        summary = f"{who} and its sandboxes use more memory than its own limit ({node.limit:.0%})."
        yield exhausted("memory limit", summary)
    if node.machine is not None and node.machine > limits.machine_full:
        summary = f"The machine of node {node.name} is using {node.machine:.0%} of its memory."
        yield exhausted("machine memory", summary, "critical")


def _of_sandbox(sandbox: SandboxFacts, limits: Thresholds) -> Iterator[Condition]:
    failure = Subject("sandbox_failure", sandbox=sandbox.id)
    who = f"Sandbox {sandbox.id}"
    wait = REPLACED_WITHIN if sandbox.planned else 0.0
    why = "" if sandbox.reason is None else f" ({sandbox.reason.rstrip('.')})"
    if sandbox.status == "failed" and is_state_lost(sandbox.reason):
        summary = f"{who} accepts no requests because {sandbox.reason}."
        yield Condition(failure, "critical", f"{summary} {StateLost.plain_advice}", sandbox.node)
    elif sandbox.status == "failed" and is_from_other_python(sandbox.reason):
        yield Condition(
            failure, "critical", f"{who} waits for its program{why}. {DECLARE_AGAIN}", sandbox.node
        )
    elif sandbox.status == "failed":
        yield Condition(failure, "critical", f"{who} has failed permanently{why}.", sandbox.node)
    elif sandbox.status == "lost" and sandbox.queued:
        summary = f"{who} is waiting for a worker: {sandbox.queued}."
        yield Condition(failure, "warning", summary, sandbox.node, wait, critical_after=QUEUED_WITHIN)
    elif sandbox.status == "lost":
        summary = f"No node can take sandbox {sandbox.id}{why}."
        yield Condition(failure, "critical", summary, sandbox.node, wait)
    elif sandbox.responsive is False:
        yield Condition(failure, "warning", f"{who} is not responding.", sandbox.node, wait)
    if sandbox.unsaved is not None:
        summary = f"The state of sandbox {sandbox.id} is at risk: {sandbox.unsaved}. {sandbox.unsaved_advice}".rstrip()
        yield Condition(Subject("unsaved_state", sandbox=sandbox.id), "warning", summary, sandbox.node)
    if sandbox.memory is not None and sandbox.memory > limits.nearly:
        subject = Subject("resource_exhaustion", sandbox=sandbox.id, resource="memory")
        summary = f"{who} uses {sandbox.memory:.0%} of its memory limit."
        yield Condition(subject, "warning", summary, sandbox.node)


@dataclass(slots=True)
class UnsavedStates:
    """Tracks the risks to each sandbox's state, from events.

    >>> states = UnsavedStates()
    >>> kept = {"class": "Till", "attributes": ["total"]}
    >>> states.note(Event("state_on_self", sandbox="shop", detail=kept)), states.of("shop")
    (True, 'Till keeps self.total outside of its state')
    """

    _risks: dict[str, dict[str, Risk]] = field(default_factory=dict)

    def note(self, event: Event) -> bool:
        """Process an event; return whether it changes anything."""
        if event.kind not in STATE_KINDS or event.sandbox is None:
            return False  # nearly every event
        before = self._risks.pop(event.sandbox, {})
        risks = {key: risk for key, risk in before.items() if not ends(event, risk)}
        if (new := risk_of(event)) is not None:
            risks[new.key] = new
        if risks:
            self._risks[event.sandbox] = risks
        return risks != before

    def of(self, sandbox: str) -> str | None:
        """Describe the risks to a sandbox's state."""
        return "; ".join(risk.reason for risk in self._risks.get(sandbox, {}).values()) or None

    def advice(self, sandbox: str) -> str:
        """Say what to do about the risks to a sandbox's state."""
        return " ".join(risk.advice for risk in self._risks.get(sandbox, {}).values() if risk.advice)


@dataclass(slots=True)
class LostStates:
    """Sandboxes that have lost state; each is a condition for `window` seconds after its latest loss."""

    window: float = 300.0
    #: The time and description of each sandbox's latest loss.
    _lost: dict[str, tuple[float, str]] = field(default_factory=dict)

    def note(self, event: Event) -> bool:
        """Process an event; return whether state was lost."""
        if (loss := loss_of(event)) is not None:
            self._lost[str(event.sandbox)] = event.at, loss
        elif event.kind == "sandbox_destroyed":
            self._lost.pop(str(event.sandbox), None)
        return loss is not None

    def conditions(self, at: float) -> list[Condition]:
        """Return a condition for each loss within the window before a time, and drop the older ones."""
        self._lost = {id: lost for id, lost in self._lost.items() if at < lost[0] + self.window}
        return [
            Condition(Subject("lost_state", sandbox=id), "critical", text)
            for id, (_, text) in sorted(self._lost.items())
        ]


@dataclass(slots=True)
class PlannedShutdowns:
    """Nodes whose worker shuts down as planned, and the sandboxes that this has stopped, until they recover.

    Drains, ``remove_node``, ``client.restart()``, ``retire_workers`` and scaling down are planned. A shutdown that is
    announced stays planned however it ends: a worker that is too slow to close is killed.

    >>> planned = PlannedShutdowns()
    >>> planned.note(Event("node_lost", node="beta", reason_code="left", cause="e1"))
    >>> planned.note(Event("sandbox_lost", sandbox="shop", reason="no worker is connected", cause="e1"))
    >>> planned.nodes, planned.sandboxes
    ({'beta'}, {'shop'})
    """

    nodes: set[str | None] = field(default_factory=set)
    sandboxes: set[str | None] = field(default_factory=set)
    #: The cause of the last planned shutdown, which the events of its sandboxes share.
    _cause: str | None = None

    def expect(self, node: str) -> None:
        """Record that the worker of a node is about to be closed."""
        self.nodes.add(node)

    def explain(self, event: Event) -> bool:
        """Return whether an apparent failure is part of a planned shutdown."""
        if event.sandbox is None or event.kind == "sandbox_unresponsive":
            return event.node in self.nodes
        return event.sandbox in self.sandboxes

    def note(self, event: Event) -> None:
        """Process an event."""
        match event.kind:
            case "node_draining":
                self.nodes.add(event.node)
            case "node_lost" if event.reason_code in GRACEFUL or event.node in self.nodes:
                self.nodes.add(event.node)
                self._cause = event.cause
            case "node_joined" | "node_forgotten" | "drain_failed":
                self.nodes.discard(event.node)
            case "sandbox_lost" | "sandbox_restarting" if (
                event.cause is not None and event.cause == self._cause
            ):
                self.sandboxes.add(event.sandbox)
            case "host_exited" if event.node in self.nodes:
                pass  # it exits with its node
            case (
                "sandbox_restarted"
                | "sandbox_failed"
                | "sandbox_stopped"
                | "sandbox_destroyed"
                | "host_exited"
            ):
                self.sandboxes.discard(event.sandbox)


@dataclass(slots=True)
class FlapDetector:
    """Detects flapping: more than `most` failures of a node or sandbox within `window` seconds.

    They are counted as OTP counts restart intensity. Requested restarts are not failures.

    >>> flaps = FlapDetector(most=1, window=60.0)
    >>> for at in (0.0, 10.0):
    ...     counted = flaps.note(Event("node_lost", at=at, node="beta"))
    >>> flaps.conditions(20.0)[0].summary, flaps.conditions(60.0)
    ('Node beta has failed more than 1 times within 60 s.', [])
    """

    most: int = 3
    window: float = 300.0
    _times: dict[Subject, deque[float]] = field(default_factory=dict)
    #: Nodes whose current silence has been counted.
    _silent: set[str | None] = field(default_factory=set)

    def note(self, event: Event, planned: PlannedShutdowns | None = None) -> bool:
        """Process an event; return whether it reports a failure that was not `planned`."""
        if event.kind == "node_recovered":
            self._silent.discard(event.node)
        if event.kind not in _FAILS and event.kind not in _GONE:
            return False  # nearly every event
        subject = (
            Subject("flapping", sandbox=event.sandbox) if event.sandbox else Subject("flapping", event.node)
        )
        if event.kind in _GONE:
            self._times.pop(subject, None)
            return False
        if was_requested(event.reason):
            return False
        if planned is not None and planned.explain(event):
            return False
        if event.kind == "sandbox_restarted" and event.reason is None:
            return False  # it follows a sandbox_restarting, which has been counted
        if event.kind == "node_suspected":
            self._silent.add(event.node)
        elif event.kind == "node_lost" and event.node in self._silent:
            self._silent.discard(event.node)
            return True  # the same failure as the suspicion
        # One above the limit is enough to detect flapping.
        self._times.setdefault(subject, deque(maxlen=self.most + 1)).append(event.at)
        return True

    def conditions(self, at: float) -> list[Condition]:
        """Return the flapping nodes and sandboxes, and forget those without a failure in the window."""
        found = []
        for subject, times in list(self._times.items()):
            while times and times[0] <= at - self.window:
                times.popleft()
            if not times:
                del self._times[subject]
            elif len(times) > self.most:
                who = f"Sandbox {subject.sandbox}" if subject.sandbox else f"Node {subject.node}"
                summary = f"{who} has failed more than {self.most} times within {self.window:g} s."
                found.append(Condition(subject, "warning", summary))
        return found
