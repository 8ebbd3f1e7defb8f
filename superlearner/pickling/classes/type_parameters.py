"""Pickles the aliases of ``type`` statements, and type parameters, by value.

Their values, bounds and defaults may refer back to them, as in ``type Tree[T] = T | list[Tree[T]]``. Only a statement
can create such an object. So one is run whose expressions read a list of *parts*, which is filled afterwards.

Stored applications and checkpoints refer to the module-level functions here by name.
"""

import functools
import operator
from collections.abc import Iterable
from typing import Any, ParamSpec, ParamSpecArgs, ParamSpecKwargs, TypeAliasType, TypeVar, TypeVarTuple

from superlearner.pickling.classes import copied_modules
from superlearner.pickling.classes.fingerprints import lookup
from superlearner.pickling.classes.lazy_annotations import evaluated

_PREFIXES = {TypeVar: "", TypeVarTuple: "*", ParamSpec: "**"}
#: The global of a statement that holds its parts.
_PARTS = "__parts__"


def reduce_alias(alias: TypeAliasType) -> tuple[Any, ...]:
    """Return the reduction of an alias, which creates its type parameters too; see `parameters_of`."""
    parts = [evaluated(alias.evaluate_value)]
    arguments = alias.__module__, alias.__name__, _source(alias.__type_params__, parts)
    return _new_alias, arguments, parts, None, None, _fill


def parameters_of(alias: TypeAliasType) -> dict[int, Any]:
    """Return the reductions of the type parameters in the value of an alias, by their ids."""
    parameters = enumerate(alias.__type_params__)
    return {id(parameter): (_parameter, (alias, index)) for index, parameter in parameters}


def _reduce_parameter(parameter: Any) -> Any:
    module = parameter.__module__
    name = parameter.__name__
    is_importable = module != "__main__" and lookup(module, name) is parameter
    if module == "typing" and not is_importable:  # declared in brackets
        parts: list[Any] = [None]
        return _new_parameter, (_source([parameter], parts),), parts, None, None, _fill
    is_by_name = is_importable and not copied_modules.is_copied(parameter)
    if type(parameter) is TypeVar and (is_by_name or not parameter.has_default()):
        return copied_modules.reduce_type_variable(parameter)
    if is_by_name:
        return name

    options = {"default": parameter.__default__}
    if type(parameter) is TypeVar:
        variances = ("covariant", "contravariant", "infer_variance")
        options |= {option: getattr(parameter, f"__{option}__") for option in ("bound", *variances)}
    kind: Any = type(parameter)
    return functools.partial(kind, name, *getattr(parameter, "__constraints__", ()), **options), ()


def _source(parameters: Iterable[Any], parts: list[Any]) -> str:
    """Return the text between the brackets that declare these parameters; append what it reads to `parts`.

    >>> type Row[T: int, **P = ...] = None
    >>> _source(Row.__type_params__, [])
    'T: __parts__[0], **P = __parts__[1]'
    """

    def read(part: Any) -> str:
        parts.append(part)
        return f"{_PARTS}[{len(parts) - 1}]"

    sources = []
    for parameter in parameters:
        source = _PREFIXES[type(parameter)] + parameter.__name__
        if evaluate := getattr(parameter, "evaluate_bound", None):
            source += f": {read(evaluated(evaluate))}"
        if evaluate := getattr(parameter, "evaluate_constraints", None):
            source += f": ({', '.join(map(read, evaluated(evaluate)))})"
        if parameter.has_default():
            source += f" = {read(evaluated(parameter.evaluate_default))}"
        sources.append(source)
    return ", ".join(sources)


#: Additions to a pickler's dispatch table.
REDUCERS: dict[type, Any] = {
    **dict.fromkeys(_PREFIXES, _reduce_parameter),
    ParamSpecArgs: lambda args: (operator.attrgetter("args"), (args.__origin__,)),
    ParamSpecKwargs: lambda kwargs: (operator.attrgetter("kwargs"), (kwargs.__origin__,)),
}


# -- Unpickling


def _new_alias(module: str, name: str, parameters: str) -> Any:
    scope: dict[str, Any] = {"__name__": module, _PARTS: []}
    brackets = f"[{parameters}]" if parameters else ""
    exec(f"type {name}{brackets} = {_PARTS}[0]", scope)  # noqa: S102 - see the module's docstring
    return scope[name]


def _parameter(alias: TypeAliasType, index: int) -> Any:
    return alias.__type_params__[index]


def _new_parameter(source: str) -> Any:
    return _parameter(_new_alias("typing", "Owner", source), 0)


def _fill(obj: Any, parts: list[Any]) -> None:
    """Give an alias or a type parameter its parts, unless the receiver already had it."""
    for name in ("evaluate_value", "evaluate_bound", "evaluate_constraints", "evaluate_default"):
        scope = getattr(getattr(obj, name, None), "__globals__", {})
        if scope.get(_PARTS) == []:
            scope[_PARTS] = parts
