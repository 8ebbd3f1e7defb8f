"""Queries many sandboxes at the same time, and lists the nodes and sandboxes that did not respond."""

import asyncio
from collections import defaultdict
from typing import Any

from superlearner.arsenal.error_responses import known_error, to_failure
from superlearner.arsenal.operation import AwaitedCluster, Field, Result
from superlearner.arsenal.results.listing import NODE_TIMEOUT, NodeFailure, node_summary
from superlearner.core.info import NodeSurvey, ProcessInfo, SandboxInfo
from superlearner.errors import CallTimeout, NoSandbox

#: Maximum number of concurrent requests to the sandboxes of one node.
MAX_CONCURRENT = 64
#: Sandboxes with these statuses have no processes, so they are not asked.
_WITHOUT = frozenset({"failed", "stopped", "lost"})


class SandboxFailure(Result):
    """A sandbox that did not respond; its processes are missing from the list."""

    sandbox: str
    node: str | None
    code: str = Field(description="A stable name for programs.")
    message: str = Field(description="Why.")


class Surveyed(Result):
    """Which nodes and sandboxes were queried, and which did not respond."""

    nodes_queried: list[str]
    nodes_successful: list[str]
    nodes_failed: list[str]
    failures: list[NodeFailure] = Field(description="The reason for each failed node.")
    sandbox_failures: list[SandboxFailure] = Field(
        description="Sandboxes that did not respond; their processes are missing from the list."
    )


async def survey_processes(
    cluster: AwaitedCluster, node: str | None, sandbox: str | None
) -> tuple[list[tuple[SandboxInfo, ProcessInfo]], dict[str, Any]]:
    """Return the processes of all nodes, of one node or of one sandbox, and the fields of `Surveyed`.

    Raises `UnknownNode` or `NoSandbox` if there is no such node or sandbox.
    """
    infos = await cluster.sandboxes(node)
    if sandbox is not None:
        infos = [info for info in infos if info.id == sandbox]
        if not infos:
            await cluster.sandbox(sandbox).info()  # raises NoSandbox, unless it is on another node
    found: list[tuple[SandboxInfo, ProcessInfo]] = []
    failed: list[SandboxFailure] = []
    # One semaphore per node, so that an unresponsive node does not delay requests to others.
    gates = defaultdict[str | None, asyncio.Semaphore](lambda: asyncio.Semaphore(MAX_CONCURRENT))

    async def query(info: SandboxInfo) -> None:
        try:
            async with asyncio.timeout(NODE_TIMEOUT), gates[info.node]:
                found.extend((info, process) for process in await cluster.sandbox(info.id).processes())
        except NoSandbox:
            pass  # destroyed meanwhile
        except Exception as error:
            cause = CallTimeout(info.id, NODE_TIMEOUT) if isinstance(error, TimeoutError) else error
            why = to_failure(known_error(cause, "a list"))
            failed.append(SandboxFailure(sandbox=info.id, node=info.node, code=why.code, message=why.message))

    asked = [info for info in infos if info.status not in _WITHOUT and info.node is not None]
    survey, *_ = await asyncio.gather(cluster.survey(NODE_TIMEOUT), *map(query, asked))
    # The survey may omit nodes, such as the one for local sandboxes. They have responded if their sandboxes did.
    survey |= {info.node: NodeSurvey() for info, _ in found if info.node not in survey}
    return found, {**node_summary(survey, node), "sandbox_failures": failed}
