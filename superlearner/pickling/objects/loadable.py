"""Detects, while a state is being pickled, objects that would not load or would load as something else.

A trial load would double the time and memory of a checkpoint, and would run ``__setstate__`` and ``__del__``, which may
open, lock or delete things. Instead, this module inspects what ``__reduce_ex__`` returns for one object of each class.
The only application code it runs is the constructor of an exception, and ``__getattr__`` and ``__hash__`` on an empty
instance.

It detects:

- an async ``__getstate__``, ``__setstate__`` or ``__reduce__``, which pickle would not await;
- a constructor that rejects the pickled arguments;
- a ``__getattr__`` that recurses while the object has no attributes yet, as ``getattr(self.inner, name)`` does;
- a ``__getstate__`` that returns, say, a list instead of a dict, in a class without ``__setstate__``;
- a cycle through sets of objects that are hashed by an attribute.

It misses a ``__setitem__`` or a ``__reduce__`` callable that raises, and wrappers with their own ``__new__`` or
``__del__``.
"""

import asyncio
import copyreg
import inspect
import io
import pickle
import sys
from collections import ChainMap
from collections.abc import Mapping
from enum import Enum
from types import FunctionType, ModuleType
from typing import Any
from weakref import WeakKeyDictionary

from superlearner._util.cpython_compat.event_loops import unbound_state
from superlearner.errors.phrases import DASK_FUTURE, LOADING, NOT_AWAITED
from superlearner.pickling.classes.fingerprints import special_method
from superlearner.pickling.objects import async_locks, locks
from superlearner.pickling.objects.array_views import ArrayViews
from superlearner.pickling.objects.layouts import reducer_with_names
from superlearner.pickling.objects.reduction import Reducer, Reduction, default_reducer
from superlearner.pickling.objects.shapes import note_saved

_NEW = copyreg.__newobj__  # type: ignore[attr-defined]
_HOOKS = (
    "__getstate__",
    "__setstate__",
    "__reduce__",
    "__reduce_ex__",
    "__getnewargs__",
    "__getnewargs_ex__",
)
#: By class: the combinations of state and argument types that have passed the checks.
_passed: WeakKeyDictionary[type, set[tuple[str, ...]]] = WeakKeyDictionary()


class Unloadable(pickle.PicklingError):
    """An object that can be pickled but not unpickled."""


class CheckedReducers(dict[type, Reducer]):
    """The ``dispatch_table`` for one pickle; raises `Unloadable`. It checks one object of each class.

    It wraps `reducers`, the table that the pickler would otherwise use. Array views stay views within `value`.
    """

    def __init__(self, reducers: Mapping[type, Reducer], value: Any = None) -> None:
        self.views = ArrayViews(value)
        #: Not a `ChainMap`, whose lookups would slow down each durable call.
        self._tables = *getattr(reducers, "maps", [reducers]), REDUCERS
        #: Classes like the nodes of a graph: they hold a set or dict, and need their attributes to be hashed.
        self._nodes: set[type] = set()

    def __missing__(self, cls: type) -> Reducer:
        if cls is io.TextIOWrapper:
            return _reduce_file
        for table in self._tables:
            if cls in table:
                return self.setdefault(cls, table[cls])
        if issubclass(cls, type):
            raise KeyError(cls)  # a class with a metaclass, which is pickled by name
        if cls.__name__ == "ndarray" and cls.__module__ == "numpy":
            return self.setdefault(cls, self.views)
        if cls.__name__ == "memmap" and cls.__module__.startswith("numpy"):
            return _reduce_memmap
        if cls not in _passed:
            if (cls.__module__, cls.__name__) == ("distributed.client", "Future"):
                raise Unloadable(f"{DASK_FUTURE} would be restored without its data")
            check_hooks(cls)
        return self._reduce_first

    def _reduce_first(self, obj: Any) -> Any:
        """Check and reduce the first object of a class."""
        cls = type(obj)
        reduced = self._check(obj)
        note_saved(cls)
        with_names = reducer_with_names(cls)
        if not isinstance(obj, BaseException):  # whether an exception loads depends on its arguments
            self[cls] = with_names or default_reducer
        return reduced if with_names is None else with_names(obj)

    def _check(self, obj: Any) -> Any:
        cls = type(obj)
        reduced = default_reducer(obj)
        if not isinstance(reduced, tuple) or not 2 <= len(reduced) < len(Reduction._fields):
            return reduced  # a name, or with a function of its own that sets the state
        make, args, state, *_ = Reduction(*reduced)
        shape = tuple(type(part).__name__ for part in (state, *args))
        if shape not in _passed.get(cls, ()):
            try:
                _check_constructor(make, args)
                if make is _NEW and state is not None:
                    _check_state(args[0], state)
            except Exception as error:
                raise Unloadable(f"{LOADING} it would raise {_describe(error)}") from None
            _passed.setdefault(cls, set()).add(shape)
        if make is _NEW and _is_node(cls, state):
            self._nodes.add(cls)
        return reduced

    def check_cycles(self, value: Any) -> None:
        """After pickling `value`: refuse a cycle that puts an object into a set or dict before it has attributes."""
        if not self._nodes:
            return
        file = io.BytesIO()
        try:
            _SkeletonPickler(file, ChainMap(*self._tables), self._nodes).dump(value)
        except RecursionError:  # too deep to check
            return
        pickle.loads(file.getvalue())


def check_hooks(cls: type) -> None:
    """Raise `Unloadable` if pickle would call a method of `cls` without running its body."""
    for name in _HOOKS:
        hook = getattr(cls, name, None)
        if inspect.iscoroutinefunction(hook) or inspect.isasyncgenfunction(hook):
            raise Unloadable(f"pickle {NOT_AWAITED} {cls.__name__}.{name}")


def _describe(error: Exception) -> str:
    if isinstance(error, RecursionError):  # its message varies with the stack depth
        return "RecursionError: __getattr__ uses an attribute that is not set yet"
    return f"{type(error).__name__}: {error}"


def _reduce_file(file: Any) -> Any:
    for name in ("stdout", "stderr"):
        if file is getattr(sys, name):
            return getattr, (sys, name)
    raise Unloadable("an open file cannot be restored")  # cloudpickle would turn it into a StringIO


def _reduce_waitable(waitable: Any) -> Any:
    """Pickle asyncio's event or queue without its loop and its waiters, which a restore cannot recover."""
    return _NEW, (type(waitable),), unbound_state(waitable)


#: How a checkpoint saves these classes, unlike a message.
REDUCERS: dict[type, Reducer] = {
    **locks.REDUCERS,
    **async_locks.REDUCERS,
    **dict.fromkeys(
        (asyncio.Event, asyncio.Queue, asyncio.LifoQueue, asyncio.PriorityQueue),
        _reduce_waitable,
    ),
}


def _reduce_memmap(array: Any) -> Any:
    if array.mode in ("r+", "w+"):
        raise Unloadable("a writable memory map would be restored as a copy, detached from its file")
    return default_reducer(array)


def _check_constructor(make: Any, args: tuple[Any, ...]) -> None:
    """Raise if ``make(*args)`` would reject its arguments."""
    if make is _NEW:
        _bind(args[0].__new__, args)
    elif not inspect.isclass(make):
        _bind(make, args)
    elif type(make).__call__ is type.__call__:
        _bind(make.__new__, (make, *args))
        _bind(make.__init__, (None, *args))
        if issubclass(make, BaseException) and not hasattr(make, "__del__"):
            make(*args)


def _bind(function: Any, args: tuple[Any, ...]) -> None:
    """Raise if a Python function would reject these arguments."""
    # Not inspect.signature: it may be overridden, and takes a default of Parameter.empty for no default.
    if not isinstance(function, FunctionType):
        return
    code = function.__code__
    count = code.co_argcount
    names = code.co_varnames
    if len(args) > count and not code.co_flags & inspect.CO_VARARGS:
        raise TypeError(f"{function.__name__}() got too many arguments")
    required = max(0, count - len(function.__defaults__ or ()))
    missing = list(names[len(args) : required])
    keywords = names[count : count + code.co_kwonlyargcount]
    missing += [name for name in keywords if name not in (function.__kwdefaults__ or ())]
    if missing:
        raise TypeError(f"{function.__name__}() is missing the argument {missing[0]!r}")


def _check_state(cls: type, state: Any) -> None:
    """Raise if pickle could not give `state` to a new instance of a class without ``__setstate__``."""
    if hasattr(cls, "__setstate__"):
        return
    if hasattr(cls, "__getattr__"):
        empty = _empty_instance(cls)
        if empty is not None and hasattr(empty, "__setstate__") and not callable(empty.__setstate__):
            raise TypeError("__getattr__ must raise AttributeError for '__setstate__'")
        return
    parts = state if isinstance(state, tuple) and len(state) == 2 else (state,)
    if not all(part is None or isinstance(part, dict) for part in parts):
        raise TypeError("__getstate__ does not return a dict, and there is no __setstate__")


def _empty_instance(cls: Any) -> Any:
    """Return an instance without attributes; None if creating or discarding one might have side effects."""
    plain = cls.__new__ in (object.__new__, dict.__new__, list.__new__) and not hasattr(cls, "__del__")
    return cls.__new__(cls) if plain else None


def _is_node(cls: type, state: Any) -> bool:
    if type(state) is not dict or not inspect.isfunction(special_method(cls, "__hash__")):
        return False
    if any(isinstance(value, set | dict) for value in state.values()):
        try:
            hash(_empty_instance(cls))
        except Exception:
            return True
    return False


class _Placeholder:
    """Replaces an object in a trial load. With `needs_state`, it cannot be hashed before its state is set."""

    def __init__(self, needs_state: bool = False, *_: Any) -> None:
        self._needs_state = needs_state

    def __setstate__(self, _: Any) -> None:
        self._needs_state = False

    def __hash__(self) -> int:
        if self._needs_state:
            raise Unloadable(f"{LOADING} a reference cycle would call __hash__ before the attributes are set")
        return id(self)


class _SkeletonPickler(pickle.Pickler):
    """Pickles the structure of a value, with a `_Placeholder` for each object: loading it runs no application code."""

    def __init__(self, file: io.BytesIO, reducers: Mapping[type, Reducer], nodes: set[type]) -> None:
        super().__init__(file, protocol=5)
        self._reducers = reducers
        self._nodes = nodes

    def reducer_override(self, obj: Any) -> Any:
        if obj is _Placeholder:
            return NotImplemented
        if isinstance(obj, type | FunctionType | ModuleType | Enum):
            return _Placeholder, ()
        reduced = self._reducers.get(type(obj), default_reducer)(obj)
        if isinstance(reduced, str):
            return _Placeholder, ()
        parts = Reduction(*reduced)
        needs_state = type(obj) in self._nodes
        contents = [*(parts.items or ()), *(parts.pairs or ()), parts.state]
        return _Placeholder, (needs_state, parts.args), contents
