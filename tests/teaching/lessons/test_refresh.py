"""The command that refreshes a changed lesson."""

from __future__ import annotations

import shutil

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
def test_it_writes_the_expected_output_that_is_committed(tmp_path, monkeypatch, capsys):
    committed = solved_lessons.output_file(NAME).read_text("utf-8")
    monkeypatch.setattr(solved_lessons, "output_file", lambda _: tmp_path / "output.txt")
    assert refresh.main(["7"]) == 0
    assert (tmp_path / "output.txt").read_text("utf-8") == committed
    assert f"pytest --lesson {NAME}" in capsys.readouterr().out
