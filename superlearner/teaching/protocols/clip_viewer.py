"""The part of the live panel in which an action is watched again, in the debugger."""

import threading
from collections.abc import Callable
from typing import Any

import ipywidgets

from superlearner.views.debugger.clip import Clip
from superlearner.views.debugger.film import Film
from superlearner.views.debugger.widget import DebuggerWidget
from superlearner.views.live.base import close_widget


class ClipViewer:
    """Its controls only note what is `wanted`, and call `on_change`. Any thread may then draw it.

    `shown_action` returns the number of the action that the panel shows; None for the latest.
    """

    def __init__(self, on_change: Callable[[], None], shown_action: Callable[[], int | None]) -> None:
        self._on_change = on_change
        self._shown_action = shown_action
        self._film: Film | None = None
        self.wanted: Clip | None = None
        self._shown: Clip | None = None
        #: The clips in the menu, by the numbers of their actions.
        self._listed: dict[int, Clip] = {}
        #: The thread that is filling the menu, whose changes are not the learner's.
        self._filling: int | None = None
        self._drawing = threading.Lock()

        self._button = ipywidgets.Button()
        self._button.on_click(lambda _: self._toggle())
        self._menu = ipywidgets.Dropdown(description="Action", style={"description_width": "initial"})
        self._menu.observe(self._choose, "value")
        self.controls = self._button, self._menu
        self.widget = ipywidgets.VBox().add_class("sl-clip")

    @property
    def is_open(self) -> bool:
        """Whether it shows a clip."""
        return self._shown is not None

    def _toggle(self) -> None:
        film = self._film
        self.wanted = None if self.is_open or film is None else film.clip_of(self._shown_action())
        self._on_change()

    def _choose(self, change: Any) -> None:
        if self._filling != threading.get_ident() and change.new in self._listed:
            self.wanted = self._listed[change.new]
            self._on_change()

    def draw(self, film: Film | None) -> None:
        """Offer the clips of a film, and show the one that is wanted. Only that one is sent to the page."""
        with self._drawing:
            self._film = film
            clip = self.wanted if film else None
            if clip is not self._shown:
                self._shown = clip
                old = self.widget.children
                self.widget.children = [_debugger(clip, film)] if film and clip else []
                for child in old:
                    close_widget(child)
            if film and clip:
                self._fill_menu(film, clip)
            self._button.description = "Back to the picture" if clip else "Watch again"
            self._button.tooltip = "" if clip else "Step through the messages that followed an action"
            self._button.layout.display = "" if film and film.clips else "none"
            self._menu.layout.display = "" if clip else "none"
            self.widget.layout.display = "" if clip else "none"

    def _fill_menu(self, film: Film, shown: Clip) -> None:
        self._listed = {clip.action: clip for clip in (shown, *list(film.clips))}
        options = tuple((clip.title, action) for action, clip in sorted(self._listed.items()))
        self._filling = threading.get_ident()
        try:
            if self._menu.options != options:
                self._menu.options = options
            self._menu.value = shown.action
        finally:
            self._filling = None


def _debugger(clip: Clip, film: Film) -> DebuggerWidget:
    trace, view = clip.opened(film.violated_at)
    later = [one for one in film.actions[clip.action + 1 :] if one.at < clip.until and not one.is_ending]
    times = ", ".join(f"{one.at:.1f} s" for one in later)
    overlap = f"This clip also shows later actions, at {times}." if later else ""
    trace.note = " ".join(filter(None, [clip.caveat(), overlap, trace.note.strip()]))
    return DebuggerWidget(trace, clip=view)
