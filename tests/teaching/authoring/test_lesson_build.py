import itertools
import json
import re
from pathlib import Path

import nbformat
import pytest

from superlearner.teaching.authoring import build
from superlearner.teaching.authoring.lint import problems
from superlearner.teaching.authoring.new_lesson import create_lesson
from superlearner.teaching.authoring.preview import preview
from superlearner.teaching.authoring.selftest import complaints
from superlearner.teaching.definition.lesson import Lesson, find_lessons
from superlearner.teaching.definition.notebook import notebook, render
from tests.support.teaching.lesson_kit import refresh_advice

ROOT = Path(__file__).parents[3]
LESSONS, NOTEBOOKS = ROOT / "lessons", ROOT / "notebooks"

ALL = find_lessons(LESSONS)


@pytest.mark.slow
@pytest.mark.parametrize("lesson", ALL, ids=lambda lesson: lesson.name)
def test_built_notebook_matches_its_source(lesson):
    assert build.stale([lesson], NOTEBOOKS) == [], refresh_advice(lesson.name)


@pytest.mark.full  # the standard CI run calls `superlearner lessons check`
def test_every_lesson_passes_validation():
    assert build.check(LESSONS) == []


@pytest.mark.slow_after(3)
@pytest.mark.parametrize("lesson", ALL, ids=lambda lesson: lesson.name)
def test_a_notebook_is_valid_and_carries_neither_outputs_nor_solutions(lesson):
    text = render(lesson)
    made = json.loads(text)
    nbformat.validate(made)
    assert made["metadata"]["kernelspec"]["name"] == "python3"
    assert len({cell["id"] for cell in made["cells"]}) == len(made["cells"])
    assert all(cell["outputs"] == [] for cell in made["cells"] if cell["cell_type"] == "code")
    assert not any(marker in text for marker in ("### BEGIN", "### END"))
    assert not any(
        "### " in line for cell in made["cells"] if cell["cell_type"] == "code" for line in cell["source"]
    )


@pytest.mark.slow_after(3)
@pytest.mark.parametrize("lesson", ALL, ids=lambda lesson: lesson.name)
def test_no_result_can_be_read_before_its_experiment_was_run(lesson):
    cells = notebook(lesson)["cells"]
    for cell, following in itertools.pairwise(cells):
        text = "".join(following["source"])
        if "with q.experiment(" in "".join(cell["source"]) and following["cell_type"] == "markdown":
            assert text.startswith(("<details>", "#")), text


def write_lesson(folder, body):
    (folder / "lessons" / "02_two").mkdir(parents=True, exist_ok=True)
    (folder / "lessons" / "02_two" / "lesson.md").write_text(body, "utf-8")
    return Lesson(folder / "lessons" / "02_two")


HEAD = """\
---
jupytext:
  text_representation:
    extension: .md
    format_name: myst
kernelspec:
  display_name: Python 3
  language: python
  name: python3
---
"""
TEXT = HEAD + "\n# Two\n\n```{code-cell} ipython3\nx = 1\n```\n\n```{code-cell} ipython3\nx = 1\n```\n"


def test_build_is_idempotent(tmp_path):
    lesson = write_lesson(tmp_path, TEXT)
    assert build.stale([lesson]) == [tmp_path / "notebooks" / "02_two.ipynb"]
    assert build.build([lesson]) == [tmp_path / "notebooks" / "02_two.ipynb"]
    first = (tmp_path / "notebooks" / "02_two.ipynb").read_bytes()
    assert build.build([lesson]) == []
    assert build.stale([lesson]) == []
    assert (tmp_path / "notebooks" / "02_two.ipynb").read_bytes() == first


def test_new_cell_keeps_other_cell_ids(tmp_path):
    before = {cell["id"] for cell in notebook(write_lesson(tmp_path, TEXT))["cells"]}
    more = TEXT.replace("# Two\n", "# Two\n\n```{code-cell} ipython3\nnew = True\n```\n")
    after = {cell["id"] for cell in notebook(write_lesson(tmp_path, more))["cells"]}
    assert before < after


CHECK = """\
from superlearner.teaching import Exercise, Mistake
found = lambda seen: None
QUESTIONS = (Exercise("two", "Two", passed=found, praise="", mistakes=(
    Mistake("a", found, "", "same hint", "x"), Mistake("b", found, "", "same hint"))),)
"""


def test_authoring_omissions_are_reported(tmp_path):
    lesson = write_lesson(
        tmp_path, TEXT + "\n```{code-cell} ipython3\n:tags: [exercise-three]\n\nx = 1\n```\n"
    )
    (lesson.folder / "check.py").write_text(CHECK)
    assert build.check(tmp_path / "lessons") == [
        "02_two/lesson.md:25: the cell tagged exercise-three has no check.",
        "02_two/check.py:3: no cell is tagged exercise-two.",
        "02_two/check.py:4: two mistakes of two share the hint 'same hint'.",
        "02_two/check.py:3: the exercise two has no hints.",
        "02_two/check.py:4: the mistake b of two has no example.",
    ]


def test_missing_solution_is_reported(tmp_path):
    lesson = write_lesson(tmp_path, TEXT + "\n```{code-cell} ipython3\n:tags: [exercise-two]\n\nx = 1\n```\n")
    (lesson.folder / "check.py").write_text(CHECK)
    assert "02_two/lesson.md:25: the exercise two has no worked solution between markers." in problems(lesson)


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        (TEXT.replace("x = 1", "### BEGIN SOLUTION", 1), "02_two/lesson.md:15: .*END SOLUTION is missing"),
        (
            TEXT.replace("x = 1", "y = 1\n# BEGIN SOLUTION NO PROMPT", 1),
            "02_two/lesson.md:16: .*another tool",
        ),
        (TEXT.replace("x = 1", "### BEGIN HIDDEN TESTS", 1), "02_two/lesson.md:15: .*another tool"),
        ("\ufeff" + TEXT, "02_two/lesson.md:1: .*byte order mark"),
        (TEXT.replace("# Two", "#\u00a0Two"), "02_two/lesson.md:12: .*non-breaking space"),
    ],
)
def test_leaked_solution_is_reported_with_its_line(text, problem, tmp_path):
    assert re.match(problem, problems(write_lesson(tmp_path, text))[0])


def test_broken_markers_skip_only_that_lesson(tmp_path):
    broken = write_lesson(tmp_path, TEXT.replace("x = 1", "# BEGIN TESTS", 1))
    fine = Lesson(tmp_path / "lessons" / "03_three")
    fine.folder.mkdir()
    (fine.folder / "lesson.md").write_text(TEXT)
    assert [path.name for path in build.build([broken, fine])] == ["03_three.ipynb"]
    assert "another tool" in build.unbuildable([broken, fine])[0]


def test_single_lesson_check_and_empty_folder(tmp_path):
    lesson = write_lesson(tmp_path, TEXT)
    build.build([lesson])
    assert build.check(lesson.folder) == []
    assert "contains no lesson" in build.check(tmp_path / "notebooks")[0]


def test_duplicate_exercises_and_question_ids_are_reported(tmp_path):
    cell = "\n```{code-cell} ipython3\n:tags: [exercise-two]\n\n### BEGIN SOLUTION\n### END SOLUTION\nx = 1\n```\n"
    lesson = write_lesson(tmp_path, TEXT + cell + cell)
    (lesson.folder / "check.py").write_text(CHECK)
    assert "02_two/lesson.md:33: the exercise two has a cell on line 25 already." in problems(lesson)
    (lesson.folder / "check.py").write_text(CHECK + "QUESTIONS += QUESTIONS\n")
    assert problems(lesson) == ["02_two/check.py:3: there are two questions with the id 'two'."]


def test_new_lesson_is_valid_and_gets_next_number(tmp_path):
    write_lesson(tmp_path, TEXT)
    folder = create_lesson("A queue: full!", tmp_path)
    assert folder == tmp_path / "lessons" / "50_a_queue_full"
    assert create_lesson("Next", tmp_path).name == "51_next"
    assert Lesson(folder).title == "A queue: full!"
    assert problems(Lesson(folder)) == []
    assert complaints(Lesson(folder)) == []


def test_teachers_first_lesson_gets_its_own_folder(tmp_path):
    assert create_lesson("One", tmp_path) == tmp_path / "lessons" / "50_one"


@pytest.mark.slow
def test_a_preview_shows_both_sides(tmp_path):
    page = preview(Lesson(create_lesson("One", tmp_path)))
    assert "### BEGIN SOLUTION" in page
    assert "return Reply(..., sold)" in page


def test_edited_notebook_is_backed_up(tmp_path):
    lesson = write_lesson(tmp_path, TEXT)
    (path,) = build.build([lesson])
    worked = path.read_text("utf-8").replace("x = 1", "x = 42", 1)
    path.write_text(worked)
    assert build.build([lesson]) == [path.with_name("02_two_2.ipynb"), path]
    assert path.with_name("02_two_2.ipynb").read_text("utf-8") == worked
    assert build.stale([lesson]) == []


def test_unedited_notebook_is_overwritten(tmp_path):
    lesson = write_lesson(tmp_path, TEXT)
    (path,) = build.build([lesson])
    path.write_text(
        path.read_text("utf-8").replace('"execution_count": null', '"execution_count": 7'), "utf-8"
    )
    assert build.build([lesson]) == [path]
