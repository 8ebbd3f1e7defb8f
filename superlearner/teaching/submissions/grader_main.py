"""The child process of `grader`: it loads a submission, and checks one exercise as a notebook does."""

import faulthandler
import json
import os
import random
import re
import sys
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import asdict, replace
from functools import partial
from html import escape
from itertools import takewhile
from pathlib import Path
from types import ModuleType
from typing import Any

import superlearner
from superlearner._util.paths import write_private
from superlearner.teaching.definition.check import Exercise, Observation, Outcome, Question, Verdict
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.grading import seeds
from superlearner.teaching.grading.kernel_history import Replayable
from superlearner.teaching.grading.thorough import thoroughly
from superlearner.teaching.learner.progress import Progress
from superlearner.teaching.loader.deleted_uses import uses_in, with_deleted_uses
from superlearner.teaching.loader.loading import Loader, NotAvailable, NotLoaded
from superlearner.teaching.loader.selection import Selection, select
from superlearner.teaching.loader.source import Statement, Unreadable, read_cells, statements
from superlearner.teaching.questions.context import LessonContext
from superlearner.teaching.questions.exercises import check as check_exercise
from superlearner.teaching.questions.exercises import use
from superlearner.teaching.submissions.copies import equals_worked_solution
from superlearner.teaching.submissions.grader import Grade
from superlearner.teaching.submissions.judged_code import imported_code, selected_code, within_limit
from superlearner.teaching.submissions.starter import exercises
from superlearner.teaching.ui.failure_card import is_failed_run, show_card, verdict_view
from superlearner.teaching.ui.feedback import Shown, show_verdict
from superlearner.teaching.ui.replay import ChartReplay
from superlearner.testing.guard import SimulatorFailed
from superlearner.testing.virtual.runaway_handlers import time_limit
from superlearner.views.text.numbers import shorten

#: The share of an exercise's time that one top-level statement may take.
_STATEMENT_SHARE = 0.1
_IMPORT_ERROR = re.compile(r"\b(?:ModuleNotFound|Import)Error\b.*")
#: A whole package is missing. A missing module within an installed one, such as ``superlearner.opt``, is a mistake.
_MISSING_PACKAGE = re.compile(r"ModuleNotFoundError: No module named '(\w+)'")


def _embedded(replay: Replayable) -> str:
    """Return a replay as HTML that works offline. A chart includes BokehJS, which is too large for a notebook."""
    html, widget = replay.drawn()
    if widget is None or not isinstance(replay, ChartReplay):
        return html
    from superlearner.views.charts import figures

    page = escape(figures.html(widget.figure, "Chart"))
    style = "display:block;border:0;width:100%;height:280px"
    return f'<iframe title="Chart of the failed run" style="{style}" srcdoc="{page}"></iframe>'


def _show(
    judged: list[str],
    context: LessonContext,
    verdict: Verdict,
    question: Question,
    notes: Iterable[str | None],
    *,
    real: bool,
) -> Shown:
    """Show a verdict with its hint and replay, in place of the methods of ``q`` that lead to them."""
    remarks = [note for note in notes if note and not note.startswith("q.")]
    if verdict.hint:
        remarks.append(f"Hint: {verdict.hint}")
    if verdict.reason_code == "untouched":
        verdict = replace(verdict, message="There is still a ... in your code. Replace it.")
    if isinstance(question, Exercise) and is_failed_run(verdict):
        return show_card(
            verdict, verdict_view(verdict, context.lesson, question, remarks=[*remarks, *judged])
        )
    replay = context.memory.replays.get(question.id)
    image = "" if replay is None else _embedded(replay)
    return show_verdict(verdict, question, notes=[*remarks, *judged], real=real, image=image, on_cut="")


def _judged_cells(selection: Selection, exercise: Exercise) -> list[str]:
    """Return a note that names the judged cells of a notebook; none for an ordinary Python file."""
    cells = [str(number) for number in selection.cells]
    listed = f"cells {', '.join(cells[:-1])} and {cells[-1]}" if cells[1:] else f"cell {''.join(cells)}"
    if selection.check is not None:
        source = f", as defined in {listed}" if cells else ""
        place = f"cell {selection.check.cell}" if selection.check.cell else f"line {selection.check.line}"
        return [f"Judged: what q.check receives in {place}{source}."]
    if cells:
        return [f"Judged: {exercise.defines} as defined in {listed}, since no q.check of it was found."]
    return []


def _defined_below_check(
    program: list[Statement], selection: Selection, lesson: Lesson, exercise: Exercise
) -> str:
    """Return a note for the teacher if the student has defined the exercise's name after its last check."""
    if selection.check is None:
        return ""
    for one in program[program.index(selection.check) + 1 :]:
        is_definition = exercise.defines in one.binds and (one.is_definition or "q" not in one.reads)
        if is_definition and not _is_given(one, lesson):
            return (
                f"{one.place} defines {exercise.defines} below its check, so that definition was not judged."
            )
    return ""


def _is_given(statement: Statement, lesson: Lesson) -> bool:
    return any(statement.source.strip() in lesson.cut(cell, solution=False) for cell in lesson.cells())


def _use(
    context: LessonContext, exercise: Exercise, failed: Collection[str], about: str, given: Any = None
) -> Any:
    """Stand in for ``q.use``, without checking again. Only an earlier exercise's worked solution is available."""
    if given is not None and not (about in failed and context.lesson.has_solutions):
        return given
    if about not in takewhile(exercise.id.__ne__, context.questions):
        raise NotAvailable(
            f"The worked solution of {about!r} is not available while this exercise is graded."
        )
    return use(context, about)


def _with_stand_ins(
    selection: Selection, context: LessonContext, failed: Collection[str], namespace: dict[str, Any]
) -> Selection:
    """Replace each failed stage by its worked solution, where the lesson's notebook does so."""
    lesson = context.lesson
    replaced = {(id, name) for id, statement in uses_in(lesson) for name in statement.binds}
    for id, earlier in exercises(lesson).items():
        is_replaced = lesson.has_solutions and (id, earlier.defines) in replaced
        if selection.check is not None:
            is_replaced &= any(earlier.defines in one.binds and "q" in one.reads for one in selection.program)
        if is_replaced and id in failed and earlier.defines in selection.needed:
            print(f"Your {earlier.defines} has not passed, so the worked solution stands in for it.")  # noqa: T201
            namespace[earlier.defines] = use(context, id)
            selection = selection.without(earlier.defines)
    return selection


def check(
    lesson: Lesson,
    exercise: Exercise,
    file: Path,
    timeout: float,
    failed: Collection[str],
    keep: Callable[[str], object] = lambda _code: None,
) -> Grade:
    """Load `file`, and judge one exercise. `failed` are the earlier exercises that have not passed.

    `keep` gets the code to be judged before it runs, since it may never return.
    """
    try:
        program = statements(read_cells(file))
    except Unreadable as error:
        return Grade.unchecked(exercise, "not tried", str(error))

    def judge(program: list[Statement]) -> Grade:
        listings = []

        def selected(selection: Selection) -> None:
            listings.append(selected_code(file, selection))
            keep(listings[0])

        one = _judge(lesson, exercise, file, timeout, failed, program, selected)
        return replace(one, code=within_limit("\n\n".join([*listings, *imported_code(file)])))

    restored = with_deleted_uses(program, lesson, exercise, failed)
    one = judge(restored)
    if one.outcome != "passed" and restored != program:
        # The student may have built on their own stage on purpose, or have a release without that cell.
        as_written = judge(program)
        if as_written.outcome == "passed":
            print("That did not pass, so your notebook was judged as it is, without that q.use.")  # noqa: T201
            return as_written
    return one


def _judge(
    lesson: Lesson,
    exercise: Exercise,
    file: Path,
    timeout: float,
    failed: Collection[str],
    program: list[Statement],
    selected: Callable[[Selection], None],
) -> Grade:
    selection = select(program, exercise)
    unjudged = _defined_below_check(program, selection, lesson, exercise)
    context = LessonContext(lesson, Progress(), None)
    main = ModuleType("__main__")
    sys.modules["__main__"] = main
    namespace = vars(main)
    namespace.update(__file__=str(file), display=print)
    sys.path.append(str(file.parent))
    selection = _with_stand_ins(selection, context, failed, namespace)
    selected(selection)
    judged = _judged_cells(selection, exercise)

    def unchecked(outcome: Outcome, message: str) -> Grade:
        return Grade.of(
            exercise, show_verdict(Verdict(exercise.id, outcome, message), exercise, notes=judged)
        )

    loader = Loader(selection, namespace, timeout * _STATEMENT_SHARE)
    try:
        given = loader.solution(exercise, file.name, partial(_use, context, exercise, failed))
    except NotLoaded as error:
        missing = f"The file does not define {exercise.defines}." if error.outcome == "not tried" else ""
        return _with_failed_import(
            replace(unchecked(error.outcome, str(error)), doubt=unjudged or missing), loader
        )
    finally:
        for text in loader.errors.values():
            print(text)  # noqa: T201 - shown below the verdict
    with superlearner.Cluster(nodes=3) as context.cluster, time_limit():
        try:
            shown = check_exercise(
                context, exercise, given, None, None, Observation(), partial(_show, judged)
            )
        except (SystemExit, KeyboardInterrupt) as error:
            return unchecked("crashed", f"Your code ended the check with {error!r}.")
    one = Grade.of(exercise, shown)
    if shown.verdict and shown.verdict.reason_code == "check_failed":
        return replace(one, judged=False, doubt="Not judged: the lesson's check has failed.")
    if one.outcome != "passed":
        one = replace(one, doubt=unjudged)
    is_copy = equals_worked_solution(lesson, exercise, selection.definitions.values())
    return _with_failed_import(replace(one, equals_worked=is_copy), loader)


def _with_failed_import(one: Grade, loader: Loader) -> Grade:
    """Cast doubt on a failure if an import has failed. It is not judged if the solution needs a missing package."""
    in_check = _IMPORT_ERROR.findall(one.feedback)
    errors = loader.failed_imports + in_check
    if one.outcome == "passed" or not errors:
        return one
    if missing := dict.fromkeys(_MISSING_PACKAGE.findall(" ".join(loader.needed_imports + in_check))):
        names = shorten(", ".join(missing), 120)
        doubt = f"Not judged: the solution imports {names}, which is neither installed nor handed in."
        return replace(one, judged=False, doubt=doubt)
    reasons = dict.fromkeys(shorten("".join(filter(str.isprintable, error)), 120) for error in errors)
    return replace(one, doubt=f"An import failed ({shorten('; '.join(reasons), 360)}).")


@contextmanager
def _effort(exercise: Exercise, *, thorough: bool, all_cores: bool) -> Iterator[None]:
    """Make the check thorough. Only a protocol's search can be divided, on a real cluster of this process's own."""
    with ExitStack() as stack:
        cluster = None
        if thorough and all_cores and exercise.network is not None:
            from superlearner.cluster.local.cluster import Cluster

            cluster = stack.enter_context(Cluster(nodes=3))
        if thorough:
            stack.enter_context(thoroughly(cluster))
        yield


def _keep(path: Path, code: str) -> None:
    path.write_text(code, "utf-8", errors="replace")


def main(
    *,
    folder: str,
    id: str,
    file: str,
    result: str,
    code: str,
    seed: int,
    timeout: float,
    failed: list[str],
    thorough: bool,
    all_cores: bool,
) -> None:
    """Write the grade of one exercise to `result`."""
    faulthandler.dump_traceback_later(timeout + 10, exit=True)  # in case the parent was killed
    seeds.private = seed
    random.seed(seed)
    lesson = Lesson(Path(folder))
    exercise = exercises(lesson, [id])[id]
    with _effort(exercise, thorough=thorough, all_cores=all_cores):
        try:
            grade = check(lesson, exercise, Path(file), timeout, failed, partial(_keep, Path(code)))
        except SimulatorFailed as error:
            unchecked = Grade.unchecked(exercise, "not tried", str(error))
            grade = replace(unchecked, judged=False, doubt="Not judged: superlearner's simulator has failed.")
        write_private(Path(result), json.dumps(asdict(grade)))
    os._exit(0)  # a thread of the submission must not keep this process alive


if __name__ == "__main__":
    main(**json.loads(sys.argv[1]))
