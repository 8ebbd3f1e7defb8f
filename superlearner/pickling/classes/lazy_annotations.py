"""Pickles the annotations of Python 3.14, which may use names that exist only for type checkers.

cloudpickle evaluates them, which then fails. Such annotations are sent as strings instead.
"""

import annotationlib
from collections.abc import Callable
from types import FunctionType
from typing import Any

from superlearner._util.interrupts import suppress_errors


def evaluable(function: FunctionType) -> FunctionType:
    """Return the function or, if its annotations cannot be evaluated, a twin that has them as strings."""
    with suppress_errors(Exception):
        if isinstance(function.__annotations__, dict):
            return function
    twin = FunctionType(function.__code__, function.__globals__, closure=function.__closure__)
    for name in ("__name__", "__qualname__", "__module__", "__doc__", "__defaults__", "__kwdefaults__"):
        setattr(twin, name, getattr(function, name))
    twin.__dict__ = vars(function)
    twin.__annotations__ = annotationlib.get_annotations(function, format=annotationlib.Format.STRING)
    return twin


def _reduce_forward_reference(reference: annotationlib.ForwardRef) -> Any:
    """Leave out the globals that it refers to; the type of a dataclass's field may be one."""
    return annotationlib.ForwardRef, (reference.__forward_arg__,)


#: Additions to a pickler's dispatch table.
REDUCERS: dict[type, Callable[[Any], Any]] = {annotationlib.ForwardRef: _reduce_forward_reference}
