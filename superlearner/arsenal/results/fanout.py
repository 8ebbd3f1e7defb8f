"""Queries many sandboxes at the same time, and lists the nodes and sandboxes that did not respond."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Any

from superlearner.arsenal.error_responses import known_error, to_failure
from superlearner.arsenal.operation import AwaitedCluster, Field, Result
from superlearner.arsenal.results.listing import NODE_TIMEOUT, NodeFailure, node_summary
from superlearner.core.info import NodeSurvey, SandboxInfo
from superlearner.errors import CallTimeout, NoSandbox, StaleEpoch, UnknownNode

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


@dataclass
class Survey:
    """The results of a survey."""

    found: list[tuple[SandboxInfo, Any]] = field(default_factory=list)
    failed: list[SandboxFailure] = field(default_factory=list)
    nodes: dict[str, NodeSurvey] = field(default_factory=dict)

    def fields(self) -> dict[str, Any]:
        """Return the fields of `Surveyed`."""
        return {**node_summary(self.nodes), "sandbox_failures": self.failed}


async def survey_sandboxes(
    cluster: AwaitedCluster,
    ask: Callable[[Any], Awaitable[Any]],
    *,
    node: str | None = None,
    sandbox: str | None = None,
) -> Survey:
    """Query the sandboxes of all nodes, of one node, or a single one; also check whether each node responds.

    Raises
    ------
    UnknownNode, NoSandbox
        There is no such node or sandbox.
    """
    infos = await cluster.sandboxes(node)
    if sandbox is not None:
        infos = [info for info in infos if info.id == sandbox]
        if not infos:
            await cluster.sandbox(sandbox).info()  # raises NoSandbox, unless it is on another node
    looked = Survey()
    # One semaphore per node, so that an unresponsive node does not delay requests to others.
    gates = defaultdict[str | None, asyncio.Semaphore](lambda: asyncio.Semaphore(MAX_CONCURRENT))
    asked = [info for info in infos if info.status not in _WITHOUT and info.node is not None]
    survey, *_ = await asyncio.gather(
        cluster.survey(NODE_TIMEOUT),
        *(_ask_one(cluster, ask, info, gates[info.node], looked) for info in asked),
    )
    # The survey may omit nodes, such as the one for local sandboxes. They have responded if their sandboxes did.
    survey |= {info.node: NodeSurvey() for info, _ in looked.found if info.node not in survey}
    if node is not None and node not in survey:
        raise UnknownNode(node, tuple(survey))
    looked.nodes = {name: found for name, found in survey.items() if node in {None, name}}
    return looked


async def _ask_one(
    cluster: AwaitedCluster,
    ask: Callable[[Any], Awaitable[Any]],
    info: SandboxInfo,
    gate: asyncio.Semaphore,
    looked: Survey,
) -> None:
    error: Exception
    try:
        async with asyncio.timeout(NODE_TIMEOUT), gate:
            found = await ask(cluster.sandbox(info.id))
    except NoSandbox:
        return  # destroyed meanwhile
    except (TimeoutError, StaleEpoch) as missed:
        error = missed if isinstance(missed, StaleEpoch) else CallTimeout(info.id, NODE_TIMEOUT)
    except Exception as other:  # reported for this sandbox
        error = known_error(other, "a list")
    else:
        looked.found.append((info, found))
        return
    failure = to_failure(error)
    looked.failed.append(
        SandboxFailure(sandbox=info.id, node=info.node, code=failure.code, message=failure.message)
    )
