"""Applies the debugger's buttons to a run, and undoes them."""

from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from superlearner.core.checking.step_kinds import STEP_KINDS, single_actions
from superlearner.errors import InvalidSpec
from superlearner.views.debugger.payloads import OffersView

#: The methods of a run that take steps.
ACTIONS = {kind.action for kind in STEP_KINDS.values() if kind.action}
#: The most actions that can be undone.
UNDO_LIMIT = 50


class RunControls:
    """Changes the caller's own run, so that later cells see what was done with the buttons."""

    def __init__(self, run: Any) -> None:
        self.run = run
        #: For each action, a function that undoes it.
        self.history: deque[Callable[[], None]] = deque(maxlen=UNDO_LIMIT)

    def offers(self) -> OffersView:
        """Return the buttons to show."""
        network = self.run.network
        if network.requests is None:
            steps = set(ACTIONS)
            requests: dict[str, Sequence[str | None]] = {name: [None] for name in self.run.requesters}
        else:
            steps = set(single_actions(network.allowed))
            requests = dict(network.requests)
        if not network.eventually:
            steps.discard("stabilize")
        if network.ordered:
            steps.discard("duplicate")
        return {
            "steps": sorted(steps),
            "requests": requests,
            "tools": {"retry": "Run again with my new code"},
            "undo": bool(self.history),
            "banner": [],
        }

    def replace(self, run: Any) -> str:
        """Continue with another run, until that is undone."""
        self.history.append(partial(setattr, self, "run", self.run))
        self.run = run
        return ""

    def act(self, action: str, arguments: Sequence[Any], step: int) -> str:
        """Apply an action after `step`, discarding any later steps; return a remark for the reader.

        If this raises, the run is unchanged.
        """
        run = self.run
        if action == "undo":
            if self.history:
                undo = self.history.pop()
                undo()
            return ""
        if action == "retry":
            return self.replace(run.retry())
        if action not in ACTIONS:
            raise InvalidSpec(f"A run has no action {action!r}; nothing was done.")

        perform = partial(getattr(run, action), *arguments)
        if step != len(run.steps):
            self._branch(step, perform)
            return f"Branched after step {step}. Undo restores the old branch."
        perform()
        self.history.append(partial(run.back, len(run.steps) - step))
        return ""

    def _branch(self, step: int, perform: Callable[[], object]) -> None:
        """Go back to a step, and perform an action there."""
        run = self.run
        restore = partial(run.restore, run.branch())
        try:
            run.back(len(run.steps) - step)
            perform()
        except BaseException:
            restore()
            raise
        self.history.append(restore)


class CheckControls(RunControls):
    """Adds a Hint button to the run of a failed check. `hint` returns the lines to show, each with its CSS class."""

    def __init__(self, run: Any, hint: Callable[[], list[tuple[str, str]]]) -> None:
        super().__init__(run)
        self._hint = hint
        self._banner: list[tuple[str, str]] = []

    def offers(self) -> OffersView:
        """Return the buttons to show, and the hints."""
        offers = super().offers()
        return offers | {"tools": {"hint": "Hint", **offers["tools"]}, "banner": self._banner}

    def act(self, action: str, arguments: Sequence[Any], step: int) -> str:
        """Apply an action, or reveal the next hint."""
        if action != "hint":
            return super().act(action, arguments, step)
        self._banner = self._hint()
        return ""


class WalkthroughControls(RunControls):
    """Lets the reader take over a captioned run, and return to it."""

    def __init__(self, run: Any) -> None:
        super().__init__(run.branch())
        self._original = run

    def offers(self) -> OffersView:
        """Return the buttons to show; the code is not the reader's, so it cannot be run again."""
        return super().offers() | {"tools": {}}

    def act(self, action: str, arguments: Sequence[Any], step: int) -> str:
        """Apply an action; ``resume`` discards all that the reader has done."""
        if action != "resume":
            return super().act(action, arguments, step)
        self.run = self._original.branch()
        self.history.clear()
        return ""
