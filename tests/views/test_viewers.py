"""The viewers on pages of their own: isolation from the page, WCAG 2.2 AA, phones and printing."""

import pytest

from superlearner._util.assets import asset
from superlearner.core.message_reports import TRACED
from superlearner.teaching.content.shop import Hall
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.definition.walkthroughs import walkthroughs_of
from superlearner.testing import Network, VirtualCluster
from superlearner.views import dashboard
from superlearner.views.debugger.saved import saved
from superlearner.views.replay.recording import Recording
from superlearner.views.replay.saved import saved as saved_replay
from superlearner.views.replay.storyboard import Storyboard
from superlearner.views.web.page import document, recorded
from superlearner.views.web.page import page as dashboard_page
from tests.support.views import lab
from tests.support.views.accessibility import (
    THEMES,
    ZOOMED,
    focus_is_visible,
    hidden_tab_stops,
    violations,
    violations_in_both_themes,
)
from tests.support.views.debugger_page import PANE, mount, press
from tests.support.views.debugger_runs import EXERCISES, Copier, captioned_run, first_mistake_checked
from tests.support.views.panel_kit import wait_for

pytestmark = lab.marks()
expect = pytest.importorskip("playwright.sync_api").expect
DebuggerWidget = pytest.importorskip("superlearner.views.debugger.widget").DebuggerWidget

VIEWERS = ["walkthrough", "replay", "dashboard"]
#: Rules such as those of a site's theme.
PAGE_STYLE = """
main { letter-spacing: 1px; text-align: center; line-height: 2; }
html body main :is(.card, .aside, p, h2, ul, summary) { margin: 19px; padding: 11px; border: 1px solid; color: red; }
main :is(small, text) { opacity: 0.5; font-style: italic; }
main button { text-transform: uppercase; }
"""
#: Steps through a walkthrough, and returns the captions that name a cell of which a part is hidden.
HIDDEN_CELLS = """(root) => {
    const [picture, next] = [".picture", ".next"].map((selector) => root.querySelector(selector));
    const found = [];
    for (; ; next.click()) {
        const frame = picture.getBoundingClientRect();
        const hidden = [...picture.querySelectorAll(".marked .tile")].filter((cell) => {
            const { left, right } = cell.getBoundingClientRect();
            const label = cell.closest(".picture-row").firstChild.getBoundingClientRect();
            return left < Math.max(frame.left, label.right) - 1 || right > frame.right + 1;
        });
        if (hidden.length) found.push(root.querySelector(".sentence").textContent);
        if (next.ariaDisabled === "true") return found;
    }
}"""


def has_failed_over(view):
    hall = view["state"]["sandboxes"].get("hall", {})
    return hall.get("epoch") == 2 and hall["status"] == "running"


@pytest.fixture(scope="module")
def pages():
    with VirtualCluster() as cluster, Recording(cluster) as recording, dashboard(cluster) as board:
        hall = cluster.create_sandbox("hall", Hall, node="beta", labels={TRACED: "yes"})
        hall.call("Hall", "buy")
        cluster.chaos.kill_node("beta")
        cluster.sleep(10)
        wait_for(board.stage, has_failed_over)
    traits = recorded(board._playback.as_dict(), real=False) | {"selected": "hall"}
    return {
        "walkthrough": document("A walkthrough", saved(captioned_run().trace, walkthrough="Copies")),
        "replay": document("A replay", saved_replay(Storyboard(recording).view())),
        "experiment": document(
            "An experiment", saved_replay(Storyboard(recording).view() | {"follow": True})
        ),
        "dashboard": dashboard_page(traits, "A run"),
    }


@pytest.fixture(scope="module")
def browser():
    with lab.browser_page() as first:
        yield first.context.browser


@pytest.fixture
def page(browser):
    page = browser.new_page(viewport=PANE, reduced_motion="reduce")
    errors = []
    page.on("pageerror", lambda error: errors.append(error.stack))
    yield page
    page.close()
    assert errors == []


def show(page, html):
    page.set_content(html)
    page.wait_for_selector(".sl-viewer svg text", state="attached")
    return page.locator(".sl-viewer")


@pytest.mark.full_after(1)
@pytest.mark.parametrize("name", VIEWERS)
def test_a_viewer_looks_the_same_under_a_pages_styles(page, pages, name):
    viewer = show(page, pages[name])
    looks = """(root) => [...root.querySelectorAll("*")].map((part) => {
        const { color, opacity, font } = getComputedStyle(part);
        return JSON.stringify([part.getBoundingClientRect(), color, opacity, font]);
    })"""
    alone = viewer.evaluate(looks)
    page.add_style_tag(content=PAGE_STYLE)
    assert viewer.evaluate(looks) == alone


@pytest.mark.parametrize("name", VIEWERS)
def test_a_viewer_is_accessible(page, pages, name):
    for summary in show(page, pages[name]).locator("summary:visible").all():
        summary.press("Enter")
    assert violations_in_both_themes(page) == []
    page.set_viewport_size(ZOOMED)
    show(page, pages[name])
    assert violations(page) == []
    assert hidden_tab_stops(page) == []


def test_the_checks_find_faint_svg_text_and_a_violation_in_a_frame(page):
    faint = '<svg><text y="20" opacity=".4">faint</text></svg>'
    page.set_content(document("Faults", f'{faint}<iframe title="Frame" srcdoc="<button></button>"></iframe>'))
    found = " ".join(violations(page))
    assert "label contrast" in found
    assert "button-name" in found


def test_the_checks_find_a_covered_tab_stop(page, pages):
    viewer = show(page, pages["dashboard"])
    viewer.locator("[data-thing=hall]").focus()
    assert focus_is_visible(page)
    page.evaluate(
        """document.body.insertAdjacentHTML("beforeend", '<p style="position: fixed; inset: 0">')"""
    )
    assert not focus_is_visible(page)


@pytest.mark.full
@pytest.mark.parametrize(("name", "id"), EXERCISES)
def test_a_failed_check_is_accessible(page, name, id, request):
    widget = first_mistake_checked(name, id).widget
    request.addfinalizer(widget.close)
    debugger = mount(page, widget)
    found = violations_in_both_themes(page)
    press(debugger, "Show the debugger")
    found += violations_in_both_themes(page)
    press(debugger, "Take over")
    press(debugger, "All variables")
    assert found + violations_in_both_themes(page) == []


def test_a_step_announces_the_rows_that_it_has_changed(page, pages):
    debugger = show(page, pages["walkthrough"])
    debugger.get_by_role("button", name="Next").press("Enter")
    announced = debugger.get_by_role("status").filter(has_text="Changed:")
    expect(announced).to_contain_text("place 2: <i>b</i>")
    expect(announced).not_to_contain_text("alpha")


def test_a_step_by_keyboard_announces_its_variables_and_keeps_the_focus_in_view(page, request):
    run = Network(Copier).run()
    for word in "abc":
        run.request("alpha", word)
    widget = DebuggerWidget(run)
    request.addfinalizer(widget.close)
    page.set_viewport_size(ZOOMED)
    debugger = mount(page, widget)
    debugger.get_by_role("button", name="Deliver: ('copy', 'c')").press("Enter")
    expect(debugger.get_by_role("status").filter(has_text="Changed:")).to_contain_text("beta: words is ['c']")
    assert focus_is_visible(page)


@pytest.mark.parametrize("key", ["Space", "Enter"])
def test_the_time_axis_announces_its_event_and_plays_by_keyboard(page, pages, key):
    viewer = show(page, pages["dashboard"])
    axis = viewer.get_by_role("slider")
    axis.press("Home")
    axis.press("ArrowRight")
    assert "hall" in axis.get_attribute("aria-valuetext")
    axis.press(key)
    expect(viewer.locator(".log")).to_contain_text("lost", timeout=30_000)


def test_a_saved_experiment_opens_at_its_outcome_and_plays_from_its_start(page, pages):
    replay = show(page, pages["experiment"])
    expect(replay.locator(".sentence")).to_contain_text("hall restarted on")
    play = "(button) => (button.click(), button.parentNode.textContent)"
    assert "Step 1 of" in replay.get_by_role("button", name="Play").evaluate(play)


@pytest.mark.parametrize("theme", THEMES)
def test_a_printed_walkthrough_has_all_its_captions_on_white(page, pages, theme):
    page.emulate_media(color_scheme=theme)
    debugger = show(page, pages["walkthrough"])
    assert "Beta has it." not in debugger.inner_text()
    page.emulate_media(media="print")
    expect(debugger.get_by_role("listitem")).to_have_text(["Alpha sends <u>a word</u>.", "Beta has it."])
    expect(debugger.get_by_role("button")).to_have_count(0)
    expect(debugger).to_have_css("background-color", "rgb(255, 255, 255)")


@pytest.mark.full
@pytest.mark.parametrize("name", ["21", "15", "16", "19", "20", "22", "23", "24", "25", "classics"])
def test_a_phone_shows_the_cells_that_a_caption_names(page, name):
    page.set_viewport_size({"width": 360, "height": 640})
    lesson = find_lesson(name, lab.ROOT / "lessons")
    hidden = []
    for walkthrough in walkthroughs_of(lesson).values():
        html = saved(walkthrough.play(lesson).trace, walkthrough=walkthrough.title)
        hidden += show(page, document(name, html)).evaluate(HIDDEN_CELLS)
    assert hidden == []


@pytest.mark.parametrize(("name", "argument"), [("clock_tick.js", "tick"), ("clock_hover.js", "value")])
def test_charts_format_times_in_the_readers_time_zone(browser, name, argument):
    with browser.new_page(timezone_id="Asia/Tokyo") as page:
        assert page.evaluate("(parts) => Function(...parts)(1500)", [argument, asset(name)]) == "09:00:01.500"
