"""Raw Dask as a peer: its actors and its messages, without superlearner."""

import asyncio
import logging
import pickle
import subprocess
import sys
import time
from collections.abc import Iterator
from typing import Any

import psutil
from distributed import Client, LocalCluster, Security
from distributed.core import Server, rpc
from isolation import require_loopback_only
from measuring import idle_share, latency, processor_time, proportional, start_time

require_loopback_only()


def _cluster(**options: Any) -> LocalCluster:
    """Three raw Dask workers with TLS, as ours have."""
    return LocalCluster(
        host="127.0.0.1",
        n_workers=3,
        threads_per_worker=1,
        security=Security.temporary(),
        protocol="tls",
        dashboard_address=None,
        silence_logs=logging.ERROR,
        **options,
    )


READY = """
import sys
from distributed import LocalCluster, Security
keys = Security.temporary()
with LocalCluster(n_workers=3, threads_per_worker=1, security=keys, protocol="tls", dashboard_address=None):
    print("ready", flush=True)
    sys.stdin.read()
"""


def import_time() -> Iterator[float]:
    yield processor_time("-c", "import distributed")


def start_from_nothing() -> Iterator[float]:
    yield start_time(READY)


def start() -> Iterator[float]:
    began = time.perf_counter()
    with _cluster():
        yield time.perf_counter() - began


def idle_memory() -> Iterator[dict[str, float]]:
    """Dask's scheduler runs in its client's process, so only their sum can be measured."""
    mine = psutil.Process()
    with _cluster():
        yield {"with client": proportional([mine, *mine.children(recursive=True)])}


def idle_processor() -> Iterator[float]:
    with _cluster():
        yield idle_share()


async def echo(value: Any) -> Any:
    return value


async def _serve() -> None:
    """Echo for the process that started this one, until it closes the pipe."""
    security = pickle.load(sys.stdin.buffer)
    server = Server({"echo": echo})
    await server.listen("tls://127.0.0.1:0", **security.get_listen_args("scheduler"))
    print(server.address, flush=True)
    await asyncio.get_running_loop().run_in_executor(None, sys.stdin.read)
    await server.close()


def rpc_echo() -> Iterator[dict[str, float]]:
    """A bare echo over Dask's own messages with TLS, between two processes: the floor of what Dask can do."""
    security = Security.temporary()
    with subprocess.Popen(
        [sys.executable, __file__], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as server:
        assert server.stdin is not None
        assert server.stdout is not None
        pickle.dump(security, server.stdin)
        server.stdin.flush()
        address = server.stdout.readline().decode().strip()
        yield asyncio.run(_ask(address, security))
        server.stdin.close()


async def _ask(address: str, security: Security) -> dict[str, float]:
    remote = rpc(address, connection_args=security.get_connection_args("client"))
    try:
        return await latency(lambda: remote.echo(value=1), 2000)
    finally:
        await remote.close_rpc()


class Counter:
    """Sequential calls to Dask's actors."""

    def __init__(self) -> None:
        self.n = 0

    def increment(self) -> int:
        self.n += 1
        return self.n


def actor(direct: bool) -> Iterator[dict[str, float]]:
    async def run() -> dict[str, float]:
        async with (
            _cluster(asynchronous=True) as cluster,
            Client(cluster, asynchronous=True, direct_to_workers=direct) as client,
        ):
            one = await client.submit(Counter, actor=True)
            return await latency(one.increment, 500)

    yield asyncio.run(run())


def in_flight(actors: int, direct: bool) -> Iterator[float]:
    """Throughput at the number of calls in flight that suits Dask best; their order is not kept.

    Dask opens a connection for each call in flight, so it slows down with many. An unmeasured round opens them.
    """
    with _cluster() as cluster, Client(cluster, direct_to_workers=direct) as client:
        made = [client.submit(Counter, actor=True, pure=False).result() for _ in range(actors)]

        def throughput(window: int, calls: int) -> float:
            began = time.perf_counter()
            for first in range(0, calls, window):
                for reply in [made[n % actors].increment() for n in range(first, first + window)]:
                    reply.result()
            return calls / (time.perf_counter() - began)

        results = []
        for window in (1, 4, 16, 64):
            throughput(window, 64)
            results.append(throughput(window, 256))
        yield max(results)


if __name__ == "__main__":
    asyncio.run(_serve())
