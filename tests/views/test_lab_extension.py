"""What the extension changes in JupyterLab: widgets without a kernel, and cells that are run before there is one."""

import pytest

from tests.support.pace import scaled
from tests.support.views import lab

pytestmark = [*lab.marks(), pytest.mark.full]


CELL = """\
import ipywidgets

class Question(ipywidgets.Button):
    def _repr_mimebundle_(self, **kwargs):
        return {**super()._repr_mimebundle_(**kwargs), "text/html": "<b>What happens next?</b>"}

Question(description="Click")"""
LESSON = """\
import pathlib, superlearner.teaching as teaching
from superlearner.teaching.content.shop import Hall
from superlearner.testing import VirtualCluster

q = teaching.lesson("01", VirtualCluster(), progress=teaching.Progress(pathlib.Path("progress.json")))
q.predict("process", "fresh")
q.predict("process")"""
EXPERIMENT = """\
with q.experiment("process"):
    q.start(Hall).kill("Hall")"""
SWEEP = """\
from superlearner.views import sweep

panel = sweep(lambda x: {"square": x * x}, x=(1, 3))"""
#: Every widget misses anywidget's two seconds for loading, and must still get its updates.
BUSY_PAGE = (
    "const t = AbortSignal.timeout.bind(AbortSignal); AbortSignal.timeout = ms => t(ms == 2000 ? 0 : ms)"
)


def test_a_widget_of_an_earlier_session_shows_what_was_saved_with_it(tmp_path):
    from playwright.sync_api import expect

    cells = (CELL, "ipywidgets.Button(description='Other')", LESSON, EXPERIMENT, SWEEP)
    lab.write_notebook(tmp_path / "yesterday.ipynb", *cells)
    with lab.jupyterlab(tmp_path) as url, lab.browser_page() as page:
        page.set_default_timeout(scaled(60_000))
        page.add_init_script(BUSY_PAGE)
        lab.open_notebook(page, url, "yesterday.ipynb")
        lab.start_all(page)
        page.locator(".sl-panel").get_by_role("button", name="Run all").click()
        page.locator('.sl-plot[data-ready][aria-label*="1: 1, 2: 4, 3: 9"]').wait_for()
        page.get_by_role("radio", name="a killed process stays down").click()
        page.get_by_text("You predict: None").wait_for()
        page.get_by_role("button", name="Click", exact=True).wait_for()
        page.evaluate("jupyterapp.commands.execute('docmanager:save')")
        page.evaluate("jupyterapp.shell.currentWidget.sessionContext.shutdown()")
        lab.open_notebook(page, url, "yesterday.ipynb")
        page.get_by_text("What happens next?", exact=True).wait_for()
        page.get_by_text("From an earlier session. Run this cell again to use it.").nth(1).wait_for()
        page.get_by_text("● None: a killed process stays down.").wait_for()
        chart = page.get_by_alt_text("1: 1, 2: 4, 3: 9")
        assert chart.evaluate("image => image.decode().then(() => image.naturalWidth)") > 500
        page.locator(".sl-replay").press("Home")
        page.locator(".sl-replay").get_by_role("button", name="Next").click()
        expect(page.locator(".sl-replay")).to_contain_text("Step 2 of")
        assert page.get_by_text("Error displaying widget").count() == 0


def test_a_missing_name_is_explained_until_a_cell_has_run(tmp_path):
    lab.write_notebook(tmp_path / "restarted.ipynb", "q = 42", "print(q)", "print(r)", "print(s)")
    with lab.jupyterlab(tmp_path) as url, lab.browser_page() as page:
        lab.open_notebook(page, url, "restarted.ipynb")
        cells, note = page.locator(".jp-CodeCell"), "Run All Above Selected Cell"

        def run(place: int, told: str) -> str:
            cells.nth(place).locator(".cm-content").click()
            page.keyboard.press("Control+Enter")
            cells.nth(place).locator(".jp-OutputArea-output", has_text=told).first.wait_for()
            return cells.nth(place).inner_text()

        for place in (2, 1):  # true also where nothing was restarted, and after another cell has failed
            assert "No cell has run without an error since Python was started" in run(place, note)
        cells.nth(0).locator(".cm-content").click()
        page.keyboard.press("Control+Enter")
        assert note not in run(1, "42")
        assert note not in run(3, "name 's' is not defined")


def test_a_cell_that_is_run_before_there_is_a_kernel_waits_for_it(tmp_path):
    lab.write_notebook(tmp_path / "early.ipynb", "a = 20", "a += 1", "print(2 * a)")
    with lab.jupyterlab(tmp_path) as url, lab.browser_page() as page:
        late = []
        page.route(
            "**/api/sessions*",
            lambda route: late.append(route) if route.request.method == "POST" else route.continue_(),
        )
        with page.expect_request(
            lambda one: one.method == "POST" and "/api/sessions" in one.url, timeout=60_000
        ):
            page.goto(f"{url}/lab/tree/early.ipynb?reset&token={lab.TOKEN}")
            page.wait_for_selector(".jp-NotebookPanel .jp-Cell", timeout=60_000)
            lab.start_all(page)
        page.wait_for_function("document.querySelector('.jp-InputPrompt').textContent === '[*]:'")
        late.pop().continue_()
        page.locator(".jp-OutputArea-output", has_text="42").wait_for()
        assert page.locator(".jp-InputPrompt").all_inner_texts() == ["[1]:", "[2]:", "[3]:"]
