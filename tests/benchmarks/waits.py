"""Times what users wait for, and rewrites its table in the README: ``python tests/benchmarks/waits.py [PART ...]``.

Each row has a floor or a peer that is measured in the same process. With ``--against``, the measurements alternate with
those of another checkout. Run this on an idle machine, with the ``lab``, ``site`` and ``test`` extras, and with
``SUPERLEARNER_TEST_OTHER_PYTHON`` set to an environment's interpreter of another version. Only a run of all parts with
``--against`` writes the table.
"""

import argparse
import datetime as dt
import statistics
import subprocess
import sys
import time
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

from alone import MeasurementFailed, measure
from page import markdown, shown, within

README = Path(__file__).with_name("README.md")
#: The seconds of each workload, at one size or two.
Times = Mapping[str, list[float]]


class Row(NamedTuple):
    """A workload and its floor or peer, by the names that their `Part` yields."""

    title: str
    name: str
    floor_title: str
    floor: str


class Part(NamedTuple):
    """A function of a module, with its argument for a real run and for a trial."""

    size: int
    tiny_size: int
    rounds: int
    rows: list[Row]
    module: str = "wait_workloads"


IMPORT = "`import distributed`"
SQLITE = "Dask with SQLite"
OPERATING = "operating_workloads"
START = "Starting an actor"
PARTS = {
    "durable_calls": Part(20, 1, 2, [
        Row("A durable call", "call fsync", SQLITE, "sqlite fsync"),
        Row("A durable call, without `fsync`", "call", SQLITE, "sqlite"),
    ]),
    "many_calls": Part(20_000, 10, 5, [
        Row("100 calls in flight, without `fsync`", "counter", "`durable=False`", "plain"),
        Row("The same, to a `DurableDict` of 20,000 keys", "dict", "A small state", "counter"),
    ]),
    "reads": Part(220, 2, 1, [
        Row("A call that changes nothing; 10 / 100 kB of state", "read", "A write", "write"),
        Row("The same call", "read", "A `read_only` call", "marked read"),
    ]),
    "collections": Part(400, 8, 7, [
        Row("Creating 400 / 4,000 entities", "create", "Writes to eight actors", "actor writes"),
        Row("Reading each of them", "report", "Reads of eight actors", "actor reads"),
    ]),
    "payments": Part(100, 2, 1, [
        Row("100 entities of one shard await 0.3 s each", "payments", "One entity", "one payment"),
    ]),
    "rest": Part(1000, 10, 1, [Row("A call over REST; 1 / 10 kB", "rest", "The proxy's call", "proxy")]),
    "commands": Part(2, 1, 1, [
        Row("`status`; 2 / 20 actors", "status", "`dask --help`", "dask"),
        Row("`op call_actor`", "op", "A script's call", "script"),
        Row("`history`; 10,000 / 100,000 events", "history", "Parsing them", "parsing"),
        Row("`history --sandbox`, with 1 % of those", "history --sandbox", "Parsing them all", "parsing"),
    ]),
    "simulator": Part(30, 10, 3, [
        Row("`skip` over 30 / 300 daily timers", "skip", "`sleep`, if a day took a second", "short days"),
        Row("`sleep` for 1 / 10 idle minutes", "idle", "An asyncio timer per second", "asyncio"),
        Row("`explore`; 3 / 30 runs", "explore", "Runs without faults", "plain runs"),
    ]),
    "steps": Part(200, 2, 3, [
        Row("A step, until its effect is stored", "one of the steps", "A Dask task", "one of the tasks"),
        Row("200 / 2,000 steps", "steps", "Dask tasks", "tasks"),
    ], OPERATING),
    "backups": Part(5, 1, 1, [
        Row("`cluster.backup`; 5 / 50 actors of 1 MB", "backup", "Copying and syncing the files", "copy"),
        Row("The command `backup`", "command", IMPORT, "import"),
    ], OPERATING),
    "conversions": Part(4000, 20, 1, [
        Row("Opening 4,000 / 40,000 entities under a new Python", "conversion", "The same Python", "reopening"),
    ], OPERATING),
    "drills": Part(3, 1, 3, [
        Row("Opening a drill, beside 3 / 30 actors", "drill", START, "start"),
        Row("Its reply to a click", "click", "A call", "call"),
    ], OPERATING),
    "pager": Part(3, 1, 1, [
        Row("A night of the pager, until its page; 3 / 30 actors", "page", START, "start"),
        Row("The rest of it, played by a script", "night", START, "start"),
    ], OPERATING),
    "lab": Part(20, 1, 1, [Row("Starting `lab`; 20 / 200 extra notebooks", "lab", "A bare JupyterLab", "bare lab")]),
    "checks": Part(5, 0, 1, [
        Row("The check of lesson 12", "check 12 shop", IMPORT, "import"),
        Row("The check `restart` of lesson 15", "check 15 restart", IMPORT, "import"),
        Row("The check `restart` of lesson 21", "check 21 restart", IMPORT, "import"),
        Row("The check `store` of lesson 22", "check 22 store", IMPORT, "import"),
        Row("The check `snapshots` of lesson 22", "check 22 snapshots", IMPORT, "import"),
    ]),
    "marking": Part(1, 1, 1, [Row("Marking 1 / 10 notebooks of lesson 1", "marking", IMPORT, "import")]),
    "site": Part(1, 1, 1, [Row("The site's pages for 1 / 10 lessons", "site", "Sphinx on their sources", "sphinx")]),
}  # fmt: skip


def medians(rounds: list[Times]) -> Times:
    """Return the median of each workload at each size."""
    return {
        name: [statistics.median(seen) for seen in zip(*(one[name] for one in rounds), strict=True)]
        for name in (rounds[0] if rounds else ())
    }


def ratios(ours: list[float], theirs: list[float] | None) -> str:
    """Format the ratio at each size."""
    if theirs is None:
        return "–"
    found = [one / other for one, other in zip(ours, theirs, strict=True)]
    return " / ".join(f"{ratio:.2f}" if ratio < 9.995 else f"{ratio:.0f}" for ratio in found)


def cells(row: Row, ours: Times, other: Times) -> list[str]:
    """Return a row of the table."""
    times = ours[row.name]
    text = " / ".join(shown(1000 * seconds, "ms") for seconds in times)
    return [
        row.title,
        text,
        row.floor_title,
        ratios(times, ours[row.floor]),
        ratios(times, other.get(row.name)),
    ]


def run_part(name: str, pythons: list[str], *, is_tiny: bool) -> list[list[str]]:
    """Return the rows of one part. If it fails in the other checkout, only those ratios are missing."""
    part = PARTS[name]
    size = part.tiny_size if is_tiny else part.size
    rounds: list[list[Times]] = [[], []]
    for _ in range(1 if is_tiny else part.rounds):
        for index, python in enumerate(pythons):
            try:
                rounds[index] += measure(part.module, name, [size], 1, python=python)
            except MeasurementFailed as error:
                print(f"{name} failed with {python}: {error}", file=sys.stderr, flush=True)
    ours, other = map(medians, rounds)
    return [cells(row, ours, other) for row in part.rows if row.name in ours]


def version_of(python: str) -> str:
    """Return the version of superlearner that an interpreter imports."""
    command = [python, "-P", "-c", "import superlearner; print(superlearner.__version__)"]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()


def write(heading: list[str], rows: list[list[str]]) -> None:
    """Replace the table of waits in the README of this folder."""
    text = f"Measured on {dt.datetime.now(dt.UTC):%Y-%m-%d}.\n\n{markdown(heading, rows)}"
    README.write_text(within(README.read_text("utf-8"), "waits", text), encoding="utf-8")


def main() -> None:
    """Measure the named parts, or all of them."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", metavar="PART", help=", ".join(PARTS))
    parser.add_argument(
        "--against", metavar="PYTHON", help="the interpreter of another checkout's environment"
    )
    parser.add_argument("--tiny", action="store_true", help="only try the benchmark, on tiny inputs")
    options = parser.parse_args()
    if unknown := set(options.parts) - set(PARTS):
        parser.error(f"unknown part: {', '.join(unknown)}")

    pythons = [sys.executable, *filter(None, [options.against])]
    other = version_of(options.against) if options.against else "another checkout"
    heading = ["What", "Time", "Floor or peer", "Ratio to that", f"Ratio to {other}"]
    print(" | ".join(heading), flush=True)
    rows, failed = [], []
    for name in options.parts or PARTS:
        began = time.monotonic()
        found = run_part(name, pythons, is_tiny=options.tiny)
        print(
            *map(" | ".join, found), f"({name} took {time.monotonic() - began:.0f} s)", sep="\n", flush=True
        )
        rows += found
        failed += [] if found or options.tiny else [name]

    if options.against and not (options.parts or options.tiny):
        write(heading, rows)
    if failed:
        sys.exit(f"These parts have failed: {' '.join(failed)}")


if __name__ == "__main__":
    main()
