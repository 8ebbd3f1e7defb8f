"""Puts back class attributes and globals: those that can no longer be pickled, or those that an undone call changed.

A checkpoint has the variables of each class that is pickled by value, but a `Savepoint` keeps classes by reference.
Checkpoints refer to `EarlierValue` and `_Copy` by name.
"""

from __future__ import annotations

import io
import pickle
import threading
from collections import deque
from collections.abc import Container, Iterable
from contextlib import suppress
from enum import Enum
from types import BuiltinFunctionType, CellType, FunctionType, ModuleType
from typing import Any, NamedTuple

from superlearner.errors.durability import SAVED_WITH_CLASS
from superlearner.pickling.classes import identity
from superlearner.pickling.classes.class_state import Variable, find_variables
from superlearner.pickling.classes.code_pickler import CodePickler
from superlearner.pickling.classes.copied_modules import is_by_name
from superlearner.pickling.classes.fingerprints import SCALARS, functions_in
from superlearner.pickling.classes.variables import is_constant
from superlearner.pickling.objects.durable_dict import DurableDict
from superlearner.pickling.objects.layouts import Layout
from superlearner.pickling.objects.loadable import CheckedReducers
from superlearner.pickling.objects.references import is_value_class

_BY_REFERENCE = (type, FunctionType, ModuleType, Layout, DurableDict)
#: A copy must not replace these, even while they are held.
_LOCKS = (type(threading.Lock()), type(threading.RLock()), threading.Condition)
#: A copy of these is as good as the original.
_NOT_COPIED = (tuple, frozenset, Enum, type, FunctionType, BuiltinFunctionType)
#: The value of a variable that does not exist.
_UNBOUND: Any = object()
#: A variable: the id of its owner, and its name.
_Key = tuple[int, str]


class VariableSavepoint:
    """The variables of a class, of its bases and of the classes that they name, as they last could be pickled."""

    def __init__(self, cls: type) -> None:
        self.cls = cls
        #: Its objects have savepoints of their own.
        self._by_reference = (*_BY_REFERENCE, *_LOCKS, cls)
        self._variables: dict[_Key, Variable] = {}
        #: A class that has each variable, and its path there.
        self._places: dict[_Key, tuple[type, str]] = {}
        #: The namespaces in which a variable may appear, and their sizes when they were searched.
        self._scopes: list[Any] = []
        self._sizes: list[int] | None = None
        #: The ids of the classes and the dictionaries that have those namespaces.
        self._owners: list[int] = []
        self._values: dict[_Key, Any] | None = None
        self._copy: _Copy | None = None

    def take(self) -> bool:
        """Record the variables; return False, and keep the previous record, if one cannot be pickled."""
        if self._values == {} and not self.variables():  # there still are none
            return True
        values = self._read()
        data = {key: value for key, value in values.items() if type(value) not in SCALARS}
        try:
            self._copy = _Copy(data, self._by_reference) if data else None
        except Exception:
            return False
        self._values = values
        return True

    @property
    def has_variables(self) -> bool:
        """Whether there are any."""
        return bool(self._variables)

    def variables(self) -> dict[_Key, Variable]:
        """Return the variables, without their values."""
        if self._sizes != list(map(len, self._scopes)):
            self._search()
        return self._variables

    def place_of(self, variable: Variable) -> tuple[type, str]:
        """Return the class and the path by which any process finds a variable."""
        return self._places[id(variable.owner), variable.name]

    def copies(self, *, copies_arrays: bool) -> VariableCopies:
        """Copy each variable on its own."""
        self.variables()
        names = {owner: set(scope) for owner, scope in zip(self._owners, self._scopes, strict=True)}
        return VariableCopies(self, names, self._by_reference, copies_arrays=copies_arrays)

    def can_be_saved(self) -> bool:
        """Return whether the variables can be pickled now, with no lock held. Any thread may ask."""
        values = [value for value in map(_current, self._variables.values()) if type(value) not in SCALARS]
        try:
            return not values or bool(_Copy(values, (*_BY_REFERENCE, self.cls)))
        except Exception:
            return False

    def first_unpicklable(self) -> str | None:
        """Return the name of a variable that cannot be pickled."""
        spoiled = (key for key, value in self._read().items() if self._error_of(value))
        return next((_title(self._variables[key]) for key in spoiled), None)

    def put_back(self, *, keeps_additions: bool) -> tuple[str, Exception] | None:
        """Restore only the variables that cannot be pickled; return the name and the error of the first.

        If it `keeps_additions`, a container instead loses only its unpicklable items.
        """
        if self._values is None:
            return None
        spoiled = [
            (key, error)
            for key, value in self._read().items()
            # A second attempt, as another thread may have resized a container during the first.
            if self._error_of(value) and (error := self._error_of(value))
        ]
        for key, _ in spoiled:
            value = self._values.get(key, _UNBOUND)
            if value is _UNBOUND:
                _unbind(self._variables[key])
                continue
            if self._copy is not None and self._error_of(value):  # it was changed in place
                copy = self._copy.load()[key]
                value = _refilled(value, self._pruned(value, copy) if keeps_additions else copy)
            self._variables[key].assign(value)
        return next(((_title(self._variables[key]), error) for key, error in spoiled), None)

    def _pruned(self, value: Any, before: Any) -> Any:
        """Return a container's picklable items; for any other value, what it was `before`."""
        if type(value) is not type(before):
            return before
        if isinstance(value, list | deque | set):
            return _refilled(before, [item for item in value if not self._error_of(item)])
        if not isinstance(value, dict):
            return before
        items = {}
        for key, item in value.items():
            if not self._error_of((key, item)):
                items[key] = item
            elif key in before:
                items[key] = self._pruned(item, before[key])
        return _refilled(before, items)

    def _error_of(self, value: Any) -> Exception | None:
        try:
            _Copy(value, self._by_reference)
        except Exception as error:
            return error
        return None

    def _read(self) -> dict[_Key, Any]:
        return {key: _current(variable) for key, variable in self.variables().items()}

    def _search(self) -> None:
        variables: dict[_Key, Variable] = {}
        scopes: dict[int, Any] = {}
        pending = list(self.cls.__mro__)
        while pending:
            cls = pending.pop()
            if id(cls) in scopes or cls not in identity.records or is_by_name(cls):
                continue
            scopes[id(cls)] = vars(cls)
            for path, variable in find_variables(cls, is_by_name).items():
                if isinstance(variable.value, type):
                    pending += variable.value.__mro__
                elif not (variable.is_definition() or variable.name.startswith("__")):
                    variables[id(variable.owner), variable.name] = variable
                    self._places[id(variable.owner), variable.name] = cls, path
                    pending += type(variable.value).__mro__
                for function in functions_in(variable.value):
                    scopes[id(function.__globals__)] = function.__globals__
        # Without their values, which would outlive an assignment.
        self._variables = {key: variable._replace(value=None) for key, variable in variables.items()}
        self._scopes = list(scopes.values())
        self._owners = list(scopes)
        self._sizes = list(map(len, self._scopes))


class VariableCopies:
    """The variables from before a call. `names` has the names in each namespace, by the id of its owner."""

    def __init__(
        self,
        source: VariableSavepoint,
        names: dict[int, set[str]],
        by_reference: tuple[type, ...],
        *,
        copies_arrays: bool,
    ) -> None:
        self._source = source
        self._copies_arrays = copies_arrays
        self._names = names
        self._by_reference = by_reference
        self._variables = source.variables()
        self._values = {key: _current(variable) for key, variable in self._variables.items()}
        self._copies = {key: self._copy_of(value) for key, value in self._values.items()}

    def _copy_of(self, value: Any) -> _Copy | None:
        if type(value) in SCALARS:
            return None
        others = set(map(id, self._values.values())) - {id(value)}  # such as a sentinel in a list
        try:
            return _Copy(value, self._by_reference, others, copies_arrays=self._copies_arrays)
        except Exception:
            return None

    def _is_mutated(self, key: _Key) -> bool:
        if (before := self._copies[key]) is None:
            return False
        now = self._copy_of(self._values[key])
        return now is None or now.contents != before.contents

    def _added(self) -> list[Variable]:
        return [
            variable
            for (owner, name), variable in self._source.variables().items()
            if owner in self._names and name not in self._names[owner] and _current(variable) is not _UNBOUND
        ]

    def _is_opaque(self, key: _Key) -> bool:
        copy = self._copies[key]
        return copy is not None and copy.has_durable_dict

    def changed(self) -> list[str]:
        """Return the names of the variables that may have changed."""
        changed = [
            variable
            for key, variable in self._variables.items()
            if _current(variable) is not self._values[key] or self._is_mutated(key) or self._is_opaque(key)
        ]
        return [_name(variable) for variable in (*changed, *self._added())]

    def can_stand_in(self, state: Any) -> bool:
        """Return whether `earlier_values` is complete, and may be stored apart from the savepoint of `state`."""
        for key, variable in self._variables.items():
            copy = self._copies[key]
            if _current(variable) is _UNBOUND or (copy is None and type(self._values[key]) not in SCALARS):
                return False
            if copy is not None and (copy.has_durable_dict or copy.shares_arrays):
                return False
        try:
            ours = _mutable_objects(self._values.values())
            return not ours or ours.keys().isdisjoint(_mutable_objects([state]))
        except Exception:  # the method is changing it
            return False

    def earlier_values(self) -> list[EarlierValue]:
        """Return what puts back the variables, in the process that loads a checkpoint."""
        earlier = [EarlierValue(*self._source.place_of(variable), (), None) for variable in self._added()]
        # Also those that look unchanged: the method may have changed one for just as long as its class was pickled.
        for key, variable in self._variables.items():
            value = self._values[key]
            copy = self._copies[key]
            if copy is not None and copy.shares_arrays and not self._is_mutated(key):
                copy = None  # it would store them twice
            values = () if value is _UNBOUND else (value,)
            earlier.append(EarlierValue(*self._source.place_of(variable), values, copy))
        return earlier

    def restore(self) -> list[str]:
        """Put back the variables that have changed; return the names of those for which that is not possible."""
        for variable in self._added():
            _unbind(variable)
        left = []
        for key, variable in self._variables.items():
            try:
                self._restore(key)
            except Exception:  # from ``__setstate__``
                left.append(_name(variable))
            else:
                left += [_name(variable)] if self._is_opaque(key) else []
        return left

    def _restore(self, key: _Key) -> None:
        variable = self._variables[key]
        value = self._values[key]
        if (copy := self._copies[key]) is not None and self._is_mutated(key):
            value = _refilled(value, copy.load())
        if _current(variable) is value:
            return
        if value is _UNBOUND:
            _unbind(variable)
        else:
            variable.assign(value)


class EarlierValue(NamedTuple):
    """A variable as it was before the method that was running during a checkpoint."""

    cls: type
    path: str
    #: Its value, unless it had none; and a copy of that, in case it has been changed in place.
    value: tuple[Any, ...]
    copy: _Copy | None

    def put_back(self) -> None:
        """Undo any change in a class that has just been restored."""
        if (variable := find_variables(self.cls, is_by_name).get(self.path)) is None:
            return
        if not self.value:
            _unbind(variable)
            return
        (value,) = self.value
        if self.copy is not None:
            before = self.copy.load()
            if not self.copy.are_equal(value, before):  # a refill would part it from what shares its items
                value = _refilled(value, before)
        if _current(variable) is not value:
            variable.assign(value)


def _mutable_objects(values: Iterable[Any]) -> dict[int, Any]:
    """Return by id the objects that pickling these would copy, and that can change."""
    kept: list[Any] = []
    pickler = _Pickler(io.BytesIO(), (*_BY_REFERENCE, *_LOCKS), (), kept, [])
    pickle.Pickler.dump(pickler, tuple(values))
    by_reference = set(map(id, kept))
    return {
        key: obj
        for key, (_, obj) in pickler.memo.copy().items()
        if not (
            type(obj) in SCALARS or isinstance(obj, _NOT_COPIED) or key in by_reference or is_constant(obj)
        )
    }


def _current(variable: Variable) -> Any:
    owner = variable.owner
    if type(owner) is not CellType:
        return (owner if type(owner) is dict else vars(owner)).get(variable.name, _UNBOUND)
    with suppress(ValueError):  # it is empty
        return owner.cell_contents
    return _UNBOUND


def _unbind(variable: Variable) -> None:
    if type(variable.owner) is dict:
        del variable.owner[variable.name]
    else:
        delattr(variable.owner, "cell_contents" if type(variable.owner) is CellType else variable.name)


def _name(variable: Variable) -> str:
    if isinstance(variable.owner, type):
        return f"the class attribute {variable.owner.__name__}.{variable.name}"
    return f"the {'global' if type(variable.owner) is dict else 'variable'} {variable.name}"


def _title(variable: Variable) -> str:
    return f"{_name(variable)}, {SAVED_WITH_CLASS}"


def _refilled(value: Any, copy: Any) -> Any:
    """Return `value` with the contents of `copy`, since others may refer to it; `copy` if that is not possible."""
    if isinstance(value, list | deque | dict | set):
        value.clear()
        (value.update if isinstance(value, dict | set) else value.extend)(copy)
        return value
    if is_constant(value) and type(copy) is type(value):
        vars(value).clear()
        vars(value).update(vars(copy))
        return value
    return copy


class _Copy:
    """A pickled value. It keeps the objects that have these `ids`, or a class in `by_reference`, as they are."""

    def __init__(
        self,
        value: Any,
        by_reference: tuple[type, ...],
        ids: Container[int] = (),
        *,
        copies_arrays: bool = False,
    ) -> None:
        file = io.BytesIO()
        self._kept: list[Any] = []
        self._buffers: list[pickle.PickleBuffer] = []  # so that arrays are not copied
        buffers = None if copies_arrays else self._buffers
        pickle.Pickler.dump(_Pickler(file, by_reference, ids, self._kept, buffers), value)
        self._pickle = file.getvalue()

    @property
    def has_durable_dict(self) -> bool:
        return any(type(kept) is DurableDict for kept in self._kept)

    @property
    def shares_arrays(self) -> bool:
        return bool(self._buffers)

    @property
    def contents(self) -> tuple[bytes, list[int]]:
        return self._pickle, list(map(id, self._kept))

    def are_equal(self, one: Any, other: Any) -> bool:
        """Return whether two values pickle alike, given the objects that this copy keeps."""
        ids = set(map(id, self._kept))
        first, second = (_Copy(value, (*_BY_REFERENCE, *_LOCKS), ids) for value in (one, other))
        return first.contents == second.contents

    def load(self) -> Any:
        kept = self._kept

        class Unpickler(pickle.Unpickler):
            def find_class(self, module: str, name: str) -> Any:
                return kept.__getitem__ if module == __name__ else super().find_class(module, name)

        return Unpickler(io.BytesIO(self._pickle), buffers=self._buffers).load()


class _Pickler(CodePickler):
    def __init__(
        self,
        file: io.BytesIO,
        by_reference: tuple[type, ...],
        ids: Container[int],
        kept: list[Any],
        buffers: list[Any] | None,
    ) -> None:
        self.dispatch_table = CheckedReducers(CodePickler.dispatch_table)  # type: ignore[misc,assignment]
        super().__init__(file, protocol=5, buffer_callback=None if buffers is None else buffers.append)
        self._ids = ids
        self._by_reference = by_reference
        self._kept = kept

    def reducer_override(self, obj: Any) -> Any:
        kind = type(obj)
        if obj is _reference:
            return NotImplemented
        if (
            kind is object
            or issubclass(kind, self._by_reference)
            or id(obj) in self._ids
            or is_value_class(kind)
        ):
            self._kept.append(obj)
            return _reference, (len(self._kept) - 1,)
        return super().reducer_override(obj)


def _reference(index: int) -> None:
    """Stand for an object that is kept by reference; `_Copy.load` substitutes the lookup."""
