# Takes a checkpoint after the reply, which leaves a window.
from contextlib import suppress


def evening(start, orders):
    box = start(Hall, checkpoint=sl.Checkpoint(every=None))
    tickets = {}
    for order in orders:
        tickets[order] = box.call("Hall", "buy", timeout=30, request_id=order)
        with suppress(sl.SuperlearnerError):
            box.checkpoint()
    return tickets
