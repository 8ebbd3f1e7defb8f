# Drains the node that has no healthy hall, and then reads the alerts again to acknowledge them.
def mitigate(api, halls):
    def our_alerts():
        return [alert for alert in api.get("/distributed/alerts", state="firing")["alerts"] if alert["sandbox"] in halls]

    failing = {alert["sandbox"] for alert in our_alerts()}
    nodes = {box["id"]: box["node"] for box in api.get("/distributed/sandboxes")["sandboxes"] if box["id"] in halls}
    working = {node for hall, node in nodes.items() if hall not in failing}
    broken = next((node for node in nodes.values() if node not in working), None)
    if broken:
        api.post(f"/distributed/nodes/{broken}/drains", confirm=True)
    for alert in our_alerts():
        api.post(f"/distributed/alerts/{alert['id']}/acknowledgements", {"by": "Grace"})
    return broken, [hall for hall in halls if hall in failing and nodes[hall] != broken]
