# Takes a checkpoint after each reply instead of before it, which leaves a window.
def evening(start, orders):
    box = start(Hall, checkpoint=sl.Checkpoint(every=None))
    tickets = {}
    for order in orders:
        tickets[order] = box.call("Hall", "buy", timeout=30, request_id=order)
        try:
            box.checkpoint()
        except sl.SuperlearnerError:
            pass
    return tickets
