"""Sends messages with a `Parcel` in chunks, over a comm that cannot pass shared memory.

Each event loop handles one chunk at a time, and a window limits the unconfirmed chunks. Messages for other sandboxes
therefore wait for at most one window, and no buffer holds a copy of the whole parcel.

Ordinary batches are sequences; these messages are dicts:

- ``{"transfer": number, "size": bytes in all, "chunk": data}``; the last one also has ``"message"``: the message as
  msgpack, with the parcel's header;
- ``{"confirmed": 1}``, the receiver's reply to each chunk.
"""

import itertools
from collections import deque
from collections.abc import Callable, Hashable, Iterable
from typing import Any

import msgpack

from superlearner.cluster.dask_compat.reused_buffer import ReusedBuffer
from superlearner.cluster.dask_compat.streams import out_of_band
from superlearner.sandbox.payloads.blob import Blob
from superlearner.sandbox.payloads.parcel import Parcel

#: Bytes in a chunk, and the maximum number of unconfirmed chunks.
CHUNK = ReusedBuffer.SIZE
WINDOW = 3


def find_parcel(message: Any) -> Parcel | None:
    """Return the parcel in a message, if it has one."""
    for item in message:
        found = find_parcel(item) if type(item) is tuple else item
        if type(found) is Parcel:
            return found
    return None


def _lane_of(message: Any) -> Hashable:
    """Return the key within which messages must stay ordered; None if the message concerns the whole channel.

    The key is the sandbox for a client's request, and the stream between nodes. Responses to clients are unordered.
    """
    match message:
        case (str(), _, lane, *_) | (0, (_, lane, *_)):
            return lane
    return object()


class _Lane:
    """A message that is being sent in chunks, and the messages behind it."""

    def __init__(self) -> None:
        self.messages: deque[Any] = deque()
        self.transfer = self.offset = 0


class ChunkSender:
    """Queues one comm's parcels and the messages behind them; lanes are served round-robin."""

    def __init__(self) -> None:
        #: Empty while no message waits.
        self.lanes: dict[Hashable, _Lane] = {}
        #: Messages that wait for all lanes.
        self._last: list[Any] = []
        self._transfers = itertools.count(1)
        self._unconfirmed = 0

    def hold(self, messages: Iterable[Any]) -> list[Any]:
        """Queue the messages that cannot be written now; return the others."""
        free = []
        for message in messages:
            large = find_parcel(message) is not None
            if not (large or self.lanes):
                free.append(message)
            elif (key := _lane_of(message)) is None:
                self._last.append(message)
            elif large or key in self.lanes:
                self.lanes.setdefault(key, _Lane()).messages.append(message)
            else:
                free.append(message)
        return free

    def confirmed(self) -> None:
        """Handle the confirmation of a chunk."""
        self._unconfirmed -= 1

    def take(self) -> list[Any]:
        """Return what may be written now, in order: chunks, and batches of the messages that waited for them."""
        ready: list[Any] = []
        while self.lanes and self._unconfirmed < WINDOW:
            key = next(iter(self.lanes))
            lane = self.lanes.pop(key)
            ready.append(self._next_chunk(lane))
            batch = []
            while lane.messages and find_parcel(lane.messages[0]) is None:
                batch.append(lane.messages.popleft())
            if batch:
                ready.append(batch)
            if lane.messages:
                self.lanes[key] = lane
        if self._last and not self.lanes:
            ready.append(self._last)
            self._last = []
        return ready

    def _next_chunk(self, lane: _Lane) -> dict[str, Any]:
        parcel = find_parcel(lane.messages[0])
        assert parcel is not None
        if not lane.offset:
            lane.transfer = next(self._transfers)
        chunk = {
            "transfer": lane.transfer,
            "size": len(parcel),
            "chunk": out_of_band(parcel.blob.view(lane.offset, CHUNK)),
        }
        self._unconfirmed += 1
        lane.offset += CHUNK
        if lane.offset >= len(parcel):
            lane.offset = 0
            chunk["message"] = msgpack.packb(lane.messages.popleft(), default=Parcel.header)
        return chunk


class ChunkReceiver:
    """Reassembles messages from their chunks, and passes each to `receive` as a batch of one."""

    def __init__(self, receive: Callable[[Any], None]) -> None:
        self._receive = receive
        self._blobs: dict[int, Blob] = {}

    def add(self, chunk: dict[str, Any]) -> None:
        """Handle a chunk."""
        transfer = chunk["transfer"]
        blob = self._blobs.pop(transfer, None) or Blob.create(chunk["size"])
        blob.append(chunk["chunk"])
        ReusedBuffer.give_back(chunk.pop("chunk"))
        if "message" not in chunk:
            self._blobs[transfer] = blob
            return
        blob.seal()
        message = msgpack.unpackb(
            chunk["message"], use_list=False, ext_hook=lambda _, header: Parcel.from_header(header, blob)
        )
        self._receive((message,))
