"""The dashboard's notebook in JupyterLab, on a laptop's screen."""

import os
import shutil
from pathlib import Path

import pytest

from superlearner.cluster.local.launch import start_daemon, stop_daemon
from tests.support.views import lab

pytestmark = [*lab.marks(), pytest.mark.full]


@pytest.fixture
def page(tmp_path):
    shutil.copy(lab.ROOT / "notebooks" / "dashboard.ipynb", tmp_path)
    connection = start_daemon(["alpha", "beta", "gamma"], detached=True)
    try:
        with lab.jupyterlab(tmp_path) as url, lab.browser_page(1366, 650) as page:
            lab.open_notebook(page, url, "dashboard.ipynb")
            page.keyboard.press("Control+b")  # the file browser is open for a new user
            lab.start_all(page)
            yield page
    finally:
        stop_daemon(connection)


def screenshot(page, name):
    if folder := os.environ.get("SUPERLEARNER_SCREENSHOTS"):
        page.screenshot(path=Path(folder, f"notebook-{name}.png"))


def test_running_all_cells_ends_on_three_plain_cards(page):
    from playwright.sync_api import expect

    headline = page.locator(".sl-dashboard h2")
    expect(headline).to_have_text("Calls to matinee are failing.", timeout=90_000)
    screenshot(page, "opened")
    expect(headline).to_be_in_viewport()
    stage = page.locator(".sl-dashboard .stage")
    expect(stage).to_be_in_viewport(ratio=1)
    expect(page.get_by_text("Both halls restarted").last).to_be_hidden()
    expect(page.locator("[data-mime-type*='jupyter.std']")).to_have_count(0)

    names = ["matinee", "premiere", "customers"]
    expect(stage.locator(".sandbox .name")).to_have_text(names)
    expect(stage.locator("[data-checkpoint]")).to_have_count(0)
    page.locator(".sl-legend").scroll_into_view_if_needed()
    expect(page.locator(".sl-legend [data-shape=solid]")).to_have_count(3, timeout=30_000)
    screenshot(page, "charts")

    stage.locator("[data-thing=premiere] .value").click()
    stage.locator("[data-checkpoint=premiere]", has_text="saved").first.wait_for()
    screenshot(page, "selected")
    expect(stage.locator("[data-checkpoint]:not([data-checkpoint=premiere])")).to_have_count(0)
    assert stage.locator(".value").evaluate_all("all => all.every(one => one.scrollWidth <= one.clientWidth)")
