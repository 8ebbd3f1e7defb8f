"""Ctrl-C saves a plain actor under Dask's default nanny, or else its loss is reported."""

import json
import subprocess
import sys
import time
from contextlib import ExitStack

import pytest

import superlearner as sl
from tests.support.cluster.power_cut import wait_until
from tests.support.cluster.terminals import Terminal, dask_scheduler, dask_worker
from tests.support.pace import scaled

pytestmark = [pytest.mark.slow, pytest.mark.timeout(400)]

#: Adds 20 to a counter, and waits for Ctrl-C. While the file ``slow`` exists, a checkpoint takes a minute.
SCRIPT = """
import json, pathlib, sys, time
from distributed.deploy.subprocess import SubprocessCluster
import superlearner as sl

FOLDER = str(pathlib.Path.cwd())

class Counter:
    n = 0

    def add(self):
        self.n += 1

    def __getstate__(self):
        if pathlib.Path(FOLDER, "slow").exists():
            pathlib.Path(FOLDER, "saving").touch()
            time.sleep(60)
        return vars(self)

with (
    SubprocessCluster(host="127.0.0.1", n_workers=1, dashboard_address="127.0.0.1:0") as dask,
    sl.connect(dask, state_dir=f"{FOLDER}/state") as cluster,
):
    counter = cluster.actor(Counter, name="counter", get_if_exists=True, checkpoint=sl.Checkpoint(every=3600))
    found = counter.n
    for _ in range(20):
        counter.add().result()
    print(json.dumps([found, len(cluster.events(kind="state_lost"))]), flush=True)
    time.sleep(600)
"""


@pytest.fixture
def run_script(tmp_path):
    def run(name):
        terminal = stack.enter_context(Terminal(tmp_path, name, "script.py", env={"TMPDIR": str(tmp_path)}))
        wait_until(lambda: terminal.lines or not terminal.is_running, 120)
        assert terminal.lines, terminal.errors
        return terminal, json.loads(terminal.lines[0])

    (tmp_path / "script.py").write_text(SCRIPT)
    with ExitStack() as stack:
        yield run


@pytest.mark.full
def test_ctrl_c_saves_the_actors_of_a_subprocess_cluster(run_script):
    first, _ = run_script("first")
    first.press_ctrl_c()
    first.wait()
    _, (value, losses) = run_script("second")
    assert (value, losses) == (20, 0)


@pytest.mark.full_after(1)
@pytest.mark.parametrize("killed", ["everything", "workers"])
def test_the_next_run_reports_a_kill_that_preceded_the_save(run_script, tmp_path, killed):
    first, _ = run_script("first")
    (tmp_path / "slow").touch()
    first.press_ctrl_c()
    wait_until((tmp_path / "saving").exists)
    if killed == "workers":
        first.wait()  # the nanny gives up
    first.kill()
    (tmp_path / "slow").unlink()
    second, (value, losses) = run_script("second")
    assert (value, losses) == (0, 1)
    wait_until(lambda: "without a confirmed final checkpoint" in second.errors)


def counter_on(cluster, folder):
    class Counter:
        n = 0

        def add(self):
            self.n += 1
            return self.n

        def __getstate__(self):
            if (folder / "slow").exists():
                (folder / "saving").touch()
                time.sleep(60)
            return vars(self)

    return cluster.actor(Counter, name="counter", get_if_exists=True, checkpoint=sl.Checkpoint(every=3600))


@pytest.fixture
def stack():
    with ExitStack() as opened:
        yield opened


@pytest.fixture
def cluster(stack, tmp_path):
    scheduler, address = dask_scheduler(tmp_path, "scheduler")
    stack.enter_context(scheduler)
    return stack.enter_context(sl.connect(address, state_dir=tmp_path / "state"))


def test_ctrl_c_saves_the_actors_of_dask_worker(cluster, stack, tmp_path):
    for number, options in enumerate([[], ["--no-nanny"], [], []], start=1):
        worker = stack.enter_context(dask_worker(tmp_path, f"worker-{number}", cluster.address, *options))
        assert counter_on(cluster, tmp_path).add().result(scaled(60)) == number
        worker.press_ctrl_c()
        worker.wait()
    assert not cluster.events(kind="state_lost")


@pytest.mark.full
def test_a_second_ctrl_c_does_not_wait_for_the_save_and_the_loss_is_reported(cluster, stack, tmp_path):
    worker = stack.enter_context(dask_worker(tmp_path, "first", cluster.address, "--no-nanny"))
    counter = counter_on(cluster, tmp_path)
    counter.add().result(scaled(60))
    (tmp_path / "slow").touch()
    worker.press_ctrl_c()
    wait_until((tmp_path / "saving").exists)
    worker.press_ctrl_c()
    worker.wait()
    assert not cluster.events(kind="checkpoint_failed"), "it waited until the save had timed out"

    (tmp_path / "slow").unlink()
    stack.enter_context(dask_worker(tmp_path, "second", cluster.address))
    assert counter.add().result(scaled(60)) == 1
    assert [event.sandbox for event in cluster.events(kind="state_lost")] == ["counter"]


EMBEDDED = """
import asyncio, signal
from distributed import Scheduler, Worker
import superlearner as sl

async def main():
    own = signal.getsignal(signal.SIGINT)
    local = {"host": "127.0.0.1", "dashboard_address": "127.0.0.1:0"}
    async with (
        Scheduler(port=0, **local) as scheduler,
        Worker(scheduler.address, **local),
        sl.connect(scheduler.address, asynchronous=True) as cluster,
    ):
        assert await cluster.nodes()
        assert signal.getsignal(signal.SIGINT) is own

signal.signal(signal.SIGINT, signal.default_int_handler)
asyncio.run(main())
"""


def test_a_program_that_embeds_a_worker_keeps_its_ctrl_c(tmp_path):
    subprocess.run([sys.executable, "-c", EMBEDDED], cwd=tmp_path, timeout=scaled(120), check=True)
