"""The cluster as a whole: status, topology, registry, placement and events."""

import asyncio
import hashlib
from typing import Annotated, Any

from pydantic import WithJsonSchema

from superlearner.arsenal.access import caller_access, visible_to
from superlearner.arsenal.json_output import event_json
from superlearner.arsenal.operation import AwaitedCluster, Field, Params, Result, operation
from superlearner.arsenal.operations.batches import ItemFailure, each
from superlearner.arsenal.operations.nodes import known_node
from superlearner.arsenal.operations.sandboxes import NAME, Labels, ResourceParams
from superlearner.arsenal.results.listing import MAX_ITEMS, NODE_TIMEOUT, Next, Page, page
from superlearner.core.event_kinds import KINDS
from superlearner.core.history import Event
from superlearner.core.info import (
    ClusterStatus,
    LeaseInfo,
    Migration,
    NodeStatus,
    Partition,
    PlacementRow,
    ProcessInfo,
    SandboxInfo,
    SandboxStatus,
)
from superlearner.core.link_faults import CLIENT, SCHEDULER
from superlearner.core.scheduling.quorum import needed
from superlearner.core.spec import PlacementStrategy, Resources
from superlearner.errors import InvalidSpec, NoConnection, UnknownNode

#: Faults that block a link completely.
CUTS = frozenset({"cut", "partition", "flap"})


class NoParams(Params):
    """No parameters."""


# -- Status -----------------------------------------------------------------------------------------


class Status(Result):
    """The status of the cluster."""

    cluster: ClusterStatus


@operation("GET", "/distributed/cluster/status", access="read", timeout=30.0)
async def cluster_status(cluster: AwaitedCluster, params: NoParams) -> Status:
    """Return the status of the cluster."""
    return Status(cluster=visible_to(caller_access.get(), await cluster.status()))


class Quorum(Result):
    """Whether enough nodes are reachable for safe decisions."""

    quorum: bool
    reachable: int = Field(description="Number of reachable nodes.")
    known: int = Field(description="Number of nodes in the cluster, including those that are down.")
    needed: int = Field(description="Number of nodes required for a quorum: more than half.")
    partition: Partition = Field(description="The policy that applies without a quorum.")
    lease: float | None = Field(
        description="Seconds without a heartbeat after which a node's sandboxes fail over."
    )
    unreachable: list[str] = Field(description="Nodes that are down or do not respond.")


@operation("GET", "/distributed/cluster/quorum", access="read", timeout=30.0)
async def cluster_quorum(cluster: AwaitedCluster, params: NoParams) -> Quorum:
    """Report whether more than half of the known nodes are reachable.

    Without a quorum, sandboxes are not created, migrated or replaced, unless the cluster was configured for
    ``availability``.
    """
    status: ClusterStatus = await cluster.status()
    nodes = await cluster.nodes()
    return Quorum(
        quorum=status.quorum,
        reachable=status.reachable_nodes,
        known=status.total_nodes,
        needed=needed(status.total_nodes),
        partition=status.partition,
        lease=status.lease,
        unreachable=[node.name for node in nodes if not node.reachable],
    )


class Place(Result):
    """An endpoint of the cluster's links."""

    name: str
    address: str
    status: NodeStatus
    labels: dict[str, str]
    sandboxes: list[str]


class Copies(Result):
    """Sandboxes on one node whose newest checkpoint is replicated to another node, to survive the first's loss."""

    source: str
    target: str
    sandboxes: list[str]


class Cut(Result):
    """A link that is cut by a fault, in one direction."""

    source: str
    target: str
    fault: str = Field(description="The id of the fault.")


class Topology(Result):
    """The parts of the cluster and their links."""

    scheduler: str = Field(description="The scheduler's address; every node is connected to it.")
    nodes: list[Place]
    copies: list[Copies]
    cuts: list[Cut]
    ends: list[str] = Field(description="The names of all endpoints, for use in link faults.")


@operation("GET", "/distributed/cluster/topology", access="read", timeout=30.0)
async def cluster_topology(cluster: AwaitedCluster, params: NoParams) -> Topology:
    """Return the nodes with their sandboxes, the replicas they hold for each other, and the links that are cut."""
    status, nodes, boxes, faults = await asyncio.gather(
        cluster.status(), cluster.nodes(), cluster.sandboxes(), cluster.chaos.faults()
    )
    copies: dict[tuple[str, str], list[str]] = {}
    for box in boxes:
        holders = box.checkpoint.nodes if box.checkpoint is not None else ()
        for holder in sorted(set(holders) - {box.node}):
            if box.node is not None:
                copies.setdefault((box.node, holder), []).append(box.id)
    return Topology(
        scheduler=status.address,
        nodes=[Place.model_validate(node, from_attributes=True) for node in nodes],
        copies=[
            Copies(source=source, target=target, sandboxes=ids)
            for (source, target), ids in sorted(copies.items())
        ],
        cuts=[
            Cut(source=source, target=target, fault=fault.id)
            for fault in faults
            if fault.kind in CUTS
            for source, target in fault.detail["links"]
        ],
        ends=[*(node.name for node in nodes), SCHEDULER, CLIENT],
    )


# -- Trees --------------------------------------------------------------------------------------------


class TreeQuery(Page):
    """Filters for supervision trees."""

    node: str | None = Field(None, max_length=63, description="Only sandboxes on this node.")


class Tree(Result):
    """The supervision tree of one sandbox."""

    id: str
    node: str
    epoch: int
    tree: ProcessInfo


class Trees(Result):
    """Supervision trees by sandbox, and the sandboxes that did not respond."""

    trees: list[Tree]
    failed: list[ItemFailure]
    not_running: list[str] = Field(description="Sandboxes on this page that currently have no processes.")
    total: int = Field(description="Number of sandboxes on all pages.")
    next: Next


@operation("GET", "/distributed/cluster/trees", access="read", timeout=30.0, errors=[UnknownNode])
async def cluster_trees(cluster: AwaitedCluster, params: TreeQuery) -> Trees:
    """Return the supervision trees of the sandboxes on all nodes, queried concurrently.

    Sandboxes that do not respond within 3 s are listed under ``failed``.
    """
    await known_node(cluster, params.node)
    shown, after, total = page(await cluster.sandboxes(params.node), params, key=lambda info: info.id)

    async def get_tree(info: SandboxInfo) -> Tree:
        try:
            async with asyncio.timeout(NODE_TIMEOUT):
                tree = await cluster.sandbox(info.id).tree()
        except TimeoutError:
            raise NoConnection(info.id, f"it did not respond within {NODE_TIMEOUT:g} s") from None
        return Tree(
            id=info.id, node=str(info.node), epoch=info.epoch, tree=visible_to(caller_access.get(), tree)
        )

    running = [info for info in shown if info.status == "running"]
    trees, failed = await each(running, lambda info: info.id, get_tree, "cluster_trees")
    return Trees(
        trees=trees,
        failed=failed,
        not_running=[info.id for info in shown if info.status != "running"],
        total=total,
        next=after,
    )


# -- The registry -------------------------------------------------------------------------------------


class RegistryQuery(Page):
    """Filters for registry entries."""

    node: str | None = Field(None, max_length=63, description="Only sandboxes on this node.")
    status: SandboxStatus | None = Field(None, description="Only sandboxes with this status.")


class Entry(Result):
    """The registry's entry for one sandbox."""

    id: str
    node: str | None
    epoch: int = Field(description="Increases with every migration and failover.")
    pid: int | None
    status: SandboxStatus
    group: str | None
    lease: LeaseInfo | None


class RegistryPage(Result):
    """The entries of the registry, sorted by id."""

    entries: list[Entry]
    total: int
    next: Next


@operation("GET", "/distributed/registry", access="read", timeout=30.0, errors=[UnknownNode])
async def list_registry(cluster: AwaitedCluster, params: RegistryQuery) -> RegistryPage:
    """List the entries of the registry: id, node, epoch, status and lease of each sandbox."""
    await known_node(cluster, params.node)
    shown, after, total = page(
        await cluster.sandboxes(params.node, params.status), params, key=lambda info: info.id
    )
    entries = [Entry.model_validate(info, from_attributes=True) for info in shown]
    return RegistryPage(entries=entries, total=total, next=after)


class Name(Params):
    """A name."""

    target: str = Field(
        min_length=1, max_length=200, description='"sandbox", or "sandbox/process" by its registered name.'
    )


class Where(Result):
    """The location of a name."""

    target: str
    found: bool
    node: str | None
    epoch: int | None
    pid: str | None = Field(description="The pid of the process, or the OS pid of the sandbox.")


@operation("GET", "/distributed/registry/{target}", access="read", timeout=30.0, errors=[InvalidSpec])
async def whereis(cluster: AwaitedCluster, params: Name) -> Where:
    """Return the location of a sandbox, or of a named process in it; ``found`` is false if there is none."""
    location = await cluster.whereis(params.target)
    if location is None:
        return Where(target=params.target, found=False, node=None, epoch=None, pid=None)
    pid = None if location.pid is None else str(location.pid)
    return Where(target=params.target, found=True, node=location.node, epoch=location.epoch, pid=pid)


# -- Placement ----------------------------------------------------------------------------------------


class PlacementQuestion(Params):
    """A hypothetical sandbox."""

    node: str = Field("auto", max_length=63, pattern=NAME, description='"auto", or the name of a node.')
    placement: PlacementStrategy = "least_loaded"
    resources: ResourceParams = Field(default_factory=ResourceParams)
    labels: Labels = Field(default_factory=dict)
    node_selector: Labels = Field(default_factory=dict)
    anti_affinity: Labels = Field(default_factory=dict)


class PlacementTable(Result):
    """The score of each node, best first."""

    rows: list[PlacementRow]
    chosen: str | None = Field(description="The chosen node; null if no node is suitable.")


@operation(
    "POST",
    "/distributed/cluster/placement",
    access="read",
    timeout=30.0,
    idempotent=True,
    errors=[InvalidSpec],
)
async def explain_placement(cluster: AwaitedCluster, params: PlacementQuestion) -> PlacementTable:
    """Explain where a sandbox would be placed now, and why not on the other nodes; nothing is created."""
    options: dict[str, Any] = params.model_dump(exclude={"resources"})
    rows = await cluster.explain_placement(Resources(**params.resources.model_dump()), **options)
    return PlacementTable(rows=rows, chosen=next((row.node for row in rows if row.chosen), None))


class Move(Result):
    """One planned migration."""

    sandbox: str
    source: str
    target: str
    reason: str


class Plan(Result):
    """The planned migrations, in order."""

    plan: str = Field(description="Identifies these migrations; pass it to `rebalance`.")
    moves: list[Move]


@operation("GET", "/distributed/cluster/rebalance", access="read", timeout=30.0)
async def plan_rebalance(cluster: AwaitedCluster, params: NoParams) -> Plan:
    """Return the migrations that would balance the load of the nodes, without executing them."""
    moves = [Move.model_validate(one, from_attributes=True) for one in await cluster.rebalance(dry_run=True)]
    text = "\n".join(f"{move.sandbox} {move.source} {move.target}" for move in moves)
    return Plan(plan=hashlib.sha256(text.encode()).hexdigest()[:12], moves=moves)


class SeenPlan(Params):
    """A plan returned by `plan_rebalance`."""

    plan: str = Field(max_length=20, description="The `plan` field returned by `plan_rebalance`.")


class Rebalanced(Result):
    """The migrations, and the failures."""

    moved: list[Migration]
    failed: list[ItemFailure]


@operation(
    "POST", "/distributed/cluster/rebalance", access="operate", timeout=600.0, errors={InvalidSpec: 409}
)
async def rebalance(cluster: AwaitedCluster, params: SeenPlan) -> Rebalanced:
    """Execute the migrations of a plan one by one; refused if the plan is outdated."""
    planned = await plan_rebalance.execute(cluster, NoParams())
    if planned.plan != params.plan:
        raise InvalidSpec(
            f"The plan {params.plan!r} is outdated; nothing was moved. Call plan_rebalance again."
        )
    moved, failed = await each(
        planned.moves,
        lambda move: move.sandbox,
        lambda move: cluster.migrate_sandbox(move.sandbox, node=move.target),
        "rebalance",
        concurrency=1,
    )
    return Rebalanced(moved=moved, failed=failed)


# -- Events ---------------------------------------------------------------------------------------------


#: The document lists the kinds; the cluster refuses a wrong one, and suggests the nearest.
EventKind = Annotated[str, WithJsonSchema({"type": "string", "enum": sorted(KINDS)})]


class EventQuery(Params):
    """Filters for events."""

    since: int = Field(
        0, ge=0, description="Only events after this sequence number: `last` of the previous response."
    )
    kind: EventKind | None = Field(None, description='One kind, such as "node_lost".')
    sandbox: str | None = Field(None, max_length=63, description="Only events of this sandbox.")
    node: str | None = Field(None, max_length=63, description="Only events of this node.")
    limit: int = Field(
        100, ge=1, le=MAX_ITEMS, description="Maximum number of events; the oldest are returned."
    )


class EventPage(Result):
    """Events, oldest first."""

    events: list[Event]
    last: int = Field(description="Pass it as `since` to get the next events.")
    more: bool = Field(description="Whether more events are available.")
    forgotten: bool = Field(description="Whether events after `since` were already dropped from memory.")


@operation("GET", "/distributed/events", access="read", timeout=30.0, errors=[UnknownNode])
async def list_events(cluster: AwaitedCluster, params: EventQuery) -> EventPage:
    """List events from the cluster's event log, oldest first.

    For live events, use ``events/stream``.
    """
    only = params.model_dump(exclude={"since", "limit"})
    found, oldest = await asyncio.gather(
        cluster.events(params.since, **only, limit=params.limit + 1), cluster.events(limit=1)
    )
    shown = visible_to(caller_access.get(), found[: params.limit])
    return EventPage(
        events=[Event(**event_json(event)) for event in shown],
        last=shown[-1].seq if shown else params.since,
        more=len(found) > len(shown),
        forgotten=bool(oldest) and oldest[0].seq > params.since + 1,
    )
