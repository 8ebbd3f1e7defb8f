"""The stage in headless Chromium: it says what its text version and its still image say, to everyone."""

import shutil
import xml.etree.ElementTree as ET
from dataclasses import replace
from pathlib import Path

import pytest

import superlearner as sl
from superlearner.core.history import Event
from superlearner.core.info import NodeInfo, SandboxInfo
from superlearner.core.message_reports import TRACED
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.snapshot.rows import ClusterRow, Rows
from superlearner.teaching.content.shop import Hall
from superlearner.testing import VirtualCluster
from superlearner.views.replay.recording import Recording
from superlearner.views.replay.storyboard import Storyboard, opened_state
from superlearner.views.stage.layout import text
from superlearner.views.stage.playback import Playback, playback_of
from superlearner.views.stage.still import still
from superlearner.views.web.page import page as page_of
from superlearner.views.web.page import recorded
from tests.support.views import lab
from tests.support.views.accessibility import violations_in_both_themes

pytestmark = lab.marks()

JOURNALS = sorted(Path(__file__).parents[1].glob("released/*/state/journal.sqlite"))
#: The number of nodes, a fault, words of the step to stop at, and what all three renderings must say there.
SCENES = {
    "killed": (
        3,
        lambda cluster: cluster.chaos.kill_node("alpha"),
        "restarts on",
        [
            "killed",
            "✕ lost",
            "restored 3 from beta's checkpoint",
            "shop → beta",
            "saved: 3",
            "reaches 2 of 3 nodes",
        ],
    ),
    "cut off": (
        3,
        lambda cluster: cluster.chaos.partition([["alpha"]]),
        "no heartbeats",
        ["1 of 3 nodes", "no majority", "as last reported", "lease ends in", "shop → alpha"],
    ),
    "three sides": (
        7,
        lambda cluster: cluster.chaos.partition([["alpha"], ["beta", "gamma"]]),
        "restarts on",
        ["1 of 7 nodes", "2 of 7 nodes", "4 of 7 nodes", "declared lost", "lease expired"],
    ),
    "one way": (
        4,
        lambda cluster: cluster.chaos.cut("gamma", "beta", one_way=True),
        "is cut",
        ["✕ cut one way"],
    ),
    "migrating": (
        3,
        lambda cluster: cluster.migrate_sandbox("shop", "gamma"),
        "is copied",
        ["copy the state", "saved: 5", "saved: 3", "shop → alpha"],
    ),
    "held": (
        3,
        lambda cluster: (cluster.chaos.hold("shop", 60), cluster.chaos.kill_node("alpha")),
        "the next step",
        ["not started yet", "shop → beta"],
    ),
}


def scene(name):
    nodes, fault, words, _ = SCENES[name]
    with VirtualCluster(nodes=nodes) as cluster, Recording(cluster) as recording:
        options = {"node": "alpha", "checkpoint": sl.Checkpoint(every=None), "labels": {TRACED: "yes"}}
        shop = cluster.create_sandbox("shop", Hall, **options)
        for seat in range(1, 6):
            shop.call("Hall", "buy")
            if seat == 3:
                shop.checkpoint()
        fault(cluster)
        cluster.sleep(6)
    view = Storyboard(recording).view()
    view["opened"] = next(number for number, step in enumerate(view["steps"]) if words in step["text"])
    state = Playback(ClusterSnapshot()).state | opened_state(view)
    callers = {"shop": {"waiting": 9, "since": state["at"] - 2.2, "noun": "customer"}}
    return state | {"callers": callers, "glance": {"text": "A scene."}}


@pytest.fixture(scope="module")
def page():
    with lab.browser_page(1366, 650) as opened:
        errors: list[str] = []
        opened.on("pageerror", lambda error: errors.append(str(error)))
        yield opened
        assert errors == []


@pytest.fixture
def show(page, tmp_path):
    def show(state=None, record=None):
        record = record or Playback(ClusterSnapshot()).as_dict() | {"start": state}
        file = tmp_path / "run.html"
        file.write_text(page_of(recorded(record, real=False), "A run"), "utf-8")
        page.set_viewport_size({"width": 1366, "height": 650})
        page.goto(file.as_uri())
        page.locator(".node-card").first.wait_for()
        return page.locator(".stage")

    return show


def renderings(state, stage):
    image = " ".join(one.text or "" for one in ET.fromstring(still(state, real=False)).findall(".//{*}text"))
    return stage.inner_text(), text(state), image


@pytest.mark.full_after(2)
@pytest.mark.parametrize("name", SCENES)
def test_picture_text_and_still_image_agree_at_any_width(page, show, name):
    state = scene(name)
    stage = show(state)
    for said in renderings(state, stage):
        for phrase in [*SCENES[name][-1], "9 customers wait, the first for 2.2 s"]:
            assert phrase in said
    drawn = stage.locator("[data-checkpoint] .saved").evaluate_all(
        "marks => marks.map(mark => [mark.closest('[data-node]').dataset.node, mark.textContent])"
    )
    saved = state["sandboxes"]["shop"]["saved"]
    assert dict(drawn) == {node: f"saved: {one['value']}" for one in saved for node in one["nodes"]}
    assert stage.locator(".wire.alarm").count() == (name == "one way")

    page.set_viewport_size({"width": 320, "height": 650})
    page.wait_for_function("""() => [...document.querySelectorAll(".stage, .stage .name")].every(
        (one) => one.scrollWidth <= one.clientWidth && (one.matches(".stage") || one.clientHeight < 20))""")


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=() if name == "killed" else pytest.mark.full) for name in SCENES]
)
def test_axe_finds_nothing(page, show, name):
    show(scene(name))
    assert violations_in_both_themes(page) == []


def test_layers_and_labels_apply_to_all_renderings(show):
    state = scene("killed") | {"layers": [], "labels": {"shop": "<b>till</b>"}}
    for said in renderings(state, show(state)):
        assert "<b>till</b>" in said
        assert not [
            word for word in ("saved", "restored", "scheduler", "epoch", "root", "wait") if word in said
        ]


def test_state_travels_unless_motion_is_reduced(page, show):
    state = scene("migrating")
    for preference, moving in (("reduce", False), ("no-preference", True)):
        page.emulate_media(reduced_motion=preference)
        name = (
            show(state).locator(".forth").evaluate("one => getComputedStyle(one, '::before').animationName")
        )
        assert (name != "none") == moving


def crowd():
    nodes = {name: NodeInfo(name, "", 1, "up", "healthy") for name in ("alpha", "beta")}
    carts = {f"cart-{n}": SandboxInfo(f"cart-{n}", "running", "alpha", epoch=1) for n in range(60)}
    carts["cart-57"] = replace(carts["cart-57"], status="suspended")
    return ClusterSnapshot().changed(Rows(100.0, True, ClusterRow(reachable=2, known=2), nodes, carts), 1)


def test_folded_list_keeps_trouble_and_the_selection(page, show):
    from playwright.sync_api import expect

    stage = show(Playback(crowd()).state)
    expect(stage.locator("[data-thing=cart-57]")).to_be_visible()
    expect(stage.locator("[data-thing=cart-41]")).to_have_count(0)
    stage.locator("[data-more]").press("Enter")
    expect(stage.locator(".sandbox")).to_have_count(60)
    stage.locator("[data-thing=cart-40]").press("ArrowDown")
    expect(stage.locator("[data-thing=cart-41]")).to_be_focused()
    stage.locator("[data-more]").press("Enter")
    expect(stage.locator("[data-thing=cart-40]")).to_have_count(0)
    expect(stage.locator("[tabindex='0']")).to_have_attribute("data-thing", "cart-41")
    page.get_by_placeholder("Find a sandbox").fill("CART-33")
    expect(stage.locator(".sandbox .name")).to_have_text(["cart-33", "cart-41"])


def test_focus_follows_a_sandbox_to_another_node(page, show):
    from playwright.sync_api import expect

    before = crowd()
    playback = Playback(before)
    moved = Rows(101.0, sandboxes={"cart-0": SandboxInfo("cart-0", "running", "beta", epoch=2)})
    playback.add(Event("sandbox_restarted", 2, 101.0, sandbox="cart-0"), before.changed(moved, 2))
    stage = show(record=playback.as_dict())
    stage.locator("[data-node=beta] [data-thing=cart-0]").focus()
    stage.evaluate("one => one.dispatchEvent(new CustomEvent('sl-seek', {detail: 100, bubbles: true}))")
    expect(stage.locator("[data-node=alpha] [data-thing=cart-0]")).to_be_focused()


@pytest.mark.parametrize(
    "journal",
    [
        pytest.param(one, marks=() if one == JOURNALS[0] else pytest.mark.full, id=one.parts[-3])
        for one in JOURNALS
    ],
)
def test_journal_of_a_release_displays_without_invented_values(show, tmp_path, journal):
    for file in journal.parent.glob("journal.sqlite*"):
        shutil.copy(file, tmp_path)
    record = playback_of(sl.open_history(tmp_path))
    seen = show(record=record).evaluate(
        """(stage, times) => times.map((detail) => {
            stage.dispatchEvent(new CustomEvent("sl-seek", {detail, bubbles: true}));
            return stage.textContent;
        }).join()""",
        [change["at"] for change in record["changes"]],
    )
    assert "front" in seen
    assert not [word for word in ("saved:", "undefined", "NaN", "from None") if word in seen]
