"""Explanations, unrun edits and collapsed sweeps in JupyterLab, with the keyboard in a small laptop's window.

With ``--basetemp DIR``, a screenshot of each explanation stays in that directory.
"""

import json
import re
import shutil

import pytest

from superlearner.teaching.authoring.new_lesson import create_lesson
from superlearner.teaching.definition.lesson import find_lesson, find_lessons
from superlearner.teaching.definition.notebook import notebook
from superlearner.teaching.learner.copy_versions import fingerprint
from superlearner.teaching.site.build import build_site
from tests.support.pace import scaled
from tests.support.teaching.course_lab import IN_VIEW, running_lab, wait_until_in_view
from tests.support.views import lab, static

pytestmark = lab.marks()

NOTEBOOK = "jupyterapp.shell.currentWidget.content"
ACTIVE = f"{NOTEBOOK}.activeCellIndex"
OPEN_EXPLANATIONS = "details[data-sl-fold=ready][open]"


@pytest.fixture(scope="module")
def shared_lab(tmp_path_factory):
    with running_lab(tmp_path_factory.mktemp("lab")) as (url, folder):
        yield url, folder, {path: path.read_bytes() for path in folder.glob("*.ipynb")}


@pytest.fixture
def served(shared_lab):
    """The lab's URL and folder, without the work that earlier tests' pages have saved."""
    url, folder, untouched = shared_lab
    for path, content in untouched.items():
        path.write_bytes(content)
    return url, folder


@pytest.fixture
def page():
    with lab.browser_page(1366, 650) as page:
        page.set_default_timeout(scaled(60_000))
        page.on("dialog", lambda dialog: dialog.accept())  # on leaving a notebook that is not saved
        yield page
        page.evaluate("window.jupyterapp?.serviceManager.sessions.shutdownAll()")


def open_notebook(page, url: str, name: str) -> None:
    page.goto(f"{url.replace('00_start_here', name)}&reset")
    lab.wait_for_kernel(page, 60_000)


def select(page, index: int):
    cell = page.locator(".jp-Notebook .jp-Cell").nth(index)
    page.evaluate(f"{NOTEBOOK}.mode = 'command'; {ACTIVE} = {index}")
    cell.focus()
    return cell


def advance(page) -> None:
    """Press Shift + Enter until the next cell has the focus, and wait for this one. Make any prediction in it."""
    index = page.evaluate(ACTIVE)
    model = f"{NOTEBOOK}.widgets[{index}].model"
    while page.evaluate(ACTIVE) == index:  # a long text takes several presses
        page.keyboard.press("Shift+Enter")
    page.wait_for_function(f"{ACTIVE} > {index} && document.activeElement === {NOTEBOOK}.activeCell.node")
    page.wait_for_function(f"{model}.type !== 'code' || {model}.executionCount")
    if "q.predict(" in page.evaluate(f"{model}.sharedModel.getSource()"):
        cell = page.locator(".jp-Notebook .jp-Cell").nth(index)
        cell.get_by_role("radio").first.click()
        cell.get_by_text("You predict:").wait_for()
        select(page, index + 1)


def read_explanation(page, screenshot) -> None:
    """Press Shift + Enter until the end of the active cell's explanation has been in view."""
    index = page.evaluate(ACTIVE)
    fold = page.locator(f".jp-mod-active {OPEN_EXPLANATIONS}")
    fold.wait_for()
    page.wait_for_timeout(1000)  # the replay is kept in view first
    for part in (fold.locator("> summary"), fold.locator("> :last-child")):
        if not (fold if part.evaluate("part => part.matches('summary')") else part).evaluate(IN_VIEW):
            page.keyboard.press("Shift+Enter")
            page.wait_for_timeout(500)  # nothing may scroll it away again
        wait_until_in_view(part)
    page.screenshot(path=screenshot)
    assert page.evaluate(ACTIVE) == index


def play(page, screenshots) -> int:
    """Press only Shift + Enter, up to the last explanation; return how many were read."""
    sources = page.evaluate(f"{NOTEBOOK}.widgets.map(cell => cell.model.sharedModel.getSource())")
    folds = [index for index, source in enumerate(sources) if "Open this after" in source]
    assert page.locator(OPEN_EXPLANATIONS).count() == 0
    select(page, 0)
    for index in folds:
        while page.evaluate(ACTIVE) < index:
            advance(page)
        read_explanation(page, screenshots / f"{index}.png")
    return len(folds)


@pytest.mark.full
@pytest.mark.parametrize("reloads", [False, pytest.param(True, marks=pytest.mark.full)])
def test_edits_are_run_before_a_check_and_an_explanation_opens(reloads, served, page, tmp_path):
    url, _ = served
    content = notebook(find_lesson("01", lab.ROOT))
    sources = ["".join(cell["source"]) for cell in content["cells"]]

    def position(text: str) -> int:
        return next(index for index, source in enumerate(sources) if text in source)

    exercise = position("class Counter")
    check = position("q.check(")
    fold = position("Open this after")
    open_notebook(page, url, "01_a_process_that_dies")
    select(page, 0)
    while page.evaluate(ACTIVE) < check:
        advance(page)

    model = f"{NOTEBOOK}.widgets[{exercise}].model.sharedModel"
    solved = sources[exercise].replace("..., state", "state + 1, state + 1")
    page.evaluate(f"source => {model}.setSource(source)", solved)
    page.keyboard.press("Shift+Enter")
    notice = page.locator(".sl-stale", has_text="You edited class Counter above")
    notice.locator("button:focus", has_text="Run it and check").wait_for()
    wait_until_in_view(notice)
    page.screenshot(path=tmp_path / "notice.png")
    assert page.evaluate(f"{NOTEBOOK}.widgets[{check}].model.executionCount") is None
    page.keyboard.press("Shift+Enter")
    page.locator(".sl-verdict", has_text="passed").wait_for()
    assert notice.count() == 0

    while page.evaluate(ACTIVE) < fold:
        assert page.locator(OPEN_EXPLANATIONS).count() == 0
        advance(page)
    read_explanation(page, tmp_path / "explanation.png")
    advance(page)
    after = page.evaluate(f"{NOTEBOOK}.widgets.map(cell => cell.model.sharedModel.getSource())")
    assert after == [solved if index == exercise else source for index, source in enumerate(sources)]
    if not reloads:
        return

    # After a reload, the page gets the starter again, while the kernel has the solution.
    page.reload()
    lab.wait_for_kernel(page, 60_000)
    select(page, fold).locator(OPEN_EXPLANATIONS).wait_for()
    assert page.locator(OPEN_EXPLANATIONS).count() == 1
    page.evaluate(f"source => {model}.setSource(source)", sources[exercise])
    select(page, check).press("Shift+Enter")
    notice.wait_for()
    notice.locator("button:focus").wait_for()
    notice.get_by_role("button", name="class Counter").press("Enter")
    page.wait_for_function(f"{NOTEBOOK}.widgets[{exercise}].node.contains(document.activeElement)")
    page.keyboard.press("Shift+Enter")
    notice.wait_for(state="detached")

    sweep = select(page, position("sweep(run"))
    sweep.get_by_text("The code behind the charts").wait_for()
    page.screenshot(path=tmp_path / "sweep.png")
    page.keyboard.press("Enter")
    sweep.get_by_text("Six halls: how many").wait_for()


@pytest.mark.full
@pytest.mark.parametrize("number", ["01", "06", "10"])
def test_shift_enter_alone_shows_every_explanation(number, served, page, tmp_path):
    open_notebook(page, served[0], find_lesson(number, lab.ROOT).name)
    assert play(page, tmp_path) == 3


@pytest.mark.full
def test_a_released_copy_opens_its_explanations_and_keeps_its_fingerprint(served, page, tmp_path):
    url, folder = served
    released = lab.ROOT / "tests/released/0.7.0/notebooks/05_storm_and_alarm.ipynb"
    copy = shutil.copy(released, folder / "older.ipynb")
    open_notebook(page, url, "older")
    assert play(page, tmp_path) == 3
    page.evaluate("jupyterapp.shell.currentWidget.context.save()")
    assert any(cell.get("outputs") for cell in json.loads(copy.read_bytes())["cells"])
    assert fingerprint(copy.name, copy.read_bytes()) == fingerprint(copy.name, released.read_bytes())


@pytest.mark.full
@pytest.mark.timeout(900)
@pytest.mark.skipif(shutil.which("npm") is None, reason="building the site needs npm")
def test_a_teachers_lesson_does_the_same_on_the_site(page, tmp_path):
    pytest.importorskip("jupyterlite_pyodide_kernel")
    create_lesson("Retries", tmp_path)
    (lesson,) = find_lessons(tmp_path / "lessons")
    text = lesson.text().replace("## Your turn", "The hall forgot.\n\n## Your turn")
    (lesson.folder / "lesson.md").write_text(text, "utf-8")
    build_site(tmp_path / "site", [lesson], record=False)
    with static.served(tmp_path / "site") as server:
        page.set_default_timeout(scaled(180_000))
        page.goto(f"http://127.0.0.1:{server.server_port}/")
        page.get_by_role("link", name=f"Notebook: {lesson.title}").click()
        page.locator("details[data-sl-fold=waiting]:not([open])").wait_for(state="attached")

        def run(source: str):
            cell = page.locator(".jp-CodeCell", has_text=source)
            cell.press("Shift+Enter")
            cell.locator(".jp-InputPrompt", has_text=re.compile(r"\d")).wait_for()
            return cell

        experiment = run("q.experiment(")
        page.get_by_role("button", name="Run what it needs").click()
        experiment.get_by_text("Predict first").wait_for()
        prompt = experiment.locator(".jp-InputPrompt")
        before = prompt.inner_text()
        lab.start_all(page)
        prompt.filter(has_text=re.compile(r"\d"), has_not_text=before).wait_for()
        wait_until_in_view(experiment.locator(".sl-held"))
        page.screenshot(path=tmp_path / "held.png")
        assert page.locator(".sl-verdict").count() == 0
        experiment.get_by_role("button", name="Run it anyway").click()
        page.locator(OPEN_EXPLANATIONS).wait_for(state="attached")
        page.keyboard.press("ArrowDown")
        fold = page.locator(f".jp-Cell:focus {OPEN_EXPLANATIONS}")
        fold.wait_for()
        page.mouse.move(800, 300)
        page.mouse.wheel(0, -5000)
        page.wait_for_function("document.querySelector('.jp-WindowedPanel-outer').scrollTop === 0")
        page.keyboard.press("Shift+Enter")
        wait_until_in_view(fold)
        page.screenshot(path=tmp_path / "explanation.png")

        run("class SmallHall").locator(".cm-line").last.click()
        page.keyboard.press("End")
        page.keyboard.type("  # edited")
        page.keyboard.press("Escape")
        check = page.locator(".jp-CodeCell", has_text="q.check(")
        check.press("Shift+Enter")
        check.get_by_role("button", name="Run it and check").click()
        check.locator(".sl-verdict").wait_for()
        assert check.locator(".sl-stale").count() == 0
