"""The commands: their output, exit codes and error messages."""

import asyncio
import errno
import json
import os
import signal
import socket
import subprocess
import sys
import tempfile
from contextlib import closing, nullcontext, suppress
from pathlib import Path
from types import SimpleNamespace

import click
import psutil
import pytest
from click.testing import CliRunner, Result

from superlearner._util.paths import full_disk, runtime_dir, state_dir
from superlearner.cli import app, doctor, lab, server
from superlearner.cli.app import COMMANDS, main
from superlearner.cli.lab import follow
from superlearner.cli.server import LISTENS
from superlearner.cluster.control.webhook import Webhook
from superlearner.cluster.local import daemon, snapshot_socket
from superlearner.cluster.local.launch import AlreadyRuns
from superlearner.cluster.local.locks import STARTING, locked
from superlearner.cluster.storage.connection_file import (
    ConnectionInfo,
    connection_path,
    journal_path,
    state_path,
)
from superlearner.cluster.storage.journal import Journal, read_broken_off
from superlearner.cluster.storage.state_dir import StateDirectory
from superlearner.core.control.saved_registry import SavedSandbox
from superlearner.core.health.alerts import Alert
from superlearner.core.history import Event
from superlearner.core.info import NodeInfo
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.snapshot.rows import Rows
from superlearner.core.spec import SandboxSpec
from superlearner.errors import NoSandbox

SLEEPER = [sys.executable, "-S", "-c", "import time; time.sleep(1000)"]
NOWHERE = "tls://127.0.0.1:0"


@pytest.fixture
def run():
    runner = CliRunner()
    return lambda *words: runner.invoke(main, list(words))


def test_the_overview_names_every_command(run):
    done = run("--help")
    assert done.exit_code == 0
    for name, (_, line) in COMMANDS.items():
        assert name in done.output
        assert line.split()[0] in done.output


@pytest.mark.parametrize("name", sorted(COMMANDS))
def test_every_command_in_the_overview_exists_and_explains_itself(name: str, run):
    done = run(name, "--help")
    assert done.exit_code == 0, done.output
    assert "Usage:" in done.output


@pytest.mark.parametrize(
    "words", [(), ("stop",), ("lessons", "build"), ("op", "list_nodes"), ("sotp",)], ids=str
)
def test_help_is_also_a_command(run, words):
    done = run("help", *words)
    expected = run(*words, "--help")
    assert (done.exit_code, done.output) == (expected.exit_code, expected.output)


def test_an_unknown_command_is_a_usage_error(run):
    done = run("nonsense")
    assert done.exit_code == 2
    assert "No such command" in done.output


@pytest.mark.parametrize("command", ["stop", "status", "ls"])
def test_command_reports_missing_cluster(command: str, run):
    done = run(command)
    assert done.exit_code == 1
    assert done.stdout == ""
    assert done.stderr.startswith("No local cluster is running.")
    assert done.stderr.count("\n") == 1


@pytest.mark.slow
@pytest.mark.parametrize("command", ["status", "op list_sandboxes"])
def test_a_cluster_with_another_runtime_directory_is_noticed_by_its_state(command, run, own_folders):
    with locked(Path(f"{journal_path()}.lock"), holder=4242):
        done = run(*command.split())
        assert "in use by the local cluster of process 4242" in done.stderr
        assert f"no connection file in the runtime directory {runtime_dir()}" in done.stderr
        assert "Start one" not in done.stderr
        with locked(state_dir() / STARTING):  # a start that has not written its connection file yet
            assert run(*command.split()).stderr.startswith("No local cluster is running.")
    assert run(*command.split()).stderr.startswith("No local cluster is running.")


def test_history_reports_that_no_cluster_ran(run, monkeypatch, tmp_path):
    monkeypatch.setenv("SUPERLEARNER_STATE_DIR", str(tmp_path))
    done = run("history")
    assert done.exit_code == 1
    assert "no cluster has run" in done.stderr


@pytest.fixture
def journal(monkeypatch, tmp_path):
    """The journal of a cluster that has run."""
    monkeypatch.setenv("SUPERLEARNER_STATE_DIR", str(tmp_path))
    with closing(Journal(journal_path())) as written:
        yield written


def test_killed_run_ends_at_time_recorded_by_next_run(journal):
    journal.append(Event("cluster_started", seq=1, at=1.0))
    assert read_broken_off(journal_path()) is None
    journal.add_sample([7.5, "alpha", [], {}])
    assert journal.last_sample_at == 7.5
    ended = Event("run_ended", seq=2, at=9.0, detail={"last_heard": 7.5})
    journal.append(ended, Event("cluster_started", seq=3, at=9.0), Event("node_joined", seq=4, at=9.5))
    assert read_broken_off(journal_path()) == 7.5
    journal.append(Event("cluster_stopped", seq=5, at=10.0), Event("cluster_started", seq=6, at=11.0))
    assert read_broken_off(journal_path()) is None


@pytest.mark.parametrize(
    ("options", "said"),
    [
        ("--sandbox shpo", "No event mentions the sandbox 'shpo'. Did you mean 'shop'?\n"),
        ("--sandbox zzz", "No event mentions the sandbox 'zzz'.\n"),
        ("--sandbox shop --since 1", "No matching events yet.\n"),
    ],
)
def test_a_history_without_events_says_why(options: str, said: str, run, journal):
    journal.append(Event("sandbox_created", seq=1, at=1.0, sandbox="shop"))
    assert run("history", *options.split()).stdout == said


def test_a_history_of_an_unknown_kind_is_refused(run, journal):
    journal.append(Event("kind_of_an_older_version", seq=1, at=1.0))
    assert "kind_of_an_older_version" in run("history", "--kind", "kind_of_an_older_version").stdout
    assert "Did you mean 'node_lost'?" in run("history", "--kind", "node_lsot").stderr


#: What the commands of a running cluster may load. Any of the others takes longer than all that they do.
LIGHT_PACKAGES = {
    "superlearner",
    "click",
    "locket",
    "psutil",
    "msgpack",
    "cython_runtime",
    "typing_extensions",
}
HEAVY_MODULES = {"asyncio", "email", "http", "importlib.metadata", "sqlite3", "ssl", "urllib.request"}


def loaded_by_command(*words: str) -> tuple[str, set[str]]:
    """Run a command in a fresh interpreter; return its output and the modules that it has loaded."""
    code = (
        "import atexit, sys\n"
        "before = set(sys.modules)\n"
        "atexit.register(lambda: print(*set(sys.modules) - before, file=sys.stderr))\n"
        "from superlearner.cli import main\n"
        "main()"
    )
    done = subprocess.run([sys.executable, "-c", code, *words], capture_output=True, text=True, check=True)
    return done.stdout, set(done.stderr.split())


def assert_light(modules: set[str]) -> None:
    assert "superlearner.cli.cluster" in modules
    packages = {name.partition(".")[0] for name in modules if not name.startswith("_")}
    assert packages - sys.stdlib_module_names <= LIGHT_PACKAGES
    assert not modules & HEAVY_MODULES


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(("command", "said"), [("status", "No room on beta."), ("ls", "0 sandboxes")])
def test_inspecting_cluster_imports_nothing_heavy(command: str, said: str, own_folders):
    alert = Alert("unsaved_state-1", "unsaved_state", "warning", "firing", "No room on beta.", 1.0)
    picture = ClusterSnapshot().changed(
        Rows(nodes={"beta": NodeInfo("beta", "tls://x", 1, "up", "healthy")}, alerts=(alert,)), 1
    )

    async def look() -> tuple[str, set[str]]:
        async with snapshot_socket.served(lambda: picture):
            return await asyncio.to_thread(loaded_by_command, command)

    text, modules = asyncio.run(look())
    assert said in text
    assert_light(modules)


@pytest.mark.slow
def test_stopping_a_cluster_loads_nothing_heavy(own_folders):
    with subprocess.Popen(SLEEPER) as cluster:
        began = psutil.Process(cluster.pid).create_time()
        path, state = connection_path(), str(state_path())
        ConnectionInfo(NOWHERE, cluster.pid, began, ("beta",), {}, path=str(path), state=state).save(path)
        text, modules = loaded_by_command("stop", "--delete")
    assert cluster.returncode == (signal.SIGTERM if os.name == "nt" else -signal.SIGTERM)
    assert f"process {cluster.pid}" in text
    assert_light(modules)


def keep_a_shop() -> Path:
    directory = StateDirectory(state_path())
    shop = directory.folder("shop")
    shop.parent.mkdir(parents=True)
    directory.save_sandbox(SavedSandbox(SandboxSpec("shop", b""), epoch=1))
    return shop


def test_stopping_a_cluster_asks_in_a_terminal_before_it_deletes_sandboxes(own_folders, monkeypatch):
    shop = keep_a_shop()
    monkeypatch.setattr(
        "superlearner.cli.cluster.sys", SimpleNamespace(stdin=SimpleNamespace(isatty=lambda: True))
    )
    with subprocess.Popen(SLEEPER) as cluster:
        began = psutil.Process(cluster.pid).create_time()
        path, state = connection_path(), str(state_path())
        ConnectionInfo(NOWHERE, cluster.pid, began, ("beta",), {}, path=str(path), state=state).save(path)
        refused = CliRunner().invoke(main, ["stop", "--delete"], input="n\n")
        assert "This deletes 1 sandbox (shop) with all checkpoints." in refused.output
        assert "Nothing was stopped." in refused.output
        assert cluster.poll() is None
        assert "1 sandbox (shop): kept" in CliRunner().invoke(main, ["stop"]).output
    assert shop.exists()


@pytest.mark.parametrize("words", [(), ("--yes",), ("--json",), ("--keep",), ("--delete",)], ids=str)
def test_stop_deletes_sandboxes_only_with_delete(own_folders, words):
    shop = keep_a_shop()
    with subprocess.Popen(SLEEPER) as cluster:
        began = psutil.Process(cluster.pid).create_time()
        path, state = connection_path(), str(state_path())
        ConnectionInfo(NOWHERE, cluster.pid, began, ("beta",), {}, path=str(path), state=state).save(path)
        assert CliRunner().invoke(main, ["stop", *words]).exit_code == 0
    assert shop.exists() == ("--delete" not in words)


def test_stop_deletes_what_a_stopped_cluster_has_kept_unless_another_uses_it(own_folders):
    shop = keep_a_shop()
    assert "1 sandbox is kept" in CliRunner().invoke(main, ["stop", "--yes"]).output
    with locked(Path(f"{journal_path()}.lock")):
        assert "is in use by the local cluster" in CliRunner().invoke(main, ["stop", "--delete"]).output
    assert shop.exists()
    assert "1 sandbox (shop): deleted" in CliRunner().invoke(main, ["stop", "--delete"]).output
    assert not shop.exists()


def test_stop_for_restart_is_refused_if_state_cannot_be_saved(own_folders):
    alert = Alert("unsaved_state-1", "unsaved_state", "warning", "firing", "No room for shop.", 1.0)
    picture = ClusterSnapshot().changed(Rows(alerts=(alert,)), 1)

    async def stop(*words: str) -> Result:
        async with snapshot_socket.served(lambda: picture):
            return await asyncio.to_thread(CliRunner().invoke, main, ["stop", *words])

    with subprocess.Popen(SLEEPER) as cluster:
        began = psutil.Process(cluster.pid).create_time()
        path, state = connection_path(), str(state_path())
        ConnectionInfo(NOWHERE, cluster.pid, began, ("beta",), {}, path=str(path), state=state).save(path)
        refused = asyncio.run(stop())
        ran = cluster.poll() is None
        assert "has stopped" in asyncio.run(stop("--yes")).output
    assert ran
    assert refused.exit_code == 1
    assert "Nothing was stopped, because state would be lost. No room for shop." in refused.output


def test_stop_reports_checkpoint_ages_of_its_own_cluster(own_folders, tmp_path):
    for id, folder in (("another", state_path()), ("shop", tmp_path / "cluster")):
        directory = StateDirectory(folder)
        directory.folder(id).parent.mkdir(parents=True)
        directory.save_sandbox(SavedSandbox(SandboxSpec(id, b""), epoch=3))
    with subprocess.Popen(SLEEPER) as cluster:
        began = psutil.Process(cluster.pid).create_time()
        path, state = connection_path(), str(tmp_path / "cluster")
        ConnectionInfo(NOWHERE, cluster.pid, began, ("beta",), {}, path=str(path), state=state).save(path)
        said = CliRunner().invoke(main, ["stop", "--keep"]).output
    assert "shop: no state was stored; it starts from scratch" in said
    assert "another" not in said


def test_a_cluster_that_stops_with_its_command_keeps_its_sandboxes(own_folders, monkeypatch, capsys):
    directory = StateDirectory(state_path())
    directory.folder("shop").parent.mkdir(parents=True)
    directory.save_sandbox(SavedSandbox(SandboxSpec("shop", b""), epoch=3))
    directory.folder("hall").mkdir()
    lacks = [{"skipped": {"Till": word}} for word in ("a file", "a lock")]
    with closing(Journal(journal_path())) as journal:
        journal.append(
            Event("checkpoint_incomplete", sandbox="shop", seq=1, detail=lacks[0]),
            Event("cluster_started", seq=2),
            Event("checkpoint_incomplete", sandbox="shop", seq=3, detail=lacks[1]),
            Event("checkpoint_incomplete", sandbox="gone", seq=4, detail=lacks[1]),
        )

    def start(nodes: list[str], **options) -> ConnectionInfo:
        began, path, state = psutil.Process(cluster.pid).create_time(), connection_path(), str(state_path())
        started = ConnectionInfo(NOWHERE, cluster.pid, began, tuple(nodes), {}, path=str(path), state=state)
        started.save(path)
        return started

    def command() -> None:
        with suppress(KeyboardInterrupt), lab.local_cluster(["beta"]):
            raise KeyboardInterrupt

    monkeypatch.setattr("superlearner.cluster.local.launch.start_daemon", start)
    monkeypatch.setattr("superlearner.cli.cluster.take_snapshot", ClusterSnapshot)
    with subprocess.Popen(SLEEPER) as cluster:
        command()
    assert [kept.spec.id for kept in directory.load_sandboxes()] == ["shop"]
    said = capsys.readouterr()
    assert "Its sandboxes are kept, and the next start restores them." in said.out
    missing = f"the file {directory.folder('hall') / 'spec'} is missing"
    assert said.err.splitlines() == [
        f"Not restored: hall ({missing}). Its other files are kept.",
        f"hall: cannot be restored: {missing}.",
        "1 sandbox (shop): kept; the next start restores them.",
        "  shop: no state was stored; it starts from scratch",
        "  shop: not fully saved: Till: a lock",
    ]


@pytest.fixture
def broken(monkeypatch):
    """A command that fails with the given error."""

    def command(error: BaseException):
        @click.command()
        def breaks() -> None:
            raise error

        monkeypatch.setattr(app.Commands, "get_command", lambda *_: breaks)
        return CliRunner().invoke(main, ["breaks"])

    return command


def test_library_error_prints_message_and_exits_1(broken):
    done = broken(NoSandbox("shop"))
    assert (done.exit_code, done.stdout) == (1, "")
    assert done.stderr == "There is no sandbox 'shop'. Check the list of sandboxes.\n"


@pytest.mark.parametrize(
    ("words", "code", "definite", "exit_code"),
    [
        ("status --json", "cluster_not_found", True, 1),
        ("op list_sandboxes --json", "cluster_not_found", True, 1),
        ("start --json --nodes 0", "invalid_parameters", True, 2),
    ],
)
def test_failure_is_also_printed_as_json(run, own_folders, words, code, definite, exit_code):
    done = run(*words.split())
    said = json.loads(done.stdout)["error"]
    assert (said["code"], said["definite"], done.exit_code) == (code, definite, exit_code)
    assert set(said) == {"code", "message", "definite", "details", "advice"}
    assert said["message"] in done.stderr


def test_an_unexpected_error_may_have_taken_effect(broken):
    said = app.failure(ZeroDivisionError("division by zero"))["error"]
    assert (said["code"], said["definite"]) == ("internal_error", False)


def test_unexpected_error_says_how_to_get_traceback(broken):
    done = broken(ZeroDivisionError("division by zero"))
    assert done.exit_code == 1
    assert "Unexpected ZeroDivisionError: division by zero." in done.stderr
    assert "SUPERLEARNER_DEBUG=1" in done.stderr
    assert "Traceback" not in done.stderr


def test_a_missing_package_is_named_with_the_command_that_installs_it(broken):
    done = broken(ModuleNotFoundError("No module named 'jupytext'", name="jupytext"))
    assert "jupytext is not installed: run `" in done.stderr


def test_ctrl_c_exits_with_130(broken):
    assert broken(KeyboardInterrupt()).exit_code == 130


def test_broken_pipe_exits_quietly():
    reading, writing = os.pipe()
    os.close(reading)
    command = [sys.executable, "-m", "superlearner", "stop", "--help"]
    with os.fdopen(writing, "wb") as output:
        done = subprocess.run(command, stdout=output, stderr=subprocess.PIPE, text=True, check=False)
    assert done.stderr == ""


def test_the_debug_variable_lets_the_traceback_through(broken, monkeypatch):
    monkeypatch.setenv("SUPERLEARNER_DEBUG", "1")
    assert isinstance(broken(ZeroDivisionError()).exception, ZeroDivisionError)


def test_start_uses_a_cluster_that_another_process_has_started_meanwhile(run, monkeypatch):
    other = ConnectionInfo("tls://x", os.getpid(), 0.0, ("alpha",), {})
    looks = iter([None, other])
    monkeypatch.setattr("superlearner.cluster.storage.connection_file.find_connection", lambda: next(looks))

    def refused(*nodes, **options):
        raise AlreadyRuns(other.pid)

    monkeypatch.setattr("superlearner.cluster.local.launch.start_daemon", refused)
    done = run("start")
    assert done.exit_code == 0, done.output
    assert done.output.startswith("A cluster is already running: nodes alpha")


def test_start_says_that_a_running_cluster_has_another_number_of_nodes(run, monkeypatch):
    node = NodeInfo("alpha", "tls://x", 1, "up", "healthy")
    picture = ClusterSnapshot().changed(Rows(nodes={"alpha": node}), 1)
    running = ConnectionInfo("tls://x", os.getpid(), 0.0, ("alpha",), {})
    monkeypatch.setattr("superlearner.cluster.storage.connection_file.find_connection", lambda: running)
    monkeypatch.setattr("superlearner.cli.cluster.take_snapshot", lambda: picture)
    assert run("start", "--nodes", "1").stderr == ""
    assert (
        "The running cluster has 1 node, not 5; nothing was changed." in run("start", "--nodes", "5").stderr
    )


# -- doctor ---------------------------------------------------------------------------------------------------


def findings() -> dict[str, doctor.Check]:
    return {check.name: check for probe in doctor.PROBES if probe is not doctor.kernel for check in probe()}


def test_doctor_prints_a_line_per_finding_or_one_document(run):
    findings = run("doctor").stdout.splitlines()[:-2]
    assert {line.split()[0] for line in findings} <= {"ok", "missing"}
    document = json.loads(run("doctor", "--json").stdout)
    assert [line.split(":")[0][9:] for line in findings] == [c["name"] for c in document["checks"]]


def test_doctor_fails_when_something_needed_is_missing(run, monkeypatch):
    missing = doctor.Check("prctl", ok=False, found="refused", advice="run on Linux")
    monkeypatch.setattr(doctor, "PROBES", (lambda: iter([missing]),))
    done = run("doctor")
    assert done.exit_code == 1
    assert done.output.startswith("missing  prctl: refused -> run on Linux\n\nNot ready.")


def test_doctor_passes_when_only_something_optional_is_missing(run, monkeypatch):
    missing = doctor.Check("Chromium", ok=False, found="not found", advice="get it", needed=False)
    monkeypatch.setattr(doctor, "PROBES", (lambda: iter([missing]),))
    done = run("doctor")
    assert done.exit_code == 0
    assert done.output.endswith("Ready. Only optional items are missing: Chromium.\n")


def test_doctor_refuses_a_runtime_directory_that_is_not_a_directory(monkeypatch, tmp_path):
    (tmp_path / "file").write_text("")
    monkeypatch.setenv("SUPERLEARNER_RUNTIME_DIR", str(tmp_path / "file"))
    check = findings()["runtime directory"]
    assert not check.ok
    assert check.needed


def test_doctor_makes_a_runtime_directory_private(monkeypatch, tmp_path):
    monkeypatch.setenv("SUPERLEARNER_RUNTIME_DIR", str(tmp_path / "run"))
    assert findings()["runtime directory"].ok
    assert (tmp_path / "run").stat().st_mode & 0o077 == 0


def test_doctor_uses_container_memory_limit(monkeypatch):
    monkeypatch.setattr("superlearner.cluster.dask_compat.helpers.MEMORY_LIMIT", 3 * 2**29)
    monkeypatch.setattr("superlearner._util.container.container_memory", lambda: 2**30)
    assert findings()["free memory"].found == "512.0 MiB"
    assert not findings()["free memory"].ok


def test_doctor_measures_the_disk_of_each_directory_that_a_cluster_uses(monkeypatch, tmp_path):
    monkeypatch.setenv("SUPERLEARNER_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setenv("SUPERLEARNER_RUNTIME_DIR", str(tmp_path / "run"))
    free = {state_dir(): 0, runtime_dir(): 2**21, Path(tempfile.gettempdir()): 2**40}
    monkeypatch.setattr(doctor.shutil, "disk_usage", lambda path: SimpleNamespace(free=free[path]))
    found = {name: check for name, check in findings().items() if name.startswith("free disk")}
    assert [check.ok for check in found.values()] == [False, True, True]
    assert found["free disk space for the state directory"].found == f"0 B in {state_dir()}"
    with pytest.raises(OSError, match="No space") as refused:
        raise OSError(errno.ENOSPC, "No space left on device")
    assert full_disk(refused.value) == f"no space is left on the disk of the state directory {state_dir()}"


def test_doctor_finds_a_state_directory_that_cannot_be_written(monkeypatch, own_folders):
    assert "state directory" not in findings()
    monkeypatch.setattr(os, "access", lambda path, _mode: path != state_dir())
    assert not findings()["state directory"].ok


def test_start_reports_only_the_invalid_setting(monkeypatch, own_folders):
    monkeypatch.setattr(daemon, "_start_fork_server", lambda _: Webhook("nonsense", print))
    monkeypatch.setattr(daemon, "_set_log_levels", lambda: None)
    settings = {"config": {}, "dashboard": False, "spawns": False, "directory": "unused"}
    with pytest.raises(SystemExit, match=r"^refused: .* superlearner\.alerts\.webhook is not a valid URL"):
        daemon.main(settings)


def test_unwritable_token_is_reported(run, tmp_path):
    file = tmp_path / "missing" / "tokens.json"
    done = run("token", "add", "ann", "--access", "read", "--token-file", str(file))
    assert done.stderr.startswith(
        f"{file} cannot be written (No such file or directory); no token was changed."
    )


def test_a_start_on_a_full_disk_names_the_directory(monkeypatch, own_folders):
    def refuse(_directory):
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(daemon, "_start_fork_server", refuse)
    monkeypatch.setattr(daemon, "_set_log_levels", lambda: None)
    settings = {"config": {}, "dashboard": False, "spawns": False, "directory": "unused"}
    with pytest.raises(SystemExit) as refused:
        daemon.main(settings)
    said = str(refused.value)
    assert said.startswith("refused: The local cluster could not start: no space is left on the disk of the ")
    assert said.count("\n") == 0


def test_doctor_notices_that_loopback_does_not_work(monkeypatch):
    def refused(*args, **kwargs):
        raise PermissionError("not permitted")

    monkeypatch.setattr(socket, "create_server", refused)
    assert findings()["loopback sockets"].found == "not permitted"


# -- lab ------------------------------------------------------------------------------------------------------


def test_lab_opens_on_the_first_lesson_if_there_is_one(tmp_path: Path):
    assert lab.first_page(tmp_path) == "/lab"
    for name in ("dashboard.ipynb", "02_trees.ipynb", "01_processes.ipynb"):
        (tmp_path / name).write_text("{}")
    assert lab.first_page(tmp_path) == "/lab/tree/01_processes.ipynb"


@pytest.mark.slow
def test_lab_reopens_the_notebook_that_was_worked_on_last(tmp_path: Path):
    root = lab.notebooks(tmp_path / "copies")
    assert lab.first_page(root) == "/lab/tree/00_start_here.ipynb"
    edited = root / "21_replicate_a_log.ipynb"
    edited.write_bytes(edited.read_bytes().replace(b"# rule 1", b"# mine"))
    os.utime(edited, (1, 1))  # the untouched copies are newer, as after an update
    assert lab.first_page(root) == "/lab/tree/21_replicate_a_log.ipynb"
    (root / "try #2.ipynb").write_text('{"cells": [{"cell_type": "code", "source": "1", "outputs": [{}]}]}')
    assert lab.first_page(root) == "/lab/tree/try%20%232.ipynb"


def test_lab_binds_loopback_and_requires_token(tmp_path: Path):
    flags = lab.arguments(tmp_path, port=9000, browser=False)
    assert {
        "--ServerApp.ip=127.0.0.1",
        "--ServerApp.allow_unauthenticated_access=False",
        "--no-browser",
    } <= set(flags)
    assert not any("token" in flag.lower() for flag in flags), "a command line can be read by every user"
    assert ("--allow-root" in flags) == (os.name == "nt" or os.geteuid() == 0)


def test_lab_retries_if_port_is_taken():
    held: list[socket.socket] = []
    with socket.create_server(("127.0.0.1", 0)) as faster:
        taken = faster.getsockname()[1]
        found = SimpleNamespace(
            port=taken, ip="127.0.0.1", http_server=SimpleNamespace(add_sockets=held.extend)
        )
        server.hold_port(found)
    found.http_server.listen(found.port, found.ip)
    assert [one.getsockname() for one in held] == [("127.0.0.1", found.port)]
    assert found.port != taken
    held[0].close()


@pytest.fixture
def served(monkeypatch, tmp_path) -> list[Path]:
    """What `lab` would serve, with a home folder of the test's own, and neither cluster nor JupyterLab."""
    folders: list[Path] = []
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    monkeypatch.setenv("USERPROFILE", str(tmp_path / "home"))
    monkeypatch.setattr(lab.self_test, "is_needed", lambda: False)
    monkeypatch.setattr(lab, "local_cluster", lambda _nodes, **_: nullcontext())
    monkeypatch.setattr(lab, "jupyterlab", lambda _root, **_: nullcontext())
    monkeypatch.setattr(lab, "serve", lambda _server, root: folders.append(root))
    return folders


MY_ANSWERS = '{"cells": [{"cell_type": "code", "source": "my_answers = 42"}]}'


def test_lab_serves_persistent_copies(run, served, tmp_path):
    first = run("lab")
    lesson = tmp_path / "home" / "superlearner" / "00_start_here.ipynb"
    assert first.output.startswith(
        f"Your notebooks are in {lesson.parent} (new: {len(list(lesson.parent.glob('*.ipynb')))} files).\n"
    )
    lesson.write_text(MY_ANSWERS)
    assert run("lab").output == f"Your notebooks are in {lesson.parent}.\n"
    assert lesson.read_text("utf-8") == MY_ANSWERS
    assert served == [lesson.parent] * 2


@pytest.mark.parametrize("existing", [None, ".", ".git"])
def test_lab_fills_a_new_or_empty_folder(run, served, tmp_path, existing):
    folder = tmp_path / "course"
    if existing:
        (folder / existing).mkdir(parents=True)
    assert "(new: " in run("lab", str(folder)).output
    assert (folder / "01_a_process_that_dies.ipynb").exists()
    assert served == [folder]


def test_lab_leaves_a_folder_with_other_files_alone_and_says_how_to_add_the_lessons(run, served, tmp_path):
    folder = tmp_path / "mine"
    folder.mkdir()
    (folder / "thesis.txt").touch()
    assert "superlearner lessons copy DIR" in run("lab", str(folder)).output
    assert list(folder.iterdir()) == [folder / "thesis.txt"]
    assert served == [folder]


def test_lessons_copy_fills_a_folder_and_keeps_work(run, tmp_path):
    assert "(new: " in run("lessons", "copy", str(tmp_path)).output
    (tmp_path / "00_start_here.ipynb").write_text(MY_ANSWERS)
    (tmp_path / "playground.ipynb").unlink()
    again = run("lessons", "copy", str(tmp_path))
    assert again.output == f"Your notebooks are in {tmp_path} (new: playground.ipynb).\n"
    assert (tmp_path / "00_start_here.ipynb").read_text("utf-8") == MY_ANSWERS


def test_lab_without_a_place_for_the_copies_says_what_to_do(run, served, tmp_path):
    (tmp_path / "home").write_text("")
    done = run("lab")
    assert (done.exit_code, served) == (1, [])
    assert done.stderr.startswith(f"No notebook was copied into {tmp_path / 'home' / 'superlearner'}: ")
    assert done.stderr.endswith("use another folder: `superlearner lab DIR`.\n")


def test_lab_says_which_browser_opens_its_other_pages(capsys):
    class Server:
        stderr = (f"{LISTENS}http://127.0.0.1:8888/\n",)

    assert follow(Server, "/lab?token=secret")
    first, then, *others, _ = capsys.readouterr().out.splitlines()
    assert first == "JupyterLab: http://127.0.0.1:8888/lab?token=secret"
    assert then == "After opening that URL:"
    assert [line.partition("http")[2] for line in others] == [
        "://127.0.0.1:8888/superlearner/dashboard",
        "://127.0.0.1:8888/superlearner/",
    ]
