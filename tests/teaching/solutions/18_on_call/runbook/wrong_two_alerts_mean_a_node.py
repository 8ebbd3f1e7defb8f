# Drains the node with the most failing halls whenever two halls fail, even if the bug hit halls on different nodes.
def mitigate(api, halls):
    alerts = [alert for alert in api.get("/distributed/alerts", state="firing")["alerts"] if alert["sandbox"] in halls]
    failing = sorted({alert["sandbox"] for alert in alerts})
    nodes = {box["id"]: box["node"] for box in api.get("/distributed/sandboxes")["sandboxes"]}
    suspects = [nodes[hall] for hall in failing]
    broken = max(suspects, key=suspects.count) if len(failing) >= 2 else None
    if broken:
        api.post(f"/distributed/nodes/{broken}/drains", confirm=True)
    for alert in alerts:
        api.post(f"/distributed/alerts/{alert['id']}/acknowledgements", {"by": "Grace"})
    return broken, [hall for hall in failing if nodes[hall] != broken]
