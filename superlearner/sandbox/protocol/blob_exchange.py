"""Passes blobs over a stream of frames: as a file descriptor if both ends can afford it, and otherwise in chunks.

A blob precedes the frame that refers to it. Ordinary frames are sequences; these are dicts:

- ``{"blob": number, "size": bytes, "shared": bool}`` announces a blob, with its descriptor if it is shared;
- ``{"blob": number, "received": bool}`` acknowledges a shared one. The sender keeps the blob until then, as the kernel
  drops the descriptor if the receiver has none free;
- ``{"blob": number, "chunk": data}`` carries a part of a blob that was not shared, or not received.
"""

import itertools
from collections import deque
from collections.abc import Callable
from errno import ETOOMANYREFS
from functools import partial
from typing import Any

from superlearner.sandbox.payloads.blob import Blob
from superlearner.sandbox.protocol.transport import Piece

#: Bytes in a chunk; its frame fits into the receiver's buffer.
CHUNK = 2**16 - 64
#: Maximum number of unacknowledged descriptors. Linux limits those in transit per user, so a peer that has stopped
#: reading must not have many.
WINDOW = 16


class BlobSender:
    """The sending half; `pack` returns the bytes of a frame, and `send_descriptor` is the transport's, if any."""

    def __init__(
        self, pack: Callable[[Any], bytes], send_descriptor: Callable[[bytes, int], None] | None
    ) -> None:
        self._pack = pack
        self._send_descriptor = send_descriptor
        self._numbers = itertools.count()
        self._unanswered: dict[int, Blob] = {}
        #: Bytes of the blobs that the peer does not have yet.
        self.held = 0

    def send(self, blob: Blob) -> Piece:
        """Return what to write for a blob."""
        self.held += blob.size
        return partial(self._announce, next(self._numbers), blob)

    def answered(self, frame: dict[str, Any]) -> list[Piece]:
        """Handle an acknowledgement, and return what to write."""
        blob = self._unanswered.pop(frame["blob"])
        if frame["received"]:
            self.held -= blob.size
            return []
        return [partial(self._chunks, frame["blob"], blob, 0)]

    def _announce(self, number: int, blob: Blob) -> list[Piece]:
        frame = {"blob": number, "size": blob.size}
        if self._send_descriptor is not None and blob.fd is not None and len(self._unanswered) < WINDOW:
            try:
                self._send_descriptor(self._pack(frame | {"shared": True}), blob.fd)
            except OSError as error:
                if error.errno != ETOOMANYREFS:
                    raise
            else:
                self._unanswered[number] = blob
                return []
        return [self._pack(frame | {"shared": False}), *self._chunks(number, blob, 0)]

    def _chunks(self, number: int, blob: Blob, offset: int) -> list[Piece]:
        if offset >= blob.size:
            self.held -= blob.size
            return []
        frame = self._pack({"blob": number, "chunk": blob.read(offset, CHUNK)})
        return [frame, partial(self._chunks, number, blob, offset + CHUNK)]


class BlobReceiver:
    """The receiving half; `answer` sends a frame."""

    def __init__(self, answer: Callable[[Any], None]) -> None:
        self._answer = answer
        #: Received descriptors whose announcements have not been parsed yet; None for a dropped one.
        self._shared: deque[Blob | None] = deque()
        #: Blobs whose chunks are still arriving, with their final sizes.
        self._incomplete: dict[int, tuple[Blob, int]] = {}
        #: Blobs and encoded frames, in order, from the first incomplete blob on.
        self.waiting: deque[Blob | bytes] = deque()
        #: Complete blobs for the next frame.
        self.ready: deque[Blob] = deque()

    def on_descriptor(self, fd: int | None) -> None:
        """Take ownership of a descriptor from the transport."""
        self._shared.append(None if fd is None else Blob.adopt(fd))

    def on_frame(self, frame: dict[str, Any]) -> None:
        """Handle an announcement or a chunk; then call `next_frame`."""
        number = frame["blob"]
        if "chunk" in frame:
            growing, size = self._incomplete[number]
            growing.append(frame["chunk"])
            if growing.size >= size:
                growing.seal()
                del self._incomplete[number]
            return
        blob = self._shared.popleft() if frame["shared"] else None
        if frame["shared"]:
            self._answer({"blob": number, "received": blob is not None})
        if blob is None:
            blob = Blob.create(frame["size"])
            self._incomplete[number] = blob, frame["size"]
        self.waiting.append(blob)

    def next_frame(self) -> bytes | None:
        """Return the next waiting frame, if its blobs are `ready`."""
        while self.waiting and all(self.waiting[0] is not blob for blob, _ in self._incomplete.values()):
            first = self.waiting.popleft()
            if isinstance(first, bytes):
                return first
            self.ready.append(first)
        return None
