"""The outline that the Course panel shows."""

import os
import shutil
import subprocess
import sys
from functools import cache
from pathlib import Path
from typing import get_args

import pytest

import superlearner as sl
from superlearner.cli import course_outline
from superlearner.teaching.authoring.new_lesson import create_lesson
from superlearner.teaching.definition.check import Outcome
from superlearner.teaching.definition.lesson import all_lessons, find_lesson, find_lessons
from superlearner.teaching.definition.progress_path import PROGRESS_VARIABLE
from superlearner.teaching.learner.progress import Entry, completion
from superlearner.teaching.loader.asking import skippable
from superlearner.teaching.loader.source import statements
from superlearner.teaching.site.outline import outline


def by_name(course):
    return {one["name"]: one for part in course["parts"] for one in part["notebooks"]}


@cache
def whole_course():
    return by_name(outline(all_lessons(), simulated=False, dashboard=True))


@pytest.fixture(autouse=True)
def _own_progress(tmp_path, monkeypatch):
    monkeypatch.setenv(PROGRESS_VARIABLE, str(tmp_path / "data/progress.json"))


@pytest.fixture
def own(tmp_path):
    """Return a teacher's lesson, whose notebook is in the folder ``notebooks``."""
    create_lesson("Retries", tmp_path)
    (lesson,) = find_lessons(tmp_path / "lessons")
    (tmp_path / "notebooks").mkdir(exist_ok=True)
    (tmp_path / "notebooks" / f"{lesson.name}.ipynb").touch()
    return lesson


def test_the_outline_counts_as_the_course_map_does():
    for lesson in all_lessons():
        questions = lesson.questions()
        required = [one for step in whole_course()[lesson.name]["steps"] for one in step["required"].values()]
        for outcome in get_args(Outcome):
            counted = sum(outcome in outcomes for outcomes in required), len(required)
            assert counted == completion(questions, dict.fromkeys(questions, Entry(outcome))), lesson.name


def test_a_question_belongs_to_the_section_that_asks_it():
    steps = {step["title"]: step for step in whole_course()["01_a_process_that_dies"]["steps"]}
    assert steps["A process"]["required"] == {"counter": ["passed"]}
    assert list(steps["Kill the node"]["required"]) == ["node"]
    assert "Further reading" not in steps


def test_a_warm_up_has_neither_heading_nor_activity():
    """That is how the panel recognises the step that a learner may skip."""
    first = whole_course()["02_someone_is_watching"]["steps"][0]
    assert (first["title"], first["heading"], first["activity"]) == ("Warm-up", "", "")
    assert first["required"]


def test_quizzes_playground_and_dashboard_can_be_found():
    assert {"quiz_before_part_1", "quiz_after_part_3", "playground", "dashboard"} <= whole_course().keys()
    shown = sl.progress()._repr_html_()
    assert 'href="playground.ipynb"' in shown
    assert 'href="dashboard.ipynb"' in shown


def test_a_selection_has_only_its_lessons_and_no_steps_that_cannot_be_simulated(own):
    notebooks = by_name(outline([find_lesson("18"), own], simulated=True))
    assert list(notebooks) == ["quiz_before_part_2", "18_on_call", "quiz_after_part_2", own.name]
    assert notebooks["18_on_call"]["steps"] == []
    assert notebooks[own.name]["role"] == "lesson"


def test_a_broken_lesson_is_listed_without_steps(own):
    (own.folder / "check.py").write_text("1 / 0")
    assert by_name(outline([own], simulated=False))[own.name]["note"] == "cannot be read"


def test_resuming_skips_questions_unless_a_later_cell_reads_their_variables():
    cells = [
        "q = lesson()\nq.recall()",
        "q.predict('a')",
        "with q.experiment('a'):\n    box = q.start(app)\n    box.kill()",
        "with q.experiment('b'):\n    box = q.start(app)\n    box.kill()",
        "print(box)",
        "q.check('c', Counter)",
    ]
    assert skippable(statements(dict(enumerate(cells, 1))), {}) == [2, 3, 6]


@pytest.mark.slow
def test_lessons_are_read_again_only_when_they_change(own, tmp_path):
    reads = tmp_path / "reads"
    with (own.folder / "check.py").open("a") as check:
        check.write(f"\nprint('noise')\nwith open({str(reads)!r}, 'a') as file:\n    file.write('x')\n")
    for _ in range(2):
        assert list(by_name(course_outline.cached_outline(tmp_path / "notebooks"))) == [own.name]
    assert reads.read_text() == "x"
    (own.folder / "check.py").write_text("import os\nos._exit(1)")
    with pytest.raises(course_outline.NoOutline, match="could not be read"):
        course_outline.cached_outline(tmp_path / "notebooks")


@pytest.mark.slow
def test_the_cache_does_not_outlive_the_code_that_built_it(own, tmp_path):
    clone = tmp_path / "clone"
    package = Path(sl.__file__).parent
    shutil.copytree(package, clone / "superlearner", ignore=shutil.ignore_patterns("frontend"))
    (clone / "lessons").mkdir()

    def read():
        code = f"from {course_outline.__name__} import *; print(cached_outline(Path(sys.argv[1])))"
        command = [sys.executable, "-c", code, tmp_path / "notebooks"]
        variables = os.environ | {"PYTHONPATH": str(clone)}
        return subprocess.check_output(command, cwd=clone, env=variables, encoding="utf-8")

    assert "renamed" not in read()
    source = clone / "superlearner/teaching/site/outline.py"
    source.write_text(source.read_text("utf-8").replace('"progressKey"', '"renamed"'), "utf-8")
    assert "renamed" in read()


@pytest.mark.slow
def test_the_cache_is_hidden_beside_a_progress_file_among_the_notebooks(own, tmp_path, monkeypatch):
    """Or else it would be listed with the learner's files, and downloaded as their work."""
    folder = tmp_path / "notebooks"
    monkeypatch.setenv("SUPERLEARNER_PROGRESS", str(folder / ".progress.json"))
    before = set(folder.iterdir())
    course_outline.cached_outline(folder)
    (cache,) = set(folder.iterdir()) - before
    assert cache.name.startswith(".")
