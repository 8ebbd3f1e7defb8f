"""Hashes the code that decides which key an object is, together with the functions and constants that it uses."""

import inspect
import re
from collections.abc import Iterable, Iterator
from types import FunctionType, ModuleType
from typing import Any, NamedTuple, Self

from superlearner.pickling.classes.class_state import content_hash
from superlearner.pickling.classes.cloudpickle_compat import extract_code_globals
from superlearner.pickling.classes.fingerprints import (
    SCALARS,
    cells,
    functions_in,
    is_library_code,
    special_method,
)
from superlearner.pickling.classes.mentions import with_nested
from superlearner.pickling.objects.initialisers import POST_INITS

_DATA = frozenset({*SCALARS, tuple, list, set, frozenset, dict, re.Pattern})


class KeyCode(NamedTuple):
    """The hashes for one version of a class."""

    #: Of its constructor, converters and validators, which a stored key does not pass through again.
    builder: bytes
    #: Of its ``__eq__`` and ``__hash__``.
    comparison: bytes

    @classmethod
    def of(cls, kind: type) -> Self:
        """Describe a class."""
        builders = [*_own_methods(kind, ("__new__", "__init__", *POST_INITS)), *_converters(kind)]
        return cls(_deep_hash(kind, builders), _deep_hash(kind, _own_methods(kind, ("__eq__", "__hash__"))))


def _own_methods(cls: type, names: Iterable[str]) -> list[FunctionType]:
    """Return these methods, except those that a model's library generates: they change with each new field."""
    methods = (function for name in names for function in functions_in(special_method(cls, name)))
    return [method for method in methods if not _is_generated(method)]


def _is_generated(method: FunctionType) -> bool:
    code = getattr(inspect.unwrap(method), "__code__", method.__code__)
    is_of_named_tuple = code.co_qualname == "<lambda>" and method.__name__ == "__new__"
    return (
        is_of_named_tuple
        or code.co_qualname.startswith("__create_fn__")
        or code.co_filename.startswith("<attrs")
    )


def _converters(cls: type) -> list[Any]:
    """Return what an attrs class or a pydantic model passes its arguments through."""
    found = [
        getattr(one.converter, "converter", one.converter) for one in getattr(cls, "__attrs_attrs__", ())
    ]
    for field in getattr(cls, "__pydantic_fields__", {}).values():
        found += [getattr(annotation, "func", None) for annotation in field.metadata]
    if (decorators := getattr(cls, "__pydantic_decorators__", None)) is not None:
        validators = [*decorators.field_validators.values(), *decorators.model_validators.values()]
        found += [special_method(cls, one.cls_var_name) for one in validators]
    return [one for one in found if one is not None]


def _deep_hash(cls: type, roots: list[Any]) -> bytes:
    parts = []
    seen = set()
    pending = list(roots)
    while pending:
        value = pending.pop()
        functions = functions_in(value)
        if not functions and (type(value) in _DATA or inspect.isroutine(value)):
            parts.append(content_hash(value))
        for function in functions:
            if function not in seen:
                seen.add(function)
                parts.append(content_hash(function))
                pending += () if is_library_code(function) else _used_by(function, cls)
    return content_hash(parts)


def _used_by(function: FunctionType, cls: type) -> Iterator[Any]:
    """Yield the variables of a function, and what it names in a module of the user's, or in the class."""
    scope = function.__globals__
    values = [scope[name] for name in sorted(extract_code_globals(function.__code__)) if name in scope]
    values += [cell.cell_contents for _, cell in cells(function)]
    yield from values

    names = sorted({name for code in with_nested([function.__code__]) for name in code.co_names})
    # Only the methods of the class: its other attributes may be the defaults of fields.
    yield from _own_methods(cls, names)
    for module in values:
        if isinstance(module, ModuleType) and not is_library_code(module):
            yield from (vars(module)[name] for name in names if name in vars(module))
