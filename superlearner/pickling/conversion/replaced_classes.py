"""Remembers which classes the reloads of a sandbox have replaced, for pickles that arrive after those reloads."""

from functools import partial
from typing import Any

from superlearner.pickling.classes import identity
from superlearner.pickling.classes.identity import ClassId
from superlearner.pickling.classes.reloads import current_reload
from superlearner.pickling.conversion.conversion import Conversion, converted


class ReplacedClasses:
    """The successors of the named classes that have arrived by value. It lasts as long as the OS process."""

    def __init__(self) -> None:
        self._successors: dict[ClassId, type] = {}
        #: A class must stay alive to keep its reloaded variables: otherwise an old pickle would bring its own.
        self._reloaded: list[type] = []

    def note(self, conversion: Conversion) -> None:
        """Add what the current reload replaces, unless that fails."""
        conversion.on_undo.append(partial(self._set, self._successors, self._reloaded))
        known = {id: cls for id, cls in list(identity.registry().classes.items()) if not id.number}
        successors = {
            id: conversion.successors.of_class(cls) or cls for id, cls in (known | self._successors).items()
        }
        replaced = {id: cls for id, cls in successors.items() if _id_of(cls) != id}
        self._set(replaced, current_reload().classes)

    def _set(self, successors: dict[ClassId, type], reloaded: list[type]) -> None:
        self._successors = successors
        self._reloaded = reloaded

    def __bool__(self) -> bool:
        return bool(self._successors)

    def names_in(self, pickled: bytes) -> list[str]:
        """Return the replaced classes that a pickle contains, without loading it."""
        return sorted({id.qualname for id in self._successors if id.definition.encode() in pickled})

    def convert(self, value: Any) -> Any:
        """Return a value with the successors of its classes; raise if it does not fit them."""
        return converted(value, self._successor)

    def _successor(self, cls: type) -> type:
        id = _id_of(cls)
        return cls if id is None else self._successors.get(id, cls)


def _id_of(cls: type) -> ClassId | None:
    record = identity.records.get(cls)
    return None if record is None else record.id
