"""The steps from a class to its functions, and from a function to its variables.

Several modules walk a class's code in this way. Each decides for itself which functions to enter, and in which order.
"""

from collections.abc import Iterator
from types import CellType, FunctionType
from typing import Any


def unwrap_method(member: Any) -> Any:
    """Return the function of a ``classmethod`` or ``staticmethod``; any other attribute of a class is unchanged."""
    return member.__func__ if type(member) in (classmethod, staticmethod) else member


def named_globals(function: FunctionType) -> dict[str, Any]:
    """Return the globals whose names occur in a function's own code, also as the name of an attribute.

    >>> list(named_globals(lambda: len(named_globals)))
    ['named_globals']
    """
    scope = function.__globals__
    return {name: scope[name] for name in function.__code__.co_names if name in scope}


def closure_cells(function: FunctionType) -> Iterator[tuple[str, CellType]]:
    """Return the name and the cell of each closure variable; a cell may be empty."""
    return zip(function.__code__.co_freevars, function.__closure__ or (), strict=True)
