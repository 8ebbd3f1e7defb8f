"""Closing and scaling Dask's own cluster objects. Those whose scheduler runs elsewhere kill their workers."""

import asyncio
import itertools
import json
import logging
import os
import subprocess
import sys
import time
from contextlib import contextmanager, suppress

import psutil
import pytest
from distributed import Client, LocalCluster, SSHCluster
from distributed.deploy.subprocess import SubprocessCluster

import superlearner as sl
from superlearner.otp import self_, send_after
from tests.support.cluster.cluster_kit import wait_for_nodes
from tests.support.cluster.dask_processes import Dask
from tests.support.cluster.power_cut import wait_until
from tests.support.cluster.ssh_kit import SSHD, ssh_server, unprivileged_account
from tests.support.pace import scaled

QUIET = {"dashboard": False, "dashboard_address": "127.0.0.1:0"}
RARELY = sl.Checkpoint(every=3600)


def book_on(cluster, name, **options):
    class Book:
        def __init__(self):
            self.entries = []

        def add(self, entry, seconds=0):
            time.sleep(seconds)
            self.entries.append(entry)

        def read(self):
            return self.entries

    return cluster.actor(Book, name=name, get_if_exists=True, **options)


def books_on(cluster):
    """Declare a plain actor that takes no periodic checkpoint, and a durable one."""
    return [book_on(cluster, "plain", checkpoint=RARELY), book_on(cluster, "durable", durable=True)]


def write(books, entries):
    for book, entry in itertools.product(books, entries):
        book.add(entry).result(scaled(60))


def read(books):
    return [book.read().result(scaled(60)) for book in books]


def firing(cluster):
    return [(alert.rule, alert.sandbox) for alert in cluster.alerts() if alert.state == "firing"]


# -- Ledgers ----------------------------------------------------------------------------------------------


def start_dask(kind, ssh):
    if kind == "local":
        return LocalCluster(n_workers=2, threads_per_worker=1, host="127.0.0.1", scheduler_kwargs=QUIET)
    if kind == "subprocess":
        return SubprocessCluster(
            host="127.0.0.1",
            n_workers=2,
            threads_per_worker=1,
            worker_class="distributed.Worker",
            scheduler_kwargs=dict(QUIET),
            worker_kwargs=dict(QUIET),
        )
    return SSHCluster(
        ["127.0.0.1"] * 3,
        connect_options=ssh,
        scheduler_options={"host": "127.0.0.1", "port": 0, **QUIET},
        worker_options={"host": "127.0.0.1", "nthreads": 1, "local_directory": "scratch", **QUIET},
    )


@contextmanager
def program(kind, state_dir, ssh=None):
    with start_dask(kind, ssh) as dask, sl.connect(dask, state_dir=state_dir or False) as cluster:
        wait_for_nodes(cluster, 2)
        yield dask, cluster, books_on(cluster)
        fired = {event.detail["rule"] for event in cluster.events(kind="alert_firing")}
        assert not fired & {"lost_state", "node_failure"}


def close_and_reopen(kind, state_dir, ssh=None):
    with program(kind, state_dir, ssh) as (_, _, books):
        write(books, range(20))
    with program(kind, state_dir, ssh) as (_, _, books):
        assert read(books) == [list(range(20))] * 2


def zero_and_back(kind, state_dir):
    with program(kind, state_dir) as (dask, _, books):
        write(books, range(20))
        dask.scale(0)
        wait_until(lambda: not dask.workers)
        dask.worker_spec["next"] = dask.new_spec  # Dask closes a slow worker that has a lost worker's name
        dask.scale(1)
        assert read(books) == [list(range(20))] * 2


def as_a_script(function, *args):
    """Run a function of this file as a separate script: these clusters leave sockets and threads behind."""
    command = [sys.executable, __file__, function.__name__, json.dumps(args, default=str)]
    subprocess.run(command, check=True, env={**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)})


@pytest.mark.slow
@pytest.mark.full_after(1)
@pytest.mark.timeout(300)
@pytest.mark.parametrize("kind", ["subprocess", "local"])
def test_ledgers_are_exact_after_closing_and_reopening(kind, tmp_path):
    as_a_script(close_and_reopen, kind, tmp_path / "state")


@pytest.mark.slow
@pytest.mark.full_after(1)
@pytest.mark.timeout(300)
@pytest.mark.parametrize(("kind", "folder"), [("subprocess", None), ("subprocess", "state"), ("local", None)])
def test_ledgers_are_exact_through_zero_workers(kind, folder, tmp_path):
    as_a_script(zero_and_back, kind, folder and tmp_path / folder)


@pytest.mark.network
@pytest.mark.timeout(300)
@pytest.mark.skipif(SSHD is None, reason="there is no SSH server")
def test_ledgers_are_exact_after_reopening_over_ssh(unused_port):
    pytest.importorskip("asyncssh")
    # OpenSSH delivers no signals to root's commands, so Dask could not kill them.
    with unprivileged_account() as (user, home), ssh_server(home, unused_port, user) as options:
        as_a_script(close_and_reopen, "ssh", home / "state", options)


# -- Between the retirement and the kill ------------------------------------------------------------------


@pytest.fixture
def dask(tmp_path):
    running = Dask(tmp_path / "dask")
    yield running
    running.kill()


def retire(dask, *names):
    with Client(dask.address, set_as_default=False) as client:
        assert not client.retire_workers(list(names))


def kill_workers(dask):
    tops = [psutil.Process(worker.pid) for worker in dask.workers]
    processes = [one for top in tops for one in (top, *top.children(recursive=True))]
    for action in (psutil.Process.suspend, psutil.Process.kill):
        for process in processes:
            with suppress(psutil.NoSuchProcess):
                action(process)


def replace_workers(dask, cluster):
    dask.add_worker("gamma")
    wait_until(lambda: [node.name for node in cluster.nodes()] == ["gamma"])


@pytest.mark.slow
def test_a_later_change_survives_if_durable_and_is_reported_otherwise(dask):
    with sl.connect(dask.address, state_dir=False) as cluster:
        books = books_on(cluster)
        busy = books[0].add(0, seconds=2)
        write(books[1:], [0])
        retire(dask, 0, 1)
        busy.result(0.5)
        write(books, [1])
        assert [sandbox.epoch for sandbox in cluster.sandboxes()] == [1, 1]
        kill_workers(dask)
        replace_workers(dask, cluster)
        assert read(books) == [[0], [0, 1]]
        wait_until(lambda: firing(cluster) == [("lost_state", "plain")])


@pytest.mark.slow
@pytest.mark.full
def test_a_sandbox_that_changes_without_a_call_is_reported(dask):
    class Clock:
        ticks = 0

        async def start_task(self):
            self.task = asyncio.create_task(self.keep_ticking())

        async def keep_ticking(self):
            while True:
                await asyncio.sleep(0.05)
                self.ticks += 1

        def tick(self):
            self.ticks += 1
            sl.call_later(5, self.tick)

    class Ticker(sl.GenServer):
        def init(self):
            return self.handle_info("tick", 0)

        def handle_info(self, message, ticks):
            send_after(self_(), "tick", 5)
            return ticks + 1

    with sl.connect(dask.address, state_dir=False) as cluster:
        cluster.actor(Clock, name="task", checkpoint=RARELY).start_task().result()
        cluster.actor(Clock, name="saved-timer", checkpoint=RARELY).tick().result()
        cluster.create_sandbox("server", Ticker, checkpoint=RARELY)
        retire(dask, 0, 1)
        kill_workers(dask)
        replace_workers(dask, cluster)
        wait_until(lambda: all(sandbox.status == "running" for sandbox in cluster.sandboxes()))
        assert {event.sandbox for event in cluster.events(kind="state_lost")} == {"task", "server"}


@pytest.mark.slow
@pytest.mark.full
def test_the_next_scheduler_reports_a_later_change(dask, tmp_path):
    with sl.connect(dask.address, state_dir=tmp_path / "state") as cluster:
        books = books_on(cluster)
        write(books, [0])
        retire(dask, 0, 1)
        write(books, [1])
        cluster.status()
    dask.kill()
    successor = Dask(tmp_path / "successor", workers=["gamma"])
    try:
        with sl.connect(successor.address, state_dir=tmp_path / "state") as cluster:
            assert read(books_on(cluster)) == [[0], [0, 1]]
            wait_until(lambda: firing(cluster) == [("lost_state", "plain")])
    finally:
        successor.kill()


@pytest.mark.slow
@pytest.mark.full
def test_actors_that_the_last_retirement_has_saved_report_no_loss(dask):
    def shorten(seconds):
        from superlearner.cluster.control import job_stops

        job_stops.SAVE_TIMEOUT = seconds

    with (
        sl.connect(dask.address, state_dir=False) as cluster,
        Client(dask.address, set_as_default=False) as client,
    ):
        client.run_on_scheduler(shorten, scaled(4))
        books = [book_on(cluster, name, checkpoint=RARELY) for name in ("busy", "idle", "one", "two")]
        write(books, [0])
        retire(dask, 0)
        write(books[2:], [1])
        books[0].add(1, seconds=3600)
        retire(dask, 1)
        kill_workers(dask)
        replace_workers(dask, cluster)
        assert read(books[1:]) == [[0], [0, 1], [0, 1]]
        wait_until(lambda: all(sandbox.status == "running" for sandbox in cluster.sandboxes()))
        assert {event.sandbox for event in cluster.events(kind="state_lost")} == {"busy"}


@pytest.mark.slow
@pytest.mark.full
def test_a_loss_is_reported_if_more_workers_are_killed_than_announced_and_leases_are_long(tmp_path):
    async def disconnect_and_end_period(dask_scheduler):  # kills on other hosts look like this
        for address in list(dask_scheduler.workers):
            await dask_scheduler.remove_worker(address, stimulus_id="test", close=False)
        plane = dask_scheduler.plugins["superlearner"]
        plane._job_stops.kills._end()
        return {id for id in plane.state.sandboxes if id in plane._job_stops._unsaved}

    dask = Dask(tmp_path / "dask", env={"DASK_SUPERLEARNER__LEASE": "60"})
    try:
        with (
            sl.connect(dask.address, state_dir=False) as cluster,
            Client(dask.address, set_as_default=False) as client,
        ):
            wait_for_nodes(cluster, 2)
            books = [book_on(cluster, name, checkpoint=RARELY, node=name) for name in ("alpha", "beta")]
            retire(dask, 0)  # SSHCluster has one name for all workers of a host
            write(books, [0])
            cluster.status()
            assert client.run_on_scheduler(disconnect_and_end_period) == {"alpha", "beta"}
    finally:
        dask.kill()


@pytest.mark.slow
@pytest.mark.full
def test_once_no_kill_is_expected_an_exit_is_an_ordinary_crash(dask):
    def shorten():
        from superlearner.cluster.control import worker_kills

        worker_kills.KILLED_WITHIN = 1.0

    def is_expected(dask_scheduler):
        return dask_scheduler.plugins["superlearner"]._job_stops.kills._timer is not None

    with (
        sl.connect(dask.address, state_dir=False) as cluster,
        Client(dask.address, set_as_default=False) as client,
    ):
        client.run_on_scheduler(shorten)
        books = books_on(cluster)
        retire(dask, "nobody")
        write(books, [0])
        wait_until(lambda: not client.run_on_scheduler(is_expected))
        kill_workers(dask)
        wait_until(lambda: ("node_failure", None) in firing(cluster))
        replace_workers(dask, cluster)
        read(books)
        assert not cluster.events(kind="state_lost")


if __name__ == "__main__":
    logging.getLogger("distributed").setLevel(logging.ERROR)
    globals()[sys.argv[1]](*json.loads(sys.argv[2]))
