"""Bokeh charts without a browser: their data, their figures, and what they leave behind."""

import asyncio
import importlib
import json
import math
import runpy
import subprocess
import sys
from importlib.resources import files

import pytest

pytest.importorskip("anywidget")

import ipywidgets

import superlearner as sl
from superlearner.core.history import Event
from superlearner.core.info import SandboxInfo
from superlearner.core.link_faults import FaultRecord
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.otp import GenServer, Reply, child, supervisor
from superlearner.testing import VirtualCluster
from superlearner.views.panels import Chart, Plot, Series, series_panel
from superlearner.views.panels.metric_history import MetricHistory
from superlearner.views.panels.metrics import metric_plots


@pytest.fixture(autouse=True)
def no_comm_is_left():
    before = set(ipywidgets.widgets.widget._instances)
    yield
    assert set(ipywidgets.widgets.widget._instances) <= before


def outage(*values):
    return [Plot("Outage", [Series("shop", range(len(values)), values, "line")], "lease (s)", "s")]


def test_a_bokeh_that_renders_tooltips_as_html_is_refused(monkeypatch):
    importlib.import_module("superlearner.views.charts.figures")  # Bokeh's own modules read the true version
    monkeypatch.setattr("bokeh.__version__", "3.7.3")
    with pytest.raises(sl.errors.Unsupported, match=r"Bokeh 3\.8 or later.* 3\.7\.3 .*pip install .*\[lab\]"):
        runpy.run_path(str(files("superlearner.views.charts") / "figures.py"))


def test_a_figure_follows_the_data_and_keeps_what_the_user_added(tmp_path):
    from bokeh.embed import file_html
    from bokeh.layouts import column
    from bokeh.plotting import figure

    chart = Chart(outage(1, 2))
    made = chart.figure
    assert isinstance(made, figure)
    made.hspan(y=[5], name="target")
    made.title.text = "Mine"
    chart.refresh()
    chart.show(outage(1, math.inf, 77.125))
    assert made.select_one({"name": "lines"}).data["y"][0] == pytest.approx(
        [1, math.nan, 77.125], nan_ok=True
    )
    assert made.select_one({"name": "points"}).data["y"] == [1, 77.125], "isolated values need markers"
    assert chart.content[0]["properties"]["title"] == {"text": "Mine"}
    assert "target" in json.dumps([chart.templates, chart.content], allow_nan=False)
    templates = chart.templates
    chart.refresh()
    assert chart.templates == templates, "new data alone must not rebuild the figure in the page"
    chart.close()
    page = chart.save(tmp_path / "chart.html").read_text("utf-8")
    assert "77.125" in page
    assert "cdn.bokeh.org" not in page
    assert "77.125" in file_html(column(made), "cdn"), "it can join the user's own layout"


def test_charts_share_bokehjs_and_keep_it_out_of_the_notebook():
    first, second = Chart(outage(1)), Chart(outage(2))
    assert first.library is second.library
    assert len(json.dumps(first._repr_mimebundle_())) < 1000
    first.close()
    first.close()
    assert second.library.comm is not None
    second.close()


@pytest.mark.slow
@pytest.mark.full
def test_bokeh_is_imported_by_the_first_chart():
    loaded = "print('bokeh' in sys.modules)"
    code = f"import sys; from superlearner.views.panels import Chart; {loaded}; Chart(); {loaded}"
    assert subprocess.check_output([sys.executable, "-c", code], text=True).split() == ["False", "True"]


def test_a_long_line_is_bounded_and_keeps_its_peak_and_its_gap():
    timeline = MetricHistory()
    times = [at for at in range(2, 3600, 2) if not 500 < at < 520]
    timeline.add_samples(
        {"alpha": [{"at": at, "cpu": 99 if at == 100 else at % 7, "memory": 5} for at in times]}
    )
    line = timeline.lines["cpu"]["alpha"]
    assert len(line) <= 400
    assert {(100, 99), (500, None)} <= set(line)
    assert timeline.lines["memory"]["alpha"] == [(2, 5), (500, 5), (500, None), (520, 5), (3598, 5)]
    timeline.forget(4000)
    assert not timeline.lines["cpu"]


def test_charts_show_the_busiest_sandboxes_and_slowest_calls():
    timeline = MetricHistory()
    sandboxes = {f"s{n}": {"calls": n, "latency": 0.5} for n in range(10)}
    timeline.add_samples({"alpha": [{"at": 1, "sandboxes": sandboxes}]})
    calls, latency = metric_plots(timeline, ["calls", "latency"], real=True)
    assert calls.title == "Call rate, top 8 of 10 (real)"
    assert [series.y for series in calls.series] == [[n] for n in range(2, 10)]
    assert (latency.title[:12], latency.series[0].y) == ("Slowest call", [500])


def test_sandboxes_from_before_the_window_are_neither_counted_nor_extended():
    timeline = MetricHistory()
    timeline.add_samples({"alpha": [{"at": 1, "sandboxes": {f"s{n}": {"p99": 1} for n in range(6)}}]})
    for sandbox in ("old", "shop"):
        timeline.add_event(Event("process_restarted", at=2, sandbox=sandbox))
    timeline.add_event(Event("sandbox_destroyed", at=3, sandbox="old"))
    timeline.add_event(Event("node_joined", at=100))
    latency, restarts = metric_plots(timeline, ["latency", "restarts"], real=True, window=60)
    assert latency.title == "Latency (real)"
    ends = {s.label: max(x for x, y in zip(s.x, s.y, strict=True) if y) for s in restarts.series}
    assert ends == {"old": 3, "shop": 100}


def test_coinciding_curves_are_nested_and_a_ring_adds_no_tooltip():
    series = [Series(name, [1, 2, 3], [6, 3, last]) for name, last in (("a", 2), ("b", 1))]
    drawn = Plot("", [*series, Series("", [1], [6], "rings")], "nodes", "outage (s)").properties()
    points = drawn["points"]["data"]
    assert points["size"] == [14, 14, 8, 8, 8, 8]
    assert drawn["joins"]["data"]["width"] == [5, 2]
    assert points["tip"][0] == "outage (s): 6\nnodes: 1"
    assert drawn["rings"]["data"]["y"] == [6]


def test_equal_restart_counts_are_nested_although_their_times_differ():
    timeline = MetricHistory()
    for at, sandbox in enumerate("abcdd", 1):
        timeline.add_event(Event("sandbox_restarted", at=at, sandbox=sandbox))
    [plot] = metric_plots(timeline, ["restarts"], real=False)
    lines = plot.properties()["lines"]["data"]
    assert dict(zip(lines["label"], lines["width"], strict=True)) == {"a": 8, "b": 5, "c": 2, "d": 2}


def test_a_band_opens_and_closes_without_its_events():
    timeline = MetricHistory()
    frozen = FaultRecord("pause-1", "pause_node", {"node": "beta"}, 3)
    timeline.reconcile(ClusterSnapshot(at=5, faults=(frozen,)))
    timeline.reconcile(ClusterSnapshot(at=8))
    timeline.add_event(Event("node_joined", at=20))
    assert [(band.label, band.start, band.end) for band in timeline.bands()] == [("fault", 3, 8)]


class Sleeper(GenServer):
    async def handle_call(self, seconds, sender, state):
        await asyncio.sleep(seconds)
        return Reply(seconds, state)


@pytest.mark.slow
def test_a_panel_shows_what_happened_on_the_cluster():
    app = supervisor([child(Sleeper, name="sleeper")], max_restarts=1000)
    with VirtualCluster() as cluster, series_panel(cluster, sandboxes=["shop"]) as panel:
        shop = cluster.create_sandbox("shop", app)
        cluster.create_sandbox("other", app).kill("sleeper")
        began = cluster.time()
        for seconds in [0.01, 0.01, 0.01, 0.2] * 20:
            shop.call("sleeper", seconds)
        rate = 80 / (cluster.time() - began)
        for _ in range(250):  # more events than a live snapshot keeps
            shop.kill("sleeper")
            cluster.sleep(0.001)
        shop.migrate("gamma")
        shop.suspend("sleeper")
        for _ in range(7):
            shop.cast("sleeper", 0)
        with cluster.chaos.pause_node("beta"):
            cluster.sleep(6)
        cluster.sleep(4)
    assert "Restarts (simulated)" in panel.text()
    calls, latency, mailbox, restarts, placement = panel.chart.plots
    p50, p99 = ([y for y in series.y if y][1] for series in latency.series)
    assert (p50, p99) == pytest.approx((10, 200), abs=3)
    assert max(filter(None, calls.series[0].y)) == pytest.approx(rate, abs=2)
    assert mailbox.series[0].y[-1] == 7
    assert [(series.label, series.y[-1]) for series in restarts.series] == [("shop", 250)]
    assert (placement.series[0].label, placement.series[0].x) == ("chosen", ("gamma",))
    lasted = {band.label: band.end - band.start for band in calls.bands}
    assert lasted.keys() == {"fault", "migration", "alert"}
    assert lasted["fault"] == pytest.approx(6, abs=0.1)
    assert lasted["migration"] < 1


def test_bad_arguments_are_refused():
    with VirtualCluster() as cluster:
        for call, message in [
            (lambda: series_panel(cluster, ["cups"]), "choose one or more of calls"),
            (lambda: series_panel(cluster, window=0), "positive number"),
            (lambda: series_panel("shop"), "pass a cluster"),
            (lambda: Series("shop", [1, 2], [1]), "must have the same length"),
            (lambda: Series("shop", [1], [1], "pie"), "choose one of line"),
        ]:
            with pytest.raises(sl.InvalidSpec, match=message):
                call()


def many_sandboxes() -> MetricHistory:
    """Return more sandboxes than there are colours, which rank differently in each metric."""
    timeline = MetricHistory()
    sandboxes = {f"s{n}": {"calls": n, "mailbox": n * 5 % 12} for n in range(12)}
    timeline.add_samples({"alpha": [{"at": 1, "sandboxes": sandboxes}]})
    return timeline


@pytest.mark.parametrize("most", [4, 8])
def test_a_sandbox_has_one_colour_in_all_charts_and_shares_it_in_none(most):
    plots = metric_plots(many_sandboxes(), ["calls", "mailbox"], real=True, most=most)
    calls, mailbox = ({series.label: series.color for series in plot.series} for plot in plots)
    assert calls.keys() & mailbox.keys()
    assert all(calls[name] == mailbox[name] for name in calls.keys() & mailbox.keys())
    assert len(set(calls.values())) == len(set(mailbox.values())) == most


def test_live_sandboxes_rank_before_deleted_ones():
    timeline = many_sandboxes()

    def busiest():
        [plot] = metric_plots(timeline, ["calls"], real=True, most=1)
        return plot.series[0].label

    timeline.add_event(Event("sandbox_destroyed", at=2, sandbox="s11"))
    assert busiest() == "s10"
    timeline.add_event(Event("sandbox_created", at=3, sandbox="s11"))
    assert busiest() == "s11"
    timeline.reconcile(ClusterSnapshot(at=4, sandbox_rows={"s2": SandboxInfo("s2", "running")}))
    assert busiest() == "s2"
