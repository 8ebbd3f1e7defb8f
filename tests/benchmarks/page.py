"""Runs the benchmarks that the manual quotes and rewrites its table: ``python tests/benchmarks/page.py [NAME ...]``.

The table is in ``docs/performance.md``, and the README repeats its headlines. With names, only those rows are
measured again. Run this on an idle machine.
"""

from __future__ import annotations

import datetime as dt
import os
import platform
import re
import statistics
import sys
from importlib.metadata import version
from pathlib import Path
from typing import Any

import psutil
from run import Measurements

ROOT = Path(__file__).parents[2]
PAGE, README = ROOT / "docs" / "performance.md", ROOT / "README.md"
#: A smaller factor between two medians does not show which is faster.
NOISE = 1.25
BEGIN, END = "<!-- begin of the figures -->\n", "<!-- end of the figures -->\n"
#: What the page shows.
SHOWN = {
    "start_from_nothing": "Start Python and three nodes",
    "create_100_sandboxes": "Create 100 sandboxes",
    "memory_per_sandbox": "Memory per sandbox",
    "idle_processor": "Idle CPU, 30 sandboxes",
    "call_latency": "Latency of `sandbox.call`",
    "actor_call": "`cluster.actor`, one call",
    "actor_500_in_flight": "`cluster.actor`, 500 calls in flight",
    "actor_echo_1_mb": "`cluster.actor`, echo of 1 MB",
    "actor_echo_32_mb": "`cluster.actor`, echo of 32 MB",
    "actor_echo_200_mb": "`cluster.actor`, echo of 200 MB",
    "actor_40_waits": "`cluster.actor`, 40 concurrent waits of 50 ms",
    "actor_call_tls": "`cluster.actor`, one call over TLS",
    "actor_echo_32_mb_tls": "`cluster.actor`, echo of 32 MB over TLS",
    "actor_echo_200_mb_tls": "`cluster.actor`, echo of 200 MB over TLS",
    "calls_in_flight_one": "Throughput of `sandbox.call`, one sandbox",
    "calls_in_flight_ten": "Throughput of `sandbox.call`, ten sandboxes",
    "durable_call": 'Latency with `durability="reply"`',
    "durable_call_s3": "Latency of a durable call with state in S3; ratio to a bare PUT",
    "durable_call_s3_tcp": "The same over TCP",
    "durable_calls_in_flight_s3": "Time per call with 500 of those in flight; ratio to a bare PUT",
    "conditional_put_s3": "A conditional PUT alone, after a 2 ms pause; ratio to a bare PUT",
    "dask_tasks_beside_actors": "Dask tasks beside 30 idle actors; ratio to Dask alone",
    "restart_after_process_crash": "Restart of a killed process",
    "restart_after_host_kill": "Recovery of a killed sandbox, with its state",
    "failover_30_last": "Failover of 30 sandboxes from a killed node",
    "failover_30_lost": "States lost in that failover",
    "scheduler_killed_30_last": "Recovery of 30 sandboxes after a scheduler kill",
    "migration_pause": "Migration pause, 1 MB of state",
    "explore_runs": "Runs of `explore` per CPU second; ratio to a hand-written search",
}
#: What the README repeats.
HEADLINES = {
    "durable_call": "A durable call",
    "actor_call": "A plain call",
    "actor_echo_32_mb": "A plain call that echoes 32 MB",
    "restart_after_host_kill": "Recovery of a killed sandbox",
}
HEADING = (
    "| Benchmark | Median | Range | Dask | Dask, direct | Ratio | Ratio to Ray | Name |\n"
    + "|---" * 8
    + "|\n"
)


def shown(value: float, unit: str) -> str:
    """Format a result with at least two significant digits, in a suitable unit."""
    for small, large in (("us", "ms"), ("ms", "s")):
        if unit == small and value >= 1000:
            value, unit = value / 1000, large
    number = f"{value:,.0f}" if value >= 9.95 or value == 0 else f"{value:#.2g}"
    return (
        f"{number} {unit.removesuffix(' PSS')}".replace(" 1/s", "/s")
        .replace(" us", " µs")
        .removesuffix(" sandboxes")
    )


def row(name: str, figure: dict[str, Any]) -> str:
    """Return one line of the table."""
    median, lowest, highest = (shown(figure[key], figure["unit"]) for key in ("median", "minimum", "maximum"))
    peers = figure["peers"]
    routes = peers.get("dask") or peers.get("dask actor"), peers.get("dask actor, direct")
    dask, direct = (shown(peer["median"], figure["unit"]) if peer else "–" for peer in routes)
    least_flattering = min if figure["unit"] == "1/s" else max
    ratio = f"{least_flattering(peer['ratio'] for peer in routes if peer):.2f}×" if any(routes) else "–"
    for baseline in figure.get("against", {}).values():
        ratio = f"{baseline:.2f}×"
    ray = f"{peers['ray']['ratio']:.2f}×" if "ray" in peers else "–"
    between = lowest if lowest == highest else f"{lowest} to {highest}"
    return f"| {SHOWN[name]} | {median} | {between} | {dask} | {direct} | {ratio} | {ray} | `{name}` |\n"


def in_words(ratio: float, peer: str) -> str:
    """Return the ratio of our time to a peer's as a phrase."""
    factor = max(ratio, 1 / ratio)
    times = f"{factor:.0f}" if factor >= 10 else f"{factor:.1f}"
    if factor < NOISE:
        return f"about as fast as {peer}"
    return f"{times} times as fast as {peer}" if ratio < 1 else f"takes {times} times as long as {peer}"


def headlines(page: str) -> str:
    """Return the README's table, which says in words what some rows of the page's table say."""
    rows = re.findall(r"^\| .+? \| (.+?) \| .+ \| (\S+) \| (\S+) \| `(\w+)` \|$", page, re.MULTILINE)
    lines = {}
    for median, dask, ray, name in rows:
        if name in HEADLINES:
            ratios = {"Dask": dask, "Ray": ray}
            phrases = [in_words(float(ratio[:-1]), peer) for peer, ratio in ratios.items() if ratio != "–"]
            lines[name] = f"| {HEADLINES[name]} | {median} | {'; '.join(phrases) or '–'} |\n"
    busy = re.search(r"Background CPU load: (\d+) %\.", page)
    caveat = f"\n{busy[0]}\n" if busy and int(busy[1]) >= 10 else ""
    heading = "\n| Benchmark | Median | Comparison |\n|---|---|---|\n"
    return heading + "".join(lines[name] for name in HEADLINES) + caveat + "\n"


def within(text: str, new: str) -> str:
    """Return a page with the text between its markers replaced."""
    before, _, rest = text.partition(BEGIN)
    return f"{before}{BEGIN}{new}{END}{rest.partition(END)[2]}"


def hardware() -> str:
    """Describe the machine."""
    cpu = re.search(r"^model name\s*: (.+)$", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    memory = psutil.virtual_memory().total / 2**30
    return (
        f"{os.cpu_count()} cores of {cpu.group(1) if cpu else 'an unknown CPU'}, {memory:.0f} GB, "
        f"Linux, Python {platform.python_version()}, Dask {version('dask')}"
    )


def machine(busy: float) -> str:
    """Describe the machine, and the other load on its CPUs."""
    return (
        f"Measured on {dt.datetime.now(dt.UTC):%Y-%m-%d} with `test-venv/bin/python tests/benchmarks/page.py`: "
        f"{hardware()}. Background CPU load: {busy:.0f} %.\n"
    )


def main() -> None:
    """Measure the named benchmarks, or all of them, and write both pages."""
    names = sys.argv[1:] or list(SHOWN)
    if unknown := set(names) - set(SHOWN):
        sys.exit(f"Unknown benchmark: {', '.join(unknown)}. Choose from {', '.join(SHOWN)}.")
    rows = {
        name: line
        for line, name in re.findall(r"^(\|.* `(\w+)` \|\n)", PAGE.read_text("utf-8"), re.MULTILINE)
    }
    measurements, busy = Measurements(None), []
    for name in names:
        busy.append(psutil.cpu_percent(interval=1))
        rows[name] = row(name, measurements.figure(name))
        print(rows[name], end="", flush=True)
    table = HEADING + "".join(rows[name] for name in SHOWN if name in rows)
    page = within(PAGE.read_text("utf-8"), f"{machine(statistics.mean(busy))}\n{table}")
    PAGE.write_text(page, encoding="utf-8")
    README.write_text(within(README.read_text("utf-8"), headlines(page)), encoding="utf-8")


if __name__ == "__main__":
    main()
