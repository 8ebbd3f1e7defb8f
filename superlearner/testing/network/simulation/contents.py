"""Takes the whole content of a value, to compare it with a later one.

Its text will not do, which is rounded and shortened. Nor will its pickle, which changes when a part is replaced by an
equal one, or its own ``==``, which is often identity.
"""

from collections.abc import Hashable, Iterator
from dataclasses import is_dataclass
from types import FunctionType, ModuleType, NoneType
from typing import Any

from superlearner.pickling.objects.durable_dict import DurableDict, peek_items
from superlearner.testing.guard import acts_for_user
from superlearner.testing.repr_text import ReprText

#: Objects of these packages, such as disks and tasks, lead to the whole simulation.
_MACHINERY = ("superlearner.otp", "superlearner.pickling", "superlearner.testing", "asyncio", "_asyncio")


@acts_for_user
def content_of(value: Any) -> Hashable:
    """Return a snapshot that equals another if their values held the same data. It has no order among dict keys.

    >>> content_of({"at": [0.0001]}) == content_of({"at": [0.0001]}), content_of([0.0001]) == content_of([0.0002])
    (True, False)
    """
    #: By id. Each part is kept alive, so that its id is not reused.
    seen: dict[int, tuple[Any, Hashable]] = {}

    def content(part: Any) -> Hashable:
        kind = type(part)
        if kind in (NoneType, bool, int, str, bytes):
            return kind.__name__, part
        if kind is float:
            return repr(part)  # NaN is unequal to itself
        if id(part) not in seen:
            seen[id(part)] = part, "cycle"
            collect = frozenset if kind in (dict, set, frozenset) else tuple
            seen[id(part)] = part, (kind.__qualname__, collect(map(content, _parts(part))))
        return seen[id(part)][1]

    try:
        return content(value)
    except RecursionError:
        return ReprText().of(value)  # its outer levels are all that can be compared
    finally:
        seen.clear()  # `content` refers to itself, so only the garbage collector would free the parts


def _parts(value: Any) -> list[Any]:
    kind = type(value)
    if kind in (list, tuple, set, frozenset):
        return list(value)
    if kind is dict:
        return list(value.items())
    if kind is DurableDict:
        return list(peek_items(value))
    if isinstance(value, type | FunctionType | ModuleType):
        return [value.__name__]
    if kind.__module__.startswith(_MACHINERY) and not (isinstance(value, str) or is_dataclass(kind)):
        return []
    try:
        return [list(part) if isinstance(part, Iterator) else part for part in value.__reduce_ex__(4)]
    except Exception:  # it cannot be pickled, like a lock
        return [getattr(value, "__dict__", None)]
