"""Runs the selected statements of a submission, and obtains the solution to judge."""

import asyncio
import inspect
import io
from collections.abc import Callable
from contextlib import ExitStack, redirect_stderr, redirect_stdout
from typing import Any

from superlearner.errors import Unsupported
from superlearner.teaching.definition.check import Exercise, Outcome, Raised
from superlearner.teaching.grading.trial import CheckAborted, timed_out
from superlearner.teaching.loader.selection import Selection
from superlearner.teaching.loader.source import Statement
from superlearner.teaching.ui.feedback import Shown
from superlearner.testing.guard import SimulatorFailed
from superlearner.testing.virtual.runaway_handlers import time_limit


class NotLoaded(Exception):
    """A submission has no solution to judge."""

    def __init__(self, outcome: Outcome, message: str) -> None:
        super().__init__(message)
        self.outcome = outcome


class NotAvailable(CheckAborted):
    """A statement asks for a worked solution that the grader withholds."""


class _Skipped(BaseException):
    """A statement needs a notebook. This bypasses the submission's ``except Exception``."""


class _Questions:
    """Stands in for a notebook's `q`. It records what one check receives; all but ``use`` skips the statement."""

    def __init__(self, use: Callable[..., Any]) -> None:
        self.use = use
        #: The id of the exercise whose check is recorded.
        self.expected: str | None = None
        self.received: list[Any] = []

    def check(self, about: str, given: Any = None, **_options: Any) -> Shown:
        if about == self.expected:
            self.received.append(given)
        elif self.expected is None:
            raise _Skipped
        return Shown("", "")

    def __getattr__(self, name: str) -> Any:
        raise AttributeError(name) if name.startswith("_") else _Skipped


class _Discard(io.TextIOBase):
    def write(self, text: str) -> int:
        return len(text)


class Loader:
    """Runs a selection in `namespace`, and gives each statement `seconds`.

    If it is `interruptible`, a `KeyboardInterrupt` is the user's, and not an error of the submission.
    """

    def __init__(
        self, selection: Selection, namespace: dict[str, Any], seconds: float, *, interruptible: bool = False
    ) -> None:
        self._selection = selection
        self._namespace = namespace
        self._seconds = seconds
        self._interruptible = interruptible
        #: The names that skipped statements would have bound.
        self._missing: set[str] = set()
        #: The error of each statement that has failed.
        self.errors: dict[Statement, str] = {}
        #: The errors of imports, which may have worked on the author's computer.
        self.failed_imports: list[str] = []
        #: Those of them whose names the solution may need.
        self.needed_imports: list[str] = []

    def run(self) -> None:
        """Run the program. Of a notebook with a check, only the solution's own cells print.

        As in a kernel, an error ends its cell. But its author may not have had it, so what the solution needs is still
        defined, and a failed import ends nothing.
        """
        selection = self._selection
        cells = selection.cells
        for one in selection.program:
            has_ended = any(0 < other.cell == one.cell and not other.is_import for other in self.errors)
            if one in selection.experiments:
                self._skip(one)
            elif not has_ended or one.is_import or one.binds & selection.needed:
                self._run(one, quiet=selection.check is not None and one.cell not in cells)

    def solution(self, exercise: Exercise, file_name: str, use: Callable[..., Any]) -> Any:
        """Run the program, and return what is to be judged. `use` stands in for ``q.use``.

        Raises
        ------
        NotLoaded
            If there is nothing to judge. The error that explains it is removed from `errors`.
        """
        check = self._selection.check
        namespace = self._namespace
        q = _Questions(use)
        if check is not None:
            namespace["q"] = q
        self.run()
        self._require_definitions(exercise)
        if check is not None:
            q.expected = exercise.id
            self._run(check, quiet=True)
            namespace.pop("q", None)
            # The verdict that it has returned is empty, so the rest of the statement may fail.
            error = self.errors.pop(check, None)
            if q.received and q.received[-1] is not None:
                return q.received[-1]
            is_undefined = exercise.defines in check.reads and exercise.defines not in namespace
            if error and not q.received and not is_undefined:
                raise NotLoaded("wrong", f"q.check received nothing. {error}")
        if exercise.defines not in namespace:
            raise NotLoaded("not tried", f"{file_name} does not define {exercise.defines}.")
        return namespace[exercise.defines]

    def _require_definitions(self, exercise: Exercise) -> None:
        """Raise if the last definition of a needed name has failed. As in a kernel, a helper's earlier one will do."""
        selection = self._selection
        strict = {exercise.defines, *selection.check.reads} if selection.check else selection.needed
        vital = {
            one
            for name, one in selection.definitions.items()
            if name in strict or name not in self._namespace
        }
        fatal = [self.errors.pop(one) for one in list(self.errors) if one in vital]
        if fatal:
            raise NotLoaded("wrong", f"{exercise.defines} could not be loaded. {fatal[0]}")

    def _run(self, one: Statement, *, quiet: bool) -> None:
        try:
            if isinstance(one.code, SyntaxError):
                raise one.code  # noqa: TRY301 - reported like any other error
            with ExitStack() as stack:
                if quiet:
                    stack.enter_context(redirect_stdout(_Discard()))
                    stack.enter_context(redirect_stderr(_Discard()))
                late = timed_out("Your code did not return", self._seconds)
                stack.enter_context(time_limit(self._seconds, late))
                result = eval(one.code, self._namespace)  # noqa: S307 - the submission
                if inspect.iscoroutine(result):
                    asyncio.run(result)
        except SimulatorFailed:
            raise
        except BaseException as error:
            if self._interruptible and type(error) is KeyboardInterrupt:
                raise
            is_needed = one is self._selection.check or bool(one.binds & self._selection.needed)
            lacks_widgets = one.is_import and isinstance(error, Unsupported)
            is_demonstration = (lacks_widgets or isinstance(error, NotAvailable)) and not is_needed
            uses_skipped = isinstance(error, NameError) and error.name in self._missing
            if isinstance(error, _Skipped) or is_demonstration or uses_skipped:
                self._skip(one)
            else:
                self.errors[one] = f"{one.place}: {_describe(error)}"
                if isinstance(error, ImportError) or (one.is_import and not one.is_broken):
                    self.failed_imports.append(_describe(error))
                    if is_needed or (one.is_import and "*" in one.source.partition("#")[0]):
                        self.needed_imports.append(_describe(error))

    def _skip(self, one: Statement) -> None:
        """Forget the earlier values of a statement's names, so that the statements that use them are skipped too."""
        for name in one.binds - self._selection.needed:
            self._namespace.pop(name, None)
            self._missing.add(name)


def _describe(error: BaseException) -> str:
    if isinstance(error, SyntaxError):
        return f"{type(error).__name__}: {error.msg}"
    return str(error if isinstance(error, CheckAborted) else Raised.of(error))
