"""The button that makes a fresh copy of a lesson, as a Python object."""

from pathlib import Path

import pytest

pytest.importorskip("ipywidgets")

from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.definition.notebook import render
from superlearner.teaching.learner.progress import Progress
from superlearner.teaching.learner.this_notebook import own_name
from superlearner.teaching.ui.reset_button import ResetButton

LESSON = Lesson(Path(__file__).parents[3] / "lessons" / "01_a_process_that_dies")
NAME = f"{LESSON.name}.ipynb"


@pytest.fixture
def notebook(tmp_path, monkeypatch) -> Path:
    """The learner's notebook, as Jupyter's server names it to the kernel."""
    path = tmp_path / NAME
    path.write_text("my answers")
    monkeypatch.setenv("JPY_SESSION_NAME", str(path))
    return path


def html(widget) -> str:
    return widget.children[1].outputs[0]["data"]["text/html"]


def test_button_describes_its_action_in_text(notebook):
    widget = ResetButton(LESSON)
    said = "[Get a fresh copy of this lesson] The copy is saved next to this notebook, which is not changed."
    assert widget.text() == said
    assert widget._repr_mimebundle_()["text/plain"] == said
    assert [path.name for path in notebook.parent.iterdir()] == [NAME]


def test_a_click_makes_a_fresh_copy_and_links_to_it(notebook):
    widget = ResetButton(LESSON)
    widget.button.click()
    copy = notebook.with_name("01_a_process_that_dies_2.ipynb")
    assert copy.read_text("utf-8") == render(LESSON)
    assert notebook.read_text("utf-8") == "my answers"
    assert f'<a href="{copy.name}"' in html(widget)
    assert widget.text().endswith(f"Your fresh copy: {copy}")


def test_second_click_copies_only_if_first_copy_was_used(notebook):
    widget = ResetButton(LESSON)
    widget.button.click()
    widget.button.click()
    assert len(list(notebook.parent.iterdir())) == 2
    notebook.with_name("01_a_process_that_dies_2.ipynb").write_text("my second try")
    widget.button.click()
    assert notebook.with_name("01_a_process_that_dies_3.ipynb").read_text("utf-8") == render(LESSON)


def test_error_appears_below_button(notebook, monkeypatch):
    def full(_: int) -> None:
        raise OSError(28, "No space left on device")

    monkeypatch.setattr("os.fsync", full)
    widget = ResetButton(LESSON)
    widget.button.click()
    assert "the disk is full (No space left on device). Free some space and try again" in widget.text()
    assert "<a " not in html(widget)


def test_button_links_to_updated_version(notebook):
    offer = notebook.with_stem(f"{LESSON.name}_updated")
    offer.write_text(render(LESSON))
    notebook.write_text(render(LESSON))
    assert "new version" not in html(ResetButton(LESSON))
    notebook.write_text(render(LESSON).replace('"id": "', '"id": "old'))
    assert f'the new version is in <a href="{offer.name}"' in html(ResetButton(LESSON))


def test_a_fresh_copy_does_not_take_the_former_name_of_a_renamed_notebook(notebook):
    second = notebook.with_stem(f"{LESSON.name}_2")
    Progress().predicted(LESSON.name, own_name(str(second)), "process", key="fresh", at=1.0)
    notebook.rename(notebook.with_stem("mine"))
    ResetButton(LESSON).button.click()
    assert {path.stem for path in notebook.parent.glob("*.ipynb")} == {"mine", f"{LESSON.name}_3"}
