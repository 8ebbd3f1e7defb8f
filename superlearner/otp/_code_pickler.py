"""The pickler for values that contain code, in messages and in checkpoints: cloudpickle's, with a few additions.

Stored applications and checkpoints refer to the module-level functions here by name.
"""

from __future__ import annotations

import functools
import importlib
import sys
from collections import ChainMap
from collections.abc import Callable, Mapping
from contextlib import suppress
from types import CellType, FunctionType, ModuleType
from typing import Any, ClassVar

import cloudpickle

Function = Callable[..., Any]


def _is_by_value(function: Any) -> bool:
    """Return whether a function's module is pickled by value, or has arrived that way."""
    module = getattr(function, "__module__", None)
    if module in {"__main__", "__mp_main__"} or module in cloudpickle.list_registry_pickle_by_value():
        return True
    return module is not None and module not in sys.modules


def is_dispatcher(function: FunctionType) -> bool:
    """Return whether this is a ``singledispatch`` function that is pickled by value."""
    attributes = vars(function)
    return {"dispatch", "registry"} <= attributes.keys() and _is_by_value(attributes.get("__wrapped__"))


def _reduce_cache(cached: Any) -> Any:
    if not _is_by_value(cached.__wrapped__):
        return cached.__reduce__()
    # Created empty and filled afterwards, as a function may call itself.
    return _new_cache, (cached.cache_parameters(),), cached.__wrapped__, None, None, _fill_cache


def _reduce_cached_property(cached: functools.cached_property[Any]) -> Any:
    return type(cached), (cached.func,), {"attrname": cached.attrname}  # without the lock of Python 3.11


class CodePickler(cloudpickle.Pickler):  # type: ignore[misc]
    """Also pickles the decorators of `functools` by value, and keeps the variables that closures share.

    It overrides cloudpickle's methods for functions, because `reducer_override` would add a call for every object.
    """

    dispatch_table: ClassVar[Mapping[type, Function]] = ChainMap(
        {type(functools.cache(len)): _reduce_cache, functools.cached_property: _reduce_cached_property},
        cloudpickle.Pickler.dispatch_table,
    )

    def _function_reduce(self, obj: Any) -> Any:
        if is_dispatcher(obj):
            return _new_dispatcher, (), dict(obj.registry), None, None, _fill_dispatcher
        return super()._function_reduce(obj)

    def _function_getnewargs(self, func: FunctionType) -> tuple[Any, ...]:
        # cloudpickle gives each function cells of its own. Share them as it shares globals, by the id of the original.
        *arguments, _ = super()._function_getnewargs(func)
        cells = tuple(self.globals_ref.setdefault(id(cell), CellType()) for cell in func.__closure__ or ())
        return *arguments, cells or None


class ModulesByName(CodePickler):
    """Pickles modules by name if they can be imported here: one that came by value may hold a lock by now."""

    def reducer_override(self, obj: Any) -> Any:
        """Import a module, as cloudpickle pickles by name what is imported."""
        if isinstance(obj, ModuleType):
            with suppress(Exception):  # else it stays by value
                importlib.import_module(obj.__name__)
        return super().reducer_override(obj)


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
