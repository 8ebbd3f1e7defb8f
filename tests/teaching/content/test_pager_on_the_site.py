"""A night of the pager in Pyodide, which has one thread. Screenshots are left in the test's folder."""

import json

import pytest

from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.site import build as site
from superlearner.teaching.site.links import notebook_url
from tests.support.views import lab
from tests.support.views.static import served

pytestmark = [*lab.marks(), pytest.mark.full, pytest.mark.timeout(900)]
OPEN = """\
import superlearner as sl
from superlearner.teaching.content.pager import Pager

pager = Pager(sl.lesson("pager", sl.connect()))
pager"""
REPAIR = """\
pager.sandbox("mailer").call_method("renew_key")
pager.sandbox("mailer").cluster.failed_calls().retry()
print("repaired")"""


def test_the_guided_night_is_solved(tmp_path):
    pytest.importorskip("jupyterlite_pyodide_kernel")
    lesson = find_lesson("pager")
    built = tmp_path / "site"
    site.build_site(built, [lesson])
    notebook = site.published_notebook(lesson)
    first = next(cell for cell in notebook["cells"] if "sl.lesson(" in "".join(cell["source"]))
    notebook["cells"] = [first | {"source": OPEN}, first | {"id": "repair", "source": REPAIR}]
    (built / "files" / "pager.ipynb").write_text(json.dumps(notebook), "utf-8")

    with served(built) as server, lab.browser_page(1366, 650) as page:
        page.set_default_timeout(120_000)
        page.goto(f"http://127.0.0.1:{server.server_port}/{notebook_url(lesson)}")
        panel = page.locator(".sl-pager")

        def run_cell(number):
            page.locator(".jp-CodeCell").nth(number).locator(".cm-line").first.click()
            page.keyboard.press("Control+Enter")

        def press(label, until):
            try:
                panel.get_by_role("button", name=label, exact=True).click()
                panel.get_by_text(until).locator("visible=true").first.wait_for()
            finally:
                page.screenshot(path=tmp_path / f"{label}.png")

        run_cell(0)
        press("Guided night", until="Customers pay, but get no ticket")
        assert "simulated" in panel.inner_text()
        run_cell(1)
        page.locator(".jp-OutputArea-output", has_text="repaired").wait_for()
        press("Let customers in", until="Move 1: 4 of 4")
        panel.get_by_label("Cause", exact=True).select_option("An outside service rejects our key")
        panel.get_by_label("Culprit", exact=True).select_option("mailer")
        press("End the night", until="Solved. The night cost 1")
