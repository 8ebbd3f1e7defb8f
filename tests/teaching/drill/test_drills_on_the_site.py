"""Drills in Pyodide, which has one thread. Screenshots are left in the test's folder."""

import json

import pytest

from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.drill.declaration import drill_of
from superlearner.teaching.site import build as site
from superlearner.teaching.site.links import notebook_url, page_url
from tests.support.teaching.drill_kit import LESSONS, DrillPage
from tests.support.teaching.sites import copy_of_site
from tests.support.views import lab
from tests.support.views.static import served

pytestmark = [*lab.marks(), pytest.mark.full, pytest.mark.timeout(1800)]
SAMPLE = [name for name in LESSONS if name[:2] in {"01", "06", "09"}]


@pytest.fixture(scope="module")
def built(tmp_path_factory):
    pytest.importorskip("jupyterlite_pyodide_kernel")
    lessons = [find_lesson(name) for name in SAMPLE]
    return copy_of_site(tmp_path_factory, "drills", lambda folder: site.build_site(folder, lessons))


@pytest.mark.parametrize("name", SAMPLE)
def test_every_goal_is_reached_and_the_course_panel_counts_them(built, name, tmp_path):
    lesson = find_lesson(name)
    drill = drill_of(lesson)
    notebook = site.published_notebook(lesson)
    first = next(cell for cell in notebook["cells"] if "sl.lesson(" in "".join(cell["source"]))
    notebook["cells"] = [
        first | {"source": f"import superlearner as sl\n\nsl.lesson({name!r}, sl.connect()).drill()"}
    ]
    (built / "files" / f"{name}.ipynb").write_text(json.dumps(notebook), "utf-8")
    with served(built) as server, lab.browser_page(1366, 650) as page:
        page.set_default_timeout(400_000)
        address = f"http://127.0.0.1:{server.server_port}"
        page.goto(f"{address}/{page_url(lesson)}")
        card = page.locator(".card", has_text=drill.goals[0].title)
        card.scroll_into_view_if_needed()
        page.locator(".card:has-text('Your goals') + .output .sl-plot[data-ready]").wait_for()
        card.evaluate("card => card.scrollIntoView()")
        page.screenshot(path=tmp_path / "page.png")

        page.goto(f"{address}/{notebook_url(lesson)}")
        page.locator(".jp-CodeCell .cm-line").first.click()
        page.keyboard.press("Control+Enter")
        screen = DrillPage(page)
        screen.open()
        page.set_default_timeout(90_000)
        try:
            for goal, moves in zip(drill.goals, drill.solution, strict=True):
                screen.make(*moves)
                screen.wait_for_goal(goal.title)
                if goal is drill.goals[0]:
                    page.get_by_text(f"1 of {len(drill.goals)} goals").wait_for()
                    page.screenshot(path=tmp_path / "first.png")
        finally:
            page.screenshot(path=tmp_path / "last.png")
        assert "on a simulated cluster" in screen.panel.inner_text()
        screen.button("Close the shop").click()
        screen.panel.get_by_text("The shop is closed.").wait_for()
