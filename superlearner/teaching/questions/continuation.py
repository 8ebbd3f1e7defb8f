"""`Questions.load`: continues a lesson with the learner's class from the notebook of an earlier one."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.errors import Unsupported
from superlearner.teaching.definition.check import Exercise, Verdict
from superlearner.teaching.definition.exercise_script import worked_solution
from superlearner.teaching.definition.lesson import Lesson, LessonNotFound, find_lesson
from superlearner.teaching.definition.lesson_modules import NOT_IN_CODE_VIEW
from superlearner.teaching.definition.notebook import render
from superlearner.teaching.grading.failure_explanation import explained
from superlearner.teaching.grading.kernel_history import interruptible
from superlearner.teaching.grading.schedules import run_solution
from superlearner.teaching.learner.copy_versions import fingerprint, read_manifest
from superlearner.teaching.learner.current_copy import copies_of
from superlearner.teaching.learner.saved_copies import saved_copies
from superlearner.teaching.learner.this_notebook import learner_folder, notebook_folder
from superlearner.teaching.loader.loading import Loader, NotLoaded
from superlearner.teaching.loader.selection import select
from superlearner.teaching.loader.source import Unreadable, read_cells, statements
from superlearner.teaching.questions.context import LessonContext

#: Seconds that one statement of the earlier notebook may take.
_STATEMENT_SECONDS = 30.0


@immutable
class Foundation:
    """What a lesson builds on: the items of ``FOUNDATION`` in its ``check.py``."""

    #: The earlier lesson, whose last exercise defines the class.
    lesson: str
    #: Gets the learner's class and the given one, and returns the class to use. It raises `TypeError` if there is none.
    fit: Callable[[Any, Any], type]
    #: The exercise of this lesson whose worked solution must pass on that class.
    proof: str


def load(context: LessonContext, notebook: str | Path, given: type) -> type:
    """See `Questions.load`."""
    declared = context.lesson.declared("FOUNDATION")
    if not declared:
        raise Unsupported(
            f"{context.lesson.name} does not continue the code of another lesson; nothing was loaded."
        )
    given = context.memory.loaded.get(given, given)  # the cell may have been run before
    path = notebook_folder() / notebook
    try:
        with interruptible():
            chosen, report = _own_class(context, Foundation(**declared), path, given)
    except (NotLoaded, Unreadable, LessonNotFound) as error:
        chosen = given
        report = f"The next cells use the given {given.__name__}, not yours. {error}"
    else:
        context.memory.loaded[chosen] = given
    print(report)  # noqa: T201 - a plain line under the learner's cell
    return chosen


def _own_class(context: LessonContext, foundation: Foundation, path: Path, given: type) -> tuple[type, str]:
    """Return the learner's class, and what to say about it; raise `NotLoaded` if it cannot be used."""
    earlier = find_lesson(foundation.lesson)
    path = _copy_to_load(earlier, path)
    saved = _SavedNotebook(context, earlier, path)
    # The proof tests the saved code, so the stages that have passed before need no check of their own.
    has_proof = context.lesson.has_solutions
    entries = context.progress.entries(earlier.name) if has_proof else {}
    own = saved.last_stage({id for id, entry in entries.items() if entry.outcome == "passed"})
    try:
        fitted = foundation.fit(own, given)
    except TypeError as error:
        raise NotLoaded("wrong", str(error)) from None
    report = [f"The next cells use your {given.__name__}, as saved in {path.name}."]
    for name, worked in saved.stand_ins.items():
        if issubclass(own, worked):
            report.append(f"It builds on the worked {name}, because yours has not passed its check.")
    if has_proof:
        report.append(_prove(context, foundation.proof, {given.__name__: fitted}))
    return fitted, " ".join(report)


def _copy_to_load(lesson: Lesson, named: Path) -> Path:
    """Return the named file if the learner has edited it, or else the lesson's copy with the most passes."""
    folder = learner_folder()
    name = f"{lesson.name}.ipynb"
    versions = [*read_manifest(folder).get(name, ()), fingerprint(name, render(lesson).encode())]

    def is_edited(path: Path) -> bool:
        try:
            return fingerprint(path.name, path.read_bytes()) not in versions
        except OSError:
            return False

    if is_edited(named):
        return named
    # The sort is stable, so the current copy wins a tie.
    copies = sorted(copies_of(lesson.name, saved_copies(folder)), key=lambda copy: -copy.passes)
    return next(filter(is_edited, (folder / copy.path for copy in copies)), named)


def _prove(context: LessonContext, about: str, classes: dict[str, type]) -> str:
    """Check a worked solution on the learner's classes, so that their faults are not blamed on an exercise."""
    exercise = context.question(about)
    assert isinstance(exercise, Exercise)
    verdict = _verdict(context, exercise, worked_solution(context.lesson, exercise, classes))
    if verdict.outcome != "passed":
        problem = verdict.mismatch.observed if verdict.mismatch else verdict.message
        raise NotLoaded(
            "wrong", f"Even the worked {exercise.defines} fails when it runs on your saved code: {problem}"
        )
    return f"The worked {exercise.defines} passes its check with your code."


def _verdict(context: LessonContext, exercise: Exercise, solution: Any) -> Verdict:
    return explained(exercise, run_solution(exercise, solution, context.cluster, f"{context.sandbox}-load"))


class _SavedNotebook:
    """A learner's notebook of a lesson whose exercises build on each other. It is loaded as for marking."""

    def __init__(self, context: LessonContext, lesson: Lesson, path: Path) -> None:
        self._context = context
        self._lesson = lesson
        self._path = path
        self._stages = {id: one for id, one in lesson.questions().items() if isinstance(one, Exercise)}
        self._failed: set[str] = set()
        #: The worked solutions that ``q.use`` has returned, by name.
        self.stand_ins: dict[str, type] = {}
        try:
            self._program = statements(read_cells(path))
        except OSError as error:
            problem = f"{path} cannot be read ({error.strerror}). Pass the name of your saved notebook."
            raise NotLoaded("not tried", problem) from None

    def last_stage(self, passed: set[str]) -> Any:
        """Check the stages that have not `passed` before, and return the solution of the last."""
        for id, stage in self._stages.items():
            if id not in passed and not self._passes(stage):
                self._failed.add(id)
        *_, last = self._stages.values()
        solution = self._solution(last)
        if last.id in self._failed:
            raise NotLoaded(
                "wrong",
                f"The {last.defines} in {self._path.name} does not pass its check. Once it does, save that notebook, "
                "and run this cell again.",
            )
        return solution

    def _passes(self, stage: Exercise) -> bool:
        try:
            return _verdict(self._context, stage, self._solution(stage)).outcome == "passed"
        except NotLoaded:
            return False

    def _solution(self, stage: Exercise) -> Any:
        # In this lesson it is given code, which must not push the exercise's lines out of the debugger.
        namespace = {"__name__": "__main__", "display": print, NOT_IN_CODE_VIEW: True}
        loader = Loader(select(self._program, stage), namespace, _STATEMENT_SECONDS, interruptible=True)
        return loader.solution(stage, self._path.name, self._use)

    def _use(self, about: str, given: Any = None) -> Any:
        if given is not None and not (about in self._failed and self._lesson.has_solutions):
            return given
        stage = self._stages[about]
        self.stand_ins[stage.defines] = worked_solution(self._lesson, stage)
        return self.stand_ins[stage.defines]
