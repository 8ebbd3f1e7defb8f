# Each copy avoids only its own label.
# mistake: misspelt
def open_services(start):
    for job in ("cards", "vouchers"):
        start(Payments, job, node="alpha", labels={"id": job}, anti_affinity={"id": job})
        start(Payments, f"{job}-standby", node="beta", labels={"id": job + "2"}, anti_affinity={"id": job + "2"})
    return "open"
