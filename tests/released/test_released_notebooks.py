"""Learners keep their copies of the notebooks, so those of the latest release must run on the current version.

Apart from a sample, those whose code has not changed are left out: CI runs today's notebooks, as built and solved.
"""

import re
from pathlib import Path

import nbformat
import pytest

from tests.support.nbval_kit import run_nbval
from tests.support.released.releases import LATEST, RELEASED, read
from tests.support.teaching.solved_lessons import solutions

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

ALL_PASSED = """
from superlearner.teaching import Progress

outcomes = {{id: Progress().entry({lesson!r}, id).outcome for id in {exercises!r}}}
assert set(outcomes.values()) == {{"passed"}}, outcomes
"""
SOLUTIONS = read(LATEST / "solutions.json")
SAMPLE = LATEST / "notebooks/01_a_process_that_dies.ipynb"


def code(path: Path) -> tuple[str, ...]:
    return tuple("".join(cell["source"]) for cell in read(path)["cells"] if cell["cell_type"] == "code")


def has_changed(path: Path) -> bool:
    current = RELEASED.parents[1] / "notebooks" / path.name
    return not current.exists() or code(path) != code(current)


OTHERS = sorted(set(LATEST.glob("notebooks/*.ipynb")) - {SAMPLE})
OUTDATED = [path for path in OTHERS if has_changed(path)]
OUTDATED_SOLUTIONS = [
    path
    for path in OTHERS
    if SOLUTIONS.get(path.stem) and (has_changed(path) or SOLUTIONS[path.stem] != solutions(path.stem))
]


@pytest.mark.full
@pytest.mark.parametrize("path", [SAMPLE, *OUTDATED], ids=lambda path: path.stem)
def test_released_notebook_runs(path, tmp_path):
    (tmp_path / path.name).write_bytes(path.read_bytes())
    done = run_nbval("--nbval-lax", tmp_path)
    assert done.returncode == 0, done.stdout


@pytest.mark.full_after(1)
@pytest.mark.parametrize("path", [SAMPLE, *OUTDATED_SOLUTIONS], ids=lambda path: path.stem)
def test_released_notebook_passes_every_check_with_its_solutions(path, tmp_path):
    notebook = nbformat.read(path, as_version=4)
    for cell in notebook.cells:
        cell.source = SOLUTIONS[path.stem].get(cell.id, cell.source)
    source = "\n".join(code(path))
    exercises = re.findall(r'^q\.check\("(\w+)"', source, re.MULTILINE)
    exercises = exercises or re.findall(r'q\.experiment\("(\w+)"', source)  # the museum has only predictions
    verdicts = ALL_PASSED.format(lesson=path.stem, exercises=exercises)
    notebook.cells.append(nbformat.v4.new_code_cell(verdicts))
    nbformat.write(notebook, tmp_path / path.name)
    done = run_nbval("--nbval-lax", tmp_path)
    assert done.returncode == 0, done.stdout
