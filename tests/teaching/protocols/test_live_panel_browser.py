"""The live panel in JupyterLab, on a real cluster."""

import shutil

import pytest

from tests.support.teaching.live_page import HASTY_RAFT, LivePage
from tests.support.views import lab

pytestmark = [*lab.marks(), pytest.mark.full]
OPENING = 'import superlearner as sl\ncluster = sl.Cluster(3)\nq = sl.lesson("21", cluster)'
PREVIEW = """\
import superlearner as sl
from superlearner.teaching.content.raft_preview import raft_preview
raft_preview(sl.Cluster(3))
"""


def test_buttons_expose_a_raft_that_commits_without_a_majority(tmp_path):
    from playwright.sync_api import expect

    lab.write_notebook(tmp_path / "raft.ipynb", OPENING, 'q.finale("backtrack", None)', HASTY_RAFT)
    with lab.jupyterlab(tmp_path) as url, lab.browser_page(1366, 650) as page:
        page.set_default_timeout(90_000)
        lab.open_notebook(page, url, "raft.ipynb")
        lab.start_all(page)
        live = LivePage(page)
        live.wait_for("A script injects the faults")
        page.get_by_text("The worked Raft survived the script").locator("visible=true").first.wait_for()
        page.get_by_text("[3]:").wait_for(state="attached")

        live.start()
        live.wait_for("Your Raft on the real cluster")
        old = live.leader()
        live.press(f"Cut off {old}")
        live.leader(other_than=old)
        live.press(f"Order at {old}")
        live.wait_for("was committed twice")
        page.get_by_text("This verdict is about the scripted run").locator("visible=true").wait_for()
        live.panel.locator(".picture.alarm .marked").first.wait_for()
        page.wait_for_function("document.querySelector('.sl-live')?.offsetHeight < 530")

        live.press("Watch again")
        live.panel.locator(".clip-pictures").wait_for()
        page.wait_for_timeout(500)  # the debugger scrolls itself into view
        expect(live.button("Back to the picture")).to_be_in_viewport(ratio=1)
        live.press("Back to the picture")

        is_saved = "JSON.stringify(jupyterapp.shell.currentWidget.model.toJSON()).includes('You pressed')"
        page.wait_for_function(is_saved)
        page.evaluate("jupyterapp.shell.currentWidget.context.save()")
        shutil.copy(tmp_path / "raft.ipynb", tmp_path / "saved.ipynb")
        lab.open_notebook(page, url, "saved.ipynb")
        replay = page.locator(".sl-film")
        replay.get_by_text("These reports break a requirement.").wait_for()
        replay.get_by_role("button", name="Previous").click()
        replay.get_by_text(f"You pressed “Order at {old}”.").wait_for()


def test_an_overwritten_entry_leaves_a_trace_and_can_be_watched_again(tmp_path):
    lab.write_notebook(tmp_path / "raft.ipynb", PREVIEW)
    with lab.jupyterlab(tmp_path) as url, lab.browser_page(1366, 650) as page:
        page.set_default_timeout(90_000)
        lab.open_notebook(page, url, "raft.ipynb")
        lab.start_all(page)
        live = LivePage(page)
        live.start()
        old = live.leader()
        live.press(f"Cut off {old}")
        live.leader(other_than=old)
        live.press(f"Order at {old}")
        live.panel.locator(".tile", has_text="seat 1").wait_for()
        live.press(f"Heal {old}")
        live.panel.locator(".tile del", has_text="seat 1").wait_for()
        assert not live.panel.locator(".sl-chart").is_visible()

        live.press("Watch again")
        live.panel.locator(".card.received", has_text=f"{old} receives append").locator(
            ".field"
        ).first.wait_for()
        live.panel.locator(".card.state del", has_text="seat 1").wait_for()
        assert live.panel.locator(".sl-goal").is_visible()
        live.panel.get_by_role("button", name="Before").click()
        live.panel.locator(".clip-pictures .tile b", has_text="seat 1").wait_for()
        live.press("Back to the picture")
        live.panel.get_by_text("Keep sending").click()
        live.panel.locator(".sl-chart").wait_for()

        page.evaluate("jupyterapp.shell.currentWidget.sessionContext.restartKernel()")
        live.button("Finish and judge").wait_for(state="hidden")
        assert "kernel has restarted" in live.panel.evaluate(
            "panel => getComputedStyle(panel, '::before').content"
        )
