"""A learner returns to the middle of a lesson, with a new kernel.

With ``--basetemp DIR``, screenshots stay in that directory.
"""

import shutil

import pytest

from superlearner.teaching import Progress
from superlearner.teaching.definition.progress_path import PROGRESS_VARIABLE
from tests.support.pace import scaled
from tests.support.teaching.course_lab import wait_until_in_view
from tests.support.views import lab

pytestmark = lab.marks()

TOUR = "00_start_here"
FIRST = "01_a_process_that_dies"
THIRD = "03_back_to_life"
RAFT = "21_replicate_a_log"
RUN = "Run what it needs"


@pytest.fixture
def visit(tmp_path, monkeypatch):
    """Return a function that opens a notebook, and returns the page and its Course panel."""
    (tmp_path / "notebooks").mkdir()
    for name in (TOUR, FIRST, THIRD, RAFT):
        shutil.copy(lab.ROOT / "notebooks" / f"{name}.ipynb", tmp_path / "notebooks")
    monkeypatch.setenv("SUPERLEARNER_WORK_DIR", "notebooks")
    monkeypatch.setenv("SUPERLEARNER_SIMULATED", "1")
    monkeypatch.setenv(PROGRESS_VARIABLE, str(tmp_path / ".data/progress.json"))
    with lab.jupyterlab(tmp_path) as url, lab.browser_page(1366, 650) as page:
        page.set_default_timeout(scaled(60_000))

        def visit(name: str):
            page.goto(f"{url}/lab/tree/notebooks/{name}.ipynb?token={lab.TOKEN}")
            lab.wait_for_kernel(page, scaled(60_000))
            panel = page.get_by_role("region", name="Course", exact=True)
            panel.locator(".sl-course-current").wait_for()
            return page, panel

        yield visit


def cell(page, source: str):
    return page.locator(".jp-CodeCell", has=page.locator(".cm-content", has_text=source))


@pytest.mark.full
def test_a_name_error_offers_the_cells_above_and_reveals_no_answer(visit, tmp_path):
    page, panel = visit(FIRST)
    bar = page.locator(".sl-resume")
    panel.get_by_role("button", name="Kill the sandbox").click()
    bar.get_by_role("button", name="Not now").click()

    experiment = cell(page, 'q.experiment("program")')
    experiment.locator(".cm-content").press("Shift+Enter")
    bar.get_by_text("This cell needs code").wait_for()
    page.screenshot(path=tmp_path / "name_error.png")
    assert "Run All Above" not in experiment.inner_text()
    bar.get_by_role("button", name=RUN).click()
    wait_until_in_view(experiment.locator(".sl-held"))
    page.screenshot(path=tmp_path / "held.png")
    assert Progress().entries(FIRST).keys().isdisjoint({"process", "program"})

    experiment.get_by_role("radio", name="The value in the checkpoint").click()
    experiment.get_by_text("You predict:").wait_for()
    page.keyboard.press("Shift+Enter")
    experiment.locator(".sl-verdict", has_text="as predicted").wait_for()

    page.evaluate("jupyterapp.shell.currentWidget.sessionContext.restartKernel()")
    experiment.locator(".cm-content").fill("misspelt")
    page.keyboard.press("Shift+Enter")
    cell(page, "misspelt").get_by_text("No cell has run without an error").wait_for()
    assert bar.count() == 0


@pytest.mark.full
def test_running_what_a_step_needs_stops_for_a_prediction(visit, tmp_path):
    page, panel = visit(THIRD)
    bar = page.locator(".sl-resume")
    panel.get_by_role("button", name="In practice").click()
    bar.get_by_role("button", name=RUN).press("Enter")
    bar.get_by_text("Predict first").wait_for()
    experiment = page.locator(".jp-CodeCell.jp-mod-active", has=page.locator(".sl-held"))
    wait_until_in_view(experiment.locator(".sl-held"))
    page.screenshot(path=tmp_path / "stopped.png")
    assert not any(entry.first for entry in Progress().entries(THIRD).values())

    prediction = cell(page, 'q.predict("finished")')
    prediction.get_by_role("radio").first.click()
    prediction.get_by_text("You predict:").wait_for()
    bar.get_by_role("button", name=RUN).click()
    bar.wait_for(state="detached")
    wait_until_in_view(page.get_by_role("heading", name="In practice"))


@pytest.mark.full
def test_continue_passes_a_skipped_warm_up(visit):
    for question in ("rejoin", "append", "commit"):
        Progress().checked(RAFT, question, "passed")
    page, panel = visit(RAFT)
    resume = panel.get_by_role("button", name="Continue")
    assert "Warm-up" not in resume.inner_text()
    resume.click()
    page.get_by_role("button", name=RUN).click()
    page.locator(".sl-resume").wait_for(state="detached", timeout=scaled(180_000))


@pytest.mark.full
def test_start_starts_the_tour(visit, tmp_path):
    page, panel = visit(TOUR)
    panel.get_by_role("button", name="Start The tour").click()
    tour = page.locator(".sl-tour")
    wait_until_in_view(tour.get_by_role("button", name="Open the doors"))
    page.screenshot(path=tmp_path / "tour.png")
