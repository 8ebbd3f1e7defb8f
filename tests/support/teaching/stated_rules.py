"""Play a lesson's directed runs, without the search or the shrinker, on the solutions that break its stated rules.

rules/LESSON.toml has a ``[[rule]]`` table for each rule, with its ``text``, its ``exercise`` and, if no directed run
can test it, the reason as ``undirected``. Each ``[rule.broken.NAME]`` table describes a solution. It is the worked
solution, with these keys:

    file       a file in the exercise's corpus to take instead
    mistake    the id of a mistake whose example to take instead
    replace    [old, new] pairs; each old text occurs once in the cell, or else once in the code that it builds on
    halfway    true if it keeps the rule in the usual case
    crashes    true if it may fail by raising an exception, which otherwise suggests a faulty replacement
    exercise   another exercise than the rule's
"""

import argparse
import sys
import tomllib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import NamedTuple
from unittest.mock import patch

from superlearner.teaching.authoring.selftest import cases
from superlearner.teaching.definition.exercise_script import standalone
from superlearner.teaching.definition.lesson import Lesson, find_lesson
from superlearner.teaching.grading import seeds
from superlearner.teaching.grading.verdicts import judge
from superlearner.teaching.protocols import runner
from tests.support.teaching.judge_solution import (
    LESSONS,
    SOLUTIONS,
    cell_in,
    corpus,
    exercises,
    observed_program,
)
from tests.support.teaching.mutants import equivalent, mutants_of

RULES = Path(__file__).parents[2] / "teaching" / "rules"


class Result(NamedTuple):
    outcome: str
    reason: str


@dataclass(frozen=True)
class Broken:
    """A solution that breaks a rule."""

    lesson: Lesson
    name: str
    exercise: str
    file: str = ""
    mistake: str = ""
    replace: Sequence[Sequence[str]] = ()
    halfway: bool = False
    crashes: bool = False

    def __str__(self) -> str:
        return f"{self.lesson.name}-{self.exercise}-{self.name}"

    def program(self) -> str:
        """Return its cell, after the code that this builds on."""
        if self.file:
            cell = cell_in(SOLUTIONS / self.lesson.name / self.exercise / self.file)
            program = standalone(self.lesson, self.exercise, cell=cell)
        else:
            cell = self.lesson.solution(self.exercise)
            program = examples(self.lesson)[self.exercise, self.mistake or "solution"]
        for old, new in self.replace:
            assert 1 in (cell.count(old), program.count(old)), f"{self}: {old!r} must occur once"
            before, found, after = program.rpartition(old)
            assert found, f"{self}: {old!r} has been replaced already"
            program = before + new + after
        return program

    def is_caught(self, result: Result) -> bool:
        return result.outcome == "wrong" or (self.crashes and result.outcome == "crashed")


@dataclass(frozen=True)
class Rule:
    text: str
    exercise: str
    broken: list[Broken]
    undirected: str = ""


@cache
def examples(lesson: Lesson) -> dict[tuple[str, str], str]:
    return {(case.exercise.id, case.name): case.source for case in cases(lesson)}


def rules_of(lesson: Lesson) -> Iterator[Rule]:
    for table in tomllib.loads((RULES / f"{lesson.name}.toml").read_text(encoding="utf-8"))["rule"]:
        defaults = {"exercise": table["exercise"]}
        broken = [Broken(lesson, name, **defaults | keys) for name, keys in table.pop("broken").items()]
        yield Rule(broken=broken, **table)


def checked(lesson: Lesson, id: str, program: str, *, search: bool = False) -> Result:
    """Check a program up to its first failing run. An exercise without a network gets its whole check."""
    results = []

    def check(suite, _budget, trial):
        network = runner._network(suite, trial)
        title, run = runner._failing_scenario(suite, network, trial)
        if run is None and search:
            found = (report.counterexample for report, _ in runner._searches(suite, network, trial))
            title, run = "the search", next((one.run for one in found if one is not None), None)
        trial.answers["passed"] = run is None
        if run is not None:
            violation = run.violation
            outcome = "crashed" if violation.property == "crash" or violation.is_error else "wrong"
            results.append(Result(outcome, f"{title}: {violation.property}: {violation.message}"))

    with patch.object(runner, "_check", check):
        seen = observed_program(lesson, id, program)
    if results:
        return results[0]
    verdict = judge(exercises(lesson)[id], seen)
    return Result(verdict.outcome, "" if verdict.outcome == "passed" else verdict.message)


def judge_broken(lesson: Lesson, words: Sequence[str]) -> Iterator[tuple[str, Result, bool]]:
    """Yield each broken solution that has one of these words in its name, its result, and whether that is right."""
    for rule in rules_of(lesson):
        for broken in rule.broken:
            name = f"{broken.exercise}-{broken.name}"
            if any(word in name for word in words):
                result = checked(lesson, broken.exercise, broken.program(), search=bool(rule.undirected))
                yield name, result, broken.is_caught(result)


def judge_correct(lesson: Lesson, words: Sequence[str]) -> Iterator[tuple[str, Result, bool]]:
    """Yield the same for the worked solutions, the correct ones of the corpus, and the equivalent mutants."""
    cells = {(id, "worked"): lesson.solution(id) for id in exercises(lesson)}
    for path in corpus(lesson.name):
        if path.name.startswith("correct_"):
            cells[path.parent.name, path.stem] = cell_in(path)
    mutants = mutants_of(lesson)
    for id, listed in equivalent(lesson).items():
        cells.update({(id, f"mutant {name}"): mutants[id][name] for name in listed})

    for (id, label), cell in cells.items():
        name = f"{id}-{label}"
        if any(word in name for word in words):
            result = checked(lesson, id, standalone(lesson, id, cell=cell))
            yield name, result, result.outcome == "passed"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("lesson", help="its number or folder name")
    parser.add_argument("words", nargs="*", default=[""], help="only solutions with one in EXERCISE-NAME")
    parser.add_argument("--correct", action="store_true", help="judge the correct solutions instead")
    parser.add_argument("--seed", type=int, default=0, help="as for lessons grade")
    given = parser.parse_args()
    seeds.private = given.seed
    judge_all = judge_correct if given.correct else judge_broken
    code = 0
    for name, result, is_expected in judge_all(find_lesson(given.lesson, LESSONS), given.words):
        mark = "" if is_expected else "UNEXPECTED "
        sys.stdout.write(f"{mark}{name}: [{result.outcome}] {result.reason:.200}\n")
        code |= not is_expected
    return code


if __name__ == "__main__":
    sys.exit(main())
