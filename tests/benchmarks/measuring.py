"""Measurement helpers shared by our benchmarks and the peers', so that both use the same method."""

import asyncio
import resource
import statistics
import subprocess
import sys
import time
from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import Any

import psutil

#: Concurrent callers, each of which waits for its reply before it calls again.
IN_FLIGHT = 1000


async def latency(call: Callable[[], Awaitable[Any]], calls: int) -> dict[str, float]:
    """Return the median and the 99th percentile, in us, of calls made one after the other.

    The first tenth warms up connections and caches and is left out.
    """
    seen = []
    for _ in range(calls):
        began = time.perf_counter()
        await call()
        seen.append(1e6 * (time.perf_counter() - began))
    return percentiles(seen[calls // 10 :])


def percentiles(seen: Sequence[float]) -> dict[str, float]:
    return {"median": statistics.median(seen), "p99": statistics.quantiles(seen, n=100)[98]}


async def rate(targets: Sequence[Callable[[], Awaitable[int]]], total: int) -> float:
    """Return the calls per second of callers that share the targets evenly.

    A target counts its calls, so the replies that one caller sees must increase if their order was kept.
    """

    async def caller(call: Callable[[], Awaitable[int]]) -> None:
        last = 0
        for _ in range(total // IN_FLIGHT):
            answer = await call()
            assert answer > last, "the order of one caller's calls is kept"
            last = answer

    began = time.perf_counter()
    await asyncio.gather(*(caller(targets[n % len(targets)]) for n in range(IN_FLIGHT)))
    return total / (time.perf_counter() - began)


def processor_time(*arguments: str) -> float:
    """Return the CPU seconds of a Python process with these arguments, including the children that it waits for."""

    def used() -> float:
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        return usage.ru_utime + usage.ru_stime

    before = used()
    subprocess.run([sys.executable, *arguments], stdout=subprocess.DEVNULL, check=True)
    return used() - before


def start_time(program: str) -> float:
    """Return the seconds from the start of a Python program until its first line; it exits when its input closes."""
    began = time.perf_counter()
    with subprocess.Popen(
        [sys.executable, "-c", program], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as started:
        assert started.stdout is not None
        assert started.stdout.readline(), "it exited before it was ready"
        return time.perf_counter() - began


def cpu_seconds() -> float:
    """Return the CPU time that this process and its descendants have used."""
    mine = psutil.Process()
    return sum(sum(process.cpu_times()[:2]) for process in (mine, *mine.children(recursive=True)))


def idle_share() -> float:
    """Return the CPU use of this process and its descendants, in percent of one core, over 20 s after a pause."""
    time.sleep(8)
    began, before = time.perf_counter(), cpu_seconds()
    time.sleep(20)
    return 100 * (cpu_seconds() - before) / (time.perf_counter() - began)


def proportional(processes: Iterable[psutil.Process]) -> float:
    """Return the proportional memory (PSS) of processes in MB: shared pages are divided among them."""
    return sum(process.memory_full_info().pss for process in processes) / 1e6
