"""Runs the benchmarks that the manual quotes and rewrites its tables: ``python tests/benchmarks/page.py [NAME ...]``.

The tables are in ``docs/performance.md``, and the README repeats the headlines. Both are written from ``results.json``.
With names, only those rows are measured again. Run this on an idle machine, with all peers installed.
"""

import datetime as dt
import json
import os
import platform
import re
import statistics
import subprocess
import sys
from collections.abc import Mapping
from contextlib import suppress
from importlib.metadata import PackageNotFoundError, version
from pathlib import Path
from typing import Any, NamedTuple

import psutil
from alone import MeasurementFailed
from isolation import isolated
from run import Measurements

ROOT = Path(__file__).parents[2]
PAGE, README = ROOT / "docs" / "performance.md", ROOT / "README.md"
RESULTS = Path(__file__).with_name("results.json")
#: The percentage of background load from which the README mentions it.
BUSY = 10
#: Two times are a tie if the lower one is at least this fraction of the higher one.
TIE = 0.8
#: The results of `Measurements.figure`, by name.
Figures = Mapping[str, Mapping[str, Any]]


class Table(NamedTuple):
    """One table of the page. Every figure in it is a cost, so that lower is better."""

    heading: str
    #: The title of each column of ratios, by the name of its peer or baseline in `run.FIGURES`.
    peers: Mapping[str, str]
    #: The title of each row, by the name of its figure.
    rows: Mapping[str, str]


DURABLE_PEERS = {"restate": "Restate", "dbos": "DBOS", "dask with sqlite": "Dask with SQLite"}
PLAIN_PEERS = {"dask actor, direct": "Dask", "ray": "Ray"}
DURABLE_ROWS = {
    "durable_increment": "One call at a time",
    "durable_one_key": "Many calls to one key",
    "durable_keys": "Many calls to 1,000 keys",
    "durable_transfers": "Many transfers",
}
#: By the name in their markers.
TABLES = {
    "fsync": Table(
        "With `fsync`", DURABLE_PEERS, {f"{name}_fsync": title for name, title in DURABLE_ROWS.items()}
    ),
    "durable": Table("Without `fsync`", DURABLE_PEERS, DURABLE_ROWS),
    "s3": Table(
        "Time per call",
        {"bare_put_s3": "a bare PUT"},
        {"durable_call_s3": "One call at a time", "durable_calls_in_flight_s3": "500 calls in flight"},
    ),
    "entities": Table(
        "CPU time of a write",
        {
            "superlearner actors": "eight actors",
            "entity_write_1000": "1,000 entities",
            "entity_writes_in_flight_1000": "1,000 entities",
        },
        {
            "entity_write_100000": "100,000 entities, one write at a time",
            "entity_writes_in_flight_100000": "100,000 entities, 100 writes in flight",
        },
    ),
    "plain": Table(
        "Time",
        PLAIN_PEERS,
        {
            "actor_call": "One call",
            "actor_500_in_flight": "500 calls in flight, in total",
            "actor_echo_1_mb": "An echo of 1 MB",
            "actor_echo_32_mb": "An echo of 32 MB",
            "actor_echo_200_mb": "An echo of 200 MB",
            "actor_call_tls": "One call over TLS",
            "actor_echo_32_mb_tls": "An echo of 32 MB over TLS",
        },
    ),
    "processes": Table(
        "Cost",
        {"dask": "Dask", "ray": "Ray"},
        {
            "start_from_nothing": "Starting Python and three nodes",
            "create_100_sandboxes": "Creating 100 sandboxes",
            "memory_per_sandbox": "Memory of one sandbox",
            "entities_memory": "Memory of eight shards with a million entities",
        },
    ),
    "recovery": Table(
        "Fault",
        {},
        {
            "restart_after_host_kill": "A sandbox is killed",
            "failover_30_last": "A node with 30 sandboxes is killed",
            "scheduler_killed_30_last": "The scheduler of 30 sandboxes is killed",
            "migration_pause": "A sandbox with 1 MB of state migrates",
        },
    ),
}
#: For a time of recovery, the figure that must be zero: a recovery without the state does not count.
LOSSES = {"failover_30_last": "failover_30_lost", "scheduler_killed_30_last": "scheduler_killed_30_lost"}
#: The rows that the README repeats: superlearner's defaults, beside peers that also sync before they reply.
HEADLINES = {f"{name}_fsync": title for name, title in DURABLE_ROWS.items()}
NAMES = [name for table in TABLES.values() for name in table.rows]


def shown(value: float, unit: str) -> str:
    """Format a result with two or three significant digits, in a suitable unit."""
    if unit == "us":
        value, unit = value / 1000, "ms"
    if unit == "ms" and value >= 1000:
        value, unit = value / 1000, "s"
    number = f"{value:,.0f}" if value >= 9.95 else f"{value:#.2g}"
    return f"{number} {unit.removesuffix(' PSS')}"


def markdown(heading: list[str], rows: list[list[str]]) -> str:
    """Return a table."""
    lines = [heading, ["---"] * len(heading), *rows]
    return "".join(f"| {' | '.join(cells)} |\n" for cells in lines)


def table_text(table: Table, figures: Figures) -> str:
    """Return a table of the page, without the rows that have no result."""
    columns = list(dict.fromkeys(table.peers.values()))
    rows = []
    for name, title in table.rows.items():
        if (figure := figures.get(name)) is None:
            continue
        ratios = figure.get("against", {}) | {peer: seen["ratio"] for peer, seen in figure["peers"].items()}
        cells = {table.peers[peer]: f"{ratio:.2f}" for peer, ratio in ratios.items()}
        rows.append(
            [title, shown(figure["median"], figure["unit"]), *(cells.get(one, "–") for one in columns)]
        )
    return markdown([table.heading, "superlearner", *(f"Ratio to {one}" for one in columns)], rows)


def headlines(results: Mapping[str, Any]) -> str:
    """Return the README's table of times, in which the lowest of a row is bold, unless it is in a tie."""
    rows = []
    for name, title in HEADLINES.items():
        if (figure := results["figures"].get(name)) is None:
            continue
        times = [figure["median"], *(figure["peers"][peer]["median"] for peer in DURABLE_PEERS)]
        cells = [shown(time, figure["unit"]) for time in times]
        lowest, second, *_ = sorted(times)
        if round(lowest / second, 2) < TIE:
            winner = times.index(lowest)
            cells[winner] = f"**{cells[winner]}**"
        rows.append([title, *cells])
    caveat = f"\nBackground CPU load: {results['load']} %.\n" if results["load"] >= BUSY else ""
    return markdown(["Time per operation", "superlearner", *DURABLE_PEERS.values()], rows) + caveat


def within(text: str, name: str, new: str) -> str:
    """Return a page with the text between two of its markers replaced."""
    begin, end = f"<!-- begin of the {name} -->\n", f"<!-- end of the {name} -->\n"
    before, rest = text.split(begin)
    _, after = rest.split(end)
    return f"{before}{begin}\n{new}\n{end}{after}"


def pages(results: Mapping[str, Any]) -> dict[Path, str]:
    """Return the page and the README with these results."""
    about = (
        f"Measured on {results['date']}: {results['machine']}. Background CPU load: {results['load']} %.\n"
    )
    page = within(PAGE.read_text("utf-8"), "machine", about)
    for name, table in TABLES.items():
        page = within(page, f"{name} figures", table_text(table, results["figures"]))
    return {PAGE: page, README: within(README.read_text("utf-8"), "figures", headlines(results))}


def hardware() -> str:
    """Describe the machine."""
    cpu = re.search(r"^model name\s*: (.+)$", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    memory = psutil.virtual_memory().total / 2**30
    return (
        f"{os.cpu_count()} cores of {cpu.group(1) if cpu else 'an unknown CPU'}, {memory:.0f} GB, "
        f"Linux, Python {platform.python_version()}, Dask {version('dask')}"
    )


def peer_versions() -> list[str]:
    """Describe the peers that are installed, other than Dask."""
    found = []
    for title, package in (("Ray", "ray"), ("DBOS", "dbos"), ("Restate's SDK", "restate-sdk")):
        with suppress(PackageNotFoundError):
            found.append(f"{title} {version(package)}")
    command = isolated(["restate-server", "--version"])
    if server := subprocess.run(command, capture_output=True, text=True, check=False).stdout.split():
        found.append(f"Restate {server[-1]}")
    return found


def measure(measurements: Measurements, name: str) -> dict[str, Any]:
    """Return a figure with all of its peers."""
    figure = measurements.figure(name)
    if troubles := dict.fromkeys(figure["missing"], "it is not installed") | figure["failed"]:
        raise MeasurementFailed("; ".join(f"{peer}: {why}" for peer, why in troubles.items()))
    if name in LOSSES and measurements.figure(LOSSES[name])["maximum"]:
        raise MeasurementFailed("a sandbox has lost its state")
    return {key: value for key, value in figure.items() if key not in ("missing", "failed", "note")}


def main() -> None:
    """Measure the named benchmarks, or all of them, and write both pages."""
    names = sys.argv[1:] or NAMES
    if unknown := set(names) - set(NAMES):
        sys.exit(f"Unknown benchmark: {', '.join(unknown)}. Choose from {', '.join(NAMES)}.")
    figures = json.loads(RESULTS.read_text("utf-8"))["figures"] if sys.argv[1:] else {}
    about = {
        "date": f"{dt.datetime.now(dt.UTC):%Y-%m-%d}",
        "machine": ", ".join([hardware(), *peer_versions()]),
    }
    measurements, busy = Measurements(None), []
    for name in names:
        busy.append(psutil.cpu_percent(interval=0.3))
        try:
            figures[name] = measure(measurements, name)
        except MeasurementFailed as error:
            print(f"{name} failed: {error}", file=sys.stderr, flush=True)
            continue
        print(f"{name}: {shown(figures[name]['median'], figures[name]['unit'])}", flush=True)
        # After each row, so that an interrupted run can be completed by naming the rest.
        results = {**about, "load": round(statistics.mean(busy)), "figures": figures}
        RESULTS.write_text(json.dumps(results, indent=1) + "\n", encoding="utf-8")
        for path, text in pages(results).items():
            path.write_text(text, encoding="utf-8")
    if missing := [name for name in NAMES if name not in figures]:
        sys.exit(f"These rows are missing; run this again with their names: {' '.join(missing)}")


if __name__ == "__main__":
    main()
