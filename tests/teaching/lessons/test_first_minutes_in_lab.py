"""The tour and the playground in JupyterLab on a small laptop: Shift + Enter, Run All, and accessibility."""

import re

import pytest

from tests.support.pace import scaled
from tests.support.teaching.course_lab import running_lab, wait_until_in_view
from tests.support.views import lab
from tests.support.views.accessibility import violations

pytestmark = lab.marks()

RED_SEATS = """count => document.querySelector(".sl-seat-map .sl-plot").bokeh.model.document
    .get_model_by_name("seats").data.owners.filter(Boolean).length === count"""
SCROLL_TOP = "document.querySelector('.jp-WindowedPanel-outer').scrollTop"
LONG_CELL = "pass" + "\n" * 60
SET_UP = """\
import superlearner as sl
from superlearner.teaching.content.shop import Hall
from superlearner.views import control_panel, series_panel, watch
cluster = sl.connect()
shop = sl.lesson("playground", cluster).start(Hall)
"""


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with running_lab(tmp_path_factory.mktemp("lab")) as found:
        yield found


@pytest.fixture
def page():
    with lab.browser_page(1366, 650) as page:
        page.set_default_timeout(scaled(60_000))
        yield page
        page.evaluate("window.jupyterapp?.serviceManager.sessions.shutdownAll()")


def open_notebook(page, url, name):
    page.goto(f"{url.replace('00_start_here', name)}&reset")
    lab.wait_for_kernel(page, 60_000)


def cell_after_run_all(page, url, name, source):
    open_notebook(page, url, name)
    page.evaluate("jupyterapp.commands.execute('notebook:run-all-cells')")
    page.mouse.move(800, 300)
    page.mouse.wheel(0, -100)
    cell = page.locator(".jp-CodeCell", has_text=source)
    cell.evaluate("cell => cell.scrollIntoView()")
    return cell


def test_the_tour_opens_on_screen_and_is_played_by_keyboard(served, page):
    page.emulate_media(reduced_motion="reduce")
    open_notebook(page, served[0], "00_start_here")
    page.mouse.move(800, 300)
    page.mouse.wheel(0, 100)
    page.locator(".jp-CodeCell .cm-line").first.click()
    page.keyboard.press("Shift+Enter")
    tour = page.locator(".sl-tour")
    tour.locator(".sl-plot[data-ready]").nth(1).wait_for()
    tour.locator(".sl-stage").get_by_text("shop", exact=True).first.wait_for()
    wait_until_in_view(tour)

    tour.get_by_role("button", name="Open the doors").press("Space")
    tour.get_by_text(re.compile(r"\d tickets for")).wait_for()
    for key in ("Tab", "Tab", "Space"):
        page.keyboard.press(key)
    sentence = tour.get_by_text("and saved nothing").inner_text()
    sold = int(re.search(r"had sold (\d+)", sentence)[1])
    page.wait_for_function(RED_SEATS, arg=sold)
    tour.get_by_role("cell", name=f"{sold} sold twice").wait_for()
    assert page.evaluate("document.activeElement.textContent") == "Kill its node"
    assert tour.evaluate("tour => tour.getAnimations({subtree: true}).length") == 0
    wait_until_in_view(tour)
    assert violations(page, ".sl-tour") == []

    tour.get_by_role("link", name="Lesson 1").click()
    page.get_by_role("tab", name="01_a_process_that_dies").wait_for()


@pytest.mark.full
def test_the_tour_works_after_run_all_in_the_dark_and_on_a_phone(served, page):
    tour = cell_after_run_all(page, served[0], "00_start_here", "HonestHall(").locator(".sl-tour")
    page.evaluate("jupyterapp.commands.execute('apputils:change-theme', {theme: 'JupyterLab Dark'})")
    tour.locator(".sl-plot.sl-dark").nth(1).wait_for()
    tour.get_by_role("button", name="Cut off its node").click()
    tour.get_by_text("Seats 1 to 10 were sold twice.").wait_for()
    assert violations(page, ".sl-tour") == []

    page.evaluate("jupyterapp.shell.collapseLeft()")
    page.set_viewport_size({"width": 390, "height": 800})
    fits = """tour => [...tour.querySelectorAll("button, table, .sl-plot, .sl-stage")].every(
        part => part.getBoundingClientRect().right <= tour.getBoundingClientRect().right)"""
    page.wait_for_function(fits, arg=tour.element_handle())


@pytest.mark.full
def test_the_playground_works_after_run_all(served, page):
    cell = cell_after_run_all(page, served[0], "playground", "control_panel(")
    cell.locator(".noUi-base").first.click()
    cell.get_by_text(re.compile(r"In the last second: [1-9]\d* replied")).wait_for()


@pytest.mark.full
def test_a_view_that_run_all_closes_says_how_to_get_it_back(served, page):
    url, folder = served
    cells = ("controls = control_panel(shop, 'Hall', 'buy')", "controls.close()")
    lab.write_notebook(folder / "closing.ipynb", SET_UP, *cells)
    cell = cell_after_run_all(page, url, "closing", "control_panel(")
    cell.get_by_text(re.compile("Run (its|this) cell again")).wait_for()


@pytest.mark.full
def test_each_kind_of_view_opens_on_screen(served, page):
    url, folder = served
    views = {
        "view = watch(shop)": ".sl-stage h2",
        "control_panel(shop, 'Hall', 'buy')": ".sl-panel",
        "series_panel(shop)": ".sl-plot[data-ready]",
    }
    lab.write_notebook(
        folder / "views.ipynb", SET_UP, *(cell for view in views for cell in (view, LONG_CELL))
    )
    open_notebook(page, url, "views")
    page.locator(".jp-CodeCell .cm-line").first.click()
    for source, selector in views.items():
        page.keyboard.press("Shift+Enter")
        page.locator(".jp-CodeCell.jp-mod-active", has_text=source).wait_for()
        page.keyboard.press("Shift+Enter")
        part = page.locator(".jp-CodeCell", has_text=source).locator(selector).first
        part.wait_for(state="attached")
        page.wait_for_timeout(2000)  # JupyterLab scrolls to the next cell first
        wait_until_in_view(part)


@pytest.mark.full
def test_a_reader_who_scrolls_away_is_not_pulled_back(served, page):
    url, folder = served
    waiting = "import os\nwhile not os.path.exists('go'): cluster.sleep(0.1)\nview = watch(shop)"
    lab.write_notebook(folder / "reader.ipynb", LONG_CELL, SET_UP + waiting, LONG_CELL)
    open_notebook(page, url, "reader")
    page.locator(".jp-CodeCell").nth(1).locator(".cm-line").first.click()
    page.keyboard.press("Shift+Enter")
    page.get_by_text("[*]:").wait_for()
    page.mouse.wheel(0, -5000)
    page.wait_for_function(f"{SCROLL_TOP} === 0")
    (folder / "go").touch()
    page.locator(".sl-stage").wait_for(state="attached")
    page.wait_for_timeout(2000)
    assert page.evaluate(SCROLL_TOP) == 0
