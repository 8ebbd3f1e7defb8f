"""What large states cost, as ratios: ``python tests/benchmarks/large_states.py [stored] [neighbour] [move] [soak]``.

Both sides of a ratio are measured in turn, so that other work on the machine slows down both.
"""

import contextlib
import multiprocessing
import os
import pickle
import socket
import statistics
import sys
import time
from collections.abc import Iterator
from multiprocessing.connection import Connection
from typing import Any

import numpy as np
import psutil
from distributed import Security

import superlearner as sl
from superlearner.otp import GenServer, Reply, child

MB = 10**6
TROUBLE = ("node_suspected", "node_lost", "node_fenced", "sandbox_lost", "checkpoint_failed")


class Array(GenServer):
    """Has an array of some megabytes, and changes one number in it with each call."""

    def init(self, megabytes: float) -> Any:
        # This must be fast: it runs at each start, before the state is restored.
        return np.ones(int(megabytes * MB / 8))

    def handle_call(self, request: Any, sender: Any, state: Any) -> Any:
        state[0] += 1
        return Reply(None, state)


def receive(security: Security, pipe: Connection) -> None:
    """Accept one TLS connection, and confirm each piece that arrives."""
    listener = socket.create_server(("127.0.0.1", 0))
    pipe.send(listener.getsockname()[1])
    context = security.get_listen_args("worker")["ssl_context"]
    with context.wrap_socket(listener.accept()[0], server_side=True) as stream:
        while size := int.from_bytes(stream.recv(8), "big"):
            buffer, got = memoryview(bytearray(size)), 0
            while got < size:
                got += stream.recv_into(buffer[got:])
            stream.sendall(b"k")


@contextlib.contextmanager
def tls() -> Iterator[socket.socket]:
    """Yield a TLS connection to another process."""
    security = Security.temporary()
    ours, theirs = multiprocessing.Pipe()
    process = multiprocessing.get_context("fork").Process(target=receive, args=(security, theirs))
    process.start()
    context = security.get_connection_args("worker")["ssl_context"]
    with context.wrap_socket(socket.create_connection(("127.0.0.1", ours.recv()))) as stream:
        yield stream
        stream.sendall(bytes(8))
    process.join()


def stored(runs: int = 15) -> None:
    """Compare a checkpoint of 64 MB with pickling it once and sending it once over TLS."""
    array, ratios, times = Array().init(64), [], []
    with tls() as stream, sl.Cluster(nodes=3) as cluster:
        sandbox = cluster.create_sandbox(
            "array", child(Array, 64, name="array"), checkpoint=sl.Checkpoint(every=None)
        )
        for _ in range(runs):
            began = time.perf_counter()
            data = pickle.dumps(array, 5)
            stream.sendall(len(data).to_bytes(8, "big"))
            stream.sendall(data)
            stream.recv(1)
            sent = time.perf_counter()
            assert len(sandbox.checkpoint()["nodes"]) == 3
            times.append((sent - began, time.perf_counter() - sent))
            ratios.append(times[-1][1] / times[-1][0])
    once, whole = (statistics.median(part) for part in zip(*times, strict=True))
    print(f"stored: {statistics.median(ratios):.1f} times ({1000 * whole:.0f} ms to {1000 * once:.0f} ms)")


def burn(share: Any) -> None:
    """Use this share of a core until killed."""
    while True:
        until = time.process_time() + share / 50
        while time.process_time() < until:
            pass
        time.sleep(max(0.0, (1 - share) / 50))


def neighbour(rounds: int = 4, seconds: float = 15.0) -> None:
    """Compare the 99th percentile of calls beside a sandbox of 64 MB with the same percentile under equal load."""
    with sl.Cluster(nodes=1) as cluster:
        large = cluster.create_sandbox("large", child(Array, 64, name="array"))
        small = cluster.create_sandbox(
            "small", child(Array, 0.001, name="array"), checkpoint=sl.Checkpoint(every=None)
        )
        whole = psutil.Process(cluster.nodes()[0].pid).parent().parent()

        def used() -> float:
            processes = [whole, *whole.children(recursive=True)]
            return sum(sum(process.cpu_times()) for process in processes)

        def calls(*, changing: bool) -> tuple[float, float]:
            seen, began, before, changed = [], time.perf_counter(), used(), 0.0
            while (now := time.perf_counter()) < began + seconds:
                if changing and now > changed + 1:
                    large.cast("array", None)
                    changed = now
                small.call("array", None)
                seen.append(time.perf_counter() - now)
                time.sleep(0.001)
            return statistics.quantiles(seen, n=100)[98], (used() - before) / seconds

        ratios = []
        for _ in range(rounds):
            slow, busy = calls(changing=True)
            _, idle = calls(changing=False)
            burner = multiprocessing.Process(target=burn, args=(min(1.0, max(0.0, busy - idle)),))
            burner.start()
            equal, _ = calls(changing=False)
            burner.kill()
            burner.join()
            ratios.append(slow / equal)
            load = f"{100 * (busy - idle):.0f} % of a core"
            print(f"  p99 {1000 * slow:.1f} ms; with {load} in use elsewhere {1000 * equal:.1f} ms")
    print(f"neighbour: {statistics.median(ratios):.1f} times")


def move(runs: int = 7) -> None:
    """Compare the callers' pause during migrations of 64 MB and of 1 MB."""
    pauses: dict[int, list[float]] = {1: [], 64: []}
    with sl.Cluster(nodes=3) as cluster:
        sandboxes = {
            size: cluster.create_sandbox(f"of-{size}", child(Array, size, name="array")) for size in pauses
        }
        for _ in range(runs):
            for size, sandbox in sandboxes.items():
                sandbox.call("array", None)
                pauses[size].append(sandbox.migrate().pause)
    small, large = (statistics.median(pauses[size]) for size in (1, 64))
    print(f"move: {large / small:.1f} times ({1000 * large:.0f} ms to {1000 * small:.0f} ms)")


def soak(minutes: float = 10) -> None:
    """Call a sandbox of 1 GB every second, and list what its checkpoints do to the nodes."""
    with sl.Cluster(nodes=3) as cluster:
        sandbox = cluster.create_sandbox("array", child(Array, 1000, name="array"))
        until, slowest, failed = time.monotonic() + 60 * minutes, 0.0, 0
        while (began := time.monotonic()) < until:
            try:
                sandbox.call("array", None, timeout=30)
            except sl.SuperlearnerError as error:
                failed += 1
                print(f"  {error}")
            slowest = max(slowest, time.monotonic() - began)
            time.sleep(max(0.0, began + 1 - time.monotonic()))
        kinds = [event.kind for event in cluster.events()]
        counts = {kind: kinds.count(kind) for kind in ("checkpoint_stored", *TROUBLE)}
    print(f"soak: {minutes:g} minutes, {failed} calls failed, the slowest took {slowest:.1f} s, {counts}")


if __name__ == "__main__":
    print(f"load {os.getloadavg()[0]:.1f} on {os.cpu_count()} processors")
    for name in sys.argv[1:] or ("stored", "neighbour", "move", "soak"):
        {"stored": stored, "neighbour": neighbour, "move": move, "soak": soak}[name]()
