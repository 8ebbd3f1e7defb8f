"""The Course panel follows a lesson through fresh copies, renames, moves and updates, in a real JupyterLab."""

import json
import os
import re
import shutil

import pytest

from superlearner.teaching import Progress
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.definition.progress_path import PROGRESS_VARIABLE
from superlearner.teaching.learner.notebook_copies import copy_notebooks, last_worked_on
from tests.support.pace import scaled
from tests.support.teaching.course_lab import run_cell
from tests.support.views import lab
from tests.support.views.accessibility import violations

pytestmark = lab.marks()

FIRST = "01_a_process_that_dies"
SECOND = "02_someone_is_watching"
OPEN_PATH = "window.jupyterapp?.shell.currentWidget?.context?.path"


@pytest.fixture
def page():
    with lab.browser_page(1366, 650) as page:
        page.set_default_timeout(scaled(60_000))
        yield page


@pytest.fixture
def folder(tmp_path, monkeypatch):
    """Return the learner's folder, with two lessons. As on Binder, it is inside the server's root."""
    (tmp_path / "course").mkdir()
    for name in (FIRST, SECOND):
        shutil.copy(lab.ROOT / "notebooks" / f"{name}.ipynb", tmp_path / "course")
    monkeypatch.setenv("SUPERLEARNER_WORK_DIR", str(tmp_path / "course"))
    monkeypatch.setenv("SUPERLEARNER_SIMULATED", "1")
    monkeypatch.setenv(PROGRESS_VARIABLE, str(tmp_path / ".data/progress.json"))
    return tmp_path / "course"


def open_lesson(page, url, path):
    page.goto(f"{url}/lab/tree/course/{path}?token={lab.TOKEN}")
    panel = page.get_by_role("region", name="Course", exact=True)
    panel.locator(".sl-course-title", has_text="Kill the process").wait_for()
    return panel


def wait_until_open(page, path):
    page.wait_for_function(f"path => {OPEN_PATH} === path", arg=f"course/{path}")


def close_all(page):
    page.evaluate("jupyterapp.shell.currentWidget.context.save()")
    page.evaluate("[...jupyterapp.shell.widgets('main')].forEach(widget => widget.dispose())")


@pytest.mark.full
def test_the_panel_follows_a_fresh_copy_and_a_move(folder, page):
    fresh = f"{FIRST}_2.ipynb"
    with lab.jupyterlab(folder.parent) as url:
        panel = open_lesson(page, url, f"{FIRST}.ipynb")
        assert panel.get_by_text("File:").count() == 0
        card = run_cell(page, "q.recall()")
        card.get_by_text("The node.", exact=True).click()
        card.get_by_role("button", name="Get a fresh copy").click()
        card.get_by_role("link", name=fresh).click()
        panel.get_by_text(f"File: {fresh}").wait_for()
        panel.locator(".sl-course-top").get_by_text(
            f"File: {FIRST}.ipynb"
        ).wait_for()  # nobody has worked in it
        panel.locator(".sl-course-step", has_text="Kill the process").click()
        page.get_by_role("heading", name="Kill the process").locator("visible=true").wait_for()
        assert page.evaluate(OPEN_PATH) == f"course/{fresh}"

        run_cell(page, "q.recall()")
        panel.locator(".sl-course-top").get_by_text("File:").wait_for(state="detached")
        panel.get_by_role("button", name=re.compile("^Continue")).click()
        page.wait_for_timeout(1000)
        assert page.evaluate(OPEN_PATH) == f"course/{fresh}"
        run_cell(page, 'q.predict("process")').get_by_role("radio").first.click()
        page.get_by_text("You predict").wait_for()
        run_cell(page, 'q.experiment("process")')
        (folder / "week 1").mkdir()
        lab.rename(page, f"course/{fresh}", "course/week 1/mine.ipynb")
        panel.get_by_text("File: week 1/mine.ipynb").wait_for()

        close_all(page)
        panel.locator(".sl-course-top").get_by_text("File: week 1/mine.ipynb").wait_for()
        (folder / "week 1/mine.ipynb").rename(folder / "renamed in a terminal.ipynb")
        panel.get_by_role("button", name=re.compile("^Continue")).click()
        wait_until_open(page, "renamed in a terminal.ipynb")


@pytest.mark.full
def test_a_lesson_opens_in_the_copy_that_was_edited_last_or_offers_a_fresh_one(folder, page):
    copy_notebooks(folder, only=find_lesson(FIRST))

    def edit(text):
        page.wait_for_function("jupyterapp.shell.currentWidget?.context?.isReady")
        page.evaluate(
            "text => jupyterapp.shell.currentWidget.model.cells.get(0).sharedModel.setSource(text)", text
        )
        page.evaluate("jupyterapp.shell.currentWidget.context.save()")

    def duplicate(path, to):
        copy = "async path => (await jupyterapp.serviceManager.contents.copy(path, 'course')).path"
        lab.rename(page, page.evaluate(copy, f"course/{path}"), f"course/{to}")

    def open_file(path):
        page.evaluate(
            "path => void jupyterapp.commands.execute('docmanager:open', { path })", f"course/{path}"
        )
        wait_until_open(page, path)

    with lab.jupyterlab(folder.parent) as url:
        panel = open_lesson(page, url, f"{FIRST}.ipynb")
        lesson = panel.locator(f".sl-course-notebook[data-key='{FIRST}']")
        edit("the original")
        lab.rename(page, f"course/{FIRST}.ipynb", "course/my first lesson.ipynb")
        duplicate("my first lesson.ipynb", "a.ipynb")
        os.utime(folder / "a.ipynb", (1, 1))
        open_file("a.ipynb")
        panel.get_by_text("File: a.ipynb").wait_for()
        lesson.click()
        wait_until_open(page, "my first lesson.ipynb")

        open_file("a.ipynb")
        edit("the duplicate")
        close_all(page)
        lesson.click()
        wait_until_open(page, "a.ipynb")
        assert last_worked_on(folder) == folder / "a.ipynb"

        open_file("my first lesson.ipynb")
        edit("the original again")
        close_all(page)
        assert last_worked_on(folder) == folder / "my first lesson.ipynb"

        (folder / "my first lesson.ipynb").unlink()
        (folder / "a.ipynb").unlink()
        page.evaluate("dispatchEvent(new Event('focus'))")
        lesson.get_by_text("no notebook").click()
        page.get_by_role("button", name="Get a fresh copy").click()
        wait_until_open(page, f"{FIRST}.ipynb")
        lesson.get_by_text("no notebook").wait_for(state="detached")


@pytest.mark.full
def test_saved_links_lead_to_a_lesson_that_was_renamed_since(folder, page):
    link = f"See [the next lesson]({SECOND}.ipynb)."
    notebook = json.loads((folder / f"{FIRST}.ipynb").read_bytes())
    notebook["cells"].insert(0, {"cell_type": "markdown", "id": "link", "metadata": {}, "source": link})
    (folder / f"{FIRST}.ipynb").write_text(json.dumps(notebook))
    (folder / f"{SECOND}.ipynb").rename(folder / "two.ipynb")
    with lab.jupyterlab(folder.parent) as url:
        panel = open_lesson(page, url, f"{FIRST}.ipynb")
        page.get_by_role("link", name="the next lesson").click()
        wait_until_open(page, "two.ipynb")
        page.evaluate("jupyterapp.shell.currentWidget.dispose()")
        panel.get_by_text("Kill the process").wait_for()

        run_cell(page, "q.recall()")
        ending = run_cell(page, "q.progress()").get_by_role("link", name="Next lesson")
        ending.wait_for()
        (folder / "two.ipynb").rename(folder / "second.ipynb")
        ending.click()
        wait_until_open(page, "second.ipynb")


@pytest.mark.full
def test_the_panel_announces_an_update_and_links_the_glossary(folder, page):
    old = json.loads((lab.ROOT / f"tests/released/0.1.0/notebooks/{FIRST}.ipynb").read_bytes())
    old["cells"][0]["source"] = "My notes"
    (folder / f"{FIRST}.ipynb").unlink()
    (folder / "mine.ipynb").write_text(json.dumps(old))
    copy_notebooks(folder, only=find_lesson(FIRST))
    Progress().checked(FIRST, "counter", "passed")
    with lab.jupyterlab(folder.parent) as url:
        panel = open_lesson(page, url, "mine.ipynb")
        panel.get_by_text("This lesson has a new version.").wait_for()
        assert violations(page, ".sl-course") == []
        panel.get_by_role("button", name="Open the new version").click()
        panel.get_by_text(f"File: {FIRST}_updated.ipynb").wait_for()
        assert panel.get_by_text("This lesson has a new version.").count() == 0

        panel.get_by_role("button", name="Glossary").click()
        page.locator(".sl-glossary").get_by_role("cell", name="backoff", exact=True).wait_for()
        assert violations(page, ".sl-glossary") == []
