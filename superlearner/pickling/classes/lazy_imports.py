"""Runs the ``lazy import`` statements of Python 3.15 for code that is pickled by value, as its first use would.

The receiver could not run them itself: it may lack a module that is beside the script, which must be pickled too.
"""

import operator
import pickle
import sys
import types
from collections.abc import Callable, Iterable
from itertools import takewhile
from types import FunctionType, ModuleType
from typing import Any

from superlearner._util.interrupts import suppress_errors
from superlearner.errors.phrases import LAZY_IMPORT
from superlearner.pickling.classes.cloudpickle_compat import extract_code_globals

#: The class of a global that is not imported yet; None in Python 3.14.
_LAZY: Any = getattr(types, "LazyImportType", None)


def is_lazy(value: Any) -> bool:
    """Return whether this is the value of a global that is not imported yet."""
    return type(value) is _LAZY


def import_globals(scope: dict[str, Any], names: Iterable[str]) -> None:
    """Import those of these globals that are still lazy. One that fails stays so, and pickling it raises."""
    for name in names:
        if is_lazy(scope.get(name)):
            with suppress_errors(Exception):
                scope[name] = scope[name].resolve()


def import_for(function: FunctionType) -> None:
    """Import the globals of a function, and the submodules that it names: ``lazy import a.b`` imports ``b`` later."""
    scope = function.__globals__
    names = extract_code_globals(function.__code__)
    import_globals(scope, names)
    modules = {scope[name].__name__: scope[name] for name in names if type(scope.get(name)) is ModuleType}
    for path in list(getattr(sys, "lazy_modules", ())) if modules else ():
        package, *below = path.split(".")
        named = ".".join(takewhile(function.__code__.co_names.__contains__, below))
        if package in modules and named:
            with suppress_errors(Exception):  # the function fails in the same way when it runs
                operator.attrgetter(named)(modules[package])


def _reduce(lazy: Any) -> Any:
    try:
        return operator.getitem, ((lazy.resolve(),), 0)
    except Exception as error:
        raise pickle.PicklingError(f"{LAZY_IMPORT} {type(error).__name__}: {error}") from None


#: Additions to a pickler's dispatch table.
REDUCERS: dict[type, Callable[[Any], Any]] = {} if _LAZY is None else {_LAZY: _reduce}
