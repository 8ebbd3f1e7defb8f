"""Finds the class attributes and globals that a class can change, but that no checkpoint saves.

They belong to code that is pickled by name. The search follows the names in a class's methods to other functions,
classes and modules, but stays within the application: the class's own package, and code that is not in
``site-packages``. A library's variables are its own affair.
"""

import sys
from collections import deque
from collections.abc import Iterator
from types import CodeType, FunctionType, ModuleType
from typing import Any, NamedTuple

from superlearner._util.user_code import is_runtime_file, is_user_file
from superlearner.pickling.classes.copied_modules import is_by_name
from superlearner.pickling.classes.fingerprints import attributes, cells, functions_in, module_of

#: Each call compares them, so the search ends once it has found this many; the class's own come first.
MAX_VARIABLES = 200


class Slot(NamedTuple):
    """An attribute or a global."""

    #: A class, a module or a server.
    owner: Any
    name: str

    def __str__(self) -> str:
        if isinstance(self.owner, type):
            return f"the class attribute {self.owner.__name__}.{self.name}"
        if isinstance(self.owner, ModuleType):
            return f"the global {self.owner.__name__}.{self.name}"
        return f"self.{self.name}"


class InstalledVariables:
    """The result of a search from one class."""

    def __init__(self, cls: type) -> None:
        self.slots: list[Slot] = []
        #: The classes and modules in which another may appear, by id.
        self.owners: dict[int, Any] = {}
        self._package = module_of(cls).partition(".")[0]
        self._seen: set[tuple[int, str]] = set()
        #: Code to enter, with the names that its user mentions.
        self._pending: deque[tuple[Any, list[str]]] = deque([(cls, [])])
        while self._pending and len(self.slots) < MAX_VARIABLES:
            self._enter(*self._pending.popleft())
        del self.slots[MAX_VARIABLES:]
        self._pending.clear()

    def _enter(self, code: Any, names: list[str]) -> None:
        if issubclass(type(code), type):
            for base in code.__mro__:
                self._enter_class(base)
        elif issubclass(type(code), ModuleType):
            if code is not sys.modules.get(vars(code).get("__name__", "")):  # it was pickled by value
                self._add(None, vars(code), names)
            elif self._is_application(code):
                self._add(code, vars(code), names)
        else:
            for function in functions_in(code):
                self._enter_function(function)

    def _enter_class(self, cls: type) -> None:
        if not self._is_new(cls):
            return
        is_imported = is_by_name(cls)
        if not is_imported or self._is_application(sys.modules.get(module_of(cls))):
            members = attributes(cls)
            self._add(cls if is_imported else None, members, list(members))

    def _enter_function(self, function: FunctionType) -> None:
        if not self._is_new(function):
            return
        # Even a library's decorator, which holds the application's method.
        self._pending += [
            (cell.cell_contents, []) for _, cell in cells(function) if functions_in(cell.cell_contents)
        ]
        module = _imported_module(function)
        if module is None or self._is_application(module):
            self._add(module, function.__globals__, list(_names_in(function.__code__)))

    def _add(self, owner: Any, scope: dict[str, Any], names: list[str]) -> None:
        """Add the data among some names, and follow the code. Without an `owner`, the data is saved."""
        if owner is not None:
            self.owners[id(owner)] = owner
        for name in names:
            value = scope.get(name)
            if issubclass(type(value), ModuleType):
                if self._is_new(value, " ".join(names)):  # modules may refer to each other
                    self._pending.append((value, names))
            elif issubclass(type(value), type) or functions_in(value):
                self._pending.append((value, []))
            elif owner is not None and name in scope and name[:2] != "__" and self._is_new(owner, name):
                self.slots.append(Slot(owner, name))

    def _is_new(self, obj: Any, name: str = "") -> bool:
        is_new = (id(obj), name) not in self._seen
        self._seen.add((id(obj), name))
        return is_new

    def _is_application(self, module: ModuleType | None) -> bool:
        scope = {} if module is None else vars(module)
        file = scope.get("__file__")
        if not isinstance(file, str) or is_runtime_file(file):
            return False
        return is_user_file(file) or scope["__name__"].partition(".")[0] == self._package


def _imported_module(function: FunctionType) -> ModuleType | None:
    """Return the module whose globals a function uses; None if it has its own, which are pickled with it."""
    name = function.__globals__.get("__name__", "__main__")
    module = sys.modules.get(name)
    is_imported = name != "__main__" and getattr(module, "__dict__", None) is function.__globals__
    return module if is_imported else None


def _names_in(code: CodeType) -> Iterator[str]:
    yield from code.co_names
    for constant in code.co_consts:
        if type(constant) is CodeType:
            yield from _names_in(constant)
