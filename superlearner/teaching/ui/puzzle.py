"""A puzzle in the debugger: its buttons, its score, and what is shown once it is solved."""

import difflib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Protocol

import ipywidgets

from superlearner.core.checking.step_kinds import single_actions
from superlearner.errors import InvalidSpec
from superlearner.teaching.definition.check import Puzzle
from superlearner.teaching.definition.exercise_script import run_source
from superlearner.teaching.learner.progress import Entry, Progress
from superlearner.teaching.ui.choices import as_outputs, output_widget
from superlearner.teaching.ui.feedback import Shown, show_note
from superlearner.teaching.ui.replay import replace_widget
from superlearner.testing.network.run import NetworkRun
from superlearner.testing.network.simulation.spec import Network
from superlearner.views.debugger.controls import RunControls
from superlearner.views.debugger.payloads import OffersView
from superlearner.views.debugger.widget import DebuggerWidget


def network_of(puzzle: Puzzle, *, fixed: bool = False) -> Network:
    """Run a puzzle's source, so that what is played is exactly what is shown."""
    filename = f"<fixed {puzzle.id}>" if fixed else f"<{puzzle.id}>"
    network: Network = run_source(puzzle.source(fixed=fixed), filename)["network"]
    return replace(network, picture=puzzle.picture or network.picture)


def allowed_steps(network: Network) -> list[str]:
    """Return the actions that have a button in a puzzle on this network."""
    return single_actions(network.allowed)


class LessonProgress(Protocol):
    """Reads and saves the progress of the puzzle's lesson."""

    progress: Progress

    def entries(self) -> Mapping[str, Entry]:
        """Return the saved progress by question."""

    def save(self, update: Callable[..., object], *arguments: Any) -> str:
        """Call a method of `progress`; return a message for the learner if that fails."""


class PuzzleControls(RunControls):
    """Offers only the puzzle's faults, gives hints, and records each solution."""

    def __init__(self, puzzle: Puzzle, context: LessonProgress) -> None:
        self._puzzle = puzzle
        self._context = context
        self._network = network_of(puzzle)
        super().__init__(self._network.run())
        self._hints = 0
        #: A copy of the run that has last solved it; an earlier kernel's is gone.
        self._winning: NetworkRun | None = None
        self._best = context.entries().get(puzzle.id, Entry()).best_steps
        #: The code and, once the puzzle is solved, the fix. An HTML widget would not highlight them.
        self.text = output_widget(self._text())

    def offers(self) -> OffersView:
        """Return the puzzle's buttons and the lines above them."""
        broken = self.run.network is self._network
        hints_left = len(self._puzzle.hints) - self._hints
        tools = {}
        if broken and not self.run.violation and hints_left >= 0:
            tools["hint"] = "Hint" if hints_left else "Show a solution"
        tools["reset"] = "Start again"
        if broken and self._best and self._puzzle.fix:
            tools["fix"] = "Try the fix"
        return super().offers() | {
            "steps": allowed_steps(self._network),
            "requests": self._puzzle.requests,
            "tools": tools,
            "banner": self._banner(),
            "puzzle": True,
        }

    def act(self, action: str, arguments: Sequence[Any], step: int) -> str:
        """Apply a button; return a remark for the reader."""
        puzzle = self._puzzle
        progress = self._context.progress
        offers = self.offers()
        if action not in ("undo", *offers["steps"], *offers["tools"]):
            raise InvalidSpec(f"This puzzle does not allow {action!r}; nothing was done.")
        if action == "hint":
            self._hints += 1
            if self._hints > len(puzzle.hints):
                return self._context.save(progress.revealed, puzzle.id)
            return self._context.save(progress.hinted, puzzle.id, self._hints)
        if action == "reset":
            return self.replace(self._network.run())
        if action == "fix":
            played = self._winning or self._network.run()
            return self.replace(NetworkRun(network_of(puzzle, fixed=True), played.seed, played.script))
        remark = super().act(action, arguments, step)
        if action == "undo" or not self.run.violation:
            return remark
        steps = len(self.run.steps)
        self._winning = self.run.branch()
        self._best = min(steps, self._best or steps)
        self.text.outputs = as_outputs(self._text())
        return self._context.save(progress.solved, puzzle.id, steps) or remark

    def _banner(self) -> list[tuple[str, str]]:
        """Return the goal or the result, and the hints so far, each with its CSS class."""
        puzzle = self._puzzle
        steps = len(self.run.steps)
        if self.run.network is not self._network:
            if self._winning is None:
                return [("goal", "This is the fixed protocol. Try your solution on it, or start again.")]
            return [("goal", "The fixed protocol has survived your solution. Keep playing, or start again.")]
        if self.run.violation:
            score = "That is par." if steps == puzzle.par else f"Par is {puzzle.par}."
            fix = "Below are a real incident and the fix." if puzzle.incident else "The fix is below."
            below = fix if puzzle.fix else "The explanation is below."
            return [
                ("solved", f"✓ Solved in {steps} steps. {score} {below}"),
                ("broken", f"What broke: {self.run.violation.message}"),
            ]
        best = f" Your best is {self._best}." if self._best else ""
        hints = [f"Hint {number}: {hint}" for number, hint in enumerate(puzzle.hints, 1)]
        hints.append("\u2003".join(f"({number})\xa0{step}" for number, step in enumerate(puzzle.solution, 1)))
        goal = ("goal", f"Goal: {puzzle.goal} Par: {puzzle.par} steps.{best}")
        shown = hints[: self._hints]
        return [goal, *(("earlier", hint) for hint in shown[:-1]), *(("hint", hint) for hint in shown[-1:])]

    def _text(self) -> dict[str, str]:
        puzzle = self._puzzle
        code = self._puzzle.source()
        text = f"<details><summary>The code</summary>\n\n```python\n{code}```\n\n</details>"
        if self._best and not puzzle.fix:
            text += f"\n\n{puzzle.incident}\n\n**Why there is no fix.** {puzzle.why}"
        elif self._best:
            lines = difflib.unified_diff(code.splitlines(), puzzle.source(fixed=True).splitlines(), n=1)
            diff = "\n".join("..." if line.startswith("@@") else line for line in list(lines)[3:])
            text += f"\n\n{puzzle.incident}\n\n**The fix.** {puzzle.why}\n\n```diff\n{diff}\n```"
        return {"text/markdown": text}


def show_puzzle(puzzle: Puzzle, context: LessonProgress) -> Shown:
    """Return the puzzle in the debugger; a reopened notebook shows only its goal."""
    controls = PuzzleControls(puzzle, context)
    widget = ipywidgets.VBox([DebuggerWidget(controls.run, controls), controls.text])
    note = show_note(puzzle.title, f"Goal: {puzzle.goal} Run this cell to play.")
    return Shown(note.text, note.html, widget=replace_widget(puzzle.id, widget))
