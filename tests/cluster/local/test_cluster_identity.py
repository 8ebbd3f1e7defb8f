"""A local cluster is found, and stops, whatever happens to clocks, host names, pids and the process that started it."""

import asyncio
import json
import os
import socket
import subprocess
import sys
import threading
from contextlib import closing, contextmanager
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import psutil
import pytest
from distributed import Client

import superlearner as sl
from superlearner._util.os_compat.process_trees import start_python
from superlearner._util.os_compat.signals import has_exited
from superlearner.cluster.local.hub_servers import HubServers, server_of_kernel
from superlearner.cluster.local.launch import start_daemon, stop_daemon
from superlearner.cluster.local.not_found import not_found
from superlearner.cluster.storage import state_dir
from superlearner.cluster.storage.connection_file import (
    GUARDIAN_LOCK,
    ConnectionInfo,
    connection_path,
    find_connection,
    read_connection,
)
from superlearner.cluster.wire import processes
from tests.support.cluster.power_cut import wait_until
from tests.support.pace import scaled

HOLDER = """
import pathlib, sys
from superlearner._util.os_compat.liveness import showing_liveness
with showing_liveness(pathlib.Path(sys.argv[1])):
    print("locked", flush=True)
    input()
print("released", flush=True)
input()
"""
SERVER = """
import socket
listener = socket.create_server(("127.0.0.1", 0))
print(listener.getsockname()[1], flush=True)
input()
"""
LAB = """
from superlearner.cli.lab import local_cluster
with local_cluster(["alpha"], quiet=True, owned=True):
    print("ready", flush=True)
    input()
"""


@contextmanager
def running(program, *arguments):
    """Run a program, and yield its process and its first line."""
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with start_python(["-c", program, *arguments], env=os.environ, **pipes) as process:
        try:
            yield process, process.stdout.readline()
        finally:
            process.kill()


def test_the_lock_decides_and_a_reused_pid_is_not_signalled(tmp_path):
    with running(HOLDER, str(tmp_path / GUARDIAN_LOCK)) as (holder, _):
        started = psutil.Process(holder.pid).create_time()
        cluster = ConnectionInfo("tls://x", holder.pid, started, ("alpha",), {}, directory=str(tmp_path))
        assert replace(cluster, started=started + 3600).alive
        print(file=holder.stdin, flush=True)
        assert holder.stdout.readline() == "released\n"
        assert not cluster.alive
        stop_daemon(cluster)
        assert holder.poll() is None


def test_a_pinned_machine_id_survives_a_new_host_name_and_clock(monkeypatch):
    monkeypatch.setattr(processes, "sys", SimpleNamespace(platform="darwin"))
    monkeypatch.setenv(processes._PINNED, "")
    before = processes.machine_id()
    processes.pin_machine_id()
    monkeypatch.setattr(socket, "gethostname", lambda: "on-another-network")
    monkeypatch.setattr(psutil, "boot_time", lambda: 0.0)
    assert processes.machine_id() == before


@pytest.mark.parametrize(
    ("before", "after", "rebooted"),
    [("100", "100", False), ("100", "200", True), ("on-linux", "on-another-linux", False)],
)
def test_a_new_host_name_hides_no_power_cut_of_a_mac(monkeypatch, tmp_path, before, after, rebooted):
    monkeypatch.setattr(state_dir, "machine_id", lambda: before)
    with closing(state_dir.StateDirectory(tmp_path)) as directory:
        directory.lock()
        wait_until((tmp_path / "running").exists)
        mark = (tmp_path / "running").read_bytes()
    (tmp_path / "running").write_bytes(mark)
    monkeypatch.setattr(state_dir, "machine_id", lambda: after)
    monkeypatch.setattr(socket, "gethostname", lambda: "on-another-network")
    with closing(state_dir.StateDirectory(tmp_path)) as directory:
        directory.lock()
        assert directory.rebooted == rebooted


def test_only_a_kernel_under_a_hub_has_a_server(monkeypatch):
    def server(user, parent):
        monkeypatch.setenv("JUPYTERHUB_USER", user)
        monkeypatch.setenv("JPY_PARENT_PID", str(parent))
        return server_of_kernel()

    assert server("ann", os.getpid()) == os.getpid()
    assert server("", os.getpid()) is None
    assert server("ann", "") is None
    assert server("ann", 2**30) is None, "a job on another machine"
    monkeypatch.setitem(sys.modules, "jupyter_core", None)
    assert server("ann", os.getpid()) is None


def test_the_last_server_counts_but_stale_files_do_not(monkeypatch, tmp_path):
    monkeypatch.setenv("JUPYTER_RUNTIME_DIR", str(tmp_path))
    (tmp_path / "jpserver-torn.json").write_text("{")
    (tmp_path / "jpserver-reused.json").write_text(json.dumps({"pid": os.getpid(), "port": 1}))
    with running(SERVER) as (second, port):
        with running(SERVER) as (first, _):
            servers = HubServers(first.pid)
            assert not servers.have_exited()
            (tmp_path / "jpserver-second.json").write_text(json.dumps({"pid": second.pid, "port": int(port)}))
        assert not servers.have_exited()
    assert servers.have_exited()


@pytest.mark.slow
@pytest.mark.parametrize("method", ["auto", pytest.param("spawn", marks=pytest.mark.full)])
def test_a_cluster_stops_with_its_killed_lab_or_server_and_keeps_its_state(
    own_folders, monkeypatch, tmp_path, method
):
    monkeypatch.setenv("DASK_SUPERLEARNER__START_METHOD", method)
    monkeypatch.setenv("JUPYTER_RUNTIME_DIR", str(tmp_path))

    def kill(owner):
        guardian = psutil.Process(find_connection().pid)
        family = [guardian, *guardian.children(recursive=True)]
        owner.kill()
        wait_until(lambda: all(has_exited(process.pid) for process in family), timeout=scaled(30))
        assert not connection_path().exists()

    with running(LAB) as (lab, _):
        with sl.connect() as cluster:
            rarely = sl.Checkpoint(every=3600)
            shop = cluster.create_sandbox("shop", "superlearner.cli.demo_app:Counter", checkpoint=rarely)
            assert shop.call("Counter", "increment") == 1
        kill(lab)

    with running(SERVER) as (server, _):
        kernel = os.environ | {"JUPYTERHUB_USER": "ann", "JPY_PARENT_PID": str(server.pid)}
        cell = "import superlearner as sl; sl.connect(nodes=1).close()"
        subprocess.run([sys.executable, "-c", cell], env=kernel, check=True)
        assert find_connection() is not None, "the cluster outlives the kernel"
        with sl.connect() as cluster:
            assert cluster.call("shop/Counter", "increment", timeout=scaled(30)) == 2
        kill(server)


@pytest.mark.full
def test_a_kernel_waits_for_the_cluster_of_a_killed_lab_and_starts_the_next(own_folders):
    with running(LAB), sl.connect() as cluster:
        old = find_connection()
        rarely = sl.Checkpoint(every=3600)
        shop = cluster.create_sandbox("shop", "superlearner.cli.demo_app:Counter", checkpoint=rarely)
        assert shop.call("Counter", "increment") == 1
        daemon = psutil.Process(cluster.nodes()[0].pid)
        while daemon.ppid() != old.pid:
            daemon = daemon.parent()
        cluster.close()
        daemon.suspend()  # prolongs the stop
    resuming = threading.Timer(0.5, daemon.resume)
    try:
        wait_until(lambda: find_connection() is None)
        assert "is stopping" in str(not_found())
    finally:
        resuming.start()
    try:
        with sl.connect(nodes=1) as cluster:
            assert not old.alive
            assert cluster.call("shop/Counter", "increment", timeout=scaled(30)) == 2
    finally:
        resuming.join()
        stop_daemon(find_connection() or old)


@pytest.mark.slow
def test_a_cluster_ignores_a_clone_in_the_working_directory(own_folders, monkeypatch, tmp_path):
    clone = tmp_path / "clone"
    (clone / "superlearner").mkdir(parents=True)
    (clone / "superlearner/__init__.py").write_text("raise ImportError('another version')")
    monkeypatch.chdir(clone)
    with sl.Cluster(nodes=1) as cluster:
        shop = cluster.create_sandbox("shop", "superlearner.cli.demo_app:Counter")
        assert shop.call("Counter", "increment") == 1


@pytest.mark.slow
def test_a_guardian_is_found_without_its_lock_and_spares_the_file_of_another(own_folders):
    started = start_daemon(["alpha"], detached=True)
    try:
        on_a_mac = replace(started, identity=None, started=started.started + 2)
        assert on_a_mac.alive
        Path(started.directory, GUARDIAN_LOCK).unlink()  # as in earlier releases
        assert on_a_mac.alive
        assert not replace(on_a_mac, path="of another cluster").alive
        other = replace(started, pid=os.getpid(), directory=None)
        other.save(connection_path())
    finally:
        stop_daemon(started)
    assert read_connection(connection_path()) == other


@pytest.mark.full
def test_a_long_sleep_restarts_no_node_but_silence_does():
    async def is_restarted_on_waking(dask_scheduler, *, silent):
        from superlearner.cluster.dask_compat import local_cluster

        (worker,) = dask_scheduler.workers.values()
        worker.last_seen -= 8 * 3600
        if silent:
            local_cluster._GRACE = 1
        checking = asyncio.create_task(dask_scheduler.check_worker_ttl())
        await asyncio.wait([checking], timeout=2 if silent else None)
        return "worker-ttl-timed-out" in str(dask_scheduler.get_events("scheduler"))

    with sl.Cluster(nodes=1) as cluster, Client(cluster.address, security=cluster.security) as client:
        assert not client.run_on_scheduler(is_restarted_on_waking, silent=False)
        cluster.chaos.pause_node("alpha")
        assert client.run_on_scheduler(is_restarted_on_waking, silent=True)
