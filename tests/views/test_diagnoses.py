"""Seven problems among 60 sandboxes are each found within five clicks, on a laptop's screen.

It saves screenshots in the folder named by SUPERLEARNER_SCREENSHOTS.
"""

import os
import re
from contextlib import contextmanager
from pathlib import Path

import pytest

import superlearner as sl
from superlearner.cluster.local.launch import start_daemon, stop_daemon
from tests.support.arsenal.arsenal_kit import Running
from tests.support.cluster.signal_kit import until
from tests.support.views import lab
from tests.support.views.accessibility import violations
from tests.support.views.troubled_cluster import troubled

pytestmark = [*lab.marks(), pytest.mark.full]


@pytest.fixture
def cluster():
    connection = start_daemon(["alpha", "beta", "gamma"], detached=True)
    try:
        with sl.connect() as cluster, troubled(cluster):
            yield cluster
    finally:
        stop_daemon(connection)


@contextmanager
def served(folder):
    server = Running(folder / "tokens.json")
    try:
        with lab.browser_page(1366, 650, password=server.tokens["admin"]) as page:
            page.goto(f"{server.url}/dashboard")
            yield page
    finally:
        server.close()


@contextmanager
def widget(folder):
    lab.write_notebook(folder / "board.ipynb", "import superlearner as sl\nsl.connect()")
    with lab.jupyterlab(folder) as url, lab.browser_page(1366, 650) as page:
        lab.open_notebook(page, url, "board.ipynb")
        lab.start_all(page)
        page.locator(".sl-plot[data-ready]").first.wait_for(timeout=90_000)
        page.locator(".sl-dashboard").evaluate("board => board.scrollIntoView()")
        yield page


@pytest.mark.parametrize("screen", [served, widget])
def test_each_problem_is_diagnosed_within_five_clicks(cluster, screen, tmp_path):
    with screen(tmp_path) as page:
        errors = []
        page.on("pageerror", lambda error: errors.append(error.stack))
        panel = page.get_by_role("region", name="Details")

        def follow(problem):
            """Two clicks."""
            page.locator(".problem-count").click()
            panel.get_by_role("button", name=problem).click(timeout=90_000)

        def sees(name, selector, text):
            found = page.locator(selector, has_text=re.compile(text)).first
            try:
                found.wait_for()
            finally:
                if folder := os.environ.get("SUPERLEARNER_SCREENSHOTS"):
                    page.screenshot(path=Path(folder, f"{screen.__name__}-{name}.png"))
            # An element that is replaced while it is measured, as the mark of a changed value may be, has no box.
            assert 0 <= until(found.bounding_box)["y"] < 620, "it is visible without scrolling"

        follow("Calls to cart-43 are failing.")
        sees("raises", ".exception", "KeyError: 'plum'.*in add")
        panel.get_by_label("Arguments").fill('"pear", 2')
        panel.get_by_label("Arguments").press("Enter")
        panel.get_by_role("button", name="items").click()
        panel.get_by_text("'apple'").wait_for()
        sees("sent", ".reply", r"→ \d+ in")
        inaccessible = violations(page, ".sl-dashboard")

        follow("payments is making no progress.")
        sees("stuck", ".stack", r"in charge\s+time.sleep\(3600\)")

        follow("The queue of mailer keeps growing.")
        sees("queue", ".activity", r"deliver.* \d\d+ messages queued")

        follow("printer in office keeps crashing.")
        sees("crash-loop", ".exception", "RuntimeError: paper jam")

        panel.get_by_label("Close the details").click()
        in_svg = page.locator("figure:visible", has_text=re.compile("memory growth.*thumbnails"))
        in_svg.or_(page.locator(".sl-plot[aria-label^=Memory][aria-label*=thumbnails]")).wait_for()
        sees("overview", ".totals", "60 sandboxes")
        page.get_by_label("Find a sandbox").fill("thumb")
        page.keyboard.press("Enter")
        sees("leak", ".state-tree mark", r"list, \d+ items")
        page.get_by_label("Find a sandbox").fill("")

        cluster.chaos.delay("alpha", "beta", 0.01)
        page.locator(".problem-count").click()
        sees("fault", ".active-faults", "alpha.*beta")
        page.get_by_role("button", name="Revert").click()
        page.locator(".active-faults").wait_for(state="hidden")

        cluster.chaos.partition([["gamma"], ["alpha", "beta", "scheduler"]])
        page.locator("h2").get_by_role("button", name="gamma is lost").click()
        sees("lost-node", ".details", "lost.*Lease.*Previously here")
        cluster.chaos.heal()
        assert errors + inaccessible == []
