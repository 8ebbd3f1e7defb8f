# Groups the alerting halls by node, drains first and acknowledges afterwards.
def mitigate(api, halls):
    mine = [alert for alert in api.get("/distributed/alerts", state="firing")["alerts"] if alert["sandbox"] in halls]
    failing = {alert["sandbox"] for alert in mine}
    by_node = defaultdict(set)
    for box in api.get("/distributed/sandboxes")["sandboxes"]:
        if box["id"] in halls:
            by_node[box["node"]].add(box["id"])
    broken = next((node for node, ids in by_node.items() if ids <= failing), None)
    if broken:
        api.post(f"/distributed/nodes/{broken}/drains", confirm=True)
    for alert in mine:
        api.post(f"/distributed/alerts/{alert['id']}/acknowledgements", {"by": "Sam"})
    return broken, sorted(failing - by_node.get(broken, set()))
