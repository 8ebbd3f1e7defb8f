"""The button *End the night*, for a panel that cannot start during a night of the pager."""

from collections.abc import Callable
from typing import Any

import ipywidgets

from superlearner.teaching.housekeeping.pager_night import END_THE_NIGHT, end_night
from superlearner.views.live.base import close_widget
from superlearner.views.threads import in_background


class NightButton:
    """Its `widget` is empty unless the button is offered. `on_end` gets the outcome of a click, in words."""

    def __init__(self, cluster: Any, on_end: Callable[[str], None]) -> None:
        self._cluster = cluster
        self._on_end = on_end
        self.widget = ipywidgets.Box(layout={"display": "none"})

    def draw(self, *, is_offered: bool) -> None:
        """Show or remove the button."""
        old = self.widget.children
        if is_offered == bool(old):
            return
        self.widget.children = [self._new_button()] if is_offered else []
        self.widget.layout.display = "" if is_offered else "none"
        for button in old:
            close_widget(button)

    def _new_button(self) -> Any:
        button = ipywidgets.Button(description=END_THE_NIGHT).add_class("sl-once")
        button.on_click(self._on_click)
        return button

    def _on_click(self, button: Any) -> None:
        def end() -> None:
            outcome = end_night(self._cluster)
            button.description = END_THE_NIGHT
            self._on_end(outcome)

        button.description = "Ending…"  # nodes may have to start
        if self._cluster.real:
            in_background(end)
        else:  # a simulation serves one caller at a time
            end()
