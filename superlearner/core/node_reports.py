"""What a node reports to the control plane. The reports of one node arrive in order.

Each class has a ``kind``, which begins the `Event.cause` of whatever the report leads to.
"""

from collections.abc import Mapping
from typing import Any, ClassVar, NamedTuple, TypeAlias

from superlearner._util.immutable import immutable_kw_only
from superlearner.core.control.instructions import StartInstance
from superlearner.core.health.deadlocks import Waits
from superlearner.core.health.deliveries import OutboxStatus
from superlearner.core.health.links import Reading
from superlearner.core.reason_codes import SandboxDownCode
from superlearner.core.scheduling.lease import RenewerHeartbeat
from superlearner.core.snapshot.saved_values import Saved

# -- Membership


@immutable_kw_only
class NodeReadyReport:
    """The node can run sandboxes. It reports this again whenever it rejoins."""

    kind: ClassVar[str] = "node_ready"
    node: str
    address: str
    #: Of its worker process.
    pid: int
    #: Bytes that its sandboxes may use together; None: unknown.
    memory: int | None
    cpus: float
    labels: Mapping[str, str]
    #: Increases each time the node fences itself and rejoins.
    incarnation: int
    #: When its worker process started, by its machine's monotonic clock; None: unknown.
    began: float | None
    #: The id of its machine, the address of its nanny, and the id of its batch job, if it has them.
    machine: str | None
    nanny: str | None
    job_id: str | None
    #: The epoch of the checkpoints that it holds, by sandbox.
    replicas: Mapping[str, int]


@immutable_kw_only
class HeartbeatReport:
    """The node's worker requests its lease."""

    kind: ClassVar[str] = "node_heard"
    node: str
    address: str
    incarnation: int
    #: The grant repeats it.
    number: int


@immutable_kw_only
class NodeLeavingReport:
    """The node has begun a planned shutdown, so its exit needs no alert."""

    kind: ClassVar[str] = "node_leaving"
    node: str
    address: str


@immutable_kw_only
class NodeLeftReport:
    """The node has stopped all its sandboxes, and is about to exit."""

    kind: ClassVar[str] = "node_left"
    node: str
    address: str
    #: Why its worker is being closed; None if that was planned.
    failure: str | None


@immutable_kw_only
class NodeFailedReport:
    """A worker cannot become a node. It sends only the reason, as it may have another version of superlearner."""

    kind: ClassVar[str] = "node_failed"
    node: str
    reason: str


# -- Instances


class Restoration(NamedTuple):
    """The checkpoint that a host has restored; all fields are None if it started from scratch."""

    #: Its epoch and its number.
    version: tuple[int, int] | None = None
    #: The Unix time at which it was taken.
    at: float | None = None
    #: Where it was found, if not on the host's own node.
    source: str | None = None

    @classmethod
    def of(cls, started: Mapping[str, Any]) -> Restoration:
        """Read the result of starting or restarting an instance.

        >>> Restoration.of({"pid": 7, "restored": [1, 5], "restored_at": 2.0, "restored_from": "beta"})
        Restoration(version=(1, 5), at=2.0, source='beta')
        """
        version = started["restored"]
        return cls(
            None if version is None else (version[0], version[1]),
            started["restored_at"],
            started.get("restored_from"),
        )


@immutable_kw_only
class InstanceStartedReport:
    """An instance is running."""

    kind: ClassVar[str] = "instance_started"
    sandbox: str
    node: str
    epoch: int
    #: The cause of the order to start it.
    cause: str
    #: Of its host; None in the control plane model.
    pid: int | None
    restored: Restoration

    @classmethod
    def of(cls, order: StartInstance, started: Mapping[str, Any]) -> InstanceStartedReport:
        """Return the report on an order, given the result of starting its instance."""
        return cls(
            sandbox=order.spec.id,
            node=order.node,
            epoch=order.epoch,
            cause=order.cause,
            pid=started["pid"],
            restored=Restoration.of(started),
        )


@immutable_kw_only
class StartFailedReport:
    """An instance did not start, and has left nothing behind."""

    kind: ClassVar[str] = "instance_start_failed"
    sandbox: str
    node: str
    epoch: int
    #: The cause of the order to start it.
    cause: str
    reason: Any
    reason_code: SandboxDownCode | None = None

    @classmethod
    def of(cls, order: StartInstance, reason: Any, code: SandboxDownCode | None = None) -> StartFailedReport:
        """Return the report on an order."""
        return cls(
            sandbox=order.spec.id,
            node=order.node,
            epoch=order.epoch,
            cause=order.cause,
            reason=reason,
            reason_code=code,
        )


@immutable_kw_only
class InstanceRestartedReport:
    """An instance has replaced its host."""

    kind: ClassVar[str] = "instance_restarted"
    sandbox: str
    epoch: int
    #: Why the previous host exited.
    reason: Any
    #: Of the new host; None in the control plane model.
    pid: int | None
    restored: Restoration


@immutable_kw_only
class InstanceExitedReport:
    """An instance's host has exited, and the instance does not restart it."""

    kind: ClassVar[str] = "instance_exited"
    sandbox: str
    epoch: int
    reason: Any
    #: False if its restart policy wants no restart for this reason.
    gave_up: bool


@immutable_kw_only
class ApplicationReplacedReport:
    """An instance has been reloaded."""

    kind: ClassVar[str] = "application_replaced"
    sandbox: str
    epoch: int
    #: The new application, pickled.
    application: bytes


# -- Checkpoints


@immutable_kw_only
class CheckpointStoredReport:
    """An instance has stored and replicated a checkpoint."""

    kind: ClassVar[str] = "checkpoint_stored"
    sandbox: str
    epoch: int
    seq: int
    #: In bytes.
    size: int
    #: The Unix time at which it was taken.
    at: float
    #: The nodes that hold it.
    nodes: tuple[str, ...]
    #: The address to which each peer's last replica was sent.
    addresses: Mapping[str, str]
    #: Whether it has enough replicas to outlive its node.
    is_durable: bool


@immutable_kw_only
class CheckpointLeftReport:
    """The control plane is asked to hold a checkpoint that has no other safe place."""

    kind: ClassVar[str] = "checkpoint_left"
    #: From `CheckpointVersion.plain`.
    version: dict[str, Any]
    #: The confirmation repeats it. None: the node is leaving, and waits for no confirmation.
    number: int | None


@immutable_kw_only
class LargeCheckpointLeftReport:
    """The control plane is asked to copy and hold a checkpoint that has a large state or segments."""

    kind: ClassVar[str] = "large_checkpoint_left"
    #: From `CheckpointVersion.head`.
    head: dict[str, Any]
    #: Of the node that has the contents.
    address: str
    #: The confirmation repeats it.
    number: int


@immutable_kw_only
class SandboxExposedReport:
    """During precautions: a sandbox may have changes that would be lost if the workers were killed."""

    kind: ClassVar[str] = "sandbox_exposed"
    sandbox: str
    node: str


@immutable_kw_only
class SettleReport:
    """The control plane is asked to confirm that it has handled all earlier reports."""

    kind: ClassVar[str] = "settle"
    #: The confirmation repeats it.
    number: int


# -- Monitoring


@immutable_kw_only
class EventsReport:
    """Events for the log, and the message reports of a traced sandbox."""

    kind: ClassVar[str] = "events"
    #: From `Event.as_dict`.
    events: list[dict[str, Any]]
    #: The instance that reports them; None if the node itself does.
    sandbox: str | None = None
    epoch: int | None = None
    #: What they changed in that instance's process tree, as plain `TreeRows`.
    tree: dict[str, Any] | None = None


@immutable_kw_only
class OutboxReport:
    """The status of an actor's stored calls."""

    kind: ClassVar[str] = "outbox"
    sandbox: str
    epoch: int
    #: None if its state has never used stored calls.
    status: OutboxStatus | None


@immutable_kw_only
class SampleReport:
    """What a node observes once in each telemetry interval."""

    kind: ClassVar[str] = "node_sampled"
    node: str
    #: One sample of ``cluster.metrics()``, exactly as users see it.
    metrics: dict[str, Any]
    #: Of all calls since the last sample, from `CallDurations.take`.
    durations: Mapping[str, Any]
    #: By name: the actors that have methods waiting for other actors.
    waits: Mapping[str, Waits]
    #: One for each running sandbox with durable replies.
    outboxes: tuple[OutboxReport, ...]
    #: By address: the other nodes with which it has had traffic.
    links: Mapping[str, Reading]


@immutable_kw_only
class ValuesStoredReport:
    """The values in a new checkpoint of a traced or watched sandbox."""

    kind: ClassVar[str] = "values_stored"
    sandbox: str
    epoch: int
    saved: Saved
    #: The nodes that hold it; the first one took it.
    nodes: tuple[str, ...]


@immutable_kw_only
class ValuesRestoredReport:
    """The values in the checkpoint that the host of a traced or watched sandbox has started from."""

    kind: ClassVar[str] = "values_restored"
    sandbox: str
    epoch: int
    saved: Saved


#: Those that the rules in `superlearner.core.instance` send.
InstanceReport: TypeAlias = InstanceRestartedReport | InstanceExitedReport | CheckpointStoredReport
NodeReport: TypeAlias = (
    NodeReadyReport
    | HeartbeatReport
    | RenewerHeartbeat
    | NodeLeavingReport
    | NodeLeftReport
    | NodeFailedReport
    | InstanceStartedReport
    | StartFailedReport
    | InstanceReport
    | ApplicationReplacedReport
    | CheckpointLeftReport
    | LargeCheckpointLeftReport
    | SandboxExposedReport
    | SettleReport
    | EventsReport
    | OutboxReport
    | SampleReport
    | ValuesStoredReport
    | ValuesRestoredReport
)
