"""What learners need on one machine: each has a JupyterLab, a kernel and a cluster of three nodes.

    python tests/benchmarks/learner.py [LESSON ...] [--class N] [--arrive SECONDS] [--pause SECONDS]

Runs the cells of a solved lesson, and prints one JSON object: by lesson the memory, the CPU time, and how long
cells took. With ``--class`` one learner first runs the lesson alone, and then all N run it at the same time. Each has
files of their own, as the users of one server have. Before each cell they wait a random time, `--pause` seconds on
average; with ``--pause 0`` nobody waits between cells. With ``--arrive 10`` one learner opens JupyterLab every ten
seconds, instead of all at the same moment.

The browsers, which run on the learners' own machines, are not part of it.
"""

import argparse
import json
import os
import random
import re
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import repeat
from pathlib import Path
from statistics import median
from typing import Any
from urllib.parse import parse_qs, urlsplit

import psutil
from jupyter_client.blocking import BlockingKernelClient
from measuring import proportional

from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.definition.notebook import notebook

NOTEBOOKS = Path(__file__).parents[2] / "notebooks"
#: Seconds between memory samples, per learner: a sample takes some milliseconds.
INTERVAL = 1.0
#: Seconds for which a class is idle before it begins.
REST = 6.0
#: The timeout of a cell, in seconds.
CELL_TIMEOUT = 120
#: Matches a verdict that a solved lesson should not get.
UNEXPECTED = re.compile(r"^\[(?!passed|as predicted)[\w ]+\].*", re.MULTILINE)


@dataclass
class Learner:
    """One learner's processes, and the outcome of each cell."""

    root: psutil.Process
    client: BlockingKernelClient
    #: The largest memory so far, in MB.
    peak: float = 0.0
    #: Seconds that each cell took.
    took: list[float] = field(default_factory=list)
    failed: list[str] = field(default_factory=list)

    def processes(self) -> list[psutil.Process]:
        return [self.root, *self.root.children(recursive=True)]

    def memory(self) -> float:
        """Return the memory of all processes in MB; shared pages are divided among them."""
        with suppress(psutil.NoSuchProcess):  # a lesson kills processes
            now = proportional(self.processes())
            self.peak = max(self.peak, now)
            return now
        return 0.0

    def processor_time(self) -> float:
        """Return the CPU seconds of all processes, including their exited children."""
        total = 0.0
        for process in self.processes():
            with suppress(psutil.NoSuchProcess):
                times = process.cpu_times()
                total += times.user + times.system + times.children_user + times.children_system
        return total

    def run(self, cells: Sequence[str], pauses: Sequence[float]) -> None:
        """Run cells, each after a pause."""
        self.took, self.failed = [], []
        for number, (source, pause) in enumerate(zip(cells, pauses, strict=True), 1):
            time.sleep(pause)
            shown: list[str] = []
            began = time.perf_counter()
            try:
                done = self.client.execute_interactive(
                    source, timeout=CELL_TIMEOUT, output_hook=partial(keep_text, shown)
                )["content"]
            except TimeoutError:
                self.failed.append(f"cell {number}: not done within {CELL_TIMEOUT} s")
                return
            self.took.append(time.perf_counter() - began)
            wrong = UNEXPECTED.findall("\n".join(shown)) if "q.check(" in source or "q.exp" in source else []
            if done["status"] != "ok":
                wrong = [f"{done['ename']}: {done['evalue']}"]
            self.failed += [f"cell {number}: {line}" for line in wrong]


def keep_text(shown: list[str], message: dict[str, Any]) -> None:
    shown.append(message["content"].get("data", {}).get("text/plain", ""))


@contextmanager
def learner(folder: Path) -> Iterator[Learner]:
    """Open a JupyterLab with a cluster and a kernel, whose files are all in `folder`."""
    folder.mkdir()
    own = {f"SUPERLEARNER_{name}": str(folder / name) for name in ("RUNTIME_DIR", "STATE_DIR", "PROGRESS")}
    own |= {"HOME": str(folder), "JUPYTER_RUNTIME_DIR": str(folder / "jupyter")}
    lab = subprocess.Popen(
        [sys.executable, "-m", "superlearner", "lab", "--no-browser", str(NOTEBOOKS)],
        stdout=subprocess.PIPE,
        text=True,
        env=os.environ | own,
    )
    try:
        said = dict(line.split(": ", 1) for line in until_ready(lab))
        client = kernel(said["JupyterLab"], folder / "jupyter")
        try:
            yield Learner(psutil.Process(lab.pid), client)
        finally:
            client.stop_channels()
    finally:
        lab.terminate()
        lab.wait()


def until_ready(lab: subprocess.Popen[str]) -> Iterator[str]:
    """Yield the lines that contain an address, until JupyterLab and the cluster are ready."""
    awaited = {"JupyterLab", "The cluster is ready"}
    assert lab.stdout is not None
    while awaited:
        line = lab.stdout.readline()
        assert line, "JupyterLab has exited"
        if ": " in line:
            awaited.discard(line.partition(": ")[0])
            yield line


def kernel(address: str, folder: Path) -> BlockingKernelClient:
    """Start a kernel on the server at `address`, whose connection files are in `folder`."""
    url = urlsplit(address.strip())
    request = urllib.request.Request(
        f"{url.scheme}://{url.netloc}/api/kernels",
        data=json.dumps({"name": "python3"}).encode(),
        headers={"Authorization": f"token {parse_qs(url.query)['token'][0]}"},
    )
    with urllib.request.urlopen(request) as answer:
        id = json.load(answer)["id"]
    client = BlockingKernelClient(connection_file=str(folder / f"kernel-{id}.json"))
    client.load_connection_file()
    client.start_channels()
    client.kernel_info(reply=True, timeout=CELL_TIMEOUT)
    return client


@contextmanager
def watched(learners: Sequence[Learner]) -> Iterator[dict[str, float]]:
    """Measure the memory and the CPU time of some learners during a block."""
    measured, ended = {"MB PSS": 0.0}, threading.Event()

    def look() -> None:
        while not ended.wait(INTERVAL * len(learners)):
            measured["MB PSS"] = max(measured["MB PSS"], sum(one.memory() for one in learners))

    watcher = threading.Thread(target=look)
    before, began = sum(one.processor_time() for one in learners), time.perf_counter()
    watcher.start()
    try:
        yield measured
    finally:
        ended.set()
        watcher.join()
        measured["seconds"] = time.perf_counter() - began
        measured["processor seconds"] = sum(one.processor_time() for one in learners) - before


def measure(lesson: str, folder: Path, number: int, arrive: float, pause: float) -> dict[str, Any]:
    """Let one learner run a lesson, and then a class of `number`, if that is more than one."""
    made = notebook(find_lesson(lesson), solution=True)["cells"]
    cells = ["".join(cell["source"]) for cell in made if cell["cell_type"] == "code"]
    places = [ExitStack() for _ in range(number)]

    def open_place(place: ExitStack) -> Learner:
        number = places.index(place)
        time.sleep(number * arrive)
        return place.enter_context(learner(folder / str(number)))

    with ThreadPoolExecutor(number) as pool:
        try:
            first = open_place(places[0])
            with watched([first]) as alone:
                first.run(cells, [0.0] * len(cells))
            result = rounded(alone) | {"cells": durations([first]), "failed": first.failed}
            if number == 1:
                return result
            say("alone", result)
            usual, began = first.took, time.perf_counter()
            learners = [first, *pool.map(open_place, places[1:])]
            opened = time.perf_counter() - began
            with watched(learners) as resting:
                time.sleep(REST)
            say("at rest", resting)
            rng = random.Random(number)
            pauses = [[rng.uniform(0, 2 * pause) for _ in cells] for _ in learners]
            with watched(learners) as together:
                list(pool.map(Learner.run, learners, repeat(cells), pauses))
            slower = [took / one for each in learners for took, one in zip(each.took, usual, strict=False)]
            shown = rounded(together) | {
                "learners": number,
                "seconds until all were open": round(opened),
                "cores used at rest": round(resting["processor seconds"] / resting["seconds"], 2),
                "MB PSS of one": round(median(each.peak for each in learners)),
                "cells": durations(learners),
                "times as long as alone": {"median": round(median(slower), 1), "most": round(max(slower), 1)},
                "failed": [f"learner {n}, {what}" for n, each in enumerate(learners) for what in each.failed],
            }
            say("class", shown)
            return {"alone": result, "class": shown}
        finally:
            list(pool.map(ExitStack.close, places))


def say(what: str, measured: dict[str, Any]) -> None:
    """Report the progress of a long measurement."""
    print(f"{what}: {json.dumps(measured)}", file=sys.stderr, flush=True)


def durations(learners: Sequence[Learner]) -> dict[str, float]:
    """Return how long cells took, in seconds."""
    took = [seconds for one in learners for seconds in one.took]
    return {"median": round(median(took), 2), "longest": round(max(took), 1)}


def rounded(measured: dict[str, float]) -> dict[str, Any]:
    return {name: round(value, 1) if "seconds" in name else round(value) for name, value in measured.items()}


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("lessons", nargs="*", default=["02", "08"], metavar="LESSON")
    parser.add_argument("--class", dest="number", type=int, default=1, metavar="N")
    parser.add_argument("--arrive", type=float, default=0.0, metavar="SECONDS")
    parser.add_argument("--pause", type=float, default=5.0, metavar="SECONDS")
    asked = parser.parse_args()
    results = {}
    for name in asked.lessons:
        with tempfile.TemporaryDirectory() as parent:
            results[name] = measure(name, Path(parent), asked.number, asked.arrive, asked.pause)
    print(json.dumps(results, indent=2))
