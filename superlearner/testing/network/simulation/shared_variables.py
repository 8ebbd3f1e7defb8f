"""Notices changes to the variables of installed packages, which all members share.

A package may rely on its variables in ways that no copy preserves, so they are only watched, and never swapped.
"""

import sys
from collections import deque
from collections.abc import Collection, Iterator
from itertools import count
from operator import is_
from types import FunctionType, ModuleType
from typing import Any

from superlearner._util.user_code import is_runtime_file, is_user_file

#: The variables that any run in this process has changed. Repeating a change, such as adding to a set, leaves no trace.
_ever_changed: set[str] = set()


def installed_package(module: str) -> str | None:
    """Return the top-level name of an imported module, if it is installed and is not Python's or superlearner's."""
    file = getattr(sys.modules.get(module), "__file__", None)
    if not isinstance(file, str) or is_user_file(file) or is_runtime_file(file):
        return None
    return module.partition(".")[0]


def module_of(value: Any) -> str:
    """Return the name of a module, or of the module that defines a class, a function or an object's class."""
    if isinstance(value, ModuleType):
        return value.__name__
    definition = value if isinstance(value, type | FunctionType) else type(value)
    # A class that `type` has made in a namespace without ``__name__`` has no module.
    return str(getattr(definition, "__module__", ""))


class SharedVariables:
    """A shallow snapshot of the globals and class attributes of some packages."""

    def __init__(self, packages: Collection[str]) -> None:
        self._packages = packages
        self._modules = [name for name in list(sys.modules) if name.partition(".")[0] in packages]
        self._before = dict(self._variables())

    def changed(self) -> list[str]:
        """Return the full names of the variables that have changed since the snapshot, or since an earlier one."""
        now = dict(self._variables())
        _ever_changed.update(name for name, parts in now.items() if not _same(parts, self._before.get(name)))
        return sorted(_ever_changed.intersection(now))

    def _variables(self) -> Iterator[tuple[str, list[Any]]]:
        for module in self._modules:
            namespace = getattr(sys.modules.get(module), "__dict__", {})
            yield from self._data_in(module, namespace)
            for value in list(namespace.values()):
                if issubclass(type(value), type) and value.__module__ == module:
                    yield from self._data_in(f"{module}.{value.__qualname__}", vars(value))

    def _data_in(self, owner: str, namespace: Any) -> Iterator[tuple[str, list[Any]]]:
        """Yield each variable with its parts. Code is left out, since a lazy import adds some."""
        for name, value in list(namespace.items()):
            is_code = issubclass(type(value), type | FunctionType | ModuleType)
            if not is_code and not str(name).startswith("__"):
                yield f"{owner}.{name}", [value, *self._parts(value)]

    def _parts(self, value: Any) -> list[Any]:
        kind = type(value)  # `isinstance` would make a lazy proxy load its object
        if issubclass(kind, dict):
            return [*dict.keys(value), *dict.values(value)]
        if issubclass(kind, list | set | deque):
            return list(value)
        if kind is count:
            return [sys.intern(repr(value))]
        if str(kind.__module__).partition(".")[0] in self._packages and kind.__dictoffset__:
            return list(object.__getattribute__(value, "__dict__").values())
        return []


def _same(now: list[Any], before: list[Any] | None) -> bool:
    return before is not None and len(now) == len(before) and all(map(is_, now, before, strict=False))
