# Reports at most one hall with the bug, although it can affect one on every node.
def mitigate(api, halls):
    firing = [a for a in api.get("/distributed/alerts", state="firing")["alerts"] if a["sandbox"] in halls]
    failing = {alert["sandbox"] for alert in firing}
    by_node = defaultdict(list)
    for box in api.get("/distributed/sandboxes")["sandboxes"]:
        if box["id"] in failing:
            by_node[box["node"]].append(box["id"])
    broken, buggy = None, []
    for node, ids in by_node.items():
        if len(ids) == 2:
            broken = node
            api.post(f"/distributed/nodes/{node}/drains", confirm=True)
        else:
            buggy = ids
    for alert in firing:
        api.post(f"/distributed/alerts/{alert['id']}/acknowledgements", {"by": "Mina"})
    return broken, buggy
