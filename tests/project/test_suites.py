"""The suites, the rotation and ``--lesson`` leave no test out."""

import subprocess
import sys
from collections import Counter
from itertools import combinations, product
from pathlib import Path

import pytest

from tests.support.plugins import lean_collection
from tests.support.rotation import ALWAYS_SOLVED, START_METHODS, deal
from tests.support.teaching.solved_lessons import COURSE

ROOT = Path(__file__).parents[2]
MARKERS = ("slow", "full", "corpus", "network")
PYTHONS = ("3.14", "3.15")


def collected(folder, *options):
    command = [sys.executable, "-m", "pytest", "--collect-only", "-q", "-W", "ignore", *options]
    output = subprocess.check_output(command, cwd=folder, text=True)
    return [line for line in output.splitlines() if "::" in line]


@pytest.mark.slow
def test_a_test_is_in_exactly_one_suite_whatever_its_folder_and_markers(tmp_path, monkeypatch):
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    lines = ["import pytest"]
    for count in range(len(MARKERS) + 1):
        for markers in combinations(MARKERS, count):
            lines += [f"@pytest.mark.{marker}" for marker in markers]
            lines.append(f"def test_{'_'.join(markers)}(): pass")
    folders = {path.parent.relative_to(ROOT) for path in ROOT.glob("tests/**/test_*.py")}
    for number, folder in enumerate(folders):
        (tmp_path / folder).mkdir(parents=True, exist_ok=True)
        (tmp_path / folder / f"test_{number}.py").write_text("\n".join(lines))

    selected = [test for suite in ROOT.glob("tests/suites/*") for test in collected(tmp_path, f"@{suite}")]
    assert len(selected) == len(set(selected)) == len(folders) * 2 ** len(MARKERS)


def test_plain_pytest_runs_the_default_suite(pytestconfig):
    _, markers = (ROOT / "tests/suites/default").read_text("utf-8").splitlines()
    assert markers in pytestconfig.getini("addopts")
    assert markers == lean_collection.DEFAULT


def test_each_turn_runs_each_notebook_once_and_the_turns_solve_every_lesson_on_every_python():
    notebooks = [path.stem for path in ROOT.glob("notebooks/*.ipynb")]
    always = [name for name in COURSE if name.startswith(ALWAYS_SOLVED)]
    seen = set()
    for turn in range(len(PYTHONS) * len(START_METHODS)):
        runs = list(deal(PYTHONS, turn))
        assert (
            Counter([*notebooks, *always])
            <= Counter(name for _, _, name in runs)
            <= Counter([*notebooks, *COURSE])
        )
        # Given an empty list of notebooks, pytest would run everything.
        assert {run[:2] for run in runs} >= set(product(PYTHONS, ["simulated", *START_METHODS]))
        seen.update(runs)
    assert seen >= set(product(PYTHONS, START_METHODS, always))
    assert {(python, name) for python, way, name in seen if way in START_METHODS} == set(
        product(PYTHONS, COURSE)
    )


@pytest.mark.slow
def test_a_lesson_selects_its_tests_from_every_suite():
    files = [
        f"tests/teaching/lessons/test_{name}.py" for name in ("solved_lessons", "log_stories", "stated_rules")
    ]
    selected = collected(ROOT, "--lesson", "21", *files, "tests/core/test_immutable.py")
    assert {test.partition("::")[0] for test in selected} == set(files)
    assert not [test for test in selected if "22_a_store" in test]
