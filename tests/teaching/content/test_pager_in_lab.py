"""A night of the pager in a small window, on a real cluster. Screenshots are left in the test's folder."""

import pytest

from tests.support.views import lab

pytestmark = [*lab.marks(), pytest.mark.full, pytest.mark.timeout(600)]
NOTEBOOK = """\
import superlearner as sl
from superlearner.teaching.content.pager import Pager

pager = Pager(sl.lesson("pager", sl.Cluster(3)))
pager"""
REPAIR = """\
pager.sandbox("mailer").call_method("renew_key")
pager.sandbox("mailer").cluster.failed_calls().retry()
print("repaired")"""


def test_the_guided_night_is_solved_with_the_dashboard_and_a_cell(tmp_path):
    lab.write_notebook(tmp_path / "night.ipynb", NOTEBOOK, REPAIR)
    with lab.jupyterlab(tmp_path) as url, lab.browser_page(1366, 650) as page:
        page.set_default_timeout(120_000)
        lab.open_notebook(page, url, "night.ipynb")
        page.keyboard.press("Control+b")
        panel = page.locator(".sl-pager")

        def run_cell(number):
            page.locator(".jp-CodeCell .jp-InputPrompt").nth(number).click()
            page.keyboard.press("Control+Enter")

        def press(label, until):
            panel.get_by_role("button", name=label, exact=True).click()
            look(until)

        def look(until):
            panel.get_by_text(until).locator("visible=true").first.wait_for()
            panel.evaluate("panel => panel.scrollIntoView()")
            page.wait_for_timeout(2000)
            page.screenshot(path=tmp_path / f"{until[:9]}.png")

        run_cell(0)
        press("Guided night", until="Customers pay, but get no ticket")
        assert panel.bounding_box()["height"] <= 529
        panel.get_by_role("tab", name="Dashboard").click()
        look("failed calls")
        panel.get_by_role("tab", name="Handbook").click()
        look("Whom it calls")
        panel.get_by_role("tab", name="The night").click()

        run_cell(1)
        page.locator(".jp-OutputArea-output", has_text="repaired").wait_for()
        press("Let customers in", until="Move 1: 4 of 4")
        panel.get_by_label("Cause", exact=True).select_option("An outside service rejects our key")
        panel.get_by_label("Culprit", exact=True).select_option("mailer")
        press("End the night", until="Solved. The night cost 1")
        panel.get_by_text("The mail provider changed its key.").wait_for()
        panel.get_by_role("button", name="Next night").wait_for()
