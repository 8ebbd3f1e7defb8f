"""The page's layout, and its messages when the server is unreachable, in headless Chromium."""

import json
from dataclasses import replace

import pytest

from superlearner.core.history import Event
from superlearner.core.info import NodeInfo, SandboxInfo
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.snapshot.rows import ClusterRow, Rows, with_rows
from superlearner.views.stage.playback import Playback
from superlearner.views.web.page import live_page, recorded
from superlearner.views.web.page import page as page_of
from tests.support.views import lab
from tests.support.views.static import served

pytestmark = [*lab.marks(), pytest.mark.full]

NODES = {name: NodeInfo(name, f"tls://{name}", 1, "up", "healthy") for name in ("alpha", "beta")}
#: On beta, so that alpha's column has the most in it.
MANY = {f"shop-{number}": SandboxInfo(f"shop-{number}", "running", "beta", epoch=1) for number in range(12)}
WHY = "its child 'till' did not start: ValueError: no key for the till that stands beside the door"
KIOSK = SandboxInfo("kiosk", "failed", epoch=6, reason=WHY)


def run(**sandboxes: SandboxInfo) -> ClusterSnapshot:
    cluster = ClusterRow(run=100.0, reachable=2, known=2)
    return ClusterSnapshot().changed(Rows(100.0, True, cluster, NODES, sandboxes), 1)


@pytest.fixture(scope="module")
def page():
    with lab.browser_page(width=900) as opened:
        errors: list[str] = []
        opened.on("pageerror", lambda error: errors.append(str(error)))
        yield opened
        assert errors == []


def show(page, folder, record: Playback) -> None:
    file = folder / "run.html"
    file.write_text(page_of(recorded(record.as_dict(), real=True), "A run"), "utf-8")
    page.goto(file.as_uri())


def test_failed_sandbox_shows_reason_outside_node_columns(page, tmp_path):
    show(page, tmp_path, Playback(run(kiosk=KIOSK)))
    kiosk = page.locator("[data-thing=kiosk]")
    assert "its child 'till' did not start" in kiosk.text_content()
    assert page.get_by_role("button", name=WHY).get_attribute("data-thing") == "kiosk"
    width = page.locator(".stage").bounding_box()["width"]
    line = page.locator(".unplaced").bounding_box()
    assert line["width"] > width * 0.9, "it separates them from the nodes, across all columns"
    assert line["y"] < kiosk.bounding_box()["y"]


def test_stage_reclaims_space_of_destroyed_sandboxes(page, tmp_path):
    picture = run(**MANY)
    record = Playback(picture)
    gone = with_rows(Event("sandbox_destroyed", 2, 101.0), Rows(at=101.0, sandboxes=dict.fromkeys(MANY)))
    record.add(gone, picture.after(gone))
    page.clock.install()
    show(page, tmp_path, record)
    stage, slider = page.locator(".stage"), page.get_by_role("slider")
    low = stage.bounding_box()["height"]
    slider.press("Home")
    page.wait_for_function(
        "low => parseFloat(document.querySelector('.stage').style.minHeight) > low", arg=low
    )
    high = stage.bounding_box()["height"]
    slider.press("End")
    assert stage.bounding_box()["height"] == high > low, "the layout does not jump immediately"
    page.screenshot()  # a frame, in which the stage notices its new height
    page.clock.fast_forward(11_000)
    assert stage.bounding_box()["height"] == low


def test_page_shows_how_to_restart_stopped_server(page, tmp_path):
    picture = run()
    record = Playback(replace(picture, cluster=replace(picture.cluster, control_plane="ended")))
    traits = recorded(record.as_dict(), real=True)
    traits["view"] |= {"live": True}
    unsent = [json.dumps({**traits, "record": record.as_dict(), "now": 100.0})]

    def end(socket) -> None:
        if unsent:  # a server that has stopped answers no reconnect
            socket.send(unsent.pop())
        socket.close()

    (tmp_path / "dashboard.html").write_text(live_page()[0], "utf-8")
    page.route_web_socket("**/live*", end)
    with served(tmp_path) as server:
        page.goto(f"http://127.0.0.1:{server.server_port}/dashboard.html")
        page.locator("h2", has_text="The cluster has stopped.").wait_for()
        page.locator(".advice", has_text="superlearner lab").wait_for()
