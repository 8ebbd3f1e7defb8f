"""`DurableDict`, and how a checkpoint saves it. Checkpoints refer to the class and to `_code` by name.

Each item has a number, in the order of insertion, and a record in a `ChangeLog`. A checkpoint updates the records of
the items that were set, or whose mutable values were handed out. An item that can be changed without a lookup, because
something else refers to a part of it, is *inline*: it is pickled with the rest of the state each time. That saves such
changes, and preserves what it shares with the state and with other items.

A small nested `DurableDict` is *embedded* in the record of its item, like any other value. A large one has segments of
its own, and its item is inline.

Records share their layouts, which are pickled with the state. A restore touches the items whose layout is outdated, so
that the next checkpoint rewrites them, and no record is more than one upgrade behind its class.
"""

import copyreg
import io
import itertools
import pickle
import reprlib
import weakref
from collections import ChainMap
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
from typing import Any, ClassVar, Self, final

from superlearner._util.stored_names import stored_as
from superlearner._util.value_parts import MAPPINGS
from superlearner.core.durability.change_log import ChangeLog, Record, SavedLog, Store
from superlearner.core.durability.code_table import CodeTable
from superlearner.core.durability.segments import SegmentId
from superlearner.pickling.classes.copied_modules import is_by_name
from superlearner.pickling.classes.fingerprints import NAMED_OBJECTS, SCALARS
from superlearner.pickling.objects.array_views import PICKLED_ITEMS
from superlearner.pickling.objects.inline_items import MAX_EMBEDDED, Reason, warn_if_many
from superlearner.pickling.objects.layouts import Layout
from superlearner.pickling.objects.loadable import REDUCERS, CheckedReducers
from superlearner.pickling.objects.own_functions import OwnFunctions
from superlearner.pickling.objects.references import SharingCheck, is_value

__name__ = stored_as("otp._state.durable_dict")

#: Each checkpoint checks the untouched inline items in turn, and stops once it has found this many still shared.
_RECHECKS = 4
_CODE_TYPES = (type, FunctionType, Layout, *NAMED_OBJECTS)
#: The last part of a saved dictionary. Up to release 0.5.0 it is missing, and records have no layouts.
_FORMAT = 2


@final
class DurableDict[K, V](MutableMapping[K, V]):
    """A mapping for the state of an actor or a GenServer, of which a checkpoint stores only what has changed.

    A checkpoint pickles a plain `dict` whole, so a durable call gets slower as the dict grows. A write to a
    `DurableDict` costs about the same at any size. Use one for many small entities, such as orders or sessions.

    It behaves like a `dict` that is saved with the state: it keeps the order of insertion, changes in place are saved,
    and objects that are mutable or compare by identity stay shared. Outside a sandbox, and in messages, it is an
    ordinary mapping.

    Parameters
    ----------
    items
        The initial items: a mapping, or an iterable of (key, value) pairs.
    **named
        More items, with strings as keys.

    Notes
    -----
    Looking up a mutable value makes the next checkpoint pickle that value, so avoid looping over all values in every
    call. While something else refers to a mutable part of a value, every checkpoint pickles it.

    It is not a `dict` and cannot be subclassed: pass ``dict(d)`` to functions such as `json.dumps`.

    Change it in place, because ``d | other`` and ``d.copy()`` are stored from scratch. Filling it, or a loop over its
    values, makes the next checkpoint several times as slow as a plain ``dict``'s.

    An item costs as much as in a plain ``dict`` while its mutable value is also referred to from elsewhere in the
    state, another key, a task, or the arguments of ``__init__``; from 1,000 such items, the sandbox's output has a
    warning that names the reason. The same holds for an object that compares by identity, such as a sentinel, for
    mutable keys, and for structured arrays of objects.

    Sharing something immutable is harmless, so each item simply stores a copy of it. That covers strings, dates, enum
    members, proxies of actors, and tuples of those, or frozen dataclasses of those with the default ``__eq__``. A class
    that cannot be imported is saved with each checkpoint for as long as a value uses it.

    A nested ``DurableDict`` of up to 64 KiB is stored as a part of its item, like a ``dict``. A larger one stores
    only its own changes, but adds up to 8 KiB to every checkpoint; from 50 of those, there is a warning. For many
    large tables, use one ``DurableDict`` with tuples as keys, as in ``self.rows[table, key]``.

    Shared references are detected, including NumPy's views, unless an extension module hides them from the garbage
    collector. All items are in memory, and mutable values also as pickles. A restore reads all of them, and the first
    checkpoint after a failover or migration writes them to the state directory again. The ``size`` of a checkpoint
    leaves out the *segments*, the files of items that it shares with other checkpoints.

    Examples
    --------
    >>> import superlearner as sl
    >>> class Shop:
    ...     def __init__(self):
    ...         self.carts = sl.DurableDict(ann=["tea"])
    ...
    ...     def add(self, customer, article):
    ...         self.carts.setdefault(customer, []).append(article)
    >>> shop = Shop()
    >>> shop.add("bob", "cake")
    >>> shop.carts
    DurableDict({'ann': ['tea'], 'bob': ['cake']})

    As a durable actor, the shop stores only Bob's cart before it replies:

    >>> shop = cluster.actor(Shop, name="shop")                # doctest: +SKIP
    >>> shop.add("bob", "cake").result()  # doctest: +SKIP
    """

    __slots__ = ("__weakref__", "_code", "_inline", "_items", "_log", "_next", "_numbers", "_touched")
    #: All instances in this OS process, by id. The weak reference also keeps `ClassPickle` from caching one.
    _instances: ClassVar[weakref.WeakValueDictionary[int, DurableDict[Any, Any]]] = (
        weakref.WeakValueDictionary()
    )
    #: The number of each key, and the item with each number.
    _numbers: dict[K, int]
    _items: dict[int, tuple[K, V]]
    #: An ordered set of the numbers of the items that may differ from their records.
    _touched: dict[int, None]
    #: The numbers of the inline items, least recently checked first. The reasons are unknown after a restore.
    _inline: dict[int, Reason | None]
    #: The classes and functions in records that cannot be imported, and the layouts; they are pickled with the state.
    _code: CodeTable
    _log: ChangeLog
    #: The highest number so far.
    _next: int

    def __new__(cls, /, *_args: Any, **_kwargs: Any) -> Self:
        """Create an empty dictionary; unpickling does not call ``__init__``."""
        self = super().__new__(cls)
        self._numbers = {}
        self._items = {}
        self._touched = {}
        self._inline = {}
        self._code = CodeTable({})
        self._log = ChangeLog()
        self._next = 0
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
        number = self._numbers.get(key)
        if number is None:
            self._next += 1
            number = self._next
            self._items[number] = (key, value)
            self._numbers[key] = number
        else:
            original_key, _ = self._items[number]  # a dict keeps 1 when 1.0 is set
            self._items[number] = (original_key, value)
        self._touched[number] = None

    def __delitem__(self, key: K) -> None:
        self._forget(self._numbers.pop(key))

    def _forget(self, number: int) -> tuple[K, V]:
        """Remove and return an item; the next checkpoint records that, unless none has seen the item."""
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
        _, number = self._numbers.popitem()
        return self._forget(number)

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
        code = (obj for obj in self._code.objects.values() if not isinstance(obj, Layout))
        return itertools.chain(itertools.chain.from_iterable(self._items.values()), code)

    def _inline_first(self) -> Iterator[tuple[K, V]]:
        """Yield the items, beginning with those that a checkpoint pickles with the state."""
        inline = [self._items[number] for number in self._inline if number in self._items]
        return itertools.chain(inline, self._items.values())

    def _save(self, store: Store) -> tuple[Any, ...]:
        """Record the changes, and return the argument for `__setstate__`."""
        log = self._updated_log()
        inline = {number: self._items[number] for number in self._inline}
        return self._code.objects, tuple(log.save(store)), inline, self._next, _FORMAT

    def _updated_log(self) -> ChangeLog:
        """Record the touched items, and those inline items that are found to be no longer shared."""
        if not self._touched and not self._inline:
            return self._log

        touched = self._touched
        self._touched = {}
        untouched = [number for number in self._inline if number not in touched]
        encoder = _Encoder(self._code)
        try:
            for number in touched:
                self._record(number, encoder)
                # A task or thread may have deleted a new item meanwhile, and found no record to remove.
                if number not in self._items and (number in self._log.records or number in self._inline):
                    self._record(number, encoder)
        except BaseException:
            self._touched |= touched
            raise

        still_inline = 0
        for number in untouched:
            self._record(number, encoder)
            if number in self._inline:
                still_inline += 1
            if still_inline == _RECHECKS:
                warn_if_many(self._inline.values())
                break

        # Rebuilding the dict frees the slots of removed keys, which slow down iteration.
        self._inline = dict(self._inline.items())
        self._code.prune()
        return self._log

    def _record(self, number: int, encoder: _Encoder) -> None:
        """Update the record of an item; if it cannot have one, make it the last inline item."""
        item = self._items.get(number)
        record: Record | None = item
        code: tuple[int, ...] = ()
        # An item whose key and value are scalars is its own record.
        if item is not None and not (type(item[0]) in SCALARS and type(item[1]) in SCALARS):
            encoded = encoder.encode(item)
            if isinstance(encoded, Reason):
                self._inline.pop(number, None)
                self._inline[number] = encoded
                self._code.use(number, ())
                return
            record, code = encoded

        old = self._log.records.get(number)
        # Only pickles are compared: equal scalars may differ, as 1 and True do.
        is_unchanged = record is old or (type(record) is type(old) is bytes and record == old)
        if not is_unchanged:
            self._log.put(number, record)
        if self._code.objects:
            self._code.use(number, code)
        self._inline.pop(number, None)

    def _loader_of(self, number: int) -> Callable[[], V] | None:
        """Implement `record_now`."""
        if number in self._touched or number in self._inline:
            self._record(number, _Encoder(self._code))
            self._touched.pop(number, None)
        if number in self._inline:
            return None
        self._code.prune()
        record = self._log.records[number]
        code = self._code.objects

        def load() -> V:
            with _setting(_loaded_code, (code, [])):
                item: tuple[K, V] = pickle.loads(record) if isinstance(record, bytes) else record
            return item[1]

        return load

    def _why_not_embedded(self) -> Reason | None:
        """Return why this dictionary cannot be a part of another one's record; None if it can."""
        if weakref.getweakrefcount(self) > 1:  # one is in `_instances`
            return Reason.SHARED
        # Otherwise its own `_save` updates the log, and the next checkpoint asks again.
        if not self._inline and self._log.size <= MAX_EMBEDDED:
            self._updated_log()
        if self._log.size > MAX_EMBEDDED:
            return Reason.NESTED
        if self._inline:
            return next(iter(self._inline.values())) or Reason.SHARED
        return None

    def _reduce_embedded(self) -> tuple[Any, ...]:
        """Reduce it for the record of another dictionary; unlike `__reduce__`, this touches no item."""
        self._log.drop_segments()
        return DurableDict, (), None, None, iter(self._items.values())

    def __setstate__(self, state: tuple[Any, ...]) -> None:
        code, saved, inline, self._next, *format_number = state
        if isinstance(code, list):  # written by release 0.3.0
            code = dict(enumerate(code))
        self._code = CodeTable(code)
        self._log = ChangeLog.load(SavedLog(*saved), _contents.get())
        self._inline = dict.fromkeys(inline)

        records = self._log.records | inline  # the record of an inline item is outdated
        outdated = {index for index, obj in code.items() if isinstance(obj, Layout) and not obj.is_current}
        used: list[int] = []
        loader_for = _record_loaders.get()
        with _setting(_loaded_code, (code, used)):
            for number in sorted(records):
                record = records[number]
                loads = loader_for(record) if loader_for and type(record) is bytes else pickle.loads
                item = loads(record) if type(record) is bytes else record
                self._items[number] = item
                self._numbers[item[0]] = number
                is_current = format_number and loads is pickle.loads and outdated.isdisjoint(used)
                if type(record) is bytes and not is_current:
                    self._touched[number] = None
                if used:
                    self._code.use(number, tuple(used))
                    used.clear()
        self._code.prune()

        if len(self._numbers) < len(self._items):
            raise pickle.UnpicklingError("some keys of a DurableDict have become equal")


class _Keys[K](KeysView[K]):
    _mapping: DurableDict[K, Any]

    def __reversed__(self) -> Iterator[K]:
        return reversed(self._mapping)


class _Values[V](ValuesView[V]):
    _mapping: DurableDict[Any, V]

    def __reversed__(self) -> Iterator[V]:
        return (self._mapping[key] for key in reversed(self._mapping))


class _Items[K, V](ItemsView[K, V]):
    _mapping: DurableDict[K, V]

    def __reversed__(self) -> Iterator[tuple[K, V]]:
        return ((key, self._mapping[key]) for key in reversed(self._mapping))


class _Encoder:
    """Pickles the items of one dictionary for one checkpoint; adds what cannot be imported to `code`."""

    def __init__(self, code: CodeTable) -> None:
        self._code = code
        #: Created on first use: items of scalars need neither.
        self._tools: tuple[SharingCheck, _RecordPickler] | None = None

    def encode(self, item: tuple[Any, Any]) -> tuple[bytes, tuple[int, ...]] | Reason:
        """Return the record of an item and the indexes of the code that it uses, or why it has to be inline."""
        if self._tools is None:
            self._tools = SharingCheck(DurableDict), _RecordPickler(self._code)
        sharing, pickler = self._tools
        try:
            if sharing.is_shared(item):
                return Reason.SHARED if is_value(item[0]) else Reason.KEY
            for nested in sharing.skipped:
                reason: Reason | None = nested._why_not_embedded()  # noqa: SLF001
                if reason is not None:
                    return reason
            return pickler.record(item, sharing)
        except Exception:  # the state's own pickler may succeed, and otherwise reports it
            return Reason.CODE


class _RecordPickler(pickle.Pickler):
    """Pickles items; refers to layouts, and to code that cannot be imported, by their index in `code`."""

    def __init__(self, code: CodeTable) -> None:
        self.dispatch_table = self._reducers = CheckedReducers(_RECORD_REDUCERS)
        self._file = io.BytesIO()
        super().__init__(self._file, protocol=5)
        self._code = code
        #: None for those that are pickled by name.
        self._indexes: dict[Any, int | None] = {obj: index for index, obj in code.objects.items()}
        self._indexes[_code] = None  # most records use this function, and `_new_index` is slow
        self._used: list[int] = []
        self._shared_functions: set[int] = set()
        self._functions: OwnFunctions | None = None

    def record(self, item: tuple[Any, Any], sharing: SharingCheck) -> tuple[bytes, tuple[int, ...]]:
        """Return the pickle of an item, and the indexes in it; `sharing` has just checked it."""
        self._shared_functions = sharing.shared_functions
        self._functions = OwnFunctions(sharing.own, self._code.objects.values()) if sharing.own else None
        self._reducers.views.begin(item)
        try:
            self.dump(item)
            self._reducers.check_cycles(item)
            return self._file.getvalue(), tuple(self._used)
        finally:
            self.memo = {}  # its references would count as sharing
            self._reducers.views.begin(None)
            self._used.clear()
            self._file.seek(0)
            self._file.truncate()

    def reducer_override(self, obj: Any) -> Any:
        if not issubclass(type(obj), _CODE_TYPES):
            return NotImplemented
        if self._functions is not None and id(obj) in self._functions.own:
            return self._functions.reduce(obj)
        if obj not in self._indexes:
            self._indexes[obj] = self._new_index(obj)
        index = self._indexes[obj]
        if index is None:
            return NotImplemented
        self._used.append(index)
        return _code, (index,)

    def _new_index(self, obj: Any) -> int | None:
        if isinstance(obj, type | FunctionType) and (obj.__module__ == "builtins" or is_by_name(obj)):
            return None
        if type(obj) is FunctionType and "<" in obj.__qualname__ and not self._is_checked(obj):
            raise pickle.PicklingError("a closure that __getstate__ has made may refer to the item")
        return self._code.add(obj)

    def _is_checked(self, function: FunctionType) -> bool:
        is_template = self._functions is not None and id(function) in self._functions.templates
        return is_template or id(function) in self._shared_functions


def _code(index: int) -> Any:
    """Return a class, function or layout to the record that is being unpickled, and note that it uses it."""
    objects, used = _loaded_code.get()
    used.append(index)
    return objects[index]


class Saving:
    """The `DurableDict`s in one checkpoint; their new segments are added to `store`."""

    def __init__(self, store: Store) -> None:
        self._store = store
        #: The segments that each state needs, by its path in the supervision tree.
        self.needed: dict[Any, list[SegmentId]] = {}
        self._path: Any = None
        #: By id: a state may be pickled several times, and several states may hold one dictionary.
        self._saved: dict[int, tuple[DurableDict[Any, Any], Any]] = {}
        self._saved_logs: dict[ChangeLog, SavedLog] = {}
        self._complete = False

    def save_only(self, path: Any, mapping: DurableDict[Any, Any]) -> None:
        """Save one dictionary of the state at `path` now, before a forked child pickles the state.

        The child then pickles any other dictionary whole, so it creates no segment that its parent does not know.
        """
        self.dump(path, lambda: self.reduce(mapping))
        self._complete = True

    def dump[T](self, path: Any, dump: Callable[[], T]) -> T:
        """Call `dump`, which pickles the state at `path`."""
        self._path = path
        with _setting(_saving, self):
            return dump()

    def reduce(self, mapping: DurableDict[Any, Any]) -> tuple[Any, ...]:
        """Reduce a dictionary to its latest changes and the ids of its segments."""
        if id(mapping) not in self._saved:
            if self._complete:
                return mapping.__reduce__()
            self._saved[id(mapping)] = mapping, mapping._save(self._store)  # noqa: SLF001
        else:  # a shard tries again after it has replaced an inline item that cannot be pickled
            _, _, inline, *_ = self._saved[id(mapping)][1]
            inline |= {number: mapping._items.get(number, item) for number, item in inline.items()}  # noqa: SLF001
        self._need(mapping._log)  # noqa: SLF001
        return DurableDict, (), self._saved[id(mapping)][1]

    def save_log(self, log: ChangeLog) -> SavedLog:
        """Save the records of a dictionary as they are, without its latest changes."""
        if log not in self._saved_logs:
            self._saved_logs[log] = log.save(self._store)
        self._need(log)
        return self._saved_logs[log]

    def _need(self, log: ChangeLog) -> None:
        if segments := log.segments:
            self.needed.setdefault(self._path, []).extend(segments)


def peek[K, V](mapping: DurableDict[K, V], key: K) -> V:
    """Return a value that the caller will neither change nor keep; the next checkpoint does not pickle it."""
    return mapping._items[mapping._numbers[key]][1]  # noqa: SLF001


def peek_items[K, V](mapping: DurableDict[K, V]) -> Iterable[tuple[K, V]]:
    """Return a view of the items, under the same terms as `peek`."""
    return mapping._items.values()  # noqa: SLF001


def unrecorded_items[K, V](mapping: DurableDict[K, V]) -> list[tuple[K, V]]:
    """Return the items that are inline, or may have changed since their records were made."""
    items = map(mapping._items.get, mapping._inline | mapping._touched)  # noqa: SLF001
    return list(filter(None, items))


def record_now[K, V](mapping: DurableDict[K, V], key: K) -> Callable[[], V] | None:
    """Update an item's record ahead of the next checkpoint; nothing else may refer to its value.

    Return a function that loads a copy of the value as it is now, or None if the item is inline.
    """
    return mapping._loader_of(mapping._numbers[key])  # noqa: SLF001


def is_recorded(mapping: DurableDict[Any, Any], key: Any) -> bool:
    """Return whether the next checkpoint keeps an item's record, and does not look at its value."""
    number = mapping._numbers[key]  # noqa: SLF001
    return number not in mapping._touched and number not in mapping._inline  # noqa: SLF001


def revision_of(mapping: DurableDict[Any, Any]) -> int:
    """Return a number that changes with each record."""
    return mapping._log.revision  # noqa: SLF001


def code_in(mapping: DurableDict[Any, Any]) -> list[Any]:
    """Return the classes and functions that the records refer to."""
    return list(mapping._code.objects.values())  # noqa: SLF001


def touch_all(mapping: DurableDict[Any, Any]) -> None:
    """Make the next checkpoint pickle every item again."""
    mapping._touched |= dict.fromkeys(mapping._items)  # noqa: SLF001


MAPPINGS[DurableDict] = peek_items
PICKLED_ITEMS[DurableDict] = unrecorded_items


def any_exist() -> bool:
    """Return whether this OS process has a `DurableDict`."""
    return bool(DurableDict._instances)  # noqa: SLF001


def all_small(besides: object = None) -> bool:
    """Return whether no `DurableDict` of this OS process, other than `besides`, needs a segment."""
    # Weak references, because a list of the dictionaries would make each nested one look shared.
    for reference in DurableDict._instances.valuerefs():  # noqa: SLF001
        mapping = reference()
        if mapping is None or mapping is besides:
            continue
        if not mapping._updated_log().is_small:  # noqa: SLF001
            return False
    return True


@contextmanager
def _setting[T](variable: ContextVar[T], value: T) -> Iterator[None]:
    """Give a context variable a value within the block."""
    token = variable.set(value)
    try:
        yield
    finally:
        variable.reset(token)


def loading(contents: Mapping[SegmentId, bytes]) -> Any:
    """Return a context in which a state that needs these segments can be unpickled."""
    return _setting(_contents, contents)


def loading_records(loader_for: Callable[[bytes], Callable[[bytes], Any]]) -> Any:
    """Return a context that picks the loader of each record. Unless that is `pickle.loads`, the record is rewritten."""
    return _setting(_record_loaders, loader_for)


def _reduce(mapping: DurableDict[Any, Any]) -> tuple[Any, ...]:
    """Reduce a dictionary in a state: to its changes if a `Saving` is in progress, otherwise to all its items."""
    saving = _saving.get(None)
    return mapping.__reduce__() if saving is None else saving.reduce(mapping)


_saving: ContextVar[Saving] = ContextVar("saving")
_contents: ContextVar[Mapping[SegmentId, bytes]] = ContextVar("contents")
_record_loaders: ContextVar[Any] = ContextVar("record loaders", default=None)
_loaded_code: ContextVar[tuple[Mapping[int, Any], list[int]]] = ContextVar("code")
_RECORD_REDUCERS: Mapping[type, Any] = ChainMap(
    {DurableDict: DurableDict._reduce_embedded},  # noqa: SLF001
    copyreg.dispatch_table,
)
REDUCERS[DurableDict] = _reduce
