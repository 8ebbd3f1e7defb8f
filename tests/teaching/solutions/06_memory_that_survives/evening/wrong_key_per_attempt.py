# Retries after a short timeout with a new key, so a slow hall sells the order twice.
def evening(start, orders):
    box = start(Hall, checkpoint=sl.Checkpoint(durability="reply"))
    tickets = {}
    for order in orders:
        for attempt in range(30):
            try:
                tickets[order] = box.call("Hall", "buy", timeout=2, request_id=f"{order}, attempt {attempt}")
                break
            except (sl.CallTimeout, sl.NoConnection):
                continue
    return tickets
