"""How cost grows on one machine with the number of sandboxes, and with the number of nodes.

    python tests/benchmarks/growth.py [--sandboxes N ...] [--nodes N ...] [--plot FILE.svg]

Measures the given numbers of sandboxes on three nodes, a tenth of them busy, and the given numbers of nodes with 30
sandboxes. Each size is measured in its own process and stored in ``growth.json`` immediately, so the sizes can be
measured in separate runs, whenever the machine is idle. All stored results are then printed; ``--plot`` draws them.

A measurement stops early if it would leave too little memory free.
"""

import argparse
import asyncio
import datetime as dt
import json
import statistics
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any

import alone
import psutil
from curves import Panel, drawn
from figures import app, fresh
from measuring import latency, proportional
from page import hardware

import superlearner as sl

STORED = Path(__file__).with_suffix(".json")
TITLE = "Cost by cluster size, on logarithmic scales; dashed lines show linear growth"
#: The value of each number while the other one grows.
NODES, SANDBOXES = 3, 30
#: The share of the machine's memory that is left free.
FREE = 1 / 3
#: How many sandboxes are created concurrently.
TOGETHER = 20
#: Seconds for a cluster to finish the work that it defers while sandboxes start, and seconds of measurement after that.
REST, WATCHED = 8.0, 10.0
#: One in this many sandboxes is busy: it is called every second, which changes its state.
BUSY = 10


#: For each growing number: the metrics measured at each size, with their labels and units.
STEPS = {
    "sandboxes": {
        "start": ("create all", "s"),
        "event": ("scheduler time per event", "us"),
        "stop": ("destroy all", "s"),
        "memory": ("memory", "MB"),
        "idle": ("CPU, idle", "% of a core"),
        "busy": ("CPU, 10 % active", "% of a core"),
        "call": ("p50 latency, 10 % active", "us"),
        "call p99": ("p99 latency", "us"),
        "list": ("list sandboxes", "ms"),
    },
    "nodes": {
        "ready": ("cluster start", "s"),
        "cluster": ("cluster memory", "MB"),
        "start": (f"create {SANDBOXES} sandboxes", "s"),
        "idle": ("CPU, idle", "% of a core"),
        "call": ("p50 latency", "us"),
        "nodes": ("list nodes", "ms"),
    },
}


# -- Measuring -----------------------------------------------------------------------------------------------------


def cost(nodes: int, sandboxes: int) -> Iterator[dict[str, float]]:
    """Yield what a cluster of this size costs."""
    yield asyncio.run(_cost([f"node-{n}" for n in range(1, nodes + 1)], sandboxes))


async def _cost(nodes: list[str], sandboxes: int) -> dict[str, float]:
    found = {"others": psutil.cpu_percent(interval=3)}
    async with took(found, "ready"):
        cluster = await sl.Cluster(nodes=nodes, asynchronous=True)
    try:
        guardian = psutil.Process(cluster._session.connection_info.pid)
        scheduler = next(one for one in guardian.children() if one.cmdline() == guardian.cmdline())
        events = 0

        def count(_: sl.Event) -> None:
            nonlocal events
            events += 1

        cluster.subscribe(count)
        found["cluster"] = proportional(tree(guardian))
        before = processor_time([scheduler])
        async with took(found, "start"):
            boxes = await each(sandboxes, lambda _: started(cluster))
        found["event"] = 1e6 * (processor_time([scheduler]) - before) / events
        found["memory"] = proportional(tree(guardian)) - found["cluster"]
        await asyncio.sleep(REST)
        found["idle"] = await share(tree(guardian))
        async with called(boxes[::BUSY]):
            found["busy"] = await share(tree(guardian))
            seen = await latency(lambda: boxes[1].call("counter", "increment"), 1000)
        found |= {"call": seen["median"], "call p99": seen["p99"]}
        found["list"] = await listed(cluster.sandboxes, sandboxes)
        found["nodes"] = await listed(cluster.nodes, len(nodes))
        async with took(found, "stop"):
            await each(sandboxes, lambda n: cluster.destroy_sandbox(boxes[n].id))
    finally:
        await cluster.close()
    return found


@asynccontextmanager
async def took(found: dict[str, float], name: str) -> AsyncIterator[None]:
    """Note how many seconds the block takes."""
    began = time.perf_counter()
    yield
    found[name] = time.perf_counter() - began


async def started(cluster: sl.Cluster) -> Any:
    """Start one more sandbox, as long as there is room for it."""
    memory = psutil.virtual_memory()
    if memory.available < FREE * memory.total:
        raise alone.MeasurementFailed(f"only {memory.available / 2**30:.1f} GB of memory are free")
    box = await cluster.create_sandbox(fresh(), app())
    await box.call("counter", "value", 60)
    return box


async def each(number: int, work: Callable[[int], Awaitable[Any]]) -> list[Any]:
    """Run an action that many times, with limited concurrency."""
    free = asyncio.Semaphore(TOGETHER)

    async def one(n: int) -> Any:
        async with free:
            return await work(n)

    return await asyncio.gather(*map(one, range(number)))


@asynccontextmanager
async def called(boxes: Sequence[Any]) -> AsyncIterator[None]:
    """Call each of these every second, one after the other."""

    async def caller(n: int, box: Any) -> None:
        await asyncio.sleep(n / len(boxes))
        while True:
            await asyncio.gather(box.call("counter", "increment"), asyncio.sleep(1))

    callers = [asyncio.create_task(caller(n, box)) for n, box in enumerate(boxes)]
    await asyncio.sleep(2)  # each has been called, and has stored a checkpoint
    try:
        yield
        assert not any(one.done() for one in callers), "every call got a reply"
    finally:
        for one in callers:
            one.cancel()
        await asyncio.gather(*callers, return_exceptions=True)


async def listed(look: Callable[[], Awaitable[Sequence[Any]]], number: int) -> float:
    """Return the median time of a list in ms."""
    seen = []
    for _ in range(20):
        began = time.perf_counter()
        assert len(await look()) == number
        seen.append(1e3 * (time.perf_counter() - began))
    return statistics.median(seen)


def tree(root: psutil.Process) -> list[psutil.Process]:
    return [root, *root.children(recursive=True)]


def processor_time(processes: Sequence[psutil.Process]) -> float:
    seconds = 0.0
    for process in processes:
        with suppress(psutil.NoSuchProcess):  # a spare host
            seconds += sum(process.cpu_times()[:2])
    return seconds


async def share(processes: Sequence[psutil.Process]) -> float:
    """Return the CPU use of some processes, in percent of one core."""
    began, before = time.perf_counter(), processor_time(processes)
    await asyncio.sleep(WATCHED)
    return 100 * (processor_time(processes) - before) / (time.perf_counter() - began)


# -- Output --------------------------------------------------------------------------------------------------------

Found = Mapping[str, float]


def times(sizes: Mapping[int, Found], name: str) -> str:
    """Return how many times as much the largest size costs as a tenth of it."""
    last = max(sizes)
    first = sizes.get(last // 10)
    return "–" if first is None else f"{sizes[last][name] / first[name]:.2g} times"


def table(what: str, sizes: Mapping[int, Found]) -> str:
    """Return all results for one growing number."""
    last = max(sizes)
    rows = [[what, *(f"{n:,}" for n in sizes), f"{last:,} to {last // 10:,}"], ["---"] * (len(sizes) + 2)]
    for name, (words, unit) in STEPS[what].items():
        rows.append(
            [words, *(f"{figure(found[name])} {unit}" for found in sizes.values()), times(sizes, name)]
        )
    return "".join(f"| {' | '.join(row)} |\n" for row in rows)


def figure(value: float) -> str:
    """Format a number with two significant digits, or as a whole number from 10 on."""
    return f"{value:,.0f}" if value >= 10 else f"{value:.2g}"


def panels(what: str, sizes: Mapping[int, Found]) -> list[Panel]:
    """Return a curve for each step."""
    return [
        Panel(f"{words}, {unit}", {n: found[name] for n, found in sizes.items()})
        for name, (words, unit) in STEPS[what].items()
    ]


def page(measured: Mapping[str, Any]) -> str:
    """Return the results as tables."""
    tables = [table(what, sizes) for what, sizes in measured["sizes"].items() if sizes]
    others = [one["others"] for sizes in measured["sizes"].values() for one in sizes.values()]
    return "\n".join(tables) + (
        f"\nMeasured once each, the last on {measured['date']}, with `python tests/benchmarks/growth.py`: "
        f"{measured['machine']}. Other work used up to {max(others, default=0):.0f} % of the processors.\n"
    )


def plot(measured: Mapping[str, Any]) -> str:
    """Return all curves as a picture."""
    headings = {
        "sandboxes": f"By the number of sandboxes, on {NODES} nodes",
        "nodes": f"By the number of nodes, with {SANDBOXES} sandboxes",
    }
    curves = {
        headings[what]: panels(what, sizes) for what, sizes in measured["sizes"].items() if len(sizes) > 1
    }
    return drawn(TITLE, curves)


# -- Stored results ------------------------------------------------------------------------------------------------


def load() -> dict[str, Any]:
    """Return what was measured on this machine, by number and size."""
    found: dict[str, Any] = json.loads(STORED.read_text("utf-8")) if STORED.exists() else {}
    if found.get("machine") != hardware():
        return {"machine": hardware(), "date": "", "sizes": {what: {} for what in STEPS}}
    found["sizes"] = {
        what: {int(n): one for n, one in sizes.items()} for what, sizes in found["sizes"].items()
    }
    return found


def store(what: str, size: int, found: Found) -> None:
    """Add what was measured at one size, or replace it."""
    measured = load()
    measured["date"] = f"{dt.datetime.now(dt.UTC):%Y-%m-%d}"
    measured["sizes"][what] = dict(sorted((measured["sizes"][what] | {size: found}).items()))
    STORED.write_text(json.dumps(measured, indent=2) + "\n")


def main() -> None:
    """Measure the requested sizes, and print all results."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    for what in STEPS:
        parser.add_argument(f"--{what}", type=int, nargs="+", default=[], metavar="N")
    parser.add_argument("--plot", type=Path, metavar="FILE.svg")
    asked = parser.parse_args()
    for what, arguments in (("sandboxes", lambda n: (NODES, n)), ("nodes", lambda n: (n, SANDBOXES))):
        for n in getattr(asked, what):
            (found,) = alone.measure("growth", "cost", arguments(n), 1)
            store(what, n, found)
    measured = load()
    print(page(measured))
    if asked.plot:
        asked.plot.write_text(plot(measured), encoding="utf-8")


if __name__ == "__main__":
    main()
