"""Copies the callables that pickle cannot: a closure keeps its code, but sees the new objects and globals."""

import functools
import weakref
from collections import ChainMap
from collections.abc import Callable
from types import CellType, FunctionType, MethodType
from typing import Any

from superlearner.pickling.classes import identity
from superlearner.pickling.classes.cloudpickle_compat import extract_code_globals
from superlearner.pickling.classes.fingerprints import CACHED
from superlearner.pickling.classes.successors import Scope, Successors, class_of, has_own_globals

_DATA = ("__defaults__", "__kwdefaults__", "__dict__")


class Globals:
    """The globals that a function uses, if it arrived by value; otherwise they are its module's, and up to date."""

    def __init__(self, function: FunctionType, successors: Successors) -> None:
        self.scope = function.__globals__
        is_copy = identity.registry().sandbox and has_own_globals(function)
        used = extract_code_globals(function.__code__) if is_copy else ()
        names = [name for name in used if name in self.scope]
        scopes = successors.scopes(function) if names else []
        new = ChainMap(*scopes)
        #: The values that the new code replaces, and those that it lacks.
        self.replaced = {
            name: new[name] for name in names if name in new and new[name] is not self.scope[name]
        }
        self.kept = {name: self.scope[name] for name in names if name not in new}
        #: The globals of the new code, if they have all that the function needs.
        self.successor = next((scope for scope in scopes if scope.keys() >= set(names)), None)

    def update(self) -> Callable[[], None]:
        """Give the old globals the values of the new code; return a function that undoes this."""
        before = {name: self.scope[name] for name in self.replaced}
        self.scope.update(self.replaced)
        return functools.partial(self.scope.update, before)


def function_contents(function: FunctionType) -> list[Any]:
    """Return the objects that a function holds, besides its globals."""
    return [*(function.__closure__ or ()), *(getattr(function, name) for name in _DATA)]


def reduce_function(function: FunctionType, scope: Scope) -> tuple[Any, ...]:
    """Reduce a function to one with the same code, and the globals `scope`."""

    def create(*cells: CellType) -> FunctionType:
        new = FunctionType(function.__code__, scope, closure=cells)
        for name in functools.WRAPPER_ASSIGNMENTS:
            setattr(new, name, getattr(function, name))
        return new

    return create, function.__closure__ or (), (None, {name: getattr(function, name) for name in _DATA})


def reduce_method(method: MethodType, attribute: Any) -> tuple[Any, ...]:
    """Reduce a bound method to a class's `attribute`; if that is None, to the successor of its function."""

    def bind(owner: Any) -> Any:
        if not hasattr(attribute, "__get__"):
            return attribute
        cls = class_of(owner)
        return attribute.__get__(None if owner is cls else owner, cls)

    return (
        (MethodType, (method.__func__, method.__self__)) if attribute is None else (bind, (method.__self__,))
    )


def _reduce_cell(cell: CellType) -> tuple[Any, ...]:
    return CellType, (), (None, {"cell_contents": cell.cell_contents})


def _reduce_cache(cached: Any) -> tuple[Any, ...]:
    return functools.lru_cache(**cached.cache_parameters()), (cached.__wrapped__,)


def _reduce_weak_method(reference: weakref.WeakMethod[Any]) -> tuple[Any, ...]:
    return weakref.WeakMethod, (reference(),)


REDUCERS: dict[type, Any] = {
    CellType: _reduce_cell,
    CACHED: _reduce_cache,
    weakref.WeakMethod: _reduce_weak_method,
}
