# Retries with short timeouts and a derived key.
from contextlib import suppress


def evening(start, orders):
    box = start(Hall, checkpoint=sl.Checkpoint(durability="reply"))
    tickets = {}
    for order in orders:
        while order not in tickets:
            with suppress(sl.CallTimeout, sl.NoConnection):
                tickets[order] = box.call("Hall", "buy", timeout=2, request_id=f"sale/{order}")
    return tickets
