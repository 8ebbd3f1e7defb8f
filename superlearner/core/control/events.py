"""The events that the control machine handles; it returns ``instructions``.

Events are frozen values. Each carries ``cause``, the id of the request or effect that led to it, and
``at``, Unix time in seconds by the control plane's clock.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.core.control.saved_registry import KeptGroup, KeptSandbox
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.scheduling.placement import Domain
from superlearner.core.spec import GroupSpec, SandboxSpec


@dataclass(frozen=True, slots=True, kw_only=True)
class ControlEvent:
    """The base of all events."""

    #: The id of the request or effect that led to it; the answer is given under it.
    cause: str
    #: Unix time in seconds.
    at: float


@immutable
class NodeJoined(ControlEvent):
    """A node is there and can take sandboxes. A known name with a new process: it was restarted."""

    node: str
    address: str
    #: Bytes that its sandboxes may use together. None: unknown, so never a reason to refuse.
    memory: int | None = None
    #: Cores.
    cpus: float = 1.0
    labels: Mapping[str, str] = field(default_factory=dict)
    #: Which life of its worker this is: it begins a new one when it has stopped everything past its lease.
    incarnation: int = 1
    #: When its worker process began, by the monotonic clock of its machine. None: not known.
    began: float | None = None
    domain: Domain = Domain()


@immutable
class NodeHeard(ControlEvent):
    """A node asks for its lease; it counts from when it sent this."""

    node: str
    address: str
    incarnation: int
    #: The node's own number of the request, given back with the grant.
    number: int
    #: Whether the node's renewer asks, because the worker is late.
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
    """A node that is gone will not come back, and does not count for the quorum any more."""

    node: str


@immutable
class NodeLost(ControlEvent):
    """A node is gone for certain, with everything on it. One of another address is late news."""

    node: str
    address: str
    reason: Any = "its connection was closed"


@immutable
class NodeSampled(ControlEvent):
    """A node's own measurements. None: not measured."""

    node: str
    #: Bytes.
    memory_used: int | None = None
    #: Bytes.
    memory_total: int | None = None
    #: Share of all its cores, 0 to 1.
    cpu: float | None = None
    #: Share of what its network carries, 0 to 1.
    network: float | None = None


@immutable
class CreateRequested(ControlEvent):
    """Somebody wants a new sandbox."""

    spec: SandboxSpec
    #: The state that it begins with, from elsewhere; it is stored here under an epoch of this cluster.
    checkpoint: CheckpointVersion | None = None


@immutable
class RunRemembered(ControlEvent):
    """What is kept of an earlier run of the control plane goes on; the nodes may hold the checkpoints.

    Nobody waits for an answer: a sandbox starts, is lost until a node can take it, or fails, as after any restart.
    What was down stays down. A group starts its members in their order; one whose group is not kept goes on alone.
    """

    sandboxes: tuple[KeptSandbox, ...]
    groups: tuple[KeptGroup, ...] = ()
    #: The ids of the sandboxes that had stored a checkpoint.
    checkpointed: frozenset[str] = frozenset()


@immutable
class DestroyRequested(ControlEvent):
    """Somebody wants a sandbox gone, with its checkpoints."""

    sandbox: str


@immutable
class RestartRequested(ControlEvent):
    """Somebody wants a sandbox restarted; one that has failed or stopped is started anew."""

    sandbox: str


@immutable
class ResetRequested(ControlEvent):
    """A client accepts a loss of state in order to start a sandbox that has failed or stopped."""

    sandbox: str
    #: The (epoch, seq) of the checkpoint to start from. None: start from scratch.
    checkpoint: tuple[int, int] | None = None


@immutable
class MoveRequested(ControlEvent):
    """Somebody wants a running sandbox on another node."""

    sandbox: str
    #: A node's name, or ``"auto"``.
    node: str = "auto"


@immutable
class DrainRequested(ControlEvent):
    """Somebody wants a node empty: all its sandboxes elsewhere, and nothing new on it."""

    node: str


@immutable
class GroupCreateRequested(ControlEvent):
    """Somebody wants a new group, without members yet."""

    spec: GroupSpec


@immutable
class GroupDestroyRequested(ControlEvent):
    """Somebody wants a group gone, with its members."""

    group: str


@immutable
class GroupRestartRequested(ControlEvent):
    """Somebody wants all members of a group stopped and started again; one that has failed gets a new chance."""

    group: str


@immutable
class InstanceStarted(ControlEvent):
    """An instance answers."""

    sandbox: str
    node: str
    epoch: int
    #: The OS process that hosts it.
    pid: int | None = None
    #: The (epoch, seq) of the checkpoint it began with. None: a fresh state.
    restored: tuple[int, int] | None = None
    #: When that checkpoint was taken.
    restored_at: float | None = None


@immutable
class InstanceStartFailed(ControlEvent):
    """An instance could not start; nothing of it is left."""

    sandbox: str
    node: str
    epoch: int
    reason: Any = None


@immutable
class InstanceRestarted(ControlEvent):
    """An instance has started its OS process again, on its node, by itself or as it was told."""

    sandbox: str
    epoch: int
    pid: int | None = None
    reason: Any = None
    #: The (epoch, seq) of the checkpoint it began with. None: a fresh state.
    restored: tuple[int, int] | None = None
    #: When that checkpoint was taken.
    restored_at: float | None = None


@immutable
class InstanceExited(ControlEvent):
    """An instance has ended and does not come back by itself."""

    sandbox: str
    epoch: int
    reason: Any = None
    #: True: its OS process died too often on this node. False: the application's root ended.
    gave_up: bool = False


@immutable
class InstanceStopped(ControlEvent):
    """Nothing is left of an instance."""

    sandbox: str
    epoch: int
    #: Requests that came to it while it was at rest, and were sent on to the next one.
    buffered: int = 0


@immutable
class Quiesced(ControlEvent):
    """An instance takes no more requests and has stored this checkpoint.

    Its cause is that of the `QuiesceInstance`: one that answers an earlier move is late.
    """

    sandbox: str
    epoch: int
    seq: int
    #: Bytes.
    size: int = 0


@immutable
class QuiesceFailed(ControlEvent):
    """An instance could not come to rest, or not store its checkpoint; its cause is as for `Quiesced`."""

    sandbox: str
    epoch: int
    reason: Any = None


@immutable
class CheckpointStored(ControlEvent):
    """An instance's checkpoint is stored; ``at`` is when it was taken."""

    sandbox: str
    epoch: int
    seq: int
    #: Bytes.
    size: int
    #: The nodes that hold it.
    nodes: tuple[str, ...] = ()
    #: False: it has too few replicas, so no durable reply relies on it.
    safe: bool = True


@immutable
class ApplicationReplaced(ControlEvent):
    """An instance runs a new version of its application: later instances are to start with that one."""

    sandbox: str
    epoch: int
    #: Opaque, as in `SandboxSpec`.
    application: bytes = field(repr=False)


@immutable
class TimerFired(ControlEvent):
    """The time of a `SetTimer` is over."""

    token: str
