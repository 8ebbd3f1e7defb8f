"""Segments: immutable parts of a state that successive checkpoints share, so that each is stored once.

A checkpoint's *manifest* lists the ids of its segments, and the checkpoint is stored in a place only when they are all
there. An id is derived from the content, and includes its size and CRC-32.

In a state directory or a bucket, each epoch writes its own copy of the segments that it needs. So whatever a deposed
owner may still be deleting, its successor does not rely on it.

An object store may apply a delete long after it has reported a failure, and the same content may be needed again by
then. So each upload of a segment has a random *suffix* in its name, and no name is ever written after it was deleted.
"""

import functools
import hashlib
import re
import struct
import sys
import zlib
from collections.abc import Iterable
from typing import NewType

from superlearner.core.durability.retention import Version

SegmentId = NewType("SegmentId", bytes)
#: Why a checkpoint is unusable if its node no longer has the whole content of a segment.
SEGMENT_LOST = "a segment in the node's temporary files is missing or truncated"
_ID = struct.Struct(">8sQI")
_NAME = re.compile(r"(\d+)-[0-9a-f]+(-[0-9a-f]+)?\.segment")


def identify(content: bytes) -> SegmentId:
    """Return the id of a segment.

    >>> id = identify(b"rows")
    >>> size_of(id), checksum_of(id) == zlib.crc32(b"rows"), ids_in(id + id) == (id, id)
    (4, True, True)
    """
    return SegmentId(_ID.pack(hashlib.sha256(content).digest(), len(content), zlib.crc32(content)))


def payload_id(version: Version, size: int, checksum: int) -> SegmentId:
    """Return the id of a checkpoint's payload as a segment, without reading it."""
    return SegmentId(_ID.pack(hashlib.sha256(b"%d-%d" % version).digest(), size, checksum))


def size_of(id: SegmentId) -> int:
    """Return the bytes of a segment."""
    return int(_ID.unpack(id)[1])


def checksum_of(id: SegmentId) -> int:
    """Return the CRC-32 of a segment."""
    return int(_ID.unpack(id)[2])


def verified(id: SegmentId, content: bytes) -> bytes:
    """Return the content of a segment; raise `OSError` if it is damaged."""
    if (len(content), zlib.crc32(content)) != (size_of(id), checksum_of(id)):
        raise OSError("a segment does not match its checksum")
    return content


def ids_in(manifest: bytes) -> tuple[SegmentId, ...]:
    """Return the ids in a manifest, which is their concatenation."""
    return tuple(SegmentId(manifest[at : at + _ID.size]) for at in range(0, len(manifest), _ID.size))


@functools.lru_cache(maxsize=64)
def total_size(manifest: bytes) -> int:
    """Return the bytes of all segments in a manifest."""
    return sum(map(size_of, ids_in(manifest)))


def segment_name(epoch: int, id: SegmentId, suffix: str = "") -> str:
    """Return the name of an epoch's file or object with this segment.

    Files have no `suffix`, nor have the objects that release 0.3.0 wrote.
    """
    return f"{epoch}-{id.hex()}-{suffix}.segment" if suffix else f"{epoch}-{id.hex()}.segment"


class SegmentLedger:
    """What the owner of one epoch knows about the stored segments of its sandbox, and which of them it may delete.

    >>> old, new = identify(b"old"), identify(b"new")
    >>> ledger = SegmentLedger(epoch=1)
    >>> ledger.use(old, (1, 1))
    >>> ledger.use(new, (1, 2))
    >>> names = [segment_name(1, old), segment_name(1, new)]
    >>> ledger.release(names, [(1, 2), (1, 1)]), ledger.release(names, [(1, 2)]) == names[:1]
    ([], True)
    """

    def __init__(self, epoch: int) -> None:
        self.epoch = epoch
        #: The manifest in use, and the newest version that was begun.
        self.manifest = b""
        self.newest = (epoch, 0)
        #: The segments that were written, and whether they are synced.
        self.written: dict[SegmentId, bool] = {}
        #: The suffix under which each segment was last written.
        self.suffixes: dict[SegmentId, str] = {}
        #: For each name that is no longer in use: no later version needs it.
        self._retired: dict[str, Version] = {}

    def use(self, manifest: bytes, version: Version) -> None:
        """Record that a version is about to be written; its segments are protected from now on."""
        if manifest != self.manifest:
            self._retired |= dict.fromkeys(self._names(), self.newest)
            self.manifest = manifest
        self.newest = max(self.newest, version)

    def name(self, id: SegmentId) -> str:
        """Return the name of this epoch's latest copy of a segment."""
        return segment_name(self.epoch, id, self.suffixes.get(id, ""))

    def _names(self) -> set[str]:
        return set(map(self.name, ids_in(self.manifest)))

    def release(self, names: Iterable[str], stored: list[Version]) -> list[str]:
        """Give up the segments among `names` that no version in `stored`, newest first, can need, and return them.

        A deposed owner gives up nothing. A segment that has disappeared no longer counts as written.
        """
        if not stored or stored[0][0] != self.epoch or stored[0] > self.newest:
            return []

        epochs = {name: int(found[1]) for name in names if (found := _NAME.fullmatch(name))}
        # Any version of its epoch so far may need a name that this ledger has not retired itself.
        unknown = {name: min((epoch, sys.maxsize), self.newest) for name, epoch in epochs.items()}
        unused = {name for name, epoch in epochs.items() if epoch <= self.epoch} - self._names()
        self._retired = {name: self._retired.get(name, unknown[name]) for name in unused}
        released = sorted(name for name, last in self._retired.items() if last < stored[-1])

        left = epochs.keys() - released
        self.written = {id: synced for id, synced in self.written.items() if self.name(id) in left}
        self.suffixes = {id: suffix for id, suffix in self.suffixes.items() if id in self.written}
        return released
