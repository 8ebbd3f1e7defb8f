"""Measure how grading grows with the class: ``python tests/benchmarks/class_grading.py [SIZE ...]``.

Each class is a zip archive as Canvas names it, with notebooks of lesson 1; every third one makes a mistake. The CPU
time is that of the command and all its children. The memory is sampled five times a second: the resident memory of the
command alone, and its sum with that of the children.
"""

import csv
import json
import os
import resource
import subprocess
import sys
import tempfile
import zipfile
from contextlib import suppress
from pathlib import Path

import psutil

from superlearner.teaching.authoring.selftest import cases
from superlearner.teaching.definition.lesson import find_lesson

SIZES = (30, 300)
JOBS = 2


def write_class(path: Path, size: int) -> None:
    lesson = find_lesson("01")
    mistake = next(case.source for case in cases(lesson) if case.mistake)
    cells = [cell for cell in lesson.cells() if "proof" not in cell.tags]
    with zipfile.ZipFile(path, "w", zipfile.ZIP_DEFLATED) as archive:
        for number in range(size):
            notebook = [
                {
                    "cell_type": cell.kind,
                    "source": mistake
                    if cell.exercise and number % 3 == 2
                    else lesson.cut(cell, solution=True),
                }
                for cell in cells
            ]
            archive.writestr(
                f"student{number}_{1000 + number}_9000_work.ipynb", json.dumps({"cells": notebook})
            )


def cpu_of_children() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def measure(size: int, folder: Path) -> tuple[float, float, float]:
    """Return the CPU seconds, and the peak MiB of the command and of all its processes."""
    write_class(folder / "class.zip", size)
    words = f"lessons grade 01 class.zip --gradebook marks.csv --html pages --jobs {JOBS}".split()
    environment = os.environ | {"SUPERLEARNER_STATE_DIR": str(folder / "state")}
    before = cpu_of_children()
    own = together = 0
    with subprocess.Popen(
        [sys.executable, "-m", "superlearner", *words],
        cwd=folder,
        env=environment,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    ) as command:
        process = psutil.Process(command.pid)
        while command.poll() is None:
            with suppress(psutil.Error):
                sizes = [one.memory_info().rss for one in (process, *process.children(recursive=True))]
                own, together = max(own, sizes[0]), max(together, sum(sizes))
            with suppress(subprocess.TimeoutExpired):
                command.wait(0.2)
    with (folder / "marks.csv").open(encoding="utf-8-sig") as file:
        marks = [row["total (of 1)"] for row in csv.DictReader(file)]
    assert (marks.count("1"), marks.count("0")) == (size - size // 3, size // 3)
    return cpu_of_children() - before, own / 2**20, together / 2**20


def main() -> None:
    for size in [int(word) for word in sys.argv[1:]] or SIZES:
        with tempfile.TemporaryDirectory() as folder:
            cpu, own, together = measure(size, Path(folder))
        print(
            f"{size:5} submissions {cpu:7.1f} s of CPU {own:5.0f} MiB, with its checks {together:5.0f} MiB",
            flush=True,
        )


if __name__ == "__main__":
    main()
