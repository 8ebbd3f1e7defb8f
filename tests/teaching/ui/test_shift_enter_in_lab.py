"""Lesson 1 in JupyterLab, for a learner who presses Shift+Enter more often than they should.

With ``--basetemp DIR``, screenshots stay in that directory.
"""

import shutil

import pytest

from superlearner.teaching import Progress
from superlearner.teaching.definition.progress_path import PROGRESS_VARIABLE
from tests.support.pace import scaled
from tests.support.teaching.course_lab import wait_until_in_view
from tests.support.views import lab
from tests.support.views.accessibility import violations

pytestmark = lab.marks()

FIRST = "01_a_process_that_dies"
NOTEBOOK = "jupyterapp.shell.currentWidget.content"
ACTIVE_SOURCE = f"{NOTEBOOK}.activeCell.model.sharedModel.getSource()"
IS_IDLE = f"{NOTEBOOK}.widgets.every(cell => cell.model.executionState !== 'running')"
#: Returns once the notebook has been still for 15 frames, however slowly the machine draws them.
END_OF_SCROLLING = f"""async () => {{
    const frame = {NOTEBOOK}.outerNode;
    for (let still = 0; still < 15; ) {{
        const top = frame.scrollTop;
        await new Promise(requestAnimationFrame);
        still = frame.scrollTop === top ? still + 1 : 0;
    }}
}}"""
#: Adds the text of the paragraphs that are wholly in the window to `window.read`, and returns the others so far.
UNREAD = f"""() => {{
    const frame = {NOTEBOOK}.outerNode.getBoundingClientRect();
    const paragraphs = {NOTEBOOK}.widgets
        .slice(0, {NOTEBOOK}.activeCellIndex + 1)
        .flatMap(cell => [...cell.node.querySelectorAll(".jp-RenderedMarkdown > p")]);
    window.read ??= new Set();
    for (const one of paragraphs) {{
        const box = one.getBoundingClientRect();
        if (box.height && box.top >= frame.top - 2 && box.bottom <= frame.bottom + 2) read.add(one.textContent);
    }}
    return paragraphs.map(one => one.textContent).filter(text => text && !read.has(text));
}}"""
SENTENCES = """outputs => outputs
    .flatMap(output => [output, ...output.querySelectorAll(".jupyter-widgets-disconnected")])
    .map(part => getComputedStyle(part, "::before").content)
    .filter(content => content !== "none")"""


@pytest.fixture
def page(tmp_path, monkeypatch):
    shutil.copy(lab.ROOT / "notebooks" / f"{FIRST}.ipynb", tmp_path)
    monkeypatch.setenv("SUPERLEARNER_SIMULATED", "1")
    monkeypatch.setenv(PROGRESS_VARIABLE, str(tmp_path / ".data/progress.json"))
    with lab.jupyterlab(tmp_path) as url, lab.browser_page(1366, 650) as page:
        page.set_default_timeout(scaled(60_000))
        lab.open_notebook(page, url, f"{FIRST}.ipynb")
        yield page


def cell(page, source: str):
    return page.locator(".jp-CodeCell", has=page.locator(".cm-content", has_text=source))


def press(page) -> None:
    page.keyboard.press("Shift+Enter")
    # A press may neither run nor scroll anything, so there is nothing to wait for.
    page.wait_for_timeout(scaled(300))
    page.wait_for_function(IS_IDLE)
    page.evaluate(END_OF_SCROLLING)


def test_shift_enter_reveals_nothing_and_loses_nothing(page, tmp_path):
    page.locator(".jp-Notebook h1").click()
    for _ in range(30):
        if page.locator(".sl-held").count():
            break
        unread = page.evaluate(UNREAD)
        before = page.evaluate(ACTIVE_SOURCE)
        press(page)
        assert unread == [] or page.evaluate(ACTIVE_SOURCE) == before
    experiment = cell(page, 'q.experiment("process")')
    for _ in range(2):
        press(page)
        experiment.get_by_text("Predict first").wait_for()
        assert 'q.experiment("process")' in page.evaluate(ACTIVE_SOURCE)
    prediction = cell(page, 'q.predict("process")')
    wait_until_in_view(experiment.locator(".sl-held"))
    wait_until_in_view(prediction.get_by_role("radiogroup").first)
    page.screenshot(path=tmp_path / "held.png")
    assert "process" not in Progress().entries(FIRST)

    prediction.get_by_role("radio").first.click()
    prediction.get_by_text("You predict:").wait_for()
    press(page)
    prediction.get_by_text("You predict:").wait_for()
    press(page)
    experiment.locator(".sl-verdict").wait_for()
    assert Progress().entry(FIRST, "process").first in ("passed", "wrong")

    warm_up = cell(page, "q.recall()")
    warm_up.get_by_text("The node.", exact=True).click()
    warm_up.get_by_text("Restart the hall.", exact=True).click()
    warm_up.get_by_text("Not quite.").wait_for()
    press(page)
    warm_up.locator(".sl-right", has_text="A node runs sandboxes").wait_for()
    warm_up.locator(".sl-not-right").scroll_into_view_if_needed()
    assert warm_up.locator("input:checked").count() == 2
    page.screenshot(path=tmp_path / "answers.png")
    assert violations(page, ".sl-card") == []

    page.evaluate("jupyterapp.shell.currentWidget.sessionContext.restartKernel()")
    warm_up.locator(".jupyter-widgets-disconnected").first.wait_for()
    page.screenshot(path=tmp_path / "restarted.png")
    for card in (warm_up, cell(page, 'q.check("counter"'), prediction):
        card.scroll_into_view_if_needed()
        sentences = card.locator(".jp-OutputArea-output").evaluate_all(SENTENCES)
        assert sentences == ['"The kernel has restarted, so run this cell again to use it."']
    other = prediction.get_by_role("radio").nth(1)
    other.press("Space")
    assert not other.is_checked()


@pytest.mark.full
def test_run_all_stops_at_an_experiment_until_a_button_runs_it(page, tmp_path):
    lab.start_all(page)
    held = page.locator(".sl-held")
    wait_until_in_view(held)
    assert violations(page, ".sl-held") == []
    held.get_by_role("button", name="Run it anyway").press("Enter")
    cell(page, 'q.experiment("process")').get_by_text("What happened:").wait_for()
    assert "program" not in Progress().entries(FIRST)

    lab.start_all(page)
    cell(page, 'q.experiment("program")').get_by_role("button", name="run the whole notebook").dblclick()
    held.get_by_text("This shows every answer").wait_for()
    page.screenshot(path=tmp_path / "warning.png")
    held.get_by_role("button", name="Show all answers").click()
    page.locator(".sl-ending").wait_for(state="attached")
    assert held.count() == 0
    assert Progress().entry(FIRST, "node").first == "not tried"
