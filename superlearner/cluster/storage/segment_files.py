"""Segments as files or objects: the raw content, with the size and checksum in the name."""

import secrets
import threading
import zlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial

from superlearner.cluster.storage.file_format import open_stored
from superlearner.core.durability.checkpoints import CheckpointVersion, Content
from superlearner.core.durability.retention import Version
from superlearner.core.durability.segments import (
    SEGMENT_LOST,
    SegmentId,
    SegmentLedger,
    checksum_of,
    ids_in,
    size_of,
)
from superlearner.core.durability.set_aside import own_part
from superlearner.sandbox.state_files import BLOCK, MIN_STATE_FILE_SIZE, StateFolder

#: The number of random bytes in a unique name.
_SUFFIX_BYTES = 8


def _file_blocks(path: str) -> Iterator[bytes]:
    with open_stored(path) as file:
        yield from iter(partial(file.read, BLOCK), b"")


def load_content(
    blocks: Iterator[bytes], size: int, checksum: int, states: StateFolder | None
) -> Content | None:
    """Return a stored state or segment, a large one in a file of `states`; None if it is missing or damaged."""
    with suppress(FileNotFoundError):
        if states is None or size < MIN_STATE_FILE_SIZE:
            content = b"".join(blocks)
            return content if (len(content), zlib.crc32(content)) == (size, checksum) else None
        with states.new() as writer:
            for block in blocks:
                writer.write(block)
            if (writer.size, writer.checksum) == (size, checksum):
                return writer.finish(size, checksum)
    return None


class SegmentWriter:
    """Writes, syncs and deletes one sandbox's segments for the owner of `epoch`; thread-safe.

    With `unique_names`, each write gets a name that was never used before.
    """

    def __init__(self, epoch: int, *, unique_names: bool = False) -> None:
        self.ledger = SegmentLedger(epoch)
        #: The suffixes in the names of the segments of the last version that was put, in the order of its manifest.
        self.suffixes: tuple[str, ...] = ()
        self._unique_names = unique_names
        #: The manifest whose segments are all written, and whether they were synced then.
        self._complete: tuple[bytes, bool] | None = None
        #: Held during I/O; a version with the same segments as the last one does not need it.
        self._lock = threading.Lock()

    def has(self, version: CheckpointVersion, *, synced: bool = False) -> bool:
        """Return whether a version's segments are written, and are the ones in use."""
        return self._complete in ((version.manifest, synced), (version.manifest, True))

    def put(self, version: CheckpointVersion, write: Callable[[str, Content], None], *, synced: bool) -> bool:
        """Write a version's missing segments; return whether they changed. `synced` says whether `write` syncs."""
        ledger = self.ledger
        if self.has(version, synced=synced):
            ledger.newest = max(ledger.newest, version.version)
            if self.has(version, synced=synced):  # else another thread has just retired them, too early
                return False
        with self._lock:
            self._complete = None
            ledger.use(version.manifest, version.version)
            ids = ids_in(version.manifest)
            for id, content in zip(ids, version.segments, strict=True):
                if id not in ledger.written or (synced and not ledger.written[id]):
                    if len(content) != size_of(id):
                        raise OSError(SEGMENT_LOST)
                    ledger.suffixes[id] = secrets.token_hex(_SUFFIX_BYTES) if self._unique_names else ""
                    write(ledger.name(id), content)
                    ledger.written[id] = synced
            self.suffixes = tuple(ledger.suffixes[id] for id in ids)
            self._complete = version.manifest, synced
        return True

    def sync(self, sync: Callable[[str], None]) -> None:
        """Sync the unsynced segments; one whose sync fails must be rewritten."""
        for id in [id for id, synced in self.ledger.written.copy().items() if not synced]:
            try:
                sync(self.ledger.name(id))
            except OSError:
                with self._lock:
                    self._complete = None
                    self.ledger.written.pop(id, None)
                raise
            self.ledger.written[id] = True

    def collect(
        self, stored: list[Version], names: Callable[[], list[str]], delete: Callable[[list[str]], None]
    ) -> None:
        """Delete the segments that no `stored` version needs; must not run concurrently with `sync`."""
        with self._lock:
            released = self.ledger.release(names(), stored)
            if not self.ledger.written.keys() >= set(ids_in(self.ledger.manifest)):
                self._complete = None
            delete(released)


class DamagedSegment(Exception):
    """A stored segment is missing, or does not match its id."""


class SegmentReader:
    """Reads the segments of several versions, each only once, with ``blocks(locate(epoch, id, suffix))``."""

    def __init__(
        self,
        locate: Callable[[int, SegmentId, str], str],
        states: StateFolder | None,
        blocks: Callable[[str], Iterator[bytes]] = _file_blocks,
    ) -> None:
        self._locate = locate
        self._states = states
        self._blocks = blocks
        self._found: dict[SegmentId, Content] = {}

    def complete(self, version: CheckpointVersion, suffixes: Sequence[str] = ()) -> CheckpointVersion:
        """Return a version with its segments, or raise `DamagedSegment`.

        A damaged segment is left out if only a checkpoint that was set aside needs it.
        """
        ids = ids_in(version.manifest)
        for id, suffix in zip(ids, suffixes or [""] * len(ids), strict=True):
            if id not in self._found:
                where = self._locate(version.epoch, id, suffix)
                content = load_content(self._blocks(where), size_of(id), checksum_of(id), self._states)
                if content is not None:
                    self._found[id] = content
                elif id in ids_in(own_part(version).manifest):
                    raise DamagedSegment(f"the segment {where} is missing or damaged")
        found = [id for id in ids if id in self._found]
        return replace(version, manifest=b"".join(found), segments=tuple(self._found[id] for id in found))
