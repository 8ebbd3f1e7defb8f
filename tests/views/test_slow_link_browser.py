"""Live views in JupyterLab, through a slow link with outages."""

import time
from contextlib import closing, contextmanager

import pytest

from tests.support.cluster.signal_kit import until
from tests.support.pace import scaled
from tests.support.views import lab
from tests.support.views.slow_link import SlowLink

pytestmark = lab.marks()

#: Shows a chart twice, and extends its line to the number in the file `count`, until that is 0.
COUNTING = """
import pathlib, time
from superlearner.views.panels import Chart, Plot, Series

def show(count):
    chart.show([Plot("Squares", [Series("n", range(count), [n * n for n in range(count)], "line")])])

def lose_two(message, buffers=None):  # a delta and the keyframe that replaces it, as Jupyter's rate limit might
    seen.append(message)
    if "_keyframe" in message["state"]:
        del chart._send
    elif len(seen) > 1:
        Chart._send(chart, message)

seen = []
chart = Chart()
display(chart, chart)
shown = 0
while (count := pathlib.Path("count").read_text()) != "0":
    while count and shown < int(count):
        shown += 1
        if shown == 50:
            chart._send = lose_two
        show(shown)
        time.sleep(0.02)
    pathlib.Path(f"shown-{shown}").touch()
    time.sleep(0.05)
"""
LINES = """[...document.querySelectorAll(".sl-plot[data-ready]")]
    .map(plot => plot.bokeh.model.document.get_model_by_name("lines"))"""
DASHBOARD = """
import superlearner as sl
from superlearner.teaching.content.shop import Hall
cluster = sl.Cluster(nodes=3)
halls = [cluster.create_sandbox(f"hall-{n}", Hall) for n in range(9)]
dashboard = sl.dashboard(cluster)
dashboard
"""
MIGRATIONS = """
import pathlib, time
while not pathlib.Path("migrate").exists():
    time.sleep(0.1)
halls[0].migrate()
time.sleep(1)
halls[0].migrate()
pathlib.Path("migrated").touch()
"""


@contextmanager
def running(folder, *cells):
    """Run a notebook, and yield its page and the link to it."""
    lab.write_notebook(folder / "live.ipynb", *cells)
    with lab.jupyterlab(folder) as url, closing(SlowLink(url)) as link, lab.browser_page(1366, 2000) as page:
        page.set_default_timeout(scaled(40_000))
        lab.open_notebook(page, link.url, "live.ipynb")
        lab.start_all(page)
        yield page, link


def wait_for_squares(page, count):
    squares = ",".join(str(n * n) for n in range(count))
    page.wait_for_function(f"{LINES}.filter(({{data}}) => data.y.join() === '{squares}').length === 2")


@pytest.mark.full
def test_both_views_of_a_chart_survive_an_outage_a_lost_message_and_a_reload(tmp_path):
    count = tmp_path / "count"
    count.write_text("25")
    with running(tmp_path, COUNTING) as (page, link):
        wait_for_squares(page, 25)
        count.write_text("30")  # the page has loaded, so these updates show it the link's usual delay
        wait_for_squares(page, 30)

        page.evaluate(f"""() => {{
            const [source] = {LINES};
            window.drawn = [];
            source.properties.data.change.connect(() => drawn.push(source.data.y[0].length));
        }}""")
        with link.outage():
            count.write_text("40")
            until((tmp_path / "shown-40").exists, 30)
            time.sleep(scaled(4))
        wait_for_squares(page, 40)
        assert len(page.evaluate("drawn")) <= 2, "a stall of this machine may split the burst once"

        count.write_text("55")
        wait_for_squares(page, 55)

        with link.outage(disconnect=True):  # no later update reveals that these are lost
            count.write_text("60")
            until((tmp_path / "shown-60").exists, 30)
            time.sleep(scaled(1))
        wait_for_squares(page, 60)

        count.write_text("0")
        page.evaluate("jupyterapp.commands.execute('docmanager:save').then(() => {})")
        page.reload()
        wait_for_squares(page, 60)


@pytest.mark.full
def test_a_dashboard_needs_little_bandwidth_and_resumes_at_the_present(tmp_path):
    with running(tmp_path, DASHBOARD, MIGRATIONS, "dashboard.charts.widget") as (page, link):
        page.locator(".sl-stage .sl-plot[data-ready]").nth(3).wait_for()
        link.is_slow = True
        before = link.received
        time.sleep(10)
        assert link.received - before < 10 * 30_000

        page.evaluate("""() => {
            window.epochs = new Set();
            const note = () => epochs.add(document.querySelector("[data-thing=hall-0]").dataset.epoch);
            const everything = { subtree: true, childList: true, attributes: true };
            new MutationObserver(note).observe(document.querySelector(".sl-stage"), everything);
        }""")
        with link.outage():
            (tmp_path / "migrate").touch()
            until((tmp_path / "migrated").exists, 20)
            page.locator("h2", has_text="This view is out of date").wait_for()
            time.sleep(8)
        page.locator(".sl-stage:not(.past) [data-thing=hall-0][data-epoch='3']").wait_for()
        assert page.evaluate("[...epochs]") == ["1", "3"]
        assert "migrat" in page.locator(".sl-stage .log").text_content(), "the events are still listed"

        page.locator(".sl-plot[data-ready][aria-label^='Last placement']").wait_for()

        with link.outage(disconnect=True):
            time.sleep(5)
        page.wait_for_function(f"{LINES}[3].data.x[0].at(-1) > {time.time() * 1000}")
        page.locator("[data-thing='@alpha']").press("Enter")
        page.locator(".sl-stage .sl-plot[aria-label^='Node CPU']").wait_for()
