"""An open dashboard's memory under continuous faults: neither kernel nor page may grow by more than 20 MB.

    python tests/benchmarks/open_dashboard.py --minutes 60

JupyterLab shows the dashboard of three nodes in a headless Chromium. Every six seconds a sandbox or a node is killed or
frozen, or a link is cut. Each round of half a minute prints a line; the exit code is 0 if both kept their size.
"""

import argparse
import os
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

import psutil

import superlearner as sl
from superlearner.cluster.local.launch import start_daemon, stop_daemon
from tests.support.views import lab

#: Bytes by which either may grow.
GROWTH = 20 * 2**20
SANDBOXES = 8
FAULTS = [
    (0, "kill_sandbox", ["any"]),
    (6, "pause_node", ["any", 3.0]),
    (12, "cut", ["any", "scheduler"]),
    (18, "kill_node", ["any"]),
    (24, "flap", ["any", "client"]),
    (30, "kill_sandbox", ["any"]),
]


def kernel() -> psutil.Process:
    """Return the kernel that JupyterLab has started."""
    return next(
        one for one in psutil.Process().children(recursive=True) if "ipykernel_launcher" in one.cmdline()
    )


def used(page: Any, tools: Any) -> dict[str, int]:
    """Return the bytes that the kernel and the page use, and how many nodes the page has."""
    tools.send("HeapProfiler.collectGarbage")
    figures = {one["name"]: int(one["value"]) for one in tools.send("Performance.getMetrics")["metrics"]}
    shown = page.locator(".sl-stage h2").count()
    assert shown == 1, "the dashboard is there"
    return {
        "kernel": kernel().memory_info().rss,
        "page": figures["JSHeapUsedSize"],
        "DOM nodes": figures["Nodes"],
    }


def watch(cluster: sl.Cluster, folder: Path, minutes: float) -> dict[str, int]:
    """Return by how many bytes kernel and page have grown since the first round."""
    lab.write_notebook(folder / "watch.ipynb", "import superlearner as sl\nsl.dashboard(sl.connect())")
    first: dict[str, int] = {}
    now: dict[str, int] = {}
    with lab.jupyterlab(folder) as url, lab.browser_page() as page:
        lab.open_notebook(page, url, "watch.ipynb")
        lab.run_all(page)
        page.locator(".sl-stage").scroll_into_view_if_needed()
        tools = page.context.new_cdp_session(page)
        tools.send("Performance.enable")
        began, rounds = time.monotonic(), 0
        while not first or time.monotonic() - began < 60 * minutes:
            cluster.chaos.run(FAULTS, seed=rounds)
            rounds += 1
            now = used(page, tools)
            first = first or now
            print(
                f"{(time.monotonic() - began) / 60:5.1f} min  kernel {now['kernel'] / 2**20:.1f} MB, "
                f"page {now['page'] / 2**20:.1f} MB, {now['DOM nodes']:,} DOM nodes",
                flush=True,
            )
    return {name: now[name] - first[name] for name in ("kernel", "page")}


def main() -> int:
    """Run it; return the exit code."""
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--minutes", type=float, default=60.0)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="sl-") as directory:
        for name in ("RUNTIME", "STATE"):  # ignore this user's configuration
            os.environ[f"SUPERLEARNER_{name}_DIR"] = str(Path(directory, name.lower()))
        connection = start_daemon(["alpha", "beta", "gamma"], detached=True)
        try:
            with sl.connect() as cluster:
                for n in range(SANDBOXES):
                    cluster.create_sandbox(f"shop-{n}", "superlearner.cli.demo_app:shop")
                folder = Path(directory, "lab")
                folder.mkdir()
                grown = watch(cluster, folder, options.minutes)
        finally:
            stop_daemon(connection)
    print(*(f"The {name} grew by {by / 2**20:.1f} MB." for name, by in grown.items()), sep="\n")
    return int(max(grown.values()) > GROWTH)


if __name__ == "__main__":
    sys.exit(main())
