"""Pauses the updates of live views while no browser shows one: Jupyter counts every update as kernel activity.

A paused view still follows its cluster; only its messages are held back, so it has no gap when it resumes.
"""

import sys
import time
from collections.abc import Iterable
from contextlib import ExitStack
from typing import Any

import traitlets

from superlearner.views.display import kernel_shell
from superlearner.views.live.payloads import HEARTBEAT_TIMEOUT, PULSE_INTERVAL
from superlearner.views.live.stream import StreamedWidget

TIMEOUT = HEARTBEAT_TIMEOUT


class WatchedWidget(StreamedWidget):
    """A widget whose script, through ``frontend/shared/heartbeat.js``, reports that it is on screen."""

    #: True only while it is live: heartbeats are kernel activity, too.
    wants_heartbeat = traitlets.Bool(default_value=False).tag(sync=True)
    #: Changes regularly while it is live; otherwise the page says that it is not. 0 until the first pulse.
    pulse = traitlets.Int().tag(sync=True)

    def send_pulse(self) -> None:
        """Show the page that updates still reach it. The writer calls this at every redraw."""
        self.pulse = 1 + int(time.monotonic() / PULSE_INTERVAL)


class Audience:
    """Holds back the messages of one view's widgets while no browser shows them."""

    #: When a browser last showed any view of this kernel, or a cell ran. Either keeps the kernel active anyway.
    _last_seen = 0.0

    def __init__(self) -> None:
        self._watched: list[WatchedWidget] = []
        self._held: ExitStack | None = None
        _seen()

    def update(self, widgets: Iterable[Any]) -> bool:
        """Pause or resume; return whether the view has just resumed. The writer calls this before it draws."""
        shell = kernel_shell()
        if shell is None or sys.platform == "emscripten":  # nothing culls it
            return False
        widgets = list(widgets)
        for widget in widgets:
            if isinstance(widget, WatchedWidget) and widget not in self._watched:
                self._watched.append(widget)
                widget.on_msg(_seen)
                widget.wants_heartbeat = True
        if _cell_is_running(shell):  # heartbeats may queue behind it
            _seen()
        if time.monotonic() - Audience._last_seen < TIMEOUT:
            for widget in self._watched:
                widget.send_pulse()
            return self._release()
        if self._held is None:
            self._held = ExitStack()
            for widget in widgets:
                self._held.enter_context(widget.hold_sync())
        return False

    def close(self) -> None:
        """Send what was held back, and stop the heartbeats. Call it after the writer has stopped."""
        self._release()
        for widget in self._watched:
            widget.wants_heartbeat = False

    def _release(self) -> bool:
        held = self._held
        self._held = None
        if held is not None:
            held.close()
        return held is not None


def _cell_is_running(shell: Any) -> bool:
    return getattr(getattr(shell, "displayhook", None), "exec_result", None) is not None


def _seen(*_: Any) -> None:
    Audience._last_seen = time.monotonic()  # noqa: SLF001
