"""A step against a bare ``client.submit`` and its result: ``python tests/benchmarks/steps.py [ROUNDS=5]``.

Both keep 100 tasks in flight, and submit the next one when a result arrives. A step counts once its effect is stored in
a state directory. The cases alternate, so that other work on the machine slows down both.
"""

import os
import statistics
import sys
import tempfile
import time
from contextlib import suppress

import psutil
from distributed import as_completed

import superlearner as sl

TASKS = 1000
IN_FLIGHT = 100


def increment(number):
    return number + 1


class Jobs:
    def __init__(self):
        self.total = 0

    def start(self):
        self.left = TASKS
        for _ in range(IN_FLIGHT):
            self._submit()

    def _submit(self):
        self.left -= 1
        sl.submit(increment, 0, then=self.done)

    def done(self, result):
        self.total += result
        if self.left:
            self._submit()


def bare(client):
    futures = as_completed(
        (client.submit(increment, 0, pure=False) for _ in range(IN_FLIGHT)), with_results=True
    )
    total = 0
    for _, result in futures:
        total += result
        if total <= TASKS - IN_FLIGHT:
            futures.add(client.submit(increment, 0, pure=False))
    assert total == TASKS


def steps(cluster, jobs):
    jobs.start().result()
    cluster.wait_for_deliveries()


def cpu_time(folder):
    """Return the CPU seconds of this process and of the cluster's, which inherit a variable from it."""
    seconds = time.process_time()
    for process in psutil.process_iter():
        with suppress(psutil.Error):
            if process.pid != os.getpid() and process.environ().get("BENCHMARK_RUN") == folder:
                seconds += sum(process.cpu_times()[:2])
    return seconds


def cost(folder, work):
    """Return the milliseconds of elapsed time and of CPU time for each task."""
    cpu, began = cpu_time(folder), time.perf_counter()
    work()
    elapsed = time.perf_counter() - began
    return 1000 * elapsed / TASKS, 1000 * (cpu_time(folder) - cpu) / TASKS


def main(rounds: int) -> None:
    with tempfile.TemporaryDirectory() as folder:
        os.environ["BENCHMARK_RUN"] = folder
        with sl.Cluster(nodes=2, state_dir=folder) as cluster, cluster.get_client() as client:
            jobs = cluster.actor(Jobs, name="jobs")
            cases = {"client.submit": lambda: bare(client), "sl.submit": lambda: steps(cluster, jobs)}
            samples = [[cost(folder, work) for work in cases.values()] for _ in range(rounds)]
            assert jobs.total == rounds * TASKS

    medians = [list(map(statistics.median, zip(*case, strict=True))) for case in zip(*samples, strict=True)]
    for name, (elapsed, cpu) in zip(cases, medians, strict=True):
        print(f"{name:<14}{elapsed:6.2f} ms a task,{cpu:6.2f} ms of CPU time")
    elapsed, cpu = (step / task for task, step in zip(*medians, strict=True))
    print(f"step / task: {elapsed:.2f}; in CPU time: {cpu:.2f}")


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 5)
