"""`control_panel`: sliders for load, link delay and loss on a running cluster, with charts of their effect."""

import threading
from collections.abc import Iterator
from contextlib import suppress
from html import escape
from itertools import groupby
from typing import Any

import ipywidgets

from superlearner.cluster.client.actors.proxy_handles import handle_of
from superlearner.cluster.client.manager import Sandbox
from superlearner.errors import ClusterClosed, InvalidSpec
from superlearner.views.charts.chart import Chart
from superlearner.views.charts.plot import PALETTE, Band, Plot, Series
from superlearner.views.live.audience import Audience
from superlearner.views.live.board import refuse_async
from superlearner.views.panels.load import LoadGenerator, Sample
from superlearner.views.panels.panel import Panel, row
from superlearner.views.text.error_text import explain
from superlearner.views.text.status_marks import origin
from superlearner.views.threads import live


def control_panel(sandbox: Sandbox, process: str, request: Any) -> ControlPanel:
    """Display sliders that load a process with calls and degrade the link to it, with live charts of the effect.

    The load is ``sandbox.call(process, request)``, repeated without retries. Delay and loss apply in both directions
    between all clients and the sandbox's node. Closing the panel stops the load and reverts its faults.

    Raises
    ------
    InvalidSpec, NoSandbox, NoProcess
        There is no such process; no panel was opened.
    """
    return ControlPanel(sandbox, process, request).show()


class ControlPanel(Panel):
    """The panel that `control_panel` returns; `load`, `delay` and `loss` are its sliders."""

    def __init__(self, sandbox: Sandbox, process: str, request: Any) -> None:
        sandbox = handle_of(sandbox)
        if not isinstance(sandbox, Sandbox):
            raise InvalidSpec(f"{sandbox!r} is not a sandbox; no panel was opened. Pass cluster.sandbox(id).")
        self._cluster = cluster = sandbox.cluster
        refuse_async(cluster, "The control panel")
        sandbox.process(process)
        #: Identifies the connection and the sandbox, which has one control panel at a time.
        self.target = cluster.live_snapshot, sandbox.id
        self._lock = threading.RLock()
        self._audience = Audience()
        self._live = live(self._draw, self._on_error)
        self._generator = LoadGenerator(cluster.awaited(), sandbox.id, process, request, self._live.draw)
        self.load = self._slider("load (calls/s)", 200, 5)
        self.delay = self._slider("link delay (ms)", 500, 10)
        self.loss = self._slider("loss (%)", 50, 1)
        #: The slider values that the generator has been given.
        self._applied = dict.fromkeys((self.load, self.delay, self.loss), 0)
        reset = ipywidgets.Button(description="Reset")
        reset.on_click(lambda _: self.reset())
        self._status = ipywidgets.HTML()
        self.chart = Chart(_plots([]))
        title = f"Calls to {sandbox.id}/{process} ({origin(cluster.real)} cluster)"
        super().__init__(title, [row(self.load, self.delay, self.loss, reset), self.chart, self._status])
        cluster.run(self._generator.start())
        self._draw()
        self._live.start()

    @property
    def samples(self) -> list[Sample]:
        """The measurements of the last minute, one for each second."""
        return list(self._generator.samples)

    def reset(self) -> None:
        """Set all sliders to zero."""
        self.load.value = self.delay.value = self.loss.value = 0

    def text(self) -> str:
        """Return the title, the charts and the status line as text."""
        return "\n".join([self.title, *(plot.text() for plot in _plots(self.samples)), self._summary()])

    def _slider(self, label: str, maximum: int, step: int) -> Any:
        slider = ipywidgets.IntSlider(description=label, max=maximum, step=step, continuous_update=False)
        slider.style.description_width = "initial"
        slider.observe(self._on_change, "value")
        return slider

    def _on_change(self, change: Any) -> None:
        with self._lock:
            self._applied[change.owner] = change.new
            if change.owner is self.load:
                self._generator.rate = change.new
            elif change.owner is self.delay:
                self._generator.wanted["delay"] = change.new / 1000
            else:
                self._generator.wanted["drop"] = change.new / 100
        self._live.draw()

    def _on_error(self, error: BaseException) -> None:
        self._generator.problem = explain(error)

    def _summary(self) -> str:
        if self._generator.problem:
            return self._generator.problem
        if not self._generator.running:
            return "Stopped: the panel or its cluster has been closed."
        if not self._generator.rate:
            return "No load. Raise the load, then add delay or loss."
        last = next(reversed(self.samples), None)
        if last is None or not (last.latencies or last.failures):
            return "Waiting for replies…"
        return (
            f"In the last second: {len(last.latencies)} replied, {last.failures} failed. {last.error}".strip()
        )

    def _draw(self) -> None:
        self._audience.update([self.chart, self._status])
        generator = self._generator
        with self._lock:
            actual = generator.rate, generator.wanted["delay"], generator.wanted["drop"]
            for (slider, applied), value in zip(self._applied.items(), actual, strict=True):
                if applied and not value:  # healed from elsewhere, or refused
                    slider.value = 0
        samples = self.samples
        if any(sample.latencies or sample.failures for sample in samples[-2:]):  # otherwise it stands still
            self.chart.show(_plots(samples))
        self._status.value = f'<div role="status" aria-live="off">{escape(self._summary())}</div>'

    def _replaces(self, older: Panel) -> bool:
        same = isinstance(older, ControlPanel) and older.target == self.target
        return same or super()._replaces(older)

    def _stop(self) -> None:
        self._live.close()
        self._audience.close()
        if self._generator.running:
            with suppress(ClusterClosed):
                self._cluster.run(self._generator.stop())


def _plots(samples: list[Sample]) -> list[Plot]:
    times = [round(sample.end, 1) for sample in samples]
    bands = [*_bands(samples, "delay"), *_bands(samples, "drop")]
    rates = [
        Series("replies", times, [s.rate(len(s.latencies)) for s in samples], style="line"),
        Series("failures", times, [s.rate(s.failures) for s in samples], style="line", color=4),
    ]
    latency = [Series(f"p{p}", times, [s.percentile(p) for s in samples], style="line") for p in (50, 99)]
    return [
        Plot("Throughput", rates, x_label="time (s)", y_label="calls/s", bands=bands),
        Plot("Latency of replies", latency, x_label="time (s)", y_label="latency (ms)", bands=bands),
    ]


def _bands(samples: list[Sample], kind: str) -> Iterator[Band]:
    for strength, group in groupby(samples, lambda sample: sample.faults.get(kind)):
        period = list(group)
        if strength and kind == "delay":
            yield Band(period[0].start, period[-1].end, "delay", f"delay {strength * 1000:g} ms")
        elif strength:
            yield Band(period[0].start, period[-1].end, "loss", f"loss {strength:.0%}", PALETTE[4])
