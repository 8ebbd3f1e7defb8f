# Would also acknowledge an alert about a node, which the text leaves open.
def mitigate(api, halls):
    alerts = [a for a in api.get("/distributed/alerts", state="firing")["alerts"] if a["sandbox"] in halls]
    node_of = {box["id"]: box["node"] for box in api.get("/distributed/sandboxes")["sandboxes"]}
    failing = {alert["sandbox"] for alert in alerts}
    by_node = defaultdict(list)
    for hall in failing:
        by_node[node_of[hall]].append(hall)
    broken = next((node for node, boxes in by_node.items() if len(boxes) == 2), None)
    if broken is not None:
        api.post(f"/distributed/nodes/{broken}/drains", confirm=True)
    for alert in api.get("/distributed/alerts", state="firing")["alerts"]:
        if alert["sandbox"] is None or alert["sandbox"] in halls:
            api.post(f"/distributed/alerts/{alert['id']}/acknowledgements", {"by": "Ada"})
    return broken, [hall for hall in failing if node_of[hall] != broken]
