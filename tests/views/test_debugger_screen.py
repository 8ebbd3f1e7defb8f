"""What the debugger shows in a browser: a failed check on one screen, a walkthrough, and the picture."""

import asyncio
import re
from io import BytesIO

import pytest
from PIL import Image

from superlearner.otp import GenServer, cast, self_, send_after
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.definition.walkthroughs import walkthroughs_of
from superlearner.testing import Network
from superlearner.testing.network.simulation.violations import Contradiction
from superlearner.views.debugger.picture import captioned
from superlearner.views.debugger.saved import saved
from tests.support.testing import unguarded_store
from tests.support.views import accessibility, lab
from tests.support.views.debugger_page import PANE, mount, press
from tests.support.views.debugger_runs import (
    WRONG_SOLUTIONS,
    Copier,
    captioned_run,
    edit_checked,
    solution_checked,
    words,
)

pytestmark = lab.marks()
expect = pytest.importorskip("playwright.sync_api").expect
DebuggerWidget = pytest.importorskip("superlearner.views.debugger.widget").DebuggerWidget


@pytest.fixture(scope="module")
def browser():
    with lab.browser_page() as first:
        yield first.context.browser


@pytest.fixture
def page(browser):
    page = browser.new_page(viewport=PANE)
    errors = []
    page.on("pageerror", lambda error: errors.append(error.stack))
    yield page
    page.close()
    assert errors == []


@pytest.fixture
def show(page, request):
    def show(widget):
        request.addfinalizer(widget.close)
        return mount(page, widget)

    return show


#: The visible parts whose text is under 12 px, or that scroll or cut what they hold. A long diagram scrolls sideways.
CRAMPED = """(root) => [...root.querySelectorAll("*")].filter((part) => {
    if (!part.checkVisibility() || part.closest(".unseen, title") || part.matches(".sheet .scroller")) return false;
    const { fontSize, overflowX, overflowY } = getComputedStyle(part);
    const hasText = [...part.childNodes].some((node) => node.nodeType === Node.TEXT_NODE && node.data.trim());
    return (hasText && parseFloat(fontSize) < 12)
        || (overflowX !== "visible" && part.scrollWidth > part.clientWidth + 1)
        || (["auto", "scroll"].includes(overflowY) && part.scrollHeight > part.clientHeight + 1);
}).map((part) => part.outerHTML.slice(0, 150))"""


@pytest.mark.parametrize(("name", "id", "file"), WRONG_SOLUTIONS)
def test_a_failed_checks_card_is_short_legible_and_works_by_keyboard(
    name, id, file, show, page, monkeypatch, tmp_path
):
    monkeypatch.setenv("SUPERLEARNER_PROGRESS", str(tmp_path / "progress.json"))  # without earlier hints
    shown = solution_checked(name, id, file)
    debugger = show(shown.widget)
    for theme in accessibility.THEMES:
        page.emulate_media(color_scheme=theme)
        page.wait_for_selector(f"[data-jp-theme-light={str(theme == 'light').lower()}]", state="attached")
        expect(debugger).to_be_in_viewport(ratio=0.999)
        assert debugger.evaluate(CRAMPED) == []
        assert accessibility.violations(page, ".sl-debugger") == []
    text = debugger.inner_text()
    assert len(text.split()) <= 200
    assert text.count(shown.verdict.message.replace("`", "")) == 1
    assert text.count(debugger.locator(".failure").inner_text()) == 1
    assert shown.verdict.mismatch.requirement not in text
    expect(debugger.locator(".code-line")).to_have_count(0)

    page.keyboard.press("Tab")
    page.keyboard.press("Enter")
    expect(debugger.locator(".own-code")).to_be_visible()
    expect(debugger.locator(".evidence :focus")).to_have_count(1)
    debugger.get_by_role("button", name="Hint").press("Enter")
    expect(debugger.locator(".failed-check .banner")).to_contain_text(shown.verdict.hint.replace("`", ""))
    page.keyboard.press("Tab")
    page.keyboard.press("Enter")
    expect(debugger.locator(".verdict")).to_contain_text(shown.verdict.mismatch.requirement)
    assert debugger.evaluate(CRAMPED) == []


@pytest.mark.full
def test_the_debugger_opens_at_the_selected_step_and_can_be_taken_over(show):
    debugger = show(solution_checked("15", "votes", "wrong_counts_old_votes.toml").widget)
    expect(debugger.locator(".failed-check .marked")).to_have_text(["alpha"])  # and no cell of votes
    press(debugger, "Step 4")
    expect(debugger.locator(".own-code")).to_contain_text("current = False")
    expect(debugger.locator(".own-code")).not_to_contain_text("'granted': True")
    press(debugger, "Show the whole value")
    expect(debugger.locator(".own-code")).to_contain_text("'granted': True")
    press(debugger, "Show the debugger (6 steps)")
    expect(debugger.locator(".position")).to_contain_text("Step 4 of 6")
    press(debugger, "Take over")
    expect(debugger.locator(".failure")).to_be_hidden()
    press(debugger, "Kill: beta")
    expect(debugger.get_by_role("button", name="Back to the verdict")).to_have_count(0)
    press(debugger, "Undo")
    press(debugger, "Back to the verdict")
    expect(debugger.locator(".failure")).to_be_visible()


#: The texts of a diagram that touch another one.
TOUCHING = """(root) => {
    const texts = [...root.querySelectorAll("svg text")].filter((text) => text.textContent);
    const touch = (one, other) => {
        const [a, b] = [one, other].map((text) => text.getBoundingClientRect());
        return a.left < b.right + 2 && b.left < a.right + 2 && Math.abs(a.top - b.top) < 8;
    };
    return texts
        .filter((one) => texts.some((other) => one !== other && touch(one, other)))
        .map((text) => text.textContent);
}"""


@pytest.mark.full
def test_a_cards_diagram_has_labels_that_do_not_touch_and_earlier_hints_are_folded(show):
    debugger = show(edit_checked("15", "votes", "random.uniform(*self.ELECTION_TIMEOUT)", "0.5").widget)
    expect(debugger.locator(".evidence text.axis", has_text="calm")).to_be_visible()
    assert debugger.locator(".evidence text.is-message").count() > 1
    assert debugger.evaluate(TOUCHING) == []
    for _ in range(3):
        press(debugger, re.compile("^Hint$"))
    expect(debugger.locator(".failed-check .banner p:visible")).to_have_count(1)
    debugger.locator(".failed-check").get_by_text("Earlier hints").click()
    assert debugger.locator(".failed-check .banner p:visible").count() >= 3


@pytest.mark.full
def test_a_message_that_is_a_members_name_is_shown(show):
    class Beating(GenServer):
        def init(self, me, peers):
            cast(peers[0], me)
            return 0

        def handle_cast(self, message, state):
            return state

    debugger = show(DebuggerWidget(Network(Beating, ["alpha", "beta"]).run()))
    expect(debugger.locator(".cards")).to_contain_text("beta sends beta to alpha")


@pytest.mark.full
def test_a_traceback_opens_its_line_also_without_a_kernel(page):
    shown = edit_checked("15", "votes", "node.votes.add(peer)", "node.vots.add(peer)")
    shown.widget.close()
    page.set_content(shown.html)
    expect(page.locator(".own-code .raised")).to_contain_text("node.vots.add(peer)")
    expect(page.get_by_role("button", name="Hint")).to_have_count(0)
    expect(page.locator(".failed-check .remarks")).to_contain_text("q.hint()")


@pytest.mark.full
def test_the_focus_stays_on_an_operation_whose_label_repeats(show):
    debugger = show(solution_checked("25", "snapshots", "wrong_hides_own_writes.toml").widget)
    second = debugger.get_by_role("button", name="ann reads jazz: empty").nth(1)
    second.press("Enter")
    expect(second).to_have_attribute("aria-expanded", "true")
    expect(second).to_be_focused()


@pytest.mark.full
def test_an_operation_opens_the_code_of_its_client_and_of_the_replicas(show):
    debugger = show(solution_checked("16", "versions", "wrong_local_counter.toml").widget)
    press(debugger, "bob: write(25)")
    for function in ("def write(", "def handle_call("):
        expect(debugger.locator(".own-code")).to_contain_text(function)


@pytest.mark.full
def test_a_walkthrough_of_transactions_has_their_lanes_so_far(page):
    lesson = find_lesson("25", lab.ROOT / "lessons")
    page.set_content(saved(walkthroughs_of(lesson)["half"].play(lesson).trace, walkthrough="Half"))
    steps = page.locator(".lane-step")
    expect(steps).to_have_text(["begins", "reads jazz empty"])
    page.locator(".sl-debugger").press("End")
    expect(steps.last).to_have_text("reads rock Ada")
    expect(page.locator(".timeline")).to_be_hidden()


@pytest.mark.full
def test_a_check_that_an_earlier_release_saved_opens_with_its_debugger(page):
    run = unguarded_store.write_skew()
    verdict = {"outcome": "wrong", "title": "Old", "message": "A mistake.", "written": [], "extras": []}
    verdict |= {"rows": [("Observed", "A skew.")], "notes": ["Shrunk from a run."]}
    page.set_content(saved(run.trace, verdict=verdict))
    expect(page.locator(".sl-debugger")).to_contain_text(re.compile("A mistake.*A skew.*Step .*Shrunk from"))


@pytest.mark.full
@pytest.mark.parametrize("name", ["15", "16", "19", "20", "21", "22", "23", "24", "25", "classics"])
def test_each_caption_of_each_walkthrough_fits_one_screen(name, page):
    lesson = find_lesson(name, lab.ROOT / "lessons")
    debugger = page.locator(".sl-debugger")
    for id, walkthrough in walkthroughs_of(lesson).items():
        trace = walkthrough.play(lesson).trace
        page.goto("about:blank")
        page.set_content(f"<body style='margin:0'>{saved(trace, walkthrough=walkthrough.title)}")
        for number in range(1, len(captioned(trace)) + 1):
            expect(debugger.locator(".position")).to_contain_text(f"Step {number} of")
            assert debugger.bounding_box()["height"] <= PANE["height"], (id, number)
            hidden = debugger.locator(".picture").evaluate("part => part.scrollWidth - part.clientWidth")
            assert hidden <= 1, (id, number)
            debugger.press("ArrowRight")


def test_a_walkthrough_goes_from_caption_to_caption_and_can_be_taken_over(show):
    debugger = show(DebuggerWidget(captioned_run(), walkthrough="Copies"))
    expect(debugger).to_contain_text("Step 1 of 2")
    expect(debugger.locator(".sentence")).to_have_text("Alpha sends <u>a word</u>.")
    expect(debugger.locator(".marked .tile")).to_have_text("none")

    press(debugger, "Take over")
    debugger.locator(".chip button", has_text="✕").click()
    expect(debugger).to_contain_text("The network loses")
    expect(debugger).not_to_contain_text("handle_cast")
    press(debugger, "Back to the walkthrough")
    expect(debugger).to_contain_text("Step 1 of 2")

    debugger.press("ArrowRight")
    expect(debugger.locator(".sentence")).to_have_text("Beta has it.")
    expect(debugger.locator(".marked .tile.changed")).to_have_text("<i>b</i>")
    expect(debugger.get_by_role("img", name="place 2: <i>b</i> [marked]")).to_be_visible()


def test_a_saved_walkthrough_steps_on_a_phone(page):
    page.set_viewport_size({"width": 360, "height": 640})
    page.set_content(saved(captioned_run().trace, walkthrough="Copies") * 2)
    debugger = page.locator(".sl-debugger").nth(1)
    press(debugger, "Next")
    expect(debugger).to_contain_text("Beta has it.")
    expect(debugger.get_by_role("button", name="Take over")).to_have_count(0)
    assert debugger.evaluate("root => root.scrollWidth <= root.clientWidth")


def test_delivering_in_the_diagram_shows_the_code(show):
    run = Network(Copier, picture=words).run()
    run.request("alpha", "typo")
    run.request("alpha", "a")
    debugger = show(DebuggerWidget(run))
    debugger.locator(".chip button", has_text="copy a").click()
    expect(debugger.locator(".card.received")).to_have_text("beta receives copy word 'a'")
    expect(debugger.locator(".code-line.ran").last).to_contain_text('return state | {"words"')
    expect(debugger.locator(".code-line.skipped").first).to_contain_text('case "typo"')
    debugger.press("Home")
    debugger.press("ArrowRight")
    expect(debugger.locator(".card.failed")).to_contain_text("Did you mean 'beta'?")


def test_the_cards_show_which_messages_were_sent_before_a_write(show):
    class Hasty(GenServer):
        def init(self, me, peers, disk):
            return disk

        def handle_cast(self, message, disk):
            cast("beta", "yes")
            disk.save("voted")
            cast("gamma", "yes")
            return disk

    run = Network(Hasty, disk=True).run()
    run.request("alpha", "vote")
    expect(show(DebuggerWidget(run)).locator(".card.sent, .card.is-write")).to_have_text(
        ["alpha sends yes to beta", "saves 'voted'", "alpha sends yes to gamma"]
    )


def test_an_ordered_link_offers_only_its_oldest_message(show):
    run = Network(Copier, ordered=True).run()
    run.request("alpha", "a")
    run.request("alpha", "b")
    debugger = show(DebuggerWidget(run))
    expect(debugger.get_by_role("button", name="Deliver: ('copy', 'a')")).to_be_enabled()
    expect(debugger.get_by_role("button", name="Deliver: ('copy', 'b')")).to_be_disabled()
    expect(debugger.get_by_role("button", name="Duplicate")).to_have_count(0)


def test_a_picture_that_raises_gives_way_to_the_variables(show):
    debugger = show(DebuggerWidget(Network(Copier, picture=lambda _run: 1 / 0).run()))
    expect(debugger.locator(".variables")).to_contain_text("The picture could not be drawn")
    expect(debugger.locator(".variables")).to_contain_text("words")


def test_a_liveness_failure_opens_where_progress_stopped(show):
    def gamma_has_a_word(run):
        if not run.states["gamma"]["words"]:
            raise Contradiction("gamma has no word", look=[("gamma", 1)])

    run = Network(Copier, eventually=[gamma_has_a_word], picture=words).run()
    run.request("alpha", "a")
    run.stabilize()
    assert run.trace.violation.stalled < len(run.steps)
    debugger = show(DebuggerWidget(run.trace))
    expect(debugger).to_contain_text(f"Step {run.trace.violation.stalled} of {len(run.steps)}")
    expect(debugger.locator(".verdict")).to_contain_text(run.trace.violation.stall)
    expect(debugger.locator(".alarm .marked .tile")).to_have_text("none")


def test_a_timer_comes_before_what_it_causes(show):
    class Ticker(GenServer):
        def init(self):
            send_after(self_(), "tick", 1)
            return 0

        def handle_info(self, message, state):
            cast("beta", "hello")
            return state

    run = Network(Ticker).run()
    run.timeout("alpha")
    expect(show(DebuggerWidget(run.trace)).locator(".card")).to_contain_text(["timer 'tick'", "sends hello"])


def test_a_stall_points_at_a_message_without_effect_and_at_a_new_variable(show):
    class Misspelled(Copier):
        def handle_cast(self, message, state):
            if message == "begin":
                state["wrods"] = ["a"]
                cast(state["peer"], "cpoy")
            elif message == "copy":
                state["words"] = ["a"]
            return state

    run = Network(Misspelled, eventually=[lambda run: bool(run.states["beta"]["words"])]).run()
    run.request("alpha", "begin")
    run.stabilize()
    debugger = show(DebuggerWidget(run.trace))
    ignored, late = debugger.locator(".card.finding").all()
    expect(ignored).to_have_text("cpoy arrived in step 3, and had no effect.")
    expect(late).to_have_text("Not set at the start, but from step 1 on: wrods")
    ignored.get_by_role("button", name="step 3").click()
    expect(debugger.locator(".code-line").first).to_contain_text("message = 'cpoy'")


def test_a_message_whose_effect_comes_later_is_not_said_to_have_none(show):
    class Slow(GenServer):
        def init(self, me, peers):
            if me == "beta":
                for word in ("remind", "nap", "buy", "nap", "refund"):
                    cast("alpha", word)
            return 0

        async def handle_cast(self, message, sold):
            if message == "remind":
                send_after(self_(), "reminder", 60)
            elif message == "nap":
                await asyncio.sleep(1)
            return sold + (message == "buy")

    run = Network(Slow, nodes=2, always=[lambda run: not run.states["alpha"]]).run()
    run.sleep(2)
    debugger = show(DebuggerWidget(run.trace))
    expect(debugger.locator(".card").first).to_have_text("fires timer sleep")
    expect(debugger.locator(".card.is-dequeue").first).to_have_text("takes 'buy' from beta, queued in step 3")
    expect(debugger.locator(".card.finding")).to_have_text(
        ["Still queued at alpha at the end, since step 5: 'refund' from beta"]
    )
    press(debugger, "Previous")
    expect(debugger.locator(".card.received")).to_have_text("alpha queues refund")


def test_a_full_screen_is_scaled_up(page, show):
    page.set_viewport_size({"width": 1920, "height": 1080})
    debugger = show(DebuggerWidget(captioned_run(), walkthrough="Copies"))
    before = debugger.locator(".next").bounding_box()["height"]
    press(debugger, "Full screen")
    expect(debugger.get_by_role("button", name="Exit full screen")).to_be_in_viewport()
    assert debugger.locator(".next").bounding_box()["height"] > 1.8 * before


def test_without_a_clipboard_the_python_is_selected_for_the_keyboard(show, page):
    run = Network(Copier, picture=words).run()
    run.request("alpha", "</textarea><i>a</i>")
    debugger = show(DebuggerWidget(run))
    button = debugger.get_by_role("button", name="Copy as Python")
    source = debugger.get_by_role("textbox", name="The run as Python")
    button.press("Enter")
    expect(source).to_be_focused()
    expect(source).to_be_in_viewport(ratio=0.99)
    expect(debugger).to_contain_text("Press Ctrl+C")  # a blank page has no clipboard
    assert source.evaluate("box => box.value.slice(box.selectionStart, box.selectionEnd)") == run.as_python()
    assert accessibility.violations(page, ".python") == []

    page.keyboard.press("ArrowLeft")
    expect(debugger).to_contain_text("Step 1 of 1")
    page.keyboard.press("Escape")
    expect(source).to_be_hidden()
    expect(button).to_be_focused()

    page.keyboard.press("c")
    expect(source).to_be_visible()
    press(debugger, "Deliver:")
    expect(source).to_be_hidden()


def test_the_cycle_of_an_anomaly_is_drawn_in_the_colours_of_the_theme(page, show):
    run = unguarded_store.write_skew()
    debugger = show(DebuggerWidget(run))
    cycle = debugger.get_by_role("img", name=run.violation.cycle[0].why)
    expect(cycle).to_be_in_viewport(ratio=0.99)
    expect(debugger.locator(".verdict")).to_contain_text("write skew")
    expect(debugger.locator(".verdict")).not_to_contain_text("comes first")

    def background(*, light: str) -> int:
        page.evaluate("light => { document.documentElement.dataset.jpThemeLight = light; }", light)
        image = Image.open(BytesIO(cycle.screenshot())).convert("L")
        return image.getpixel((image.width // 2, 5))

    assert background(light="true") > 200
    assert background(light="false") < 50
