"""The live panel of lesson 21, for visitors who have not written their own Raft yet."""

from typing import Any

from superlearner.teaching.definition.check import Exercise
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.learner.progress import Progress
from superlearner.teaching.protocols.live_panel import LivePanel
from superlearner.teaching.questions.context import LessonContext
from superlearner.teaching.questions.live_runs import LessonProtocol


class _Preview(LessonProtocol):
    def offer(self) -> str:
        return "Start runs the worked Raft of lesson 21."


def raft_preview(cluster: Any) -> LivePanel:
    """Return a panel that runs the worked Raft once *Start* is pressed."""
    context = LessonContext(find_lesson("21_replicate_a_log"), Progress(), cluster)
    exercise = context.question("backtrack")
    assert isinstance(exercise, Exercise)
    return LivePanel(_Preview(context, exercise))
