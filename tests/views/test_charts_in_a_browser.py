"""Bokeh charts in JupyterLab, on a real cluster."""

import pytest

from tests.support.pace import scaled
from tests.support.views.lab import browser_page, jupyterlab, marks, open_notebook, start_all, write_notebook

pytestmark = marks()

DASHBOARD = """
import pathlib, time
import superlearner as sl
from superlearner.views.controls.sample_app import shop
cluster = sl.Cluster(nodes=2)
sandbox = cluster.create_sandbox("shop", shop())
dashboard = sl.dashboard(cluster)
dashboard
"""
LOAD = """
sandbox.migrate()
while not pathlib.Path("stop").exists():
    sandbox.call("counter", "increment")
    time.sleep(0.05)
dashboard.charts.figures["latency"].hspan(y=[2], name="target", legend_label="target");
"""
TAPPABLE = """
from superlearner.views.panels import Chart, Plot, Series
series = Series("<img src=x>", ["a", "b"], [1, 2], keys=["first", "second"], notes=["", "<i>why</i>"])
chart = Chart([Plot("Own", [series])], on_tap=lambda key: setattr(chart, "note", f"Tapped {key}"))
chart
"""


def model(title, name):
    """Return JavaScript for a named Bokeh model of a plot."""
    plot = f"document.querySelector('.sl-plot[aria-label^=\"{title}\"]')"
    return f"{plot}?.bokeh?.model.document.get_model_by_name('{name}')"


def position(plot, x, y):
    """Return where a data point is in a plot's element."""
    script = "({bokeh: {frame}}, [x, y]) => ({x: frame.x_scale.compute(x), y: frame.y_scale.compute(y)})"
    return plot.evaluate(script, [x, y])


@pytest.mark.full
def test_charts_stream_while_a_cell_runs_and_respond_to_the_reader(tmp_path):
    write_notebook(tmp_path / "charts.ipynb", TAPPABLE, DASHBOARD, LOAD)
    with jupyterlab(tmp_path) as url, browser_page(1366, 2200) as page:
        page.set_default_timeout(scaled(60_000))
        open_notebook(page, url, "charts.ipynb")
        problems = []
        page.on("pageerror", lambda error: problems.append(error.stack))
        page.on("request", lambda request: url in request.url or problems.append(request.url))
        start_all(page)
        page.wait_for_function(f"{model('Latency', 'lines')}?.data.y[1]?.filter(y => y > 0).length >= 3")
        assert page.evaluate(f"{model('Latency', 'lines')}.data.label") == ["shop p50", "shop p99"]
        assert "migration" in page.evaluate(f"{model('Latency', 'bands')}.data.label")

        # A click on one chart moves the stage's cursor, and with it the cursors of the other charts.
        calls = page.locator(".sl-stage .sl-plot").first
        at = page.evaluate(f"{model('Call rate', 'lines')}.data.x[0].at(-2)")
        page.get_by_role("button", name="Pause", exact=True).click()
        page.wait_for_function(f"{model('Queue', 'cursor')}?.visible")
        calls.click(position=position(calls, at, 1))
        page.wait_for_function(f"Math.abs({model('Queue', 'cursor')}.location - {at}) < 500")
        moment = page.get_by_role("slider", name="Time", exact=True).get_attribute("aria-valuenow")
        assert float(moment) == pytest.approx(at / 1000, abs=0.5)

        # All time axes zoom together.
        span = "Math.round(({0}.end - {0}.start) / 1000)".format(model("Queue", "x_range"))
        # On a busy machine BokehJS would take the start of the drag for a long press.
        calls.evaluate(
            "plot => plot.bokeh.canvas_view.ui_event_bus.ui_gestures.constructor.press_threshold = 1e6"
        )
        calls.drag_to(calls, source_position={"x": 90, "y": 40}, target_position={"x": 150, "y": 70})
        page.wait_for_function(f"{span} < 20")
        calls.get_by_title("Reset").click()
        page.wait_for_function(f"{span} === 60")

        (tmp_path / "stop").touch()
        page.wait_for_function(f"Boolean({model('Latency', 'target')})")

        own = page.locator(".sl-plot").first
        own.click(position=position(own, "b", 2))
        page.get_by_text("Tapped second").wait_for()
        page.get_by_text("2 at b <i>why</i>").wait_for()
        own.press("ArrowRight")
        own.press("Enter")
        page.get_by_text("Tapped first").wait_for()

        page.evaluate("jupyterapp.commands.execute('apputils:change-theme', {theme: 'JupyterLab Dark'})")
        page.wait_for_function(f"{model('Queue', 'title')}.text_color.includes('255, 255, 255')")
        page.evaluate("jupyterapp.commands.execute('docmanager:save').then(() => {})")
        assert (tmp_path / "charts.ipynb").stat().st_size < 400_000  # ten images, but not BokehJS
        assert problems == []

        page.reload()
        page.wait_for_function(f"{model('Own', 'points')}?.data.y.join() === '1,2'")
