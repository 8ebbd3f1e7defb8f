"""Warms up the fork server: runs a host in it before hosts are forked.

CPython specialises the bytecode of a function in place during its first runs, and caches lookups. What the fork server
has run before the fork is shared by all hosts; otherwise each host would repeat the work and have its own copies of the
pages. This takes some ten milliseconds per node, and saves about a sixth of the cost of a start.
"""

import asyncio
import socket
from types import NoneType
from typing import Any

from superlearner.errors import StartFailed
from superlearner.otp import GenServer, Reply, child, supervisor
from superlearner.sandbox.host.main import Host
from superlearner.sandbox.payloads.payload import dumps
from superlearner.sandbox.protocol import checkpoints, starting, stopping
from superlearner.sandbox.protocol.calls import request_frame
from superlearner.sandbox.protocol.frames import FrameStream
from superlearner.sandbox.protocol.link import TO_HOST, TO_NODE, StreamToHost

#: CPython specialises a function after a few runs; see PEP 659.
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
    if _checkpoint is None:  # in a spare host, it would only copy the pages of the classes
        TO_HOST.prepare()
        TO_NODE.prepare()
    application = dumps(supervisor([child(_Echo, id=_NAME, name=_NAME)]))
    for _ in range(times):
        _checkpoint = asyncio.run(_run_host(application, _checkpoint))


async def _run_host(application: bytes, checkpoint: bytes | None) -> bytes:
    ours, theirs = socket.socketpair()
    frames: asyncio.Queue[list[Any]] = asyncio.Queue()
    stream: StreamToHost = await FrameStream.open(ours, frames.put_nowait, lambda _: None)
    host = Host(lambda _title, _limits: None)
    life = asyncio.create_task(host.run(theirs))

    async def wait_for[Frame](kind: type[Frame]) -> Frame:
        while not isinstance(frame := TO_NODE.decode(await frames.get()), kind):
            if isinstance(frame, starting.Failed):
                raise StartFailed(frame.reason, "the warm-up of the fork server")
        return frame

    stream.write(starting.Load(title=_NAME, limits={}, application=application))
    stream.write(_start_frame(checkpoint))
    await wait_for(starting.Ready)
    stream.write(request_frame("call", 1, _NAME, dumps("a request"), 5.0, 0.0))
    await wait_for(NoneType)  # the response is the only frame that is not a class
    host.report_tree()
    stream.write(checkpoints.Save(number=1))
    saved = await wait_for(checkpoints.Saved)
    stream.write(stopping.Stop(reason="shutdown", timeout=5.0))
    await life
    stream.close()
    assert isinstance(saved.payload, bytes)
    return saved.payload


def _start_frame(checkpoint: bytes | None) -> starting.Start:
    return starting.Start(
        sandbox=_NAME,
        node=_NAME,
        epoch=1,
        cluster_id=None,
        dask_client=None,
        first_serial=1,
        tentative=False,
        restore=checkpoint,
        manifest=b"",
        dirty=False,
        strict=False,
        rewinds=False,
        revives=False,
        reopened=False,
        timer_deaths={},
        isolates_last_attempts=False,
        skipped_calls=[],
        skipped_timers=[],
        every=3600.0,  # a periodic checkpoint would hide that the requested one is not taken
        messages=None,
        durable=False,
        states=None,
        forks=False,
        request_ids_limit=1,
        request_ids_age=1.0,
        request_ids_reply_bytes=2**20,
        request_ids_digest_limit=1,
        request_ids_digest_age=1.0,
        message_limit=2**20,
        traced=False,
        traced_for=0.0,
    )
