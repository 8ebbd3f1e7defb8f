"""``lessons autograder``, in an imitation of Gradescope's folders."""

import io
import json
import os
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest
from click.testing import CliRunner

from superlearner.cli import main
from superlearner.teaching.authoring.new_lesson import create_lesson
from superlearner.teaching.definition.lesson import Lesson


def autograder(*words):
    return CliRunner().invoke(main, ["lessons", "autograder", *words])


@pytest.fixture(autouse=True)
def lesson(tmp_path, monkeypatch) -> Lesson:
    """A teacher's own lesson, whose checks import a module next to them."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("SUPERLEARNER_LESSONS", raising=False)
    folder = create_lesson("Seats").absolute()
    (folder / "seat_rules.py").write_text("SEATS = 3\n")
    with (folder / "check.py").open("a") as checks:
        checks.write("\nimport seat_rules\n")
    return Lesson(folder)


def unpack(archive: Path, root: Path) -> None:
    with zipfile.ZipFile(archive) as files:
        files.extractall(root / "source")
    Path(shutil.copy(root / "source" / "run_autograder", root)).chmod(0o755)


def run(root: Path, *command) -> str:
    """Run a script without this machine's settings for superlearner."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("SUPERLEARNER")}
    environment = inherited | {"AUTOGRADER_ROOT": str(root), "XDG_STATE_HOME": str(root / "state")}
    done = subprocess.run(command, cwd=root, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def upload(root: Path, files: dict[str, str]) -> dict:
    for folder in ("submission", "results"):
        shutil.rmtree(root / folder, ignore_errors=True)
        (root / folder).mkdir()
    for name, text in files.items():
        (root / "submission" / name).write_text(text)
    run(root, root / "run_autograder")
    return json.loads((root / "results" / "results.json").read_bytes())


def solution(lesson: Lesson) -> str:
    return f"from superlearner.otp import GenServer, Reply\n{lesson.solution('hall')}"


def test_archive_has_scripts_lesson_and_a_minimal_wheel():
    done = autograder("13", "--points", "restart=2.5", "--seed", "7", "--minutes", "20", "--json")
    name = "13_write_a_supervisor"
    assert json.loads(done.stdout) | {"written": []} == {"written": [], "points": 4.5, "timeout": 380}
    with zipfile.ZipFile(f"{name}-autograder.zip") as archive:
        assert {"setup.sh", "run_autograder", f"lessons/{name}/check.py"} <= set(archive.namelist())
        assert archive.getinfo("run_autograder").external_attr >> 16 & 0o111
        settings = json.loads(archive.read("settings.json"))
        [wheel] = [archive.read(one) for one in archive.namelist() if one.endswith(".whl")]
    assert (settings["seed"], settings["points"]["restart"], settings["timeout"]) == (7, 2.5, 380)
    packaged = zipfile.ZipFile(io.BytesIO(wheel)).namelist()
    assert "superlearner/teaching/submissions/gradescope.py" in packaged
    assert not [one for one in packaged if one.endswith(("/lesson.md", ".pyc"))]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("output", "said"), [("notes.zip", "is not an autograder"), ("missing/a.zip", "was not written")]
)
def test_no_other_file_is_replaced(output: str, said: str):
    Path("notes.zip").write_text("mine")
    done = autograder("50", "--output", output)
    assert (done.exit_code, Path("notes.zip").read_text("utf-8")) == (1, "mine")
    assert said in done.stderr


@pytest.mark.slow
def test_the_run_script_grades_a_misnamed_and_a_missing_upload(lesson: Lesson, tmp_path: Path):
    root = tmp_path / "autograder"
    assert autograder(str(lesson.folder), "--points", "hall=3", "--output", "a.zip").exit_code == 0
    unpack(Path("a.zip"), root)
    (root / "environment").symlink_to(sys.prefix)
    work = solution(lesson)
    shutil.rmtree(lesson.folder)
    assert upload(root, {"hall (1).py.txt": work})["score"] == 3
    [test] = upload(root, {})["tests"]
    assert (test["score"], test["max_score"]) == (0, 3)
    assert "Upload your .ipynb or .py file." in test["output"]


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.timeout(900)
def test_setup_script_installs_a_working_grader(lesson: Lesson, tmp_path: Path):
    """This downloads uv and the dependencies from the package index."""
    root = tmp_path / "autograder"
    assert autograder("50", "--output", "a.zip").exit_code == 0
    unpack(Path("a.zip"), root)
    run(root, "bash", root / "source" / "setup.sh")
    assert upload(root, {"work.py": solution(lesson)})["score"] == 1

    run(root, root / "environment" / "bin" / "superlearner", "lessons", "autograder", lesson.folder)
    with zipfile.ZipFile("a.zip") as first, zipfile.ZipFile(root / "50_seats-autograder.zip") as second:
        assert first.namelist() == second.namelist()
        [wheel] = [name for name in first.namelist() if name.endswith(".whl")]
        assert first.read(wheel) == second.read(wheel)
