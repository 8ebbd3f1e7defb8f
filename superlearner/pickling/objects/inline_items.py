"""Why an item of a `DurableDict` is pickled with every checkpoint, and the warning when many are."""

import enum
import functools
import logging
from collections import Counter
from collections.abc import Collection

#: Maximum bytes of a nested `DurableDict` that is stored as a part of its parent's item.
MAX_EMBEDDED = 2**16
#: The number of inline items from which there is a warning. A large nested dictionary adds up to 8 KiB to a checkpoint.
_MANY = 1000
_MANY_NESTED = 50


class Reason(enum.StrEnum):
    """Why an item is inline; each value is the cause and the remedy in the warning."""

    SHARED = (
        "something else, such as the arguments of __init__, refers to objects in them that are mutable or compare by "
        "identity, or they hold structured NumPy arrays of objects. Store copies or ids instead."
    )
    KEY = (
        "their keys are mutable, or may compare by identity. As keys, use strings, numbers, tuples, or frozen "
        "dataclasses with the generated __eq__."
    )
    NESTED = (
        f"they hold DurableDicts of more than {MAX_EMBEDDED // 1024} KiB, and a checkpoint has the latest changes of "
        "each. Use one DurableDict with tuples as keys instead."
    )
    CODE = (
        "they hold modules or other objects that the standard pickle module cannot save. Store data instead, such as "
        "the name of a module."
    )


def warn_if_many(reasons: Collection[Reason | None]) -> None:
    """Warn if a dictionary has many inline items; the reason is None for one that is unchecked since a restore."""
    if len(reasons) < _MANY_NESTED:
        return
    counts = Counter(filter(None, reasons))
    if counts[Reason.NESTED] >= _MANY_NESTED:
        _warn_once(Reason.NESTED)
    elif len(reasons) >= _MANY:
        _warn_once(max(counts, key=counts.__getitem__))


@functools.cache
def _warn_once(reason: Reason) -> None:
    logging.getLogger(__name__).warning(
        "Every checkpoint pickles many values of a DurableDict, because %s Nothing is lost, but calls are slow.",
        reason,
    )
