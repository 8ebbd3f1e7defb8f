"""The class attributes and globals of a shard, which all its entities share.

A turn that may change them begins with a savepoint of them. Its undo puts them back only if no other code can have
changed them, or can hold an object that a copy would replace.
"""

from collections.abc import Sequence
from typing import Any

from superlearner.errors import NotSerializable
from superlearner.pickling.savepoints.pickler import Constants
from superlearner.pickling.savepoints.savepoint import Savepoint
from superlearner.pickling.savepoints.sharing import mutable_parts
from superlearner.pickling.savepoints.unpicklable import repair_variables
from superlearner.pickling.savepoints.variables import Variables
from superlearner.sandbox.actors.turns.turn import Turn, refusal_for_variable


class SharedVariables:
    """The variables of one class of entities, and the open turns that may change them."""

    def __init__(self, cls: type, constants: Constants) -> None:
        self.variables = Variables(cls)
        self._constants = constants
        #: The last savepoint that could be taken.
        self._picklable: Savepoint | None = None
        #: For each open turn, the savepoint with which it has begun; None if there is none, or it can do without.
        self._before: dict[Turn, Savepoint | None] = {}
        #: The turn that has begun last, unless one has ended since; and the same if no other was open then.
        self._latest: Turn | None = None
        self._alone: Turn | None = None
        #: Whether another entity holds an object inside a variable; None until a checkpoint of `_latest` asks.
        self._are_held: bool | None = None
        #: Whether anything has changed them since the previous turn has ended.
        self.have_changed = False

    def _take(self) -> Savepoint | None:
        last = self._picklable
        if last is not None and last.has_same_scalars():
            return last
        try:
            savepoint = Savepoint(None, self._constants, self.variables)
        except Exception:
            self.have_changed = True
            return None
        if last is None or not savepoint.equals(last):
            self.have_changed = True
        elif last.has_data and last.is_intact:  # so the waiting turns share one
            return last
        self._picklable = savepoint
        return savepoint

    def begin(self, turn: Turn) -> Savepoint | None:
        """Take the savepoint for a turn, as a task or a message may have changed the variables since the last one."""
        if self._latest is not None and self._latest.has_caller:
            self._before[self._latest] = None  # a hundred waiting calls would keep a hundred copies
        self._alone = None if self._before else turn
        self._latest = turn
        self._are_held = None
        self._before[turn] = self._take()
        return self._before[turn]

    def replace(self, turn: Turn, savepoint: Savepoint) -> None:
        """Give a turn that has just begun a savepoint which has its entity too."""
        self._before[turn] = savepoint

    def end(self, turn: Turn) -> None:
        """Forget a turn that is kept or undone."""
        if turn in self._before:
            del self._before[turn]
            self._latest = None
            self._alone = None
            self.have_changed = False

    def check(self, turn: Turn) -> NotSerializable | None:
        """Return the error to refuse a turn with, if it has left a variable unpicklable."""
        if turn not in self._before or self._take() is not None or not self._is_at_fault(turn):
            return None
        return refusal_for_variable(self.variables)

    def _is_at_fault(self, turn: Turn) -> bool:
        """Return False if an unpicklable value may be in use by an entity that is waiting, or has always been there."""
        has_spoiled = turn is self._latest and self._before[turn] is not None
        return has_spoiled or (len(self._before) == 1 and self._picklable is not None)

    # -- Undoing

    def changes(self, turn: Turn) -> list[str]:
        """Describe the variables that may have changed since a turn has begun."""
        if turn not in self._before:
            return []
        if (before := self._before[turn]) is not None:
            return before.changed_variables()
        return ["class attributes and globals"] if self.variables.find().variables else []

    def to_put_back(self, turn: Turn, others: Sequence[Any]) -> Savepoint | None:
        """Return the savepoint of a turn that was alone, unless loading it may part the `others` from a variable.

        The turn may have removed what they hold from its variable, so every object in the savepoint counts.
        """
        before = self._before[turn] if turn is self._alone else None
        if before is None or not others:
            return before
        _, values, contents = before.copy(with_value=False)
        copies = {id(earlier) for _, earlier in contents}
        parts = mutable_parts(
            [values, *(earlier for _, earlier in contents)], set(map(id, before.references))
        )
        return before if parts <= {id(values), *copies} else None

    def repair(self, turn: Turn) -> None:
        """Remove what cannot be pickled, for a turn whose other changes to the variables stay."""
        if turn in self._before and self._picklable is not None and self._is_at_fault(turn):
            repair_variables(self._picklable, self.variables.cls)

    # -- Checkpoints

    def stand_in(self, turn: Turn, others: Sequence[Any]) -> Savepoint | None:
        """Return the savepoint with which a checkpoint can leave out what a turn has changed, and nothing else."""
        before = self._before.get(turn) if turn is self._latest else None
        if before is None or not before.can_store_variables:
            return None
        if self._are_held is None:  # once, so that a checkpoint acts on the answer that has allowed it
            self._are_held = bool(self.linked(dict(enumerate(others)), before))
        return None if self._are_held else before

    def linked[K](self, values: dict[K, Any], before: Savepoint) -> dict[K, Any]:
        """Return the values that hold an object of a variable, other than those that a savepoint keeps."""
        if not (values and before.has_data):
            return {}
        kept = set(map(id, before.references))
        in_variables = mutable_parts(self.variables.find().read().values())
        return {
            key: one for key, one in values.items() if not in_variables.isdisjoint(mutable_parts([one], kept))
        }

    def may_change(self, turn: Turn) -> bool:
        """Return whether a turn may be changing any."""
        return turn in self._before and bool(self.variables.find().variables)
