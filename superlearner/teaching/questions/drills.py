"""A lesson's drill: the code that it runs, and the goals that the learner has reached."""

from collections.abc import Collection
from dataclasses import dataclass
from typing import Any

from superlearner.errors import Unsupported
from superlearner.teaching.definition.check import Exercise
from superlearner.teaching.definition.exercise_script import worked_solution
from superlearner.teaching.definition.goal import Goal
from superlearner.teaching.drill.declaration import DRILL_FILE, Drill, drill_of, progress_key
from superlearner.teaching.drill.panel import DrillPanel
from superlearner.teaching.drill.subject import Subject
from superlearner.teaching.grading.kernel_history import NOTEBOOK
from superlearner.teaching.questions import exercises
from superlearner.teaching.questions.context import LessonContext, NoQuestion


@dataclass
class LessonDrill(Subject):
    """A drill with the solution that its cell has passed in."""

    context: LessonContext
    drill: Drill
    exercise: Exercise | None
    given: Any

    def offer(self) -> str:
        """Say which code opening the shop will run."""
        if self.exercise is None:
            return ""
        text = f"**Open the shop** runs the newest version of your `{self.exercise.defines}`, right or wrong."
        if self.context.lesson.has_solutions:
            return f"{text} Until you have written one, it runs the worked solution."
        return text

    def code(self) -> tuple[Any, str]:
        """Return the newest version of the learner's code, passed or not, or else the worked solution."""
        exercise = self.exercise
        if exercise is None:
            return None, ""
        name = exercise.defines
        if failed := NOTEBOOK.failed.get(name):
            raise Unsupported(f"{failed} Fix that cell, and run it.")
        own = exercises.own_solution(self.context, exercise, self.given)
        if own is None:
            return worked_solution(self.context.lesson, exercise), f"The worked {name}"
        if outdated := exercises.outdated_base(self.context, own):
            raise Unsupported(f"{'. '.join(outdated)}.")
        return own, f"Your {name}"

    def reached_goals(self) -> Collection[Goal]:
        """Return the goals that the progress file has."""
        entries = self.context.entries()
        return [goal for goal in self.drill.goals if progress_key(goal) in entries]

    def save(self, goal: Goal) -> str:
        """Record that a goal was reached."""
        return self.context.save(self.context.progress.credited, progress_key(goal))


def panel(context: LessonContext, given: Any) -> DrillPanel:
    """See `Questions.drill`."""
    drill = drill_of(context.lesson)
    if drill is None:
        raise NoQuestion(f"{context.lesson.name} has no drill: its folder has no {DRILL_FILE}.")
    exercise = None if drill.of is None else context.question(drill.of)
    if exercise is not None and not (isinstance(exercise, Exercise) and exercise.defines):
        raise NoQuestion(f"The drill has of={drill.of!r}, which is not an exercise that defines a name.")
    subject = LessonDrill(context, drill, exercise, given)
    return DrillPanel(drill, context.connect(), f"{context.sandbox}-drill", subject)
