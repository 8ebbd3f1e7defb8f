"""The start method ``spawn`` against Dask's `LocalCluster`: ``python tests/benchmarks/spawning.py [ROUNDS]``.

Both have three workers and TLS, and take turns. A start is measured from a new interpreter, imports included. It
prints medians, and exits with 1 if a target is missed. Run it on an idle Linux machine.
"""

import asyncio
import os
import sys
from statistics import median

import figures
import peers_dask
import psutil
from measuring import latency, proportional, start_time

import superlearner as sl
from superlearner import setting

#: Seconds in which each node replaces its spare host.
SETTLING = 5


async def call_and_memory() -> tuple[float, float, float]:
    """Return the latency of an actor's call, and the resident and proportional MB of a cluster with five sandboxes."""
    async with sl.Cluster(nodes=3, asynchronous=True) as cluster:
        actors = [await cluster.actor(peers_dask.Counter, durable=False) for _ in range(5)]
        await asyncio.sleep(SETTLING)
        call = await latency(actors[0].increment, 500)
        guardian = psutil.Process(cluster._session.connection_info.pid)
        processes = [guardian, *guardian.children(recursive=True)]
        return call["median"], sum(one.memory_info().rss for one in processes) / 1e6, proportional(processes)


def one_round() -> tuple[float, ...]:
    starts = start_time(figures.READY), start_time(peers_dask.READY)
    dask_call = min(next(peers_dask.actor(direct))["median"] for direct in (True, False))
    return *starts, dask_call, *asyncio.run(call_and_memory())


def main(rounds: int = 5) -> bool:
    """Measure and print; return whether all targets are met."""
    os.environ["DASK_SUPERLEARNER__START_METHOD"] = "spawn"
    with setting.overridden({"start-method": "spawn"}):
        results = [one_round() for _ in range(rounds)]
    start, dask_start, dask_call, call, resident, shared = map(median, zip(*results, strict=True))
    targets = {
        f"start {start:.2f} s, at most twice Dask's {dask_start:.2f} s": start <= 2 * dask_start,
        f"call {call:.0f} us, at most Dask's {dask_call:.0f} us": call <= dask_call,
        f"memory {shared:.0f} MB (PSS; sum of RSS {resident:.0f} MB), under 900 MB": shared < 900,
    }
    for text, is_met in targets.items():
        print("met   " if is_met else "MISSED", text)
    return all(targets.values())


if __name__ == "__main__":
    sys.exit(not main(*map(int, sys.argv[1:])))
