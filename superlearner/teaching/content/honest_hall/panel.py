"""The tour's screen: buttons, a caption, the stage, the seat map, the waiting times and the results."""

from contextlib import suppress
from html import escape
from typing import Any

import ipywidgets

from superlearner._util.assets import asset
from superlearner.errors import SuperlearnerError
from superlearner.teaching.content.honest_hall import words
from superlearner.teaching.content.honest_hall.box_office import RATE, BoxOffice, Button
from superlearner.teaching.content.honest_hall.show import SEATS, Fault
from superlearner.teaching.housekeeping.pager_night import is_night
from superlearner.teaching.housekeeping.required_nodes import restore_nodes
from superlearner.teaching.learner.this_notebook import own_sandbox
from superlearner.teaching.ui.night_button import NightButton
from superlearner.views.charts.chart import Chart
from superlearner.views.charts.hall_plots import SeatPlot, WaitPlot
from superlearner.views.live.board import refuse_async
from superlearner.views.panels.panel import Panel, row, set_class
from superlearner.views.text.error_text import explain
from superlearner.views.text.numbers import table
from superlearner.views.text.status_marks import origin
from superlearner.views.threads import live
from superlearner.views.widgets.picture import LivePicture

_FAULTS: dict[Fault, str] = {
    "process": "Kill the process",
    "node": "Kill its node",
    "network": "Cut off its node",
}
#: Seconds after which a customer counts as waiting. Otherwise the count would flicker with every sale.
_NOTICEABLE = 0.1


class HonestHall(Panel):
    """A hall that sells seats on `cluster`, with buttons that break it and choose how often it saves.

    It heals its own faults, and removes its sandbox while no browser shows it.

    >>> HonestHall(superlearner.connect())      # doctest: +SKIP
    """

    def __init__(self, cluster: Any) -> None:
        refuse_async(cluster, "The tour")
        self._cluster = cluster
        self._id = own_sandbox("tour")
        self._live = live(self._draw, self._on_error)
        self._office = BoxOffice(cluster.awaited(), self._id, self._live.draw)
        self._picture = LivePicture(cluster, layers=["checkpoints", "registry", "callers"])
        #: The number of the hall that the picture follows.
        self._pictured = 0

        self._doors = self._button("doors", "").add_class("sl-doors")
        self._night = NightButton(cluster, self._on_night_ended)
        self._faults = [self._button(fault, label) for fault, label in _FAULTS.items()]
        self._savings = {saving: self._button(saving, saving) for saving in words.ROWS}
        self._caption = ipywidgets.HTML().add_class("sl-caption")
        # JupyterLab resolves a link to a notebook in an output, but not in an HTML widget.
        self._link = ipywidgets.Output().add_class("sl-reading")
        self._reading: words.Reading | None = None
        self._results = ipywidgets.HTML().add_class("sl-results")
        self.chart = Chart(height=288).add_class("sl-seat-map")
        self._waits = Chart(height=154).add_class("sl-waits")
        for chart in (self.chart, self._waits):
            chart.wants_heartbeat = True
            chart.on_msg(lambda *_: self._office.watched())
        stage = ipywidgets.VBox([self._picture.widget]).add_class("sl-cluster")
        controls = row(
            row(self._doors, self._night.widget, *self._faults),
            row(ipywidgets.Label("The hall saves"), *self._savings.values()),
        )
        parts = [self._caption, self._link, stage, self.chart, self._results, self._waits]
        rows = [
            ipywidgets.HTML(f"<style>{asset('tour.css')}</style>"),
            controls.add_class("sl-controls"),
            ipywidgets.GridBox(parts),
        ]
        # This closes an older tour, which must heal its fault and give up the sandbox's id first.
        super().__init__(f"Keep the hall honest ({origin(cluster.real)} cluster)", rows)
        self.widget.add_class("sl-tour")
        try:
            if not is_night(cluster):
                restore_nodes(cluster)
            cluster.run(self._office.start())
        except BaseException:
            self.close()
            raise
        self._draw()
        self._live.start()

    def text(self) -> str:
        """Return the caption, the stage, the seats, the waiting times and the results as text."""
        caption = words.caption(self._office)
        results = self._office.results
        rows = [
            (label, *(words.result(results.get((saving, fault))) for fault in words.COLUMNS))
            for saving, label in words.ROWS.items()
        ]
        lines = [
            self.title,
            f"{caption.headline} {caption.sentence}",
            self._picture.text(),
            *(plot.text() for plot in self._plots()),
            table(("Results", *words.COLUMNS.values()), rows),
            self._footnote(),
        ]
        return "\n".join(filter(None, lines))

    def _button(self, name: Button, label: str) -> Any:
        button = ipywidgets.Button(description=label).add_class("sl-once")
        button.on_click(lambda _: self._office.press(name))
        return button

    def _plots(self) -> tuple[SeatPlot, WaitPlot]:
        show = self._office.show
        now = self._cluster.time()
        waits = [customer.waited(now) for customer in show.customers]
        return SeatPlot.of(show.seats, SEATS), WaitPlot.of(waits)

    def _draw(self) -> None:
        office = self._office
        show = office.show
        self._doors.description = words.doors_label(office)
        set_class(self._doors, "sl-next", not office.is_selling)
        self._night.draw(is_offered=office.meets_night)
        for button in self._faults:  # a disabled button would lose the keyboard focus
            set_class(button, "sl-unavailable", office.is_recovering)
        for saving, button in self._savings.items():
            button.description = f"{'●' if saving == show.saving else '○'} {saving}"
            set_class(button, "sl-chosen", saving == show.saving)
        self._draw_caption(words.caption(office))
        self._results.value = self._results_html()
        seats, waits = self._plots()
        with self.chart.hold_sync():
            self.chart.show([seats])
            self.chart.note = show.seats.summary()
        self._waits.show([waits])
        if self._pictured != office.halls:
            self._pictured = office.halls
            self._picture.show(self._id, label="shop")
        self._draw_callers()

    def _draw_callers(self) -> None:
        now = self._cluster.time()
        waits = [one.waited(now) for one in self._office.show.customers if one.reply is None]
        noticeable = [wait for wait in waits if wait > _NOTICEABLE]
        self._picture.set_callers(
            waiting=len(noticeable),
            waited=max(noticeable, default=None),
            rate=RATE if self._office.is_selling else 0,
            noun="customer",
        )

    def _draw_caption(self, caption: words.Caption) -> None:
        self._caption.value = (
            f'<div role="status"><strong>{escape(caption.headline)}</strong> '
            f"<p>{escape(caption.sentence)}</p></div>"
        )
        if caption.reading != self._reading:
            self._reading = caption.reading
            self._link.outputs = () if caption.reading is None else (_link_output(caption.reading),)

    def _results_html(self) -> str:
        headings = [f"Results, {origin(self._cluster.real)} cluster", *words.COLUMNS.values()]
        rows = ["".join(f'<th scope="col">{heading}</th>' for heading in headings)]
        for saving, label in words.ROWS.items():
            cells = f'<th scope="row">{label}</th>'
            for fault in words.COLUMNS:
                show = self._office.results.get((saving, fault))
                kind = "untried" if show is None else "oversold" if show.seats.oversold else "honest"
                current = str(show is self._office.show).lower()
                cells += f'<td class="sl-{kind}" aria-current="{current}">{words.result(show)}</td>'
            rows.append(cells)
        body = "".join(f"<tr>{cells}</tr>" for cells in rows)
        return f"<table>{body}</table><p>{self._footnote()}</p>"

    def _footnote(self) -> str:
        is_needed = any(words.result(show).endswith("*") for show in self._office.results.values())
        return words.SHARED_DISK if is_needed else ""

    def _on_night_ended(self, _outcome: str) -> None:
        self._office.meets_night = False  # it looks again, and reopens the hall
        self._office.watched()

    def _on_error(self, error: BaseException) -> None:
        self._office.problem = explain(error)

    def _replaces(self, older: Panel) -> bool:
        return isinstance(older, HonestHall) or super()._replaces(older)

    def _stop(self) -> None:
        self._live.close()
        self._picture.close()
        if self._office.running:
            with suppress(SuperlearnerError):  # the cluster has stopped
                self._cluster.run(self._office.stop())


def _link_output(reading: words.Reading) -> dict[str, Any]:
    link = f'<a href="{reading.notebook}">{reading.title}</a>'
    return {"output_type": "display_data", "data": {"text/html": link}, "metadata": {}}
