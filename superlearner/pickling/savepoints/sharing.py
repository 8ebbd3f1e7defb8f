"""Finds the mutable objects that a value holds, to tell whether a copy of it would part it from another value."""

import gc
from collections.abc import Container, Iterable
from types import BuiltinFunctionType, FrameType, FunctionType, ModuleType
from typing import Any

from superlearner.pickling.objects.array_views import base_of
from superlearner.pickling.objects.closures import function_contents
from superlearner.pickling.objects.durable_dict import DurableDict, unrecorded_items
from superlearner.pickling.objects.references import is_value

#: The objects of these packages lead to the event loop or the host, and from there to everything.
_RUNTIME = frozenset({"_asyncio", "_contextvars", "asyncio", "concurrent", "superlearner", "threading"})


def mutable_parts(values: Iterable[Any], besides: Container[int] = ()) -> set[int]:
    """Return the ids of the mutable objects in some values; those `besides` are not searched.

    >>> order = {"paid": 0}
    >>> by_id, queue = {1: order}, [(order, "tea")]
    >>> mutable_parts([by_id]) & mutable_parts([queue]) == {id(order)}
    True
    """
    found: set[int] = set()
    seen: dict[int, Any] = {}  # with the objects, so that no id is used again
    pending = list(values)
    while pending:
        obj = pending.pop()
        kind = type(obj)
        if id(obj) in seen or id(obj) in besides:
            continue
        seen[id(obj)] = obj
        if kind is FunctionType:
            pending += filter(None, function_contents(obj))
        elif issubclass(kind, tuple):
            pending += gc.get_referents(obj)
        elif kind is DurableDict:
            found.add(id(obj))
            pending += unrecorded_items(obj)  # an item with a record shares nothing
        elif not (is_value(obj) or _is_library_function(obj)):
            found.add(id(obj))
            if kind is not FrameType and str(kind.__module__).partition(".")[0] not in _RUNTIME:
                pending += *gc.get_referents(obj), base_of(obj)
    return found


def _is_library_function(obj: Any) -> bool:
    return type(obj) is BuiltinFunctionType and isinstance(obj.__self__, ModuleType | None)
