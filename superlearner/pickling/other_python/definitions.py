"""Finds what a stored name may stand for: in a program, or in a sandbox that has the program's application.

Each search returns a list. A name with ``<locals>`` or ``<lambda>`` in it may stand for several definitions. A closure
is represented by a *blank* function, which has its code and its globals, but no data.
"""

import gc
import importlib
import inspect
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from types import CellType, CodeType, FunctionType
from typing import Any

from superlearner._util.interrupts import suppress_errors
from superlearner.pickling.classes import identity
from superlearner.pickling.classes.class_state import versioned_variables
from superlearner.pickling.classes.fingerprints import cells, functions_in, lookup, module_of
from superlearner.pickling.classes.identity import Name
from superlearner.pickling.classes.mentions import with_nested
from superlearner.pickling.classes.reloads import Reload
from superlearner.pickling.classes.successors import NewCode, Successors, find_definition
from superlearner.pickling.conversion.survey import Survey
from superlearner.pickling.other_python.stored_code import without_comprehensions

#: What a program has found for some names.
Definitions = Mapping[Name, list[Any]]


def in_program(name: Name) -> list[Any]:
    """Search this program. As pickle does, import the module if necessary."""
    module, qualname = name
    with suppress_errors(Exception):
        importlib.import_module(module)
    if qualname.startswith("<"):
        return _top_level_lambdas(module, qualname)
    classes = (
        cls for cls in _own_classes() if "<" in cls.__qualname__ or lookup(module, cls.__qualname__) is cls
    )
    return _search(name, find_definition, classes)


class ApplicationCode:
    """Searches the classes that a sandbox has now, and the `definitions` that its program has sent."""

    def __init__(self, definitions: Definitions) -> None:
        self._definitions = definitions
        self._classes = list(identity.registry().classes.values())
        #: Those classes and their variables, as a reload would bring them.
        self.reload = Reload()
        self.reload.definitions = {
            name: found[0] for name, found in definitions.items() if len(found) == 1 and "<" not in name[1]
        }
        for cls in self._classes:
            variables = versioned_variables(cls).items()
            self.reload.updates.append(
                (cls, None, {path: (one.version.packed(), one.value) for path, one in variables})
            )
        self._code = NewCode(self.reload)

    def __call__(self, name: Name) -> list[Any]:
        """Return what a name may stand for. The application comes first, so that closures share its globals."""
        return _search(name, self._named, self._classes) or self._definitions.get(name, [])

    def _named(self, name: Name) -> Any:
        found = self._code.named(name)
        # A simulated sandbox shares its modules with the program, and a real one has a main module of its own.
        return find_definition(name) if found is None and name[0] != "__main__" else found


def _search(name: Name, named: Callable[[Name], Any], classes: Iterable[type]) -> list[Any]:
    module, qualname = name
    parent, is_local, _ = qualname.partition(".<")
    if not is_local and (found := named(name)) is not None:
        return [found]
    # Releases up to 0.2.0 have not stored the qualified name of a class.
    if namesakes := [cls for cls in classes if name in _names(cls)]:
        return namesakes
    if not is_local:
        return []
    # A class may have been moved out of its function, as the error for a missing one advises.
    own_name = qualname.rpartition(".")[2]
    if isinstance(moved := named((module, own_name)), type) and moved.__qualname__ == own_name:
        return [moved]
    return _closures_in(named((module, parent)), qualname.removeprefix(parent))


def _names(cls: type) -> tuple[Name, Name]:
    return (module_of(cls), cls.__qualname__), (module_of(cls), cls.__name__)


def _own_classes() -> Iterator[type]:
    """Yield the classes that this program has defined, as opposed to copies; siblings in their order of creation."""
    seen: set[int] = set()
    pending: list[type] = [object]
    while pending:
        cls = pending.pop()
        if id(cls) not in seen and type(cls).__hash__ is not None:
            seen.add(id(cls))
            pending += reversed(type.__subclasses__(cls))
            record = identity.records.get(cls)
            is_own = record is None or record.defined_here
            if is_own and hasattr(cls, "__module__") and cls not in identity.discarded:
                yield cls


def _closures_in(parent: Any, suffix: str) -> list[FunctionType]:
    """Return the closures in a function, or the lambdas in a class's body, whose names continue with `suffix`."""
    if isinstance(parent, type):
        objects = Survey(list(vars(parent).values()), Successors()).objects.values()
        functions = [one for one in objects if type(one) is FunctionType]
        outer = [*functions, *(one for function in functions for one in function.__defaults__ or ())]
        return _blanks([one for one in outer if type(one) is FunctionType], parent.__qualname__ + suffix)
    layers = list(layers_of(parent))
    own = [one for one in layers if "<" not in one.__code__.co_qualname]
    return _blanks(own[:1], own[0].__code__.co_qualname + suffix) if own else []


def layers_of(definition: Any, seen: tuple[FunctionType, ...] = ()) -> Iterator[FunctionType]:
    """Yield the functions in a definition, and those that its decorators have wrapped, from the outside in."""
    for function in functions_in(definition.__func__ if inspect.ismethod(definition) else definition):
        if function not in seen:
            yield function
            wrapped = vars(function).get("__wrapped__")
            for inner in [wrapped] if wrapped else [cell.cell_contents for _, cell in cells(function)]:
                yield from layers_of(inner, (*seen, function))


def _top_level_lambdas(module: str, qualname: str) -> list[FunctionType]:
    """Return the lambdas in the running script or cell, and those of the module that still exist."""
    scope = getattr(sys.modules.get(module), "__dict__", {})
    running = [one.frame.f_code for one in inspect.stack(0) if one.frame.f_globals is scope]
    existing = [
        one for one in gc.get_referrers(scope) if type(one) is FunctionType and one.__globals__ is scope
    ]
    return _blanks([*(_blank(code, scope) for code in running), *existing], qualname)


def _blanks(functions: list[FunctionType], qualname: str) -> list[FunctionType]:
    found = {
        code: _blank(code, function.__globals__)
        for function in functions
        for code in with_nested([function.__code__])
        if without_comprehensions(code.co_qualname) == qualname
    }
    return list(found.values())


def _blank(code: CodeType, scope: dict[str, Any]) -> FunctionType:
    return FunctionType(code, scope, closure=tuple(CellType(None) for _ in code.co_freevars))
