"""Each solved lesson runs under nbval on a real cluster, with its proof cells and compared output."""

import nbformat
import pytest

from tests.support.nbval_kit import run_nbval
from tests.support.rotation import ALWAYS_SOLVED
from tests.support.teaching.lesson_kit import refresh_advice, to_try
from tests.support.teaching.solved_lessons import COURSE, expected_verdicts, with_expected_output

pytestmark = pytest.mark.timeout(300)
FIRST, *OTHERS = COURSE


def validate(notebook, folder):
    nbformat.write(notebook, folder / "solved.ipynb")
    return run_nbval("--nbval", folder / "solved.ipynb")


def with_its_suite(name):
    return pytest.param(name, marks=pytest.mark.slow if name.startswith(ALWAYS_SOLVED) else pytest.mark.full)


@pytest.mark.parametrize("name", [FIRST, *map(with_its_suite, OTHERS)])
def test_solved_lesson_produces_the_expected_output(name, tmp_path):
    done = validate(with_expected_output(name), tmp_path)
    assert done.returncode == 0, f"{done.stdout}\n{refresh_advice(name)}"


@pytest.mark.slow_after(3)
@pytest.mark.parametrize("name", COURSE)
def test_expected_output_passes_every_question(name):
    assert expected_verdicts(name) == [(id, "passed") for id in to_try(COURSE[name])], refresh_advice(name)


@pytest.mark.slow
@pytest.mark.full
def test_nbval_fails_on_a_wrong_verdict_and_on_a_changed_result(tmp_path):
    notebook = with_expected_output("06_memory_that_survives")
    for old, new in {
        "request_id=order)": "request_id=None)",
        'print("Fay has", ': 'print("Fay has", "no", ',
    }.items():
        (cell,) = (cell for cell in notebook.cells if old in cell.source)
        cell.source = cell.source.replace(old, new)
    done = validate(notebook, tmp_path)
    assert done.returncode == pytest.ExitCode.TESTS_FAILED, done.stdout
    assert "- [wrong] " in done.stdout
    assert "Required: Every order gets a seat of its own" in done.stdout  # the verdict in full
    assert "- Fay has no seat 4" in done.stdout
