"""The stage with a slow kernel: the component runs in headless Chromium, and the test mocks its model."""

import json
import os
import time

import pytest

from superlearner._util.assets import asset
from superlearner.core.info import NodeInfo, SandboxInfo
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.snapshot.rows import ClusterRow, Rows
from superlearner.views.stage.playback import Playback
from superlearner.views.web.page import recorded
from tests.support.views import lab

pytestmark = [
    pytest.mark.full,
    pytest.mark.slow,
    pytest.mark.skipif(lab.chromium() is None, reason="Chromium is not installed."),
    # Playwright closes its event loop after its own threads have ended.
    pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning"),
]
if not os.environ.get("CI"):
    pytest.importorskip("playwright")

#: Shows a live stage; `told(toolbar)` sends the buttons' state from the kernel, `kernelIs(null, status)` its status.
START = """async script => {
const nothing = () => {}, heard = window.heard = {};
const model = window.model = { get: name => traits[name], set: (name, value) => { traits[name] = value; },
  save_changes: nothing, send: nothing, on: (name, listener) => { heard[name] = listener; }, off: nothing,
  widget_manager: { kernel: { statusChanged: { connect: listener => { window.kernelIs = listener; } } } } };
window.told = toolbar => { traits.toolbar = toolbar; heard["change:toolbar"](); };
const module = await import(URL.createObjectURL(new Blob([script], { type: "text/javascript" })));
module.default.render({ model, el: document.body });
}"""


def toolbar(turn: int, of: str, *names: str) -> dict:
    """Return what the kernel says can be done with this sandbox."""
    buttons = [
        {
            "name": name,
            "target": of,
            "group": "Sandbox",
            "label": name,
            "title": "",
            "reason": "",
            "choices": [],
        }
        for name in names
    ]
    return {
        "turn": turn,
        "for": of,
        "buttons": buttons,
        "armed": None,
        "status": {"text": "", "tone": "quiet"},
    }


@pytest.fixture
def page():
    """Two sandboxes on a node; what can be done is known of the first."""
    rows = Rows(
        100.0,
        complete=True,
        cluster=ClusterRow(run=100.0, reachable=1, known=1),
        nodes={"alpha": NodeInfo("alpha", "tls://alpha", 1, "up", "healthy")},
        sandboxes={id: SandboxInfo(id, "running", node="alpha", epoch=1) for id in ("hall", "shop")},
    )
    traits = recorded(Playback(ClusterSnapshot().changed(rows, 1)).as_dict(), real=True)
    traits["view"] |= {"live": True, "n": 1, "now": time.time()}
    traits |= {"selected": "", "toolbar": toolbar(1, "hall", "move", "destroy")}
    with lab.browser_page(width=900) as opened:
        errors: list[str] = []
        opened.on("pageerror", lambda error: errors.append(str(error)))
        opened.evaluate("traits => { window.traits = traits }", traits)
        opened.add_style_tag(content=asset("dashboard.css"))
        opened.evaluate(START, asset("dashboard.js"))
        opened.locator("[data-thing=hall]").wait_for()
        yield opened
        assert errors == []


def test_escape_closes_the_panel_while_buttons_load(page):
    page.locator("[data-thing=hall]").press("Enter")
    page.locator("[data-action=move]").focus()
    # A response to an earlier selection.
    page.evaluate("toolbar => told(toolbar)", toolbar(2, "shop", "move"))
    assert page.locator(".actions button").count() == 0
    page.keyboard.press("Escape")
    assert page.locator(".details").is_hidden()
    assert page.evaluate("document.activeElement.dataset.thing") == "hall"


def test_a_button_keeps_the_focus_when_the_buttons_change(page):
    page.locator("[data-thing=hall]").press("Enter")
    page.locator("[data-action=move]").focus()
    page.evaluate("toolbar => told(toolbar)", toolbar(2, "hall", "restart", "move"))
    assert page.evaluate("document.activeElement.dataset.action") == "move"


def test_a_late_answer_is_not_shown_for_the_next_selection(page):
    page.evaluate("window.asked = {}; model.send = message => { asked[message?.key] = message?.id }")
    for key in ("hall", "shop"):
        page.locator(f"[data-thing={key}]").press("Enter")
    for key in ("shop", "hall"):
        body = json.dumps({"summary": [f"about {key}"]})
        page.evaluate("([key, body]) => heard['msg:custom']({ answer: asked[key], body })", [key, body])
    assert page.locator(".details .summary").inner_text() == "epoch 1 · about shop"


def test_a_click_counts_also_while_the_buttons_change(page):
    page.locator("[data-thing=hall]").click()
    page.evaluate("model.send = message => { window.sent = message }")
    page.locator("[data-action=destroy]").hover()
    page.mouse.down()
    page.evaluate("toolbar => told(toolbar)", toolbar(2, "hall", "destroy", "restart"))
    page.mouse.up()
    page.wait_for_function("window.sent?.press === 'destroy'")
    page.locator(".actions [data-action=restart]").wait_for()


def test_live_view_tracks_now_while_idle(page):
    behind = "Date.now() / 1000 - document.querySelector('.time').getAttribute('aria-valuenow')"
    assert 0 <= page.evaluate(behind) < 60


def test_in_a_narrow_view_the_panel_opens_below_a_stage_of_limited_height(page):
    page.set_viewport_size({"width": 420, "height": 650})
    failed = {f"box-{i}": {"node": "alpha", "epoch": 1, "status": "failed"} for i in range(40)}
    page.evaluate(TELL_SANDBOXES, failed)
    page.locator(".narrow [data-thing=box-30]").click()
    stage = page.locator(".scene").bounding_box()
    panel = page.locator(".details").bounding_box()
    assert stage["y"] + stage["height"] <= panel["y"] < 420
    in_view = "([top, bottom]) => { const { y } = document.querySelector('.chosen').getBoundingClientRect();"
    page.wait_for_function(f"{in_view} return top <= y && y < bottom }}", arg=[stage["y"], panel["y"]])


def test_stopped_cluster_is_not_live_and_has_no_actions(page):
    page.evaluate("""() => {
        const { view } = traits, glance = { tone: "wrong", text: "The cluster has stopped.", advice: "Begin one." };
        const alerts = [{ key: "a-1", text: "Node beta has failed.", known: null }];
        const rows = { ended: true, glance, alerts }, state = { ...view.state, ...rows };
        traits.past = "It ended.";
        traits.view = { ...view, state, n: 2, changes: [{ n: 2, at: state.at, rows }] };
        heard["change:view"]();
    }""")
    page.locator("h2", has_text="The cluster has stopped.").wait_for()
    assert page.locator(".clock").inner_text() == "last known"
    page.get_by_role("button", name="1 problem").click()
    assert page.locator(".wrong li").text_content() == "▲ Node beta has failed."
    assert page.locator(".wrong button").count() == 0


def test_view_without_kernel_is_not_live_and_has_no_actions(page):
    page.evaluate("kernelIs(null, 'busy')")
    assert page.locator(".clock").inner_text() == "live"
    page.locator("[data-thing=hall]").click()
    page.locator(".actions button").first.wait_for()
    page.evaluate("kernelIs(null, 'restarting')")
    page.locator("h2", has_text="The kernel has stopped.").wait_for()
    assert page.locator(".clock").inner_text() == "last known"
    assert page.locator(".advice").inner_text().endswith("Run the cell again for a live view.")
    assert page.locator(".actions button").count() == 0


#: Sends events with these sequence numbers.
TELL_EVENTS = """([first, last]) => {
    const { view } = traits, numbers = Array.from({ length: last - first + 1 }, (_, i) => first + i);
    const changes = numbers.map(n => ({ n, at: view.state.at, kind: "x", say: `event ${n}` }));
    traits.view = { ...view, n: last, changes };
    heard["change:view"]();
}"""


def test_feed_follows_newest_event_until_scrolled(page):
    log, reel = page.locator(".log"), page.locator(".reel")
    left = "one => -one.scrollTop"  # it begins at its end
    page.evaluate(TELL_EVENTS, [1, 20])
    log.get_by_text("event 20", exact=True).wait_for()
    assert reel.evaluate(left) < 2
    reel.evaluate("one => { one.scrollTop = -one.scrollHeight }")
    page.evaluate(TELL_EVENTS, [21, 21])
    log.get_by_text("event 21", exact=True).wait_for()
    assert reel.evaluate(left) > 100


def test_removed_lines_are_freed(page):
    devtools = page.context.new_cdp_session(page)

    def nodes_after(last: int) -> int:
        page.evaluate(TELL_EVENTS, [last - 99, last])
        page.locator(".log").get_by_text(f"event {last}", exact=True).wait_for()
        devtools.send("HeapProfiler.collectGarbage")
        return devtools.send("Memory.getDOMCounters")["nodes"]

    first, *_, last = map(nodes_after, range(100, 1100, 100))
    assert last < 2 * first


#: Sends new rows of sandboxes.
TELL_SANDBOXES = """sandboxes => {
    const { view } = traits, { state } = view, n = view.n + 1;
    const changes = [{ n, at: state.at, rows: { sandboxes } }], all = { ...state.sandboxes, ...sandboxes };
    traits.view = { ...view, n, changes, state: { ...state, sandboxes: all } };
    heard["change:view"]();
}"""


def test_a_change_of_one_sandbox_leaves_the_others_alone(page):
    page.evaluate("""() => {
        window.touched = [];
        const noted = changes => touched.push(...changes.map(({ target }) => target.closest(".sandbox").textContent));
        const all = { attributes: true, childList: true, characterData: true, subtree: true };
        for (const one of document.querySelectorAll(".sandbox")) new MutationObserver(noted).observe(one, all);
    }""")
    page.evaluate(TELL_SANDBOXES, {"hall": {"node": "alpha", "epoch": 2, "status": "running"}})
    page.locator("[data-thing=hall][data-epoch='2']").wait_for()
    assert {text[:4] for text in page.evaluate("touched")} == {"hall"}


def test_unfolding_a_node_shows_all_its_sandboxes(page):
    more = {f"box-{i}": {"node": "alpha", "epoch": 1, "status": "running"} for i in range(40)}
    page.evaluate(TELL_SANDBOXES, more)
    page.locator("[data-more]").click()
    page.locator("[data-thing=box-39]").wait_for()
    assert page.locator(".sandbox").count() == 42
