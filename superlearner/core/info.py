"""Immutable descriptions of a running system, sent between processes and rendered by the views."""

from collections.abc import Iterator, Mapping
from dataclasses import field, fields
from typing import Any, Literal, NamedTuple

from superlearner._util.fast_dataclass import quick_to_send
from superlearner._util.immutable import immutable
from superlearner._util.terminal_text import printable
from superlearner.core.childspec import Strategy
from superlearner.core.health.alerts import Alert, by_cause
from superlearner.core.health.findings import Finding
from superlearner.core.health.links import LinkInfo
from superlearner.core.reason_codes import PlacementCode, ReasonCode

SandboxStatus = Literal[
    "starting", "running", "suspended", "migrating", "restarting", "stopped", "failed", "lost"
]
NodeStatus = Literal["joining", "up", "suspected", "draining", "down"]
Health = Literal["healthy", "warning", "critical"]
#: What happens without a majority of the known nodes: see `superlearner.core.control.records.ControlPolicy`.
Partition = Literal["quorum", "availability"]
#: The steps of a migration or a failover that ``chaos.hold`` delays: see `HeldStep`.
StepName = Literal["start", "switch", "stop"]
#: The registered name of every actor's process; the sandbox has the actor's name.
ACTOR_PROCESS = "actor"


class ChildInfo(NamedTuple):
    """One row of `which_children`."""

    id: Any
    pid: str | None
    type: Literal["worker", "supervisor"]
    status: str


class ChildCounts(NamedTuple):
    """The result of `count_children`, as in OTP."""

    specs: int
    active: int
    supervisors: int
    workers: int


@quick_to_send
@immutable
class ProcessInfo:
    """One process, with its children when it is a supervisor."""

    id: str
    pid: str | None
    name: str | None
    #: ``worker``, ``supervisor`` or ``task``.
    type: str
    status: str
    #: The number of times that its supervisor has restarted it.
    restarts: int = 0
    #: The number of queued messages.
    mailbox: int = 0
    children: tuple[ProcessInfo, ...] = ()
    #: The number of messages handled.
    handled: int = 0
    #: The class or function it runs.
    behaviour: str = ""
    #: The handler that it is currently running, if any.
    current: str | None = None
    links: tuple[str, ...] = ()
    monitors: tuple[str, ...] = ()
    #: For a supervisor: its strategy and restart intensity.
    strategy: str | None = None
    max_restarts: int | None = None
    max_seconds: float | None = None
    #: For a supervisor: whether supervision is paused until `resume_supervision`.
    paused: bool = False
    #: Its position in the tree, as child ids from the root; None for a spawned process.
    path: tuple[str, ...] | None = None
    #: A summary of a server's state, at most 40 characters: see `superlearner.otp.GenServer.format_status`.
    value: str = ""
    #: The same without the attributes of objects; a caller with ``read`` access gets it as `value` too.
    public_value: str = field(default="", repr=False)

    def walk(self) -> Iterator[ProcessInfo]:
        """Yield this process and its descendants, parents first."""
        yield self
        for child in self.children:
            yield from child.walk()


@quick_to_send
@immutable
class CheckpointInfo:
    """The latest checkpoint of a sandbox."""

    epoch: int
    seq: int
    #: The size, in bytes.
    size: int
    #: Unix time in seconds.
    at: float
    #: The nodes that hold a replica. If empty, only the control plane, the state directory or the bucket has it.
    nodes: tuple[str, ...] = ()
    #: Whether it did not load, and is kept until it is restored.
    set_aside: bool = False


@immutable
class CheckpointListing:
    """The checkpoints of a sandbox on its nodes, and in the state directory or the bucket."""

    #: Newest first.
    found: tuple[CheckpointInfo, ...] = ()
    #: The nodes that did not respond, and the directory or bucket if it did not, with the reason: they may hold more.
    failed: Mapping[str, str] = field(default_factory=dict)


@immutable
class ApplicationVersion:
    """One version of a sandbox's application."""

    #: 1 for the first known version.
    number: int
    #: The digest of its code: versions with the same digest are identical.
    digest: str
    #: The size, in bytes.
    size: int
    #: When it was first seen: Unix time in seconds.
    at: float
    #: Whether it is the running version.
    current: bool = False


@quick_to_send
@immutable
class NodeSurvey:
    """The sandboxes that one node reports as running on it."""

    #: Each sandbox with the epoch of its instance there.
    sandboxes: Mapping[str, int] = field(default_factory=dict)
    #: Why it did not respond; None if it did.
    failure: str | None = None


@quick_to_send
@immutable
class LeaseInfo:
    """The lease that lets a node and its sandboxes serve requests, as the control plane sees it."""

    #: When the node last joined or renewed the lease: Unix time in seconds.
    heard_at: float
    #: When it is certain to have expired, unless a heartbeat renews it (`heard_at` while the scheduler cannot write
    #: to its object store): Unix time in seconds.
    ends_at: float
    #: Whether the node has sent no heartbeat for half of the lease.
    suspected: bool = False


@immutable
class MoveInfo:
    """A migration in progress; `Migration` describes a completed one."""

    source: str
    target: str
    #: ``quiesce``: the old instance stops serving and stores its state; ``start``: the state is copied, and the new
    #: instance starts from it. After that the registry points to the new instance, and calls go there.
    phase: Literal["quiesce", "start"]
    #: When this phase began: Unix time in seconds.
    since: float
    #: The size of the state in bytes; None until it is known.
    bytes: int | None = None


@immutable
class HeldStep:
    """The step of a migration or a failover that waits for ``chaos.next_step``."""

    #: ``start``: start the new instance; ``switch``: send calls to it; ``stop``: stop a migration's old instance.
    name: StepName
    #: The node and the epoch of that instance.
    node: str
    epoch: int


@immutable
class Migration:
    """The result of a completed migration."""

    sandbox: str
    source: str
    target: str
    epoch: int
    #: Seconds spent in each phase, in order.
    phases: Mapping[str, float]
    #: Bytes of state that were transferred.
    bytes: int
    #: Seconds during which callers had to wait.
    pause: float
    #: Requests that reached the old instance while it was quiesced, and were passed on to the new one. None: not
    #: reported yet.
    buffered: int | None = None

    def as_detail(self) -> dict[str, Any]:
        """Return the event detail for this migration, without the sandbox and epoch."""
        return {
            "source": self.source,
            "target": self.target,
            "phases": dict(self.phases),
            "bytes": self.bytes,
            "pause": self.pause,
            "buffered": self.buffered,
        }


@quick_to_send
@immutable
class SandboxInfo:
    """One sandbox, according to the registry and the latest telemetry."""

    id: str
    status: SandboxStatus
    #: The node that it runs on.
    node: str | None = None
    #: The pid of the sandbox's process.
    pid: int | None = None
    #: Increases with every migration and failover.
    epoch: int = 0
    #: Unix time in seconds.
    created_at: float = 0.0
    #: Restarts of the OS process and of the sandbox, including failed ones; excludes restarts of the processes in it.
    restarts: int = 0
    #: Bytes; None until measured.
    memory: int | None = None
    #: CPU use as a fraction of one core; None until measured.
    cpu: float | None = None
    #: The latest checkpoint.
    checkpoint: CheckpointInfo | None = None
    #: Why it is not running, if it is not.
    reason: Any = None
    #: The group that it belongs to.
    group: str | None = None
    #: Whether its OS process responded to its node's last check; None before the first check.
    responsive: bool | None = None
    #: The lease of its node; None without an instance, and in a cluster without leases.
    lease: LeaseInfo | None = None
    #: The migration in progress.
    move: MoveInfo | None = None
    #: The last completed migration.
    moved: Migration | None = None
    #: Which part of its state is not saved as configured, and would be lost with its OS process or with all nodes.
    unsaved: str | None = None
    #: Its options, named as in `create_sandbox`; of ``env`` only the names. None in listings and snapshots.
    options: Mapping[str, Any] | None = field(default=None, compare=False)
    #: The collection of which it is a shard.
    collection: str | None = None
    #: Whether it stores each change before it replies; None in a history that an earlier release recorded.
    durable: bool | None = field(default=None, repr=False)
    #: The step that ``chaos.hold`` is delaying.
    held: HeldStep | None = None


@immutable
class GroupInfo:
    """One group of sandboxes."""

    id: str
    strategy: Strategy
    max_restarts: int
    max_seconds: float
    #: ``failed`` once it has exceeded its restart intensity, until `restart_group`.
    status: Literal["running", "failed"]
    #: The ids of its sandboxes, in start order.
    members: tuple[str, ...] = ()
    #: The number of times that it has restarted members.
    restarts: int = 0
    #: Why it failed, if it has.
    reason: Any = None


@quick_to_send
@immutable
class NodeInfo:
    """One node, according to its last report and the scheduler."""

    name: str
    address: str
    #: The OS process of its Dask worker.
    pid: int | None
    status: NodeStatus
    health: Health
    #: CPU use as a percentage of the machine, 0 to 100; None until measured.
    cpu: float | None = None
    #: Bytes used by the node's processes; None until measured.
    memory: int | None = None
    #: Network traffic of its machine in bytes per second, in and out combined; None until measured.
    network: float | None = None
    #: Seconds.
    uptime: float = 0.0
    #: The ids of the sandboxes on it.
    sandboxes: tuple[str, ...] = ()
    #: Unix time in seconds.
    last_seen: float = 0.0
    #: The machine's total memory, in bytes.
    memory_limit: int | None = None
    labels: Mapping[str, str] = field(default_factory=dict)
    #: Its lease; None if it is down, and in a cluster without leases.
    lease: LeaseInfo | None = None
    #: Why it is down, if it is.
    reason: Any = None
    #: When its worker joined: Unix time in seconds.
    joined_at: float = 0.0
    #: A stable name for the reason, if it has one.
    reason_code: ReasonCode | None = field(default=None, repr=False)
    #: The links from and to it that have recently carried traffic. A history has none.
    links: tuple[LinkInfo, ...] = field(default=(), repr=False)

    @property
    def reachable(self) -> bool:
        """Whether it is neither down nor suspected.

        >>> [NodeInfo("alpha", "", 1, status, "healthy").reachable for status in ("up", "suspected", "down")]
        [True, False, False]
        """
        return self.status not in {"down", "suspected"}


@immutable
class ClusterStatus:
    """A summary of the cluster."""

    nodes: tuple[str, ...]
    total_nodes: int
    healthy_nodes: int
    cluster_health: Literal["healthy", "degraded", "critical"]
    #: Whether more than half of the known nodes are reachable; also True if there are no nodes.
    quorum: bool
    #: ``running`` while the control plane responds.
    control_plane: str
    sandboxes: int = 0
    #: The scheduler's address.
    address: str = ""
    #: The number of known nodes that are neither down nor suspected.
    reachable_nodes: int = 0
    #: What happens without a quorum.
    partition: Partition = "quorum"
    #: Seconds without a heartbeat after which a node is replaced; None: only an observed exit counts.
    lease: float | None = None
    #: The sandboxes that are stalled, fall behind, or fail many calls. They do not affect `cluster_health`.
    findings: tuple[Finding, ...] = field(default=(), repr=False)
    #: The alerts that are firing, such as for a lost node or a sandbox that keeps crashing.
    alerts: tuple[Alert, ...] = field(default=(), repr=False)

    def __repr__(self) -> str:
        # Problems come first, since the nodes are usually healthy while a sandbox is not.
        findings = [f"{one.summary} {one.advice}" for one in self.findings]
        alerts = [
            f"{cause.summary} (and {len(related):,} related, in .alerts)" if related else cause.summary
            for cause, *related in by_cause(self.alerts)
        ]
        summary = ", ".join(f"{one.name}={getattr(self, one.name)!r}" for one in fields(self) if one.repr)
        return printable("\n".join([*findings, *alerts, f"ClusterStatus({summary})"]))


class Location(NamedTuple):
    """Where a sandbox or a named process lives."""

    node: str
    epoch: int
    #: A process's pid as a string, or for a sandbox the OS process id.
    pid: str | int | None


@immutable
class PlacementRow:
    """One node's row in the placement table; the higher the total, the better."""

    node: str
    #: Each score is the free fraction of a resource: at most 1, and negative if it is overcommitted; None if the
    #: strategy ignores it.
    memory: float | None
    cpu: float | None
    network: float | None
    total: float
    #: Why it was chosen, ranked lower, or rejected.
    reason: str
    chosen: bool = False
    #: A stable name for the reason; None if the node was rejected.
    reason_code: PlacementCode | None = field(default=None, repr=False)
