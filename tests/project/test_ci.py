"""CI fails when it should."""

import json
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.pace import scaled
from tests.support.project.inner_pytest import run_pytest

ROOT = Path(__file__).parents[2]

#: The start of a stage that knows `lane`, the shell that records its result.
STAGE = f"""#!{sys.executable}
import resource, sys, psutil
lane = psutil.Process().parent().parent()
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
@pytest.mark.skipif(not (shutil.which("chromium") and shutil.which("npm")), reason="needs Chromium and npm")
def test_a_failed_run_ends_with_the_whole_message_of_its_failure(project, monkeypatch):
    monkeypatch.delenv("SUPERLEARNER_CI_CACHE", raising=False)
    report = "E   AssertionError: first line\nE     second line\nFAILED test_a.py::test - first line\n"
    (project / ".ci/javascript").write_text(f"{STAGE}sys.exit({report!r})")
    assert report in run([".ci/run", "javascript"], project).stdout.partition("== Summary")[2]


@pytest.mark.full
@pytest.mark.skipif(not shutil.which("npm"), reason="needs npm")
@pytest.mark.parametrize(
    ("module", "line", "report"),
    [
        ("dashboard/toolbar.js", "console.log(1);", "dashboard.js is out of date"),
        ("dashboard/axis.js", "this is not ( JavaScript", "dashboard/axis.js"),
        ("dashboard/axis.js", "console.log(notImported);", "noUndeclaredVariables"),
        ("dashboard/toolbar.js", "Math.abs([]);", "not assignable"),
        ("tests/folding.test.js", 'test("on purpose", () => assert.fail());', "failing tests"),
    ],
    ids=["stale build", "syntax error", "missing import", "type error", "unit test"],
)
def test_a_fault_in_the_front_end_is_reported(project, module, line, report):
    for folder in ("superlearner/frontend", "superlearner/views/static", "superlearner/cli/settings"):
        shutil.copytree(ROOT / folder, project / folder, ignore=shutil.ignore_patterns("node_modules"))
    with (project / "superlearner/frontend" / module).open("a") as source:
        print(line, file=source)
    done = run([".ci/javascript"], project)
    assert done.returncode != 0
    assert report in done.stdout + done.stderr


def debug_builds(root):
    built = [*root.glob("superlearner/views/static/*"), *root.glob("superlearner/cli/settings/**/*.js")]
    return [path.name for path in built if b"sourceMappingURL=data:" in path.read_bytes()]


def test_no_built_file_is_left_from_the_watch_mode():
    assert debug_builds(ROOT) == [], "stop `.ci/javascript --watch`, or run `.ci/javascript --write`"


@pytest.mark.full
@pytest.mark.skipif(not shutil.which("npm"), reason="needs npm")
def test_the_watch_mode_rebuilds_with_source_maps_until_it_is_interrupted(project):
    for folder in ("superlearner/frontend", "superlearner/cli/settings"):
        shutil.copytree(ROOT / folder, project / folder, ignore=shutil.ignore_patterns("node_modules"))
    command = [project / ".ci/javascript", "--watch"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as watcher:
        builds = (line for line in watcher.stdout if "built" in line.lower())
        try:
            assert "with source maps" in next(builds)
            assert {"replay.js", "extension.js"} <= set(debug_builds(project))
            with (project / "superlearner/frontend/replay/seats.js").open("a") as source:
                print("console.log('an edit');", file=source)
            assert "with source maps" in next(builds)
            assert "an edit" in (project / "superlearner/views/static/replay.js").read_text("utf-8")
        finally:
            watcher.send_signal(signal.SIGINT)
            watcher.communicate()
    assert (watcher.returncode, debug_builds(project)) == (0, [])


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


@pytest.mark.slow
@pytest.mark.skipif(not (shutil.which("chromium") and shutil.which("npm")), reason="needs Chromium and npm")
def test_a_misspelt_stage_fails(project, monkeypatch):
    monkeypatch.delenv("SUPERLEARNER_CI_CACHE", raising=False)
    done = run([".ci/run", "typos"], project)
    assert done.returncode == 1
    assert "there is no stage 'typos'" in done.stdout
    (log,) = project.glob("build/ci/failed-*/typos.log")
    assert "there is no stage 'typos'" in log.read_text()
    assert f"The logs are in {log.parent}." in done.stdout


@pytest.mark.slow
def test_the_full_run_has_every_suite_and_the_readme_names_each_stage(project, monkeypatch):
    monkeypatch.delenv("SUPERLEARNER_CI_CACHE", raising=False)
    defined = set(re.findall(r"^stage_([\w-]+)\(", (project / ".ci/stage").read_text(), re.MULTILINE))
    (project / ".ci/stage").write_text("#!/bin/sh\n")
    summary = run([".ci/run", "full"], project).stdout
    assert set(re.findall(r"^([a-z-]+?)(?:-3\.\d+|-\dof\d)? +passed", summary, re.MULTILINE)) == defined - {
        "previews"
    }
    order = re.findall(r"^(\S+) +passed", summary, re.MULTILINE)
    assert order.index("lint") < order.index("default") < order.index("lowest")
    assert defined >= {path.name for path in (ROOT / "tests/suites").iterdir()}
    readme = (ROOT / "tests/README.md").read_text("utf-8")
    assert [stage for stage in defined - {"system"} if f"`{stage}" not in readme] == []


@pytest.mark.full
@pytest.mark.skipif(not (shutil.which("chromium") and shutil.which("npm")), reason="needs Chromium and npm")
def test_shards_run_each_test_once_and_keep_their_results_and_durations(project, monkeypatch):
    monkeypatch.delenv("SUPERLEARNER_CI_CACHE", raising=False)
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=":")
    (project / ".ci/install").write_text("#!/bin/sh\n")
    (project / "pytest.ini").write_text("[pytest]\npythonpath = .\naddopts = -p no:schemathesis\n")
    (project / "tests/suites").mkdir(parents=True)
    (project / "tests/suites/interfaces").write_text("tests/test_it.py\n")
    for plugin in ("strict_skips", "file_durations"):
        (project / "tests/support/plugins").mkdir(parents=True, exist_ok=True)
        (project / f"tests/support/plugins/{plugin}.py").touch()
    (project / "tests/test_it.py").write_text("def test_a(): pass\ndef test_b(): pass\ndef test_c(): 1 / 0\n")
    stored = {
        f"tests/test_it.py::test_{name}": seconds for name, seconds in {"a": 90, "b": 30, "c": 30}.items()
    }
    (project / "tests/durations.json").write_text(json.dumps({**stored, "tests/test_gone.py::test": 1}))

    done = run([".ci/run", "interfaces"], project)
    assert done.stdout.endswith(" s: interfaces-2of2\n"), done.stdout + done.stderr
    results = (project / "build/ci/results.txt").read_text()
    assert re.search(r"interfaces-1of2 +passed .* s  1 passed in", results)
    assert re.search(r"interfaces-2of2 +FAILED .* s  1 failed, 1 passed in", results)

    run([sys.executable, ".ci/durations.py"], project)
    measured = json.loads((project / "tests/durations.json").read_text())
    assert measured.keys() == stored.keys()
    assert max(measured.values()) < min(stored.values())
