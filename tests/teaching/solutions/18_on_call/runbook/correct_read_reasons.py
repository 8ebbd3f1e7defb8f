# Classifies each hall by the reason for its crashes.
def mitigate(api, halls):
    node_of = {box["id"]: box["node"] for box in api.get("/distributed/sandboxes")["sandboxes"]}
    broken, buggy = None, []
    for hall in halls:
        events = api.get("/distributed/events", sandbox=hall, kind="supervisor_gave_up")["events"]
        if any("already has a seat" in event["reason"] for event in events):
            buggy.append(hall)
        elif events:
            broken = node_of[hall]
    if broken:
        api.post(f"/distributed/nodes/{broken}/drains", confirm=True)
    for alert in api.get("/distributed/alerts")["alerts"]:
        if alert["state"] == "firing" and alert["sandbox"] in halls:
            api.post(f"/distributed/alerts/{alert['id']}/acknowledgements", {"by": "Grace"})
    return broken, buggy
