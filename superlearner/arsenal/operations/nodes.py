"""Nodes: list, add, drain and remove them."""

from superlearner.arsenal.operation import AwaitedCluster, Field, Params, Result, operation
from superlearner.arsenal.operations.sandboxes import NAME, Labels
from superlearner.arsenal.results.listing import Next, Page, Total, page
from superlearner.arsenal.results.rows import NodeRow
from superlearner.core.info import Health, NodeInfo, NodeStatus
from superlearner.errors import DrainFailed, InvalidSpec, NoQuorum, StartFailed, UnknownNode, Unsupported


class OneNode(Params):
    """One node."""

    name: str = Field(description="The node's name.", min_length=1, max_length=63)


class NodeResult(Result):
    """One node."""

    node: NodeRow


class NodeQuery(Page):
    """Filters for nodes."""

    status: NodeStatus | None = Field(None, description="Only nodes with this status.")
    health: Health | None = Field(None, description="Only nodes with this health.")


class NodeList(Result):
    """Nodes, sorted by name, including those that are down."""

    nodes: list[NodeRow]
    total: Total
    next: Next


@operation("GET", "/distributed/nodes", access="read", timeout=30.0)
async def list_nodes(cluster: AwaitedCluster, params: NodeQuery) -> NodeList:
    """List the nodes, including those that are down."""
    wanted = [
        node
        for node in await cluster.nodes()
        if params.status in {None, node.status} and params.health in {None, node.health}
    ]
    shown, after, total = page(wanted, params, key=lambda node: node.name)
    return NodeList(nodes=[NodeRow.of(node) for node in shown], total=total, next=after)


@operation("GET", "/distributed/nodes/{name}", access="read", timeout=30.0, errors=[UnknownNode])
async def get_node(cluster: AwaitedCluster, params: OneNode) -> NodeResult:
    """Return one node."""
    return NodeResult(node=NodeRow.of(await find(cluster, params.name)))


async def find(cluster: AwaitedCluster, name: str) -> NodeInfo:
    """Return a node; raise `UnknownNode` if there is none."""
    nodes: dict[str, NodeInfo] = {node.name: node for node in await cluster.nodes()}
    if name not in nodes:
        raise UnknownNode(name, tuple(nodes))
    return nodes[name]


async def known_node(cluster: AwaitedCluster, name: str | None) -> None:
    """Raise `UnknownNode` if the node does not exist; None is valid."""
    if name is not None:
        await find(cluster, name)


class NewNode(OneNode):
    """A node to start."""

    name: str = Field(
        description="The node's name in the cluster.", min_length=1, max_length=63, pattern=NAME
    )
    labels: Labels = Field(
        default_factory=dict, description="Labels for the node_selector of sandboxes to match."
    )


class AddedNode(NodeResult):
    """A started node."""

    name: str


@operation(
    "POST",
    "/distributed/nodes",
    access="admin",
    timeout=120.0,
    creates="/distributed/nodes/{name}",
    # A valid name may be in use.
    errors={InvalidSpec: 409, StartFailed: None, Unsupported: None},
)
async def add_node(cluster: AwaitedCluster, params: NewNode) -> AddedNode:
    """Add a node to a local cluster; returns once it has joined.

    This is refused if another system, such as Kubernetes or a job queue, manages the nodes: add the node there
    instead.
    """
    info = await cluster.add_node(params.name, params.labels)
    return AddedNode(name=info.name, node=NodeRow.of(info))


class Drained(Result):
    """A drained node."""

    name: str
    moved: list[str] = Field(description="The ids of the migrated sandboxes.")


@operation(
    "POST",
    "/distributed/nodes/{name}/drains",
    access="admin",
    timeout=300.0,
    dangerous=True,
    errors=[UnknownNode, NoQuorum, DrainFailed],
)
async def drain_node(cluster: AwaitedCluster, params: OneNode) -> Drained:
    """Migrate all sandboxes off a node, then stop the node permanently."""
    return Drained(name=params.name, moved=await cluster.drain(params.name))


@operation(
    "DELETE",
    "/distributed/nodes/{name}",
    access="admin",
    timeout=60.0,
    dangerous=True,
    errors=[UnknownNode, Unsupported],
)
async def remove_node(cluster: AwaitedCluster, params: OneNode) -> None:
    """Stop a node of a local cluster permanently, without draining it.

    Its sandboxes are checkpointed and restart on other nodes while their callers wait. A call that takes more than 2 s
    is aborted; `drain_node` waits for it instead.
    """
    await cluster.remove_node(params.name)
