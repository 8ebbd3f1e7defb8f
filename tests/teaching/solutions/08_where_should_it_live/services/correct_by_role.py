# Every standby avoids every primary, and the reverse.
def open_services(start):
    for job in ("cards", "vouchers"):
        start(Payments, job, labels={"role": "main"}, anti_affinity={"role": "spare"})
        start(Payments, f"{job}-standby", labels={"role": "spare"}, anti_affinity={"role": "main"})
    return "open"
