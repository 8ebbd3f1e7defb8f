"""What connects a drill's panel to a lesson."""

from collections.abc import Collection
from typing import Any

from superlearner.teaching.definition.goal import Goal


class Subject:
    """Chooses the code that a drill runs, and keeps the goals that were reached. This one has neither."""

    def offer(self) -> str:
        """Say which code opening the shop will run."""
        return ""

    def code(self) -> tuple[Any, str]:
        """Return the code to run now, and whose it is."""
        return None, ""

    def reached_goals(self) -> Collection[Goal]:
        """Return the goals that were reached before this panel was shown."""
        return ()

    def save(self, goal: Goal) -> str:
        """Record that a goal was reached; return a message for the learner if that fails."""
        return ""
