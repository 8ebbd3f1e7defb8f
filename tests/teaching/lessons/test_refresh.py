"""The command that refreshes a changed lesson."""

import shutil
import subprocess
import sys

import pytest

from superlearner.teaching.definition.lesson import find_lesson
from tests.support.teaching import judge_solution, refresh, solved_lessons

NAME = "07_names_not_handles"


def test_it_lists_the_solutions_to_write_and_to_delete(tmp_path, monkeypatch):
    lesson = find_lesson(NAME, refresh.LESSONS)
    assert list(refresh.by_hand(lesson)) == []

    shutil.copytree(judge_solution.SOLUTIONS / NAME / "kiosk", tmp_path / NAME / "renamed")
    monkeypatch.setattr(judge_solution, "SOLUTIONS", tmp_path)
    folder = f"tests/teaching/solutions/{NAME}"
    assert list(refresh.by_hand(lesson)) == [
        f"Add a wrong solution: {folder}/kiosk/wrong_NAME.py.",
        f"Rename or delete {folder}/renamed, whose exercise no longer exists.",
    ]


def test_it_reports_a_worked_solution_that_fails(tmp_path, monkeypatch):
    text = solved_lessons.output_file(NAME).read_text("utf-8")
    (tmp_path / "output.txt").write_text(text.replace("[passed]", "[wrong]"), "utf-8")
    monkeypatch.setattr(solved_lessons, "output_file", lambda _: tmp_path / "output.txt")
    assert list(refresh.by_hand(find_lesson(NAME, refresh.LESSONS))) == [
        "Make the solved lesson pass 'kiosk'. Its verdict is: wrong."
    ]


@pytest.mark.slow
@pytest.mark.full
def test_it_restores_the_generated_files_of_a_lesson(tmp_path):
    root = refresh.LESSONS.parent
    for folder in ("lessons", "docs/notes", "tests/support", f"tests/teaching/solutions/{NAME}"):
        shutil.copytree(root / folder, tmp_path / folder)
    (tmp_path / "tests/__init__.py").touch()
    (tmp_path / "tests/teaching/outputs").mkdir()
    notes = tmp_path / f"docs/notes/{NAME}.md"
    notes.write_text(notes.read_text("utf-8").replace("Common mistakes", "Outdated"), "utf-8")

    printed = subprocess.check_output([sys.executable, "-m", refresh.__name__, "7"], cwd=tmp_path, text=True)
    for file in (f"notebooks/{NAME}.ipynb", f"docs/notes/{NAME}.md", f"tests/teaching/outputs/{NAME}.txt"):
        assert f"Wrote {file}" in printed
        assert (tmp_path / file).read_text("utf-8") == (root / file).read_text("utf-8")
