"""A drill's screen: its goals, its controls, a line of news, and the stage beside the chart of the customers."""

import secrets
import threading
from collections.abc import Callable
from functools import partial
from html import escape
from typing import Any, Self

import ipywidgets

from superlearner._util.assets import asset
from superlearner.errors import SuperlearnerError
from superlearner.teaching.drill.cards import goal_html, goal_line, steps_html
from superlearner.teaching.drill.chart import customers_plot
from superlearner.teaching.drill.declaration import Button, Choice, Drill, Move, Steps
from superlearner.teaching.drill.opening import Measured, Opening
from superlearner.teaching.drill.picture import DrillPicture
from superlearner.teaching.drill.run import Run
from superlearner.teaching.drill.subject import Subject
from superlearner.teaching.ui.goal_text import as_html
from superlearner.teaching.ui.night_button import NightButton
from superlearner.views.charts.chart import Chart
from superlearner.views.charts.plot import Plot
from superlearner.views.live.base import close_widget
from superlearner.views.live.board import refuse_async
from superlearner.views.panels.panel import Panel, row, set_class
from superlearner.views.text.error_text import explain
from superlearner.views.text.status_marks import origin
from superlearner.views.threads import in_background, live

_OPEN = "Open the shop"
_CLOSE = "Close the shop"
#: The height of the charts in pixels, and the part of it that a second one takes.
_HEIGHT = 284
_BESIDE = 130
#: Seconds for which `play` waits for a button or a goal, and between two looks.
_PLAY_TIMEOUT = 40.0
_POLL = 0.1


class DrillPanel(Panel):
    """Runs a drill on `cluster`, in sandboxes whose ids begin with `prefix`. Nothing starts before a click."""

    def __init__(self, drill: Drill, cluster: Any, prefix: str, subject: Subject | None = None) -> None:
        refuse_async(cluster, "A drill")
        self.drill = drill
        self._cluster = cluster
        self._prefix = prefix
        self._subject = subject or Subject()
        #: By title, the sentence with which each goal was reached in this panel.
        self.reached: dict[str, str] = {}
        self._reached_earlier = self._subject.reached_goals()
        self._opening: Opening | None = None
        self._news = "The shop is closed."
        self._whose = ""
        #: Two clicks may arrive on two threads.
        self._doors_lock = threading.Lock()
        #: What the writer has drawn last.
        self._picture: DrillPicture | None = None
        self._drawn: Measured | None = None
        self._live = live(self._draw, self._on_error)

        self._doors = ipywidgets.Button().add_class("sl-doors").add_class("sl-once")
        self._doors.on_click(lambda _: self._on_doors())
        self._night = NightButton(cluster, self._on_night_ended)
        #: The buttons and the menus, by label.
        self.controls = {one.label: self._control(one) for one in drill.controls}
        self._origin = ipywidgets.HTML().add_class("sl-origin")
        self._cards = [ipywidgets.HTML() for _ in drill.goals]
        self._strip = ipywidgets.HTML().add_class("sl-strip")
        self._status = ipywidgets.HTML().add_class("sl-news")
        about = "".join(f"<p>{as_html(text)}</p>" for text in (drill.about, self._subject.offer()) if text)
        self._about = ipywidgets.HTML(about).add_class("sl-about")
        self._stage = ipywidgets.VBox([self._about]).add_class("sl-cluster")
        self._has_stage = not callable(drill.chart)
        self.chart = Chart([Plot("Each customer will be a dot")] if self._has_stage else [], height=_HEIGHT)
        self.chart.on_msg(lambda *_: self._opening and self._opening.seen())
        self._beside = Chart(height=_BESIDE) if drill.beside else None
        left = ipywidgets.VBox([self._stage, self._beside]) if self._beside else self._stage
        rows = [
            ipywidgets.HTML(f"<style>{asset('drill.css')}</style>").add_class("sl-style"),
            self._origin,
            ipywidgets.HBox(self._cards).add_class("sl-goals"),
            row(self._doors, self._night.widget, *self.controls.values()),
            *([self._strip] if drill.strip else []),
            self._status,
            ipywidgets.GridBox([left, self.chart]) if self._has_stage else self.chart,
        ]
        super().__init__(drill.title, rows)
        self.widget.add_class("sl-drill")
        set_class(self.widget, "sl-wide-stage", "nodes" in drill.layers)
        self._draw()
        self._live.start()

    @property
    def run(self) -> Run | None:
        """The latest opening's evidence; None before the first."""
        return self._opening.run if self._opening else None

    @property
    def is_open(self) -> bool:
        """Whether customers are arriving."""
        return self._opening is not None and self._opening.state == "open"

    def text(self) -> str:
        """Return the goals, the news, the stage and the chart as text."""
        opening = self._opening
        lines = [f"{self.title}: {self._origin_text()}"]
        lines += [goal_line(goal, self.reached.get(goal.title)) for goal in self.drill.goals]
        lines.append(opening.run.news if opening else self._news)
        if (picture := self._picture) is not None:
            lines.append(picture.text())
        if measured := opening and opening.measured:
            strip = measured.strip
            if isinstance(self.drill.strip, Steps):
                strip = "".join(f"Next step: {name}" for name in self.drill.strip.names[int(strip) :][:1])
            lines += [str(strip), *(plot.text() for plot in (*measured.plots, measured.beside) if plot)]
            lines.append(measured.tally)
        return "\n".join(filter(None, lines))

    # -- Without a learner ----------------------------------------------------------------------------------

    def play(self) -> Self:
        """Open the shop, make the moves of the drill's solution, and close it again.

        Raises
        ------
        SuperlearnerError
            If a move is not possible, or a goal is not reached. The message has the panel's text.
        """
        try:
            self.open()
            for goal, moves in zip(self.drill.goals, self.drill.solution, strict=True):
                self.make(*moves)
                self._wait_until(partial(self._is_reached, goal.title), f"{goal.title!r} was not reached")
            self.make(1)
        finally:
            self.stop()
        return self

    def open(self) -> None:
        """Open the shop as its button does, and wait until customers arrive."""
        self.stop()
        with self._doors_lock:
            opening = self._new_opening()
        opening.open(self._choose_code)
        self._wait_until(lambda: opening.measured is not None, "The shop did not open")

    def make(self, *moves: Move) -> None:
        """Press buttons as soon as they are available, change choices, and let seconds pass."""
        opening = self._opening
        assert opening is not None, "The shop was never opened."
        for move in moves:
            if isinstance(move, str):
                self._wait_until(partial(self._is_available, move), f"{move!r} could not be pressed")
                self.controls[move].click()
                self._wait_until(lambda: not opening.is_busy, f"{move!r} did not finish")
            elif isinstance(move, tuple):
                label, value = move
                self.controls[label].value = value
            else:
                until = opening.run.now + move
                self._wait_until(partial(self._is_past, until), "Time did not pass", move + _PLAY_TIMEOUT)

    def stop(self) -> None:
        """Close the shop as its button does, and wait until everything is cleaned up."""
        if self._opening is not None:
            self._opening.stop("")

    def whole_plot(self) -> Plot:
        """Return the chart of the latest opening, from its first customer on."""
        assert self._opening is not None, "The shop was never opened."
        return customers_plot(self.drill, self._opening.run, self._opening.marks, whole=True)

    def _is_reached(self, title: str) -> bool:
        return self._opening is not None and title in self._opening.reached

    def _is_available(self, label: str) -> bool:
        self._cluster.sleep(_POLL)  # what is available may not reflect the previous press yet
        return self._opening is not None and label in self._opening.available

    def _is_past(self, time: float) -> bool:
        return self.run is not None and self.run.now >= time

    def _wait_until(self, is_done: Callable[[], bool], problem: str, timeout: float = _PLAY_TIMEOUT) -> None:
        opening = self._opening
        assert opening is not None
        deadline = self._cluster.time() + timeout
        while not is_done():
            if opening.state == "closed" or self._cluster.time() > deadline:
                raise SuperlearnerError(f"{problem}.\n{self.text()}")
            opening.seen()
            self._cluster.sleep(_POLL)

    # -- Clicks ---------------------------------------------------------------------------------------------

    def _control(self, control: Button | Choice) -> Any:
        if isinstance(control, Choice):
            menu = ipywidgets.Dropdown(options=control.options, description=control.label)
            menu.observe(partial(self._on_choice, control), "value")
            return menu
        button = ipywidgets.Button(description=control.label).add_class("sl-once")
        button.on_click(lambda _: self._on_click(control))
        return button

    def _on_doors(self) -> None:
        with self._doors_lock:
            opening = self._opening
            if opening is not None and opening.state != "closed":
                opening.ask_to_stop("")
                self._live.draw()
                return
            opening = self._new_opening()
        in_background(partial(opening.open, self._choose_code))

    def _new_opening(self) -> Opening:
        choices = {
            one.label: self.controls[one.label].value
            for one in self.drill.controls
            if isinstance(one, Choice)
        }
        # New ids, since one that is used again continues its epochs.
        run = Run(
            self._cluster,
            f"{self._prefix}-{secrets.token_hex(2)}",
            choices,
            traced="values" in self.drill.layers,
        )
        self._whose = ""
        self._opening = Opening(self.drill, run, self._changed)
        self._live.draw()
        return self._opening

    def _choose_code(self) -> Any:
        code, self._whose = self._subject.code()
        return code

    def _on_click(self, button: Button) -> None:
        opening = self._opening
        if opening is None or opening.state == "closed":
            self._say(f"Press “{_OPEN}” first.")
        elif opening.state == "open":
            opening.click(button)
        self._live.draw()

    def _on_night_ended(self, outcome: str) -> None:
        if self._opening is not None:
            self._opening.meets_night = False
        self._say(outcome)
        self._live.draw()

    def _on_choice(self, choice: Choice, change: Any) -> None:
        if self._opening is not None:
            self._opening.choose(choice.label, change["new"])

    def _changed(self) -> None:
        """Keep the goals that were reached, and redraw. This runs on the cluster's loop."""
        assert self._opening is not None
        reached = self._opening.reached
        for goal in self.drill.goals:
            is_new = goal.title in reached and goal.title not in self.reached
            if is_new and (problem := self._subject.save(goal)):
                self._say(problem)
        self.reached = self.reached | reached
        self._live.draw()

    def _say(self, text: str) -> None:
        self._news = text
        if self._opening is not None:
            self._opening.run.say(text)

    def _on_error(self, error: BaseException) -> None:
        self._say(explain(error))

    # -- Drawing --------------------------------------------------------------------------------------------

    def _origin_text(self) -> str:
        cluster = f"{origin(self._cluster.real)} cluster"
        return f"{self._whose}, on a {cluster}" if self._whose else cluster

    def _draw(self) -> None:
        opening = self._opening
        is_closed = opening is None or opening.state == "closed"
        self._status.value = f'<div role="status">{escape(opening.run.news if opening else self._news)}</div>'
        self._origin.value = escape(self._origin_text())
        self._doors.description = _OPEN if is_closed else _CLOSE
        set_class(self._doors, "sl-next", is_closed)
        self._night.draw(is_offered=opening is not None and opening.meets_night)
        for label, widget in self.controls.items():
            if isinstance(widget, ipywidgets.Button):  # a disabled one would lose the keyboard focus
                set_class(widget, "sl-unavailable", opening is None or label not in opening.available)
        for goal, card in zip(self.drill.goals, self._cards, strict=True):
            card.value = goal_html(
                goal,
                self.reached.get(goal.title),
                was_reached=goal in self._reached_earlier,
                problem=opening.problems.get(goal.title, "") if opening else "",
            )
        self.chart.wants_heartbeat = not is_closed
        self._draw_stage(None if is_closed else opening)
        self._draw_evidence(opening.measured if opening else None)

    def _draw_stage(self, opening: Opening | None) -> None:
        """Show the cluster only while the shop is open: a closed drill must cost nothing."""
        is_open = self._has_stage and opening is not None and opening.state == "open"
        if self._picture is not None and not (
            is_open and opening and self._picture.prefix == opening.run.prefix
        ):
            self._stage.children = [self._about]
            self._picture.close()
            self._picture = None
        if self._picture is None and is_open and opening:
            self._picture = DrillPicture(self._cluster, opening.run.prefix, self.drill.layers)
            self._stage.children = [self._picture.widget]

    def _draw_evidence(self, measured: Measured | None) -> None:
        steps = self.drill.strip
        if isinstance(steps, Steps):
            self._strip.value = steps_html(steps.names, int(measured.strip) if measured else 0)
        else:
            self._strip.value = escape(str(measured.strip)) if measured else ""
        if measured is None or measured is self._drawn:
            return
        self._drawn = measured
        with self.chart.hold_sync():
            self.chart.show(measured.plots)
            self.chart.note = measured.tally
        if self._beside is not None and measured.beside is not None:
            self._beside.show([measured.beside])
        if self._picture is not None:
            self._picture.set_waits(measured.waits)

    def _stop(self) -> None:
        try:
            self.stop()
        finally:
            self._live.close()
            if self._picture is not None:
                self._picture.close()
            close_widget(self._about)
            close_widget(self._stage)
