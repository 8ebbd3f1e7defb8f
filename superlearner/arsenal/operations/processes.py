"""Processes: list, inspect, suspend and terminate them, on any node."""

import time
from typing import Annotated, Any, Literal

from superlearner.arsenal.json_output import plain_text
from superlearner.arsenal.operation import DURATION, AwaitedCluster, Field, Params, Result, operation
from superlearner.arsenal.operations.nodes import find
from superlearner.arsenal.results.fanout import Surveyed, survey_processes
from superlearner.arsenal.results.listing import Page, Total, page
from superlearner.arsenal.results.process_rows import (
    PROCESS,
    PROCESS_ERRORS,
    OneProcess,
    ProcessRow,
    details_of,
    fields_of,
)
from superlearner.core.info import SandboxInfo
from superlearner.errors import (
    CallTimeout,
    InvalidSpec,
    NoConnection,
    NodeNotAvailable,
    NoProcess,
    NoSandbox,
    NotEnded,
    ProcessNotFound,
    SandboxFailed,
    StaleEpoch,
    UnknownNode,
    Unsupported,
)
from superlearner.otp.lowlevel import Pid

# -- Inspection -------------------------------------------------------------------------------------


class ProcessQuery(Page):
    """Filters for processes."""

    node: str | None = Field(None, max_length=63, description="Only processes on this node.")
    sandbox: str | None = Field(None, max_length=63, description="Only processes in this sandbox.")
    type: Literal["worker", "supervisor", "task"] | None = Field(
        None, description="Only processes of this type."
    )
    sort: Literal["pid", "mailbox", "messages", "restarts"] = Field(
        "pid", description="Sort by sandbox and pid, or by this counter in descending order."
    )
    details: bool = Field(False, description="Whether to include paths, links, monitors and children.")


class ProcessList(Surveyed):
    """The processes of the sandboxes that have responded."""

    processes: list[ProcessRow]
    total: Total
    next: str | None = Field(
        description="The cursor of the next page; null on the last one. If the order changes between two pages, "
        "a process may be listed twice or be missing."
    )


@operation("GET", "/distributed/processes", access="read", timeout=30.0, errors=[UnknownNode, NoSandbox])
async def list_processes(cluster: AwaitedCluster, params: ProcessQuery) -> ProcessList:
    """List the processes in all sandboxes of all nodes.

    All nodes and sandboxes are queried concurrently. Those that do not respond within 3 s are listed as failures.
    """
    processes, survey = await survey_processes(cluster, params.node, params.sandbox)
    found = [
        ProcessRow.of(box, info, details=params.details)
        for box, info in processes
        if params.type in {None, info.type}
    ]
    shown, after, total = page(found, params, key=lambda row: _order(row, params.sort))
    return ProcessList(processes=shown, total=total, next=after, **survey)


def _order(row: ProcessRow, sort: str) -> str:
    serial = 0 if row.pid is None else Pid(row.pid).serial
    place = f"{row.sandbox} {serial:012d}"
    if sort == "pid":
        return place
    # The keys are compared as strings, so the value is inverted and padded to put the largest first.
    inverted = 10**15 - getattr(row, sort)
    return f"{inverted:016d} {place}"


Key = Literal[
    "node",
    "sandbox",
    "epoch",
    "pid",
    "id",
    "name",
    "type",
    "status",
    "behaviour",
    "restarts",
    "mailbox",
    "messages",
    "strategy",
    "max_restarts",
    "max_seconds",
    "paused",
    "path",
    "current",
    "links",
    "monitors",
    "children",
]


class ProcessKeys(OneProcess):
    """A process, and the requested keys."""

    keys: list[Key] = Field(
        default_factory=list, max_length=50, description="The keys to return; empty: all."
    )


class ProcessFacts(Result):
    """The details of one process."""

    process: dict[str, Any] = Field(
        description="The requested keys, named as in the process list and its details."
    )


@operation("GET", PROCESS, access="read", timeout=30.0, errors=PROCESS_ERRORS)
async def get_process(cluster: AwaitedCluster, params: ProcessKeys) -> ProcessFacts:
    """Return the details of one process, given its name or pid."""
    sandbox = cluster.sandbox(params.id)
    info = await sandbox.process(params.process)
    known = fields_of(await sandbox.info(), info) | details_of(info).model_dump()
    return ProcessFacts(process={key: known[key] for key in params.keys or known})


# -- Termination ------------------------------------------------------------------------------------


class Termination(Params):
    """The process to terminate, and the reason."""

    node: str = Field(max_length=63, description="The node of its sandbox.")
    pid: str = Field(
        max_length=300, description="The pid, such as <alpha.shop.3>; the angle brackets are optional."
    )
    reason: str = Field(
        "kill",
        min_length=1,
        max_length=200,
        description='The exit reason. "kill" cannot be trapped, and others see it as "killed".',
    )
    timeout: Annotated[float, DURATION] = Field(
        5.0, ge=0.01, le=30, description="Seconds to wait for the process to exit."
    )


class Terminated(Result):
    """A terminated process."""

    terminated: bool
    pid: str
    node: str
    reason: str = Field(description="Its actual exit reason.")
    timestamp: float = Field(description="When the exit was detected, as Unix time in seconds.")


@operation(
    "DELETE",
    "/distributed/processes/{node}/{pid}",
    access="operate",
    timeout=45.0,
    dangerous=True,
    errors=[UnknownNode, NodeNotAvailable, ProcessNotFound, NotEnded, CallTimeout, NoConnection, StaleEpoch],
)
async def terminate_process(cluster: AwaitedCluster, params: Termination) -> Terminated:
    """Terminate one process; returns once it has exited. Its supervisor decides whether to restart it."""
    text = params.pid if params.pid.startswith("<") else f"<{params.pid}>"
    try:
        pid = Pid(text)
    except InvalidSpec:
        raise ProcessNotFound(params.pid, params.node) from None
    node = await find(cluster, params.node)
    if not node.reachable:
        raise NodeNotAvailable(node.name, f"it is {node.status}")
    try:
        where: SandboxInfo = await cluster.sandbox(pid.sandbox).info()
        if where.node != params.node:
            raise ProcessNotFound(text, params.node)
        reason = await cluster.sandbox(pid.sandbox).terminate(text, params.reason, params.timeout)
    except NoProcess, SandboxFailed:
        raise ProcessNotFound(text, params.node) from None
    return Terminated(
        terminated=True, pid=text, node=params.node, reason=plain_text(reason), timestamp=time.time()
    )


# -- Suspension -------------------------------------------------------------------------------------

_ERRORS = (*PROCESS_ERRORS, Unsupported)


class Held(Result):
    """Whether a process handles messages."""

    process: str
    pid: str
    suspended: bool
    mailbox: int = Field(description="Number of waiting messages.")


@operation("PUT", f"{PROCESS}/suspension", access="operate", timeout=30.0, errors=_ERRORS)
async def suspend_process(cluster: AwaitedCluster, params: OneProcess) -> Held:
    """Suspend a process: it handles no messages until it is resumed; they wait in its mailbox.

    The result contains its pid: if the process is restarted, the new one is not suspended.
    """
    await cluster.sandbox(params.id).suspend(params.process)
    return await _held(cluster, params)


@operation("DELETE", f"{PROCESS}/suspension", access="operate", timeout=30.0, errors=_ERRORS)
async def resume_process(cluster: AwaitedCluster, params: OneProcess) -> Held:
    """Resume a suspended process; idempotent."""
    await cluster.sandbox(params.id).resume(params.process)
    return await _held(cluster, params)


async def _held(cluster: AwaitedCluster, params: OneProcess) -> Held:
    info = await cluster.sandbox(params.id).process(params.process)
    return Held(
        process=params.process, pid=info.pid, suspended=info.status == "suspended", mailbox=info.mailbox
    )
