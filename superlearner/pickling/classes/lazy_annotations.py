"""Pickles annotations, which Python evaluates only on demand, and which may use names that only type checkers know.

cloudpickle drops those of a class, and fails on an undefined name in those of a function. Here, both are evaluated in
the sender, and an undefined name becomes a `ForwardRef`.
"""

from annotationlib import Format, ForwardRef, call_evaluate_function, get_annotations
from collections.abc import Callable
from types import FunctionType
from typing import Any

from superlearner._util.interrupts import suppress_errors


def annotations_of(owner: type | FunctionType) -> dict[str, Any]:
    """Return the annotations of a class or function; as strings if they raise even with forward references."""
    for form in (Format.FORWARDREF, Format.STRING):
        with suppress_errors(Exception):
            return get_annotations(owner, format=form)
    return {}


def evaluated(evaluate: Any) -> Any:
    """Return the value of an alias, or a bound or default of a type parameter, given its ``evaluate_`` function."""
    with suppress_errors(Exception):
        return call_evaluate_function(evaluate, Format.VALUE)
    return call_evaluate_function(evaluate, Format.FORWARDREF)


def with_annotations(cls: type, namespace: dict[str, Any]) -> dict[str, Any]:
    """Return the attributes in cloudpickle's state of a class, with its annotations if it has any."""
    others = {name: value for name, value in namespace.items() if name != "__annotations_cache__"}
    annotations = annotations_of(cls)
    return others | {"__annotations__": annotations} if annotations else others


def evaluable(function: FunctionType) -> FunctionType:
    """Return the function or, if its annotations cannot be evaluated, a twin that has `annotations_of` it."""
    with suppress_errors(Exception):
        if isinstance(function.__annotations__, dict):
            return function
    twin = FunctionType(function.__code__, function.__globals__, closure=function.__closure__)
    for name in ("__name__", "__qualname__", "__module__", "__doc__", "__defaults__", "__kwdefaults__"):
        setattr(twin, name, getattr(function, name))
    twin.__dict__ = vars(function)
    twin.__annotations__ = annotations_of(function)
    return twin


def _reduce_forward_reference(reference: ForwardRef) -> Any:
    """Leave out the globals that it refers to."""
    return ForwardRef, (reference.__forward_arg__,)


#: Additions to a pickler's dispatch table.
REDUCERS: dict[type, Callable[[Any], Any]] = {ForwardRef: _reduce_forward_reference}
