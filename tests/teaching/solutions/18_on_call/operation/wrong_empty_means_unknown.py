# Treats a node without sandboxes as unknown, so an existing empty node gets a 404.
class Evacuation(Params):
    node: str
    prefix: str = Field(pattern=".+", description="The start of the ids to migrate.")
    dry_run: bool = False


class Evacuated(Result):
    moved: list[str]


@operation("POST", "/nodes/{node}/evacuations", access="operate", timeout=120, errors=[UnknownNode])
async def evacuate(cluster: AwaitedCluster, params: Evacuation) -> Evacuated:
    """Migrate some sandboxes off a node, and keep the node running."""
    boxes = await cluster.sandboxes(node=params.node)
    if not boxes:
        raise UnknownNode(params.node)
    ids = [box.id for box in boxes if box.id.startswith(params.prefix)]
    if not params.dry_run:
        for sandbox in ids:
            await cluster.migrate_sandbox(sandbox)
    return Evacuated(moved=ids)
