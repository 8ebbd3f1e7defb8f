"""Tests a lesson's exercises: starters do not pass, solutions do, and each mistake gets its own hint.

>>> from superlearner.teaching.definition.lesson import find_lesson
>>> complaints(find_lesson("01"))       # doctest: +SKIP
[]
"""

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from superlearner.teaching.authoring.lint import place_in_checks
from superlearner.teaching.definition.check import Exercise, Mistake, Observation, Outcome, Raised, Verdict
from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import InvalidLesson, Lesson
from superlearner.teaching.grading.learner_traceback import untouched_line
from superlearner.teaching.grading.schedules import run_solution
from superlearner.teaching.grading.verdicts import judge


@dataclass(frozen=True)
class Case:
    """One cell that a learner might have written, and the verdict that it must get."""

    exercise: Exercise
    #: ``starter``, ``solution`` or the id of a mistake.
    name: str
    source: str = field(repr=False)
    outcomes: tuple[Outcome, ...]
    mistake: str | None = None

    def observe(self, cluster: Any = None) -> Observation:
        """Run the cell, then the exercise's script on its definition, on `cluster` or else locally."""
        try:
            given = run_source(self.source, f"<{self.exercise.id}: {self.name}>")[self.exercise.defines]
        except Exception as error:
            return Observation(crash=Raised.of(error))
        if self.name == "starter" and (blank := untouched_line(given, self.source)):
            return Observation(blank=blank)
        return run_solution(self.exercise, given, cluster, f"prove-{self.exercise.id}")

    def complaint(self, verdict: Verdict) -> str | None:
        """Return why `verdict` is wrong for this case; None if it is right."""
        if verdict.outcome in self.outcomes and verdict.mistake == self.mistake:
            return None
        case = f"example of the mistake {self.mistake!r}" if self.mistake else self.name
        if self.mistake and self.name == "starter":
            case = f"starter, whose mistake is {self.mistake!r},"
        wanted = "be recognised as that mistake" if self.mistake else f"get the verdict {self.outcomes[0]!r}"
        got = f"{verdict.outcome!r}" + (f" for the mistake {verdict.mistake!r}" if verdict.mistake else "")
        return f"in the exercise {self.exercise.id!r}, the {case} must {wanted}, but got {got}: {verdict.message}"


def cases(lesson: Lesson) -> Iterator[Case]:
    """Yield the starter, the solution and the mistakes of each exercise."""
    for exercise in lesson.questions().values():
        if not isinstance(exercise, Exercise) or not exercise.script:
            continue
        starter = standalone(lesson, exercise.id, solution=False)
        outcome: Outcome = "wrong" if exercise.starter_mistake else "not tried"
        yield Case(exercise, "starter", starter, (outcome,), exercise.starter_mistake)
        solution = standalone(lesson, exercise.id)
        yield Case(exercise, "solution", solution, ("passed",))
        for mistake in exercise.mistakes:
            source = _example(lesson, solution, mistake)
            yield Case(exercise, mistake.id, source, ("wrong", "crashed"), mistake.id)


def _example(lesson: Lesson, solution: str, mistake: Mistake) -> str:
    """Return the cell that makes a mistake."""
    if isinstance(mistake.example, str):
        return mistake.example
    for right, wrong in mistake.example.items():
        if right not in solution:
            raise InvalidLesson(
                f"{place_in_checks(lesson, mistake.id)}: the example of {mistake.id} replaces {right!r}, "
                "which the solution does not contain."
            )
        solution = solution.replace(right, wrong)
    return solution


def complaints(lesson: Lesson, cluster: Any = None) -> list[str]:
    """Return a sentence for each case of `lesson` that gets a wrong verdict."""
    found = (case.complaint(judge(case.exercise, case.observe(cluster))) for case in cases(lesson))
    return [complaint for complaint in found if complaint is not None]
