"""Batches small calls to the same process, so that node and host pay the per-message cost once."""

from collections.abc import Iterable
from typing import Any

from superlearner.sandbox.calls.batched_calls import MAX_BATCH, MAX_BATCHED_SIZE


def batch_calls(messages: Iterable[tuple[Any, ...]]) -> list[tuple[Any, ...]]:
    """Merge small calls to the same process: in the merged message ``id`` and ``body`` are lists.

    Messages to one sandbox keep their order; messages to different sandboxes may not.

    >>> call = ("shop", 1, "counter")
    >>> batch_calls([("call", 1, *call, b"a", 5.0), ("call", 2, *call, b"b", 5.0), ("cast", 0, *call, b"c", None)])
    [('calls', [1, 2], 'shop', 1, 'counter', [b'a', b'b'], 5.0), ('cast', 0, 'shop', 1, 'counter', b'c', None)]
    """
    found: list[tuple[Any, ...]] = []
    #: By sandbox: the index of its last message, if another call may be merged into that.
    places: dict[str, int] = {}
    for message in messages:
        verb, id, sandbox, epoch, target, body, timeout = message
        place = places.get(sandbox)
        # Partition keys may be equal but different, as 1 and 1.0 are.
        if verb != "call" or target.__class__ is tuple or len(body) > MAX_BATCHED_SIZE:
            places.pop(sandbox, None)
            found.append(message)
            continue
        if place is not None:
            last_verb, last_id, _, last_epoch, last_target, last_body, last_timeout = found[place]
            if last_target == target and last_timeout == timeout and last_epoch == epoch:
                if last_verb == "call":
                    found[place] = (
                        "calls",
                        [last_id, id],
                        sandbox,
                        epoch,
                        target,
                        [last_body, body],
                        timeout,
                    )
                    continue
                if len(last_id) < MAX_BATCH:  # already a batch, with lists of ids and bodies
                    last_id.append(id)
                    last_body.append(body)
                    continue
        places[sandbox] = len(found)
        found.append(message)
    return found
