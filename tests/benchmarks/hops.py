"""Where the time of a call goes: ``python tests/benchmarks/hops.py``.

Prints the CPU time that each process on the path of a call spends on it, in microseconds: for calls over the Unix
socket of the machine, for calls over TLS, and for the echo of Dask's RPC over TLS.
"""

import asyncio
import os
import pickle
import subprocess
import sys
import time
from collections.abc import Awaitable, Callable, Mapping
from pathlib import Path
from typing import Any
from unittest import mock

import peers_dask
from distributed import Security
from distributed.core import rpc
from figures import app, fresh

import superlearner as sl
from superlearner.cluster.wire import channel

CALLS = 2000


def used(pid: int) -> float:
    """Return the CPU time of a process in us, as reported by the kernel's scheduler."""
    threads = Path(f"/proc/{pid}/task").glob("*/schedstat")
    return sum(int(thread.read_text("utf-8").split()[0]) for thread in threads) / 1e3


async def measure(call: Callable[[], Awaitable[Any]], pids: Mapping[str, int]) -> dict[str, int]:
    """Return the latency of a call, and its CPU time in each process."""
    for _ in range(CALLS // 10):
        await call()
    began, before = time.perf_counter(), {name: used(pid) for name, pid in pids.items()}
    for _ in range(CALLS):
        await call()
    took = {"time": round((time.perf_counter() - began) / CALLS * 1e6)}
    return took | {name: round((used(pid) - before[name]) / CALLS) for name, pid in pids.items()}


async def echo() -> dict[str, int]:
    """Measure the echo of Dask's RPC."""
    security = Security.temporary()
    command = [sys.executable, peers_dask.__file__]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as server:  # noqa: ASYNC220
        assert server.stdin is not None
        assert server.stdout is not None
        pickle.dump(security, server.stdin)
        server.stdin.flush()
        address = server.stdout.readline().decode().strip()
        remote = rpc(address, connection_args=security.get_connection_args("client"))
        found = await measure(lambda: remote.echo(value=1), {"client": os.getpid(), "server": server.pid})
        await remote.close_rpc()
        server.stdin.close()
    return found


async def call() -> dict[str, int]:
    """Measure a call of a sandbox."""
    async with sl.Cluster(nodes=1, asynchronous=True) as cluster:
        box = await cluster.create_sandbox(fresh(), app())
        (node,) = await cluster.nodes()
        pids = {"client": os.getpid(), "node": node.pid, "sandbox": (await box.info()).pid}
        return await measure(lambda: box.call("counter", "increment"), pids)


async def main() -> None:
    """Measure and print all three."""
    print("over the Unix socket:", await call())
    with mock.patch.object(channel, "connect_nearby", mock.AsyncMock(return_value=None)):
        print("over TLS:", await call())
    print("Dask's RPC echo over TLS:", await echo())


if __name__ == "__main__":
    asyncio.run(main())
