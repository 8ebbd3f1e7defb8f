"""Judge solution files against an exercise, on a simulated cluster, and print each verdict.

A file holds the exercise's cell; it can use the lesson's imports, classes and earlier worked solutions. The exit code
is 1 if a file named correct_* does not pass, or one named wrong_* does not fail.

A .toml file describes a cell as a change to a sibling: ``base`` names that file, and each ``[[replace]]`` table has an
``old`` text, which must occur once, and the ``new`` one.
"""

import argparse
import gc
import re
import sys
import tomllib
import warnings
from dataclasses import replace
from functools import cache
from operator import itemgetter
from pathlib import Path

from superlearner.teaching.authoring.selftest import Case
from superlearner.teaching.definition.challenge import Challenge
from superlearner.teaching.definition.check import Exercise, Observation, Verdict
from superlearner.teaching.definition.exercise_script import standalone
from superlearner.teaching.definition.lesson import Lesson, find_lesson
from superlearner.teaching.grading.failure_explanation import explained
from superlearner.teaching.grading.schedules import describe_steps
from superlearner.teaching.grading.trial import STEP_TIMEOUT
from superlearner.teaching.ui.feedback import show_verdict
from superlearner.testing import VirtualCluster
from superlearner.testing.virtual.runaway_handlers import time_limit

LESSONS = Path(__file__).parents[3] / "lessons"
SOLUTIONS = Path(__file__).parents[2] / "teaching" / "solutions"
FAILED = ("wrong", "crashed")


@cache
def exercises(lesson: Lesson) -> dict[str, Exercise]:
    """Return the exercises that run a solution, loaded once: a finder knows only the classes loaded with it.

    Challenges are left out: ``test_challenges.py`` has their attacks.
    """
    scripted = (one for one in lesson.questions().values() if isinstance(one, Exercise) and one.script)
    return {one.id: one for one in scripted if not isinstance(one, Challenge)}


def corpus(lesson: str = "") -> list[Path]:
    """Return the files solutions/LESSON/EXERCISE/NAME of the lessons whose names start like this."""
    return sorted(path for path in SOLUTIONS.glob(f"{lesson}*/*/*") if path.suffix in (".py", ".toml"))


def cell_in(path: Path) -> str:
    """Return the cell that a file holds or describes."""
    text = path.read_text(encoding="utf-8")
    if path.suffix != ".toml":
        return text
    change = tomllib.loads(text)
    cell = path.with_name(change["base"]).read_text(encoding="utf-8")
    cell = re.sub(r"\A(#.*\n)*", "", cell)  # its opening comment describes the base
    for old, new in map(itemgetter("old", "new"), change["replace"]):
        assert cell.count(old) == 1, f"{path}: {old!r} must occur once in {change['base']}"
        cell = cell.replace(old, new)
    return cell


def observed(lesson: Lesson, id: str, cell: str) -> Observation:
    """Return the record of a cell's check."""
    return observed_program(lesson, id, standalone(lesson, id, cell=cell))


def observed_program(lesson: Lesson, id: str, program: str) -> Observation:
    """Return the record of the check of a program: a cell, after the code that it builds on."""
    case = Case(exercises(lesson)[id], "cell", program, ())
    with warnings.catch_warnings(action="ignore"):  # a solution may leave a file open, or forget an await
        # Without this, the collection below would traverse all that earlier checks have cached.
        gc.collect()
        gc.freeze()
        with VirtualCluster() as cluster, time_limit(STEP_TIMEOUT):
            seen = case.observe(cluster)
        del cluster
        gc.collect()
    return seen


def verdict_on(lesson: Lesson, id: str, cell: str) -> Verdict:
    """Judge a cell; the case that broke it is appended to the message."""
    seen = observed(lesson, id, cell)
    verdict = explained(exercises(lesson)[id], seen)
    if verdict.outcome not in FAILED:
        return replace(verdict, evidence=())
    case = [*seen.faults, describe_steps(seen)] if seen.steps else seen.faults
    return replace(verdict, message=" ".join([verdict.message, *(f"({part})" for part in case)]))


def named_mistake(path: Path) -> str | None:
    """Return the id in a file's ``# mistake: ID`` line, if it has one."""
    line = re.search(r"^# mistake: (\S+)$", path.read_text(encoding="utf-8"), re.MULTILINE)
    return line[1] if line else None


def is_expected(path: Path, verdict: Verdict) -> bool:
    """Return whether a verdict fits the file's name, and its ``# mistake: ID`` line if it has one."""
    if path.name.startswith("correct_"):
        return verdict.outcome == "passed"
    mistake = named_mistake(path)
    return not path.name.startswith("wrong_") or (
        verdict.outcome in FAILED and (not mistake or mistake == verdict.mistake)
    )


def main(arguments: list[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("lesson", help="its number or folder name")
    parser.add_argument("exercise", help="its id, as in q.check")
    parser.add_argument("files", nargs="+", type=Path)
    given = parser.parse_args(arguments)
    lesson, code = find_lesson(given.lesson, LESSONS), 0
    if given.exercise not in exercises(lesson):
        parser.error(f"the exercises of {lesson.name} are: {', '.join(exercises(lesson))}")
    for path in given.files:
        verdict = verdict_on(lesson, given.exercise, cell_in(path))
        notes = [f"Hint: {verdict.hint}"] if verdict.hint else []
        if not is_expected(path, verdict):
            notes, code = [*notes, "UNEXPECTED: the file's name or mistake line says otherwise."], 1
        shown = show_verdict(verdict, exercises(lesson)[given.exercise], notes=notes, real=False)
        sys.stdout.write(f"{path}: {shown.text}\n")
    return code


if __name__ == "__main__":
    sys.exit(main())
