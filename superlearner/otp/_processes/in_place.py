"""Tracks handlers that change a state in place: no checkpoint is taken meanwhile.

An actor's methods change the object itself, some of them in a thread: a copy taken during a method would contain half
of its effect. Only a durable actor can be saved meanwhile, from the savepoint with which its method has begun.
A GenServer's async handler counts here only if it has no savepoint; see `handler_savepoints`.
"""

import asyncio
import threading
from collections.abc import Callable, Hashable


class InPlaceChanges:
    """The handlers that are changing a state, and the work postponed until they have returned."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        #: How many handlers exclude a checkpoint.
        self.atomic = 0
        #: How many handlers allow a checkpoint at their ``await``s.
        self.interruptible = 0
        #: How many handled messages are known not to have changed a state.
        self.read_only = 0
        #: Called before each change that excludes a checkpoint.
        self.on_begin: Callable[[], None] | None = None
        #: Called for a message that needs no checkpoint.
        self.on_skip: Callable[[], None] = lambda: None
        #: Returns whether savepoints stand in for all that is changing. Hold `lock` for as long as that must stay so.
        self.is_covered: Callable[[], bool] = lambda: False
        #: Returns whether a running method has put an unpicklable value where no savepoint stands in for it.
        self.is_unsavable: Callable[[], bool] = lambda: False
        self.lock = threading.RLock()
        self._waiting: dict[Hashable, Callable[[], None]] = {}

    def __bool__(self) -> bool:
        return self.atomic > 0

    @property
    def excludes_checkpoint(self) -> bool:
        """Whether a state is changing, and has no savepoint."""
        return (self.atomic > 0 and not self.is_covered()) or self.is_unsavable()

    @property
    def postponed(self) -> bool:
        return bool(self._waiting)

    def __enter__(self) -> None:
        self.begin()

    def __exit__(self, *_: object) -> None:
        self.end()

    def begin(self, *, atomic: bool = True) -> None:
        """Mark a state as changing; unless the change is `atomic`, it may still be saved."""
        if atomic:
            self.atomic += 1
            if self.on_begin is not None:
                self.on_begin()
        else:
            self.interruptible += 1

    def end(self, *, atomic: bool = True) -> None:
        if atomic:
            self.atomic -= 1
        else:
            self.interruptible -= 1
        if not self.atomic and self._waiting:
            # After the reply of the handler that returns now, but before the next handler.
            self._loop.call_soon(self._do_waiting)

    def skip_message(self, *, counted: bool) -> None:
        """Record that the current message needs no checkpoint; `counted` if its handler adds it to `read_only`."""
        self.on_skip()
        if counted:
            return
        self.read_only += 1
        if self.on_begin is not None:  # once it runs, it would offset an unsaved change
            self.on_begin()

    def postpone(self, key: Hashable, work: Callable[[], None]) -> None:
        """Call `work` when no state is changing; of several with the same `key`, only the last one."""
        self._waiting[key] = work

    def offer_checkpoint(self) -> None:
        """Try the postponed work again, as a savepoint may allow it now; from any thread."""
        if self._waiting:
            self._loop.call_soon_threadsafe(self._do_waiting)

    def _do_waiting(self) -> None:
        waiting = self._waiting
        self._waiting = {}
        for work in waiting.values():
            work()
