"""What orchestrators do to a Dask cluster: rolling updates, read-only file systems, and workers that come late."""

import logging
import os
import subprocess
import sys
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import dask
import pytest
from distributed import Client

import superlearner as sl
from superlearner.cluster.client.connection import patience
from superlearner.errors import ClusterSilent
from tests.support.cluster.cluster_kit import wait_for_nodes
from tests.support.cluster.dask_processes import Dask
from tests.support.cluster.power_cut import wait_until
from tests.support.pace import scaled

PRELOAD = ["--preload", "superlearner.cluster.preload"]


def counter_on(cluster, name="counter", size=0):
    class Counter:
        def __init__(self):
            self.n = 0
            self.ballast = os.urandom(size)

        def add(self):
            self.n += 1
            return self.n

    return cluster.actor(Counter, name=name, get_if_exists=True, durable=True)


def add(counter):
    return counter.add().result(scaled(60))


@pytest.fixture
def start(tmp_path):
    with ExitStack() as stack:

        def start(name, **options):
            running = Dask(tmp_path / name, **options)
            stack.callback(running.kill)
            return running

        yield start


@pytest.mark.full
def test_a_preloaded_scheduler_waits_for_its_predecessor_and_then_for_workers(
    start, tmp_path, caplog, monkeypatch
):
    preloaded = {"env": {"DASK_SUPERLEARNER__STATE_DIR": str(tmp_path / "state")}, "flags": PRELOAD}
    old = start("old", workers=["alpha"], **preloaded)
    with sl.connect(old.address) as cluster:
        assert [add(counter_on(cluster, name)) for name in "ab"] == [1, 1]

    new = start("new", workers=[], **preloaded)
    monkeypatch.setattr(patience, "PROGRESS_INTERVAL", 0.2)
    with Client(new.address, set_as_default=False) as client, ThreadPoolExecutor(1) as thread:
        connecting = thread.submit(sl.connect, new.address)
        wait_until(lambda: "waiting for another scheduler to stop using" in caplog.text)
        port = client.run_on_scheduler(lambda dask_scheduler: dask_scheduler.http_server.port)
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with direct.open(f"http://127.0.0.1:{port}/health") as response:
            assert response.read() == b"ok"
        old.scheduler.terminate()
        with connecting.result(scaled(60)) as cluster:
            wait_until(cluster.alerts)
            assert {(alert.rule, alert.state) for alert in cluster.alerts()} == {
                ("sandbox_failure", "pending")
            }
            assert client.sync(client.scheduler.adaptive_target) == 1
            new.add_worker("beta")
            assert [add(cluster.actor(name)) for name in "ab"] == [2, 2]
            new.add_worker("gamma")
            wait_for_nodes(cluster, 2)
    assert new.log.read_text("utf-8").count("all 2 resumed sandboxes run on node beta") == 1


@pytest.mark.slow
@pytest.mark.full
def test_the_preload_retries_only_a_held_lock_and_connect_gives_up_in_time(start, tmp_path):
    (tmp_path / "file").touch()
    broken = start(
        "broken", workers=[], flags=PRELOAD, env={"DASK_SUPERLEARNER__STATE_DIR": f"{tmp_path}/file"}
    )
    with pytest.raises(sl.InvalidSpec, match="cannot be created"):
        sl.connect(broken.address)
    assert broken.log.read_text("utf-8").count("the control plane could not start") == 1

    env = {"DASK_SUPERLEARNER__STATE_DIR": str(tmp_path / "state"), "DASK_SUPERLEARNER__STORE_LEASE": "1"}
    sl.connect(start("old", workers=[], flags=PRELOAD, env=env).address).close()
    new = start("new", workers=[], flags=PRELOAD, env=env)
    with (
        dask.config.set({"superlearner.start-timeout": 1}),
        pytest.raises(ClusterSilent, match="still waiting for another scheduler"),
    ):
        sl.connect(new.address)
    doctor = [sys.executable, "-m", "superlearner", "doctor", "--address", new.address]
    assert (
        "waiting for another scheduler"
        in subprocess.run(doctor, capture_output=True, text=True, check=False).stdout
    )
    new.scheduler.terminate()
    new.scheduler.wait(scaled(30))


#: Runs a command with every file system read-only, except for the folder $0 and, as in a container, /dev.
READ_ONLY = """
set -e
mount --bind "$0" "$0"
for target in $(findmnt --list --noheadings --output TARGET); do
    case $target in "$0" | /dev* | /proc* | /sys*) ;; *) mount -o remount,bind,ro "$target" ;; esac
done
cd /
test ! -w /tmp
exec "$@"
"""


@pytest.mark.network
@pytest.mark.parametrize("method", ["fork", "spawn"])
def test_the_local_directory_is_the_only_writable_place(start, tmp_path, method, caplog):
    name = "a-volume-whose-path-is-too-long-for-sockets-" + "x" * 30
    env = {
        "DASK_TEMPORARY_DIRECTORY": str(tmp_path / name),
        "DASK_SUPERLEARNER__START_METHOD": method,
        "TMPDIR": "/tmp",
    }
    before = ["unshare", "--mount", "sh", "-c", READ_ONLY, str(tmp_path / name)]
    hardened = start(name, env=env, workers=["alpha"], before=before)
    with (
        sl.connect(hardened.address, state_dir=False) as cluster,
        Client(hardened.address, set_as_default=False) as client,
    ):

        def hide_files():  # as on another host
            from superlearner.cluster.control import driver

            driver.hold_here = lambda _: None

        client.run_on_scheduler(hide_files)
        counter = counter_on(cluster, size=2 * 2**20)  # the control plane keeps its replica in a file
        assert add(counter) == 1
        client.restart()
        assert add(counter) == 2
    assert not [record for record in caplog.records if record.levelno >= logging.ERROR]
