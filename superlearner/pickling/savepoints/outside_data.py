"""Notices when a call changes data that no checkpoint saves: installed variables, and a GenServer's attributes.

Nothing is pickled or instrumented. A call is seen to assign another value, to change the length of a container or the
items of a small one, or to advance an `itertools.count`. Filling a None is no change: that is how a connection or a
model is loaded on first use. Nor is the first use of a lazy import.
"""

import itertools
from collections.abc import Sequence
from functools import cached_property
from inspect import getattr_static
from operator import getitem, is_
from typing import Any

from superlearner.errors import UnsavedChange
from superlearner.pickling.classes.fingerprints import SCALARS
from superlearner.pickling.classes.lazy_imports import is_lazy
from superlearner.pickling.objects.durable_dict import DurableDict
from superlearner.pickling.savepoints.installed_variables import InstalledVariables, Slot
from superlearner.pickling.savepoints.variables import CONTAINERS, UNBOUND, contents_of, refill

#: The number of items that a call compares, in all containers together.
MAX_ITEMS = 1000
_SIZED = (*CONTAINERS, DurableDict)


def transient_names(cls: type) -> list[str]:
    """Return the names that a class and its bases list in ``__transient__``.

    >>> class Shop:
    ...     __transient__ = ("PRICES",)
    >>> class Kiosk(Shop):
    ...     __transient__ = "hits"
    >>> transient_names(Kiosk)
    ['hits', 'PRICES']
    """
    listed = (vars(base).get("__transient__", ()) for base in cls.__mro__)
    return [name for names in listed for name in ([names] if isinstance(names, str) else names)]


class Snapshot:
    """Some variables at one moment. The attributes of a `server` are among them, even those that it gets later."""

    def __init__(self, slots: Sequence[Slot], server: Any, transient: Sequence[str]) -> None:
        self._server = server
        self._transient = transient
        self._attributes = {} if server is None else vars(server)
        self._known = set(self._attributes)
        self._slots = [
            one for one in (*slots, *self._own_slots(self._known)) if _value_of(one) is not UNBOUND
        ]
        self._values = list(map(_value_of, self._slots))
        self._scopes = [vars(slot.owner) for slot in self._slots]
        self._names = [slot.name for slot in self._slots]

        self._sized = [value for value in self._values if issubclass(type(value), _SIZED)]
        self._lengths = list(map(len, self._sized))
        self._small = _smallest([value for value in self._sized if type(value) in CONTAINERS])
        self._copies = list(map(contents_of, self._small))
        self._counters = [value for value in self._values if type(value) is itertools.count]
        self._counts = list(map(repr, self._counters))

    def _own_slots(self, names: set[str]) -> list[Slot]:
        return [Slot(self._server, name) for name in sorted(names) if name not in self._transient]

    def is_current(self) -> bool:
        """Return whether nothing differs. Each call asks twice, so the loops are left to C."""
        try:
            values = map(getitem, self._scopes, self._names, strict=True)
            return (
                all(map(is_, values, self._values, strict=True))
                and self._attributes.keys() == self._known
                and list(map(len, self._sized)) == self._lengths
                and self._small == self._copies
                and list(map(repr, self._counters)) == self._counts
            )
        except Exception:  # a variable was deleted, or a new item cannot be compared
            return False

    def changes(self) -> list[Slot]:
        """Return the variables that have changed."""
        if self.is_current():
            return []
        changed = [slot for slot, value in self._before() if self._has_changed(slot, value)]
        added = self._own_slots(self._attributes.keys() - self._known)
        return changed + [slot for slot in added if not _is_filled_on_first_use(slot)]

    def _before(self) -> list[tuple[Slot, Any]]:
        return list(zip(self._slots, self._values, strict=True))

    def _has_changed(self, slot: Slot, before: Any) -> bool:
        now = _value_of(slot)
        if now is before:
            return self._differs_inside(before)
        is_equal = type(now) is type(before) and type(now) in SCALARS and now == before
        return not (is_equal or before is None or is_lazy(before))

    def _differs_inside(self, value: Any) -> bool:
        if (count := _beside(value, self._counters, self._counts)) is not None:
            return bool(repr(value) != count)
        if (copy := _beside(value, self._small, self._copies)) is not None:
            try:
                return bool(value != copy)
            except Exception:  # only an item that was replaced is asked
                return True
        length = _beside(value, self._sized, self._lengths)
        return length is not None and len(value) != length

    def put_back(self) -> list[Slot]:
        """Undo the changes; return those that stay, as it has no copy of a large container or a counter."""
        for slot in self.changes():
            before = next((value for one, value in self._before() if one == slot), UNBOUND)
            _assign(slot, before)
            if (copy := _beside(before, self._small, self._copies)) is not None:
                refill(before, copy)
        return self.changes()


class OutsideData:
    """What the calls of one class must not change. `server` is its object if that is a GenServer."""

    def __init__(self, cls: type, server: Any = None) -> None:
        self.cls = cls
        self._server = server
        self._transient: list[str] = []
        self._slots: list[Slot] = []
        #: The namespaces in which a variable may appear, and their sizes when they were searched.
        self._scopes: list[Any] = []
        self._sizes: list[int] | None = None
        #: The lazy imports, behind which the search could not look.
        self._lazy: list[Slot] = []
        self._latest: Snapshot | None = None

    def snapshot(self) -> Snapshot | None:
        """Return a snapshot for a call that begins; None if there is nothing to watch."""
        if self._sizes != list(map(len, self._scopes)) or not all(map(is_lazy, map(_value_of, self._lazy))):
            self._search()
        if not self._slots and self._server is None:
            return None
        if self._latest is None or not self._latest.is_current():
            self._latest = Snapshot(self._slots, self._server, self._transient)
        return self._latest

    def _search(self) -> None:
        found = InstalledVariables(self.cls)
        self._transient = transient_names(self.cls)
        self._slots = [slot for slot in found.slots if slot.name not in self._transient]
        self._scopes = list(map(vars, found.owners.values()))
        self._sizes = list(map(len, self._scopes))
        self._lazy = [slot for slot in self._slots if is_lazy(_value_of(slot))]
        self._latest = None

    def refusal(self, method: str, changes: Sequence[Slot]) -> UnsavedChange:
        """Return the error for a call that has made these changes."""
        names = dict.fromkeys([*self._transient, *(slot.name for slot in changes)])
        changed = " and ".join(map(str, changes))
        home = "on self" if self._server is None else "in the state"
        return UnsavedChange(self.cls.__name__, method, changed, home, tuple(names))


def _smallest(containers: list[Any]) -> list[Any]:
    """Return as many containers as have `MAX_ITEMS` together."""
    ordered = sorted(containers, key=len)
    totals = itertools.accumulate(map(len, ordered))
    return [one for one, total in zip(ordered, totals, strict=True) if total <= MAX_ITEMS]


def _beside(value: Any, values: list[Any], others: list[Any]) -> Any:
    """Return the item of `others` at the position of `value` in `values`; None if it is not there."""
    return next((other for one, other in zip(values, others, strict=True) if one is value), None)


def _value_of(slot: Slot) -> Any:
    return vars(slot.owner).get(slot.name, UNBOUND)


def _assign(slot: Slot, value: Any) -> None:
    if value is UNBOUND:
        del vars(slot.owner)[slot.name]  # only a server's new attributes count as changes
    elif isinstance(slot.owner, type):
        type.__setattr__(slot.owner, slot.name, value)
    else:
        vars(slot.owner)[slot.name] = value


def _is_filled_on_first_use(slot: Slot) -> bool:
    """Return whether a server's new attribute replaces a None of its class, or is a cached property."""
    default = getattr_static(type(slot.owner), slot.name, UNBOUND)
    return default is None or isinstance(default, cached_property)
