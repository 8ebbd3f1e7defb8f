# Takes a checkpoint before each sale instead of durable replies, so the latest sale can be lost.
from contextlib import suppress


def evening(start, orders):
    box = start(Hall, checkpoint=sl.Checkpoint(durability="interval"))
    tickets = {}
    for order in orders:
        with suppress(Exception):
            box.checkpoint()
        tickets[order] = box.call("Hall", "buy", timeout=30, request_id=order)
    return tickets
