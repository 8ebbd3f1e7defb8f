"""The live panel: a protocol's picture on the cluster, with buttons that break it, above its charts."""

import threading
from collections.abc import Callable
from functools import partial
from html import escape
from typing import Any, Protocol, Self

import ipywidgets
from IPython.display import display

from superlearner.teaching.definition.check import Verdict
from superlearner.teaching.housekeeping.pager_night import is_night
from superlearner.teaching.protocols.clip_viewer import ClipViewer
from superlearner.teaching.protocols.goal_bar import GoalBar
from superlearner.teaching.protocols.goals import GoalList
from superlearner.teaching.protocols.hand_run import HandRun
from superlearner.teaching.protocols.live_run import LiveRun
from superlearner.teaching.ui.feedback import Shown, folded_html
from superlearner.teaching.ui.goal_text import all_goals
from superlearner.teaching.ui.night_button import NightButton
from superlearner.testing.network.deployment.watched import MemberFault
from superlearner.views import threads
from superlearner.views.charts.chart import Chart
from superlearner.views.debugger.film import Film
from superlearner.views.debugger.film_widget import FilmWidget
from superlearner.views.display import exportable
from superlearner.views.live.base import close_widget
from superlearner.views.panels.panel import Panel, in_browser, row
from superlearner.views.text.error_text import explain
from superlearner.views.text.status_marks import origin

#: The button that injects each fault, and the one that undoes it.
_LABELS = {"killed": ("Kill", "Restart"), "frozen": ("Freeze", "Thaw"), "cut off": ("Cut off", "Heal")}
#: Mean seconds between two requests of a client that keeps sending: slow enough to follow.
_PAUSE = 1.2
#: Seconds that the live charts show, and between two redraws of the picture.
_WINDOW = 30
_REDRAW = 0.2


class Subject(Protocol):
    """What a panel runs."""

    @property
    def about(self) -> str:
        """The id of its verdicts."""

    @property
    def cluster(self) -> Any:
        """Where it runs."""

    @property
    def goals(self) -> GoalList:
        """The things to try."""

    def offer(self) -> str:
        """Say what *Start* runs."""

    def start(self) -> LiveRun:
        """Start a run."""

    def conclude(self, run: LiveRun | None, verdict: Verdict, title: str) -> Shown:
        """Keep a finished run, and render its verdict."""


class LivePanel(Panel):
    """While no run is in progress, it has neither threads nor sandboxes."""

    def __init__(self, subject: Subject, film: Film | None = None) -> None:
        self._subject = subject
        self._hand: HandRun | None = None
        #: The run that is shown, and its film.
        self._run: LiveRun | None = None
        self._film: Film | None = None
        self._writer: threads.Updater | threads.InlineUpdater | None = None
        self._starting = threading.Lock()
        #: The second up to which the charts are drawn, and the seconds that they show.
        self._charted = -1
        self._window: float = _WINDOW
        #: Whether requests have flowed in this run, so that the charts have something to show.
        self._has_flow = False
        self._problem = ""
        self._output: Any = None

        self._main = _button("Start", self._press_main).add_class("sl-once")
        self._main.button_style = "primary"
        self._night = NightButton(subject.cluster, self._on_night_ended)
        self._requests = row().add_class("sl-controls")
        self._sending = ipywidgets.Checkbox(description="Keep sending", indent=False)
        self._sending.observe(lambda change: self._do(partial(_keep_sending, wanted=change.new)), "value")
        self._watch = ClipViewer(self._on_watch, lambda: self._picture.action)
        self._status = ipywidgets.HTML()
        self._verdict = ipywidgets.HTML()
        self._faults: dict[tuple[str, MemberFault], Any] = {}
        self._members = ipywidgets.VBox().add_class("sl-members").add_class("sl-once")
        self._picture = FilmWidget()
        self._picture.on_msg(lambda *_: self._hand and self._hand.seen())
        self._scene = ipywidgets.Box([self._members, self._picture]).add_class("sl-scene")
        self.chart = Chart(height=135)
        self._goal = GoalBar(subject.goals)
        controls = row(self._main, self._night.widget, *self._watch.controls, self._sending, self._status)
        rows = [
            self._goal.widget,
            controls,
            self._requests,
            self._verdict,
            self._scene,
            self.chart,
            self._watch.widget,
        ]
        super().__init__(f"Break it yourself, on the {origin(subject.cluster.real)} cluster", rows)
        self.widget.add_class("sl-live")
        _set_visible(self.widget.children[0], False)  # the status has the title, which saves a line
        self.rest(film)

    # -- Its two states

    def follow(self, run: LiveRun | None, seconds: float = _WINDOW) -> None:
        """Show a run as it happens; None while its members start."""
        self._window = seconds
        self._run = run
        if self._writer is None:
            self._charted = -1
            self._problem = ""
            self._verdict.value = ""
            self._sending.value = False
            self._has_flow = False
            self._watch.wanted = None
            self._draw()
            if in_browser():
                self._writer = threads.InlineUpdater(self._draw, self._on_error)
            else:
                self._writer = threads.Updater(self._draw, self._on_error, every=_REDRAW)
            self._writer.start()

    def rest(self, film: Film | None, verdict: str = "") -> None:
        """Show the replay of a run, with the HTML of its verdict, and offer to start another."""
        if self._writer is not None:
            self._writer.close()  # first, so that this thread is the only one that writes to widgets
        self._film = film
        if not self.closed:
            self._draw_at_rest(verdict)
            if self._output is not None:  # for the saved notebook
                self._output.update(self._bundle(), raw=True)
        self._hand = None
        self._writer = None

    # -- Buttons

    def _press_main(self) -> None:
        with self._starting:
            hand = self._hand
            if self._writer is None:
                self._hand = HandRun(self._subject.about, self._begin, self._redraw, self._on_end)
                self.follow(None)
                self._hand.start()
            elif hand is not None and hand.run is not None:
                hand.is_finishing = True
                self._redraw()

    def _begin(self) -> LiveRun:
        self._night.draw(is_offered=is_night(self._subject.cluster))
        self._run = self._subject.start()
        return self._run

    def _on_night_ended(self, outcome: str) -> None:
        self._night.draw(is_offered=False)
        self._verdict.value = escape(outcome)

    def _on_end(self, run: LiveRun | None, verdict: Verdict) -> None:
        shown = self._subject.conclude(run, verdict, "Your run")
        evidence = shown.details and folded_html("Evidence", shown.details)
        self.rest(run.film if run else None, shown.lead + evidence)

    def _do(self, action: Callable[[LiveRun], None]) -> None:
        if (hand := self._hand) is not None and hand.run is not None and not hand.is_finishing:
            hand.do(action)

    def _press_fault(self, name: str, fault: MemberFault) -> None:
        """Do what the button says, so that a double click does not undo it."""
        if (button := self._faults.get((name, fault))) is not None and button.description in _LABELS[fault]:
            active = button.description == _LABELS[fault][0]
            self._do(lambda run: run.set_fault(name, fault, active=active))

    def _on_watch(self) -> None:
        if self._writer is None:
            self._draw_parts(is_live=False)
        else:
            self._redraw()

    # -- Drawing

    def _redraw(self) -> None:
        if (writer := self._writer) is not None:
            writer.draw()

    def _on_error(self, error: BaseException) -> None:
        self._problem = explain(error)

    def _draw(self) -> None:
        run = self._run
        hand = self._hand
        self._has_flow |= run is not None and run.pause is not None
        self._draw_parts(is_live=True)
        if run is None:
            self._main.description = "Starting…"
            self._say(self.title, "Starting the members and their clients…")
            return

        if hand is None:
            advice = "A script injects the faults. Then it is your turn."
        else:
            self._draw_buttons(run, is_finishing=hand.is_finishing)
            advice = (
                "Undoing the faults, and waiting for the members to recover…" if hand.is_finishing else ""
            )
        self._say(run.film.title, self._problem or advice)
        self._picture.follow(run.film)
        now = run.live.time
        if self._shows_charts and int(now) != self._charted:
            self._charted = int(now)
            start = max(0, now - self._window) if hand else 0
            self.chart.show(run.plots(start, now, max(now, self._window)))

    @property
    def _shows_charts(self) -> bool:
        return self._has_flow and bool(self._run and self._run.network.clients)

    def _draw_parts(self, *, is_live: bool) -> None:
        run = self._run
        is_driven = is_live and run is not None and self._hand is not None
        self._goal.draw(run if is_driven else None, visible=not is_live or self._hand is not None)
        _set_visible(self._main, not is_live or self._hand is not None)
        if is_live:
            self._watch.draw(run.film if run and is_driven else None)
        else:
            self._watch.draw(self._film)
        (self.widget.add_class if self._watch.is_open else self.widget.remove_class)("sl-watching")
        _set_visible(self._sending, is_driven and bool(run and run.senders))
        _set_visible(self._verdict, bool(self._verdict.value))
        _set_visible(self._scene, (run if is_live else self._film) is not None)
        _set_visible(self.chart, self._shows_charts and not self._watch.is_open)
        (self._scene.add_class if is_driven else self._scene.remove_class)("sl-driven")
        self._picture.wants_heartbeat = is_driven
        if is_driven:
            self._picture.send_pulse()

    def _draw_buttons(self, run: LiveRun, *, is_finishing: bool) -> None:
        if not self._faults:
            self._create_buttons(run)
        self._main.description = "Judging…" if is_finishing else "Finish and judge"
        for button in (*self._requests.children, self._sending):
            button.disabled = is_finishing
        for (name, fault), button in self._faults.items():
            faults = run.live.faults_of(name)
            label = _LABELS[fault][fault in faults]
            with button.hold_sync():
                button.description = "…" if run.changing[name, fault] else label
                button.tooltip = f"{label} {name}"
                button.button_style = "primary" if fault in faults else ""
                button.disabled = is_finishing or (fault == "frozen" and "killed" in faults)

    def _create_buttons(self, run: LiveRun) -> None:
        names = run.network.classes
        self._faults = {
            (name, fault): _button(_LABELS[fault][0], partial(self._press_fault, name, fault))
            for name in names
            for fault in run.faults
        }
        self._members.children = [row(*(self._faults[name, fault] for fault in run.faults)) for name in names]
        self._requests.children = [
            _button(label, partial(self._do, partial(LiveRun.press, label=label))) for label in run.buttons
        ]

    def _draw_at_rest(self, verdict: str) -> None:
        film = self._film
        self._faults = {}
        _replace_children(self._members, [])
        _replace_children(self._requests, [])
        self._main.description = "Start"
        self._verdict.value = verdict
        self._say(film.title if film else self.title, self._subject.offer())
        if film is not None:
            self._picture.replay(film)
            if self._run is not None and self._shows_charts:
                end = film.scenes[-1]["at"]
                self.chart.show(self._run.plots(0, end, end))
        self._draw_parts(is_live=False)

    def _say(self, title: str, text: str) -> None:
        self._status.value = f'<div role="status"><b>{escape(title)}.</b> {escape(text)}</div>'

    # -- As a panel

    def text(self) -> str:
        """Return the latest run as text."""
        film = self._run.film if self._run else self._film
        if film is None:
            return f"{self.title} (interactive panel: run this cell to use it)"
        return film.text()

    def show(self) -> Self:
        """Display the panel, in an output that gets the replay of each run."""
        self._output = display(self._bundle(), raw=True, display_id=True)
        self._shown = True
        return self

    def _bundle(self) -> dict[str, Any]:
        widget = {} if self.closed else exportable(self.widget._repr_mimebundle_())
        goals = all_goals(self._subject.goals.goals)
        html = (self._film.html() if self._film else "") + goals.html
        saved = {"text/html": html} if html else {}
        return widget | {"text/plain": f"{self.text()}\n{goals.text}".rstrip()} | saved

    def _stop(self) -> None:
        if (hand := self._hand) is not None:
            hand.stop("Its panel was closed.")
        if (writer := self._writer) is not None:
            writer.close()


def _keep_sending(run: LiveRun, *, wanted: bool) -> None:
    run.pause = _PAUSE if wanted else None
    run.on_loop(run.camera.act, "Requests keep coming." if wanted else "No more requests are coming.")


def _button(label: str, action: Callable[[], None]) -> Any:
    button = ipywidgets.Button(description=label)
    button.on_click(lambda _: action())
    return button


def _set_visible(widget: Any, wanted: bool) -> None:
    widget.layout.display = "" if wanted else "none"  # Pyodide's comms would drop None


def _replace_children(box: Any, children: list[Any]) -> None:
    old = box.children
    box.children = children
    for child in old:
        close_widget(child)
