# A lost copy never returns, so the second failure takes the last one.
def open_services(start):
    for job in ("cards", "vouchers"):
        start(Payments, job, labels={"job": job}, anti_affinity={"job": job}, restart="temporary")
        start(Payments, f"{job}-standby", labels={"job": job}, anti_affinity={"job": job}, restart="temporary")
    return "open"
