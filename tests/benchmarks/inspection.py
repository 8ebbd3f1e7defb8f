"""How long looking at a large state delays its calls: ``python tests/benchmarks/inspection.py [KEYS=1000000]``.

A call is sent just after each look, with as many rows open as a summary can have. Calls without a look alternate with
those, so that other work on the machine slows down both. The sandbox's CPU time for a look and a call bounds the delay,
whenever the call arrives. Checkpoints are off, as they would pickle the state meanwhile.
"""

import asyncio
import statistics
import sys
import time

import superlearner as sl
from superlearner.sandbox.host.reports.state_tree import PAGE

ROUNDS = 200
OPEN = ["seats", *(f"seats/…{shown}" for shown in (PAGE, 2 * PAGE, 4 * PAGE))]


class Hall:
    def __init__(self, mapping, keys):
        self.seats = mapping((f"seat {seat}", seat) for seat in range(keys))

    def cpu_time(self):
        return time.process_time()


async def call_during(hall, look) -> tuple[float, float]:
    """Return the call's latency and the sandbox's CPU time, in milliseconds."""
    cpu_before = await hall.cpu_time()
    looking = asyncio.ensure_future(look)
    await asyncio.sleep(0.001)  # so that the look is first
    began = time.perf_counter()
    await hall.cpu_time()
    latency = time.perf_counter() - began
    await looking
    return 1e3 * latency, 1e3 * (await hall.cpu_time() - cpu_before)


def report(name: str, samples: list[tuple[float, float]]) -> None:
    latency, cpu = (
        f"median {statistics.median(times):.1f} ms, longest {max(times):.1f}"
        for times in zip(*samples, strict=True)
    )
    print(f"  {name:<10} call: {latency}; CPU: {cpu}")


async def main(keys: int) -> None:
    async with sl.Cluster(nodes=1, asynchronous=True) as cluster:
        for mapping in (dict, sl.DurableDict):
            hall = await cluster.actor(Hall, mapping, keys, name="hall", checkpoint=sl.Checkpoint(every=None))
            sandbox = cluster.sandbox("hall")
            rows = len((await sandbox.inspect(expand=OPEN, timeout=60)).state)
            print(f"{mapping.__name__} of {keys:,} keys, {rows} rows")
            alone = []
            inspected = []
            for _ in range(ROUNDS):
                alone.append(await call_during(hall, asyncio.sleep(0)))
                inspected.append(await call_during(hall, sandbox.inspect(expand=OPEN)))
            report("no look", alone)
            report("inspect", inspected)
            report("get_state", [await call_during(hall, sandbox.get_state("actor"))])
            await sandbox.stop()


if __name__ == "__main__":
    asyncio.run(main(int(sys.argv[1]) if sys.argv[1:] else 1_000_000))
