# Chooses only the first nodes.
def open_services(start):
    for job in ("cards", "vouchers"):
        start(Payments, job, node="alpha")
        start(Payments, f"{job}-standby", node="beta")
    return "open"
