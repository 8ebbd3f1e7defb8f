# Labels by role instead of by job, so a service may share a node with its standby.
def open_services(start):
    for job in ("cards", "vouchers"):
        start(Payments, job, labels={"role": "main"}, anti_affinity={"role": "main"})
        start(Payments, f"{job}-standby", labels={"role": "standby"}, anti_affinity={"role": "standby"})
    return "open"
