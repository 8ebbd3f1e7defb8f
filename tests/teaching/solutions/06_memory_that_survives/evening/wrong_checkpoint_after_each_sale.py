# Takes a checkpoint after each reply instead of before it, and only logs a failed one.
def evening(start, orders):
    box = start(Hall, checkpoint=sl.Checkpoint(durability="interval"))
    tickets = {}
    for order in orders:
        tickets[order] = box.call("Hall", "buy", timeout=30, request_id=order)
        try:
            box.checkpoint()
        except sl.SuperlearnerError as error:
            print("No checkpoint:", error)
    return tickets
