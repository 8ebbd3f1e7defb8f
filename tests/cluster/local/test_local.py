"""Connection files, names, the journal and the settings."""

import errno
import json
import os
import re
import socket
import subprocess
import sys
import threading
import time
from importlib.resources import files

import dask.config
import jsonschema
import psutil
import pytest
import yaml

from superlearner import setting
from superlearner._util import paths
from superlearner.cluster.local.daemon import PROCESS_NAME
from superlearner.cluster.local.guardian import listen_for_pages
from superlearner.cluster.local.launch import DaemonFailed, start_daemon, stop_daemon
from superlearner.cluster.local.locks import STARTING, LockHeld, locked
from superlearner.cluster.storage.connection_file import (
    ConnectionInfo,
    connection_path,
    find_connection,
    state_path,
)
from superlearner.cluster.storage.journal import Journal, read_journal
from superlearner.cluster.wire.names import node_names
from superlearner.cluster.wire.processes import identity
from superlearner.core.history import Event
from superlearner.errors import ClusterNotFound, InvalidSpec, SuperlearnerError
from tests.support.cluster.power_cut import wait_until


@pytest.mark.parametrize("nodes", [0, 25, True, "alpha", [], ["a", "a"], ["a/b"], None, 1.5])
def test_invalid_node_names_are_rejected(nodes):
    with pytest.raises(InvalidSpec):
        node_names(nodes)


def test_a_connection_file_survives_a_round_trip_and_is_private(tmp_path):
    connection = ConnectionInfo("tls://x", os.getpid(), 0.0, ("alpha",), {"tls_ca_file": "secret"})
    connection.save(tmp_path / "cluster.json")
    assert (tmp_path / "cluster.json").stat().st_mode & 0o777 == 0o600
    assert ConnectionInfo.parse((tmp_path / "cluster.json").read_text("utf-8")) == connection
    assert "secret" not in repr(connection)


def test_reused_pid_is_not_a_running_cluster(own_folders):
    ConnectionInfo("tls://x", os.getpid(), 0.0, ("alpha",), {}).save(connection_path())
    assert find_connection() is None


def test_cluster_identity_survives_clock_steps(own_folders):
    cluster = ConnectionInfo("tls://x", os.getpid(), 0.0, ("alpha",), {}, identity=identity(os.getpid()))
    cluster.save(connection_path())
    assert find_connection() == cluster


def test_files_of_another_container_are_left_alone(own_folders):
    before = identity(os.getpid()).replace("pid:", "pid:9")
    ConnectionInfo("tls://x", os.getpid(), 0.0, ("alpha",), {}, identity=before).save(connection_path())
    assert find_connection() is None
    assert connection_path().exists()


def test_stopping_dead_cluster_spares_its_successor(own_folders):
    """As when another terminal stops the cluster of `superlearner lab`, and a notebook then starts the next."""
    path, state = connection_path(), state_path()
    kept = state / "sandboxes" / "shop"
    kept.mkdir(parents=True)
    with subprocess.Popen(["sleep", "20"]) as first, subprocess.Popen(["sleep", "20"]) as second:
        old, new = (
            ConnectionInfo(
                "tls://x",
                it.pid,
                psutil.Process(it.pid).create_time(),
                ("a",),
                {},
                path=str(path),
                state=str(state),
                identity=identity(it.pid),
            )
            for it in (first, second)
        )
        new.save(path)
        stop_daemon(old)
        assert first.poll() is not None
        assert find_connection() == new
        assert kept.exists()
        stop_daemon(new)
    assert not path.exists()
    assert not kept.exists()


def test_stop_reports_success_even_if_deletion_fails(tmp_path):
    (tmp_path / STARTING).mkdir()  # makes the path unwritable
    path = str(tmp_path / "connection.json")  # of the shared cluster, the only one whose state is deleted
    ended = ConnectionInfo("tls://x", 1, 0.0, ("alpha",), {}, path=path, state=str(tmp_path / "cluster"))
    with pytest.raises(
        SuperlearnerError, match="the cluster has stopped, but its sandboxes were not deleted"
    ):
        stop_daemon(ended)


def test_stop_does_not_wait_for_zombie_daemon():
    program = (
        "import subprocess, sys; print(subprocess.Popen(['sleep', '60']).pid, flush=True); sys.stdin.read()"
    )
    command = [sys.executable, "-c", program]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as parent:
        pid = int(parent.stdout.readline())
        began = time.monotonic()
        stop_daemon(ConnectionInfo("tls://x", pid, psutil.Process(pid).create_time(), ("alpha",), {}))
        assert time.monotonic() - began < 5
        assert psutil.Process(pid).status() == psutil.STATUS_ZOMBIE
        parent.stdin.close()


@pytest.mark.slow
def test_the_next_start_reaps_a_daemon_that_another_process_has_stopped(own_folders):
    first = start_daemon(["alpha"], detached=True)
    guardian = psutil.Process(first.pid)
    guardian.terminate()
    wait_until(lambda: guardian.status() == psutil.STATUS_ZOMBIE)
    second = start_daemon(["alpha"], detached=True)
    try:
        assert not guardian.is_running()
    finally:
        stop_daemon(second)


def test_an_unreadable_connection_file_is_named():
    connection_path().write_text("{")
    try:
        with pytest.raises(ClusterNotFound, match="remove it"):
            find_connection()
    finally:
        connection_path().unlink()


def test_unavailable_dashboard_port_is_reported():
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        with socket.socket() as second, pytest.raises(OSError) as in_use:
            second.bind(("127.0.0.1", port))
        with pytest.raises(
            SystemExit, match=re.escape(f"port {port}: {in_use.value.strerror}. Nothing was started.")
        ):
            listen_for_pages(port)
    with listen_for_pages(port) as pages:
        assert pages.getsockname() == ("127.0.0.1", port)


def test_port_of_cluster_with_same_state_is_not_blamed(tmp_path):
    journal = tmp_path / "journal.sqlite"
    with (
        socket.create_server(("127.0.0.1", 0)) as taken,
        locked(tmp_path / "journal.sqlite.lock", holder=4242),
        pytest.raises(
            SystemExit, match=re.escape(f"{tmp_path} is in use by the local cluster of process 4242")
        ),
    ):
        listen_for_pages(taken.getsockname()[1], str(journal))


@pytest.mark.slow
def test_scheduler_process_is_identifiable(cluster):
    guardian = psutil.Process(cluster._session.connection_info.pid)
    named = [process.name() for process in guardian.children(recursive=True)]
    assert named.count(PROCESS_NAME.decode()) == 1


def test_a_journal_is_private_and_can_be_read_after_its_writer_has_gone(tmp_path):
    path = tmp_path / "journal.sqlite"
    journal = Journal(path)
    assert journal.last_seq == 0
    journal.append(Event("sandbox_created", seq=1, at=1.0, sandbox="shop", detail={"node": "alpha"}))
    journal.append(Event("node_lost", seq=2, at=2.0, node="alpha"))
    assert [event.kind for event in read_journal(path)] == ["sandbox_created", "node_lost"]
    journal.close()
    assert path.stat().st_mode & 0o777 == 0o600
    assert [event.detail for event in read_journal(path, sandbox="shop")] == [{"node": "alpha"}]
    assert [event.seq for event in read_journal(path, since=1)] == [2]
    again = Journal(path)
    assert again.last_seq == 2
    again.close()


def test_missing_journal_is_reported(tmp_path):
    with pytest.raises(SuperlearnerError, match="no cluster has run"):
        list(read_journal(tmp_path / "journal.sqlite"))


def test_the_schema_describes_every_setting_and_no_other():
    package = files("superlearner")
    defaults = yaml.safe_load((package / "setting" / "superlearner.yaml").read_text("utf-8"))
    schema = yaml.safe_load((package / "setting" / "superlearner-schema.yaml").read_text("utf-8"))
    jsonschema.validate(defaults, schema)

    def keys(value, at=""):
        for key, below in value.items():
            nested = isinstance(below, dict) and below  # an empty mapping is itself a setting
            yield from keys(below, f"{at}.{key}") if nested else [f"{at}.{key}"]

    def described(node, at=""):
        for key, below in node.get("properties", {}).items():
            yield from described(below, f"{at}.{key}") if "properties" in below else [f"{at}.{key}"]

    assert set(keys(defaults)) == set(described(schema))
    json.dumps(defaults)


def test_settings_use_dask_config(monkeypatch):
    assert setting.get("nodes") == 3
    with dask.config.set({"superlearner.nodes": 5}):
        assert setting.get("nodes") == 5


def test_key_directory_is_private(tmp_path, monkeypatch):
    wide = tmp_path / "run"
    wide.mkdir(mode=0o755)
    wide.chmod(0o755)
    monkeypatch.setenv("SUPERLEARNER_RUNTIME_DIR", str(wide))
    assert paths.runtime_dir().stat().st_mode & 0o777 == 0o700


GARBAGE = [
    "",
    "{",
    "[]",
    "null",
    '{"address": 5}',
    '{"address": "x", "pid": "SECRET", "nodes": [], "tls": {}}',
    "\x00",
]


@pytest.mark.parametrize("text", GARBAGE)
def test_invalid_connection_file_is_reported_without_contents(text):
    connection_path().write_text(text)
    try:
        with pytest.raises(ClusterNotFound, match=r"truncated, or was not written by.*remove it") as caught:
            find_connection()
    finally:
        connection_path().unlink()
    assert "SECRET" not in str(caught.value)
    assert caught.value.__cause__ is None


@pytest.mark.skipif(os.name == "nt" or os.getuid() != 0, reason="needs the right to give a file away")
def test_connection_file_of_another_user_is_rejected():
    ConnectionInfo("tls://x", os.getpid(), 0.0, ("alpha",), {}).save(connection_path())
    os.chown(connection_path(), 12345, -1)
    try:
        with pytest.raises(ClusterNotFound, match="belongs to another user"):
            find_connection()
    finally:
        connection_path().unlink()


def test_a_file_system_without_locks_is_named(tmp_path, monkeypatch):
    def refuse(*_):
        raise OSError(errno.ENOLCK, "No locks available")

    monkeypatch.setattr(pytest.importorskip("fcntl"), "flock", refuse)
    with (
        pytest.raises(
            SuperlearnerError, match=r"cannot be locked \(No locks available\).*SUPERLEARNER_STATE_DIR"
        ),
        locked(tmp_path / "lock"),
    ):
        pass


@pytest.mark.parametrize(
    ("number", "advice"),
    [(errno.EROFS, "Make sure that {} is writable, or set SUPERLEARNER_STATE_DIR"), (errno.ENOSPC, "Free")],
)
def test_unwritable_lock_is_reported_with_advice(tmp_path, monkeypatch, number, advice):
    def refuse(*_):
        raise OSError(number, os.strerror(number))

    monkeypatch.setattr(os, "open", refuse)
    with pytest.raises(SuperlearnerError) as caught, locked(tmp_path / "lock"):
        pass
    said = f"{tmp_path / 'lock'} cannot be written ({os.strerror(number)}); nothing was started."
    assert caught.value.what() == said
    assert caught.value.next_step().startswith(advice.format(tmp_path))


def test_lock_excludes_and_names_an_earlier_release(tmp_path):
    fcntl = pytest.importorskip("fcntl")
    path = tmp_path / "lock"
    with path.open("wb", buffering=0) as earlier:
        with locked(path), pytest.raises(BlockingIOError):
            fcntl.flock(earlier, fcntl.LOCK_EX | fcntl.LOCK_NB)
        fcntl.flock(earlier, fcntl.LOCK_EX)
        earlier.write(b"4242")
        for _ in range(2):
            with pytest.raises(LockHeld, match="in use by process 4242"), locked(path):
                pass


def test_lock_names_holder_and_is_released_on_exit(tmp_path):
    held = tmp_path / "lock"
    program = f"""
from pathlib import Path
from superlearner.cluster.local.locks import locked
with locked(Path({str(held)!r})):
    print("held", flush=True)
    input()
"""
    with subprocess.Popen(
        [sys.executable, "-c", program], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as holder:
        holder.stdout.readline()
        with pytest.raises(LockHeld, match=f"in use by process {holder.pid}"), locked(held):
            pass
        abort = threading.Event()
        abort.set()
        with pytest.raises(LockHeld), locked(held, wait=True, abort=abort):
            pass
        holder.kill()
    with locked(held, wait=True):
        pass


@pytest.mark.parametrize(
    ("variable", "directory"),
    [("SUPERLEARNER_RUNTIME_DIR", paths.runtime_dir), ("SUPERLEARNER_STATE_DIR", paths.state_dir)],
)
def test_uncreatable_directory_is_reported_with_advice(tmp_path, monkeypatch, variable, directory):
    (tmp_path / "file").write_text("")
    monkeypatch.setenv(variable, str(tmp_path / "file" / "below"))
    with pytest.raises(
        SuperlearnerError, match=f"cannot be created .* Set {variable} to a directory that you own"
    ):
        directory()


@pytest.mark.slow
def test_a_state_directory_in_use_on_another_machine_names_its_host(tmp_path, monkeypatch):
    monkeypatch.setenv("SUPERLEARNER_STATE_DIR", str(tmp_path))
    monkeypatch.setenv("SUPERLEARNER_RUNTIME_DIR", str(tmp_path / "run"))
    monkeypatch.setattr(socket, "gethostname", lambda: "login-2")
    with (
        locked(tmp_path / "journal.sqlite.lock", holder=4242),
        pytest.raises(DaemonFailed, match=r"process 4242 on the host login-2.*stop` there"),
    ):
        start_daemon(["alpha"], detached=True)
