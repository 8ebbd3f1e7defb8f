"""Pickles chosen modules by value in one thread.

`cloudpickle.register_pickle_by_value` does that for the whole process, and so would affect the pickles of Dask.
"""

# ruff: noqa: SLF001 - `cloudpickle_compat` checks these names

import threading
from collections.abc import Callable
from types import FunctionType, ModuleType
from typing import Any, TypeVar

from superlearner.pickling.classes.cloudpickle_compat import internals, should_pickle_by_reference


class _Thread(threading.local):
    #: The names of the modules that this thread pickles by value, with their submodules.
    names: frozenset[str] = frozenset()


thread = _Thread()


def with_copied_modules[T](names: frozenset[str], work: Callable[[], T]) -> T:
    """Call `work`, in which superlearner's picklers pickle these modules, and what they define, by value."""
    # Not a context manager: an interrupt between its setup and its block would leave the names set.
    before = thread.names
    try:
        thread.names = names
        return work()
    finally:
        thread.names = before


def is_copied(obj: Any) -> bool:
    """Return whether a module is one of these, or whether one of them defines a class, function or type variable."""
    names = thread.names
    if not names:
        return False
    name = obj.__name__ if isinstance(obj, ModuleType) else getattr(obj, "__module__", None)
    while isinstance(name, str) and name:
        if name in names:
            return True
        name = name.rpartition(".")[0]
    return False


def is_by_name(obj: type | FunctionType | ModuleType) -> bool:
    """Return whether this thread pickles a class, function or module by reference."""
    return not is_copied(obj) and bool(should_pickle_by_reference(obj))


def reduce_module(module: ModuleType) -> Any:
    if not is_copied(module):
        return internals.Pickler.dispatch_table[ModuleType](module)
    variables = {name: value for name, value in vars(module).copy().items() if name != "__builtins__"}
    return internals.dynamic_subimport, (module.__name__, variables)


def reduce_type_variable(variable: Any) -> Any:
    if not is_copied(variable):
        return internals.Pickler.dispatch_table[TypeVar](variable)
    return internals._make_typevar, internals._decompose_typevar(variable)
