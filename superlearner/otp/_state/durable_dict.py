"""`DurableDict`, and how a checkpoint saves it. Checkpoints refer to the class and to `_code` by name.

Each item has a number, in the order of insertion, and a record in a `ChangeLog`. A checkpoint updates the records of
the items that were set, or whose mutable values were handed out. An item that can be changed without a lookup, because
something else refers to a part of it, is *inline*: it is pickled with the rest of the state each time. That saves such
changes, and preserves what it shares with the state and with other items.
"""

from __future__ import annotations

import copyreg
import functools
import io
import itertools
import logging
import pickle
import reprlib
from collections.abc import (
    Callable,
    ItemsView,
    Iterable,
    Iterator,
    KeysView,
    Mapping,
    MutableMapping,
    ValuesView,
)
from contextlib import contextmanager
from contextvars import ContextVar
from types import FunctionType
from typing import Any, ClassVar, Self, TypeVar, final
from weakref import WeakValueDictionary

from cloudpickle.cloudpickle import _should_pickle_by_reference

from superlearner.core.durability.change_log import ChangeLog, Record, SavedLog, Store
from superlearner.core.durability.segments import SegmentId
from superlearner.otp._classes.fingerprints import SCALARS
from superlearner.otp._state.loadable import REDUCERS, CheckedReducers
from superlearner.otp._state.references import SharingCheck

K = TypeVar("K")
V = TypeVar("V")
T = TypeVar("T")
#: A checkpoint stops checking untouched inline items, which it does in turn, when this many are still shared.
_RECHECKS = 4
#: From this many inline items that stay shared, a warning says why checkpoints are slow.
_MANY_INLINE = 1000


@final
class DurableDict(MutableMapping[K, V]):
    """A mapping for the state of an actor or a GenServer, of which a checkpoint stores only what has changed.

    It takes the arguments of `dict` and keeps the order of insertion. Changes in place are saved too, and objects that
    values share stay shared. Outside a sandbox, and in messages, it is an ordinary mapping.

    >>> orders = DurableDict(ann=["tea"])
    >>> orders.setdefault("bob", []).append("cake")
    >>> orders
    DurableDict({'ann': ['tea'], 'bob': ['cake']})
    """

    __slots__ = ("__weakref__", "_code", "_inline", "_items", "_log", "_next", "_numbers", "_touched")
    #: All instances in this OS process, by id. The weak reference also keeps `ClassPickle` from caching one.
    _instances: ClassVar[WeakValueDictionary[int, DurableDict[Any, Any]]] = WeakValueDictionary()
    _numbers: dict[K, int]
    _items: dict[int, tuple[K, V]]
    #: Ordered sets of numbers: the items that may differ from their records, and those that are inline.
    _touched: dict[int, None]
    _inline: dict[int, None]
    #: The classes and functions in records that cannot be imported; they are pickled with the state.
    _code: list[Any]
    _log: ChangeLog
    _next: int

    def __new__(cls, /, *_args: Any, **_kwargs: Any) -> Self:
        """Create an empty dictionary; unpickling does not call ``__init__``."""
        self = super().__new__(cls)
        self._numbers = {}
        self._items = {}
        self._touched = {}
        self._inline = {}
        self._code, self._log, self._next = [], ChangeLog(), 0
        cls._instances[id(self)] = self
        return self

    def __init__(self, items: Mapping[K, V] | Iterable[tuple[K, V]] = (), /, **named: V) -> None:
        self.update(items, **named)

    def __init_subclass__(cls) -> None:
        raise TypeError(f"DurableDict cannot be subclassed; give {cls.__name__} one as an attribute instead.")

    def __getitem__(self, key: K) -> V:
        number = self._numbers[key]
        value = self._items[number][1]
        if type(value) not in SCALARS:
            self._touched[number] = None
        return value

    def __setitem__(self, key: K, value: V) -> None:
        if (number := self._numbers.get(key)) is None:
            number = self._next = self._next + 1
            self._items[number] = (key, value)
            self._numbers[key] = number
        else:
            self._items[number] = self._items[number][0], value
        self._touched[number] = None

    def __delitem__(self, key: K) -> None:
        self._forget(self._numbers.pop(key))

    def _forget(self, number: int) -> tuple[K, V]:
        item = self._items.pop(number)
        if number in self._log.records or number in self._inline:
            self._touched[number] = None
        else:
            self._touched.pop(number, None)
        return item

    def __contains__(self, key: object) -> bool:
        return key in self._numbers

    def __iter__(self) -> Iterator[K]:
        return iter(self._numbers)

    def __reversed__(self) -> Iterator[K]:
        return reversed(self._numbers)

    def __len__(self) -> int:
        return len(self._numbers)

    @reprlib.recursive_repr()
    def __repr__(self) -> str:
        return f"DurableDict({dict(self._items.values())!r})"

    def keys(self) -> KeysView[K]:
        """Return a view of the keys."""
        return _Keys(self)

    def values(self) -> ValuesView[V]:
        """Return a view of the values."""
        return _Values(self)

    def items(self) -> ItemsView[K, V]:
        """Return a view of the items."""
        return _Items(self)

    def popitem(self) -> tuple[K, V]:
        """Remove and return the last item, as `dict` does."""
        key, value = self._forget(self._numbers.popitem()[1])
        return key, value

    @classmethod
    def fromkeys(cls, keys: Iterable[K], value: Any = None) -> DurableDict[K, Any]:
        """Return a dictionary that maps each key to `value`."""
        return DurableDict(dict.fromkeys(keys, value))

    def __or__(self, other: Mapping[K, V]) -> DurableDict[K, V]:
        return DurableDict({**self, **other})

    def __ror__(self, other: Mapping[K, V]) -> DurableDict[K, V]:
        return DurableDict({**other, **self})

    def __ior__(self, other: Mapping[K, V] | Iterable[tuple[K, V]]) -> Self:
        self.update(other)
        return self

    def copy(self) -> DurableDict[K, V]:
        """Return a shallow copy."""
        return DurableDict(self.items())

    def __reduce__(self) -> tuple[Any, ...]:
        return DurableDict, (), None, None, iter(self.items())

    # -- Checkpoints

    def _references(self) -> Iterator[Any]:
        """Yield the application's objects that it holds."""
        return itertools.chain(itertools.chain.from_iterable(self._items.values()), self._code)

    def _inline_first(self) -> Iterator[tuple[K, V]]:
        """Yield the items, beginning with those that a checkpoint pickles with the state."""
        inline = [self._items[number] for number in self._inline if number in self._items]
        return itertools.chain(inline, self._items.values())

    def _save(self, store: Store) -> tuple[Any, ...]:
        """Record the changes, and return the argument for `__setstate__`."""
        log = self._updated_log()
        inline = {number: self._items[number] for number in self._inline}
        return self._code, tuple(log.save(store)), inline, self._next

    def _updated_log(self) -> ChangeLog:
        touched = self._touched
        self._touched = {}
        untouched = [number for number in self._inline if number not in touched]
        encoder = _Encoder(self._code)
        shared = 0
        try:
            for number in touched:
                self._record(number, encoder)
        except BaseException:
            self._touched |= touched
            raise
        for number in untouched:
            if (shared := shared + (not self._record(number, encoder))) == _RECHECKS:
                if len(self._inline) >= _MANY_INLINE:
                    _warn_of_inline_items()
                break
        self._inline = dict(self._inline.items())  # compact again
        return self._log

    def _record(self, number: int, encoder: _Encoder) -> bool:
        """Update the record of an item; if it cannot have one, make it the last inline item, and return False."""
        item = self._items.get(number)
        old = self._log.records.get(number)
        record = None if item is None else encoder.encode(item)
        done = item is None or record is not None
        # Equal scalars may differ, as 1 and True do.
        if done and record is not old and not (type(record) is type(old) is bytes and record == old):
            self._log.put(number, record)
        self._inline.pop(number, None)
        if not done:
            self._inline[number] = None
        return done

    def __setstate__(self, state: tuple[Any, ...]) -> None:
        self._code, saved, inline, self._next = state
        self._log = ChangeLog.load(SavedLog(*saved), _contents.get())
        records = self._log.records | inline  # the record of an inline item is outdated
        with _setting(_loaded_code, self._code):
            for number in sorted(records):
                record = records[number]
                self._items[number] = item = pickle.loads(record) if type(record) is bytes else record
                self._numbers[item[0]] = number
        if len(self._numbers) < len(self._items):
            raise pickle.UnpicklingError("some keys of a DurableDict have become equal")
        self._inline = dict.fromkeys(inline)


class _Keys(KeysView[K]):
    _mapping: DurableDict[K, Any]

    def __reversed__(self) -> Iterator[K]:
        return reversed(self._mapping)


class _Values(ValuesView[V]):
    _mapping: DurableDict[Any, V]

    def __reversed__(self) -> Iterator[V]:
        return (self._mapping[key] for key in reversed(self._mapping))


class _Items(ItemsView[K, V]):
    _mapping: DurableDict[K, V]

    def __reversed__(self) -> Iterator[tuple[K, V]]:
        return ((key, self._mapping[key]) for key in reversed(self._mapping))


class _Encoder(pickle.Pickler):
    """Makes the records of one checkpoint; adds the classes and functions that cannot be imported to `code`."""

    def __init__(self, code: list[Any]) -> None:
        self.dispatch_table = self._reducers = CheckedReducers(copyreg.dispatch_table)
        self._reducers[DurableDict] = DurableDict.__reduce__  # one that a value's own hook returns
        self._file = io.BytesIO()
        super().__init__(self._file, protocol=5)
        self._sharing = SharingCheck(DurableDict)
        self._code = code
        self._reduced: dict[Any, Any] = {obj: (_code, (index,)) for index, obj in enumerate(code)}

    def encode(self, item: tuple[Any, Any]) -> Record | None:
        """Return the record of an item; None if it has to be inline."""
        if type(item[0]) in SCALARS and type(item[1]) in SCALARS:
            return item
        try:
            if self._sharing.is_shared(item):
                return None
            self.dump(item)
            self._reducers.check_cycles(item)
            return self._file.getvalue()
        except Exception:  # the state's own pickler may succeed, and otherwise reports it
            return None
        finally:
            self.memo = {}  # its references would count as sharing
            self._file.truncate(self._file.seek(0))

    def reducer_override(self, obj: Any) -> Any:
        if not issubclass(type(obj), type | FunctionType):
            return NotImplemented
        if obj not in self._reduced:
            if obj.__module__ == "builtins" or _should_pickle_by_reference(obj):
                self._reduced[obj] = NotImplemented
            elif type(obj) is FunctionType and "<" in obj.__qualname__:
                raise pickle.PicklingError("a closure or lambda may hold a state of its own")
            else:
                self._reduced[obj] = _code, (len(self._code),)
                self._code.append(obj)
        return self._reduced[obj]


@functools.cache
def _warn_of_inline_items() -> None:
    logging.getLogger(__name__).warning(
        "Every checkpoint pickles many values of a DurableDict, because something else, such as the arguments of "
        "__init__, refers to their mutable parts. Nothing is lost, but calls are slow. Store copies instead."
    )


def _code(index: int) -> Any:
    return _loaded_code.get()[index]


class Saving:
    """The `DurableDict`s in one checkpoint; their new segments are added to `store`."""

    def __init__(self, store: Store) -> None:
        self._store = store
        #: The segments that each state needs, by its path in the supervision tree.
        self.needed: dict[Any, list[SegmentId]] = {}
        self._path: Any = None
        #: By id: a state may be pickled several times, and several states may hold one dictionary.
        self._saved: dict[int, tuple[DurableDict[Any, Any], Any]] = {}

    def dump(self, path: Any, dump: Callable[[], T]) -> T:
        """Call `dump`, which pickles the state at `path`."""
        self._path = path
        with _setting(_saving, self):
            return dump()

    def reduce(self, mapping: DurableDict[Any, Any]) -> tuple[Any, ...]:
        """Reduce a dictionary to its latest changes and the ids of its segments."""
        if id(mapping) not in self._saved:
            self._saved[id(mapping)] = mapping, mapping._save(self._store)  # noqa: SLF001
        if segments := mapping._log.segments:  # noqa: SLF001
            self.needed.setdefault(self._path, []).extend(segments)
        return DurableDict, (), self._saved[id(mapping)][1]


def any_exist() -> bool:
    return bool(DurableDict._instances)  # noqa: SLF001


def all_small() -> bool:
    """Return whether no `DurableDict` of this OS process needs a segment."""
    return all(one._updated_log().is_small for one in list(DurableDict._instances.values()))  # noqa: SLF001


@contextmanager
def _setting(variable: ContextVar[T], value: T) -> Iterator[None]:
    token = variable.set(value)
    try:
        yield
    finally:
        variable.reset(token)


def loading(contents: Mapping[SegmentId, bytes]) -> Any:
    """Return a context in which a state that needs these segments can be unpickled."""
    return _setting(_contents, contents)


def _reduce(mapping: DurableDict[Any, Any]) -> tuple[Any, ...]:
    saving = _saving.get(None)
    return mapping.__reduce__() if saving is None else saving.reduce(mapping)


_saving: ContextVar[Saving] = ContextVar("saving")
_contents: ContextVar[Mapping[SegmentId, bytes]] = ContextVar("contents")
_loaded_code: ContextVar[list[Any]] = ContextVar("code")
REDUCERS[DurableDict] = _reduce
