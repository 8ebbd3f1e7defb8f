"""Where the time of a start goes: ``python tests/benchmarks/starts.py``.

Prints the CPU time that each process has used when three nodes are ready, in milliseconds, for a cluster of this
package and for Dask's `LocalCluster`. Each value is the minimum over several starts.
"""

import os
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator

import figures
import peers_dask
import psutil
from hops import used

STARTS = 7


def ours(script: psutil.Process) -> Iterator[tuple[str, psutil.Process]]:
    """Name the processes of a cluster of this package."""
    yield "script", script
    (guardian,) = script.children()
    yield "guardian", guardian
    for child in guardian.children():
        if "superlearner.sandbox.spawn.template" in child.cmdline():
            named, below = "template", "fork servers of sandboxes"
        else:
            named, below = "scheduler", "nodes"
        yield named, child
        for process in child.children(recursive=True):
            yield below, process


def theirs(script: psutil.Process) -> Iterator[tuple[str, psutil.Process]]:
    """Name the processes of Dask's cluster."""
    yield "script", script
    for process in script.children(recursive=True):
        yield "nodes", process


def main() -> None:
    """Measure and print both."""
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # Dask was installed with its bytecode
    for title, program, names in (("superlearner", figures.READY, ours), ("Dask", peers_dask.READY, theirs)):
        lowest: dict[str, float] = {}
        for _ in range(STARTS):
            found: Counter[str] = Counter()
            with subprocess.Popen(
                [sys.executable, "-c", program], stdin=subprocess.PIPE, stdout=subprocess.PIPE
            ) as started:
                assert started.stdout is not None
                assert started.stdout.readline(), "it exited before it was ready"
                for name, process in names(psutil.Process(started.pid)):
                    found[name] += round(used(process.pid) / 1e3)
            lowest = {name: min(spent, lowest.get(name, spent)) for name, spent in found.items()}
        print(f"{title}: {lowest}, sum {sum(lowest.values())}", flush=True)


if __name__ == "__main__":
    main()
