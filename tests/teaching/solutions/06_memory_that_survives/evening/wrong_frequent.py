# Frequent checkpoints instead of durable replies.
def evening(start, orders):
    box = start(Hall, checkpoint=sl.Checkpoint(every=0.05))
    tickets = {}
    for order in orders:
        tickets[order] = box.call("Hall", "buy", timeout=30, request_id=order)
    return tickets
