"""Names or removes the values that a call has made unpicklable, where an undo is not allowed."""

from collections import deque
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from superlearner.errors.durability import SAVED_WITH_CLASS
from superlearner.pickling.classes.fingerprints import SCALARS, is_library_code
from superlearner.pickling.objects.durable_dict import DurableDict, unrecorded_items
from superlearner.pickling.objects.reduction import default_reducer
from superlearner.pickling.savepoints.partial_undo import attributes_of
from superlearner.pickling.savepoints.pickler import Constants, dumps, pickling_error
from superlearner.pickling.savepoints.savepoint import Savepoint
from superlearner.pickling.savepoints.sharing import mutable_parts
from superlearner.pickling.savepoints.variables import UNBOUND, Variables, bind, describe, refill, value_of


def first_unpicklable(variables: Variables) -> tuple[str, Exception] | None:
    """Return the title of a variable that cannot be pickled, and the error."""
    for variable in variables.find().variables:
        # A second attempt, as another thread may have resized a container during the first.
        for _ in range(2):
            if (error := pickling_error(value_of(variable), owner=variables.cls)) is None:
                break
        else:
            assert error is not None
            return f"{describe(variable)}, {SAVED_WITH_CLASS}", error
    return None


def can_be_saved(variables: Variables) -> bool:
    """Return whether the variables can be pickled now, with no lock held."""
    data = [value for value in variables.find().read().values() if type(value) not in SCALARS]
    try:
        return not data or bool(dumps(data, Constants()))
    except Exception:
        return False


def repair_variables(before: Savepoint, owner: type) -> None:
    """Remove what cannot be pickled from the variables. Other code may have changed them too, so all else stays."""
    variables = before.variables()
    if not any(pickling_error(value_of(variable), owner=owner) for variable in variables):
        return
    _, values, contents = before.copy(with_value=False)
    repair = _Repair({id(obj): earlier for obj, earlier in contents}, owner)
    for index, variable in enumerate(variables):
        bind(variable, repair.repaired(value_of(variable), values.get(index, UNBOUND)))


def repair_attributes(obj: Any, before: Mapping[str, Any]) -> None:
    """Remove what cannot be pickled from an object; `before` has its earlier attributes, or copies of them."""
    _Repair({}, ()).attributes(obj, before)


class _Repair:
    """Replaces each unpicklable value by the one that was in its place, or else drops it. Containers change in place.

    `contents` has the earlier contents of some objects, by id. Objects of the class `owner` are not searched.
    """

    def __init__(self, contents: dict[int, Any], owner: Any) -> None:
        self._contents = contents
        self._owner = owner
        #: The objects that are being repaired, by id. A part that refers back to one is not at fault.
        self._entered: dict[int, Any] = {}

    def _is_picklable(self, value: Any) -> bool:
        return type(value) in SCALARS or not pickling_error(value, self._entered.values(), self._owner)

    def repaired(self, value: Any, before: Any) -> Any:
        """Return what takes the place of a value; `UNBOUND` if nothing does."""
        if self._is_picklable(value) or self._repair_parts(value, before):
            return value
        return before if self._is_picklable(before) else UNBOUND

    def _repair_parts(self, value: Any, before: Any) -> bool:
        if type(value) is not type(before):
            return False
        earlier = self._contents.get(id(before))
        if isinstance(value, dict | DurableDict):
            self._entered[id(value)] = value
            self._mapping(value, before if earlier is None else earlier)
        elif isinstance(value, list | deque | set):
            self._entered[id(value)] = value
            self._collection(value, before if earlier is None else earlier)
        elif attributes_of(value) and not is_library_code(type(value)):
            self.attributes(value, attributes_of(before) if earlier is None else earlier)
        else:
            return False
        return True

    def _mapping(self, mapping: Any, before: Mapping[Any, Any]) -> None:
        items = unrecorded_items(mapping) if type(mapping) is DurableDict else list(mapping.items())
        for key, value in items:
            repaired = self.repaired(value, before.get(key, UNBOUND)) if self._is_picklable(key) else UNBOUND
            if repaired is UNBOUND:
                del mapping[key]
            elif repaired is not value:
                mapping[key] = repaired

    def _collection(self, items: Any, before: Any) -> None:
        # Others may have moved the items, so an earlier one only guides a repair, and replaces nothing.
        earlier = {} if before is items or isinstance(items, set) else dict(enumerate(before))
        kept = [
            item
            for index, item in enumerate(list(items))
            if self._is_picklable(item) or self._repair_parts(item, earlier.get(index, UNBOUND))
        ]
        if len(kept) < len(items):
            refill(items, kept)

    def attributes(self, obj: Any, before: Mapping[str, Any]) -> None:
        """Repair the attributes of an object, except those that ``__getstate__`` leaves out."""
        self._entered[id(obj)] = obj
        attributes = attributes_of(obj)
        saved: Any = attributes
        with suppress(Exception):
            saved = default_reducer(obj)
        saved_parts = mutable_parts([saved], self._entered)
        for name, value in attributes.copy().items():
            if saved_parts.isdisjoint(mutable_parts([value], self._entered)):
                continue
            repaired = self.repaired(value, before.get(name, UNBOUND))
            if repaired is not UNBOUND:
                attributes[name] = repaired
            elif name not in before:
                del attributes[name]
