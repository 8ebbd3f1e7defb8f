"""Children of supervisors: list, add, stop, restart and delete them."""

from typing import Annotated, Any, Literal

from superlearner.arsenal.json_values import SPELLING, from_json_value
from superlearner.arsenal.operation import DURATION, AwaitedCluster, Field, Result, operation
from superlearner.arsenal.operations.supervisors import SUPERVISOR_ERRORS, ChildRow
from superlearner.arsenal.results.process_rows import SUPERVISOR, OneSupervisor
from superlearner.core.info import ChildInfo
from superlearner.core.supervision.restart import Restart
from superlearner.errors import (
    AlreadyPresent,
    AlreadyStarted,
    ChildNotFound,
    ChildRunning,
    InvalidSpec,
    MaxChildren,
    NameTaken,
    StartFailed,
)
from superlearner.otp.application import ChildByPath

_CHILD = SUPERVISOR + "/children/{child}"
_ERRORS = (*SUPERVISOR_ERRORS, ChildNotFound)
_STARTS = (*SUPERVISOR_ERRORS, InvalidSpec, StartFailed, AlreadyStarted, NameTaken)

_Shutdown = Annotated[float, Field(ge=0, le=60)] | Literal["brutal_kill", "infinity"]


class ChildList(Result):
    """The children of a supervisor, in start order."""

    id: str
    supervisor: str
    children: list[ChildRow]


@operation("GET", f"{SUPERVISOR}/children", access="read", timeout=30.0, errors=SUPERVISOR_ERRORS)
async def list_children(cluster: AwaitedCluster, params: OneSupervisor) -> ChildList:
    """List the children of a supervisor, including those that are not running."""
    found = await cluster.sandbox(params.id).which_children(params.supervisor)
    return ChildList(
        id=params.id, supervisor=params.supervisor, children=[ChildRow.of(child) for child in found]
    )


class OneChild(OneSupervisor):
    """One child of one supervisor."""

    child: str = Field(description="The child id.", min_length=1, max_length=300)


class ChildResult(Result):
    """One child."""

    id: str
    supervisor: str
    child: str
    row: ChildRow


async def _found(cluster: AwaitedCluster, params: OneChild) -> ChildInfo:
    """Return a child by its id as text; the ids in a partition supervisor are numbers."""
    children: list[ChildInfo] = await cluster.sandbox(params.id).which_children(params.supervisor)
    for child in children:
        if str(child.id) == params.child:
            return child
    raise ChildNotFound(params.child)


async def _row(cluster: AwaitedCluster, params: OneChild) -> ChildResult:
    row = ChildRow.of(await _found(cluster, params))
    return ChildResult(id=params.id, supervisor=params.supervisor, child=row.id, row=row)


@operation("GET", _CHILD, access="read", timeout=30.0, errors=_ERRORS)
async def get_child(cluster: AwaitedCluster, params: OneChild) -> ChildResult:
    """Return one child of a supervisor."""
    return await _row(cluster, params)


class NewChild(OneSupervisor):
    """A child to start, identified by import path, because requests never contain code."""

    start: str = Field(
        max_length=500,
        pattern=r"^[A-Za-z_][\w.]*:[A-Za-z_][\w.]*$",
        description='The import path in the sandbox, such as "package.module:name": a GenServer or '
        "Supervisor class, or a child or supervisor spec.",
    )
    arguments: list[Any] = Field(
        default_factory=list,
        max_length=100,
        description=f"Positional arguments for the init of a class. {SPELLING}",
    )
    child: str | None = Field(
        None, min_length=1, max_length=200, description="The child id; null: the spec's id or the class name."
    )
    name: str | None = Field(
        None, min_length=1, max_length=200, description="The name to register the child under."
    )
    restart: Restart | None = Field(
        None, description='The restart type; null: as in the spec, or "permanent".'
    )
    shutdown: Annotated[_Shutdown | None, DURATION] = Field(
        None, description="Seconds allowed for a graceful shutdown; null: as in the spec, or OTP's default."
    )
    significant: bool | None = Field(None, description="Null: as in the spec, or false.")
    recover: bool | None = Field(
        None, description="Whether its crash restarts the sandbox from its checkpoint; null: as in the spec."
    )


class StartedChild(Result):
    """A child that was started."""

    id: str
    supervisor: str
    child: str = Field(description="The child id, which a dynamic supervisor may have changed.")
    pid: str | None = Field(description="Null if its init returned Ignore.")


@operation(
    "POST",
    f"{SUPERVISOR}/children",
    access="operate",
    timeout=90.0,
    # Valid as a request, but the import path may not exist on the node, or the child may not suit the supervisor.
    errors={**dict.fromkeys([*_STARTS, AlreadyPresent, MaxChildren]), InvalidSpec: 409},
    creates=_CHILD,
)
async def start_child(cluster: AwaitedCluster, params: NewChild) -> StartedChild:
    """Add a child to a running supervisor and start it; returns once it is running.

    Checkpoints include the child, so it survives a sandbox restart, a migration and a failover. The child is lost if
    the supervisor is restarted by its own supervisor.
    """
    sandbox = cluster.sandbox(params.id)
    options = {
        name: value
        for name in ("name", "restart", "shutdown", "significant", "recover")
        if (value := getattr(params, name)) is not None
    }
    if params.child is not None:
        options["id"] = params.child
    arguments = tuple(from_json_value(argument) for argument in params.arguments)
    pid = await sandbox.start_child(params.supervisor, ChildByPath(params.start, arguments, options))
    children = await sandbox.which_children(params.supervisor) if pid is not None else []
    named = params.child or params.start.rpartition(":")[2].rpartition(".")[2]
    id = next((str(child.id) for child in children if child.pid == pid), named)
    return StartedChild(
        id=params.id, supervisor=params.supervisor, child=id, pid=None if pid is None else str(pid)
    )


@operation("POST", f"{_CHILD}/terminations", access="operate", timeout=90.0, dangerous=True, errors=_ERRORS)
async def terminate_child(cluster: AwaitedCluster, params: OneChild) -> ChildResult:
    """Stop a child according to its shutdown option, without restarting it; returns once it has exited.

    Its spec is kept for `restart_child`, unless the child is temporary or the supervisor is dynamic.
    """
    found = await _found(cluster, params)
    await cluster.sandbox(params.id).terminate_child(params.supervisor, found.id)
    try:
        return await _row(cluster, params)
    except ChildNotFound:
        gone = ChildRow(id=params.child, pid=None, type=found.type, status="exited")
        return ChildResult(id=params.id, supervisor=params.supervisor, child=params.child, row=gone)


@operation(
    "POST",
    f"{_CHILD}/restarts",
    access="operate",
    timeout=90.0,
    errors=[*_STARTS, ChildNotFound, ChildRunning],
)
async def restart_child(cluster: AwaitedCluster, params: OneChild) -> ChildResult:
    """Start a child that was terminated, or that exited and was not restarted; returns once it is running."""
    found = await _found(cluster, params)
    await cluster.sandbox(params.id).restart_child(params.supervisor, found.id)
    return await _row(cluster, params)


@operation("DELETE", _CHILD, access="operate", timeout=30.0, dangerous=True, errors=[*_ERRORS, ChildRunning])
async def delete_child(cluster: AwaitedCluster, params: OneChild) -> None:
    """Delete the spec of a child that is not running."""
    found = await _found(cluster, params)
    await cluster.sandbox(params.id).delete_child(params.supervisor, found.id)
