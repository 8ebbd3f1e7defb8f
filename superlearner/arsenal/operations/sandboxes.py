"""Sandboxes: create, list, restart, migrate, restore and destroy them."""

import asyncio
from dataclasses import replace
from typing import Annotated, Any, Literal, Self

from pydantic import ConfigDict, model_validator

from superlearner._util.immutable import immutable
from superlearner.arsenal.access import caller_access, sees_attributes
from superlearner.arsenal.operation import (
    DURATION,
    AwaitedCluster,
    Field,
    Operation,
    Params,
    Result,
    operation,
)
from superlearner.arsenal.results.listing import (
    NODE_TIMEOUT,
    Next,
    NodeFailure,
    Page,
    Total,
    node_failures,
    node_summary,
    page,
)
from superlearner.arsenal.results.rows import SANDBOX, OneSandbox, SandboxRow
from superlearner.core.info import ApplicationVersion, CheckpointInfo, Migration, SandboxStatus
from superlearner.core.inspection import LastException, last_exception
from superlearner.core.redaction import public_exception
from superlearner.core.spec import OPEN_FILES, Checkpoint, PlacementStrategy, Resources
from superlearner.core.supervision.restart import Restart
from superlearner.errors import (
    CheckpointFailed,
    InvalidSpec,
    MoveFailed,
    NoConnection,
    NoGroup,
    NoPlacement,
    NoProcess,
    NoQuorum,
    NoSandbox,
    ReloadFailed,
    SandboxDown,
    SandboxExists,
    SandboxFailed,
    StartFailed,
    SuperlearnerError,
    UnknownNode,
)
from superlearner.otp.application import ByPath

#: Valid names of new sandboxes, nodes and groups.
NAME = r"^[A-Za-z0-9_][A-Za-z0-9_-]*$"
#: Seconds to wait for a sandbox's latest exception.
_EXCEPTION_TIMEOUT = 1.0


class SandboxResult(Result):
    """One sandbox."""

    sandbox: SandboxRow


# -- Inspection -------------------------------------------------------------------------------------


class SandboxQuery(Page):
    """Filters for sandboxes."""

    node: str | None = Field(None, max_length=63, description="Only sandboxes on this node.")
    status: SandboxStatus | None = Field(None, description="Only sandboxes with this status.")
    group: str | None = Field(None, max_length=63, description="Only the members of this group.")


@immutable
class ListedSandbox(SandboxRow):
    """One sandbox of a list."""

    #: Whether its node confirms that it runs; None if it has no node, or the node did not respond.
    confirmed: bool | None = None


class SandboxList(Result):
    """Sandboxes, sorted by id, according to the registry and to their nodes."""

    sandboxes: list[ListedSandbox]
    total: Total
    next: Next
    nodes_queried: list[str]
    nodes_successful: list[str]
    nodes_failed: list[str]
    failures: list[NodeFailure] = Field(description="The reason for each failed node.")


@operation("GET", "/distributed/sandboxes", access="read", timeout=30.0, errors=[UnknownNode])
async def list_sandboxes(cluster: AwaitedCluster, params: SandboxQuery) -> SandboxList:
    """List the sandboxes of all nodes.

    Every node is queried for its sandboxes. Nodes that do not respond in time are listed under `failures`; their
    sandboxes are taken from the registry.
    """
    survey, infos = await asyncio.gather(
        cluster.survey(NODE_TIMEOUT), cluster.sandboxes(params.node, params.status)
    )
    wanted = [info for info in infos if params.group is None or info.group == params.group]
    shown, after, total = page(wanted, params, key=lambda info: info.id)

    def confirmed(info: Any) -> bool | None:
        if info.node not in survey or survey[info.node].failure is not None:
            return None
        return bool(survey[info.node].sandboxes.get(info.id) == info.epoch)

    return SandboxList(
        sandboxes=[ListedSandbox.of(info, confirmed=confirmed(info)) for info in shown],
        total=total,
        next=after,
        **node_summary(survey, params.node),
    )


class SandboxDetails(SandboxResult):
    """One sandbox, with its latest exception."""

    exception: LastException | None = Field(
        None, description="The latest exception that its actor has raised, or that has crashed a process."
    )
    failure: str | None = Field(
        None, description="Why the running sandbox could not be asked; `exception` then covers only crashes."
    )


@operation("GET", SANDBOX, access="read", timeout=30.0, errors=[NoSandbox])
async def get_sandbox(cluster: AwaitedCluster, params: OneSandbox) -> SandboxDetails:
    """Return one sandbox, with its latest exception.

    A running sandbox has 1 s to respond. An actor remembers its exception until it restarts or migrates. With `read`
    access, an actor's exception has only its type, and no exception has a traceback.
    """
    sandbox = cluster.sandbox(params.id)
    info = await sandbox.info()
    inspection = failure = None
    try:
        if info.status == "running":
            inspection = await sandbox.inspect(timeout=_EXCEPTION_TIMEOUT)
    except NoProcess:
        pass  # it has neither an actor nor a GenServer
    except SuperlearnerError as error:
        failure = error.what()
    find = last_exception if sees_attributes(caller_access.get()) else public_exception
    exception = find(await sandbox.events(), inspection)
    return SandboxDetails(sandbox=SandboxRow.of(info), exception=exception, failure=failure)


class Logs(Result):
    """The recent output of a sandbox."""

    id: str
    text: str
    bytes: int = Field(description="Size of the retained output; at most the last 64 KiB.")


class LogQuery(OneSandbox):
    """How much output to return."""

    lines: int = Field(1000, ge=1, le=10_000, description="Maximum number of lines; the newest are returned.")


def _for_operators(declared: Operation) -> Operation:
    """Require ``operate`` for a GET. A declaration refuses that, as it usually means that the GET changes something."""
    return replace(declared, access="operate")


@_for_operators
@operation(
    "GET",
    f"{SANDBOX}/logs",
    access="read",
    timeout=30.0,
    errors=[NoSandbox, SandboxFailed, NoConnection],
)
async def get_sandbox_logs(cluster: AwaitedCluster, params: LogQuery) -> Logs:
    """Return the recent standard output and standard error of a sandbox.

    It changes nothing, but `read` access does not include logs, which often have keys and arguments.
    """
    text = await cluster.sandbox(params.id).logs()
    return Logs(
        id=params.id, text="".join(text.splitlines(keepends=True)[-params.lines :]), bytes=len(text.encode())
    )


class Sample(Result):
    """One sample of a sandbox."""

    at: float = Field(description="Unix time in seconds.")
    node: str
    memory: int | None = Field(description="Bytes.")
    cpu: float | None = Field(description="Fraction of one CPU core; null in a sandbox's first sample.")
    responsive: bool | None
    calls: float | None = Field(description="Calls completed per second.")
    latency: float | None = Field(
        description="Duration of the slowest call in seconds; null if there was no call."
    )
    error_rate: float | None = Field(
        None, description="Failed calls per second, including an actor's exceptions."
    )
    queue: int | None = Field(None, description="Messages that have arrived, but have not started.")


class SandboxMetrics(Result):
    """The samples of a sandbox, oldest first."""

    id: str
    samples: list[Sample]


class MetricsQuery(OneSandbox):
    """Filters for samples."""

    since: float = Field(0.0, ge=0, description="Only samples after this Unix time, for polling clients.")


@operation("GET", f"{SANDBOX}/metrics", access="read", timeout=30.0, errors=[NoSandbox])
async def get_sandbox_metrics(cluster: AwaitedCluster, params: MetricsQuery) -> SandboxMetrics:
    """Return the samples of a sandbox: one every 2 s, from the newest 100 of each node."""
    await cluster.sandbox(params.id).info()
    measured = Sample.model_fields.keys() - {"at", "node"}
    found = [
        Sample(at=sample["at"], node=node, **{name: metrics.get(name) for name in measured})
        for node, samples in (await cluster.metrics()).items()
        for sample in samples
        if (metrics := sample["sandboxes"].get(params.id)) is not None and sample["at"] > params.since
    ]
    return SandboxMetrics(id=params.id, samples=sorted(found, key=lambda sample: sample.at))


# -- Creation and destruction -----------------------------------------------------------------------


Size = Annotated[int, Field(ge=2**20, le=2**50)]
SizeText = Annotated[str, Field(pattern=r"^[1-9][0-9]{0,5} ?(MiB|MB|GiB|GB)$")]
Bytes = Size | SizeText


class ResourceParams(Params):
    """The resources of one sandbox; all limits are enforced."""

    memory: Bytes | None = Field(None, description='Bytes, or a string such as "64 MiB".')
    cpu: float = Field(0.1, ge=0, le=10_000, description="Fraction of one CPU core that placement reserves.")
    cpu_time: Annotated[float | None, DURATION] = Field(
        None, ge=0.1, description="Maximum CPU time in seconds."
    )
    wall_clock: Annotated[float | None, DURATION] = Field(
        None, ge=0.1, description="Maximum lifetime in seconds."
    )
    open_files: int = Field(OPEN_FILES, ge=32, le=1_000_000)
    processes: int | None = Field(
        512,
        ge=0,
        le=1_000_000,
        description="Maximum number of OS processes and threads, excluding the main thread.",
    )
    disk: Bytes | None = Field(None, description="Maximum size of its temporary directory and of each file.")


class CheckpointParams(Params):
    """When checkpoints are taken, and how they are replicated."""

    model_config = ConfigDict(
        json_schema_extra={
            "if": {"properties": {"fsync": {"const": True}}, "required": ["fsync"]},
            "then": {"properties": {"durability": {"const": "reply"}}, "required": ["durability"]},
        }
    )

    every: Annotated[float | None, DURATION] = Field(
        1.0, ge=0.05, le=86_400, description="Interval in seconds; null: no periodic checkpoints."
    )
    messages: int | None = Field(
        None, ge=1, le=10**9, description="Number of messages between checkpoints; null: no limit."
    )
    copies: int = Field(2, ge=0, le=100, description="Number of replicas on other nodes.")
    keep: int = Field(3, ge=1, le=100, description="Number of checkpoints kept on each node.")
    durability: Literal["interval", "reply"] = "interval"
    fsync: bool | None = Field(
        default=None,
        description="Whether durable replies wait for the disk; null: wherever the state outlives the cluster.",
    )

    @model_validator(mode="after")
    def _check_fsync(self) -> Self:
        if self.fsync and self.durability != "reply":
            raise ValueError('fsync requires durability "reply"')
        return self


_WORD = "[A-Za-z_][A-Za-z0-9_]*"


class Application(Params):
    """The application of a sandbox, identified by import path, because requests never contain code."""

    application: str = Field(
        max_length=500,
        pattern=rf"^{_WORD}(\.{_WORD})*:{_WORD}(\.{_WORD})*$",
        description='The import path on the node, such as "package.module:name": a supervisor spec, or a '
        "GenServer or Supervisor class.",
    )
    arguments: list[Any] = Field(
        default_factory=list, max_length=100, description="Positional arguments for the init of a class."
    )


Word = Annotated[str, Field(min_length=1, max_length=100)]
Labels = Annotated[dict[Word, Word], Field(max_length=50)]


class NewSandbox(Application):
    """A sandbox to create."""

    id: str = Field(
        description="The sandbox's unique name in the cluster.", min_length=1, max_length=63, pattern=NAME
    )
    node: str = Field("auto", max_length=63, pattern=NAME, description='"auto", or the name of a node.')
    placement: PlacementStrategy = Field("least_loaded", description='The strategy for "auto".')
    resources: ResourceParams = Field(default_factory=ResourceParams, description="Resource limits.")
    checkpoint: CheckpointParams = Field(
        default_factory=CheckpointParams, description="When checkpoints are taken."
    )
    restart: Restart = Field("permanent", description="Which exits cause a restart.")
    max_restarts: int = Field(
        3, ge=0, le=1000, description="Maximum restarts on one node within `max_seconds`."
    )
    max_seconds: Annotated[float, DURATION] = Field(
        5.0, ge=0.1, le=86_400, description="The period for `max_restarts` in seconds."
    )
    start_timeout: Annotated[float, DURATION] = Field(
        30.0, ge=0.1, le=50.0, description="Start timeout in seconds."
    )
    shutdown: Annotated[float, DURATION] = Field(
        5.0, ge=0.01, le=30.0, description="Seconds allowed for a graceful shutdown."
    )
    labels: Labels = Field(
        default_factory=dict, description="Labels for the anti_affinity of other sandboxes to match."
    )
    node_selector: Labels = Field(default_factory=dict, description="Labels that its node must have.")
    anti_affinity: Labels = Field(
        default_factory=dict, description="Avoid nodes that run sandboxes with these labels."
    )
    group: str | None = Field(
        None, max_length=63, pattern=NAME, description="An existing group that supervises it."
    )
    on_unresponsive: Literal["report", "restart"] = Field(
        "report", description="What to do when the sandbox stops responding."
    )
    unresponsive_after: Annotated[float, DURATION] = Field(
        5.0, ge=0.5, le=3600, description="Seconds without a response before this action."
    )


_CREATE = (InvalidSpec, SandboxExists, UnknownNode, NoGroup, NoPlacement, NoQuorum, StartFailed)


async def create(cluster: AwaitedCluster, wanted: NewSandbox) -> SandboxRow:
    """Create a sandbox."""
    sandbox = await cluster.create_sandbox(
        wanted.id,
        ByPath(wanted.application, tuple(wanted.arguments)),
        resources=Resources(**wanted.resources.model_dump()),
        checkpoint=Checkpoint(**wanted.checkpoint.model_dump()),
        **wanted.model_dump(exclude={"id", "application", "arguments", "resources", "checkpoint"}),
    )
    return SandboxRow.of(await sandbox.info())


class Created(Result):
    """A newly started sandbox."""

    id: str
    sandbox: SandboxRow


@operation("POST", "/distributed/sandboxes", access="operate", timeout=60.0, errors=_CREATE, creates=SANDBOX)
async def create_sandbox(cluster: AwaitedCluster, params: NewSandbox) -> Created:
    """Start an application in a new sandbox; returns once it is running."""
    return Created(id=params.id, sandbox=await create(cluster, params))


@operation("DELETE", SANDBOX, access="operate", timeout=60.0, dangerous=True, errors=[NoSandbox, NoQuorum])
async def destroy_sandbox(cluster: AwaitedCluster, params: OneSandbox) -> None:
    """Stop a sandbox permanently and delete its checkpoints; returns once cleanup is complete."""
    await cluster.destroy_sandbox(params.id)


# -- Restart, migration and checkpoints -------------------------------------------------------------


class RestartRequest(OneSandbox):
    """A sandbox to restart."""

    skip_call: bool = Field(
        False,
        description="Whether a stored call or timer in which the actor hangs fails, instead of running again.",
    )


@operation(
    "POST",
    f"{SANDBOX}/restarts",
    access="operate",
    timeout=60.0,
    errors=[NoSandbox, SandboxFailed, StartFailed, NoPlacement, NoQuorum],
)
async def restart_sandbox(cluster: AwaitedCluster, params: RestartRequest) -> SandboxResult:
    """Restart a sandbox's OS process from its newest checkpoint, even if the sandbox has failed."""
    info = await cluster.sandbox(params.id).restart(skip_call=params.skip_call)
    return SandboxResult(sandbox=SandboxRow.of(info))


@operation(
    "POST",
    f"{SANDBOX}/resets",
    access="operate",
    timeout=60.0,
    dangerous=True,
    errors={
        **dict.fromkeys([NoSandbox, SandboxFailed, NoPlacement, NoQuorum, NoConnection]),
        InvalidSpec: 409,
    },
)
async def reset_sandbox(cluster: AwaitedCluster, params: OneSandbox) -> SandboxResult:
    """Discard the state of a failed or stopped sandbox and start it from scratch.

    A durable sandbox whose state is lost refuses all requests until it is reset.
    """
    return SandboxResult(sandbox=SandboxRow.of(await cluster.sandbox(params.id).reset()))


class MoveParams(OneSandbox):
    """The destination of a migration."""

    node: str = Field("auto", max_length=63, description='"auto", or the name of a node.')


class MoveResult(Result):
    """The result of a migration."""

    migration: Migration


@operation(
    "POST",
    f"{SANDBOX}/migrations",
    access="operate",
    timeout=120.0,
    errors=[NoSandbox, SandboxFailed, UnknownNode, MoveFailed, NoPlacement, NoQuorum],
)
async def migrate_sandbox(cluster: AwaitedCluster, params: MoveParams) -> MoveResult:
    """Migrate a sandbox with its state to another node; on failure it keeps running on its current node."""
    return MoveResult(migration=await cluster.migrate_sandbox(params.id, node=params.node))


class CheckpointResult(Result):
    """A stored checkpoint."""

    id: str
    epoch: int
    seq: int
    size: int = Field(description="Bytes.")
    nodes: list[str] = Field(description="Nodes that hold a replica.")
    incomplete: str | None = Field(None, description="Which state could not be saved, and why.")
    trouble: str | None = Field(
        None, description="Why the checkpoint is missing from the state directory, or from all other nodes."
    )


_ALIVE = (NoSandbox, SandboxFailed, SandboxDown, NoConnection)


@operation(
    "POST",
    f"{SANDBOX}/checkpoints",
    access="operate",
    timeout=30.0,
    errors=[*_ALIVE, CheckpointFailed],
)
async def checkpoint_sandbox(cluster: AwaitedCluster, params: OneSandbox) -> CheckpointResult:
    """Take a checkpoint of a sandbox now; returns once it is stored."""
    stored = await cluster.sandbox(params.id).checkpoint()
    return CheckpointResult(id=params.id, **stored)


class CheckpointList(Result):
    """The checkpoints of a sandbox on all nodes, newest first."""

    id: str
    checkpoints: list[CheckpointInfo]
    total: int
    failures: list[NodeFailure] = Field(
        description="Nodes, or the state directory or bucket, that did not respond; they may hold more checkpoints."
    )


@operation("GET", f"{SANDBOX}/checkpoints", access="read", timeout=30.0, errors=[NoSandbox])
async def list_checkpoints(cluster: AwaitedCluster, params: OneSandbox) -> CheckpointList:
    """List the checkpoints that a sandbox can be restored from."""
    found = await cluster.sandbox(params.id).checkpoints(NODE_TIMEOUT)
    return CheckpointList(
        id=params.id,
        checkpoints=list(found.found),
        total=len(found.found),
        failures=node_failures(found.failed),
    )


class RestoreParams(OneSandbox):
    """A checkpoint listed by `list_checkpoints`."""

    epoch: int = Field(ge=0, le=2**53)
    seq: int = Field(ge=0, le=2**53)


@operation(
    "POST",
    f"{SANDBOX}/restorations",
    access="operate",
    timeout=60.0,
    dangerous=True,
    errors=[*_ALIVE, CheckpointFailed, StartFailed],
)
async def restore_sandbox(cluster: AwaitedCluster, params: RestoreParams) -> CheckpointResult:
    """Restart a sandbox's OS process from an earlier checkpoint.

    If the sandbox responds, its current state is saved as a checkpoint first. Returns the new checkpoint, which the
    next restart will use.
    """
    stored = await cluster.sandbox(params.id).restore(params.epoch, params.seq)
    return CheckpointResult(id=params.id, **stored)


# -- Versions of the application --------------------------------------------------------------------


class AcceptedEdits(OneSandbox):
    """What a reload and a rollback have in common."""

    accept_edits: list[str] = Field(
        default_factory=list,
        description="The names of the classes whose edits are meant, although they may misread or drop stored data.",
    )


class ReloadParams(AcceptedEdits, Application):
    """The new version of an application."""


class VersionList(Result):
    """The versions of a sandbox's application, oldest first."""

    id: str
    versions: list[ApplicationVersion]
    current: int = Field(description="The number of the running version.")


async def _versions(cluster: AwaitedCluster, id: str) -> VersionList:
    versions = await cluster.sandbox(id).versions()
    current = next(version.number for version in versions if version.current)
    return VersionList(id=id, versions=versions, current=current)


@operation(
    "POST",
    f"{SANDBOX}/versions",
    access="operate",
    timeout=70.0,
    # The import path may not exist on the node.
    errors={**dict.fromkeys([*_ALIVE, ReloadFailed]), InvalidSpec: 409},
)
async def reload_sandbox(cluster: AwaitedCluster, params: ReloadParams) -> VersionList:
    """Load a new version of the application, keeping process states; on failure the old version keeps running.

    A sandbox imports each module once, so a new version needs a module or a name of its own.

    Processes missing from the new version are stopped; `roll_back_sandbox` restarts them with their states.
    """
    await cluster.sandbox(params.id).reload(
        ByPath(params.application, tuple(params.arguments)), accept_edits=params.accept_edits
    )
    return await _versions(cluster, params.id)


@operation("GET", f"{SANDBOX}/versions", access="read", timeout=30.0, errors=[NoSandbox])
async def list_versions(cluster: AwaitedCluster, params: OneSandbox) -> VersionList:
    """List the last 10 versions of a sandbox's application since the sandbox or the control plane started."""
    return await _versions(cluster, params.id)


class RollBackParams(AcceptedEdits):
    """The version to roll back to."""

    version: int | None = Field(
        None, ge=1, le=2**53, description="The number of the version; null: the previous one."
    )


@operation(
    "POST",
    f"{SANDBOX}/rollbacks",
    access="operate",
    timeout=70.0,
    # The number is valid in itself, but the sandbox may have no such version.
    errors={**dict.fromkeys([*_ALIVE, ReloadFailed]), InvalidSpec: 409},
)
async def roll_back_sandbox(cluster: AwaitedCluster, params: RollBackParams) -> VersionList:
    """Roll back to an earlier version of the application, keeping process states.

    Refused if `code_change` has converted a state and the earlier class has no `code_change` to convert it back.
    """
    await cluster.sandbox(params.id).roll_back(params.version, accept_edits=params.accept_edits)
    return await _versions(cluster, params.id)
