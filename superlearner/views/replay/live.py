"""Displays a run in the current cell while it is being recorded, and then leaves its replay there."""

import time
from collections.abc import Sequence
from typing import Any

from superlearner.views.display import kernel_shell, replace_in_cell
from superlearner.views.replay.payloads import ReplayView
from superlearner.views.replay.recording import Recording
from superlearner.views.replay.storyboard import Storyboard
from superlearner.views.threads import live

#: The share of the kernel's time that updating a live replay may take.
DRAW_SHARE = 0.2


def replay_widget(view: ReplayView) -> Any | None:
    """Return the widget for a view; None if the widget libraries are not installed."""
    try:
        from superlearner.views.replay.widget import ReplayWidget
    except ImportError:
        return None
    return ReplayWidget(view=view)


class LiveReplay:
    """The `storyboard` of a running `recording`, in the cell's output. Does nothing outside a notebook."""

    def __init__(self, recording: Recording, storyboard: Storyboard) -> None:
        self.storyboard = storyboard
        self._next_draw = 0.0
        self._widget = None if kernel_shell() is None else replay_widget(self._live_view())
        if self._widget is None:
            return
        from IPython.display import display

        replace_in_cell(self._widget)
        self._output = display(self._widget, display_id=True)
        # If drawing fails, `finish` fails in the same way, on the cell's own thread.
        self._updater = live(self._draw, lambda _error: None)
        recording.on_change = self._updater.draw
        self._updater.start()

    @property
    def is_shown(self) -> bool:
        """Whether the cell's output has the replay."""
        return self._widget is not None

    def _live_view(self) -> ReplayView:
        return self.storyboard.view(live=True) | {"follow": True}

    def _draw(self) -> None:
        assert self._widget is not None
        began = time.monotonic()
        if began < self._next_draw:
            self._updater.draw()
            return
        self._widget.view = self._live_view()
        self._next_draw = began + (time.monotonic() - began) / DRAW_SHARE

    def finish(self, evidence: Sequence[Any] = ()) -> None:
        """Stop the updates. The replay rests on the last event or call of `evidence`, or else on its outcome."""
        if self._widget is not None:
            self._updater.close()
            view = self.storyboard.view(evidence[-1] if evidence else None, causes=evidence, felt=True)
            view["follow"] = True
            self._widget.view = view
            self._output.update(self._widget)

    def show_predictions(self, marks: dict[str, dict[str, str]]) -> None:
        """Add the learner's predictions, by sandbox and process name, to the finished replay."""
        if self._widget is not None:
            view: ReplayView = self._widget.view.copy()
            view["predicted"] = marks
            self._widget.view = view

    def remove(self) -> None:
        """Take the replay out of the cell's output."""
        if self._widget is not None:
            self._updater.close()
            self._output.update({"text/plain": ""}, raw=True)
            self._widget.close()
            self._widget = None
