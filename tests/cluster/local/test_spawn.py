"""What only the start method ``spawn`` has. CI also runs the tests of the guarantees with it."""

import asyncio
import os
import subprocess
import sys
import time
from types import SimpleNamespace

import psutil
import pytest

import superlearner as sl
from superlearner import setting
from superlearner._util.os_compat.signals import has_exited, send_signal
from superlearner._util.signal_numbers import SIGCONT, SIGSTOP
from superlearner.cluster.local.launch import start_daemon, stop_daemon
from superlearner.sandbox.limits import limits
from superlearner.sandbox.spawn import start_method
from superlearner.sandbox.spawn.detached import kill_detached
from superlearner.sandbox.spawn.spawnserver import SpawnServer, new_server
from tests.support.cluster.apps import shop
from tests.support.cluster.cluster_kit import awaiting
from tests.support.pace import scaled

SLEEPER = "import os, time; print(os.getpid(), flush=True); time.sleep(600)"
PARENT = f"import subprocess, sys; subprocess.run([sys.executable, '-c', {SLEEPER!r}])"
ON_DASK = """
import psutil, superlearner as sl
from distributed import Client, LocalCluster

class Process:
    def program(self):
        return psutil.Process().cmdline()[-1]

if __name__ == "__main__":  # for Dask
    with LocalCluster(n_workers=1, host="127.0.0.1", dashboard_address="127.0.0.1:0") as dask, Client(dask) as client:
        with sl.connect(client) as cluster:
            print(cluster.actor(Process).program().result())
"""
UNGUARDED = f"""{ON_DASK.partition("if __name__")[0]}
with sl.Cluster(nodes=1) as cluster:
    print(cluster.actor(Process).program().result())
"""


class Counter:
    count = 0

    def increment(self):
        self.count += 1
        return self.count


class Family:
    def found(self):
        child = subprocess.Popen([sys.executable, "-c", PARENT], stdout=subprocess.PIPE)
        return os.getpid(), child.pid, int(child.stdout.readline())


@pytest.fixture(autouse=True)
def spawn():
    with setting.overridden({"start-method": "spawn"}):
        yield


@pytest.mark.parametrize(("system", "auto"), [("linux", False), ("darwin", True), ("win32", True)])
def test_only_linux_forks(monkeypatch, system, auto):
    monkeypatch.setattr(start_method, "sys", SimpleNamespace(platform=system))
    assert start_method.spawns("auto") is auto
    if auto:
        with pytest.raises(sl.InvalidSpec, match="'fork', which needs Linux"):
            start_method.spawns("fork")


@pytest.mark.slow
@pytest.mark.full_after(1)
@pytest.mark.parametrize("victim", ["server", "worker", "scheduler", "guardian"])
def test_frozen_sandbox_and_its_grandchild_die_with_any_ancestor(victim):
    connection = start_daemon(["alpha"], detached=False)
    try:
        with sl.connect(connection.address, security=connection.security) as cluster:
            family = cluster.actor(Family, name="family").found().result()
        names = ["server", "worker", "scheduler", "guardian"]
        ancestors = dict(zip(names, psutil.Process(family[0]).parents(), strict=False))
        assert ancestors["guardian"].pid == connection.pid
        doomed = {one.pid for one in ancestors[victim].children(recursive=True)}
        assert doomed > set(family)
        send_signal(family[0], SIGSTOP)
        ancestors[victim].kill()
        deadline = time.monotonic() + scaled(10)
        while left := [pid for pid in doomed if not has_exited(pid)]:
            assert time.monotonic() < deadline, left
            time.sleep(0.05)
    finally:
        stop_daemon(connection)


@pytest.mark.slow
@pytest.mark.full
def test_client_outlasts_a_slow_restart_of_the_scheduler():
    with sl.Cluster(nodes=1) as cluster:
        connection = cluster._session.connection_info
        scheduler = next(one for one in psutil.Process(connection.pid).children() if "-m" in one.cmdline())
        send_signal(connection.pid, SIGSTOP)
        scheduler.kill()
        time.sleep(3.5 * setting.get("connect-timeout"))
        send_signal(connection.pid, SIGCONT)
        assert len(cluster.nodes()) == 1


@pytest.mark.slow
@pytest.mark.full
def test_crash_loop_exceeds_the_intensity_however_slowly_python_starts(monkeypatch):
    window = scaled(1.0)

    async def slow_host(server, host=SpawnServer.host):
        await asyncio.sleep(window)
        return await host(server)

    monkeypatch.setattr(SpawnServer, "host", slow_host)
    with sl.LocalSandboxManager() as manager:
        box = manager.create_sandbox("shop", shop(), max_restarts=1, max_seconds=window)
        epochs = []
        for _ in range(2):
            with awaiting(manager, "sandbox_restarted", sandbox="shop") as restarted:
                psutil.Process(box.info().pid).kill()
                epochs.append(restarted().epoch)
        assert epochs == [1, 2], "the node gives up, and the control plane starts a new instance"


@pytest.mark.slow
def test_a_spare_is_kept_ready_and_replaced():
    async def check():
        server = new_server()
        try:
            await server.start()
            for _ in range(2):
                while not (spares := server.spares):  # noqa: ASYNC110 - nothing announces a spare
                    await asyncio.sleep(0.01)
                host = await server.host()
                host.release()
                assert spares == {host.pid}
        finally:
            await server.close()

    asyncio.run(check())


@pytest.mark.slow
def test_a_host_that_fails_in_its_imports_says_why(tmp_path, monkeypatch):
    (tmp_path / "cloudpickle.py").write_text("raise ImportError('half installed')")
    monkeypatch.syspath_prepend(tmp_path)

    async def check():
        server = new_server()
        try:
            await server.host()
        finally:
            await server.close()

    with pytest.raises(sl.StartFailed, match=r"exit code 1 \(ImportError: half installed"):
        asyncio.run(check())


@pytest.mark.slow
def test_a_limit_that_cannot_be_enforced_warns(monkeypatch):
    monkeypatch.setattr(limits, "UNENFORCED", ["open_files"])
    with sl.LocalSandboxManager() as manager:
        manager.actor(Family, resources=sl.Resources(memory="64 MiB"))
        with pytest.warns(RuntimeWarning, match="without its limit open_files=64"):
            manager.actor(Family, resources=sl.Resources(open_files=64))


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.parametrize("program", [UNGUARDED, ON_DASK], ids=["without a guard", "on a LocalCluster"])
def test_script_gets_a_spawned_actor(tmp_path, monkeypatch, program):
    monkeypatch.setenv("DASK_SUPERLEARNER__START_METHOD", "spawn")
    monkeypatch.setenv("DASK_TEMPORARY_DIRECTORY", str(tmp_path))
    (tmp_path / "script.py").write_text(program)
    output = subprocess.check_output([sys.executable, tmp_path / "script.py"], text=True)
    assert output == "superlearner.sandbox.spawn.spawned_host_main\n"


@pytest.mark.full
def test_a_file_named_like_a_standard_module_breaks_no_restart(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with sl.Cluster(nodes=1) as cluster:
        counter = cluster.actor(Counter, durable=True)
        assert counter.increment().result() == 1
        (tmp_path / "random.py").write_text("DICE = 6")
        guardian = psutil.Process(cluster._session.connection_info.pid)
        scheduler = next(one for one in guardian.children() if "-m" in one.cmdline())
        with awaiting(cluster, "sandbox_restarted") as restarted:
            scheduler.kill()
            restarted()
        assert counter.increment().result() == 2


@pytest.mark.full
def test_the_shared_cluster_is_no_descendant_where_a_kernel_would_kill_it(tmp_path, monkeypatch):
    monkeypatch.setattr("superlearner.cluster.local.launch._needs_relay", lambda **_: True)
    for name in ("RUNTIME", "STATE"):
        monkeypatch.setenv(f"SUPERLEARNER_{name}_DIR", str(tmp_path / name))
    connection = start_daemon(["alpha"], detached=True)
    try:
        assert connection.alive
        assert psutil.Process(connection.pid) not in psutil.Process().children(recursive=True)
    finally:
        stop_daemon(connection)
    assert not connection.alive


@pytest.mark.skipif(os.name == "nt", reason="no process can leave its job on Windows")
def test_an_unreadable_environment_does_not_stop_the_search_for_daemons(tmp_path, monkeypatch):
    def environ(process, real=psutil.Process.environ):
        if process.pid != daemon.pid:
            raise SystemError
        return real(process)

    monkeypatch.setattr(psutil.Process, "environ", environ)
    environment = os.environ | {"TMPDIR": str(tmp_path)}
    with subprocess.Popen([sys.executable, "-c", SLEEPER], env=environment, stdout=subprocess.PIPE) as daemon:
        try:
            daemon.stdout.readline()
            kill_detached(tmp_path)
            assert daemon.wait(scaled(5)) < 0
        finally:
            daemon.kill()
