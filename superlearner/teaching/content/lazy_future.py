"""A future for the checks of lesson 17, whose work starts only when something waits for it."""

from __future__ import annotations

import traceback
from collections.abc import Callable, Generator
from concurrent.futures import Future
from typing import Any

from superlearner._util.cpython_compat.stdlib import replace_waiting
from superlearner.teaching.grading.learner_traceback import line_at


class LazyFuture(Future[Any]):
    """Calls ``work_until(is_ready)`` in the thread that waits for it, in whichever way."""

    def __init__(self, work_until: Callable[[Callable[[], bool]], object]) -> None:
        super().__init__()
        self._work_until = work_until
        #: Whether anything has asked for the result.
        self.was_read = False
        self._tested_at: traceback.FrameSummary | None = None
        replace_waiting(self, self._wait)

    def __bool__(self) -> bool:
        self._tested_at = traceback.extract_stack(limit=2)[0]
        return True

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Future):
            self._tested_at = traceback.extract_stack(limit=2)[0]
        return self is other

    def __hash__(self) -> int:
        return id(self)

    def mistaken_in(self, solution: Any) -> str:
        """Return the line of a solution that has tested or compared this future, if nothing has read its result."""
        place = self._tested_at
        if place is None or self.was_read:
            return ""
        return line_at(solution, place.filename, place.lineno or 0, place.name)

    def _wait(self, is_ready: Callable[[], bool], _timeout: float | None) -> bool:
        self._work_until(is_ready)
        return True

    def done(self) -> bool:
        """Do the work: polling counts as waiting."""
        return self._wait(super().done, None)

    def result(self, timeout: float | None = None) -> Any:
        """Do the work, and return its result."""
        self.was_read = True
        self.done()
        return super().result()

    def exception(self, timeout: float | None = None) -> BaseException | None:
        """Do the work, and return its exception."""
        self.done()
        return super().exception()

    def add_done_callback(self, fn: Callable[[Future[Any]], object]) -> None:
        """Do the work, and then call a function."""
        self.done()
        super().add_done_callback(fn)

    def __await__(self) -> Generator[None, None, Any]:
        yield from ()
        return self.result()
