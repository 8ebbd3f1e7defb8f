"""Saves a NumPy view as a view of the array that it shares its memory with, if the user's own objects hold both.

Arrays in the objects of libraries stay copies: pandas counts the views of a frame itself, and would write through one
that it has not made. Checkpoints refer to `_view` by name.
"""

import gc
import sys
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from types import SimpleNamespace
from typing import Any

from superlearner._util.value_parts import container_base
from superlearner.pickling.classes import identity
from superlearner.pickling.classes.class_state import find_variables
from superlearner.pickling.classes.copied_modules import is_by_name
from superlearner.pickling.classes.fingerprints import SCALARS, is_library_code, special_method
from superlearner.pickling.objects.reduction import default_reducer

_PLAIN = frozenset({dict, list, tuple})
#: The methods by which a class may leave an array out.
_HOOKS = ("__getstate__", "__reduce__", "__reduce_ex__")
#: The packages of this process's actors, which are the user's own even if they are installed.
_own_packages: set[str] = set()
#: For a mapping that stores some items apart: a function that returns those that are pickled with it.
PICKLED_ITEMS: dict[type, Callable[[Any], Iterable[Any]]] = {}


def note_own_package(cls: type) -> None:
    """Count the classes in the package of an actor's class as the user's own."""
    if _package(cls) not in ("numpy", "pandas", "superlearner"):
        _own_packages.add(_package(cls))


def _package(cls: type) -> str:
    return str(cls.__module__).partition(".")[0]


def _ndarray() -> Any:
    return getattr(sys.modules.get("numpy"), "ndarray", None)


def base_of(obj: Any) -> Any:
    """Return the array of which this is a view; None for anything else."""
    ndarray = _ndarray()
    return obj.base if type(obj) is ndarray and type(obj.base) is ndarray else None


class ArrayViews:
    """The reducer for the arrays in one value."""

    def __init__(self, value: Any) -> None:
        self.begin(value)

    def begin(self, value: Any) -> None:
        """Prepare for another value."""
        self._value = value
        #: By the id of a view: the array that it is a part of. The search is slow, so it waits for a candidate.
        self._parents: dict[int, Any] | None = None

    def __call__(self, array: Any) -> Any:
        if not _has_shared_base(array):
            return default_reducer(array)
        if self._parents is None:
            self._parents = _find_parents(self._value)
        if (parent := self._parents.get(id(array))) is None:
            return default_reducer(array)
        offset = _address(array) - _address(parent)
        return _view, (parent, offset, array.shape, array.strides, array.dtype, array.flags.writeable)


def _view(parent: Any, offset: int, shape: Any, strides: Any, dtype: Any, is_writable: bool) -> Any:
    memory = parent.reshape(-1, order="A").view("u1")
    view = _ndarray()(shape, dtype, memory, offset, strides)
    view.flags.writeable = is_writable
    return view


def _has_shared_base(array: Any) -> bool:
    """Return whether anything else refers to an array that this one is a view of. Each restored array is a view."""
    while base_of(array) is not None:
        if sys.getrefcount(array.base) > 2:  # the view, and the argument
            return True
        array = array.base
    return False


def _find_parents(value: Any) -> dict[int, Any]:
    by_memory: defaultdict[int, list[Any]] = defaultdict(list)
    for array in _own_arrays(value):
        if array.size and array.dtype.isnative and not array.dtype.hasobject:
            by_memory[id(_outermost(array))].append(array)

    return {view: parent for arrays in by_memory.values() for view, parent in _sweep(arrays)}


def _sweep(arrays: list[Any]) -> Iterator[tuple[int, Any]]:
    """Yield the id of each array that lies within a contiguous one, and that one. All share their memory."""
    spans = {id(array): _span(array) for array in arrays}

    def order(array: Any) -> tuple[Any, ...]:
        span = spans[id(array)]
        return (
            span.start,
            -span.stop,
            not array.flags.writeable,
            not array.flags.forc,
            _has_shared_base(array),
        )

    # The one that reaches furthest so far, by whether it is writable. A read-only one is restored without that right.
    wholes: dict[bool, Any] = {}
    for array in sorted(arrays, key=order):
        is_writable = array.flags.writeable
        candidates = [wholes[key] for key in (True, is_writable) if key in wholes]
        parent = next((one for one in candidates if spans[id(one)].stop >= spans[id(array)].stop), None)
        if parent is not None:
            yield id(array), parent
        elif array.flags.forc:
            wholes[is_writable] = array


def _outermost(array: Any) -> Any:
    while (base := base_of(array)) is not None:
        array = base
    return array


def _address(array: Any) -> int:
    address: int = array.__array_interface__["data"][0]
    return address


def _span(array: Any) -> range:
    """Return the addresses from an array's first byte to its last."""
    steps = [(length - 1) * stride for length, stride in zip(array.shape, array.strides, strict=True)]
    start = _address(array)
    return range(
        start + sum(min(step, 0) for step in steps),
        start + sum(max(step, 0) for step in steps) + array.itemsize,
    )


def _own_arrays(value: Any) -> Iterator[Any]:
    """Yield the arrays in a value's containers, in the user's objects, and in the variables of their classes."""
    ndarray = _ndarray()
    readers: dict[type, Callable[[Any], Iterable[Any]]] = {}
    seen: dict[int, Any] = {}
    pending = [value]
    while pending:  # level by level, so that the garbage collector reads all plain containers in one call
        found = {id(obj): obj for obj in pending if type(obj) not in SCALARS and id(obj) not in seen}
        seen |= found
        pending = gc.get_referents(*[obj for obj in found.values() if type(obj) in _PLAIN])
        for obj in [obj for obj in found.values() if type(obj) not in _PLAIN]:
            kind = type(obj)
            if kind is ndarray:
                yield obj
                continue
            if kind not in readers:
                readers[kind] = _reader_for(obj)
            pending += readers[kind](obj)


def _reader_for(obj: Any) -> Callable[[Any], Iterable[Any]]:
    """Return the function that lists what is saved with the objects of a class, unless they are a library's."""
    kind = type(obj)
    if kind in PICKLED_ITEMS:
        return PICKLED_ITEMS[kind]
    if issubclass(kind, type):
        return _variables
    is_container = kind is SimpleNamespace or container_base(obj) is not None
    if is_container and _package(kind) in ("builtins", "collections", "superlearner", "types"):
        return gc.get_referents
    if _package(kind) == "builtins" or (_package(kind) not in _own_packages and is_library_code(kind)):
        return lambda _: ()
    has_hook = any(special_method(kind, name) is not special_method(object, name) for name in _HOOKS)
    return (lambda one: [type(one), default_reducer(one)]) if has_hook else gc.get_referents


def _variables(cls: type) -> list[Any]:
    if cls not in identity.records or is_by_name(cls):
        return []
    return [variable.value for variable in find_variables(cls, is_by_name).values()]
