"""The control machine's input: immutable events. It returns ``instructions``."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.core.control.saved_registry import SavedGroup, SavedSandbox
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.reason_codes import NodeLossCode, SandboxDownCode
from superlearner.core.scheduling.placement import Domain
from superlearner.core.spec import GroupSpec, SandboxSpec


@dataclass(frozen=True, slots=True, kw_only=True)
class ControlEvent:
    """The base of all events."""

    #: The id of the request or effect that caused it; the reply carries the same id.
    cause: str
    #: Unix time in seconds, by the control plane's clock.
    at: float


@immutable
class NodeJoined(ControlEvent):
    """A node can take sandboxes. A known name with a new process means that it was restarted."""

    node: str
    address: str
    #: Bytes that its sandboxes may use together; None: unknown, so placement does not check it.
    memory: int | None = None
    cpus: float = 1.0
    labels: Mapping[str, str] = field(default_factory=dict)
    #: Increases each time the worker fences itself and rejoins.
    incarnation: int = 1
    #: When its worker process started, by its machine's monotonic clock; None: unknown.
    began: float | None = None
    domain: Domain = Domain()


@immutable
class HeartbeatReceived(ControlEvent):
    """A heartbeat: a node requests its lease, which it counts from the time of sending."""

    node: str
    address: str
    incarnation: int
    #: The node's number for the request, which the grant repeats.
    number: int
    #: Whether the renewer sent it, because the worker is late.
    renewer: bool = False


@immutable
class WorkerRemoved(ControlEvent):
    """Dask has removed a node's worker, so it cannot rejoin. It may keep serving until its lease expires."""

    node: str
    address: str
    #: Whether the node remains a member, because the cluster restarts its worker.
    stays: bool = False


@immutable
class NodeForgotten(ControlEvent):
    """A lost node will not return, and no longer counts for the quorum."""

    node: str


@immutable
class NodeLost(ControlEvent):
    """A node and its sandboxes are certainly gone. The event is stale if the node now has another address."""

    node: str
    address: str
    reason: Any = "its connection was closed"
    reason_code: NodeLossCode | None = None


@immutable
class NodeSampled(ControlEvent):
    """A node's metrics; None means not measured."""

    node: str
    #: In bytes.
    memory_used: int | None = None
    #: In bytes.
    memory_total: int | None = None
    #: Fractions from 0 to 1.
    cpu: float | None = None
    network: float | None = None


@immutable
class CreateRequested(ControlEvent):
    """A client requests a new sandbox."""

    spec: SandboxSpec
    #: An initial state from elsewhere, to be stored under an epoch of this cluster.
    checkpoint: CheckpointVersion | None = None


@immutable
class RegistryRestored(ControlEvent):
    """The saved registry of an earlier run of the control plane is restored.

    There is no reply: each sandbox starts, stays lost until a node can take it, or fails, as after any restart. Those
    that were down stay down. A group starts its members in order; a member whose group was not saved becomes
    standalone.
    """

    sandboxes: tuple[SavedSandbox, ...]
    groups: tuple[SavedGroup, ...] = ()
    #: The ids of the sandboxes that had stored a checkpoint.
    checkpointed: frozenset[str] = frozenset()


@immutable
class DestroyRequested(ControlEvent):
    """A client requests that a sandbox and its checkpoints be deleted."""

    sandbox: str


@immutable
class RestartRequested(ControlEvent):
    """A client requests a restart, which also starts a failed or stopped sandbox."""

    sandbox: str


@immutable
class RespecifyRequested(ControlEvent):
    """A client requests that a sandbox continue, with its state, as a new instance of another spec.

    The sandbox must be running or down, and the spec must have the same group.
    """

    sandbox: str
    spec: SandboxSpec


@immutable
class ResetRequested(ControlEvent):
    """A client accepts a loss of state in order to start a sandbox that has failed or stopped."""

    sandbox: str
    #: The (epoch, seq) of the checkpoint to start from. None: start from scratch.
    checkpoint: tuple[int, int] | None = None


@immutable
class MigrationRequested(ControlEvent):
    """A client requests the migration of a running sandbox."""

    sandbox: str
    #: A node's name, or ``"auto"``.
    node: str = "auto"


@immutable
class DrainRequested(ControlEvent):
    """A client requests that all sandboxes migrate off a node."""

    node: str


@immutable
class GroupCreateRequested(ControlEvent):
    """A client requests a new, empty group."""

    spec: GroupSpec


@immutable
class GroupDestroyRequested(ControlEvent):
    """A client requests that a group and its members be destroyed."""

    group: str


@immutable
class GroupRestartRequested(ControlEvent):
    """A client requests that all members of a group restart, even if the group has failed."""

    group: str


@immutable
class InstanceStarted(ControlEvent):
    """An instance is serving requests."""

    sandbox: str
    node: str
    epoch: int
    #: The OS process that hosts it.
    pid: int | None = None
    #: The (epoch, seq) of the checkpoint that it started from, if any, and when that was taken.
    restored: tuple[int, int] | None = None
    restored_at: float | None = None
    #: Where it was read: a node, ``state directory`` or ``object store``.
    restored_from: str | None = None


@immutable
class InstanceStartFailed(ControlEvent):
    """An instance could not start, and has been cleaned up."""

    sandbox: str
    node: str
    epoch: int
    reason: Any = None
    reason_code: SandboxDownCode | None = None


@immutable
class InstanceRestarted(ControlEvent):
    """An instance has restarted its OS process, automatically or on request."""

    sandbox: str
    epoch: int
    pid: int | None = None
    reason: Any = None
    #: The (epoch, seq) of the checkpoint that it started from, if any, and when that was taken.
    restored: tuple[int, int] | None = None
    restored_at: float | None = None
    #: Where it was read: a node, ``state directory`` or ``object store``.
    restored_from: str | None = None


@immutable
class InstanceExited(ControlEvent):
    """An instance has exited, and will not restart automatically."""

    sandbox: str
    epoch: int
    reason: Any = None
    #: True: its OS process exceeded the restart intensity on this node. False: the root supervisor exited.
    gave_up: bool = False


@immutable
class InstanceStopped(ControlEvent):
    """An instance has been stopped and cleaned up."""

    sandbox: str
    epoch: int
    #: The requests that arrived while it was quiesced, and were forwarded to its successor.
    buffered: int = 0


@immutable
class InstanceWoundDown(ControlEvent):
    """An instance has finished as much of its work as it can before it is stopped."""

    sandbox: str
    epoch: int


@immutable
class Quiesced(ControlEvent):
    """An instance accepts no more requests, and has stored this checkpoint.

    The cause is that of the `QuiesceInstance`, which identifies a stale reply to an earlier migration.
    """

    sandbox: str
    epoch: int
    seq: int
    #: In bytes.
    size: int = 0


@immutable
class QuiesceFailed(ControlEvent):
    """An instance could not quiesce or store its checkpoint; the cause is as for `Quiesced`."""

    sandbox: str
    epoch: int
    reason: Any = None


@immutable
class CheckpointStored(ControlEvent):
    """An instance's checkpoint is stored; ``at`` is when it was taken."""

    sandbox: str
    epoch: int
    seq: int
    #: In bytes.
    size: int
    #: The nodes that hold it.
    nodes: tuple[str, ...] = ()
    #: False: it has too few replicas, so no durable reply relies on it.
    safe: bool = True
    #: The address at which each peer got its replica; a node with another address has restarted since.
    addresses: Mapping[str, str] = field(default_factory=dict)


@immutable
class ApplicationReplaced(ControlEvent):
    """An instance has reloaded its application; later instances must start with the new version."""

    sandbox: str
    epoch: int
    #: Opaque, as in `SandboxSpec`.
    application: bytes = field(repr=False)


@immutable
class TimerFired(ControlEvent):
    """The delay of a `SetTimer` has elapsed."""

    token: str
