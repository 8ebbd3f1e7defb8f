"""Lesson 1 in a browser, with only the packages that a learner installs. A test dependency can hold one of them back.

The stage ``lab`` of ``.ci/run`` sets ``SUPERLEARNER_TEST_LAB_PYTHON`` to the Python of such an environment.
"""

import os
import sys

import nbformat
import pytest

from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.definition.notebook import render
from tests.support.pace import scaled
from tests.support.teaching.course_lab import running_lab
from tests.support.views import lab

pytestmark = [*lab.marks(), pytest.mark.full]

LESSON = "01_a_process_that_dies"
RAISES = "def half(n):\n    return n / 0\n\nhalf(3)"
ERRORS = """() => jupyterapp.shell.currentWidget.content.model.toJSON().cells.flatMap(cell => cell.outputs ?? [])
    .filter(output => output.output_type === "error" || output.name === "stderr")
    .map(output => output.ename ?? output.text)"""


def test_the_solved_first_lesson_runs_and_a_traceback_is_readable(tmp_path):
    python = os.environ.get("SUPERLEARNER_TEST_LAB_PYTHON", sys.executable)
    with running_lab(tmp_path, python) as (url, folder), lab.browser_page() as page:
        notebook = nbformat.reads(render(find_lesson(LESSON, lab.ROOT), solution=True), as_version=4)
        notebook.cells.append(nbformat.v4.new_code_cell(RAISES))
        nbformat.write(notebook, folder / f"{LESSON}.ipynb")

        page.set_default_timeout(scaled(120_000))
        page.goto(f"{url.replace('00_start_here', LESSON)}&reset")
        lab.wait_for_kernel(page, scaled(60_000))
        lab.start_all(page)
        page.wait_for_function(f"({ERRORS})().length")
        assert page.evaluate(ERRORS) == ["ZeroDivisionError"]

        traceback = page.locator(".jp-CodeCell", has_text="half(3)").locator(".jp-OutputArea-output")
        traceback.scroll_into_view_if_needed()
        text = traceback.inner_text()
        assert "return n / 0" in text
        assert "^[" not in text
        assert "\x1b" not in text

        for view in (".sl-replay", ".sl-plot[data-ready]"):
            page.locator(view).first.wait_for(state="attached")
        page.evaluate("jupyterapp.serviceManager.sessions.shutdownAll()")
