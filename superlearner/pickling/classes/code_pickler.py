"""The pickler for values that contain code, in messages and in checkpoints: cloudpickle's, with a few additions.

Stored applications and checkpoints refer to the module-level functions here by name.
"""

import functools
import importlib
import marshal
import sys
from collections import ChainMap
from collections.abc import Callable, Mapping
from contextlib import suppress
from operator import attrgetter
from types import CellType, CodeType, FunctionType, ModuleType
from typing import Any, ClassVar, NamedTuple, TypeAliasType

import cloudpickle

from superlearner._util.interrupts import suppress_errors
from superlearner._util.stored_names import stored_as
from superlearner.pickling.classes import (
    copied_modules,
    lazy_annotations,
    lazy_imports,
    named_objects,
    type_parameters,
    url_parts,
    variables,
)
from superlearner.pickling.classes.class_state import Update
from superlearner.pickling.classes.cloudpickle_compat import internals
from superlearner.pickling.classes.fingerprints import CACHED, NAMED_OBJECTS, is_single_dispatch
from superlearner.pickling.classes.global_generators import GENERATORS, reduce_global_generator
from superlearner.pickling.classes.syntax_hashes import with_syntax_hashes

__name__ = stored_as("otp._code_pickler")

Function = Callable[..., Any]

url_parts.register()


def _is_by_value(function: Any) -> bool:
    """Return whether a function's module is pickled by value, or has arrived that way."""
    module = getattr(function, "__module__", None)
    if module in {"__main__", "__mp_main__"} or module in cloudpickle.list_registry_pickle_by_value():
        return True
    return copied_modules.is_copied(function) or (module is not None and module not in sys.modules)


def _is_importable(wrapper: Any) -> bool:
    """Return whether a wrapper from `functools` can be pickled by name.

    The name of a copy leads to the original, as in a simulated host, which shares its modules with the client.
    """
    if _is_by_value(vars(wrapper).get("__wrapped__")):
        return False
    try:
        return attrgetter(wrapper.__qualname__)(sys.modules[wrapper.__module__]) is wrapper
    except AttributeError, KeyError:
        return False


def _reduce_cache(cached: Any) -> Any:
    if _is_importable(cached):
        return cached.__reduce__()
    # Created empty and filled afterwards, as a function may call itself.
    return _new_cache, (cached.cache_parameters(),), cached.__wrapped__, None, None, _fill_cache


def _reduce_partial_method(method: functools.partialmethod[Any]) -> Any:
    """Bypass its ``__new__``, which requires arguments."""
    return object.__new__, (type(method),), vars(method)


def _reduce_code(code: CodeType) -> Any:
    """Keep the file name, for tracebacks; cloudpickle leaves it out."""
    code = with_syntax_hashes(code)
    for version in (2, marshal.version):  # later versions depend on reference counts, but have slices
        with suppress(ValueError):
            return marshal.loads, (marshal.dumps(code, version),)
    return cloudpickle.Pickler.dispatch_table[CodeType](code)


class WithUpdates(NamedTuple):
    """Pickles as `value`. `updates` is filled while that is pickled."""

    value: Any
    updates: list[Update]


class CodePickler(cloudpickle.Pickler):  # type: ignore[misc]
    """Keeps the identity of classes, and the variables that closures share; pickles the decorators of `functools`."""

    dispatch_table: ClassVar[ChainMap[type, Function]] = ChainMap(
        {CACHED: _reduce_cache, functools.partialmethod: _reduce_partial_method, CodeType: _reduce_code},
        {ModuleType: copied_modules.reduce_module},
        {**lazy_annotations.REDUCERS, **lazy_imports.REDUCERS, **type_parameters.REDUCERS},
        *cloudpickle.Pickler.dispatch_table.maps,
    )
    before_first_class: Callable[[type], None] | None = None

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.updates: list[Update] = []
        #: By the object's id: the reductions of `variables.constants`, and of the type parameters of aliases.
        self._constants: dict[int, Any] = {}

    def dump(self, obj: Any) -> None:
        """Pickle an object, followed by the variables of its classes."""
        super().dump(WithUpdates(obj, self.updates))

    def reducer_override(self, obj: Any) -> Any:
        """Reduce classes and functions; this runs for every object that is not of a built-in type."""
        kind = type(obj)
        if kind is FunctionType:
            if is_single_dispatch(obj) and not _is_importable(obj):
                return _new_dispatcher, (), dict(obj.registry), None, None, _fill_dispatcher
            return NotImplemented if self.is_by_name(obj) else self._dynamic_function_reduce(obj)
        if kind is WithUpdates:
            return variables.apply_updates, tuple(obj)
        if kind in NAMED_OBJECTS:
            return self._reduce_named_object(obj)
        if not issubclass(kind, type):
            if kind.__name__ in GENERATORS and id(obj) not in self._constants:
                return reduce_global_generator(obj)
            return self._constants.get(id(obj), NotImplemented)
        return self._reduce_class(obj)

    def _reduce_named_object(self, obj: Any) -> Any:
        if type(obj) is TypeAliasType:
            self._constants.update(type_parameters.parameters_of(obj))
        return named_objects.reduce(obj, self.is_by_name)

    def _reduce_class(self, cls: type) -> Any:
        reduced = super().reducer_override(cls)
        if reduced is NotImplemented and copied_modules.is_copied(cls):
            reduced = internals._dynamic_class_reduce(cls)  # noqa: SLF001
        by_value = reduced is not NotImplemented and len(reduced) > 2  # it has a state
        if not by_value:
            return reduced

        if self.before_first_class is not None and not self.updates:
            self.before_first_class(cls)
        reduced = variables.reduce_class(cls, reduced, self.updates, self.is_by_name)
        self._constants.update(variables.constants(self.updates[-1]))
        return reduced

    def is_by_name(self, obj: type | FunctionType | ModuleType) -> bool:
        return copied_modules.is_by_name(obj)

    def _dynamic_function_reduce(self, func: FunctionType) -> Any:
        lazy_imports.import_for(func)
        reduced = super()._dynamic_function_reduce(lazy_annotations.evaluable(func))
        if func.__type_params__:
            _, _, (_, attributes), *_ = reduced
            attributes["__type_params__"] = func.__type_params__
        return reduced

    def _function_getnewargs(self, func: FunctionType) -> tuple[Any, ...]:
        # cloudpickle gives each function cells of its own. Share them as it shares globals, by the id of the original.
        *arguments, _ = super()._function_getnewargs(func)
        cells = tuple(self.globals_ref.setdefault(id(cell), CellType()) for cell in func.__closure__ or ())
        return *arguments, cells or None


class ModulesByName(CodePickler):
    """Pickles modules by name if they can be imported here: one that came by value may hold a lock by now."""

    def reducer_override(self, obj: Any) -> Any:
        """Import modules first: cloudpickle pickles only imported modules by name."""
        if isinstance(obj, ModuleType):
            self.is_by_name(obj)
        return super().reducer_override(obj)

    def is_by_name(self, obj: type | FunctionType | ModuleType) -> bool:
        if isinstance(obj, ModuleType):
            with suppress_errors(Exception):  # else it stays by value
                importlib.import_module(obj.__name__)
        return super().is_by_name(obj)


def _new_cache(parameters: Mapping[str, Any]) -> Any:
    target: list[Function] = []

    def call(*args: Any, **kwargs: Any) -> Any:
        return target[0](*args, **kwargs)

    cached = functools.lru_cache(**parameters)(call)
    cached.target = target
    return cached


def _fill_cache(cached: Any, function: Function) -> None:
    cached.target.append(function)
    functools.update_wrapper(cached, function)


def _new_dispatcher() -> Any:
    def unfilled(*_: Any) -> Any: ...

    return functools.singledispatch(unfilled)


def _fill_dispatcher(dispatcher: Any, registry: Mapping[type, Function]) -> None:
    for cls, function in registry.items():
        dispatcher.register(cls, function)
    functools.update_wrapper(dispatcher, registry[object])
