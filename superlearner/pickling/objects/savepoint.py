"""An actor's object or an entity as it was between two calls: an undo puts it back, and a checkpoint can store it.

A savepoint is taken for each call, so it pickles only data. It keeps classes, functions, constants and proxies by
reference, and a checkpoint pickles those with it. Checkpoints refer to this module's functions by name.
"""

from __future__ import annotations

import copyreg
import io
import operator
import pickle
from collections.abc import Iterator
from contextvars import ContextVar
from tempfile import TemporaryDirectory
from types import FunctionType, ModuleType
from typing import Any, NamedTuple

import cloudpickle

from superlearner._util.code_parts import named_globals, unwrap_method
from superlearner._util.user_code import is_user_code
from superlearner.pickling.classes.code_pickler import CodePickler
from superlearner.pickling.classes.variables import is_constant
from superlearner.pickling.objects.dict_savepoint import CopiedDict, DictSavepoint, Items
from superlearner.pickling.objects.durable_dict import DurableDict
from superlearner.pickling.objects.layouts import Layout
from superlearner.pickling.objects.loadable import CheckedReducers
from superlearner.pickling.objects.locks import once_unlocked
from superlearner.pickling.objects.reduction import Reduction
from superlearner.pickling.objects.references import is_value_class

#: What is kept by reference. A directory would be deleted when an undo replaces it by a copy.
_KEPT = (type, ModuleType, Layout, TemporaryDirectory)
#: The methods that affect whether and how an object is pickled and loaded.
_HOOKS = frozenset({
    "__getstate__", "__setstate__", "__reduce__", "__reduce_ex__", "__getnewargs__", "__getnewargs_ex__",
    "__getattr__", "__getattribute__", "__hash__",
})  # fmt: skip
_LOADERS = ("__setstate__", "__reduce__", "__reduce_ex__")
#: While a savepoint is loaded: what it keeps by reference, and the object to reuse for its value, if any.
_loading: ContextVar[tuple[list[Any], Any]] = ContextVar("savepoint")


class _Facts(NamedTuple):
    #: The objects such as ``MISSING = Marker()`` that a class has or uses, by id. A copy would not be equal.
    constants: dict[int, Any]
    #: Whether its objects have only a ``__dict__``, and whether that is also what pickle saves.
    has_only_dict: bool
    saves_dict: bool
    #: Whether the user has written a method that decides how its objects are loaded.
    has_loader: bool


class Constants(dict[type, _Facts]):
    """The constants of each class, and how it is pickled; the savepoints of one actor share them until a reload.

    If they `are_own`, no other entity can change them, so an undo also puts back the attributes of those in the value.
    """

    def __init__(self, *, are_own: bool = False) -> None:
        self.are_own = are_own
        #: Whether the user's code loads the objects of any class so far.
        self.has_loaders = False

    def __missing__(self, cls: type[Any]) -> _Facts:
        constants = {id(value): value for value in _variables(cls) if is_constant(value)}
        has_slots = any("__slots__" in vars(base) and vars(base)["__slots__"] for base in cls.__mro__)
        new: Any = cls.__new__
        has_only_dict = new is object.__new__ and bool(cls.__dictoffset__) and not has_slots
        has_hooks = (
            any(_HOOKS & vars(base).keys() for base in cls.__mro__[:-1]) or cls in copyreg.dispatch_table
        )
        facts = _Facts(constants, has_only_dict, has_only_dict and not has_hooks, _has_loader(cls))
        self.has_loaders |= facts.has_loader
        return self.setdefault(cls, facts)


def _has_loader(cls: type) -> bool:
    methods = (vars(base).get(name) for base in cls.__mro__ for name in _LOADERS)
    return any(type(method) is FunctionType and is_user_code(method.__code__) for method in methods)


def _variables(cls: type) -> Iterator[Any]:
    for base in cls.__mro__[:-1]:
        for member in map(unwrap_method, vars(base).copy().values()):
            yield from named_globals(member).values() if type(member) is FunctionType else (member,)


class Savepoint:
    """A value as it is now; raises if that cannot be pickled. Once pickled itself, it loads as that value.

    >>> from types import SimpleNamespace
    >>> account = SimpleNamespace(balance=100, orders=DurableDict(tea=1))
    >>> before = Savepoint(account, Constants())
    >>> account.balance -= account.orders.pop("tea")
    >>> before.restore()
    namespace(balance=100, orders=DurableDict({'tea': 1}))
    """

    __slots__ = ("_constants", "_dicts", "_kept", "_pickle")

    def __init__(self, value: Any, constants: Constants) -> None:
        self._constants = constants
        self._pickle, self._kept, self._dicts = once_unlocked(lambda: _dumps(value, constants))
        for one in self._dicts:
            one.begin()

    @property
    def size(self) -> int:
        """The bytes of its pickle."""
        return len(self._pickle)

    @property
    def is_intact(self) -> bool:
        """Whether a checkpoint can store it: no later change of a `DurableDict` has been recorded."""
        return all(one.is_intact for one in self._dicts)

    @property
    def runs_user_code(self) -> bool:
        """Whether `restore` may call a ``__setstate__`` or a constructor that the user has written."""
        return any(self._constants[kept].has_loader for kept in self._kept if issubclass(type(kept), type))

    @property
    def references(self) -> list[Any]:
        """What it keeps by reference, which includes all its classes and functions."""
        return [*self._kept, *(code for one in self._dicts for code in one.code)]

    def equals(self, other: Savepoint) -> bool:
        """Return whether another savepoint certainly has the same value."""
        if self._pickle != other._pickle or not _are_same(self._kept, other._kept):
            return False
        return [one.revision for one in self._dicts] == [one.revision for one in other._dicts]

    def matches(self, value: Any) -> bool:
        """Return whether `value` is certainly unchanged."""
        try:
            pickled, kept, _ = _dumps(value, self._constants)
        except Exception:
            return False
        return pickled == self._pickle and _are_same(kept, self._kept) and self.is_intact

    def restore(self, into: Any = None) -> Any:
        """Return a copy of the value, whose `DurableDict`s are the live ones, put back.

        If the value is no more than its attributes, the copy is made in `into`, which keeps its identity.
        """
        return _load(self._pickle, self._kept, into)

    def copy(self) -> Any:
        """Return a copy of an entity, and leave its live `DurableDict`s as they are."""
        kept = [CopiedDict(one) if type(one) is DictSavepoint else one for one in self._kept]
        return _load(self._pickle, kept)

    def release(self) -> None:
        """Declare that it is no longer needed, although no later savepoint replaces it."""
        for one in self._dicts:
            one.release()

    def __reduce__(self) -> tuple[Any, ...]:
        return _load, (pickle.PickleBuffer(self._pickle), self._kept)


def _are_same(kept: list[Any], others: list[Any]) -> bool:
    return all(map(operator.is_, map(_identity, kept), map(_identity, others)))


def _identity(kept: Any) -> Any:
    return kept.log if type(kept) is DictSavepoint else kept


def _dumps(value: Any, constants: Constants) -> tuple[bytes, list[Any], list[DictSavepoint]]:
    file = io.BytesIO()
    pickler = _Pickler(file, value, constants)
    file.write(_PREFIX)
    pickler.memo = _PREFIX_MEMO
    cloudpickle.Pickler.dump(pickler, value)  # without the variables of classes
    pickler.reducers.check_cycles(value)
    return file.getvalue(), pickler.kept, pickler.dicts


class _Pickler(CodePickler):
    def __init__(self, file: io.BytesIO, value: Any, constants: Constants) -> None:
        self.reducers = CheckedReducers(CodePickler.dispatch_table)
        self.dispatch_table = self.reducers  # type: ignore[misc,assignment] # only __init__ reads it
        super().__init__(file, protocol=5)
        self.kept: list[Any] = []
        self.dicts: list[DictSavepoint] = []
        self._value = value
        self._facts = constants
        #: The ids of the constants of the classes so far.
        self._constant_ids: set[int] = set()

    def reducer_override(self, obj: Any) -> Any:
        kind = type(obj)
        if obj is self._value:
            return self._reduce_value(obj)
        if kind is FunctionType:
            if obj.__module__ == __name__:
                return NotImplemented
            has_data = "<" in obj.__qualname__ and (obj.__closure__ or obj.__defaults__ or obj.__kwdefaults__)
            return super().reducer_override(obj) if has_data else self._keep(obj)
        if kind is DurableDict:
            self.dicts.append(DictSavepoint(obj))
            _, index = self._keep(self.dicts[-1])
            return _mapping, index, (*index, DictSavepoint.inline_items(obj)), None, None, _fill_mapping
        if issubclass(kind, type):
            self._constant_ids.update(self._facts[obj].constants)
        elif id(obj) in self._constant_ids and self._facts.are_own and kind.__dictoffset__:
            return *self._keep(obj), vars(obj), None, None, _set_attributes
        if issubclass(kind, _KEPT) or kind is object or id(obj) in self._constant_ids or is_value_class(kind):
            return self._keep(obj)
        return super().reducer_override(obj)

    def _keep(self, obj: Any) -> tuple[Any, tuple[int]]:
        self.kept.append(obj)
        return _kept, (len(self.kept) - 1,)

    def _reduce_value(self, obj: Any) -> Any:
        """Reduce the value so that it can be restored in place, if it has only a ``__dict__``."""
        cls = type(obj)
        facts = self._facts[cls]
        if facts.saves_dict:  # the usual case, which has nothing to check
            return _emptied, (cls,), vars(obj)
        reduced = self.reducers[cls](obj)
        if isinstance(reduced, str) or not facts.has_only_dict:
            return reduced
        make, args, *rest = Reduction(*reduced)
        is_plain = getattr(make, "__name__", "") == "__newobj__" and args == (cls,)
        return (_emptied, args, *rest) if is_plain else reduced


def _load(pickled: Any, kept: list[Any], into: Any = None) -> Any:
    token = _loading.set((kept, into))
    try:
        return pickle.loads(pickled)
    finally:
        _loading.reset(token)


def _kept(index: int) -> Any:
    kept, _ = _loading.get()
    return kept[index]


def _emptied(cls: type) -> Any:
    _, into = _loading.get()
    if type(into) is not cls:
        return object.__new__(cls)
    vars(into).clear()
    return into


def _set_attributes(obj: Any, attributes: dict[str, Any]) -> None:
    vars(obj).clear()
    vars(obj).update(attributes)


def _mapping(index: int) -> Any:
    return _kept(index).mapping()


def _fill_mapping(mapping: DurableDict[Any, Any], state: tuple[int, Items]) -> None:
    index, inline = state
    _kept(index).fill(mapping, inline)


def _pickled_functions() -> tuple[bytes, Any]:
    """Return the start of a pickle that has this module's loaders in its memo, and that memo."""
    file = io.BytesIO()
    pickler = pickle.Pickler(file, 5)
    pickler.dump((_kept, _emptied, _mapping, _fill_mapping))
    return file.getvalue().removesuffix(pickle.STOP) + pickle.POP, pickler.memo


#: Each savepoint continues from these, as looking up the functions by name is slower than pickling a small state.
_PREFIX, _PREFIX_MEMO = _pickled_functions()
