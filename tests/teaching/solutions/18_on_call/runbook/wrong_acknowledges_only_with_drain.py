# Returns early if no node is broken, and leaves the alerts about the bug unacknowledged.
def mitigate(api, halls):
    mine = [alert for alert in api.get("/distributed/alerts", state="firing")["alerts"] if alert["sandbox"] in halls]
    failing = {alert["sandbox"] for alert in mine}
    by_node = defaultdict(list)
    for box in api.get("/distributed/sandboxes")["sandboxes"]:
        if box["id"] in failing:
            by_node[box["node"]].append(box["id"])
    buggy = [ids[0] for ids in by_node.values() if len(ids) == 1]
    broken = [node for node, ids in by_node.items() if len(ids) == 2]
    if not broken:
        return None, buggy
    api.post(f"/distributed/nodes/{broken[0]}/drains", confirm=True)
    for alert in mine:
        api.post(f"/distributed/alerts/{alert['id']}/acknowledgements", {"by": "Sam"})
    return broken[0], buggy
