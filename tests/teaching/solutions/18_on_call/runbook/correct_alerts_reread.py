# Drains first, then reads the alerts again and acknowledges its own.
def mitigate(api, halls):
    def firing():
        return [a for a in api.get("/distributed/alerts", state="firing")["alerts"] if a["sandbox"] in halls]

    failing = {alert["sandbox"] for alert in firing()}
    where = {box["id"]: box["node"] for box in api.get("/distributed/sandboxes")["sandboxes"]}
    healthy_nodes = {where[hall] for hall in halls if hall not in failing}
    broken = next((where[hall] for hall in failing if where[hall] not in healthy_nodes), None)
    if broken:
        api.post(f"/distributed/nodes/{broken}/drains", confirm=True)
    for alert in firing():
        api.post(f"/distributed/alerts/{alert['id']}/acknowledgements", {"by": "Mina"})
    return broken, sorted((hall for hall in failing if where[hall] != broken), reverse=True)
