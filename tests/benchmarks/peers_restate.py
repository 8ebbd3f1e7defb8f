"""Restate as a peer: one server, without replicas, and one Python process for its virtual objects.

``restate-server`` must be on the path. It is called with aiohttp, which needs less CPU than the SDK's client, and each
call has an idempotency key, as each of ours has a request id. A transfer is a message between two objects.
"""

# ruff: noqa: E402 - the peer is imported only once it is known to be isolated

import asyncio
import json
import os
import subprocess
import sys
import tempfile
import time
import uuid
from collections.abc import Iterator
from contextlib import ExitStack

from durable_workloads import KEYS, Product, Totals, rounds
from isolation import require_loopback_only

require_loopback_only()

import aiohttp
import restate
import uvloop

#: Restate's default ports, which are free in a namespace of our own.
INGRESS, ADMIN, SERVICE_PORT = "http://127.0.0.1:8080", "http://127.0.0.1:9070", 9080
START_TIMEOUT = 60
SETTINGS = {
    "RESTATE_DISABLE_TELEMETRY": "true",
    "RESTATE_BIND_IP": "127.0.0.1",
    "RESTATE_ADVERTISED_HOST": "127.0.0.1",
    "RESTATE_LISTEN_MODE": "tcp",
    "RESTATE_LOG_FILTER": "error",
    "RESTATE_ADMIN__DISABLE_WEB_UI": "true",
    # The defaults of these two cost CPU and memory on a small machine.
    "RESTATE_DEFAULT_NUM_PARTITIONS": "1",
    "RESTATE_DEFAULT_JOURNAL_RETENTION": "0s",
}

counter = restate.VirtualObject("Counter")


@counter.handler()
async def add(context: restate.ObjectContext, amount: int) -> int:
    total = (await context.get("n") or 0) + amount
    context.set("n", total)
    return total


@counter.handler()
async def pay(context: restate.ObjectContext, amount: int) -> None:
    context.set("n", (await context.get("n") or 0) - amount)
    context.object_send(add, key="payee", arg=amount)


@counter.handler(kind="shared")
async def read(context: restate.ObjectSharedContext, _amount: int) -> int:
    return await context.get("n") or 0


class Restate(Product):
    """Its operations return coroutines."""

    def __init__(self, stack: ExitStack) -> None:
        self._run = stack.enter_context(asyncio.Runner(loop_factory=uvloop.new_event_loop)).run
        self._run(self._open())
        stack.callback(lambda: self._run(self._session.close()))
        self._run(self._register())

    async def _open(self) -> None:
        self._session = aiohttp.ClientSession(raise_for_status=True)

    async def _register(self) -> None:
        """Register the service, and wait until it replies."""
        deadline = time.monotonic() + START_TIMEOUT
        deployment = {"uri": f"http://127.0.0.1:{SERVICE_PORT}"}
        while True:
            try:
                async with self._session.post(f"{ADMIN}/deployments", json=deployment):
                    await self._call("read", "counter")
                    return
            except aiohttp.ClientError:
                if time.monotonic() > deadline:
                    raise
                await asyncio.sleep(0.05)

    async def _call(self, handler: str, key: object) -> int | None:
        headers = {"idempotency-key": uuid.uuid4().hex}
        async with self._session.post(f"{INGRESS}/Counter/{key}/{handler}", json=1, headers=headers) as reply:
            return json.loads(await reply.read() or "null")

    def add(self):
        return self._call("add", "counter")

    def add_to(self, key):
        return self._call("add", key)

    def pay(self):
        return self._call("pay", "payer")

    def deposits(self):
        return self._run(self._call("read", "payee"))

    def totals(self):
        async def read_all():
            keys = ["counter", "payer", "payee", *range(KEYS)]
            return await asyncio.gather(*(self._call("read", key) for key in keys))

        count, payer, payee, *by_key = self._run(read_all())
        return Totals(count, by_key, payer, payee)

    def drive(self, start, width, more):
        replies = []

        async def caller():
            while more():
                replies.append(await start())

        async def callers():
            await asyncio.gather(*(caller() for _ in range(width)))

        self._run(callers())
        return replies


def durable(fsync: bool) -> Iterator[dict[str, float]]:
    with ExitStack() as stack:
        settings = SETTINGS | {
            "RESTATE_BASE_DIR": stack.enter_context(tempfile.TemporaryDirectory()),
            "RESTATE_LOG_SERVER__ROCKSDB_DISABLE_WAL_FSYNC": json.dumps(not fsync),
        }
        for command in (["restate-server", "--no-logo"], [sys.executable, __file__]):
            process = stack.enter_context(subprocess.Popen(command, env=os.environ | settings))
            stack.callback(process.kill)
        yield from rounds(Restate(stack))


if __name__ == "__main__":
    uvloop.run(restate.serve(restate.app([counter]), host="127.0.0.1", port=SERVICE_PORT))
