"""The stage as plain data, which its text version, its still image and the browser all draw.

Times are Unix times in seconds. Saved notebooks and pages have these keys, so a new one must be optional.
"""

from typing import Literal, NotRequired, TypedDict

from superlearner.core import info

#: Besides a node's own statuses: ``fenced``, if it has stopped its old instances.
NodeStatus = Literal[info.NodeStatus, "fenced"]
#: Besides a sandbox's own: ``stuck`` does not respond, ``ended`` has lost its OS process, and ``gone`` its node.
SandboxStatus = Literal[info.SandboxStatus, "stuck", "ended", "gone"]
#: ``up`` is idle or busy, and ``gone`` has ended with its sandbox's OS process or node.
#: Only the still image has an empty one, for the processes of an old instance.
ProcessStatus = Literal[
    "up", "starting", "restarting", "suspended", "stopping", "stopped", "ended", "exited", "died", "gone", ""
]
#: What has become of an old instance. ``silent``: its node is cut off or frozen, so it may still exist.
#: ``stopped``: its node has shut down gracefully. ``paused``: it has migrated, and the order to stop it is held.
Fate = Literal["lost", "silent", "fenced", "stopped", "moved", "paused"]
#: What one side of a partition has. Saved pages contain these values, and the browser compares them.
Verdict = Literal["a majority", "a majority, but no scheduler", "no majority"]


class NodeRow(TypedDict):
    """A node."""

    status: NodeStatus
    frozen: NotRequired[bool]
    killed: NotRequired[bool]
    why: NotRequired[str]
    #: Whether it is down because its worker has shut down gracefully.
    has_left: NotRequired[bool]
    #: Its reports do not arrive, so what is shown of it may be out of date.
    unheard: NotRequired[bool]
    #: What it has rejoined after.
    outage: NotRequired[str]
    #: The endpoints from which it is cut off.
    cut: NotRequired[list[str]]
    #: The same in words.
    apart: NotRequired[str]
    #: Its last renewal and its end, while it is not being renewed.
    lease: NotRequired[list[float]]
    expired: NotRequired[bool]


class Outbox(TypedDict):
    """An actor's pending stored calls, briefly and in full."""

    brief: str
    text: str


class Replicas(TypedDict):
    """One checkpoint, and the nodes on which it is the newest."""

    nodes: list[str]
    at: float
    value: NotRequired[str]


class Restore(TypedDict):
    """With which state a sandbox has restarted."""

    text: str
    value: NotRequired[str]
    #: A node, or a store.
    source: NotRequired[str | None]
    #: When the checkpoint was taken.
    at: NotRequired[float | None]
    #: Whether the source is a store that all nodes share.
    shared: NotRequired[bool]


class Arrival(TypedDict, total=False):
    """How a sandbox came to run where it does."""

    restored: Restore
    #: How its last migration ended.
    moved: str
    rolled_back: bool


class SandboxRow(Arrival):
    """A sandbox."""

    #: Its node according to the registry.
    node: str | None
    epoch: int
    status: SandboxStatus
    why: NotRequired[str]
    frozen: NotRequired[bool]
    #: Whether one of its processes is in a crash loop.
    crashing: NotRequired[bool]
    #: Whether it holds only an actor, which is drawn without its tree.
    actor: NotRequired[bool]
    #: The collection of which it is a shard.
    collection: NotRequired[str]
    restarts: NotRequired[int]
    #: The phase of a migration in progress, which also has the next three fields.
    phase: NotRequired[str]
    source: NotRequired[str]
    target: NotRequired[str]
    size: NotRequired[str]
    #: The step of a migration or a failover that is held.
    held: NotRequired[info.StepName]
    outbox: NotRequired[Outbox]
    saved: NotRequired[list[Replicas]]


class ProcessState(TypedDict, total=False):
    """What is shown of a process's state."""

    value: str
    #: In a replay, if `value` is not the whole state: all its fields.
    fields: list[str]
    #: How many of the first fields have changed last.
    changed: int


class ProcessRow(ProcessState):
    """A process."""

    name: str
    status: ProcessStatus
    #: Absent for a worker.
    type: NotRequired[str]
    pid: NotRequired[str]
    strategy: NotRequired[str]
    restarts: NotRequired[int]
    mailbox: NotRequired[int]
    #: The value with which it last exited.
    was: NotRequired[str]


class OldInstanceRow(TypedDict):
    """An instance that no longer owns its sandbox."""

    node: str
    epoch: int
    fate: NotRequired[Fate]
    #: The name and the last value of each of its processes.
    values: NotRequired[list[list[str]]]


class Side(TypedDict):
    """One side of a partition. A cluster in one piece is drawn as a side without a count and a verdict."""

    nodes: list[str]
    scheduler: bool
    clients: bool
    count: NotRequired[str]
    verdict: NotRequired[Verdict]


FaultyLink = TypedDict("FaultyLink", {"from": str, "to": str, "one_way": bool, "text": str})
FaultyLink.__doc__ = "A faulty link between two endpoints."


class TieRow(TypedDict):
    """A link between two processes, or a monitor that `source` has on `target`. Both are keys of processes."""

    kind: Literal["link", "monitor"]
    source: str
    target: str
    #: Whether one of them has exited.
    broken: bool


class Callers(TypedDict, total=False):
    """A sandbox's callers, as far as they were measured."""

    waiting: int
    #: When the first began to wait.
    since: float | None
    #: Instead of `since`: the seconds for which the first had waited at the last sample.
    waited: float | None
    #: How many arrive per second.
    rate: float
    #: What one of them is called; by default, "call".
    noun: str


class TaskRow(TypedDict):
    """A Dask task that is running, or was lost with its node."""

    name: str
    node: str
    lost: bool


class Headline(TypedDict):
    """A fact about the cluster in one sentence."""

    #: ``{left}`` stands for the seconds until `until`.
    text: str
    #: ``busy`` if the cluster recovers automatically, and ``wrong`` if the user must act.
    tone: Literal["well", "busy", "wrong"]
    advice: NotRequired[str]
    #: The key of what to select for details.
    about: NotRequired[str]
    until: NotRequired[float]


class FaultRow(TypedDict):
    """An active fault."""

    #: Its id.
    key: str
    text: str


class AlertRow(TypedDict):
    """The firing alerts with one cause."""

    #: The id of the first.
    key: str
    text: str
    #: The tab of the details on which to act on it.
    tab: NotRequired[str]
    #: Who has acknowledged it.
    known: str | None
    #: Whether it reports a past event instead of a condition.
    past: NotRequired[bool]
    #: The key of its subject, and those of the other alerts.
    about: NotRequired[str]
    also: NotRequired[list[str]]


class StateExtras(TypedDict, total=False):
    """All of the stage except its tables. A change replaces each of these as a whole."""

    at: float
    ended: bool
    #: The most important fact.
    glance: Headline
    problems: list[Headline]
    alerts: list[AlertRow]
    faults: list[FaultRow]
    #: How many nodes the scheduler reaches, and how many it knows.
    reach: list[int]
    #: Empty if the network is in one piece.
    sides: list[Side]
    links: list[FaultyLink]
    #: By sandbox id.
    callers: dict[str, Callers]
    #: Those of `LAYERS` that are shown; all by default. A replay also has ``placement`` and ``seats``, if listed.
    layers: list[str]
    #: Short names by sandbox id.
    labels: dict[str, str]
    #: A few words about ``@node``, ``sandbox`` or ``sandbox/process``.
    notes: dict[str, str]
    #: The key of the selection, for the text and the image. The browser has its own.
    selected: str
    #: Only a replay has ties, tasks and vacant nodes.
    ties: list[TieRow]
    tasks: list[TaskRow]
    #: The nodes that stay empty throughout.
    vacant: list[str]


class State(StateExtras):
    """The stage at one instant."""

    nodes: dict[str, NodeRow]
    sandboxes: dict[str, SandboxRow]
    #: By ``sandbox/path/from/the/root``.
    processes: dict[str, ProcessRow]
    #: The last old instance of each sandbox.
    left: dict[str, OldInstanceRow]


class ChangedRows(StateExtras, total=False):
    """What differs between two stages. A table has only its changed rows, and None for a removed one."""

    nodes: dict[str, NodeRow | None]
    sandboxes: dict[str, SandboxRow | None]
    processes: dict[str, ProcessRow | None]
    left: dict[str, OldInstanceRow | None]


class TimedRows(TypedDict):
    """What leads from one stage to the next: a change of a run, or a step of a replay."""

    at: float
    rows: NotRequired[ChangedRows]


class PictureView(TypedDict):
    """The trait ``view`` of the bare stage."""

    state: State
    real: bool
    live: bool
    #: Why it is no longer live.
    note: NotRequired[str]


#: The keys of the stage that change row by row.
TABLES = ("nodes", "sandboxes", "processes", "left")
LAYERS = ("supervisors", "epochs", "checkpoints", "registry", "leases", "callers")
#: With more sandboxes than this, the registry and the checkpoints are shown only for the selected one.
FEW = 4
