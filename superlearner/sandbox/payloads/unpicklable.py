"""Finds the part of a value that cannot be pickled."""

import dataclasses
import inspect
from collections import deque
from collections.abc import Callable, Iterator
from typing import Any

from superlearner._util.interrupts import raise_if_interrupt
from superlearner.pickling.objects.durable_dict import DurableDict

#: Maximum number of parts to check.
_MAX_PARTS = 500
#: Maximum depth of the search.
_MAX_STEPS = 20


def find_unpicklable(value: Any, dump: Callable[[Any], object]) -> tuple[str, Any]:
    """Return the part of `value` that `dump` cannot serialise, after its path, which is empty for `value` itself.

    >>> import pickle, threading
    >>> find_unpicklable({"stock": [1, threading.Lock()]}, pickle.dumps)[0]
    "['stock'][1]"
    """
    search = _Search(dump, seen={id(value)})
    return search.below("", value, depth=1) or search.dead_end or ("", value)


@dataclasses.dataclass
class _Search:
    dump: Callable[[Any], object]
    #: The ids of the parts that were found to be unpicklable.
    seen: set[int]
    count: int = 0
    #: The first part that may be unpicklable only because it refers back, as a method does to its class.
    dead_end: tuple[str, Any] | None = None

    def below(self, path: str, value: Any, depth: int) -> tuple[str, Any] | None:
        """Return the cause within an unpicklable value; None if it only leads back to the parts that were seen."""
        if depth > _MAX_STEPS:
            return f"{path}...", value
        leads_back = False
        for step, part in _parts(value):
            self.count += 1
            if self.count > _MAX_PARTS:
                return self.dead_end or (path, value)
            if id(part) in self.seen:
                leads_back = True
            elif not _is_picklable(part, self.dump):
                self.seen.add(id(part))
                if found := self.below(_append_step(value, path, step), part, depth + 1):
                    return found
                leads_back = True
        if not leads_back:
            return path, value
        self.dead_end = self.dead_end or (path, value)
        return None


def _is_picklable(part: Any, dump: Callable[[Any], object]) -> bool:
    try:
        dump(part)
    except Exception as error:
        raise_if_interrupt(error)
        return False
    return True


def _append_step(value: Any, path: str, step: str) -> str:
    # Classes and functions are shown by name, without the path to them.
    if inspect.isclass(value) or inspect.isfunction(value):
        return f"{value.__qualname__.rpartition('<locals>.')[2]}{step}"
    return path + step


def _parts(value: Any) -> Iterator[tuple[str, Any]]:
    """Yield the parts of `value`, each with its step of the path."""
    if isinstance(value, dict):
        yield from ((f"[{key!r}]", part) for key, part in value.items())
    elif type(value) is DurableDict:
        yield from ((f"[{key!r}]", part) for key, part in value._inline_first())  # noqa: SLF001
    elif isinstance(value, list | tuple | deque):
        yield from ((f"[{number}]", part) for number, part in enumerate(value))
    elif inspect.isfunction(value):
        yield from _function_parts(value)
    elif dataclasses.is_dataclass(value) and not isinstance(value, type):
        yield from ((f".{field.name}", getattr(value, field.name)) for field in dataclasses.fields(value))
    elif hasattr(value, "__dict__") and not _has_own_reduce(type(value)):
        yield from ((f".{name}", part) for name, part in vars(value).items() if not name.startswith("__"))
        if inspect.isfunction(constructor := vars(value).get("__init__")):
            yield ".__init__", constructor
    elif hasattr(type(value), "__slots__"):
        state = object.__getstate__(value)
        if isinstance(state, tuple):
            _, slots = state
            yield from ((f".{name}", part) for name, part in slots.items())


def _function_parts(function: Any) -> Iterator[tuple[str, Any]]:
    names = function.__code__.co_varnames[: function.__code__.co_argcount]
    defaults = dict(zip(reversed(names), reversed(function.__defaults__ or ()), strict=False))
    for name, part in (defaults | (function.__kwdefaults__ or {})).items():
        yield f"'s default {name}", part
    try:
        used = inspect.getclosurevars(function)
    except ValueError:  # a cell of its closure is still empty
        return
    for name, part in {**used.nonlocals, **used.globals}.items():
        yield f"'s variable {name}", part


def _has_own_reduce(kind: type) -> bool:
    """Return whether a class defines ``__reduce__``; its own error then explains the failure."""
    return any("__reduce__" in vars(base) for base in kind.__mro__[:-1])
