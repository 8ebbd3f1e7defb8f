# Labels each service with its own name, and has it avoid its partner's.
def open_services(start):
    for job in ("cards", "vouchers"):
        pair = (job, f"{job}-standby")
        for name, partner in (pair, pair[::-1]):
            start(Payments, name, labels={"service": name}, anti_affinity={"service": partner})
    return "open"
