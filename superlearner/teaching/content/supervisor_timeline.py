"""The timelines of lesson 13: when each of a supervisor's processes ran, cleaned up and exited."""

import math
from base64 import b64encode
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from html import escape
from itertools import accumulate
from typing import Any

from superlearner.cluster.client.output import sandbox_output
from superlearner.errors import InvalidSpec
from superlearner.otp import child
from superlearner.teaching.content.learner_errors import first_error
from superlearner.teaching.content.supervisor_rig import SUPERVISOR, Exits, Life, Log, Rig, Start
from superlearner.teaching.grading.learner_traceback import blank_line
from superlearner.teaching.grading.printed import shortened
from superlearner.testing import VirtualCluster
from superlearner.views.debugger.figure_canvas import (
    BLUE,
    INK,
    LINE,
    RED,
    SOFT,
    TONE_COLOURS,
    Canvas,
    text_width,
)

_MAX_SECONDS = 120
_WIDTH = 640
_TITLE_HEIGHT = 22
_TOP = 44
_LANE_HEIGHT = 46
_BAR_HEIGHT = 20
_MAX_LABEL = 16
_CLEANING = TONE_COLOURS[1]
_RUNNING = TONE_COLOURS[2]


def timeline(steps: Sequence[Start | Exits], supervise: Callable[..., Any] | None = None) -> Timeline | None:
    """Play steps on a new simulated cluster, against a supervisor function or else the library's supervisor.

    What the function prints is shown too. One that still has the starter's ``...`` is not run.

    Raises
    ------
    InvalidSpec
        If the steps cannot be played.
    """
    steps = tuple(steps)
    _validate(steps)
    if supervise is not None and blank_line(supervise):
        print(f"{supervise.__name__} still has `...` in it. Replace that, and run this cell again.")  # noqa: T201
        return None
    with sandbox_output.hidden("all"), VirtualCluster(1) as cluster:
        sandbox = cluster.create_sandbox("shop", child(Rig, supervise, name="Rig"))
        log = sandbox.call("Rig", (steps, None), timeout=2 * _MAX_SECONDS)
        printed = sandbox.logs()
        error = first_error(sandbox.events(), supervise)
    if printed:
        print(shortened(printed.rstrip()))  # noqa: T201 - the learner's own output
    who = "The library's supervisor" if supervise is None else f"The supervisor {supervise.__name__}"
    return Timeline(f"{who}, on a simulated cluster", steps, log, error)


def _validate(steps: tuple[Start | Exits, ...]) -> None:
    if not steps or not isinstance(steps[0], Start) or not all(isinstance(one, Exits) for one in steps[1:]):
        raise InvalidSpec("Nothing was run: the steps must be one Start(...), followed by any Exits(...).")
    known = [SUPERVISOR, *(worker.name for worker in steps[0].workers)]
    for step in steps:
        for name in step.names.split() if isinstance(step, Exits) else ():
            if name not in known:
                raise InvalidSpec(
                    f"Nothing was run: there is no process {name!r}. Choose from {', '.join(known)}."
                )
    if min(step.wait for step in steps) < 0.05 or sum(step.wait for step in steps) > _MAX_SECONDS:
        raise InvalidSpec(
            f"Nothing was run: each wait must be at least 0.05 s, and all together at most {_MAX_SECONDS} s."
        )


@dataclass(frozen=True, repr=False)
class Timeline:
    """A run of a supervisor, which a notebook shows as a picture and a list of its steps."""

    title: str
    steps: tuple[Any, ...]
    log: Log
    #: The exception of the learner's function, with its line.
    error: str = ""

    @property
    def _times(self) -> list[float]:
        """When each step that was played began, and when the last one ended."""
        return list(accumulate((step.wait for step in self.steps[: len(self.log.timed)]), initial=0))

    def lines(self) -> list[str]:
        """Return each step with the starts and exits that followed it, in their order."""
        lines = []
        for began, step, events in zip(self._times, self.steps, self.log.timed, strict=False):
            said = [
                text if math.isclose(at, began, abs_tol=0.005) else f"{text} at {at:.3g} s"
                for at, text in events
            ]
            cause = "the supervisor starts" if isinstance(step, Start) else step
            lines.append(f"{began:g} s: {cause} → {', '.join(said) or 'no starts or exits'}")
        return lines

    def svg(self) -> str:
        """Return the picture: a lane for each name, with a bar for each process that had it."""
        start = self.steps[0]
        names = [SUPERVISOR, *(worker.name for worker in start.workers)]
        picture = _Picture(names, self._times[-1])
        picture.canvas.text(0, 10, self.title, anchor="start", bold=True)
        if start.limit and len(self._times) > 2:
            picture.draw_window(self._times[-2], start.limit[1])
        picture.draw_lanes()
        for life in self.log.lives:
            picture.draw_signal(life)
        for life in self.log.lives:
            picture.draw_bar(life)
        for life in self.log.lives:
            picture.draw_exit(life)
        return picture.canvas.svg(self.title, "\n".join(self.lines()))

    def __repr__(self) -> str:
        return "\n  ".join([self.title, *self.lines(), *self.error.splitlines()])

    def _repr_html_(self) -> str:
        source = f"data:image/svg+xml;base64,{b64encode(self.svg().encode()).decode()}"
        description = escape(f"{self.title}: a timeline of the starts and exits listed below.")
        items = "".join(f"<li>{escape(line)}</li>" for line in self.lines())
        style = f"white-space:pre-wrap;border-left:4px solid {RED};padding:.3em .6em;margin:0 0 .5em"
        error = self.error and f"<pre style='{style}'>{escape(self.error)}</pre>"
        return (
            f"<div class='sl-picture' style='text-align:left'>{error}"
            f'<img src="{source}" alt="{description}" style="max-width:100%">'
            f"<ul>{items}</ul></div>"
        )


class _Picture:
    """Lanes over a time axis."""

    def __init__(self, names: list[str], seconds: float) -> None:
        self.canvas = Canvas()
        self._seconds = seconds
        self._left = text_width(*names) + 10
        #: The top of each name's bars.
        self._lanes = {name: _TOP + 16 + number * _LANE_HEIGHT for number, name in enumerate(names)}
        self._bottom = _TOP + len(names) * _LANE_HEIGHT

    def _x(self, at: float) -> int:
        return round(self._left + _WIDTH * min(at / self._seconds, 1))

    def draw_window(self, end: float, seconds: float) -> None:
        left = self._x(max(0, end - seconds))
        right = self._x(end)
        size = {"x": left, "y": _TITLE_HEIGHT, "width": right - left, "height": self._bottom - _TITLE_HEIGHT}
        self.canvas.shape("rect", "", **size, fill=BLUE, fill_opacity=0.08)
        self.canvas.text(
            left + 6, _TITLE_HEIGHT + 15, f"the {seconds:g} s before the last step", BLUE, anchor="start"
        )

    def draw_lanes(self) -> None:
        for name, y in self._lanes.items():
            self.canvas.text(0, y + 15, name, anchor="start", bold=True)
        interval = next(one for one in (0.5, 1, 2, 5, 10) if self._seconds / one <= 12)
        for number in range(int(self._seconds / interval) + 1):
            x = self._x(number * interval)
            self.canvas.shape("line", x1=x, y1=_TOP, x2=x, y2=self._bottom + 4, stroke=LINE)
            self.canvas.text(x, self._bottom + 19, f"{number * interval:g} s", SOFT)
        self.canvas.reach(self._left + _WIDTH + 20, self._bottom + 22)

    def draw_bar(self, life: Life) -> None:
        end = self._seconds if life.exited is None else life.exited
        busy = end if life.signalled is None else life.signalled
        self._draw_part(life.name, self._x(life.started) + 3, self._x(busy), _RUNNING, f"pid {life.serial}")
        self._draw_part(life.name, self._x(busy), self._x(end), _CLEANING, "cleans up")

    def _draw_part(self, name: str, left: int, right: int, colour: str, label: str) -> None:
        if right <= left:
            return
        y = self._lanes[name]
        size = {"x": left, "y": y, "width": right - left, "height": _BAR_HEIGHT, "rx": 3}
        self.canvas.shape("rect", "", **size, fill="#fff")  # hides the lines behind it
        self.canvas.shape("rect", "", **size, fill=colour, fill_opacity=0.15, stroke=colour)
        if text_width(label) <= right - left:
            self.canvas.text((left + right) / 2, y + 15, label, INK)

    def draw_signal(self, life: Life) -> None:
        if life.signalled is None:
            return
        x = self._x(life.signalled)
        tip = self._lanes[life.name]
        tail = self._lanes[SUPERVISOR] + _BAR_HEIGHT
        self.canvas.shape("path", d=f"M{x} {tail}V{tip}", stroke=BLUE, stroke_width=1.5)
        self.canvas.shape("path", d=f"M{x} {tip}l-4.5 -9h9z", fill=BLUE)

    def draw_exit(self, life: Life) -> None:
        if life.exited is None:
            return
        x = self._x(life.exited)
        y = self._lanes[life.name]
        is_clean = life.reason in ("normal", "shutdown") or life.reason.startswith("('shutdown',")
        colour = INK if is_clean else RED
        self.canvas.shape("path", d=f"M{x} {y - 2}v{_BAR_HEIGHT + 4}", stroke=colour, stroke_width=3)
        label = life.reason if len(life.reason) <= _MAX_LABEL else f"{life.reason[: _MAX_LABEL - 1]}…"
        self.canvas.text(x + 7, y - 4, label, colour, anchor="start")
        self.canvas.reach(x + 7 + text_width(label), y)
