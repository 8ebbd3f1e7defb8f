# Each service is labelled with its own name, and avoids its partner's.
def open_services(start):
    for job in ("cards", "vouchers"):
        standby = f"{job}-standby"
        start(Payments, job, labels={"service": job}, anti_affinity={"service": standby})
        start(Payments, standby, labels={"service": standby}, anti_affinity={"service": job})
    return "open"
