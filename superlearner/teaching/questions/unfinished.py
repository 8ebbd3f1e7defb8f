"""In a lesson without solutions, the cells after ``q.use`` depend on code that the learner may not have finished.

If such a cell fails, or would start a sweep, it ends with a note instead, and *Run All* goes on. That applies only to
the lesson's own cells: an exercise, a check, and any cell that the learner has changed, keep their tracebacks.
"""

import re
from types import TracebackType
from typing import Any

from superlearner.teaching.definition.check import Exercise
from superlearner.teaching.definition.lesson import NoWorkedSolution
from superlearner.teaching.questions.context import LessonContext
from superlearner.teaching.questions.holding import PredictionNeeded
from superlearner.teaching.ui.feedback import Shown, show, show_note
from superlearner.views.display import ipython_shell
from superlearner.views.sweep_guards import sweep_guards

_USE = re.compile(r"""\bq\.use\(\s*["']([^"']+)""")


def note(exercises: list[Exercise], *remarks: str) -> Shown:
    """Return the note that stands in for whatever needs these exercises."""
    names = " and ".join(exercise.defines for exercise in exercises)
    text = (
        f"This lesson comes without worked solutions, so it continues with your {names}. "
        f"Come back when {'they have' if len(exercises) > 1 else 'that has'} passed, and run the cells from there."
    )
    return show_note("Not yet", text, items=remarks)


class UnfinishedCells:
    """Watches the cells that this kernel runs, for the lesson that was opened last."""

    def __init__(self) -> None:
        self._context: LessonContext | None = None
        self._shell: Any = None

    def watch(self, context: LessonContext) -> None:
        """Follow this lesson from now on."""
        self._context = None if context.lesson.has_solutions else context
        shell = ipython_shell()
        if self._context is not None and shell is not self._shell:
            self._shell = shell
            # IPython binds the handler to the shell.
            shell.set_custom_exc(
                (Exception,), lambda _shell, *error, **options: self._failed(*error, **options)
            )
            sweep_guards.append(self._hold_sweep)

    def _awaited(self) -> list[Exercise]:
        """Return the exercises that have not passed, and that the lesson uses in or before the running cell."""
        context = self._context
        running = self._shell.displayhook.exec_result
        # A cell with a check must be able to fail: an autograder may rely on its `assert_passed`.
        if context is None or running is None or "q.check(" in running.info.raw_cell:
            return []
        used = set()
        for cell in context.lesson.cells():
            if cell.kind == "code" and cell.exercise is None:
                used.update(_USE.findall(cell.source))
                if context.lesson.cut(cell, solution=False).strip() == running.info.raw_cell.strip():
                    return [
                        question
                        for id, question in context.questions.items()
                        if isinstance(question, Exercise) and id in used and id not in context.memory.passed
                    ]
        return []

    def _hold_sweep(self) -> None:
        """Keep a sweep from starting: it would chart a faulty solution, or wait forever for its result."""
        if self._awaited():
            raise NoWorkedSolution("The chart needs your solution.")

    def _failed(
        self, kind: type[Exception], error: Exception, trace: TracebackType, tb_offset: int | None = None
    ) -> None:
        awaited = self._awaited()
        if not awaited or isinstance(error, PredictionNeeded):
            self._shell.showtraceback((kind, error, trace), tb_offset=tb_offset)
            return
        self._shell.displayhook.exec_result.error_in_exec = (
            None  # or the kernel would cancel the queued cells
        )
        reason = f"{kind.__name__}: {error}".partition("\n")[0]
        remarks = [] if isinstance(error, NoWorkedSolution) else [f"This cell stopped with {reason}"]
        show(note(awaited, *remarks))


#: The watcher of this kernel.
UNFINISHED_CELLS = UnfinishedCells()
