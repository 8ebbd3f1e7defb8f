# The rule names the service's own role, so it never matches the partner.
def open_services(start):
    for job in ("cards", "vouchers"):
        main, spare = {"job": job, "role": "main"}, {"job": job, "role": "standby"}
        start(Payments, job, node="alpha", labels=main, anti_affinity=main)
        start(Payments, f"{job}-standby", node="beta", labels=spare, anti_affinity=spare)
    return "open"
