"""Refuses a new version of an actor's class that its pending timers do not fit, or whose conversion would not run."""

import inspect
from collections import Counter
from collections.abc import Iterator
from types import FunctionType
from typing import Any

from superlearner._util.signatures import signature_of
from superlearner.core.durability.shards import split_entities
from superlearner.otp.lowlevel import Kernel
from superlearner.pickling.conversion.conversion import Conversion
from superlearner.pickling.conversion.doubtful_edits import Doubt
from superlearner.pickling.objects.durable_dict import peek_items
from superlearner.sandbox.actors.actor_class import why_code_change_is_unused
from superlearner.sandbox.actors.timers import Timers

#: A timer's method, the number of its positional arguments, and its keywords.
_Call = tuple[str, int, tuple[str, ...]]


def check_reload(old: type, new: type, timers: Timers, conversion: Conversion) -> None:
    """Raise if a reload would give the actor a class with such an edit, unless its caller has accepted that."""
    doubts = [
        _about_timers(new, call[0], count)
        for call, count in _pending(timers).items()
        if _takes(old, call) and not _takes(new, call)
    ]
    if why_code_change_is_unused(new):
        risk = f"{new.__name__}.code_change would convert nothing, as only a GenServer has that hook"
        doubts.append(Doubt(new.__name__, risk, "Remove it, and convert the state in __setstate__."))
    conversion.refuse(doubts)


def check_restore(kernel: Kernel, loaded: Any, cls: type, timers: Timers) -> None:
    """Raise if an upgraded package would misread what was `loaded`, or has removed the method of a restored timer."""
    kernel.restored_classes.check(loaded, cls)
    if removed := kernel.restored_classes.removed_methods(cls):
        pending = _pending(timers).items()
        kernel.restored_classes.refuse(
            _about_timers(cls, method, count) for (method, *_), count in pending if method in removed
        )


def _about_timers(cls: type, method: str, count: int) -> Doubt:
    timers = "1 pending timer" if count == 1 else f"{count} pending timers"
    if hasattr(cls, method):
        risk = f"{cls.__name__}.{method}() no longer takes the arguments of {timers}"
        return Doubt(cls.__name__, risk, f"Let {method}() take the old arguments until they have run.")
    risk = f"{cls.__name__} has no method {method}(), which {timers} would call"
    remedy = f"Keep the method while a timer calls it; after a rename, as an alias: {method} = new_name."
    return Doubt(cls.__name__, risk, remedy)


def _pending(timers: Timers) -> Counter[_Call]:
    return Counter(_calls(timers))


def _calls(timers: Timers) -> Iterator[_Call]:
    if (table := timers.updated_table()) is not None:
        for _, (method, args, kwargs) in peek_items(table):
            if "." not in method:  # otherwise it calls another actor
                _, keywords = split_entities(kwargs)
                yield method, len(args), tuple(keywords)


def _takes(cls: type, call: _Call) -> bool:
    method, positional, keywords = call
    function = inspect.getattr_static(cls, method, None)
    if type(function) is not FunctionType:
        return function is not None or hasattr(cls, "__getattr__")
    try:
        signature_of(function, follow_wrapped=False).bind(cls, *range(positional), **dict.fromkeys(keywords))
    except TypeError:
        return False
    return True
