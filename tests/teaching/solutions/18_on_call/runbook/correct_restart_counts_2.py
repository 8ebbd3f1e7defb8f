# Acknowledges first, then drains the node that has no hall without restarts.
def mitigate(api, halls):
    for alert in api.get("/distributed/alerts", state="firing")["alerts"]:
        if alert["sandbox"] in halls:
            api.post(f"/distributed/alerts/{alert['id']}/acknowledgements", {"by": "Lin"})
    mine = [box for box in api.get("/distributed/sandboxes")["sandboxes"] if box["id"] in halls]
    suspects = {box["node"] for box in mine} - {box["node"] for box in mine if not box["restarts"]}
    for node in suspects:
        api.post(f"/distributed/nodes/{node}/drains", confirm=True)
    return min(suspects, default=None), [box["id"] for box in mine if box["restarts"] and box["node"] not in suspects]
