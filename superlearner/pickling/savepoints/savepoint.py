"""An actor's object or an entity between two calls, with the class attributes and globals that a call can change."""

# ruff: noqa: SLF001 - the private functions of `loaders` have stored names

import operator
import pickle
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

from superlearner.pickling.classes.class_state import Variable
from superlearner.pickling.classes.fingerprints import SCALARS
from superlearner.pickling.objects.locks import LockHeld, once_unlocked
from superlearner.pickling.savepoints import loaders
from superlearner.pickling.savepoints.dicts import CopiedDict, DictSavepoint
from superlearner.pickling.savepoints.pickler import Constants, Pickled, dumps, pickles_alike
from superlearner.pickling.savepoints.variables import (
    UNBOUND,
    Contents,
    Found,
    Values,
    Variables,
    bind,
    contents_of,
    describe,
    put_back,
    value_of,
)

#: Maximum bytes of the variables in a savepoint that replaces the live objects between calls. They are stored twice.
_MAX_REPEATED = 2**16
_NONE_FOUND = Found([], [], {})


class Copy(NamedTuple):
    """What a savepoint has, loaded beside the live objects."""

    value: Any
    #: The variables' values. Those in `contents` are the live objects.
    variables: Values
    contents: Contents

    @property
    def variable_data(self) -> list[Any]:
        """The objects that hold all data of the variables."""
        return [*self.variables.values(), *(before for _, before in self.contents)]


class Savepoint:
    """A value and some `variables` as they are now; raises if those cannot be pickled.

    Once pickled itself, it loads as that value, and gives the restored classes those variables.

    >>> from types import SimpleNamespace
    >>> from superlearner import DurableDict
    >>> account = SimpleNamespace(balance=100, orders=DurableDict(tea=1))
    >>> before = Savepoint(account, Constants())
    >>> account.balance -= account.orders.pop("tea")
    >>> before.restore()
    namespace(balance=100, orders=DurableDict({'tea': 1}))
    """

    __slots__ = ("_definitions", "_found", "_pickled", "_scalars", "_variables", "constants")

    def __init__(self, value: Any, constants: Constants, variables: Variables | None = None) -> None:
        self.constants = constants
        self._variables = variables
        self._take(value)
        if variables is not None and variables.includes_state and variables.use_classes_in(self.references):
            try:
                self._take(value)
            except BaseException:
                variables.use_classes_in(
                    ()
                )  # or else a class that the state does not keep would fail every call
                raise
        for one in self._pickled.dicts:
            one.begin()

    def _take(self, value: Any) -> None:
        self._found = _NONE_FOUND if self._variables is None else self._variables.find()
        self._definitions = self._found.read_definitions()
        self._scalars, self._pickled = once_unlocked(partial(self._dumps, value, self._found))

    def _dumps(self, value: Any, found: Found) -> tuple[Values, Pickled]:
        if not found.variables:
            return {}, dumps(value, self.constants)
        assert self._variables is not None
        data = found.read()
        scalars = {index: data.pop(index) for index in list(data) if type(data[index]) in SCALARS}
        return scalars, dumps(value, self.constants, data, self._variables.cls)

    # -- What it has

    @property
    def size(self) -> int:
        """The bytes of its pickle."""
        return len(self._pickled.content)

    @property
    def has_data(self) -> bool:
        """Whether a variable has something other than a number or a string."""
        return bool(self._pickled.variable_bytes)

    @property
    def is_intact(self) -> bool:
        """Whether a checkpoint can store it: no later change of a `DurableDict` has been recorded."""
        return all(one.is_intact for one in self._pickled.dicts)

    @property
    def runs_user_code(self) -> bool:
        """Whether loading it may call a ``__setstate__`` or a constructor that the user has written."""
        return self.constants.have_loaders(self._pickled.kept)

    @property
    def references(self) -> list[Any]:
        """What it keeps by reference, which includes all its classes and functions."""
        return [*self._pickled.kept, *(code for one in self._pickled.dicts for code in one.code)]

    def equals(self, other: Savepoint) -> bool:
        """Return whether another savepoint certainly has the same value and variables."""
        if not self._has_same(other._found, other._scalars, other._pickled):
            return False
        if not _are_identical(self._definitions, other._definitions):
            return False
        return [one.revision for one in self._pickled.dicts] == [one.revision for one in other._pickled.dicts]

    def matches(self, value: Any) -> bool:
        """Return whether `value` and the variables are certainly unchanged."""
        found = self._found if self._variables is None else self._variables.find()
        try:
            is_same = self._has_same(found, *self._dumps(value, found))
        except Exception:
            return False
        return is_same and self.is_intact and self._has_same_definitions(found)

    def has_same_scalars(self) -> bool:
        """Return whether its variables are only numbers and strings, and unchanged; that takes no pickling."""
        if self.has_data or self._variables is None or self._variables.find() is not self._found:
            return False
        return _are_same(self._found.read(), self._scalars) and self._has_same_definitions(self._found)

    def _has_same_definitions(self, found: Found) -> bool:
        return _are_identical(found.read_definitions(), self._definitions)

    def _rebound(self) -> list[tuple[Variable, Any]]:
        """Return the variables that name other code than they did, each with its earlier value."""
        later = self._found if self._variables is None else self._variables.find()
        earlier = zip(self._found.definitions, self._definitions, strict=True)
        added = [(variable, UNBOUND) for variable in later.definitions if self._found.lacks(variable)]
        return [(variable, value) for variable, value in earlier if value_of(variable) is not value] + added

    def _has_same(self, found: Found, scalars: Values, pickled: Pickled) -> bool:
        has_same_variables = found.places == self._found.places and _are_same(scalars, self._scalars)
        return has_same_variables and self._pickled.equals(pickled)

    def variables(self) -> list[Variable]:
        """Return its variables, followed by those that have been created since."""
        return self._with_additions().variables

    def _with_additions(self) -> Found:
        return self._found if self._variables is None else self._found.with_additions(self._variables.find())

    def changed_variables(self) -> list[str]:
        """Describe the variables that may have changed."""
        _, values, contents = self.copy(with_value=False)
        refilled = {id(obj): before for obj, before in contents}

        def is_unchanged(before: Any, now: Any) -> bool:
            if id(before) in refilled:
                return now is before and pickles_alike(refilled[id(now)], contents_of(now), self.constants)
            return now is before or pickles_alike(before, now, self.constants)

        variables = enumerate(self.variables())
        changed = [one for at, one in variables if not is_unchanged(values.get(at, UNBOUND), value_of(one))]
        return list(dict.fromkeys(map(describe, [*changed, *(one for one, _ in self._rebound())])))

    # -- Loading

    def restore(self, into: Any = None, *, with_variables: bool = True) -> Any:
        """Put back the variables, and return a copy of the value, whose `DurableDict`s are the live ones, put back.

        If the value is no more than its attributes, the copy is made in `into`, which keeps its identity.
        """
        if not with_variables:
            return self._load(self._copying_dicts(self._pickled.variable_kept), into, loaders.ignore)

        found = self._with_additions()
        changed: list[tuple[Values, Contents]] = []
        rebound = [(variable, earlier, value_of(variable)) for variable, earlier in self._rebound()]
        for variable, earlier, _ in rebound:
            bind(variable, earlier)

        def assign(data: Values, contents: Contents) -> None:
            changed.append((found.read(), [(obj, contents_of(obj)) for obj, _ in contents]))
            put_back(found.variables, self._scalars | data, contents)

        try:
            return self._load(self._pickled.kept, into, assign)
        except BaseException:  # from ``__setstate__``; the call then keeps all its changes
            for values, contents in changed:
                put_back(found.variables, values, contents)
            for variable, _, latest in rebound:
                bind(variable, latest)
            raise

    def copy(self, *, with_value: bool = True) -> Copy:
        """Load it, and leave the variables and the live `DurableDict`s as they are."""
        kept = self._copying_dicts(len(self._pickled.kept))
        value = None
        loaded: list[tuple[Values, Contents]] = [({}, [])]
        if with_value:
            value = self._load(kept, None, lambda data, contents: loaded.append((data, contents)))
        elif self.has_data:
            loaded.append(loaders.load_variables(self._pickled.content, kept))
        data, contents = loaded[-1]
        return Copy(value, self._scalars | data, contents)

    def _copying_dicts(self, count: int) -> list[Any]:
        kept = self._pickled.kept
        return [CopiedDict(one) if type(one) is DictSavepoint else one for one in kept[:count]] + kept[count:]

    def _load(self, kept: list[Any], into: Any, on_variables: Callable[[Values, Contents], object]) -> Any:
        return loaders.load(self._pickled.content, kept, into, on_variables, self.has_data)

    def release(self) -> None:
        """Declare that it is no longer needed, although no later savepoint replaces it."""
        for one in self._pickled.dicts:
            one.release()

    # -- In a checkpoint

    @property
    def can_store_variables(self) -> bool:
        """Whether a checkpoint during a method can have the variables as they were.

        It has the live ones too, so it would record the changes of a `DurableDict`, and not find a deleted variable.
        """
        kept = self._pickled.kept[: self._pickled.variable_kept]
        has_dict = any(type(one) is DictSavepoint for one in kept)
        return not has_dict and len(self._found.read()) == len(self._found.variables)

    def between_calls(self) -> Any | None:
        """Return what a checkpoint stores while nothing has changed; None if the live objects serve better."""
        if not self._pickled.is_faithful or self._pickled.variable_bytes > _MAX_REPEATED:
            return None
        return self if self.has_data else self.without_variables()

    def without_variables(self, attributes: dict[str, Any] | None = None) -> Any:
        """Return an object that is stored as the value alone, with these `attributes` in place of its own."""
        return _Reduced(
            lambda: (
                loaders._load,
                self._stored(),
                attributes or None,
                None,
                None,
                loaders._update_attributes,
            )
        )

    def _stored(self) -> tuple[Any, ...]:
        return pickle.PickleBuffer(self._pickled.content), self._pickled.kept, self.has_data

    def __reduce__(self) -> tuple[Any, ...]:
        if not self._found.names:  # no class is saved with the state
            return loaders._load, self._stored()
        # Listed only after the classes have been pickled: the method may add a variable meanwhile, in its thread.
        places = _Reduced(lambda: (list, (self._with_additions().places,)))
        return loaders._load_with_variables, (*self._stored(), self._scalars, places)


def is_contention(raised: Exception) -> bool:
    """Return whether a savepoint may have failed only because a thread was in the middle of its work."""
    return isinstance(raised, LockHeld) or (
        type(raised) is RuntimeError and "during iteration" in str(raised)
    )


def _are_same(values: Values, others: Values) -> bool:
    return values.keys() == others.keys() and all(
        map(operator.is_, values.values(), others.values(), strict=False)
    )


def _are_identical(values: list[Any], others: list[Any]) -> bool:
    return len(values) == len(others) and all(map(operator.is_, values, others, strict=True))


class _Reduced:
    """Is pickled as `reduce` says at that moment."""

    def __init__(self, reduce: Callable[[], tuple[Any, ...]]) -> None:
        self._reduce = reduce

    def __reduce__(self) -> tuple[Any, ...]:
        return self._reduce()
