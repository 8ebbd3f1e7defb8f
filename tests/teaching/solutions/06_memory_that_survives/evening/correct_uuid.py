# One random key per order, and a named supervision tree.
import uuid


def evening(start, orders):
    tree = supervisor([child(Hall, name="Hall", recover=True)])
    box = start(tree, checkpoint=sl.Checkpoint(durability="reply"))
    return {order: box.call("Hall", "buy", timeout=60, request_id=str(uuid.uuid4())) for order in orders}
