# Buys in reverse order, and confirms each sale by repeating it.
def evening(start, orders):
    box = start(Hall, checkpoint=sl.Checkpoint(durability="reply", every=None))
    tickets = {}
    for order in reversed(orders):
        box.call("Hall", "buy", timeout=30, request_id=order)
        tickets[order] = box.call("Hall", "buy", timeout=30, request_id=order)
    return tickets
