"""A future for the checks of lesson 17, whose work starts only when something waits for it."""

import sys
from collections.abc import Callable, Generator
from concurrent.futures import Future
from typing import Any

from superlearner._util.cpython_compat.stdlib import replace_waiting
from superlearner.cluster.client.actors.future_misuse import refuse_comparison, refuse_truth_test


class LazyFuture(Future[Any]):
    """Calls ``work_until(is_ready)`` in the thread that waits for it, in whichever way."""

    def __init__(self, work_until: Callable[[Callable[[], bool]], object]) -> None:
        super().__init__()
        self._work_until = work_until
        replace_waiting(self, self._wait)

    def __bool__(self) -> bool:
        refuse_truth_test(sys._getframe().f_back)  # noqa: SLF001 - documented, despite the underscore
        return True

    def __eq__(self, other: object) -> bool:
        refuse_comparison(sys._getframe().f_back, other)
        return self is other

    def __hash__(self) -> int:
        return id(self)

    def _wait(self, is_ready: Callable[[], bool], _timeout: float | None) -> bool:
        self._work_until(is_ready)
        return True

    def done(self) -> bool:
        """Do the work: polling counts as waiting."""
        return self._wait(super().done, None)

    def result(self, timeout: float | None = None) -> Any:
        """Do the work, and return its result."""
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
