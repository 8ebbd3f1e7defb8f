"""The site's pages meet WCAG 2.2 AA: a sample of them, and in the full run all of them."""

import pytest

from superlearner.teaching.definition.check import Puzzle
from superlearner.teaching.definition.lesson import find_lesson, find_lessons
from superlearner.teaching.definition.lesson_files import notebook_files
from superlearner.teaching.site.build import build_site, write_static
from superlearner.teaching.site.reading.edition import write_edition
from superlearner.teaching.site.welcome import welcome_page
from tests.support.pace import scaled
from tests.support.teaching.sites import shared_site
from tests.support.views import lab
from tests.support.views.accessibility import (
    THEMES,
    ZOOMED,
    focus_is_visible,
    hidden_tab_stops,
    violations,
    violations_in_both_themes,
)
from tests.support.views.static import served

pytestmark = [pytest.mark.timeout(1500), *lab.marks()]
expect = pytest.importorskip("playwright.sync_api").expect

COURSE = find_lessons(lab.ROOT / "lessons")
PUZZLES = {
    f"{lesson.name}-{id}": question
    for lesson in COURSE
    if lesson.name in ("break_it", "classics")
    for id, question in lesson.questions().items()
    if isinstance(question, Puzzle)
}
RAFT = find_lesson("21", lab.ROOT / "lessons")
LESSON = f"read/{RAFT.name}.html"
PHONE = {"width": 360, "height": 640}


@pytest.fixture(scope="module")
def sample(tmp_path_factory):
    """The address of the pages of one lesson, without Python."""
    pytest.importorskip("furo")
    folder = tmp_path_factory.mktemp("sample")
    write_edition(folder / "read", [RAFT], {}, notebook_files(RAFT))
    write_static(folder / "static")
    (folder / "index.html").write_text(welcome_page([RAFT]), "utf-8")
    with served(folder) as server:
        yield f"http://127.0.0.1:{server.server_port}/"


@pytest.fixture(scope="module")
def whole(tmp_path_factory):
    """The address of the whole site."""
    pytest.importorskip("jupyterlite_pyodide_kernel")
    folder = shared_site(tmp_path_factory, "whole", lambda new: build_site(new, COURSE))
    with served(folder) as server:
        yield f"http://127.0.0.1:{server.server_port}/"


@pytest.fixture
def page():
    with lab.browser_page(1366, 650) as page:
        page.emulate_media(reduced_motion="reduce")
        page.set_default_timeout(scaled(120_000))
        yield page


def visit(page, url):
    page.goto(url)
    page.wait_for_selector("body:not(:has([data-sl-pending], .player:not(.ready)))")


def page_violations(page, url):
    """Return the violations of a page with its charts drawn, its questions answered and everything unfolded."""
    errors = []
    page.on("pageerror", lambda error: errors.append(error.stack))
    visit(page, url)
    page.locator(".question li:first-child button").evaluate_all(
        "all => all.forEach(choice => choice.click())"
    )
    page.locator("details").evaluate_all("all => all.forEach(details => { details.open = true })")
    for chart in page.locator("[data-chart]").all():
        chart.scroll_into_view_if_needed()
        chart.locator("[data-ready]").first.wait_for()
    if "search.html" in url:
        page.wait_for_selector("#search-results .context")
    page.evaluate("scrollTo({ top: 0, behavior: 'instant' })")
    return violations_in_both_themes(page) + errors


@pytest.mark.full_after(1)
@pytest.mark.parametrize("path", ["index.html", LESSON])
def test_a_sample_page_has_no_violation(sample, page, path):
    assert page_violations(page, sample + path) == []


@pytest.mark.full
def test_a_link_lands_on_its_section(sample, page):
    page.emulate_media(reduced_motion="no-preference")
    visit(page, f"{sample}{LESSON}#stage-three-restarts")
    expect(page.locator(":target > h2")).to_be_in_viewport(timeout=scaled(5000))
    expect(page.locator(".sl-viewer .card").first).to_have_css("margin-top", "0px")

    heights = "all => all.map(walkthrough => walkthrough.offsetHeight)"
    drawn = page.locator(".walkthrough").evaluate_all(heights)
    page.route("**/viewer-*", lambda route: route.abort())
    page.reload()
    assert page.locator(".sl-viewer").count() == 0
    assert page.locator(".walkthrough").evaluate_all(heights) == pytest.approx(drawn, abs=100)


@pytest.mark.full
def test_the_focus_stays_on_screen_at_400_percent(sample, page):
    page.set_viewport_size(ZOOMED)
    visit(page, sample + LESSON)
    assert hidden_tab_stops(page, 30) == []

    for name, drawer in {"Lessons": ".sidebar-drawer", "On this page": ".toc-drawer"}.items():
        opener = page.get_by_role("button", name=name, exact=True)
        opener.press("Enter")
        expect(page.locator(f"{drawer} :focus")).to_be_in_viewport(timeout=scaled(5000))
        page.keyboard.press("Escape")
        expect(opener).to_be_focused()
        expect(page.locator(drawer)).to_be_hidden()


@pytest.mark.full
def test_a_figure_can_be_enlarged_on_a_phone(sample, page):
    page.set_viewport_size(PHONE)
    visit(page, sample + LESSON)
    offer = page.get_by_role("button", name="Enlarge the figure").first
    offer.press("Enter")
    assert page.get_by_role("dialog").get_by_role("img").bounding_box()["width"] > PHONE["width"]
    assert violations(page, "dialog") == []
    page.get_by_role("button", name="Close").click()
    expect(offer).to_be_focused()


@pytest.mark.full
def test_the_labels_of_every_figure_have_enough_contrast(page):
    files = {path for lesson in COURSE for path in notebook_files(lesson).values() if path.suffix == ".svg"}
    assert files
    page.set_content("".join(path.read_text("utf-8") for path in files))
    assert violations(page, "body") == []


@pytest.mark.full
@pytest.mark.parametrize(
    "path",
    [
        "index.html",
        "read/index.html",
        "read/search.html?q=lease",
        *(f"read/{one.name}.html" for one in COURSE),
    ],
)
def test_no_page_has_a_violation(whole, page, path):
    found = page_violations(page, whole + path)
    page.set_viewport_size(PHONE)
    visit(page, whole + path)
    assert found + violations(page) == []


@pytest.mark.full
@pytest.mark.parametrize("theme", THEMES)
@pytest.mark.parametrize("id", PUZZLES)
def test_a_puzzle_is_won_with_enter_at_400_percent_and_has_no_violation(whole, page, id, theme):
    page.emulate_media(color_scheme=theme)
    page.set_viewport_size(ZOOMED)
    visit(page, f"{whole}read/{id}.html")
    assert page.evaluate("[scrollY, document.activeElement.tagName]") == [0, "BODY"]
    found = hidden_tab_stops(page) + violations(page)

    puzzle = page.frame_locator(".player iframe")
    for step, name in enumerate(PUZZLES[id].solution, 1):
        puzzle.get_by_role("button", name=name).first.press("Enter")
        puzzle.locator(".sl-debugger:not([aria-busy])", has_text=f"Step {step} of {step}").wait_for()
        assert focus_is_visible(page), name
    puzzle.get_by_text("Solved in").wait_for()
    page.set_viewport_size({"width": 1366, "height": 650})
    puzzle.locator("summary", has_text="The code").press("Enter")
    assert found + violations(page) == []
