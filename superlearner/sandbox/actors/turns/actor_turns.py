"""The turns of a durable actor. The savepoint with which one ends serves the next, while nothing else intervenes.

An actor's own ``__setstate__`` or ``__reduce__`` must not run beside its thread or task, since it could start that work
twice. A refused call of such an actor therefore loses only its unpicklable values, timers and stored calls.
"""

from __future__ import annotations

import traceback
from collections import deque
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any

from superlearner.errors import NotSerializable, unsaved_advice
from superlearner.otp.lowlevel import ServerProcess, snapshots
from superlearner.pickling.classes.pickle_cache import CodeWatch
from superlearner.pickling.objects.locks import LockHeld
from superlearner.pickling.objects.savepoint import Constants, Savepoint
from superlearner.sandbox.actors.lifecycle_hooks import LifecycleHooks
from superlearner.sandbox.actors.slow_saves import cpu_time
from superlearner.sandbox.actors.timers import Timers
from superlearner.sandbox.actors.turns.shared_containers import is_picklable
from superlearner.sandbox.actors.turns.turn import Turn, why_unpicklable
from superlearner.sandbox.calls.hook_context import START_HOOK

#: Maximum bytes of a savepoint that is taken again whenever that is in doubt.
_CHEAP = 2**16
#: How often pickling is tried while a thread changes the object.
_ATTEMPTS = 3


class ActorSavepoints:
    """The latest savepoint of an actor's object. `dump` calls a function that pickles it; see `ClassHost.dump`.

    `threads` describes the other threads that run the code of a class.
    """

    def __init__(
        self,
        process: ServerProcess,
        timers: Timers,
        dump: Callable[[Callable[[], Any]], Any],
        threads: Callable[[type], Iterable[str]],
    ) -> None:
        self._process = process
        self._timers = timers
        self._dump = dump
        self._threads = threads
        self._constants = Constants(are_own=True)
        self.code = CodeWatch()
        self._latest: Savepoint | None = None
        #: The savepoint with which the last turn has ended, unless its checkpoint may have another state.
        self._last_end: Savepoint | None = None
        #: `Timers.effects` when that was taken.
        self._effects = 0
        #: The number of the last message that was a call or a timer.
        self._last_message = 0
        #: The CPU seconds that the last savepoint took, until a checkpoint has counted them.
        self.cost = 0.0

    @property
    def has_loaders(self) -> bool:
        """Whether restoring a savepoint may run the user's code."""
        return self._constants.has_loaders

    def current(self) -> Savepoint | None:
        """Return the latest savepoint if it is still that of the object."""
        if self._timers.effects != self._effects:
            return None  # a checkpoint would have a task's stored call or timer, but not the change that goes with it
        latest = self._latest
        return latest if latest is not None and latest.is_intact else None

    def take(self) -> Savepoint:
        """Take a savepoint; raise if the object cannot be pickled."""
        for _ in range(_ATTEMPTS - 1):
            with suppress(RuntimeError):  # a container has changed its size
                return self._take()
        return self._take()

    def end_turn(self, before: Savepoint | None) -> bool:
        """Take the savepoint for the end of a turn; return whether the object is as the previous turn has left it.

        Without `before`, it counts as changed.
        """
        # First, since a thread may change the object after the savepoint, and exit before the checkpoint.
        has_threads = any(self._threads(type(self._process.state)))
        after = self.take()
        previous, self._last_end = self._last_end, None if has_threads else after
        if previous is None or before is None:
            return False
        return after.equals(before) and (previous is before or previous.equals(before))

    def _take(self) -> Savepoint:
        began = cpu_time()
        effects = self._timers.effects  # first, since a task may go on meanwhile
        savepoint: Savepoint = self._dump(lambda: Savepoint(self._process.state, self._constants))
        self.cost = cpu_time() - began
        self._effects = effects
        previous, self._latest = self._latest, savepoint
        if previous is not None:
            previous.release()
        return savepoint

    def is_contention(self, raised: Exception) -> bool:
        """Return whether `take` has failed only because a thread or task was in the middle of its work."""
        if isinstance(raised, LockHeld):
            return any(self._threads(type(self._process.state)))
        return type(raised) is RuntimeError and "during iteration" in str(raised)

    def forget(self) -> None:
        """Have the next turn take a savepoint of its own, and count as a change."""
        self._last_end = None
        self._drop_latest()

    def _drop_latest(self) -> None:
        latest, self._latest = self._latest, None
        if latest is not None and not self._process.kernel.in_place:  # otherwise a turn may be using it
            latest.release()

    def forget_classes(self) -> None:
        """Drop all that refers to the classes which a reload replaces."""
        self.forget()
        self._constants = Constants(are_own=True)
        self.code = CodeWatch()

    def note_message(self) -> None:
        """Note a call or a timer. Any other message, such as a hook or ``replace_state``, may change the object."""
        if self._process.handled != self._last_message + 1:
            self.forget()
        self._last_message = self._process.handled

    def note_checkpoint(self, *, has_running_work: bool) -> None:
        """Note a checkpoint of the object itself. It may have changes from a thread or task, which must stay."""
        if has_running_work:
            self.forget()
        elif self._latest is not None and self._latest.size <= _CHEAP:
            self._drop_latest()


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
        self._needs_start = False

    def begin(self) -> None:
        """Find or take the savepoint. One that an exception restores must have the work of threads that have ended."""
        self.before = self._savepoints.current() if self.has_caller else None
        if self.before is None and self._needs_savepoint:
            with suppress(BaseException):  # pickling a value may raise SystemExit
                self.before = self._savepoints.take()
        self.has_savepoint = self.before is not None
        code = self._savepoints.code
        if self.repeats_change:
            code.skip()
        elif self.before is not None and self.writes and self.has_caller:
            self.has_same_code = code.latest if self.follows_unchanged else code.watch(self.before.references)
        attributes = _attributes_of(self._process.state).copy()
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
                    return self._refusal(raised)
        self.before = None
        self._attributes = {}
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

    def undo(self, *, has_running_work: bool) -> bool:
        """Restore the object as after a crash, but in place."""
        state = self._process.state
        before, self.before = self.before, None
        self._savepoints.forget()
        if before is None:
            return False
        if before.matches(state):
            return True
        if has_running_work and before.runs_user_code:
            # A ``__setstate__`` or a constructor may have started that work, and would start it a second time.
            self.discard_unpicklable()
            return before.matches(state)
        has_running_work = has_running_work or self._hooks.has_threads()

        changed = _attributes_of(state).copy()
        try:
            restored = before.restore(into=state)
        except BaseException:  # from ``__setstate__``
            traceback.print_exc()
            _attributes_of(state).update(changed)
            return False
        self._process.state = restored
        if has_running_work:
            kept = {name: changed[name] for name in self._bound if name in changed}
            _keep_unchanged(_attributes_of(restored), kept)
        self._needs_start = not has_running_work and hasattr(type(restored), START_HOOK)
        return True

    def discard_unpicklable(self) -> None:
        """Take back the assignments of unpicklable values; if that is not enough, remove those from containers."""
        state = self._process.state
        attributes = _attributes_of(state)
        earlier, self._attributes = self._attributes, {}
        if not (self.has_savepoint and self._savepoints.has_loaders) or is_picklable(state):
            return
        for name, value in attributes.copy().items():
            if earlier.get(name) is not value and not is_picklable(value):
                if name in earlier:
                    attributes[name] = earlier[name]
                else:
                    del attributes[name]
        for value in attributes.copy().values():
            if isinstance(value, list | deque | set | dict) and not is_picklable(state):
                self._prune(value)

    def _prune(self, container: Any) -> None:
        """Remove a container's unpicklable items, unless ``__getstate__`` leaves it out."""
        state = self._process.state
        items = list(container.items() if isinstance(container, dict) else container)
        kept = list(filter(is_picklable, items))
        if len(kept) < len(items):
            _refill(container, kept)
            if not is_picklable(state):
                _refill(container, items)

    def after_undo(self) -> None:
        """Have the start hook recreate what the savepoint lacks."""
        self._attributes = {}
        if self._needs_start:
            self._hooks.restart(self._process.state)


def _attributes_of(state: Any) -> dict[str, Any]:
    try:
        attributes: dict[str, Any] = object.__getattribute__(state, "__dict__")
    except AttributeError:  # it has only slots
        return {}
    return attributes


def _refill(container: Any, items: list[Any]) -> None:
    container.clear()
    if isinstance(container, dict):
        container.update(dict(items))
    else:
        (container.update if isinstance(container, set) else container.extend)(items)


def is_wrong_thread(error: Exception) -> bool:
    """Return whether pickling has failed because ``__getstate__`` reads from another thread's sqlite3 connection."""
    return "same thread" in str(error)


def _keep_unchanged(restored: dict[str, Any], bound: dict[str, Any]) -> None:
    """Put back the objects that are not saved or have not changed: a thread or task may be waiting on them."""
    for name, value in bound.items():
        copy = restored.get(name)
        with suppress(Exception):  # the call has made it unpicklable
            if copy is None or snapshots.dumps(copy) == snapshots.dumps(value):
                restored[name] = value
