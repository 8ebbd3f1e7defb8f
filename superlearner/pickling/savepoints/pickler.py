"""Writes the pickle of a savepoint.

That happens for each call, so it has only data. It keeps classes, functions, constants and proxies by reference, and a
checkpoint pickles those with it.
"""

import copyreg
import io
import operator
import pickle
import threading
from collections.abc import Collection, Iterator
from contextlib import suppress
from tempfile import TemporaryDirectory
from types import FunctionType, MethodType, ModuleType
from typing import Any, NamedTuple

import cloudpickle

from superlearner._util.code_parts import named_globals, unwrap_method
from superlearner._util.user_code import is_user_code, is_user_file
from superlearner.pickling.classes.code_pickler import CodePickler
from superlearner.pickling.classes.copied_modules import is_by_name
from superlearner.pickling.classes.fingerprints import NAMED_OBJECTS
from superlearner.pickling.classes.variables import is_constant, is_plain
from superlearner.pickling.objects.durable_dict import DurableDict
from superlearner.pickling.objects.layouts import Layout
from superlearner.pickling.objects.loadable import CheckedReducers
from superlearner.pickling.objects.own_functions import OwnFunctions
from superlearner.pickling.objects.reduction import Reduction
from superlearner.pickling.objects.references import is_value_class
from superlearner.pickling.savepoints import loaders
from superlearner.pickling.savepoints.dicts import DictSavepoint
from superlearner.pickling.savepoints.loaders import _emptied, _fill_mapping, _kept, _mapping, _set_attributes
from superlearner.pickling.savepoints.variables import CONTAINERS, Values, contents_of

#: What is kept by reference. A directory would be deleted when an undo replaces it by a copy.
_KEPT = (type, ModuleType, Layout, TemporaryDirectory, *NAMED_OBJECTS)
#: In a variable, a copy must not replace these, even while they are held.
_LOCKS = (type(threading.Lock()), type(threading.RLock()), threading.Condition)
#: The methods that affect whether and how an object is pickled and loaded.
_HOOKS = frozenset({
    "__getstate__", "__setstate__", "__reduce__", "__reduce_ex__", "__getnewargs__", "__getnewargs_ex__",
    "__getattr__", "__getattribute__", "__hash__",
})  # fmt: skip
_LOADERS = ("__setstate__", "__reduce__", "__reduce_ex__", "__del__")


class _Facts(NamedTuple):
    #: The objects such as ``MISSING = Marker()`` that a class has or uses, by id. A copy would not be equal.
    constants: dict[int, Any]
    #: Whether its objects have only a ``__dict__``, and whether that is also what pickle saves.
    has_only_dict: bool
    saves_dict: bool
    #: Whether the user has written a method that decides how its objects are loaded, or that finalizes a copy.
    has_loader: bool
    #: Whether it is the user's, and an undo can give its objects their attributes in place.
    is_plain: bool
    is_by_name: bool


class Constants(dict[type, _Facts]):
    """The constants of each class, and how it is pickled; the savepoints of one actor share them until a reload.

    If they `are_own`, no other entity can change them, so an undo also puts back the attributes of those in the value.
    """

    def __init__(self, *, are_own: bool = False) -> None:
        self.are_own = are_own
        #: Whether the user's code loads the objects of any class so far.
        self.has_loaders = False
        #: For the closures so far, by id: functions with the same code and globals, but no data.
        self.templates: dict[int, FunctionType] = {}

    def __missing__(self, cls: type[Any]) -> _Facts:
        constants = {id(value): value for value in _named_values(cls) if is_constant(value)}
        has_slots = any("__slots__" in vars(base) and vars(base)["__slots__"] for base in cls.__mro__)
        new: Any = cls.__new__
        has_only_dict = new is object.__new__ and bool(cls.__dictoffset__) and not has_slots
        has_hooks = (
            any(_HOOKS & vars(base).keys() for base in cls.__mro__[:-1]) or cls in copyreg.dispatch_table
        )
        facts = _Facts(
            constants,
            has_only_dict,
            saves_dict=has_only_dict and not has_hooks,
            has_loader=_has_loader(cls),
            is_plain=has_only_dict and is_plain(cls),
            is_by_name=is_by_name(cls),
        )
        self.has_loaders |= facts.has_loader
        return self.setdefault(cls, facts)

    def have_loaders(self, kept: list[Any]) -> bool:
        """Return whether the user's code loads the objects of a class in this list."""
        return any(self[obj].has_loader for obj in kept if issubclass(type(obj), type))


def _has_loader(cls: type) -> bool:
    methods = (vars(base).get(name) for base in cls.__mro__ for name in _LOADERS)
    return any(type(method) is FunctionType and is_user_code(method.__code__) for method in methods)


def _named_values(cls: type) -> Iterator[Any]:
    for base in cls.__mro__[:-1]:
        for member in map(unwrap_method, vars(base).copy().values()):
            yield from named_globals(member).values() if type(member) is FunctionType else (member,)


class Pickled(NamedTuple):
    """A savepoint's pickle, and the objects that it refers to by their index."""

    content: bytes
    kept: list[Any]
    dicts: list[DictSavepoint]
    #: How many of those bytes, and of those objects, the variables take; they come first.
    variable_bytes: int
    variable_kept: int
    #: False if a checkpoint would restore some of it twice, or less faithfully than from the live objects.
    is_faithful: bool

    def equals(self, other: Pickled) -> bool:
        """Return whether both have the same data and references. The records of a `DurableDict` are not compared."""
        return self.content == other.content and _are_same(self.kept, other.kept)


def _are_same(kept: list[Any], others: list[Any]) -> bool:
    return all(map(operator.is_, map(_identity, kept), map(_identity, others), strict=False))


def _identity(kept: Any) -> Any:
    return kept.log if type(kept) is DictSavepoint else kept


def dumps(value: Any, constants: Constants, data: Values | None = None, owner: Any = ()) -> Pickled:
    """Pickle the `data` of some variables, if any, and a value. Other objects of the class `owner` are not theirs."""
    pickler = _Pickler(value, constants, data)
    if data:
        pickler.dump_variables(data, owner)
    return pickler.dump_value()


def pickling_error(value: Any, besides: Collection[Any] = (), owner: Any = ()) -> Exception | None:
    """Return why a savepoint could not have a variable with this value, without looking into the objects `besides`."""
    pickler = _Pickler(None, Constants(), {0: value})
    try:
        pickler.keep_all(besides)
        pickler.dump_data(value, (*_LOCKS, owner))
    except Exception as error:
        return error
    return None


def pickles_alike(one: Any, other: Any, constants: Constants) -> bool:
    """Return whether two values certainly have the same data."""
    with suppress(Exception):  # a call may have made one unpicklable
        first = dumps([one], constants)
        return not first.dicts and first.equals(dumps([other], constants))
    return False


class _Pickler(CodePickler):
    def __init__(self, value: Any, constants: Constants, data: Values | None) -> None:
        self._file = io.BytesIO()
        self._reducers = CheckedReducers(CodePickler.dispatch_table, (value, data))
        self.dispatch_table = self._reducers  # type: ignore[misc,assignment] # only __init__ reads it
        super().__init__(self._file, protocol=5)
        self._file.write(_PREFIX)
        self.memo = _PREFIX_MEMO
        self._kept: list[Any] = []
        self._dicts: list[DictSavepoint] = []
        self._value = value
        self._facts = constants
        self._kept_types: Any = _KEPT
        #: The ids of the constants of the classes so far.
        self._constant_ids: set[int] = set()
        self._closures: OwnFunctions | None = None
        self._has_reduced_value = False
        self._is_faithful = True
        self._variable_bytes = 0
        self._variable_kept = 0

    def dump_variables(self, data: Values, owner: Any) -> None:
        """Write the first pickle: the values, and the contents of those that must keep their identity."""
        refilled = {id(value): value for value in data.values() if self._is_refilled(value, owner)}.values()
        self.keep_all(refilled)
        self.dump_data((data, [(value, contents_of(value)) for value in refilled]), (*_LOCKS, owner))
        self._variable_bytes = self._file.tell()
        self._variable_kept = len(self._kept)
        # A checkpoint has the variables a second time, with their classes. That copy must be of no consequence.
        classes = [*self._kept, *map(type, refilled)]
        is_upgradable = any(
            self._facts[type(obj)].is_by_name for obj in refilled if type(obj) not in CONTAINERS
        )
        if self._dicts or self._has_reduced_value or is_upgradable or self._facts.have_loaders(classes):
            self._is_faithful = False

    def _is_refilled(self, value: Any, owner: Any) -> bool:
        kind = type(value)
        return kind in CONTAINERS or (self._facts[kind].is_plain and not issubclass(kind, owner))

    def keep_all(self, objects: Collection[Any]) -> None:
        """Keep objects by reference, through the memo: pickle has no hook for its own containers."""
        memo = self.memo.copy()
        for obj in objects:
            self._file.write(_MEMOIZE_KEPT % len(self._kept))
            self._kept.append(obj)
            memo[id(obj)] = len(memo), obj
        self.memo = memo

    def dump_data(self, data: Any, kept_types: Any = ()) -> None:
        """Write one pickle, without the variables of the classes in it."""
        self._kept_types = _KEPT, kept_types
        cloudpickle.Pickler.dump(self, data)
        self._reducers.check_cycles(data)

    def dump_value(self) -> Pickled:
        """Write the last pickle."""
        self.dump_data(self._value)
        content = self._file.getvalue()
        return Pickled(
            content, self._kept, self._dicts, self._variable_bytes, self._variable_kept, self._is_faithful
        )

    def reducer_override(self, obj: Any) -> Any:
        kind = type(obj)
        if obj is self._value:
            return self._reduce_value(obj)
        if kind is FunctionType:
            return self._reduce_function(obj)
        if kind is DurableDict:
            self._dicts.append(DictSavepoint(obj))
            _, index = self._keep(self._dicts[-1])
            return _mapping, index, (*index, DictSavepoint.inline_items(obj)), None, None, _fill_mapping
        if issubclass(kind, type):
            self._constant_ids.update(self._facts[obj].constants)
        elif id(obj) in self._constant_ids and kind.__dictoffset__:
            self._is_faithful &= not vars(obj)
            if self._facts.are_own:
                return *self._keep(obj), vars(obj), None, None, _set_attributes
        elif kind is MethodType:
            self._is_faithful = False  # a checkpoint may store it by its name, which outlasts an upgrade
        is_kept = kind is object or id(obj) in self._constant_ids or is_value_class(kind)
        if is_kept or issubclass(kind, self._kept_types):
            return self._keep(obj)
        return super().reducer_override(obj)

    def _keep(self, obj: Any) -> tuple[Any, tuple[int]]:
        self._kept.append(obj)
        return _kept, (len(self._kept) - 1,)

    def _reduce_function(self, function: FunctionType) -> Any:
        if function.__module__ == loaders.__name__:
            return NotImplemented
        if not is_by_name(function):
            self._is_faithful = False  # its globals need not be among the variables
        data = function.__closure__ or function.__defaults__ or function.__kwdefaults__
        if not (data and "<" in function.__qualname__) or id(function) in self._facts.templates:
            return self._keep(function)
        if is_user_file(function.__code__.co_filename):
            with suppress(ValueError, NameError):  # an empty cell, or an annotation that cannot be evaluated
                return self._reduce_closure(function)
        return super().reducer_override(function)

    def _reduce_closure(self, function: FunctionType) -> Any:
        """Copy the data of a closure, and let it keep its globals."""
        templates = self._facts.templates
        self._closures = self._closures or OwnFunctions((), templates.values())
        reduced = self._closures.reduce(function)
        template = Reduction(*reduced).args[0]
        templates[id(template)] = template
        return reduced

    def _reduce_value(self, obj: Any) -> Any:
        """Reduce the value so that it can be restored in place, if it has only a ``__dict__``."""
        self._has_reduced_value = True
        cls = type(obj)
        facts = self._facts[cls]
        if facts.saves_dict:  # the usual case, which has nothing to check
            return _emptied, (cls,), vars(obj) or None
        reduced = self._reducers[cls](obj)
        if isinstance(reduced, str) or not facts.has_only_dict:
            return reduced
        make, args, *rest = Reduction(*reduced)
        is_plain = getattr(make, "__name__", "") == "__newobj__" and args == (cls,)
        return (_emptied, args, *rest) if is_plain else reduced


def _pickled_functions() -> tuple[bytes, Any]:
    """Return the start of a pickle that has the loaders in its memo, and that memo."""
    file = io.BytesIO()
    pickler = pickle.Pickler(file, 5)
    pickler.dump((_kept, _emptied, _mapping, _fill_mapping))
    return file.getvalue().removesuffix(pickle.STOP) + pickle.POP, pickler.memo


#: Each savepoint continues from these, as looking up the functions by name is slower than pickling a small state.
_PREFIX, _PREFIX_MEMO = _pickled_functions()
#: The instructions that put ``_kept(index)`` into the memo.
_MEMOIZE_KEPT = b"".join([
    pickle.BINGET, bytes([_PREFIX_MEMO.copy()[id(_kept)][0]]), pickle.INT, b"%d\n", pickle.TUPLE1, pickle.REDUCE,
    pickle.MEMOIZE, pickle.POP,
])  # fmt: skip
