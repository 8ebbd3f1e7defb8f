"""Controls when and how Dask's streams and comms send."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable
from functools import partial
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from distributed.batched import BatchedSend
    from distributed.comm import Comm

#: Seconds by which a stream may delay a batch; Dask uses 0.002.
_LONGEST_DELAY = 0.1


def send_on(stream: BatchedSend, *, now: bool = False) -> None:
    """Flush a stream `now`, or make sure that its next batch is due soon.

    Dask schedules batches by the wall clock, so setting the clock back would stall the stream for as long. A stream
    without these attributes is left alone.
    """
    deadline = getattr(stream, "next_deadline", None)
    if deadline is not None and (now or deadline > time.time() + _LONGEST_DELAY) and hasattr(stream, "waker"):
        stream.next_deadline = None
        stream.waker.set()


async def drain(comm: Comm) -> None:
    """Wait until a TCP comm's writes have reached the operating system; Dask's `write` only buffers them."""
    stream = getattr(comm, "stream", None)
    if stream is not None and stream.writing():
        await stream.write(b"")


def plain_writer(comm: Comm) -> Callable[[Any], None] | None:
    """Return a function that writes a message of msgpack types synchronously; None if the comm has none."""
    if hasattr(comm, "write_plain"):
        return comm.write_plain
    from superlearner.cluster.dask_compat import tcp

    return partial(tcp.write_plain, comm) if tcp.has_fast_path(comm) else None


def sole_reader(comm: Comm) -> Callable[[], Awaitable[Any]]:
    """Return a function that reads the next message. It may read ahead, so nothing else may read from the comm."""
    if hasattr(comm, "write_plain"):  # the comms of this package have their own fast path
        return comm.read
    from superlearner.cluster.dask_compat import encoding, tcp

    return (
        partial(tcp.read, comm, encoding.MessageReader(comm.stream)) if tcp.has_fast_path(comm) else comm.read
    )


def out_of_band(data: memoryview) -> object:
    """Wrap `data` so that a comm sends it as a separate frame, without a copy; it arrives as a buffer."""
    from distributed.protocol import to_serialize

    return to_serialize(data)


def disable_offload(comm: Comm) -> None:
    """Stop Dask from measuring each message to serialise large ones in a thread."""
    comm.allow_offload = False
