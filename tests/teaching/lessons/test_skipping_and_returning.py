"""A learner can skip any exercise, and can begin a later sitting in a new kernel, as the lesson says."""

import asyncio
import re
from contextlib import nullcontext

import nbformat
import pytest
from nbclient import NotebookClient

from superlearner.teaching.definition.course import REAL_ONLY
from superlearner.teaching.definition.lesson import find_lessons
from superlearner.teaching.definition.lesson_files import prepare_scratch
from superlearner.teaching.definition.notebook import PROOF, notebook
from superlearner.teaching.loader.source import statements
from superlearner.teaching.site.outline import outline
from tests.support.pace import scaled
from tests.support.plugins.nbval_plugin import private_cluster
from tests.support.teaching.judge_solution import LESSONS

COURSE = [lesson for lesson in find_lessons(LESSONS) if "[exercise-" in lesson.text()]
INSTRUCTION = re.compile(r"(?:In a new kernel|When you return), run ([^.;]*)")
SITTINGS = [
    pytest.param(lesson, found, id=f"{lesson.name}-{number}")
    for lesson in COURSE
    for number, found in enumerate(INSTRUCTION.finditer(lesson.text()), 2)
]
each_lesson = pytest.mark.parametrize("lesson", COURSE, ids=lambda lesson: lesson.name)


def code_cells(lesson):
    return [cell for cell in lesson.cells() if cell.kind == "code" and PROOF not in cell.tags]


def names(lesson, cells, kind, *, solution=True):
    """Return the names that some cells bind or read."""
    program = statements({cell.line: lesson.cut(cell, solution=solution) for cell in cells})
    return {name for statement in program for name in getattr(statement, kind)}


def line_of(lesson, position):
    return lesson.text().count("\n", 0, position) + 1


def sitting(lesson, instruction):
    """Return the cells that an instruction says to run again, and those of the sitting that follows it."""
    text = lesson.text()
    following = INSTRUCTION.search(text, instruction.end())
    start = line_of(lesson, instruction.start())
    end = line_of(lesson, following.start() if following else len(text))
    above = [cell for cell in code_cells(lesson) if cell.line < start]
    exercises = [cell for cell in above if cell.exercise]
    stage_one = [cell for cell in above if cell.line > line_of(lesson, text.find(". Stage one"))]
    meanings = {
        "the cells above again": above,
        "the first code cell again": above[:1],
        "the lesson's first code cell again": above[:1],
        "the lesson's first two code cells again, and your cells from both stages": above[:2] + exercises,
        "the lesson's first two code cells again, and your cell with `Retrier`": above[:2] + exercises,
        "the lesson's first two code cells and the cells of stage one again": above[:2] + stage_one,
    }
    return meanings[instruction[1]], [cell for cell in code_cells(lesson) if start < cell.line < end]


def run_in_new_kernel(lesson, sources, work):
    """Run cells, and fail if one raises."""
    real = lesson.name in REAL_ONLY
    cells = nbformat.v4.new_notebook(cells=list(map(nbformat.v4.new_code_cell, sources)))
    client = NotebookClient(cells, timeout=round(scaled(120)), kernel_name="python3")
    with private_cluster() if real else nullcontext():
        asyncio.run(client.async_execute(cwd=str(work), env=prepare_scratch(lesson, work, real=real)))


def passing_check(lesson, cell):
    return f"q.check({cell.exercise!r}, {lesson.questions()[cell.exercise].defines}).assert_passed()"


@pytest.mark.slow
@each_lesson
def test_no_exercise_builds_on_an_earlier_starter(lesson):
    unfinished = set()
    for cell in code_cells(lesson):
        bound = names(lesson, [cell], "binds", solution=False)
        if cell.exercise:
            assert not (names(lesson, [cell], "reads") - bound) & unfinished, cell.exercise
            unfinished |= bound
        else:
            unfinished -= bound


@pytest.mark.slow
@pytest.mark.parametrize(("lesson", "instruction"), SITTINGS)
def test_a_later_sitting_has_the_names_that_it_needs(lesson, instruction):
    repeated, new = sitting(lesson, instruction)
    missing = names(lesson, code_cells(lesson), "binds") - names(lesson, repeated + new, "binds")
    assert not names(lesson, repeated + new, "reads") & missing


def test_each_later_sitting_has_an_instruction():
    for lesson in COURSE:
        planned = re.search(r"Plan (\w+) sittings", lesson.text())
        later = {"two": 1, "three": 2}[planned[1]] if planned else 0
        assert len(INSTRUCTION.findall(lesson.text())) == later, lesson.name


@pytest.mark.full
@pytest.mark.timeout(600)
@each_lesson
def test_later_cells_run_and_later_stages_pass_after_skipped_exercises(lesson, tmp_path):
    sources = []
    skipped = set()
    for cell in code_cells(lesson):
        if cell.exercise:
            if names(lesson, [cell], "reads") & skipped:
                sources += [lesson.cut(cell, solution=True), passing_check(lesson, cell)]
            skipped |= names(lesson, [cell], "binds", solution=False)
        sources.append(lesson.cut(cell, solution=False))
    run_in_new_kernel(lesson, sources, tmp_path / "work")


@pytest.mark.full
@pytest.mark.timeout(600)
@pytest.mark.parametrize(("lesson", "instruction"), SITTINGS)
def test_a_later_sitting_works_in_a_new_kernel(lesson, instruction, tmp_path):
    repeated, new = sitting(lesson, instruction)
    sources = [lesson.cut(cell, solution=True) for cell in repeated + new]
    asserted = [re.sub(r"(?m)^q\.check\(.*\)$", r"\g<0>.assert_passed()", source) for source in sources]
    run_in_new_kernel(lesson, asserted, tmp_path / "work")


@pytest.mark.full
@pytest.mark.timeout(600)
@each_lesson
def test_what_the_last_step_needs_runs_in_an_untouched_notebook(lesson, tmp_path):
    """What any other step needs is a prefix of these cells."""
    [part] = outline([lesson], simulated=False)["parts"]
    skipped = next(one["skippable"] for one in part["notebooks"] if one["name"] == lesson.name)
    cells = [cell for cell in notebook(lesson)["cells"] if cell["cell_type"] == "code"]
    sources = ["".join(cell["source"]) for cell in cells if cell["id"] not in skipped]
    run_in_new_kernel(lesson, sources, tmp_path / "work")
