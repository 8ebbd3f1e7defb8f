"""Where the time goes after the kill of a scheduler: ``python tests/benchmarks/scheduler_killed.py``.

Prints when each step was reached, in milliseconds after the kill, and the CPU time that the processes used
until all 30 sandboxes replied, in milliseconds. Each value is the minimum over several kills.
"""

import asyncio
import time
from collections import Counter

import psutil
from figures import REST, app, fresh
from hops import used
from starts import ours

import superlearner as sl

KILLS, SANDBOXES = 7, 30
#: The step that the last event of a kind ends.
STEPS = {
    "cluster_started": "the new scheduler runs",
    "node_joined": "all nodes have joined",
    "sandbox_restarted": "all sandboxes run",
}


def spent() -> dict[tuple[str, int], float]:
    """Return the CPU time of each process of the cluster, by its name and pid."""
    return {(name, process.pid): used(process.pid) / 1e3 for name, process in ours(psutil.Process())}


async def measure() -> tuple[Counter[str], Counter[str]]:
    """Return when each step was reached, and the CPU time of each kind of process."""
    async with sl.Cluster(nodes=3, asynchronous=True) as cluster:
        boxes = [await cluster.create_sandbox(fresh(), app()) for _ in range(SANDBOXES)]
        await asyncio.gather(*(box.checkpoint() for box in boxes))
        await asyncio.sleep(REST)
        before, killed = spent(), time.time()
        await cluster.chaos.kill_scheduler()
        await asyncio.gather(*(box.call("counter", "value", 60, idempotent=True) for box in boxes))
        reached = Counter({"all sandboxes have answered": round(1e3 * (time.time() - killed))})
        processes: Counter[str] = Counter()
        for (name, pid), time_used in spent().items():
            processes[name] += round(time_used - before.get((name, pid), 0.0))
        for event in await cluster.events():
            if event.kind in STEPS and event.at > killed:
                reached[STEPS[event.kind]] = round(1e3 * (event.at - killed))
        return reached, processes


def main() -> None:
    """Measure and print both."""
    runs = [asyncio.run(measure()) for _ in range(KILLS)]
    steps, processes = (
        {name: min(counter[name] for counter in counters) for name in counters[0]}
        for counters in zip(*runs, strict=True)
    )
    print(f"steps: {steps}\nprocesses: {processes}, sum {sum(processes.values())}")


if __name__ == "__main__":
    main()
