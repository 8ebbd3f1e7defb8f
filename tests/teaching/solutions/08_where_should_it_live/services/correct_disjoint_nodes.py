# Services and standbys may use disjoint sets of nodes.
def open_services(start):
    for job in ("cards", "vouchers"):
        start(Payments, job, workers=["alpha"])
        start(Payments, f"{job}-standby", workers=["beta", "gamma"])
    return "open"
