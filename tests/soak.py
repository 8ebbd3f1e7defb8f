"""Ordinary Dask work with workers that are killed, retired and scaled, and actors that must lose nothing.

    python tests/soak.py --minutes 10

An adaptive cluster runs tasks. Actors with states of 1 KB to 10 MB count; after each disturbance each must have
counted exactly the calls that it acknowledged, and there must be a quorum whenever most workers are up. From minute 3
no process may grow by more than 1 MB a minute. Each round prints a line; the exit code is 0 if all of this held.

Growth is measured in private memory, without what Dask and superlearner retain on purpose. Their logs get small
limits, so that they are full before the third minute, and the checkpoints on a node are subtracted. The minimum over
several minutes counts, because a checkpoint in flight briefly takes memory.
"""

import argparse
import os
import random
import signal
import sys
import time
from collections import defaultdict
from contextlib import suppress

import dask
import psutil
from distributed import Client, LocalCluster, Worker

import superlearner as sl

SIZES = {"kilobyte": 2**10, "hundred-kilobytes": 100 * 2**10, "megabyte": 2**20, "ten-megabytes": 10 * 2**20}
#: Seconds after which a process has settled, and bytes a minute that it may grow by from then on.
SETTLED, GROWTH = 180.0, 2**20
#: Seconds over which the minimum is taken.
WINDOW = 120.0
LOGS = {
    "distributed.admin.log-length": 100,
    "distributed.admin.low-level-log-length": 100,
    "distributed.admin.system-monitor.log-length": 100,
    "distributed.scheduler.events-cleanup-delay": "1s",
    "superlearner.events.limit": 100,
}


class Counter:
    """Counts, beside a state of some size."""

    def __init__(self, size: int) -> None:
        self.n, self.ballast = 0, os.urandom(size)

    def increment(self) -> int:
        """Increment the count."""
        self.n += 1
        return self.n


class Memory:
    """How the memory of each process develops."""

    def __init__(self) -> None:
        #: By process id and name: a spare process gets another name with its sandbox.
        self._used: defaultdict[tuple[int, str], list[tuple[float, int]]] = defaultdict(list)

    def measure(self, client: Client) -> None:
        """Note what each process uses now, without the checkpoints that it keeps."""
        kept = dict(one for one in client.run(checkpoints, on_error="return").values() if type(one) is tuple)
        me = psutil.Process()
        for process in [me, *me.children(recursive=True)]:
            with suppress(psutil.NoSuchProcess):
                memory = process.memory_info()
                # Excludes shared files. Pages that forked processes share count in each; otherwise one would grow when
                # another exits.
                used = memory.rss - memory.shared - kept.get(process.pid, 0)
                self._used[process.pid, process.name()].append((time.monotonic(), used))

    def grown(self) -> dict[str, float]:
        """Return by how many bytes a minute each process has grown since it settled."""
        found = {}
        for (pid, name), samples in self._used.items():
            settled = [sample for sample in samples if sample[0] >= samples[0][0] + SETTLED]
            if settled and (apart := settled[-1][0] - settled[0][0] - WINDOW) >= WINDOW:
                before = min(used for at, used in settled if at <= settled[0][0] + WINDOW)
                now = min(used for at, used in settled if at >= settled[-1][0] - WINDOW)
                found[f"{name} ({pid})"] = (now - before) / apart * 60
        return found


def checkpoints(dask_worker: Worker) -> tuple[int, int]:
    """Return a worker's process id, and the bytes of the checkpoints that it keeps."""
    store = dask_worker.plugins["superlearner-node"].checkpoints
    return os.getpid(), sum(version.size for id in store.sandboxes() for version in store.newest(id))


def disturb(client: Client, cluster: sl.Cluster, dice: random.Random) -> str:
    """Disturb one worker; the oldest is spared, so that its growth can be measured."""
    nodes = sorted((node for node in cluster.nodes() if node.status == "up"), key=lambda node: -node.uptime)
    if len(nodes) < 3:
        return "nothing: too few workers"
    node = dice.choice(nodes[1:])
    name = node.name
    if dice.random() < 0.5:
        os.kill(node.pid, signal.SIGKILL)
        return f"killed {name}"
    client.retire_workers(names=[name])
    return f"retired {name}"


def main() -> int:
    """Run it; return the exit code."""
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--minutes", type=float, default=10.0)
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    dice, began, memory, wrong = random.Random(options.seed), time.monotonic(), Memory(), []
    with (
        dask.config.set(LOGS),
        LocalCluster(
            n_workers=3, threads_per_worker=1, dashboard_address="127.0.0.1:0", silence_logs=50
        ) as local,
        Client(local) as client,
        sl.connect(client, state_dir=False) as cluster,
    ):
        local.adapt(minimum=3, maximum=5, interval="1s")
        actors = {name: cluster.actor(Counter, size, name=name, durable=True) for name, size in SIZES.items()}
        counted, rounds = dict.fromkeys(SIZES, 0), 0
        grown: dict[str, float] = {}
        while time.monotonic() - began < 60 * options.minutes:
            rounds += 1
            tasks = client.map(lambda n: sum(range(n)), [10**6 + rounds] * 40, pure=False)
            for name, actor in actors.items():
                for _ in range(3):
                    counted[name] += 1
                    if (said := actor.increment().result(timeout=60)) != counted[name]:
                        wrong.append(f"{name} said {said} after {counted[name]} calls")
                        counted[name] = said
            done = disturb(client, cluster, dice)
            client.gather(tasks)
            status = cluster.status()
            if not status.quorum and 2 * status.reachable_nodes > len(
                client.scheduler_info(n_workers=-1)["workers"]
            ):
                wrong.append(f"no quorum with {status.reachable_nodes} of {status.total_nodes} nodes")
            memory.measure(client)
            grown = memory.grown()
            most = max(grown.values(), default=0.0)
            minutes = (time.monotonic() - began) / 60
            print(
                f"{minutes:5.1f} min  round {rounds}: {done}; {status.reachable_nodes} of {status.total_nodes} nodes, "
                f"{sum(counted.values())} calls, growth {most / 2**20:.2f} MB a minute",
                flush=True,
            )
            time.sleep(5)
        wrong += [
            f"{process} grew by {by / 2**20:.1f} MB a minute" for process, by in grown.items() if by > GROWTH
        ]
    print(*wrong or ["Nothing was lost."], sep="\n")
    return bool(wrong)


if __name__ == "__main__":
    if "MALLOC_MMAP_THRESHOLD_" not in os.environ:
        # Otherwise glibc keeps freed buffers of several megabytes, which looks like a leak.
        os.environ["MALLOC_MMAP_THRESHOLD_"] = str(2**17)
        os.execv(sys.executable, [sys.executable, *sys.argv])
    sys.exit(main())
