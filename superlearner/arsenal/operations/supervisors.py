"""Supervisors: list them with their trees and children, change their options, and pause them."""

from typing import Annotated, Literal

from superlearner.arsenal.operation import DURATION, AwaitedCluster, Field, Result, operation
from superlearner.arsenal.results.fanout import Surveyed, survey_processes
from superlearner.arsenal.results.listing import Next, Page, Total, page
from superlearner.arsenal.results.process_rows import (
    PROCESS_ERRORS,
    SUPERVISOR,
    OneSupervisor,
    ProcessRow,
    TreeNode,
)
from superlearner.arsenal.results.rows import SANDBOX, OneSandbox
from superlearner.core.childspec import Strategy
from superlearner.core.info import ChildInfo, ProcessInfo
from superlearner.errors import (
    CallTimeout,
    InvalidSpec,
    NoProcess,
    NoSandbox,
    ProcessDied,
    UnknownNode,
    Unsupported,
)

SUPERVISOR_ERRORS = (*PROCESS_ERRORS, Unsupported)

# -- Inspection -------------------------------------------------------------------------------------


class SupervisorQuery(Page):
    """Filters for supervisors."""

    node: str | None = Field(None, max_length=63, description="Only supervisors on this node.")
    sandbox: str | None = Field(None, max_length=63, description="Only supervisors in this sandbox.")
    paused: bool | None = Field(None, description="True: only paused supervisors; false: only unpaused ones.")


class SupervisorList(Surveyed):
    """The supervisors of the sandboxes that have responded."""

    supervisors: list[ProcessRow]
    total: Total
    next: Next


@operation("GET", "/distributed/supervisors", access="read", timeout=30.0, errors=[UnknownNode, NoSandbox])
async def list_supervisors(cluster: AwaitedCluster, params: SupervisorQuery) -> SupervisorList:
    """List the supervisors in all sandboxes of all nodes, by sandbox and path in the tree.

    All nodes and sandboxes are queried concurrently. Those that do not respond within 3 s are listed as failures.
    """
    processes, survey = await survey_processes(cluster, params.node, params.sandbox)
    found = [
        ProcessRow.of(sandbox, info, details=True)
        for sandbox, info in processes
        if info.type == "supervisor" and params.paused in {None, info.paused}
    ]
    shown, after, total = page(found, params, key=_place)
    return SupervisorList(supervisors=shown, total=total, next=after, **survey)


def _place(row: ProcessRow) -> str:
    path = "/".join((row.details.path if row.details else None) or ())
    return f"{row.sandbox} {path[:80]} {row.pid}"[:200]


class Tree(Result):
    """A supervision tree."""

    id: str
    total: int = Field(description="Number of processes, including those that are not running.")
    root: TreeNode


@operation("GET", f"{SANDBOX}/tree", access="read", timeout=30.0, errors=PROCESS_ERRORS)
async def get_supervision_tree(cluster: AwaitedCluster, params: OneSandbox) -> Tree:
    """Return the supervision tree of a sandbox."""
    root = TreeNode.of(await cluster.sandbox(params.id).tree())
    return Tree(id=params.id, total=sum(1 for _ in root.walk()), root=root)


class SupervisorResult(Result):
    """One supervisor."""

    supervisor: ProcessRow


async def info_of(cluster: AwaitedCluster, params: OneSupervisor) -> ProcessInfo:
    """Return a supervisor; raise `Unsupported` for other processes."""
    info: ProcessInfo = await cluster.sandbox(params.id).process(params.supervisor)
    if info.type != "supervisor":
        raise Unsupported(
            f"{params.supervisor!r} is a {info.behaviour}, not a supervisor: it has no children. "
            "list_supervisors lists all supervisors."
        )
    return info


async def _row(cluster: AwaitedCluster, params: OneSupervisor) -> SupervisorResult:
    info = await info_of(cluster, params)
    return SupervisorResult(
        supervisor=ProcessRow.of(await cluster.sandbox(params.id).info(), info, details=True)
    )


@operation("GET", SUPERVISOR, access="read", timeout=30.0, errors=SUPERVISOR_ERRORS)
async def get_supervisor(cluster: AwaitedCluster, params: OneSupervisor) -> SupervisorResult:
    """Return one supervisor: its strategy, its restart intensity, and whether it is paused."""
    return await _row(cluster, params)


class ChildRow(Result):
    """One child."""

    id: str
    pid: str | None = Field(description="Null while the child is not running.")
    type: Literal["worker", "supervisor"]
    status: str

    @classmethod
    def of(cls, info: ChildInfo) -> ChildRow:
        """Return the row of a child."""
        return cls(id=str(info.id), pid=info.pid, type=info.type, status=info.status)


class Counts(Result):
    """Child counts."""

    specs: int = Field(description="Number of children, including those that are not running.")
    active: int = Field(description="Number of running children.")
    supervisors: int
    workers: int


@operation("GET", f"{SUPERVISOR}/counts", access="read", timeout=30.0, errors=SUPERVISOR_ERRORS)
async def count_children(cluster: AwaitedCluster, params: OneSupervisor) -> Counts:
    """Count the children of a supervisor."""
    counts = await cluster.sandbox(params.id).count_children(params.supervisor)
    return Counts(**counts._asdict())


# -- Options ----------------------------------------------------------------------------------------


class Options(OneSupervisor):
    """New options of a supervisor; omitted ones stay unchanged."""

    strategy: Strategy | None = Field(None, description="Which siblings are restarted together with a child.")
    max_restarts: int | None = Field(None, ge=0, le=10_000)
    max_seconds: Annotated[float | None, DURATION] = Field(None, ge=0.1, le=31_536_000)


class Changed(Result):
    """A supervisor before and after the change."""

    before: ProcessRow
    after: ProcessRow


@operation(
    "PATCH",
    SUPERVISOR,
    access="operate",
    timeout=30.0,
    idempotent=True,
    # A dynamic supervisor supports only one strategy.
    errors={**dict.fromkeys(SUPERVISOR_ERRORS), InvalidSpec: 409},
)
async def change_supervisor(cluster: AwaitedCluster, params: Options) -> Changed:
    """Change the strategy or the restart intensity of a running supervisor, from its next decision on.

    Checkpoints include the change, so it survives a sandbox restart, a migration and a failover. If the supervisor is
    restarted by its own supervisor, it reverts to the options in its spec; after a reload, it uses the options of the
    new version. Earlier restarts still count.
    """
    before = await _row(cluster, params)
    await cluster.sandbox(params.id).change_supervisor(
        params.supervisor, params.strategy, params.max_restarts, params.max_seconds
    )
    return Changed(before=before.supervisor, after=(await _row(cluster, params)).supervisor)


@operation("PUT", f"{SUPERVISOR}/pause", access="operate", timeout=30.0, errors=SUPERVISOR_ERRORS)
async def pause_supervision(cluster: AwaitedCluster, params: OneSupervisor) -> SupervisorResult:
    """Pause a supervisor: children that exit are not restarted until it is resumed.

    It still serves requests and can be stopped. The pause is not checkpointed: after a restart, a migration or a
    failover, the supervisor is no longer paused and starts all its children.
    """
    await cluster.sandbox(params.id).pause_supervision(params.supervisor)
    return await _row(cluster, params)


class Resumed(Result):
    """A supervisor that was resumed."""

    decides_on: list[str] = Field(description="Children that exited during the pause, in start order.")
    children: list[ChildRow] | None = Field(
        description="Its children afterwards; null if it has given up, or has not finished yet."
    )


@operation("DELETE", f"{SUPERVISOR}/pause", access="operate", timeout=60.0, errors=SUPERVISOR_ERRORS)
async def resume_supervision(cluster: AwaitedCluster, params: OneSupervisor) -> Resumed:
    """Resume a paused supervisor; it first handles the children that exited during the pause.

    Each is restarted according to its restart type and the strategy, and counts toward the restart intensity now.
    """
    pid = (await info_of(cluster, params)).pid
    ended = await cluster.sandbox(params.id).resume_supervision(params.supervisor)
    return Resumed(decides_on=[str(id) for id in ended], children=await children_of(cluster, params.id, pid))


async def children_of(cluster: AwaitedCluster, id: str, supervisor: str | None) -> list[ChildRow] | None:
    """Return the children after the supervisor has handled all exits; None if it has ended, or is suspended."""
    try:
        return [ChildRow.of(child) for child in await cluster.sandbox(id).which_children(supervisor)]
    except NoProcess, ProcessDied, CallTimeout:
        return None
