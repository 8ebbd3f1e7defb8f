"""Keeps the unfinished work of a GenServer's async handler out of checkpoints.

Such a handler may change the state in place before an ``await``. So it begins with a savepoint, which checkpoints store
until it has returned. Waiting for it instead would hold up the durable replies of other servers, which it may need.

A handler runs without one if a thread is changing the state, or if copying would be slow and no reply waits.
Checkpoints then wait for it.
"""

import operator
from typing import Any

from superlearner.otp._processes.kernel import Kernel
from superlearner.pickling.classes.fingerprints import SCALARS
from superlearner.pickling.savepoints.pickler import Constants
from superlearner.pickling.savepoints.savepoint import Savepoint, is_contention

#: Bytes of a pickled state up to which every handler gets a savepoint.
MAX_SMALL = 2**14
#: Seconds from which a failed attempt counts as one with a large state.
_SLOW_FAILURE = 0.001


def _next_due(began: float, ended: float) -> float:
    """Return when a large state may be copied again, so that this takes 1 % of the time."""
    return began + 100 * (ended - began)


class HandlerSavepoints:
    """The state of one server as it was before its running async handler."""

    def __init__(self, kernel: Kernel) -> None:
        self._kernel = kernel
        self._constants = Constants()
        #: The savepoint, or why there is none. It has a list with the state, which may be any object.
        self._before: Savepoint | Exception | None = None
        self._excludes_checkpoints = False
        self._due = 0.0

    def begin(self, state: Any) -> None:
        """Note that an async handler is about to get `state`."""
        if type(state) in SCALARS:
            return
        kernel = self._kernel
        began = kernel.loop.time()
        # Without savepoints, overlapping handlers could put off a waiting checkpoint forever.
        if began < self._due and not kernel.is_durable and not kernel.in_place.postponed:
            self._exclude_checkpoints()
            return

        try:
            self._before = Savepoint([state], self._constants)
            is_large = self._before.size > MAX_SMALL
        except MemoryError:
            self._exclude_checkpoints()
            is_large = True
        except Exception as error:
            if is_contention(error):  # the state may well be saved after the handler
                self._exclude_checkpoints()
            else:
                self._before = error.with_traceback(None)
            is_large = kernel.loop.time() - began > _SLOW_FAILURE
        if is_large:
            self._due = _next_due(began, kernel.loop.time())

    def _exclude_checkpoints(self) -> None:
        self._excludes_checkpoints = True
        self._kernel.in_place.begin()

    def end(self) -> None:
        """Note that the handler has returned, or that its process has exited."""
        if isinstance(self._before, Savepoint):
            self._before.release()
        self._before = None
        if self._excludes_checkpoints:
            self._excludes_checkpoints = False
            self._kernel.in_place.end()

    def forget_classes(self) -> None:
        """Drop what is known about the classes that a reload replaces."""
        self._constants = Constants()

    def has_changed(self, state: Any) -> bool:
        """Return whether a running handler may have changed `state`."""
        return self._before is not None and not (
            isinstance(self._before, Savepoint) and self._before.matches([state])
        )

    def saved(self, state: Any) -> Any:
        """Return what a checkpoint stores for `state`; raise if it could not be pickled when the handler began."""
        if isinstance(self._before, Exception):
            raise self._before.with_traceback(None)
        return _FirstItem(self._before) if self.has_changed(state) else state


class _FirstItem:
    """Loads as the first item of what `items` loads as."""

    def __init__(self, items: Any) -> None:
        self._items = items

    def __reduce__(self) -> tuple[Any, ...]:
        return operator.getitem, (self._items, 0)
