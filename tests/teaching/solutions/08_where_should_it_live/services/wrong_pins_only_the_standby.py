# Starts each standby on another node than its service, but states no rule for a later failover.
def open_services(start):
    for job in ("cards", "vouchers"):
        home = start(Payments, job, labels={"job": job}).info().node
        other = next(node for node in ("alpha", "beta", "gamma") if node != home)
        start(Payments, f"{job}-standby", labels={"job": job}, node=other)
    return "open"
