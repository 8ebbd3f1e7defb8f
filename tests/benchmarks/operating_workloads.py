"""The measurements of ``waits.py`` for drills, the pager, steps, backups and a change of Python.

They yield what those of ``wait_workloads.py`` do.
"""

import os
import shutil
import statistics
import sys
import time
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path
from subprocess import run

import cloudpickle
from distributed import as_completed
from wait_workloads import COMMAND, Account, Times, at_both_sizes, own_folder, python, timed

import superlearner as sl
from tests.support.teaching.drill_kit import panel_of
from tests.support.teaching.pager_players import detective, player_on

IN_FLIGHT = 100
#: Run twice by each Python. Its first run fills the collection.
SHOP = """
import sys, time
import superlearner as sl

class Cart:
    def __init__(self, key):
        self.items = []

    def add(self, item):
        self.items.append(item)
        return len(self.items)

folder, count, step = sys.argv[1:]
began = time.perf_counter()
with sl.Cluster(nodes=3, state_dir=folder) as cluster:
    carts = cluster.actors(Cart, name="carts", shards=4, if_exists="reload")
    for call in [carts[key].add("tea") for key in range(int(count) if step == "fill" else 20)]:
        assert (call.result() > 1) == (step != "fill")
    print(time.perf_counter() - began)
"""


class Jobs:
    def __init__(self):
        self.total = 0

    def start(self, tasks):
        self.left = tasks
        for _ in range(min(tasks, IN_FLIGHT)):
            self._submit()

    def _submit(self):
        self.left -= 1
        sl.submit(abs, -1, then=self.done)

    def done(self, result):
        self.total += result
        if self.left:
            self._submit()


cloudpickle.register_pickle_by_value(sys.modules[__name__])


def _add_bystanders(cluster: sl.Cluster, count: int) -> list:
    return [cluster.actor(Account) for _ in range(count)]


def _start_and_call(cluster: sl.Cluster) -> None:
    cluster.actor(Account).add().result()


def drills(size: int) -> Iterator[Times]:
    """Open the drill of lesson 6 and click a button, beside `size` other actors."""

    def measure(others: int) -> dict[str, float]:
        with sl.Cluster(nodes=3) as cluster:
            (bystander, *_) = _add_bystanders(cluster, others)
            with panel_of("06_memory_that_survives", cluster, own_folder()) as panel:
                times = {"drill": timed(panel.open)}
                panel.make(1)
                times["click"] = timed(partial(_click, panel, "Kill the process"))
            times["call"] = timed(lambda: bystander.add().result())
            return times | {"start": timed(partial(_start_and_call, cluster))}

    yield at_both_sizes(measure, size)


def _click(panel, label: str) -> None:
    """Click a button, and wait until the widget with the news has changed."""
    before = panel._status.value
    panel.controls[label].click()
    while panel._status.value == before:
        time.sleep(0.001)


def pager(size: int) -> Iterator[Times]:
    """Begin a night beside `size` other actors, and let a scripted player solve it."""

    def measure(others: int) -> dict[str, float]:
        with sl.Cluster(nodes=3) as cluster:
            bystanders = _add_bystanders(cluster, others)
            with player_on(cluster, own_folder()) as player:
                times = {"page": timed(partial(player.begin, 6)), "night": timed(partial(detective, player))}
                times["start"] = timed(partial(_start_and_call, cluster))
                for info in cluster.sandboxes():  # the player checks that none is left
                    with suppress(sl.errors.NoSandbox):
                        cluster.destroy_sandbox(info.id)
                del bystanders
            return times

    yield at_both_sizes(measure, size)


def steps(size: int) -> Iterator[Times]:
    """Run one task, and `size` with 100 in flight. A step counts once its effect is stored."""
    with sl.Cluster(nodes=2, state_dir=own_folder() / "cluster") as cluster, cluster.get_client() as client:
        jobs = cluster.actor(Jobs, name="jobs")
        task = partial(client.submit, abs, -1, pure=False)

        def bare(tasks: int) -> None:
            futures = as_completed((task() for _ in range(min(tasks, IN_FLIGHT))), with_results=True)
            for done, _ in enumerate(futures):
                if done + IN_FLIGHT < tasks:
                    futures.add(task())

        def durable(tasks: int) -> None:
            expected = jobs.total + tasks
            jobs.start(tasks).result()
            while jobs.total < expected:
                time.sleep(0.001 if tasks == 1 else 0.02)

        def measure(tasks: int, rounds: int = 1) -> dict[str, float]:
            seen = [(timed(partial(durable, tasks)), timed(partial(bare, tasks))) for _ in range(rounds)]
            return dict(zip(("steps", "tasks"), map(statistics.median, zip(*seen, strict=True)), strict=True))

        single = {f"one of the {name}": [seconds] for name, seconds in measure(1, rounds=15).items()}
        yield single | at_both_sizes(measure, size)


def backups(size: int) -> Iterator[Times]:
    """Back up `size` actors with 1 MB each, with the method and with the command."""

    def measure(actors: int) -> dict[str, float]:
        folder = own_folder()
        python(*COMMAND, "start")
        try:
            with sl.connect() as cluster:
                for number in range(actors):
                    cluster.actor(Account, rows=20_000, name=f"shop{number}").add().result()
                return {
                    "backup": timed(partial(cluster.backup, folder / "method")),
                    "command": python(*COMMAND, "backup", "command"),
                    "copy": timed(partial(_copy_and_sync, folder / "method", folder / "copy")),
                    "import": python("-c", "import distributed"),
                }
        finally:
            python(*COMMAND, "stop", "--keep")

    yield at_both_sizes(measure, size)


def _copy_and_sync(source: Path, target: Path) -> None:
    shutil.copytree(source, target)
    for path in target.rglob("*"):
        handle = os.open(path, os.O_RDONLY)
        os.fsync(handle)
        os.close(handle)


def conversions(size: int) -> Iterator[Times]:
    """Open `size` entities that another Python has stored, and then again."""

    def shop(interpreter: str, *arguments: object) -> float:
        command = [interpreter, "shop.py", *map(str, arguments)]
        return float(run(command, capture_output=True, text=True, check=True).stdout.split()[-1])

    def measure(entities: int) -> dict[str, float]:
        state = own_folder() / "cluster"
        Path("shop.py").write_text(SHOP)
        shop(os.environ["SUPERLEARNER_TEST_OTHER_PYTHON"], state, entities, "fill")
        return {name: shop(sys.executable, state, entities, "open") for name in ("conversion", "reopening")}

    yield at_both_sizes(measure, size)
