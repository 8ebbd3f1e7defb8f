# Validates with a pattern, migrates concurrently, and returns the ids in reverse order.
import asyncio


class Evacuation(Params):
    node: str
    prefix: str = Field(pattern=".+")
    dry_run: bool = False


class Evacuated(Result):
    moved: list[str]


@operation("POST", "/nodes/{node}/evacuations", access="operate", timeout=120, errors=[UnknownNode])
async def evacuate(cluster: AwaitedCluster, params: Evacuation) -> Evacuated:
    """Migrate some sandboxes off a node, and keep the node running."""
    if params.node not in [node.name for node in await cluster.nodes()]:
        raise UnknownNode(params.node)
    ids = [box.id for box in await cluster.sandboxes(node=params.node) if box.id.startswith(params.prefix)]
    if not params.dry_run:
        await asyncio.gather(*map(cluster.migrate_sandbox, ids))
    return Evacuated(moved=ids[::-1])
