"""Puts back the globals and class attributes that a call leaves unpicklable, or that an undone one has changed."""

from __future__ import annotations

from superlearner.errors import NotSerializable, unsaved_advice
from superlearner.otp.lowlevel import ServerProcess, describe_failure
from superlearner.pickling.objects.variable_savepoint import VariableCopies, VariableSavepoint
from superlearner.sandbox.actors.shard import class_of
from superlearner.sandbox.actors.turns.turn import Turn


class ClassVariables:
    """The variables of an actor's or a shard's class, which all its turns share."""

    def __init__(self, process: ServerProcess) -> None:
        self._process = process
        self._savepoint: VariableSavepoint | None = None
        #: The latest turn, if it found the variables picklable and no other has ended since.
        self._only_suspect: int | None = None
        #: Whether a turn was kept whose changes the savepoint lacks.
        self._is_behind = False
        #: The copies for each turn that may need them, until it is settled.
        self._copies: dict[int, VariableCopies] = {}
        #: The latest turn, if no other has been open at the same time.
        self._alone: int | None = None

    def forget(self) -> None:
        """Drop all that refers to the classes which a reload replaces."""
        self._savepoint = None

    def can_be_saved(self) -> bool:
        """Return whether a checkpoint would succeed; a running method may yet remove what it has put there."""
        savepoint = self._savepoint
        return savepoint is None or savepoint.can_be_saved()

    def _current(self) -> VariableSavepoint:
        cls = class_of(self._process.state)
        if self._savepoint is None or self._savepoint.cls is not cls:
            self._savepoint = VariableSavepoint(cls)
        return self._savepoint

    def _take(self, savepoint: VariableSavepoint) -> bool:
        is_taken = savepoint.take()
        self._is_behind &= not is_taken
        return is_taken

    def begin(self, turn: Turn, *, others_are_open: bool) -> None:
        """Take the savepoint, as a task or a message may have changed the variables since the last turn."""
        savepoint = self._current()
        self._only_suspect = id(turn) if turn.writes and self._take(savepoint) else None
        self._alone = None if others_are_open else id(turn)
        if not turn.has_caller:
            self._copies[id(turn)] = savepoint.copies(copies_arrays=True)
        elif turn.writes and not others_are_open and savepoint.has_variables:
            # Only for a checkpoint during the method. Copying arrays would slow every direct call.
            self._copies[id(turn)] = savepoint.copies(copies_arrays=False)

    def before(self, open_turns: list[Turn]) -> VariableCopies | None:
        """Return the variables from before the running method, if no other has run since."""
        is_alone = [self._alone] == list(map(id, open_turns))
        return self._copies.get(id(open_turns[0])) if is_alone else None

    def undo(self, turn: Turn, *, has_running_work: bool) -> list[str]:
        """Put back the variables that a turn without a caller has changed; return the changes that stay."""
        if turn.has_caller or (copies := self._copies.get(id(turn))) is None:
            return []
        if self._alone == id(turn) and not has_running_work:  # otherwise other code may have changed them
            names = copies.restore()
            self._take(self._current())
        else:
            names = copies.changed()
        return [f"any change to {name} stays" for name in names]

    def has_any(self) -> bool:
        """Return whether the class is saved with variables."""
        return self._current().has_variables

    def release(self, turn: Turn) -> None:
        """Drop the copies for a turn that has ended."""
        self._copies.pop(id(turn), None)

    def end(self, turn: Turn, *, others_are_open: bool) -> NotSerializable | None:
        """Return the error to refuse a turn with, after putting back the variables that cannot be pickled."""
        suspect, self._only_suspect = self._only_suspect, None
        if not turn.writes or self._take(self._current()):
            return None
        if others_are_open and suspect != id(turn):  # the value may be in use by an entity that is waiting
            self._is_behind = True
            return None
        if (spoiled := self._current().put_back(keeps_additions=self._is_behind)) is None:
            return None
        title, raised = spoiled
        error = NotSerializable(title, describe_failure(raised))
        error.definite = False  # its calls to others, and its outside effects, are not undone
        error.advice = unsaved_advice(title)
        return error
