"""A live view disturbs no cell, recovers from a slow start in any front end, and says when it is no longer live."""

import json

import pytest

from tests.support.pace import scaled
from tests.support.views import lab

pytestmark = lab.marks()

DASHBOARD = """\
import superlearner as sl
from superlearner.testing import VirtualCluster

cluster = VirtualCluster()
dashboard = sl.dashboard(cluster)
dashboard"""
#: Draws as matplotlib's inline backend does, and prints from a thread once the page has sent a heartbeat.
DRAW = """\
import threading

figures = ["my " + "figure"]
get_ipython().events.register("post_execute", lambda: figures and display(figures.pop()))
heard = threading.Event()
dashboard.stage.on_msg(lambda *_: heard.set())
assert heard.wait(100)
helper = threading.Timer(0.5, print, ["my " + "thread"])
helper.start()
helper.join()
print("finish" + "ed")"""
OTHER_VIEWS = """\
from superlearner.testing import Network
from superlearner.views.debugger.widget import DebuggerWidget
from tests.support.views.debugger_runs import Copier

display(dashboard.sandboxes, DebuggerWidget(Network(Copier).run()))"""
CREATE = """\
class Till:
    pass

cluster.actor(Till, name="latecomer")"""
#: Every widget misses anywidget's two seconds for loading, and loads only after it has dropped some updates.
SLOW_START = """
const timeout = AbortSignal.timeout.bind(AbortSignal), create = URL.createObjectURL;
AbortSignal.timeout = ms => timeout(ms == 2000 ? 0 : ms);
const wait = "await new Promise(resolve => setTimeout(resolve, 3000));";
URL.createObjectURL = blob => create(blob.type === "text/javascript" ? new Blob([wait, blob], blob) : blob);"""


@pytest.fixture
def page():
    with lab.browser_page(1366, 2500) as opened:
        opened.set_default_timeout(scaled(60_000))
        yield opened


@pytest.mark.full
def test_a_cell_keeps_its_figure_and_the_output_of_its_threads(tmp_path, page):
    lab.write_notebook(tmp_path / "plot.ipynb", DASHBOARD, DRAW)
    with lab.jupyterlab(tmp_path) as url:
        lab.open_notebook(page, url, "plot.ipynb")
        lab.start_all(page)
        page.locator(".jp-InputPrompt", has_text="[2]").wait_for()
        shown = page.locator(".jp-OutputArea").nth(1).inner_text()
    assert [text for text in ("my thread", "finished", "my figure") if text not in shown] == []


@pytest.mark.full
def test_without_our_extension_views_survive_a_slow_start_and_notice_silence(tmp_path, page):
    stop = "dashboard._live._draw = lambda: None"
    lab.write_notebook(tmp_path / "slow.ipynb", DASHBOARD, OTHER_VIEWS, CREATE)
    page.add_init_script(SLOW_START)
    with lab.jupyterlab(tmp_path) as url:
        settings = tmp_path / ".lab/config/labconfig"
        settings.mkdir(parents=True)
        (settings / "page_config.json").write_text(json.dumps({"disabledExtensions": {"superlearner": True}}))
        lab.open_notebook(page, url, "slow.ipynb")
        assert not page.evaluate("jupyterapp.hasPlugin('superlearner:saved-outputs')")
        lab.start_all(page)
        page.locator(".sl-dashboard [data-thing=latecomer]").wait_for()
        page.locator(".jp-OutputArea pre", has_text="latecomer").wait_for()
        page.locator(".sl-debugger").get_by_role("button", name="Kill").first.click()
        page.locator(".sl-debugger").get_by_role("button", name="Restart").first.wait_for()

        def execute(code):
            kernel = "jupyterapp.shell.currentWidget.sessionContext.session.kernel"
            page.evaluate(f"code => {kernel}.requestExecute({{ code }}).done.then(() => {{}})", code)

        notices = page.get_by_text("This view is out of date").and_(page.locator("h2, p"))
        page.wait_for_timeout(25_000)  # longer than a view waits for a pulse
        assert notices.count() == 0
        execute(stop)
        notices.nth(1).wait_for()
        assert page.locator(".sl-dashboard .clock").inner_text() == "last known"
        execute("dashboard._live._draw = dashboard._draw")
        notices.first.wait_for(state="detached")
        page.locator(".sl-dashboard .clock", has_text="live").wait_for()
