"""A folder has one `superlearner lab`, and Ctrl-C stops what was started from it."""

import json
import os
import signal
import subprocess
import sys
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from itertools import takewhile
from pathlib import Path
from urllib.parse import urlsplit

import psutil
import pytest

import superlearner as sl
from superlearner._util.paths import state_dir
from superlearner.cli import running_lab
from superlearner.cli.running_lab import FolderInUse, RunningLab, announce, claimed
from superlearner.cluster.storage.connection_file import find_connection, is_zombie
from tests.support.cluster.power_cut import wait_until
from tests.support.pace import scaled
from tests.support.teaching.lab_command import lab_command

COMMAND = [sys.executable, "-m", "superlearner"]
LAB = RunningLab(os.getpid(), "http://127.0.0.1:8888", "secret", simulated=True)
#: A program, because Jupyter's client leaves an event loop open.
RUN_CELL = """
import sys, jupyter_client
client = jupyter_client.BlockingKernelClient(connection_file=sys.argv[1])
client.load_connection_file()
client.start_channels()
reply = client.execute("import superlearner as sl; sl.connect(nodes=1)", reply=True)
assert reply["content"]["status"] == "ok"
"""

pytestmark = pytest.mark.usefixtures("own_folders")


def claim(root: Path) -> RunningLab | None:
    with claimed(root) as running:
        return running


def test_a_lab_is_found_only_for_its_folder_and_while_it_runs(tmp_path):
    with claimed(tmp_path):
        announce(tmp_path, LAB)
        assert claim(tmp_path) == LAB
        assert claim(tmp_path / "other") is None
    assert claim(tmp_path) is None
    assert not list(state_dir().glob("*.json")), "the token of a lab that was killed is deleted"


def test_a_second_lab_waits_for_one_that_is_starting(tmp_path):
    with ThreadPoolExecutor() as pool, claimed(tmp_path):
        second = pool.submit(claim, tmp_path)
        with pytest.raises(TimeoutError):
            second.result(0.3)
        announce(tmp_path, LAB)
        assert second.result(scaled(10)) == LAB


def test_a_second_lab_takes_over_from_one_that_is_stopping(tmp_path):
    with ThreadPoolExecutor() as pool:
        with claimed(tmp_path):
            second = pool.submit(claim, tmp_path)
            with pytest.raises(TimeoutError):
                second.result(0.3)
        assert second.result(scaled(10)) is None


def test_a_lab_that_never_listens_is_named(tmp_path, monkeypatch):
    monkeypatch.setattr(running_lab, "PATIENCE", 0.1)
    with claimed(tmp_path), pytest.raises(FolderInUse, match="nothing was started"):
        claim(tmp_path)


@pytest.fixture
def folder(tmp_path, monkeypatch) -> Path:
    pytest.importorskip("jupyterlab")
    for name in ("CONFIG", "DATA", "RUNTIME"):
        monkeypatch.setenv(f"JUPYTER_{name}_DIR", str(tmp_path / name.lower()))
    return tmp_path / "course"


@pytest.mark.slow
def test_a_second_lab_opens_the_first(folder, tmp_path, monkeypatch):
    opened = tmp_path / "opened"
    browser = tmp_path / "browser.py"
    browser.write_text(f"import pathlib, sys\npathlib.Path({str(opened)!r}).write_text(sys.argv[1])")
    monkeypatch.setenv("BROWSER", f'"{sys.executable}" "{browser}" %s')
    with lab_command(folder, "--simulated", "--no-browser") as (first, url):
        with lab_command(folder / ".." / folder.name, "--simulated") as (second, same_url):
            assert second.wait(scaled(30)) == 0
        assert same_url == url
        assert first.poll() is None
        assert url.partition("token=")[2] not in opened.read_text(), "other users can read a command line"
        with urllib.request.urlopen(opened.read_text()) as page:
            assert url in page.read().decode()
    assert not [file for file in state_dir().iterdir() if file.suffix in (".json", ".html")]


def connect_in_a_kernel(url: str, runtime: Path) -> None:
    address = url.partition("/lab/")[0]
    request = urllib.request.Request(f"{address}/api/kernels?{url.partition('?')[2]}", b"{}")
    with urllib.request.urlopen(request, timeout=scaled(60)) as response:
        file = runtime / f"kernel-{json.load(response)['id']}.json"
    subprocess.run([sys.executable, "-c", RUN_CELL, file], check=True, timeout=scaled(90))


@pytest.mark.slow
@pytest.mark.timeout(300)
@pytest.mark.parametrize("number", [signal.SIGINT, pytest.param(signal.SIGKILL, marks=pytest.mark.full)])
def test_a_cluster_that_a_notebook_has_started_stops_with_the_lab(folder, tmp_path, number):
    with lab_command(folder, "--no-browser", "--nodes=1") as (process, url):
        subprocess.run([*COMMAND, "stop", "--delete"], check=True, capture_output=True)
        connect_in_a_kernel(url, tmp_path / "runtime")
        guardian = psutil.Process(find_connection().pid)
        family = [guardian, *guardian.children(recursive=True)]
        process.send_signal(number)
        process.wait(scaled(60))
    # Ctrl-C waits for the cluster. After a kill, the cluster stops by itself.
    _, alive = psutil.wait_procs(family, timeout=0 if number == signal.SIGINT else scaled(30))
    assert [one for one in alive if not is_zombie(one)] == []


@pytest.mark.full
@pytest.mark.timeout(300)
def test_a_cluster_from_a_terminal_outlives_the_lab_and_is_mentioned(folder):
    subprocess.run([*COMMAND, "start", "--nodes=1"], check=True, capture_output=True)
    try:
        with lab_command(folder, "--no-browser") as (process, _):
            process.send_signal(signal.SIGINT)
            assert "The cluster is still running" in process.communicate(timeout=scaled(60))[0]
        assert find_connection() is not None
    finally:
        subprocess.run([*COMMAND, "stop", "--delete"], check=True, capture_output=True)


def create_unsaved(cluster, id):
    class Orders(sl.GenServer):
        def init(self):
            return []

        def handle_call(self, item, sender, orders):
            return sl.Reply(len(orders), [*orders, (letter for letter in item)])

    cluster.create_sandbox(id, Orders).call("Orders", "tea", timeout=scaled(60))
    wait_until(lambda: any((one.rule, one.sandbox) == ("unsaved_state", id) for one in cluster.alerts()))


def refusal(process) -> str:
    """Press Ctrl-C, and return what the command prints until it offers a second one."""
    process.send_signal(signal.SIGINT)
    return "".join(takewhile(lambda line: "press Ctrl-C now" not in line, process.stdout))


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_the_first_ctrl_c_keeps_a_state_that_cannot_be_saved_and_the_second_stops(folder):
    with lab_command(folder, "--no-browser", "--nodes=1") as (process, _):
        with sl.connect() as cluster:
            create_unsaved(cluster, "lesson-06-7c01d4")
            create_unsaved(cluster, "shop")
            said = refusal(process)
            assert ("shop" in said, "lesson-06" in said) == (True, False)
            assert cluster.sandbox("shop").call("Orders", "rice", timeout=scaled(60)) == 1

            create_unsaved(cluster, "till")
            assert "till" in refusal(process), "the user has not accepted this loss yet"
        process.send_signal(signal.SIGINT)
        assert process.wait(scaled(60)) == 0
    assert find_connection() is None


@pytest.mark.full
@pytest.mark.timeout(300)
def test_shut_down_in_the_menu_keeps_a_state_that_cannot_be_saved_until_ctrl_c(folder):
    with lab_command(folder, "--no-browser", "--nodes=1") as (process, url):
        address = urlsplit(url)
        shut_down = f"http://{address.netloc}/api/shutdown?{address.query}"
        with sl.connect() as cluster:
            create_unsaved(cluster, "shop")
            urllib.request.urlopen(shut_down, data=b"", timeout=scaled(60)).close()
            assert "shop" in "".join(takewhile(lambda line: "press Ctrl-C now" not in line, process.stdout))
            assert cluster.sandbox("shop").call("Orders", "rice", timeout=scaled(60)) == 1
        process.send_signal(signal.SIGINT)
        assert process.wait(scaled(60)) == 0
    assert find_connection() is None


@pytest.mark.full
@pytest.mark.timeout(300)
def test_ctrl_c_stops_serve_once_only_a_lessons_state_cannot_be_saved():
    command = [*COMMAND, "serve", "--port=0", "--nodes=1"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            next(line for line in process.stdout if "Ctrl-C" in line)
            with sl.connect() as cluster:
                create_unsaved(cluster, "shop")
                assert "shop" in refusal(process)
                cluster.destroy_sandbox("shop")
                create_unsaved(cluster, "lesson-06-7c01d4")
            process.send_signal(signal.SIGINT)
            assert process.wait(scaled(60)) == 0
        finally:
            process.terminate()
