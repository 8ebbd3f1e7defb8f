"""The pager's screen: the page beside the chart of the customers, with the dashboard and the handbook as tabs."""

import random
import threading
from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import partial
from html import escape
from typing import Any

import ipywidgets

from superlearner._util.assets import asset
from superlearner.errors import InvalidSpec, SuperlearnerError
from superlearner.teaching.content.pager import words
from superlearner.teaching.content.pager.causes import CAUSES
from superlearner.teaching.content.pager.customers import LANES
from superlearner.teaching.content.pager.manual import handbook
from superlearner.teaching.content.pager.night import Night, culprits
from superlearner.teaching.content.pager.plan import SANDBOXES, next_seed, plan_of, seeds_with
from superlearner.teaching.drill import Button, Drill, Lane, Run
from superlearner.teaching.drill.chart import customers_plot
from superlearner.teaching.drill.opening import Measured, Opening
from superlearner.teaching.housekeeping.required_nodes import NODES
from superlearner.teaching.learner.progress import Entry
from superlearner.teaching.questions import Questions, context_of
from superlearner.teaching.questions.sandboxes import leftovers_notice
from superlearner.teaching.ui.feedback import show
from superlearner.teaching.ui.goal_text import as_html, as_text
from superlearner.views.charts.chart import Chart
from superlearner.views.charts.plot import Plot
from superlearner.views.live.base import close_widget
from superlearner.views.live.board import refuse_async
from superlearner.views.panels.panel import Panel, row, set_class
from superlearner.views.stage.lesson_look import LESSON_LAYERS
from superlearner.views.stage.payloads import LAYERS
from superlearner.views.text.error_text import explain
from superlearner.views.text.status_marks import origin
from superlearner.views.threads import in_background, live
from superlearner.views.widgets import Dashboard

HEALTHY, GUIDED, NEXT = "Healthy shop", "Guided night", "Next night"
LET_IN, HINT, END = "Let customers in", "Hint", "End the night"
#: Seconds after which a night ends: out of view, and in any case.
UNWATCHED = 20 * 60.0
LONGEST = 90 * 60.0
_UNKNOWN = "I do not know"
_IDLE = (
    f"**{HEALTHY}** opens the shop without a fault. **{GUIDED}** leads you through an easy incident.",
    f"**{NEXT}** hides one of {len(CAUSES)} causes. If your teacher has set a seed, enter it first.",
)
#: Only its lanes matter, for the chart.
_CUSTOMERS = Drill("", open=bool, lanes=[Lane(label) for label in LANES], controls=(), chart="lane")


class Pager(Panel):
    """Nights on call, on the cluster of a lesson's `q`. With a `seed`, *Next night* first plays that one.

    >>> pager = Pager(q)                          # doctest: +SKIP
    >>> pager.sandbox("jazz").roll_back()         # doctest: +SKIP
    """

    def __init__(self, q: Questions, seed: int | None = None) -> None:
        self._context = context_of(q)
        self._cluster = self._context.connect()
        refuse_async(self._cluster, "The pager")
        if notice := leftovers_notice(self._context):  # they would clutter the dashboard
            show(notice)
        #: The latest night, and what runs it.
        self.night: Night | None = None
        self._opening: Opening | None = None
        self._moves: dict[str, Button] = {}
        self._news = ""
        self._wants_to_end = False
        self._lock = threading.Lock()
        #: What the writer has drawn last.
        self._dashboard: Dashboard | None = None
        self._drawn: Measured | None = None
        self._live = live(self._draw, lambda error: self._say(explain(error)))

        actions: dict[str, Callable[[], None]] = {
            label: partial(self._on_start, label) for label in (HEALTHY, GUIDED, NEXT)
        }
        actions |= {LET_IN: self._on_let_in, HINT: self._on_hint, END: self._on_end}
        #: The buttons by label, and the fields.
        self.buttons = {label: self._button(label, action) for label, action in actions.items()}
        self.seed = ipywidgets.Text("" if seed is None else str(seed), description="Seed", placeholder="any")
        names = sorted(cause.name for cause in CAUSES.values())
        self.cause = ipywidgets.Dropdown(options=[_UNKNOWN, *names], description="Cause")
        self.culprit = ipywidgets.Dropdown(options=[_UNKNOWN, *culprits(NODES)], description="Culprit")
        self._starting = row(*(self.buttons[label] for label in (HEALTHY, GUIDED, NEXT)), self.seed)
        self._playing = row(
            self.buttons[LET_IN], self.buttons[HINT], self.cause, self.culprit, self.buttons[END]
        )
        self._origin = ipywidgets.HTML().add_class("sl-origin")
        self._status = ipywidgets.HTML().add_class("sl-news")
        # JupyterLab resolves a link to a notebook in an output, but not in an HTML widget.
        self._story, self._timeline = ipywidgets.Output(), ipywidgets.Output()
        self.chart = Chart([Plot("Each scored customer will be a dot")], height=250)
        self.chart.on_msg(self._on_seen)
        self._board = ipywidgets.VBox()
        self._no_board = ipywidgets.HTML("The dashboard opens with the shop.")
        night = ipywidgets.VBox([ipywidgets.GridBox([self._story, self.chart]), self._timeline])
        self._tabs = ipywidgets.Tab(
            [night, self._board, ipywidgets.HTML(handbook().html)],
            titles=("The night", "Dashboard", "Handbook"),
        )
        self._tabs.observe(self._on_seen, "selected_index")
        style = ipywidgets.HTML(f"<style>{asset('drill.css')}</style>").add_class("sl-style")
        super().__init__(
            "The pager", [style, self._origin, self._starting, self._playing, self._status, self._tabs]
        )
        self.widget.add_class("sl-drill").add_class("sl-pager")
        self._draw()
        self._live.start()

    def sandbox(self, name: str) -> Any:
        """Return the handle of one of tonight's sandboxes, such as ``"jazz"``."""
        if name not in SANDBOXES:
            raise InvalidSpec(f"The shop has no {name!r}; it has {', '.join(SANDBOXES)}.")
        if not self.is_running:
            raise SuperlearnerError(f"The shop is closed. Press “{NEXT}” in the pager's panel first.")
        assert self._opening is not None
        return self._cluster.sandbox(self._opening.run.id(name))

    @property
    def is_running(self) -> bool:
        """Whether a night has begun, and is not yet cleaned up."""
        return self._opening is not None and self._opening.state != "closed"

    @property
    def is_busy(self) -> bool:
        """Whether a night is being prepared, or a wave is coming in."""
        opening, night = self._opening, self.night
        return (
            opening is not None
            and night is not None
            and self.is_running
            and (not night.page or opening.is_busy)
        )

    def text(self) -> str:
        """Return what the first tab shows, as text."""
        rows = [f"{words.minutes(at)}  {truth or own}" for at, truth, own in self._rows()]
        lines = [f"{self.title}: {self._origin_text()}", self._news_text(), *self._paragraphs(), *rows]
        return "\n".join(as_text(line) for line in lines if line)

    # -- Clicks, on any kernel thread

    def _button(self, label: str, action: Callable[[], None]) -> Any:
        def clicked(_: Any) -> None:
            self._on_seen()
            action()
            self._live.draw()

        button = ipywidgets.Button(description=label).add_class("sl-once")
        button.on_click(clicked)
        return button

    def _on_start(self, label: str) -> None:
        typed = self.seed.value.strip() if label == NEXT else ""
        if typed and not (typed.isdecimal() and len(typed) <= 9):
            self._say("A seed is a whole number of up to nine digits. Correct it, or leave it empty.")
            return
        if label == NEXT:
            seed = int(typed) if typed else next_seed(self._results(), random.Random())
        else:
            seed = next(seeds_with("expired_key")) if label == GUIDED else 0
        with self._lock:
            if self.is_running:
                return
            night = Night(plan_of(seed, NODES, is_healthy=label == HEALTHY))
            night.hints_read = 99 if label == GUIDED else 0
            self._wants_to_end = False
            self._news = ""
            opening = self._new_opening(night)
            self.night, self._opening = night, opening
        self.cause.value = self.culprit.value = _UNKNOWN
        if label == NEXT:
            self.seed.value = ""
        self._tabs.selected_index = 0
        in_background(partial(opening.open, lambda: None))

    def _new_opening(self, night: Night) -> Opening:
        def chart(run: Run) -> list[Plot]:
            return [customers_plot(_CUSTOMERS, run, night.marks, whole=True)]

        def shorten_ids(run: Run) -> None:
            LESSON_LAYERS[run.prefix] = LAYERS
            run.on_close(partial(LESSON_LAYERS.pop, run.prefix, None))

        self._moves = {
            LET_IN: Button(LET_IN, night.let_in, when=lambda _: night.can_move),
            END: Button(END, partial(self._hand_in, night)),
        }
        controls = list(self._moves.values())
        drill = replace(_CUSTOMERS, open=shorten_ids, controls=controls, background=night.last, chart=chart)
        run = Run(self._cluster, f"night{night.plan.seed}", {}, traced=False)
        return Opening(drill, run, self._live.draw, unwatched=UNWATCHED, longest=LONGEST)

    def _click(self, label: str) -> None:
        assert self._opening is not None
        self._opening.click(self._moves[label])

    def _on_let_in(self) -> None:
        self._wants_to_end = False
        if self.night is not None and self.night.page and self.is_running:
            if self.night.can_move:
                self._click(LET_IN)
            else:
                self._say(f"You have no move left. Choose your diagnosis, and press “{END}”.")

    def _on_hint(self) -> None:
        if (night := self.night) is not None and night.page:
            if night.hints_read >= len(night.hints):
                self._say("There is no further hint.")
            night.hints_read += 1
            self._tabs.selected_index = 0

    def _on_end(self) -> None:
        opening, night = self._opening, self.night
        if opening is None or night is None or not self.is_running:
            return
        if night.plan.cause is None or not night.page:
            opening.ask_to_stop("")
            return
        doubt = (
            "You have not let customers in, so nothing shows that they are served." if not night.waves else ""
        )
        if _UNKNOWN in {self.cause.value, self.culprit.value}:
            doubt = "You have not chosen a cause and a culprit."
        if doubt and not self._wants_to_end:
            self._wants_to_end = True
            self._say(f"{doubt} Press “{END}” again to end it anyway.")
        else:
            self._click(END)

    def _on_seen(self, *_: Any) -> None:
        if self._opening is not None:
            self._opening.seen()

    async def _hand_in(self, night: Night, run: Run) -> None:
        named = {cause.name: id for id, cause in CAUSES.items()}
        night.judge(run, named.get(self.cause.value), self.culprit.value)
        assert night.score is not None
        assert self._opening is not None
        entry = Entry(
            "passed" if night.score.is_solved else "wrong",
            tries=1,
            hints=min(night.hints_read, len(night.hints)),
            best_steps=night.score.cost,
        )
        key = f"night {night.plan.seed}: {night.plan.cause}"
        is_replay = key in self._context.entries()  # its postmortem has given the cause away
        problem = "" if is_replay else self._context.save(self._context.progress.note, key, entry)
        self._opening.ask_to_stop(problem)

    def _results(self) -> dict[str, list[bool]]:
        """Return, by cause, whether each saved night was solved."""
        results = defaultdict(list)
        for key, entry in self._context.entries().items():
            results[key.rpartition(": ")[2]].append(entry.outcome == "passed")
        return {cause: nights for cause, nights in results.items() if cause in CAUSES}

    def _say(self, text: str) -> None:
        self._news = text
        if self._opening is not None:
            self._opening.run.say(text)

    # -- Drawing, on the writer thread

    def _origin_text(self) -> str:
        cluster = f"{origin(self._cluster.real)} cluster"
        night = self.night
        return f"Night {night.plan.seed}, on a {cluster}" if night and night.plan.cause else cluster

    def _news_text(self) -> str:
        return self._opening.run.news if self._opening else self._news

    def _paragraphs(self) -> Iterable[str]:
        night, opening = self.night, self._opening
        if night is not None and night.score is not None:
            return words.verdict(night, night.score)
        if night is None or opening is None or not self.is_running:
            results = self._results()
            solved = sum(map(any, results.values()))
            return [*_IDLE, *([f"You have solved {solved} of the {len(CAUSES)} causes."] if results else [])]
        return words.during(night, opening.run.prefix) if night.page else []

    def _rows(self) -> list[tuple[float, str, str]]:
        night, opening = self.night, self._opening
        return words.timeline(night, opening.run.prefix) if night and night.score and opening else []

    def _draw(self) -> None:
        night, opening = self.night, self._opening
        is_running = self.is_running
        self._origin.value = escape(self._origin_text())
        self._status.value = f'<div role="status">{escape(self._news_text())}</div>'
        self._starting.layout.display = "none" if is_running else ""
        self._playing.layout.display = "" if is_running else "none"  # None does not arrive from Pyodide
        set_class(self.buttons[NEXT], "sl-next", True)
        set_class(self.buttons[LET_IN], "sl-unavailable", opening is None or LET_IN not in opening.available)
        set_class(
            self.buttons[HINT],
            "sl-unavailable",
            not (night and night.page and night.hints[night.hints_read :]),
        )

        story = "".join(f"<p>{as_html(text)}</p>" for text in self._paragraphs())
        if night is not None and night.score is not None:
            address, title = CAUSES[str(night.plan.cause)].reading
            story += f'<p><b>Read on.</b> <a href="{address}">{escape(title)}</a></p>'
        self._story.outputs = _outputs(story)
        self._timeline.outputs = _outputs(_timeline_html(self._rows()))
        self.chart.wants_heartbeat = is_running
        if opening is not None and opening.measured is not None and opening.measured is not self._drawn:
            self._drawn = opening.measured
            self.chart.show(opening.measured.plots)
        # Only after the page: watching a night's preparation would give its cause away.
        self._draw_dashboard(
            wanted=opening is not None and opening.state == "open" and bool(night and night.page)
        )

    def _draw_dashboard(self, *, wanted: bool) -> None:
        if wanted and self._dashboard is None:
            self._dashboard = Dashboard(self._cluster)
            self._dashboard.stage.on_msg(self._on_seen)
            _ = self._dashboard.charts
            self._board.children = [self._dashboard.widget]
        elif not wanted:
            self._board.children = [self._no_board]
            if self._dashboard is not None:
                self._dashboard.close()
                self._dashboard = None

    def _stop(self) -> None:
        try:
            if self._opening is not None:
                self._opening.stop("")
        finally:
            self._live.close()
            self._draw_dashboard(wanted=False)
            close_widget(self._no_board)


def _outputs(html: str) -> tuple[dict[str, Any], ...]:
    return ({"output_type": "display_data", "data": {"text/html": html}, "metadata": {}},) if html else ()


def _timeline_html(rows: list[tuple[float, str, str]]) -> str:
    if not rows:
        return ""
    head = "".join(
        f"<th scope='col'>{title}</th>" for title in ("Time", "What really happened", "What you did")
    )
    body = "".join(
        f"<tr><td>{words.minutes(at)}</td><td>{as_html(truth)}</td><td>{as_html(own)}</td></tr>"
        for at, truth, own in rows
    )
    return f"<table><tr>{head}</tr>{body}</table>"
