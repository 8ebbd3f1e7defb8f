"""The replay of a counterexample from `superlearner.testing.explore`."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING, Any

from superlearner.core.history import Event
from superlearner.views.replay import storyboard
from superlearner.views.replay.payloads import ReplayView
from superlearner.views.replay.recording import Recording

if TYPE_CHECKING:
    from superlearner.testing.exploration.report import Counterexample
    from superlearner.views.replay.widget import ReplayWidget


def replay(counterexample: Counterexample) -> ReplayWidget:
    """Run a counterexample again with its messages traced; return a widget that steps through it."""
    from superlearner.views.replay.widget import ReplayWidget

    return ReplayWidget(view=view_of(counterexample))


def transcript(counterexample: Counterexample) -> str:
    """Run a counterexample again with its messages traced; return one line of text per step."""
    return storyboard.transcript(view_of(counterexample))


def displayed(text: str, counterexample: Counterexample, *, in_notebook: bool) -> dict[str, Any]:
    """Return what a cell shows of a failed exploration: its text, then the replay."""
    try:
        widget = replay(counterexample) if in_notebook else None
    except ModuleNotFoundError:  # the widgets are optional
        widget = None
    if widget is None:
        return {"text/plain": f"{text}\n\n{transcript(counterexample)}"}
    from IPython.display import display

    display({"text/plain": text}, raw=True)
    bundle = widget._repr_mimebundle_()
    return bundle[0] if bundle else {}


def view_of(counterexample: Counterexample) -> ReplayView:
    """Run a counterexample again with its messages traced; return its replay as plain data."""
    recording, reproduced = counterexample.record(Recording)
    view = storyboard.Storyboard(recording, title="Counterexample").view(Event("ended", at=math.inf))
    if reproduced:
        return view | {"violation": counterexample.summary}
    note = "This run did not fail in the same way: the scenario has changed since it was explored."
    return view | {"note": f"{note} {view['note']}".rstrip()}
