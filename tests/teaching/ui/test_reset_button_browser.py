"""The button that makes a fresh copy of a lesson, pressed in a real JupyterLab.

Skipped where there is no Chromium, except in CI, where a missing browser is a failure.
"""

import json

import pytest

from tests.support.cluster.power_cut import wait_until
from tests.support.views import lab

pytestmark = [*lab.marks(), pytest.mark.full]

CELL = """\
from superlearner.teaching import lesson
from superlearner.teaching.ui.reset_button import ResetButton
ResetButton(lesson("01_a_process_that_dies").lesson)"""


def test_double_click_makes_one_linked_copy(tmp_path):
    folder = tmp_path / "my lessons"
    folder.mkdir()
    cell = {
        "cell_type": "code",
        "id": "a",
        "source": CELL,
        "metadata": {},
        "outputs": [],
        "execution_count": None,
    }
    kernel = {"kernelspec": {"name": "python3", "display_name": "Python 3"}}
    notebook = {"cells": [cell], "metadata": kernel, "nbformat": 4, "nbformat_minor": 5}
    (folder / "01_a_process_that_dies.ipynb").write_text(json.dumps(notebook))
    with lab.jupyterlab(tmp_path) as url, lab.browser_page() as page:
        lab.open_notebook(page, url, "my%20lessons/01_a_process_that_dies.ipynb")
        lab.run_all(page)
        page.get_by_role("button", name="Get a fresh copy of this lesson").dblclick()
        page.get_by_role("link", name="01_a_process_that_dies_2.ipynb").click()
        page.get_by_role("heading", name="A process that dies").wait_for()
        assert page.evaluate("jupyterapp.shell.currentWidget.context.path") == (
            "my lessons/01_a_process_that_dies_2.ipynb"
        )
    assert sorted(path.name for path in folder.glob("*.ipynb")) == [
        "01_a_process_that_dies.ipynb",
        "01_a_process_that_dies_2.ipynb",
    ]


def test_the_copy_is_next_to_a_notebook_that_was_moved_while_its_kernel_ran(tmp_path):
    path = tmp_path / "01_a_process_that_dies.ipynb"
    (tmp_path / "mine").mkdir()
    opening = 'q = sl.lesson("01_a_process_that_dies", VirtualCluster())'
    imports = "import superlearner as sl\nfrom superlearner.testing import VirtualCluster"
    lab.write_notebook(path, f"{imports}\n{opening}\nq.recall()")
    with lab.jupyterlab(tmp_path) as url, lab.browser_page() as page:
        lab.open_notebook(page, url, path.name)
        lab.run_all(page)
        wait_until(lambda: "own_name" in path.read_text("utf-8"))
        lab.rename(page, path.name, "mine/counter.ipynb")
        page.get_by_role("button", name="Get a fresh copy of this lesson").click()
        page.get_by_role("link", name="01_a_process_that_dies").click()
        page.get_by_role("heading", name="A process that dies", level=1).wait_for()
        assert page.evaluate("jupyterapp.shell.currentWidget.context.path") == f"mine/{path.name}"
