"""Metrics on the time axis and in tables, for a saved run in headless Chromium."""

import csv
import os
from dataclasses import replace
from pathlib import Path

import pytest

from superlearner.core.history import Event
from superlearner.core.info import NodeInfo, SandboxInfo
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.snapshot.rows import ClusterRow, Rows, with_rows
from superlearner.views.stage.playback import Playback
from superlearner.views.web.page import page as page_of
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

MIB = 2**20
#: What is known of a process that has failed, with many steps.
FAILED = {
    "message": "call 'milk'",
    "state": "{'tea': 2}",
    "traceback": "\n".join(f'File "/home/ann/shop.py", line {line}, in sell' for line in range(1, 9)),
}


def sample(at: float, cpu: float, **sandboxes: tuple[float, float | None]) -> dict:
    """Return what a node measures."""
    figures = {
        id: {"memory": 7 * MIB, "cpu": cpu / 100, "calls": calls, "latency": latency}
        for id, (calls, latency) in sandboxes.items()
    }
    return {"at": at, "cpu": cpu, "memory": 64 * MIB, "network": None, "delay": 0.002, "sandboxes": figures}


@pytest.fixture(scope="module")
def shared_page(tmp_path_factory):
    """Twenty seconds of two nodes; for eight of them beta was not measured, and in the end it is lost."""
    nodes = {name: NodeInfo(name, f"tls://{name}", 1, "up", "healthy") for name in ("alpha", "beta")}
    sandboxes = {
        id: SandboxInfo(id, "running", node=node, epoch=1)
        for id, node in (("shop", "alpha"), ("hall", "beta"))
    }
    rows = Rows(
        100.0,
        complete=True,
        cluster=ClusterRow(run=100.0, reachable=2, known=2),
        nodes=nodes,
        sandboxes=sandboxes,
    )
    picture = ClusterSnapshot().changed(
        replace(rows, nodes=nodes | {"old": replace(nodes["beta"], name="old")}), 1
    )
    record, lost = Playback(picture), replace(nodes["beta"], status="down")
    for event in (
        with_rows(Event("node_forgotten", 2, 101.0, node="old"), Rows(at=101.0, nodes={"old": None})),
        with_rows(Event("node_lost", 3, 120.5, node="beta"), Rows(at=120.5, nodes={"beta": lost})),
        with_rows(
            Event("process_exited", 4, 120.5, sandbox="shop", name="till", detail=FAILED), Rows(at=120.5)
        ),
    ):
        picture = picture.after(event)
        record.add(event, picture)
    metrics = {
        "alpha": [sample(100.0 + i, 5.0, shop=(50.0, 0.02)) for i in range(0, 21, 2)],
        "beta": [sample(100.0 + i, 80.0, hall=(0.0, None)) for i in range(0, 21, 2) if not 6 < i < 16],
    }
    record.measure(metrics)
    scores = [
        {"node": "alpha", "total": 0.9, "reason": "the freest"},
        {"node": "beta", "total": 0.0, "reason": "it is full"},
    ]
    record.place([Event("sandbox_created", 1, 100.0, sandbox="shop", detail={"placement": scores})])
    with lab.browser_page(width=900) as opened:
        errors: list[str] = []
        opened.on("pageerror", lambda error: errors.append(str(error)))
        opened.goto(saved(record, tmp_path_factory.mktemp("run")))
        yield opened
        assert errors == []


def saved(record: Playback, folder: Path) -> str:
    """Save a run as a page, and return its address."""
    file = folder / "run.html"
    file.write_text(page_of(recorded(record.as_dict(), real=True), "Twenty seconds"), "utf-8")
    return file.as_uri()


def legend(page, name: str) -> list[str]:
    return page.locator("figure", has_text=name).locator(".legend span").all_inner_texts()


@pytest.fixture
def page(shared_page):
    """The page as it was first loaded, whatever an earlier test has done with it."""
    shared_page.reload()
    shared_page.get_by_role("slider").wait_for()
    return shared_page


def go_to(page, share: float) -> None:
    """Click on the metrics, at this fraction of the whole run."""
    box = page.locator(".figures svg").first.bounding_box()
    page.mouse.click(box["x"] + box["width"] * share, box["y"] + 10)
    page.mouse.move(0, 0)


def test_metrics_follow_cursor_and_missing_ones_are_dashes(page):
    go_to(page, 0.2)
    assert legend(page, "Top calls") == ["shop 50/s", "hall 0/s"]
    page.locator("[data-thing='@beta']").press("Enter")
    assert legend(page, "beta: CPU") == ["used 80 %"]
    assert legend(page, "beta: network") == ["traffic –"]
    go_to(page, 0.7)  # beta is silent
    assert legend(page, "beta: CPU") == ["used –"]
    page.get_by_role("slider").press("End")  # beta is lost
    assert legend(page, "beta: CPU") == ["used –"]


def test_busy_sandbox_shows_its_usage(page):
    told = page.locator(".stage [data-thing=hall] .remark")
    go_to(page, 0.2)
    assert told.all_inner_texts() == ["CPU 80 %", "epoch 1"]
    go_to(page, 0.7)  # beta is silent
    assert told.all_inner_texts() == ["epoch 1"]


def test_a_node_that_has_left_keeps_its_past_on_the_time_axis(page):
    page.get_by_role("slider").press("End")
    assert page.locator(".stage [data-thing='@old']").count() == 0
    assert page.locator(".time text", has_text="old").count() == 1


def test_node_status_never_hides_sandbox_path(page):
    page.get_by_role("button", name="6 s").click()
    page.get_by_role("button", name="all", exact=True).click()  # these bars are redrawn
    assert page.locator(".time .life").count() == 3
    behind = "way => [...document.querySelectorAll('.time .life')].every(bar => bar.compareDocumentPosition(way) & 4)"
    assert page.locator(".time .home").evaluate(behind)


def test_click_gives_recording_keyboard_focus(page):
    page.get_by_role("slider").press("End")
    page.locator(".stage [data-thing='@alpha']").click()
    last = page.locator(".clock").inner_text()
    page.keyboard.press("Home")
    assert page.locator(".clock").inner_text() < last


def test_hover_reads_another_time_without_moving_cursor(page):
    go_to(page, 0.7)
    cursor = page.locator(".clock").inner_text()
    box = page.locator(".figures svg").first.bounding_box()
    page.mouse.move(box["x"] + box["width"] * 0.2, box["y"] + 10)
    assert legend(page, "Top calls")[1] == "hall 0/s"
    assert page.locator(".clock").inner_text() == cursor
    page.mouse.move(0, 0)
    assert legend(page, "Top calls")[1] == "hall –"


def test_charts_and_events_follow_a_selection_from_a_legend(page):
    events = page.locator(".log")
    assert "till" in events.inner_text()
    page.locator(".legend").get_by_role("button", name="hall").first.press("Enter")
    assert page.locator("figcaption b").first.inner_text() == "hall: calls"
    assert "beta" in events.inner_text(), "its node was lost"
    assert "till" not in events.inner_text()


def test_tables_sort_and_filter_at_the_moment_of_the_cursor(page):
    go_to(page, 0.2)
    page.get_by_text("Tables").click()
    names = page.locator("table[aria-label=nodes] tbody th")
    names.first.wait_for()
    assert names.all_inner_texts() == ["alpha", "beta"]
    page.locator("table[aria-label=nodes] thead").get_by_text("cpu").click()
    assert names.all_inner_texts() == ["beta", "alpha"]
    page.get_by_placeholder("Filter").fill("hall")
    (row,) = page.locator("table[aria-label=sandboxes] tbody tr").all_inner_texts()
    assert row.split() == ["hall", "running", "beta", "1", "0", "0/s", "–", "80", "%", "7.0", "MiB"]
    page.get_by_placeholder("Filter").fill("")


def test_name_in_table_selects_it_on_stage(page):
    page.locator("details.tables").evaluate("one => { one.open = true }")
    page.set_viewport_size({"width": 900, "height": 300})
    page.locator("table[aria-label=sandboxes]").get_by_role("button", name="hall").click()
    page.wait_for_function(
        """() => {
            const { top, bottom } = document.querySelector(".stage [data-thing=hall].chosen").getBoundingClientRect();
            return top >= 0 && bottom <= innerHeight;
        }"""
    )
    page.set_viewport_size({"width": 900, "height": 1500})


def shown(page, table: str) -> list[str]:
    return page.locator(f"table[aria-label={table}] tbody th").all_inner_texts()


def test_the_filter_takes_words_and_columns_and_says_how_it_reads_them(page):
    go_to(page, 0.2)
    page.locator("details.tables").evaluate("one => { one.open = true }")
    page.get_by_placeholder("Filter").fill("node:beta running")
    page.get_by_text("Rows matching “beta” in node and “running”.").wait_for()
    assert (shown(page, "sandboxes"), shown(page, "nodes")) == (["hall"], [])
    page.get_by_placeholder("Filter").fill("planet:beta")  # no column: it may be a part of a name
    page.get_by_text("Rows matching “planet:beta”. There is no column “planet”.").wait_for()
    assert shown(page, "sandboxes") == []
    page.get_by_placeholder("Filter").fill("")


def test_count_toggles_status_filter(page):
    page.locator("details.tables").evaluate("one => { one.open = true }")
    page.get_by_role("slider").press("End")  # beta is lost
    counts = page.get_by_role("group", name="nodes by state")
    assert counts.inner_text().split("\n") == ["2 nodes", "1 up", "1 ✕ lost"]
    counts.get_by_text("1 ✕ lost").click()
    assert (shown(page, "nodes"), shown(page, "sandboxes")) == (["beta"], ["hall", "shop"])
    go_to(page, 0.2)
    assert counts.get_by_role("button", pressed=True).inner_text() == "0 ✕ lost"
    counts.get_by_role("button", pressed=True).click()
    assert sorted(shown(page, "nodes")) == ["alpha", "beta"]


def times(page) -> list[str]:
    return sorted(page.locator(".time text.middle").all_text_contents())


def drag(page, start: float, end: float, y: int = 6) -> None:
    """Drag over the time axis, between these fractions of its range."""
    box, gutter = page.locator(".time > svg").bounding_box(), 90
    first, last = (box["x"] + gutter + (box["width"] - gutter) * share for share in (start, end))
    page.mouse.move(first, box["y"] + y)
    page.mouse.down()
    page.mouse.move(last, box["y"] + y, steps=4)
    page.mouse.up()
    page.mouse.move(0, 0)


def test_drag_zooms_above_axis_and_seeks_below(page):
    page.get_by_role("button", name="all", exact=True).click()
    go_to(page, 0.5)
    whole, at = times(page), page.locator(".clock").inner_text()
    line = page.locator(".figures .series").nth(1).get_attribute("d")
    drag(page, 0.6, 0.4)
    near = times(page)
    assert (near[0] > whole[0], near[-1] < whole[-1]) == (True, True)
    assert page.locator(".clock").inner_text() == at
    assert page.locator(".figures .series").nth(1).get_attribute("d") != line
    drag(page, 0.5, 0.9, y=30)
    assert page.locator(".clock").inner_text() > at
    page.get_by_role("button", name="Zoom out").click()
    assert times(page) == whole
    assert page.get_by_role("button", name="Zoom out").count() == 0


def test_the_keyboard_zooms_around_the_moment_and_back(page):
    go_to(page, 0.5)
    time = page.get_by_role("slider")
    time.press("+")
    time.press("+")
    assert time.get_attribute("aria-valuetext").endswith(", 5.1 s shown")
    time.press("-")
    assert time.get_attribute("aria-valuetext").endswith(", 10.3 s shown")
    time.press("Escape")
    assert "shown" not in time.get_attribute("aria-valuetext")


def test_the_measurements_are_saved_as_csv(page):
    page.locator("details.tables").evaluate("one => { one.open = true }")
    with page.expect_download() as download:
        page.get_by_text("Save metrics as CSV").click()
    with Path(download.value.path()).open(encoding="utf-8", newline="") as file:
        rows = list(csv.DictReader(file))
    shop = [row for row in rows if row["name"] == "shop"]
    assert len(shop) == 11
    assert (float(shop[0]["calls"]), float(shop[0]["latency"]), shop[0]["network"]) == (50.0, 0.02, "")


def test_selected_sandbox_explains_its_placement(page):
    go_to(page, 0.5)
    page.locator("[data-thing=shop]").click()
    page.get_by_role("tab", name="Story").click()
    scores = page.locator(".placement").inner_text().split("\n")
    assert scores == ["alpha", "0.900", "the freest", "beta", "–", "it is full"]


def test_a_quiet_time_is_played_faster(page):
    """Twenty seconds without an event take less than five."""
    page.get_by_role("slider").press("Home")
    page.get_by_role("button", name="Play").click()
    page.locator("h2", has_text="beta is lost").wait_for(timeout=10_000)


def test_exit_expands_to_show_process_activity(page):
    page.locator(".log summary").click()
    page.get_by_text("It was handling call 'milk'; its state was {'tea': 2}.").wait_for()
    inside = page.locator(".reel").bounding_box()
    word = page.locator(".log summary").bounding_box()
    assert inside["y"] - 1 <= word["y"] <= inside["y"] + inside["height"] - word["height"]


def test_crash_loop_has_one_line_that_stays_expanded(page, tmp_path):
    cluster = ClusterRow(run=100.0, reachable=1, known=1)
    nodes = {"alpha": NodeInfo("alpha", "tls://alpha", 1, "up", "healthy")}
    sandboxes = {"shop": SandboxInfo("shop", "running", node="alpha", epoch=1)}
    picture = ClusterSnapshot().changed(Rows(100.0, True, cluster, nodes, sandboxes), 1)
    record = Playback(picture)
    for seq in range(2, 8):
        detail = {**FAILED, "path": ["till"]}
        failed = Event(
            "process_exited", seq, 100.0 + seq, sandbox="shop", name="till", reason="oh", detail=detail
        )
        record.add(failed, picture)
    page = page.context.browser.new_page()
    page.goto(saved(record, tmp_path))
    for _ in range(2):
        page.get_by_role("slider").press("ArrowLeft")
    lines = page.locator(".log li")
    assert lines.count() == 3
    lines.last.get_by_text("what it was doing").click()
    page.get_by_role("slider").press("End")
    assert lines.count() == 3
    assert lines.last.get_by_text("It was handling call 'milk'").is_visible()
    lines.last.get_by_text("what it was doing").click()
    page.get_by_role("slider").press("Home")
    page.get_by_role("slider").press("End")
    assert lines.last.get_by_text("and 3 more").is_visible()
    page.close()


def test_charts_agree_on_colours_and_prefer_live_sandboxes_under_short_names(shared_page, tmp_path):
    live = ["a", "b", "c", "lesson-06-3f2a91"]
    rows = Rows(
        100.0,
        complete=True,
        cluster=ClusterRow(run=100.0, reachable=1, known=1),
        nodes={"alpha": NodeInfo("alpha", "tls://alpha", 1, "up", "healthy")},
        sandboxes={id: SandboxInfo(id, "running", node="alpha", epoch=1) for id in live},
    )
    snapshot = ClusterSnapshot().changed(rows, 1)
    record = Playback(snapshot)
    last = with_rows(Event("node_joined", 2, 109.0, node="alpha"), Rows(at=109.0))
    record.add(last, snapshot.after(last))
    loads = {id: (10.0 + rank, 0.1 / (1 + rank)) for rank, id in enumerate(live)} | {"deleted": (99.0, 9.0)}
    record.measure({"alpha": [sample(100.0 + second, 5.0, **loads) for second in range(0, 9, 2)]})
    page = shared_page.context.browser.new_page()
    try:
        page.goto(saved(record, tmp_path))
        page.get_by_role("slider").press("End")
        page.locator(".figures .legend span").first.wait_for()
        entries = page.locator(".figures .legend span").evaluate_all(
            "all => all.map(one => [one.firstChild.textContent, getComputedStyle(one, '::before').borderTopColor])"
        )
    finally:
        page.close()
    colours = dict(entries)
    assert colours.keys() == {"a", "b", "c", "lesson-06"}
    assert all(colours[name] == colour for name, colour in entries)
    assert len(set(colours.values())) == len(colours)
