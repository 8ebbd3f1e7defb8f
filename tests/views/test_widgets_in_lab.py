"""Every kind of widget opens in JupyterLab, and meets WCAG 2.2 AA in both of its themes."""

from tests.support.pace import scaled
from tests.support.views import lab
from tests.support.views.accessibility import THEMES, violations

pytestmark = lab.marks()

START = """\
import superlearner as sl
from superlearner import views
from superlearner.teaching.content.shop import Hall
from superlearner.teaching.ui.progress_buttons import progress_buttons
from superlearner.testing import VirtualCluster

cluster = VirtualCluster()
q = sl.lesson("01", cluster)
q.predict("process", "fresh")
hall = cluster.create_sandbox("hall", Hall)
cluster.sleep(5)"""
#: Each cell, and what shows that its widget is ready.
CELLS = {
    'q.predict("node")': ".sl-choices input",
    'with q.experiment("process"):\n    q.start(Hall).kill("Hall")': ".sl-replay[data-mode=pause]",
    'q.check("counter", Hall)': "button:text('Hint')",
    "board = views.dashboard(cluster)\nboard": ".sl-stage .sl-plot[data-ready]",
    "board.nodes": "pre:has-text('gamma')",
    'sl.lesson("break_it", cluster).puzzle("retry")': ".sl-debugger .flight button",
    'panel = views.sweep(lambda x, unit: {"area": x * x}, x=(1, 3), unit=["m", "ft"])': ".sl-plot[data-ready]",
    'load = views.control_panel(hall, "Hall", "buy")': ".widget-slider",
    "progress_buttons(str, str, len)": "button:text('Download progress')",
}


def test_every_widget_opens_and_is_accessible(tmp_path, monkeypatch):
    monkeypatch.setenv("SUPERLEARNER_PROGRESS", str(tmp_path / "progress.json"))
    lab.write_notebook(tmp_path / "widgets.ipynb", START, *CELLS)
    with lab.jupyterlab(tmp_path) as url, lab.browser_page(height=5000) as page:
        page.set_default_timeout(scaled(30_000))
        lab.open_notebook(page, url, "widgets.ipynb")
        lab.start_all(page)
        for number, ready in enumerate(CELLS.values(), 1):
            page.locator(".jp-CodeCell").nth(number).locator(ready).first.wait_for()

        page.locator(".sl-choices input").first.press("Enter")
        page.locator(".sl-choices [role=status]").first.wait_for()
        page.get_by_role("button", name="Time out: phone").press("Enter")
        page.locator(".sl-debugger", has_text="Step 1 of 1").wait_for()
        page.locator(".sl-board [data-thing='@alpha']").press("Enter")
        page.locator(".actions button").first.wait_for()

        found = []
        for theme in THEMES:
            name = f"JupyterLab {theme.title()}"
            page.evaluate(
                "theme => { jupyterapp.commands.execute('apputils:change-theme', { theme }) }", name
            )
            page.wait_for_selector(
                f"body[data-jp-theme-name='{name}']:not(:has(#jupyterlab-splash))", state="attached"
            )
            found += [f"{theme}: {violation}" for violation in violations(page, ".jp-OutputArea-output")]
        assert found == []

        chart = page.locator(".sl-plot.sl-dark").last
        chart.wait_for()
        page.emulate_media(media="print")
        assert "invert" in chart.evaluate("chart => getComputedStyle(chart).filter")
