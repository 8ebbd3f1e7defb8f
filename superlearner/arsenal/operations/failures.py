"""Failures under supervisors: restart history, failure rates, and simulated failures."""

import time
from typing import Annotated, Literal

from superlearner.arsenal.access import caller_access, visible_to
from superlearner.arsenal.json_output import plain_text
from superlearner.arsenal.operation import DURATION, AwaitedCluster, Field, Result, operation
from superlearner.arsenal.operations.supervisors import SUPERVISOR_ERRORS, ChildRow, children_of, info_of
from superlearner.arsenal.results.process_rows import SUPERVISOR, OneSupervisor
from superlearner.arsenal.results.restart_history import Failures, RestartRow, failures, restarts
from superlearner.core.info import ProcessInfo
from superlearner.errors import ChildNotFound, NoProcess, NotEnded

# -- History ----------------------------------------------------------------------------------------


class HistoryQuery(OneSupervisor):
    """Filters for restarts."""

    since: int = Field(
        0, ge=0, le=2**53, description="Only restarts after this event: `seq` of the last known one."
    )
    limit: int = Field(100, ge=1, le=1000, description="Maximum number of restarts; the newest are returned.")


class History(Result):
    """A supervisor's restarts that are still in the cluster's event log, oldest first."""

    id: str
    supervisor: str
    restarts: list[RestartRow]
    total: int = Field(description="Total number, including those omitted by the limit.")


@operation("GET", f"{SUPERVISOR}/restarts", access="read", timeout=30.0, errors=SUPERVISOR_ERRORS)
async def list_restarts(cluster: AwaitedCluster, params: HistoryQuery) -> History:
    """List the restarts decided by a supervisor, with their reasons and results.

    The supervisor is identified by its path in the tree, so restarts before its own restart or a migration are
    included.
    """
    info = await info_of(cluster, params)
    events = visible_to(caller_access.get(), await cluster.events(sandbox=params.id))
    found = restarts(events, info.path or ())
    found = [row for row in found if row.seq > params.since]
    return History(
        id=params.id, supervisor=params.supervisor, restarts=found[-params.limit :], total=len(found)
    )


class Window(OneSupervisor):
    """The period to examine."""

    window: Annotated[float, DURATION] = Field(
        60.0, ge=0.1, le=86_400, description="Length of the period in seconds, ending now."
    )


class FailureRate(Failures):
    """How often a supervisor's children have failed, according to the cluster's event log."""

    id: str
    supervisor: str
    window: float
    max_restarts: int
    max_seconds: float
    spent: int = Field(
        description="Restarts in the last max_seconds; above max_restarts the supervisor gives up."
    )


@operation("GET", f"{SUPERVISOR}/failures", access="read", timeout=30.0, errors=SUPERVISOR_ERRORS)
async def get_failure_rate(cluster: AwaitedCluster, params: Window) -> FailureRate:
    """Count the failures of a supervisor's children, and the restarts that count toward its restart intensity."""
    info = await info_of(cluster, params)
    events = visible_to(caller_access.get(), await cluster.events(sandbox=params.id))
    now = time.time()
    place = info.path or ()
    found = failures(events, place, now - params.window, now)
    spent = failures(events, place, now - (info.max_seconds or 0.0), now).restarts
    return FailureRate(
        **found.model_dump(),
        id=params.id,
        supervisor=params.supervisor,
        window=params.window,
        max_restarts=info.max_restarts,
        max_seconds=info.max_seconds,
        spent=spent,
    )


# -- Simulated failures -----------------------------------------------------------------------------


class Failing(OneSupervisor):
    """The process to crash."""

    child: str | None = Field(
        None, max_length=300, description="The id of the child to crash; null: the supervisor itself."
    )
    reason: str = Field("crash", min_length=1, max_length=200, description="The exit reason.")
    timeout: Annotated[float, DURATION] = Field(
        5.0, ge=0.01, le=30, description="Seconds to wait for the process to exit."
    )


class Failed(Result):
    """The process that failed, and the result."""

    target: Literal["child", "supervisor"]
    failed: str = Field(description="The id of the failed process.")
    pid: str
    reason: str = Field(description="Its exit reason.")
    timestamp: float = Field(description="When the exit was detected, as Unix time in seconds.")
    children: list[ChildRow] | None = Field(
        description="The children of its supervisor afterwards; null if the supervisor has also exited or is "
        "suspended, or if the root failed, which restarts the whole sandbox."
    )


@operation(
    "POST",
    f"{SUPERVISOR}/failures",
    access="operate",
    timeout=60.0,
    dangerous=True,
    errors=[*SUPERVISOR_ERRORS, ChildNotFound, NotEnded],
)
async def simulate_failure(cluster: AwaitedCluster, params: Failing) -> Failed:
    """Crash a child, or the supervisor itself, as if its own code had raised the reason.

    The process really exits: its state is lost, links and monitors are notified, and its supervisor reacts.
    Returns once that is complete.
    """
    sandbox = cluster.sandbox(params.id)
    info = await info_of(cluster, params)
    if params.child is None:
        victim = info
        decides = await _above(cluster, params.id, info)
    else:
        found = next((child for child in info.children if child.id == params.child), None)
        if found is None:
            raise ChildNotFound(params.child)
        if found.pid is None:
            raise NoProcess(params.child)
        victim = found
        decides = info.pid
    reason = await sandbox.crash(victim.pid, params.reason, params.timeout)
    ended = time.time()
    return Failed(
        target="supervisor" if params.child is None else "child",
        failed=victim.id,
        pid=victim.pid,
        reason=plain_text(reason),
        timestamp=ended,
        children=None if decides is None else await children_of(cluster, params.id, decides),
    )


async def _above(cluster: AwaitedCluster, id: str, info: ProcessInfo) -> str | None:
    """Return the pid of a supervisor's own supervisor; None for the root."""
    if not info.path:
        return None
    processes: list[ProcessInfo] = await cluster.sandbox(id).processes()
    return next((one.pid for one in processes if one.path == info.path[:-1]), None)
