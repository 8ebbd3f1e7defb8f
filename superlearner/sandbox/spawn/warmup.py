"""Warms up the fork server: runs a host in it before hosts are forked.

CPython specialises the bytecode of a function in place during its first runs, and caches lookups. What the fork server
has run before the fork is shared by all hosts; otherwise each host would repeat the work and have its own copies of the
pages. This takes some ten milliseconds per node, and saves about a sixth of the cost of a start.
"""

from __future__ import annotations

import asyncio
import socket
from typing import Any

from superlearner.errors import StartFailed
from superlearner.otp import GenServer, Reply, child, supervisor
from superlearner.sandbox.host.main import Host
from superlearner.sandbox.pickling.payload import dumps
from superlearner.sandbox.protocol.frames import FrameStream

#: CPython 3.11 specialises a function after eight runs; see PEP 659.
_RUNS = 10
_NAME = "rehearsal"
#: The checkpoint of the latest run. Spare hosts inherit it, so their single run is a restore, as in a failover.
_checkpoint: bytes | None = None


class _Echo(GenServer):
    def init(self) -> Any:
        return 0

    def handle_call(self, request: Any, sender: Any, state: Any) -> Any:
        return Reply(request, state)


def warm_up(times: int = _RUNS) -> None:
    """Start an application, call it, take a checkpoint and stop it; later runs start from that checkpoint."""
    global _checkpoint  # noqa: PLW0603 - forked processes inherit it
    application = dumps(supervisor([child(_Echo, id=_NAME, name=_NAME)]))
    for _ in range(times):
        _checkpoint = asyncio.run(_run_host(application, _checkpoint))


async def _run_host(application: bytes, checkpoint: bytes | None) -> bytes:
    ours, theirs = socket.socketpair()
    frames: asyncio.Queue[list[Any]] = asyncio.Queue()
    stream = await FrameStream.open(ours, frames.put_nowait, lambda _: None)
    host = Host(lambda _title, _limits: None)
    life = asyncio.create_task(host.run(theirs))

    async def wait_for(first: Any) -> list[Any]:
        while True:
            match await frames.get():
                case [kind, *fields] if kind == first:
                    return fields
                case ["failed", reason]:
                    raise StartFailed(reason, "the warm-up of the fork server")

    config = {
        "sandbox": _NAME,
        "node": _NAME,
        "epoch": 1,
        "restore": checkpoint,
        "first_serial": 1,
        "every": 3600.0,  # a periodic checkpoint would hide that the requested one is not taken
        "messages": None,
        "durable": False,
        "request_ids": [1, 1.0],
        "limit": 2**20,
        "dirty": False,
        "states": None,
        "forks": False,
    }
    stream.write(["load", _NAME, {}, application])
    stream.write(["start", config])
    await wait_for("ready")
    stream.write(["call", 1, _NAME, dumps("a request"), 5.0, 0.0])
    await wait_for(1)
    host.report_tree()
    stream.write(["save", 1])
    _number, payload, *_ = await wait_for("saved")
    stream.write(["stop", "shutdown", 5.0])
    await life
    stream.close()
    return bytes(payload)
