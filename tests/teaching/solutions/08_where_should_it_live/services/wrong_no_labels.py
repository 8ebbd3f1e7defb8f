# Avoids a label that no sandbox has.
def open_services(start):
    for job in ("cards", "vouchers"):
        start(Payments, job, anti_affinity={"job": job})
        start(Payments, f"{job}-standby", anti_affinity={"job": job})
    return "open"
