# Each copy avoids the label of its partner.
def open_services(start):
    for job in ("cards", "vouchers"):
        start(Payments, job, labels={"id": job}, anti_affinity={"id": f"{job}-standby"})
        start(Payments, f"{job}-standby", labels={"id": f"{job}-standby"}, anti_affinity={"id": job})
    return "open"
