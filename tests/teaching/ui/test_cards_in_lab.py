"""A question's options in JupyterLab: a radio group that works with the keyboard, and while the kernel is busy."""

import pytest

from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.learner.progress import Progress
from tests.support.pace import scaled
from tests.support.views import lab

pytestmark = lab.marks()

PREDICT = 'import superlearner as sl\nq = sl.lesson("01")\nq.predict("process")'
BLOCK = (
    'import os, time\nprint("blocking", flush=True)\nwhile not os.path.exists("go"):\n    time.sleep(0.05)'
)


@pytest.mark.full
def test_options_are_a_radio_group(tmp_path, monkeypatch):
    from playwright.sync_api import expect

    monkeypatch.setenv("SUPERLEARNER_PROGRESS", str(tmp_path / "progress.json"))
    lab.write_notebook(tmp_path / "cards.ipynb", PREDICT, 'q.ask("radius")', BLOCK)
    with lab.jupyterlab(tmp_path) as url, lab.browser_page() as page:
        page.set_default_timeout(scaled(30_000))
        lab.open_notebook(page, url, "cards.ipynb")
        question = find_lesson("01", lab.ROOT).questions()["process"].question
        options = page.get_by_role("radiogroup", name=question).get_by_role("radio")
        answers = page.locator(".sl-judged [role=radiogroup]").get_by_role("radio")
        cells = page.locator(".jp-CodeCell")
        for number, ready in enumerate(
            [options, answers, page.locator(".jp-OutputArea", has_text="blocking")]
        ):
            cells.nth(number).press("Shift+Enter")
            ready.first.wait_for()

        options.first.click()
        assert options.first.is_checked()
        page.keyboard.press("ArrowDown")
        assert [option.is_checked() for option in options.all()] == [False, True, False]
        page.keyboard.press("Tab")
        expect(page.get_by_role("radio", name="I am guessing")).to_be_focused()
        (tmp_path / "go").touch()
        page.get_by_text(f"You predict: {options.nth(1).locator('..').inner_text()}").wait_for()

        answers.first.press("ArrowUp")
        expect(answers.last).to_be_focused()
        assert not any(answer.is_checked() for answer in answers.all())
        page.keyboard.press("Enter")
        page.locator(".sl-judged [role=status]").wait_for()
        assert Progress(tmp_path / "progress.json").entry("01_a_process_that_dies", "radius").tries == 1
