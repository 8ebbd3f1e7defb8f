"""The commands that work on macOS and Windows, run on Linux with its own calls and modules disabled."""

import json
import os
import socket
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from superlearner.cli import lab
from superlearner.teaching.definition.exercise_script import standalone
from superlearner.teaching.definition.lesson import find_lesson

COMMAND = (sys.executable, "-m", "superlearner")


@pytest.fixture
def without_linux(tmp_path, monkeypatch) -> None:
    monkeypatch.setenv("PYTHONPATH", str(Path(__file__).parents[1] / "without_linux"), os.pathsep)
    for name in ("HOME", "JUPYTER_CONFIG_DIR", "JUPYTER_DATA_DIR", "SUPERLEARNER_STATE_DIR"):
        monkeypatch.setenv(name, str(tmp_path))
    monkeypatch.setenv("SUPERLEARNER_PROGRESS", str(tmp_path / "progress.json"))
    monkeypatch.setenv("DASK_SUPERLEARNER__START_TIMEOUT", "0.01")  # a real cluster fails
    monkeypatch.chdir(tmp_path)


def run(*arguments: str) -> str:
    done = subprocess.run([*COMMAND, *arguments], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_linux_gets_a_real_cluster_unless_a_simulated_one_is_requested(capsys):
    assert not lab.choose_simulated(None, requested=False)
    assert lab.choose_simulated(["alpha"], requested=True)
    said = capsys.readouterr()
    assert said.out == "Each notebook gets its own simulated cluster.\n"
    assert said.err.startswith("--nodes does not apply")


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.usefixtures("without_linux")
def test_doctor_passes_and_names_the_alternatives():
    checks = {check["name"]: check for check in json.loads(run("doctor", "--json"))["checks"]}
    assert not checks["real cluster"]["ok"]
    assert "simulated" in checks["real cluster"]["advice"]


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.usefixtures("without_linux")
def test_a_lesson_is_written_checked_and_shared(monkeypatch):
    monkeypatch.delenv("DASK_SUPERLEARNER__START_TIMEOUT")
    for arguments in (
        "new Retries",
        "build",
        "check --run",
        "pack 50 --with-solutions",
        "add 50_retries.zip",
    ):
        run("lessons", *arguments.split())
    listed = run("lessons", "list")
    assert "50_retries" in listed
    assert "cannot be read" not in listed
    Path("work.py").write_text(standalone(find_lesson("01"), "counter"), encoding="utf-8")
    assert "1 of 1 passed" in run("lessons", "grade", "01", "work.py")


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.usefixtures("without_linux")
def test_lab_falls_back_to_simulation_and_stops_with_its_command():
    pytest.importorskip("jupyterlab")
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    with subprocess.Popen(
        [*COMMAND, "lab", "--no-browser", f"--port={port}"], stdout=subprocess.PIPE, text=True
    ) as command:
        try:
            first, *_, url = (command.stdout.readline() for _ in range(4))
            [server] = psutil.Process(command.pid).children(recursive=True)
        finally:
            command.kill()
    assert first == (
        "A real cluster does not work here, so each notebook gets a simulated one: "
        "starting three nodes failed: The local cluster was not ready within 0.01 s.\n"
    )
    assert url.startswith("JupyterLab: http://127.0.0.1:")
    server.wait(30)
