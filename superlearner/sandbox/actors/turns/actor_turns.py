"""One call of a durable actor.

Its undo is a restore in place. Beside a thread or task, it puts back only the attributes that have changed. If that
would part shared objects, or run a ``__setstate__`` that could start such work twice, a refused call loses only its
unpicklable values, timers and stored calls.
"""

import traceback
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

from superlearner.errors import NotSerializable, unsaved_advice
from superlearner.otp.lowlevel import ServerProcess
from superlearner.pickling.savepoints.partial_undo import attributes_of, restore_changes, would_split
from superlearner.pickling.savepoints.savepoint import Savepoint
from superlearner.pickling.savepoints.unpicklable import can_be_saved, repair_attributes, repair_variables
from superlearner.sandbox.actors.lifecycle_hooks import LifecycleHooks, has_both_hooks, stop_before_start
from superlearner.sandbox.actors.turns.actor_savepoints import ActorSavepoints
from superlearner.sandbox.actors.turns.turn import InThread, Turn, refusal_for_variable, why_unpicklable
from superlearner.sandbox.calls.hook_context import START_HOOK


class ActorTurn(Turn):
    """One call of an actor. Unless it `writes`, it needs a savepoint only if earlier replies are `unconfirmed`."""

    def __init__(
        self,
        process: ServerProcess,
        savepoints: ActorSavepoints,
        hooks: LifecycleHooks,
        *,
        writes: bool,
        unconfirmed: bool,
    ) -> None:
        super().__init__()
        self._process = process
        self._savepoints = savepoints
        self._hooks = hooks
        self.writes = writes
        self._needs_savepoint = writes or unconfirmed
        #: None if the object was unpicklable already; the checkpoint then decides about the reply.
        self.before: Savepoint | None = None
        #: The attributes that are not None. Those that the savepoint lacks are left out by ``__getstate__``.
        self._bound: list[str] = []
        #: Their values, if an undo may have to do without the savepoint.
        self._attributes: dict[str, Any] = {}

    def begin(self) -> None:
        """Find or take the savepoint. One that an exception restores must have the work of threads that have ended."""
        self.before = self._savepoints.current() if self.has_caller or self.is_following else None
        if self.before is None and self._needs_savepoint:
            with suppress(BaseException):  # pickling a value may raise SystemExit
                self.before = self._savepoints.take()
        self.has_savepoint = self.before is not None
        code = self._savepoints.code
        if self.repeats_change:
            code.skip()
        elif self.before is not None and self.writes and self.has_caller:
            self.has_same_code = code.latest if self.follows_unchanged else code.watch(self.before.references)
        attributes = attributes_of(self._process.state).copy()
        self._bound = [name for name, value in attributes.items() if value is not None]
        if self._savepoints.has_loaders:  # otherwise the method can free a large value
            self._attributes = attributes

    def save(self) -> NotSerializable | None:
        """Take the next savepoint."""
        if self.writes or not self.has_caller:
            compared = None if self.repeats_change else self.before
            try:
                self.changes_nothing = self._savepoints.end_turn(compared) and self.has_same_code()
            except BaseException as raised:
                self._savepoints.forget()
                if self.before and isinstance(raised, Exception) and self._is_at_fault(raised):
                    return refusal_for_variable(self._savepoints.variables) or self._refusal(raised)
        else:
            self._savepoints.note_new_work()
        return None

    def _is_at_fault(self, raised: Exception) -> bool:
        """Return False if the checkpoint may yet succeed: it comes later, and tries in both threads."""
        return not (is_wrong_thread(raised) or self._savepoints.is_contention(raised))

    def _refusal(self, raised: Exception) -> NotSerializable:
        state = self._process.state
        reason = why_unpicklable(state, raised)
        error = NotSerializable(f"the new state of {type(state).__name__}", reason)
        error.definite = False  # its calls to others, and its outside effects, are not undone
        error.advice = f"{unsaved_advice(f'({reason})')} Or create the actor with durable=False."
        return error

    def allows_checkpoint(self) -> bool:
        """Return whether its savepoint can be stored."""
        before = self.before
        return self.has_savepoint and before is not None and before.can_store_variables

    def has_unsavable_variable(self) -> bool:
        """Return whether a checkpoint would fail now."""
        return not can_be_saved(self._savepoints.variables)

    async def undo(self, in_thread: InThread, *, has_running_work: bool) -> bool:
        """Restore the object as after a restart, but in place."""
        state = self._process.state
        before = self.before
        self._savepoints.forget()
        if before is None:
            return False
        if await in_thread(partial(before.matches, state)):
            return True
        if has_running_work or self._hooks.has_threads():
            return bool(
                await in_thread(partial(self._undo_changes, before, has_running_work=has_running_work))
            )

        is_stopped = has_both_hooks(state)
        if is_stopped:
            await stop_before_start(state, in_thread)
        is_restored: bool = await in_thread(partial(self._restore, lambda: before.restore(into=state)))
        if is_stopped or (is_restored and hasattr(type(state), START_HOOK)):
            self._hooks.restart(self._process.state)  # for what the savepoint lacks
        return is_restored

    def _undo_changes(self, before: Savepoint, *, has_running_work: bool) -> bool:
        """Undo the call beside a thread or task, which keeps what is unchanged, and all variables."""
        state = self._process.state
        attributes = attributes_of(state)
        live = {name: attributes[name] for name in self._bound if name in attributes}
        if has_running_work and before.runs_user_code:
            self.discard_unpicklable()
            return before.matches(state)
        if would_split(before, live) or not self._restore(partial(restore_changes, before, state, live)):
            return False
        repair_variables(before, type(state))
        self.note_changed_variables(before.changed_variables())
        return True

    def _restore(self, restore: Callable[[], Any]) -> bool:
        attributes = attributes_of(self._process.state)
        changed = attributes.copy()
        try:
            self._process.state = restore()
        except BaseException:  # from ``__setstate__``
            traceback.print_exc()
            attributes.update(changed)
            self.discard_unpicklable()
            self.before = None  # so that it is not tried again
            return False
        return True

    def discard_unpicklable(self) -> None:
        """Take back the assignments of unpicklable values, and remove those from containers."""
        if (before := self.before) is not None:
            state = self._process.state
            repair_attributes(state, self._attributes or attributes_of(before.copy().value))
            repair_variables(before, type(state))

    def release(self) -> None:
        """Drop its savepoint too."""
        super().release()
        self.before = None
        self._attributes = {}


def is_wrong_thread(error: Exception) -> bool:
    """Return whether pickling has failed because ``__getstate__`` reads from another thread's sqlite3 connection."""
    return "same thread" in str(error)
