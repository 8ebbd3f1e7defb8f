"""The savepoints of a durable actor.

The one with which a turn ends is stored by the checkpoint, and begins the next turn. Both need that nothing else has
run since: no other message, thread, task or callback.
"""

from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any

from superlearner._util.cpython_compat.event_loops import running_loop
from superlearner.otp.lowlevel import ServerProcess
from superlearner.pickling.classes.pickle_cache import CodeWatch
from superlearner.pickling.objects.locks import LockHeld
from superlearner.pickling.savepoints.partial_undo import attributes_of
from superlearner.pickling.savepoints.pickler import Constants
from superlearner.pickling.savepoints.savepoint import Savepoint, is_contention
from superlearner.pickling.savepoints.variables import Variables
from superlearner.sandbox.actors import background_work
from superlearner.sandbox.actors.slow_saves import cpu_time
from superlearner.sandbox.actors.timers import Timers

#: How often pickling is tried while a thread changes the object.
_ATTEMPTS = 3


class ActorSavepoints:
    """The latest savepoint of an actor. `dump` calls a function that pickles it; see `ClassHost.dump`.

    `threads` describes the other threads that run the code of a class, and `running_work` also its tasks and timers.
    """

    def __init__(
        self,
        process: ServerProcess,
        timers: Timers,
        dump: Callable[[Callable[[], Any]], Any],
        threads: Callable[[type], Iterable[str]],
        running_work: Callable[[], list[str]],
    ) -> None:
        self._process = process
        self._timers = timers
        self._dump = dump
        self._threads = threads
        self._running_work = running_work
        self._constants = Constants(are_own=True)
        self._variables: Variables | None = None
        self.code = CodeWatch()
        self._latest: Savepoint | None = None
        #: The savepoint with which the last turn has ended, if its checkpoint has no other state.
        self._last_end: Savepoint | None = None
        #: Whether a checkpoint has had `_latest`.
        self._is_stored = False
        #: `Timers.effects` when that was taken.
        self._effects = 0
        #: The number of the last message that was a call or a timer.
        self._last_message = 0
        #: Whether a thread, task or callback may run. Only the event loop can find that none does.
        self._has_other_work = False
        #: `OpenCalls.made` at the end of the last turn.
        self._calls_made = 0
        #: The CPU seconds that the last savepoint took, until a checkpoint has counted them.
        self.cost = 0.0

    @property
    def has_loaders(self) -> bool:
        """Whether restoring a savepoint may run the user's code."""
        return self._constants.has_loaders

    @property
    def has_other_work(self) -> bool:
        """Whether a turn has been seen to leave a thread, task or callback."""
        return self._has_other_work

    @property
    def variables(self) -> Variables:
        """The class attributes and globals that are saved with the object."""
        cls = type(self._process.state)
        if self._variables is None or self._variables.cls is not cls:
            self._variables = Variables(cls, includes_state=True)
        return self._variables

    def current(self) -> Savepoint | None:
        """Return the latest savepoint if it is still that of the actor."""
        if self._has_other_work or self._timers.effects != self._effects:
            return None
        latest = self._latest
        return latest if latest is not None and latest.is_intact else None

    def take(self) -> Savepoint:
        """Take a savepoint; raise if the object or a variable cannot be pickled."""
        for _ in range(_ATTEMPTS - 1):
            with suppress(RuntimeError):  # a container has changed its size
                return self._take()
        return self._take()

    def _take(self) -> Savepoint:
        began = cpu_time()
        effects = self._timers.effects  # first, since a task may go on meanwhile
        savepoint: Savepoint = self._dump(
            lambda: Savepoint(self._process.state, self._constants, self.variables)
        )
        self.cost = cpu_time() - began
        self._effects = effects
        self._is_stored = False
        previous, self._latest = self._latest, savepoint
        if previous is not None:
            previous.release()
        return savepoint

    def end_turn(self, before: Savepoint | None) -> bool:
        """Take the savepoint for the end of a turn; return whether the actor is as its last checkpoint has it.

        Without `before`, it counts as changed.
        """
        # First, since that work may change the object after the savepoint, and end before anyone looks again.
        has_other_work = self.note_new_work()
        after = self.take()
        previous, self._last_end = self._last_end, after
        if has_other_work:
            self.forget()
        if previous is None or before is None or has_other_work:
            return False
        return after.equals(before) and (previous is before or previous.equals(before))

    def note_new_work(self) -> bool:
        """Look for what a method has left running; return whether anything but a turn may change the actor."""
        made = self._process.kernel.gateway.open_calls.made  # type: ignore[union-attr]
        has_called = made != self._calls_made
        self._calls_made = made
        if running_loop() is self._process.loop:
            found = self._finds_other_work()
        else:  # what a plain method has handed to the loop may be running right now, or may have ended
            state = self._process.state
            has_loop = any(value is self._process.loop for value in attributes_of(state).copy().values())
            found = has_called or has_loop or any(self._threads(type(state)))
        if found:
            self._has_other_work = True
        return self._has_other_work

    def _finds_other_work(self) -> bool:
        open_calls = self._process.kernel.gateway.open_calls  # type: ignore[union-attr]
        return bool(open_calls.callbacks() or background_work.has_foreign_work() or self._running_work())

    def is_contention(self, raised: Exception) -> bool:
        """Return whether `take` has failed only because a thread or task was in the middle of its work."""
        if isinstance(raised, LockHeld):
            return any(self._threads(type(self._process.state)))
        return is_contention(raised)

    def forget(self) -> None:
        """Have the next turn take a savepoint of its own, and count as a change."""
        self._last_end = None
        latest, self._latest = self._latest, None
        if latest is not None and not self._process.kernel.in_place:  # otherwise a turn may be using it
            latest.release()

    def forget_classes(self) -> None:
        """Drop all that refers to the classes which a reload replaces."""
        self.forget()
        self._constants = Constants(are_own=True)
        self._variables = None
        self.code = CodeWatch()

    def note_message(self) -> None:
        """Note a call or a timer of a durable actor. Any other message, such as a hook, may change the object."""
        if self._has_other_work or self._process.handled != self._last_message + 1:
            # During a batch, the thread may find new work at any time, which this must not overwrite.
            self._has_other_work = bool(self._process.kernel.in_place) or self._finds_other_work()
            self.forget()
        self._last_message = self._process.handled

    def for_checkpoint(self, *, may_reuse: bool) -> Any | None:
        """Note a checkpoint between two calls; return what it stores, or None for the live object.

        A second one without a turn in between has some other cause, so it does not trust the savepoint.
        """
        is_latest = may_reuse and not self._is_stored and self._process.handled == self._last_message
        latest = self.current() if is_latest else None
        if latest is not None and latest is self._last_end:
            stand_in = latest.between_calls()
            if stand_in is not None or latest.matches(self._process.state):
                self._is_stored = True
                return stand_in
        self.forget()  # the checkpoint may have another state than the last turn's
        return None
