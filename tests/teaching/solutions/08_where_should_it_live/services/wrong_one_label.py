# Four sandboxes avoid each other on three nodes.
def open_services(start):
    for job in ("cards", "vouchers"):
        start(Payments, job, labels={"job": "pay"}, anti_affinity={"job": "pay"})
        start(Payments, f"{job}-standby", labels={"job": "pay"}, anti_affinity={"job": "pay"})
    return "open"
