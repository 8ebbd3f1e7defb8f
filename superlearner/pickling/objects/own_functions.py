"""Pickles a function that only one item of a `DurableDict` refers to as a part of that item's record.

The record has the function's data, such as its closure. It shares a *template* with other records, which has the code,
and the globals that are not the function's own. Records refer to `_function` and `_fill` by name.
"""

from collections.abc import Collection, Iterable
from types import CellType, FunctionType, ModuleType
from typing import Any

from superlearner.pickling.classes.cloudpickle_compat import extract_code_globals

_ATTRIBUTES = (
    "__name__", "__qualname__", "__module__", "__doc__", "__annotations__",
    "__defaults__", "__kwdefaults__", "__dict__",
)  # fmt: skip


def own_globals(scope: dict[str, Any]) -> dict[str, Any]:
    """Return the variables that a record has of globals which only its functions refer to."""
    return {
        name: value
        for name, value in scope.items()
        if name != "__builtins__" and not isinstance(value, ModuleType)
    }


class OwnFunctions:
    """Reduces the own functions of one item; `own` has their ids, and those of the globals that are theirs too."""

    def __init__(self, own: Collection[int], known: Iterable[object]) -> None:
        self.own = own
        #: The code that records refer to already, which may serve as templates.
        self._known = known
        #: The ids of the templates in the record.
        self.templates: set[int] = set()
        #: The copies of own globals and of cells, by the id of the original, so that functions go on sharing them.
        self._copies: dict[int, Any] = {}

    def reduce(self, function: FunctionType) -> tuple[Any, ...]:
        """Reduce a function. It is created empty and filled afterwards, as its data may refer to it."""
        scope = function.__globals__
        is_own = id(scope) in self.own
        cells = function.__closure__ or ()
        new_cells = tuple(self._copies.setdefault(id(cell), _EmptyCell()) for cell in cells)
        template = self._template(function)
        self.templates.add(id(template))
        arguments = template, self._copies.setdefault(id(scope), {}) if is_own else None, new_cells
        state = (
            {name: getattr(function, name) for name in _ATTRIBUTES},
            [cell.cell_contents for cell in cells],
            own_globals(scope) if is_own else {},
        )
        return _function, arguments, state, None, None, _fill

    def _template(self, function: FunctionType) -> FunctionType:
        code = function.__code__
        scope = function.__globals__
        modules = _modules_of(function) if id(scope) in self.own else None
        for known in (one for one in self._known if isinstance(one, FunctionType)):
            has_code = known.__code__ == code
            if has_code and (
                known.__globals__ is scope if modules is None else _modules_of(known) == modules
            ):
                return known
        if modules is not None:
            scope = {"__name__": function.__module__, **modules}
        return FunctionType(code, scope, closure=tuple(CellType(None) for _ in code.co_freevars))


class _EmptyCell:
    """Unpickles as a new cell."""

    def __reduce__(self) -> tuple[Any, ...]:
        return _cell, ()


def _modules_of(function: FunctionType) -> dict[str, Any]:
    """Return the modules that a function uses. They stay in its template, so that their submodules are imported too."""
    scope = function.__globals__
    used = extract_code_globals(function.__code__)
    return {name: scope[name] for name in used if isinstance(scope.get(name), ModuleType)}


def _cell() -> CellType:
    return CellType()


def _function(
    template: FunctionType, scope: dict[str, Any] | None, cells: tuple[CellType, ...]
) -> FunctionType:
    if scope is None:
        scope = template.__globals__
    else:
        builtins = template.__builtins__  # type: ignore[attr-defined,unused-ignore] # mypy's cache omits it
        scope.update(_modules_of(template), __builtins__=builtins)
    return FunctionType(template.__code__, scope, closure=cells)


def _fill(function: FunctionType, state: tuple[dict[str, Any], list[Any], dict[str, Any]]) -> None:
    attributes, contents, variables = state
    for name, value in attributes.items():
        setattr(function, name, value)
    for cell, value in zip(function.__closure__ or (), contents, strict=True):
        cell.cell_contents = value
    function.__globals__.update(variables)
