# Both copies may fail over to gamma.
def open_services(start):
    for job in ("cards", "vouchers"):
        start(Payments, job, node="alpha", workers=["alpha", "gamma"])
        start(Payments, f"{job}-standby", node="beta", workers=["beta", "gamma"])
    return "open"
