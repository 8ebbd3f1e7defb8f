# Uses a validator and its own names, filters all sandboxes, and picks the target itself.
from pydantic import field_validator


class Request(Params):
    node: str
    prefix: str
    dry_run: bool = False

    @field_validator("prefix")
    @classmethod
    def not_empty(cls, prefix):
        if not prefix:
            raise ValueError("the prefix is empty")
        return prefix


class Evacuated(Result):
    moved: list[str]


@operation("POST", "/nodes/{node}/evacuations", access="operate", timeout=120, errors=[UnknownNode])
async def evacuate(cluster: AwaitedCluster, params: Request) -> Evacuated:
    """Migrate some sandboxes off a node, and keep the node running."""
    if params.node not in [node.name for node in await cluster.nodes()]:
        raise UnknownNode(params.node)
    ids = [box.id for box in await cluster.sandboxes() if box.node == params.node and box.id.startswith(params.prefix)]
    if not params.dry_run:
        for id in ids:
            await cluster.migrate_sandbox(id, next(n.name for n in await cluster.nodes() if n.name != params.node))
    return Evacuated(moved=ids)
