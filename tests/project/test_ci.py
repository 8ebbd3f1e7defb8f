"""CI fails when it should, and its parts leave no test out."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from parts import CORPUS, PARTS, part_of

from tests.support.pace import scaled
from tests.support.project.inner_pytest import run_pytest

ROOT = Path(__file__).parents[2]

#: The start of a stage that knows `lane`, the shell that records its result.
STAGE = f"""#!{sys.executable}
import resource, sys, psutil
ours = psutil.Process({os.getpid()}).children(recursive=True)
lane = [shell for shell in psutil.Process().parents() if shell in ours][1]
"""


def run(command, folder, **options):
    return subprocess.run(
        command, cwd=folder, capture_output=True, text=True, check=False, timeout=scaled(60), **options
    )


@pytest.fixture
def project(tmp_path):
    """A repository with the CI scripts, and nothing to test."""
    if not (ROOT / ".ci").exists():
        pytest.skip("a source distribution has no CI scripts")
    shutil.copytree(ROOT / ".ci", tmp_path / ".ci")
    shutil.copy(ROOT / "pyproject.toml", tmp_path)
    (tmp_path / "tests").mkdir()
    shutil.copy(ROOT / "tests/parts.py", tmp_path / "tests")
    subprocess.run(["git", "init", "-q", tmp_path], check=True)
    return tmp_path


@pytest.mark.slow
@pytest.mark.skipif(not (shutil.which("chromium") and shutil.which("npm")), reason="needs Chromium and npm")
@pytest.mark.parametrize(
    ("stage", "code"),
    [
        pytest.param("pass", 0, id="passes"),
        pytest.param("sys.exit(1)", 1, id="fails"),
        pytest.param("resource.prlimit(lane.pid, resource.RLIMIT_FSIZE, (0, 0))", 1, id="disk is full"),
        pytest.param("lane.kill()", 1, id="lane is killed"),
    ],
)
def test_a_run_passes_only_with_a_recorded_pass_of_its_stage(project, stage, code, monkeypatch):
    monkeypatch.delenv("SUPERLEARNER_CI_CACHE", raising=False)
    (project / ".ci/javascript").write_text(STAGE + stage)
    # SIGXFSZ stays ignored, so that a refused write is an ordinary error.
    done = run([".ci/run", "javascript"], project, restore_signals=False)
    assert done.returncode == code, done.stdout + done.stderr
    assert done.stdout.endswith(" s: javascript\n" if code else " s.\n")


@pytest.mark.slow
@pytest.mark.full_after(1)
@pytest.mark.skipif(not shutil.which("npm"), reason="needs npm")
@pytest.mark.parametrize(
    ("module", "line", "report"),
    [
        ("dashboard/toolbar.js", "console.log(1);", "dashboard.js is out of date"),
        ("dashboard/axis.js", "this is not ( JavaScript", "dashboard/axis.js"),
        ("dashboard/axis.js", "console.log(notImported);", "noUndeclaredVariables"),
        ("dashboard/toolbar.js", "groupOf(1);", "not assignable"),
    ],
    ids=["stale build", "syntax error", "missing import", "type error"],
)
def test_a_fault_in_the_front_end_is_reported(project, module, line, report):
    for folder in ("superlearner/frontend", "superlearner/views/static", "superlearner/cli/settings"):
        shutil.copytree(ROOT / folder, project / folder, ignore=shutil.ignore_patterns("node_modules"))
    with (project / "superlearner/frontend" / module).open("a") as source:
        print(line, file=source)
    done = run([".ci/javascript"], project)
    assert done.returncode != 0
    assert report in done.stdout + done.stderr


@pytest.mark.slow
@pytest.mark.parametrize(
    ("body", "passes"),
    [
        ("def test(): pytest.skip('a bucket holds no journal')", True),
        ("def test(): pytest.skip('needs Chromium')", False),
        ("@pytest.mark.skipif(True, reason='needs npm')\ndef test(): pass", False),
        ("pytest.importorskip('not_installed')", False),
    ],
)
def test_only_a_listed_reason_may_skip_a_test(body, passes, tmp_path):
    done = run_pytest(tmp_path, f"import pytest\n{body}", "-p", "tests.support.plugins.strict_skips")
    assert (done.returncode == 0) == passes, done.stdout
    assert ("Install what is missing" in done.stdout) != passes


def test_a_test_belongs_to_the_part_with_its_longest_prefix():
    assert part_of("tests/new_subject/test_new.py::test_new") == "interfaces"
    assert part_of(f"{CORPUS}::test_new") == "corpus"
    assert part_of(f"{CORPUS}::test_a_mutant_fails[01]") == "mutants"


def test_each_part_names_existing_files():
    paths = [prefix.partition("::")[0] for prefixes in PARTS.values() for prefix in prefixes]
    assert [path for path in paths if not (ROOT / path).exists()] == []


def test_the_full_run_has_every_part_and_the_manual_describes_it(project):
    listed = run([".ci/run", "parts"], project).stdout.split()
    assert {*PARTS, "python-3.12"} <= set(listed)
    manual = (ROOT / "tests/README.md").read_text("utf-8")
    assert [part for part in listed if f"| `{part.partition('-')[0]}" not in manual] == []
