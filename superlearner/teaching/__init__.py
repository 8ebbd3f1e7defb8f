"""Lessons: load, build, predict, check, hint, solution, progress.

In a notebook, ``q = lesson("01_a_process_that_dies")`` returns the lesson's questions. Lesson authors should read
``definition.check`` for the kinds of question, and ``definition.lesson`` for the markers in the text.
"""

import logging
from importlib import import_module
from typing import TYPE_CHECKING, Any

from superlearner.teaching.definition.challenge import Challenge
from superlearner.teaching.definition.check import (
    ChartQuestion,
    Exercise,
    Explore,
    Mismatch,
    Mistake,
    Observation,
    Outcome,
    Prediction,
    Puzzle,
    Raised,
    Recall,
    Step,
    Trace,
    Verdict,
)
from superlearner.teaching.definition.figures import Figure
from superlearner.teaching.definition.goal import Goal
from superlearner.teaching.definition.lesson import InvalidLesson, Lesson, LessonNotFound
from superlearner.teaching.definition.walkthroughs import Walkthrough
from superlearner.teaching.grading import finders as finders
from superlearner.teaching.grading import seeds as seeds
from superlearner.teaching.grading.trial import Trial
from superlearner.teaching.grading.verdicts import compare, judge
from superlearner.teaching.learner.progress import Progress
from superlearner.teaching.questions import NoQuestion, Questions, lesson

if TYPE_CHECKING:
    from superlearner.teaching.protocols.finale import Finale
    from superlearner.teaching.protocols.runner import DirectedRun, Suite, broke, exercise

# Lessons lose state on purpose and show it on the stage. With a handler, logging does not fall back to stderr.
logging.getLogger("superlearner.cluster.client.connection.state_warnings").addHandler(logging.NullHandler())

__all__ = [
    "Challenge",
    "ChartQuestion",
    "DirectedRun",
    "Exercise",
    "Explore",
    "Figure",
    "Finale",
    "Goal",
    "InvalidLesson",
    "Lesson",
    "LessonNotFound",
    "Mismatch",
    "Mistake",
    "NoQuestion",
    "Observation",
    "Outcome",
    "Prediction",
    "Progress",
    "Puzzle",
    "Questions",
    "Raised",
    "Recall",
    "Step",
    "Suite",
    "Trace",
    "Trial",
    "Verdict",
    "Walkthrough",
    "broke",
    "compare",
    "exercise",
    "judge",
    "lesson",
]
#: The modules of the names that import the simulated network and its search, which most lessons do not need.
_LAZY = {
    "DirectedRun": "runner",
    "Finale": "finale",
    "Suite": "runner",
    "broke": "runner",
    "exercise": "runner",
}


def __getattr__(name: str) -> Any:
    if name in _LAZY:
        return getattr(import_module(f"{__name__}.protocols.{_LAZY[name]}"), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
