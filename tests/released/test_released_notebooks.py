"""Learners keep their copies of the notebooks, so those of every release must run on the current version.

The earlier versions of a lesson's code take turns, unless ``--lesson`` or ``SUPERLEARNER_TEST_ALL_RELEASES=1`` asks for
all of them. Today's is left out: CI runs today's notebooks, as built and solved.
"""

from __future__ import annotations

import os
import re
from collections import defaultdict
from pathlib import Path

import nbformat
import pytest

from tests.support.nbval_kit import run_nbval
from tests.support.released.releases import RELEASED, RELEASES, read
from tests.support.rotation import current_turn
from tests.support.teaching.solved_lessons import COURSE, solutions

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

ALL_PASSED = """
from superlearner.teaching import Progress

outcomes = {{id: Progress().entry({lesson!r}, id).outcome for id in {exercises!r}}}
assert {{id for id in outcomes if outcomes[id] != "passed"}} == set({faulty!r}), outcomes
"""
#: By release and lesson, the worked solutions that have a fault which today's checks find.
FAULTY = {
    # If the power fails between the departures of two shows, the second never leaves.
    ("0.3.0", "23_move_a_shard"): ["restart"],
}


def code(path: Path) -> tuple[str, ...]:
    return tuple("".join(cell["source"]) for cell in read(path)["cells"] if cell["cell_type"] == "code")


def has_changed(path: Path) -> bool:
    current = RELEASED.parents[1] / "notebooks" / path.name
    return not current.exists() or code(path) != code(current)


def case(path: Path, *values, sample: str):
    """Return the test case for a notebook. Only the sample runs in the standard CI run."""
    id = f"{path.parents[1].name}-{path.stem}"
    return pytest.param(path, *values, id=id, marks=() if id == sample else pytest.mark.full)


def outdated_notebooks():
    seen = set()
    for release in RELEASES:
        for path in sorted(release.glob("notebooks/*.ipynb")):
            if has_changed(path) and code(path) not in seen:
                seen.add(code(path))
                yield case(path, sample="0.1.0+0cc3d61-06_memory_that_survives")


def outdated_solutions():
    seen = set()
    for file in sorted(RELEASED.glob("*/solutions.json")):
        for lesson, cells in read(file).items():
            path = file.parent / "notebooks" / f"{lesson}.ipynb"
            if not cells or (version := (code(path), *cells.values())) in seen:
                continue
            seen.add(version)
            if has_changed(path) or lesson not in COURSE or cells != solutions(lesson):
                yield case(path, cells, sample="0.2.0-15_elect_a_leader")


def in_turn(cases, turn):
    """Return the sample, and one other version of each lesson."""
    versions = defaultdict(list)
    for one in cases:
        if one.marks:
            versions[one.values[0].stem].append(one)
        else:
            yield one
    for place, of_lesson in enumerate(versions.values(), turn):
        yield of_lesson[place % len(of_lesson)]


def pytest_generate_tests(metafunc):
    solved = "cells" in metafunc.fixturenames
    cases = outdated_solutions() if solved else outdated_notebooks()
    if not (metafunc.config.option.lesson or os.environ.get("SUPERLEARNER_TEST_ALL_RELEASES")):
        cases = in_turn(cases, current_turn())
    metafunc.parametrize(("path", "cells") if solved else "path", list(cases))


def test_released_notebook_runs(path, tmp_path):
    (tmp_path / path.name).write_bytes(path.read_bytes())
    done = run_nbval("--nbval-lax", tmp_path)
    assert done.returncode == 0, done.stdout


def test_released_notebook_passes_every_check_with_its_solutions(path, cells, tmp_path):
    notebook = nbformat.read(path, as_version=4)
    for cell in notebook.cells:
        cell.source = cells.get(cell.id, cell.source)
    source = "\n".join(code(path))
    exercises = re.findall(r'^q\.check\("(\w+)"', source, re.MULTILINE)
    exercises = exercises or re.findall(r'q\.experiment\("(\w+)"', source)  # the museum has only predictions
    faulty = FAULTY.get((path.parents[1].name, path.stem), [])
    verdicts = ALL_PASSED.format(lesson=path.stem, exercises=exercises, faulty=faulty)
    notebook.cells.append(nbformat.v4.new_code_cell(verdicts))
    nbformat.write(notebook, tmp_path / path.name)
    done = run_nbval("--nbval-lax", tmp_path)
    assert done.returncode == 0, done.stdout
