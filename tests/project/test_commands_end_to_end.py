"""The commands that start processes, run as subprocesses."""

import json
import os
import re
import signal
import socket
import subprocess
import sys
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import psutil
import pytest

import superlearner as sl

ROOT = Path(__file__).parents[2]
COMMAND = [sys.executable, "-m", "superlearner"]
ENVIRONMENT = {"PYTHONPATH": str(ROOT)}

pytestmark = pytest.mark.slow


def lives(pid: int) -> bool:
    """Return whether a process is running; a zombie that has not been reaped yet is not."""
    try:
        return psutil.Process(pid).status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False


def run(*words: str) -> subprocess.CompletedProcess[str]:
    env = os.environ | ENVIRONMENT
    return subprocess.run(
        [*COMMAND, *words], capture_output=True, text=True, check=False, env=env, timeout=90
    )


@contextmanager
def started(*words: str) -> Iterator[subprocess.Popen[str]]:
    env = os.environ | ENVIRONMENT | {"PYTHONUNBUFFERED": "1"}
    pipe = subprocess.PIPE
    with subprocess.Popen([*COMMAND, *words], stdout=pipe, stderr=pipe, text=True, env=env) as process:
        try:
            yield process
        finally:
            process.terminate()  # a failed assertion must not wait for it; this is harmless if it has exited


def line_with(process: subprocess.Popen[str], text: str) -> str:
    """Return the next line of output that holds `text`."""
    return next(line for line in process.stdout if text in line)


# -- demo -----------------------------------------------------------------------------------------------------


@pytest.mark.full
def test_the_demo_verifies_every_step_and_leaves_nothing_behind():
    done = run("demo", "--json")
    assert done.returncode == 0, done.stderr
    told = json.loads(done.stdout)
    assert told["ok"]
    assert [step["ok"] for step in told["steps"]] == [True] * 7
    assert {"process_restart_seconds", "os_process_restart_seconds", "node_failover_seconds"} <= set(
        told["figures"]
    )
    # The log agrees with what the client saw.
    kinds = [event["kind"] for event in told["events"]]
    assert {"process_restarted", "sandbox_created"} <= set(kinds)


@pytest.mark.parametrize("after", ["a checkpoint is taken", "the nodes are ready"])
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
@pytest.mark.full
def test_interrupted_demo_leaks_nothing(after: str, number: signal.Signals):
    with started("demo") as demo:
        line_with(demo, after)
        family = psutil.Process(demo.pid).children(recursive=True)
        demo.send_signal(number)
        demo.send_signal(number)  # a second interrupt does not abort the clean-up
        _, errors = demo.communicate(timeout=30)
    # A shell reports both as 130. CPython ends by SIGINT if the interrupt has passed through `exec` of a string,
    # as it can while an import defines a dataclass, even though the command has caught it.
    assert demo.returncode in (130, -signal.SIGINT)
    assert "Traceback" not in errors
    assert family
    assert not [process for process in family if lives(process.pid)]


# -- the local cluster ----------------------------------------------------------------------------------------


@pytest.mark.full
def test_cluster_start_status_and_stop():
    first = json.loads(run("start", "--nodes", "2", "--json").stdout)
    try:
        second = json.loads(run("start", "--json").stdout)
        assert (first["started"], second["started"]) == (True, False)
        assert first["pid"] == second["pid"]
        seen = json.loads(run("status", "--json").stdout)
        assert seen["cluster"]["cluster_health"] == "healthy"
        assert [node["name"] for node in seen["nodes"]] == ["alpha", "beta"]
        assert "2 of 2 nodes healthy" in run("status").stdout
        assert json.loads(run("ls", "--json").stdout) == []
    finally:
        stopped = run("stop", "--delete", "--json")
    assert json.loads(stopped.stdout)["stopped"]
    assert not lives(first["pid"])
    # The history is still readable after the cluster has stopped.
    kinds = [event["kind"] for event in json.loads(run("history", "--json").stdout)]
    assert kinds[-1] == "cluster_stopped"
    assert run("stop").returncode == 1


@pytest.mark.full
def test_commands_report_stored_state_after_total_shutdown(monkeypatch, tmp_path):
    monkeypatch.setenv("SUPERLEARNER_STATE_DIR", str(tmp_path))
    first = json.loads(run("start", "--nodes", "1", "--json").stdout)
    try:
        with sl.connect() as cluster:
            cluster.create_sandbox("shop", "superlearner.cli.demo_app:shop").checkpoint()
        family = [psutil.Process(first["pid"]), *psutil.Process(first["pid"]).children(recursive=True)]
        for process in family:  # the guardian first: it would start the others again
            with suppress(psutil.NoSuchProcess):
                process.kill()
        psutil.wait_procs(family, timeout=10)
        for command in ("status", "ls"):
            assert f"1 sandbox is kept in {tmp_path / 'cluster'} for the next start" in run(command).stderr
        back = run("start", "--nodes", "1").stdout
        assert re.search(
            r"Restored 1 sandbox from the previous run.\n  shop: state stored .* the crash\n", back
        )
        with sl.connect() as cluster:
            assert cluster.call("shop/counter", "increment") == 1
        assert "1 sandbox (shop): kept" in run("stop").stdout
        assert run("start", "--nodes", "1").stdout.endswith("Restored 1 sandbox from the previous run.\n")
        with sl.connect() as cluster:
            assert cluster.call("shop/counter", "increment") == 2, "the last checkpoint is taken at the stop"
        kinds = [event["kind"] for event in json.loads(run("history", "--json").stdout)]
        again = kinds.index("run_ended")
        assert kinds[again + 1] == "cluster_started"
    finally:
        stopped = run("stop", "--delete")
    assert "1 sandbox (shop): deleted, with all checkpoints." in stopped.stdout


# -- lab ------------------------------------------------------------------------------------------------------


def status_of(url: str) -> int:
    try:
        with urllib.request.urlopen(url, timeout=10) as answer:
            return answer.status
    except urllib.error.HTTPError as error:
        with error:
            return error.code


@pytest.fixture
def unused_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return server.getsockname()[1]


@pytest.fixture
def notebooks(tmp_path, monkeypatch):
    for name in ("CONFIG", "DATA", "RUNTIME"):
        monkeypatch.setenv(f"JUPYTER_{name}_DIR", str(tmp_path / name.lower()))
    folder = tmp_path / "notebooks"
    folder.mkdir()
    (folder / "01_first.ipynb").write_text(
        '{"cells": [], "metadata": {}, "nbformat": 4, "nbformat_minor": 5}'
    )
    return folder


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
@pytest.mark.full_after(1)
def test_lab_requires_token_and_stops_its_cluster(number: signal.Signals, notebooks: Path, unused_port):
    with started("lab", "--no-browser", "--nodes", "1", "--port", str(unused_port), str(notebooks)) as lab:
        base, page, token = re.search(
            r"(http://[^/]+)(/\S*)\?token=(\S+)", line_with(lab, "http://")
        ).groups()
        assert page == "/lab/tree/01_first.ipynb"
        assert status_of(f"{base}/api/contents?token={token}") == 200
        assert status_of(f"{base}/api/contents") == 403
        family = psutil.Process(lab.pid).children(recursive=True)
        lab.send_signal(number)
        _, errors = lab.communicate(timeout=30)
    assert lab.returncode == 0
    assert errors == "JupyterLab has stopped.\n"
    assert len(family) >= 2
    assert not [process for process in family if lives(process.pid)]
    assert run("status").returncode == 1


@pytest.mark.full
def test_lab_keeps_preexisting_cluster(notebooks: Path, unused_port):
    before = json.loads(run("start", "--nodes", "1", "--json").stdout)
    try:
        with started("lab", "--no-browser", "--port", str(unused_port), str(notebooks)) as lab:
            assert "Using the running cluster: nodes alpha." in line_with(lab, "cluster")
            line_with(lab, "http://")
            lab.send_signal(signal.SIGINT)
            lab.communicate(timeout=30)
        assert lives(before["pid"])
    finally:
        run("stop", "--delete")
    assert not lives(before["pid"])
