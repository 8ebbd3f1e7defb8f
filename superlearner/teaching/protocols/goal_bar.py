"""The row of the live panel that shows the current goal."""

import threading

import ipywidgets

from superlearner.teaching.protocols.goal_text import current_goal
from superlearner.teaching.protocols.goals import GoalList
from superlearner.teaching.protocols.live_run import LiveRun


class GoalBar:
    """Any thread may draw it."""

    def __init__(self, goals: GoalList) -> None:
        self._goals = goals
        self._run: LiveRun | None = None
        self._drawing = threading.Lock()
        self._text = ipywidgets.HTML()
        self._next = ipywidgets.Button(layout={"width": "auto"}).add_class("sl-once")
        self._next.on_click(lambda _: self._advance())
        self.widget = ipywidgets.HBox([self._text, self._next]).add_class("sl-goal")

    def draw(self, run: LiveRun | None, *, visible: bool) -> None:
        """Show the current goal, given the run that the learner is driving."""
        self._run = run
        self.widget.layout.display = "" if visible and self._goals.goals else "none"
        if self._goals.goals:
            self._write()

    def _advance(self) -> None:
        self._goals.advance()
        self._write()

    def _write(self) -> None:
        goals = self._goals
        with self._drawing:  # or else the earlier of two goals could be written last
            run = self._run
            html = current_goal(goals, needs_another_run=run is not None and not goals.fits(run))
            self._text.value = f'<div aria-live="polite">{html}</div>'
            is_reached = goals.number in goals.reached
            self._next.description = "Next goal" if is_reached else "Skip goal"
            self._next.button_style = "primary" if is_reached else ""
            self._next.layout.display = "" if len(goals.goals) > 1 else "none"
