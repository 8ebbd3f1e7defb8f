"""The child process of `dry_run`: it runs one solved lesson, and appends each step, warning and problem to a report."""

import ast
import asyncio
import inspect
import json
import os
import sys
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path
from textwrap import indent
from types import ModuleType
from typing import Any

from superlearner.errors import InvalidSpec
from superlearner.teaching.authoring.lint import place_in_checks
from superlearner.teaching.authoring.selftest import Case, cases
from superlearner.teaching.definition.check import (
    Exercise,
    Observation,
    Prediction,
    Puzzle,
    Raised,
    Verdict,
    read,
)
from superlearner.teaching.definition.exercise_script import plain
from superlearner.teaching.definition.lesson import InvalidLesson, Lesson
from superlearner.teaching.drill.declaration import DRILL_FILE, drill_of
from superlearner.teaching.grading.failure_explanation import explained
from superlearner.teaching.grading.kernel_history import NOTEBOOK
from superlearner.teaching.grading.learner_traceback import FRAME
from superlearner.teaching.grading.verdicts import judge
from superlearner.teaching.learner.progress import Progress
from superlearner.teaching.questions import Questions
from superlearner.teaching.ui.feedback import show_verdict
from superlearner.testing import VirtualCluster


class DryRun:
    """Finds the problems of one lesson.

    `step` is given the place of each piece of code before it runs, and `warn` each warning about a solution's pass.
    """

    def __init__(self, lesson: Lesson, step: Callable[[str], None], warn: Callable[[str], None]) -> None:
        self._lesson = lesson
        self._step = step
        self._warn = warn
        self._cells = [cell for cell in lesson.cells() if cell.kind == "code"]

    def problems(self) -> Iterator[str]:
        """Run the notebook from top to bottom, then each case of its exercises."""
        failure = asyncio.run(self._run_cells())
        questions = self._lesson.questions().values()
        if failure:
            for question in questions:  # an experiment that was cut short may be the cause
                if isinstance(question, Prediction) and self._experiment_error(question.id):
                    yield from self._prediction_problems(question)
            yield failure  # later cells and exercises would fail for the same reason
            return
        for question in questions:
            if isinstance(question, Prediction):
                yield from self._prediction_problems(question)
            elif isinstance(question, Puzzle):
                yield from self._puzzle_problems(question)
            elif isinstance(question, Exercise) and not question.script:
                verdict = NOTEBOOK.memory(self._lesson).verdicts.get(question.id)
                if verdict is not None and verdict.outcome != "passed":
                    place = self._exercise_place(question)
                    problem = f"{place}: the solution of {question.id} does not pass: {verdict.message}"
                    yield _with_verdict(problem, verdict, question)
        try:
            with VirtualCluster() as cluster:
                for case in cases(self._lesson):
                    yield from self._case_problems(case, cluster)
                yield from self._drill_problems(cluster)
        except InvalidLesson as error:
            yield str(error)

    async def _run_cells(self) -> str | None:
        """Run the cells as a kernel does, in ``__main__`` and with a running event loop; return the first error."""
        main = ModuleType("__main__")
        sys.modules["__main__"] = main
        vars(main)["display"] = print
        for cell in self._cells:
            if "needs-real" in cell.tags:
                continue
            place = f"{self._lesson.name}/lesson.md:{cell.line}"
            self._step(place)
            # Markers and starters are comments, so the text as written is the solved cell, line by line.
            source = "\n" * (cell.line - 1) + plain(cell.source)
            try:
                path = self._lesson.folder / "lesson.md"
                code = compile(source, path, "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT, dont_inherit=True)
                result = eval(code, vars(main))  # noqa: S307 - a lesson's own source
                if inspect.iscoroutine(result):
                    await result
            except Exception as error:
                if "raises-exception" not in cell.tags:
                    return self._explain(error, place)
        return None

    def _experiment_error(self, id: str) -> tuple[int, Raised] | None:
        seen = NOTEBOOK.memory(self._lesson).seen.get(id)
        return seen.ended_by if seen else None

    def _prediction_problems(self, prediction: Prediction) -> Iterator[str]:
        """Yield what is wrong with a prediction's result, after the error that has ended its experiment.

        Such an error may be the intended result, except for an invalid argument, which no fault causes.
        """
        problems = list(self._result_problems(prediction))
        if ended_by := self._experiment_error(prediction.id):
            line, error = ended_by
            cell = next(cell for cell in reversed(self._cells) if cell.line <= line)
            is_misuse = error.type == InvalidSpec.__name__ and "raises-exception" not in cell.tags
            if problems or is_misuse:
                place = f"{self._lesson.name}/lesson.md:{line}"
                yield f"{place}: the experiment {prediction.id} ended with {error.type}: {error.message}"
        yield from problems

    def _result_problems(self, prediction: Prediction) -> Iterator[str]:
        id = prediction.id
        memory = NOTEBOOK.memory(self._lesson)
        place = place_in_checks(self._lesson, id)
        if id not in memory.seen:
            if id not in memory.verdicts:
                yield f"{place}: no cell runs the prediction {id}: add `with q.experiment({id!r}):`."
            return
        if prediction.needs_real:
            return
        try:
            # The notebook hides errors of `happened`, which a learner's unexpected reply may cause.
            result = prediction.happened(memory.seen[id])
        except Exception as error:
            yield self._explain(error, place)
            return
        usual = self._lesson.usual_choice(id)
        if not isinstance(result, tuple):
            yield f"{place}: `happened` of {id} returned {result!r} after its experiment, not (choice, evidence)."
        elif usual not in (None, result[0]):
            place = self._lesson.place("lesson.md", f'q.predict("{id}"', f"q.predict('{id}'")
            yield f"{place}: the solution predicts {usual!r} for {id}, but the experiment results in {result[0]!r}."

    def _drill_problems(self, cluster: Any) -> Iterator[str]:
        if drill_of(self._lesson) is None:
            return
        place = self._lesson.place(DRILL_FILE, "solution=")
        self._step(place)
        try:
            with Questions(self._lesson, Progress(), cluster).drill() as panel:
                panel.play()
        except Exception as error:
            yield f"{place}: the drill's solution fails: {indent(str(error), '    ').lstrip()}"

    def _puzzle_problems(self, puzzle: Puzzle) -> Iterator[str]:
        from superlearner.teaching.authoring.puzzle_check import puzzle_problems  # needs the widgets

        place = place_in_checks(self._lesson, puzzle.id)
        self._step(place)
        try:
            for problem in puzzle_problems(puzzle):
                yield f"{place}: in the puzzle {puzzle.id!r}, {problem}"
        except Exception as error:
            yield f"{place}: the puzzle {puzzle.id!r} cannot be played: {type(error).__name__}: {error}"

    def _case_problems(self, case: Case, cluster: Any) -> Iterator[str]:
        exercise = case.exercise
        raised = list[Exception]()
        place = (
            place_in_checks(self._lesson, case.mistake) if case.mistake else self._exercise_place(exercise)
        )
        self._step(place)
        # A verdict blames every exception on the learner's code, or hides it.
        watched = replace(
            exercise,
            script=_recording(exercise.script, raised) if callable(exercise.script) else exercise.script,
            passed=_recording(exercise.passed, raised),
            mistakes=tuple(
                replace(mistake, found=_recording(mistake.found, raised))
                if mistake.id == case.mistake
                else mistake
                for mistake in exercise.mistakes
            ),
        )
        try:
            seen = replace(case, exercise=watched).observe(cluster)
            complaint = case.complaint(judge(watched, seen))
        except Exception as error:
            yield self._explain(error, place)
            return
        if complaint is not None:
            own = [error for error in raised if type(error).__module__ == "builtins"]
            problem = (
                self._explain(own[0], place) if own else f"{self._crash_place(seen) or place}: {complaint}"
            )
            yield _with_verdict(problem, explained(exercise, seen), exercise)
        elif case.name == "solution":
            for warning in read(exercise.warnings, seen) or ():
                self._warn(f"{place}: the solution of {exercise.id!r} passes with a warning: {warning}")

    def _crash_place(self, seen: Observation) -> str | None:
        """Return the line in one of the lesson's modules where a process crashed.

        Code that travels by value loses its file name, so frames are matched by function name and line.
        """
        crashes = (str(event.detail.get("traceback", "")) for event in seen.of("process_exited"))
        for _, number, function in reversed(FRAME.findall(next(filter(None, crashes), ""))):
            for path in sorted(self._lesson.folder.glob("*.py")):
                for node in ast.walk(ast.parse(path.read_bytes())):
                    named = isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and node.name == function
                    if named and any(getattr(part, "lineno", 0) == int(number) for part in ast.walk(node)):
                        return f"{self._lesson.name}/{path.name}:{number}"
        return None

    def _exercise_place(self, exercise: Exercise) -> str:
        line = next(cell.line for cell in self._cells if cell.exercise == exercise.id)
        return f"{self._lesson.name}/lesson.md:{line}"

    def _explain(self, error: Exception, fallback: str) -> str:
        place = self._lesson.locate(error, Path.cwd()) or fallback
        return f"{place}: {type(error).__name__}: {error}".rstrip(": ")


def _with_verdict(problem: str, verdict: Verdict, exercise: Exercise) -> str:
    """Add what a learner would see: the broken requirement or the exception, and the run that led to it."""
    return f"{problem}\n{indent(show_verdict(verdict, exercise, real=False, on_cut='').text, '    ')}"


def _recording(function: Callable[..., Any], raised: list[Exception]) -> Callable[..., Any]:
    """Wrap `function` so that its exceptions are also appended to `raised`."""

    def call(*arguments: Any) -> Any:
        try:
            return function(*arguments)
        except Exception as error:
            raised.append(error)
            raise

    return call


def main(folder: str, report: str) -> None:
    """Check the lesson in `folder`."""
    with Path(report).open("a", encoding="utf-8") as file:

        def write(kind: str, text: str) -> None:
            print(json.dumps([kind, text]), file=file, flush=True)

        run = DryRun(Lesson(Path(folder)), partial(write, "step"), partial(write, "warning"))
        for problem in run.problems():
            write("problem", problem)
        write("done", "")
    os._exit(0)  # a thread that a cell has started must not keep this process alive


if __name__ == "__main__":
    main(*sys.argv[1:])
