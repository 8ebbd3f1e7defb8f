"""Versions of a sandbox's state, and the store that keeps the latest few of them on a node."""

import zlib
from collections import OrderedDict
from collections.abc import Iterable, Iterator
from dataclasses import field, fields
from operator import attrgetter
from typing import Any, Protocol, TypeAlias

from superlearner._util.immutable import immutable
from superlearner.core.durability.segments import SEGMENT_LOST, SegmentId, ids_in, size_of, total_size
from superlearner.errors import CheckpointFailed, InvalidSpec, StaleEpoch

#: Bytes from which a state is large: fewer versions of it are kept, and its checkpoints wait for each other.
LARGE = 2**20
#: Sorts before every (epoch, seq). As a lower bound it means that a checkpoint was stored, but not which one.
ANY_VERSION = (0, 0)


class LargeState(Protocol):
    """A payload that is kept outside of memory, and never handled in one piece."""

    #: Its path on its node's machine.
    path: str
    #: CRC-32, computed while it was written; readers verify it.
    checksum: int

    def __len__(self) -> int:
        """Return its size in bytes."""

    def __bytes__(self) -> bytes:
        """Return all of it."""

    def blocks(self) -> Iterator[bytes]:
        """Yield it in blocks."""


Content: TypeAlias = bytes | LargeState


@immutable
class CheckpointVersion:
    """One checkpoint with its payload; versions are ordered by ``(epoch, seq)``.

    >>> old = CheckpointVersion.of("shop", 1, 7, b"state")
    >>> new = CheckpointVersion.of("shop", 2, 1, b"state")
    >>> old < new, old.intact, old.size
    (True, True, 5)
    """

    sandbox: str
    epoch: int
    seq: int
    #: Unix time in seconds when it was taken.
    at: float
    #: Bytes of the payload.
    size: int
    #: CRC-32 of the payload, which detects corruption but not tampering.
    checksum: int
    #: Opaque to the store.
    payload: bytes | LargeState = field(repr=False)
    #: The first serial number that the next instance may give to a process.
    next_serial: int = 1
    #: The ids of the segments that the payload refers to; see `superlearner.core.durability.segments`.
    manifest: bytes = field(default=b"", repr=False)
    #: Their contents, in the same order; readers verify their checksums.
    segments: tuple[Content, ...] = field(default=(), repr=False, compare=False)
    #: Describes earlier checkpoints among those segments; see `superlearner.core.durability.set_aside`.
    aside: str = field(default="", repr=False)
    #: Where it was fetched from for a restore; empty for a node's own replica. It is neither stored nor sent.
    source: str = field(default="", repr=False, compare=False, kw_only=True)

    @classmethod
    def of(
        cls,
        sandbox: str,
        epoch: int,
        seq: int,
        payload: bytes | LargeState,
        *,
        at: float = 0.0,
        next_serial: int = 1,
        manifest: bytes = b"",
        segments: tuple[Content, ...] = (),
    ) -> CheckpointVersion:
        """Build a version with the size and the checksum of its payload."""
        size = len(payload)
        checksum = _checksum(payload)
        return cls(sandbox, epoch, seq, at, size, checksum, payload, next_serial, manifest, segments)

    def plain(self) -> dict[str, Any]:
        """Return its fields with all contents, in wire format.

        >>> version = CheckpointVersion.of("shop", epoch=1, seq=2, payload=b"state")
        >>> CheckpointVersion(**version.plain()) == version
        True
        """
        fields = self.head()
        if self.segments:
            fields["segments"] = tuple(map(bytes, self.segments))
        return fields if isinstance(self.payload, bytes) else {**fields, "payload": bytes(self.payload)}

    def head(self) -> dict[str, Any]:
        """Return its fields without the segments, and with the path of a large state instead of the payload."""
        fields = dict(zip(_FIELDS, _VALUES(self), strict=True))
        if self.manifest:
            fields["manifest"] = self.manifest
        if self.aside:
            fields["aside"] = self.aside
        return fields if isinstance(self.payload, bytes) else {**fields, "payload": self.payload.path}

    @property
    def large(self) -> bool:
        """Whether the payload is a `LargeState`."""
        return not isinstance(self.payload, bytes)

    @property
    def total_size(self) -> int:
        """Bytes of the payload and the segments."""
        return self.size + total_size(self.manifest)

    def contents(self) -> dict[SegmentId, Content]:
        """Return its segments by id, except any whose file has disappeared."""
        pairs = zip(ids_in(self.manifest), self.segments, strict=False)
        return {id: content for id, content in pairs if len(content) == size_of(id)}

    def kept(self, keep: int) -> int:
        """Return how many versions to retain if the policy says `keep`: at most two of a large state."""
        return min(keep, 2) if self.size >= LARGE else keep

    @property
    def version(self) -> tuple[int, int]:
        """Its sort key."""
        return self.epoch, self.seq

    @property
    def intact(self) -> bool:
        """Whether it is intact: its size and checksum are right, and it has all its segments."""
        return self.payload_intact and (not self.manifest or b"".join(self.contents()) == self.manifest)

    @property
    def payload_intact(self) -> bool:
        """Whether the size and the checksum of the payload are right."""
        return self.size == len(self.payload) and self.checksum == _checksum(self.payload)

    def __lt__(self, other: CheckpointVersion) -> bool:
        return (self.epoch, self.seq) < (other.epoch, other.seq)


@immutable
class DamagedCheckpoint(CheckpointVersion):
    """Stands for a version that exists but cannot be read; its checksum is wrong."""

    #: The cause, where more is known than that.
    why: str = ""


class TornCheckpoint(DamagedCheckpoint):
    """A version that was damaged before it was synced to disk, as by a power cut."""

    __slots__ = ()


class UnreadableCheckpoint(DamagedCheckpoint):
    """A version that may be intact, but could not be read, as without permission or memory."""

    __slots__ = ()


def _checksum(payload: bytes | LargeState) -> int:
    return zlib.crc32(payload) if isinstance(payload, bytes) else payload.checksum


#: The fields that every version has in a file.
_FIELDS = tuple(
    field.name
    for field in fields(CheckpointVersion)
    if field.name not in ("manifest", "segments", "aside", "source")
)
_VALUES = attrgetter(*_FIELDS)


def choose(candidates: Iterable[CheckpointVersion]) -> CheckpointVersion | None:
    """Return the newest intact version, if any.

    >>> good = CheckpointVersion.of("shop", 1, 1, b"state")
    >>> bad = CheckpointVersion("shop", 1, 2, at=0.0, size=5, checksum=0, payload=b"stale")
    >>> choose([bad, good]).seq
    1
    """
    # The newest is nearly always intact, so checksums are computed one by one, newest first.
    return next((version for version in sorted(candidates, reverse=True) if version.intact), None)


class CheckpointStore:
    """The newest checkpoints of each sandbox, in memory, bounded by ``keep`` versions each.

    A version with a stale epoch is refused: its writer is no longer the owner. The last `fences` dropped sandboxes
    stay fenced, so that a late write cannot recreate one.

    >>> store = CheckpointStore()
    >>> store.put(CheckpointVersion.of("shop", 2, 1, b"state"), keep=3)
    >>> store.put(CheckpointVersion.of("shop", 1, 9, b"stale"), keep=3)
    Traceback (most recent call last):
        ...
    superlearner.errors.StaleEpoch: Epoch 1 of sandbox 'shop' is stale (now 2). ...
    """

    def __init__(self, fences: int = 10_000) -> None:
        #: Newest first, never empty.
        self._versions: dict[str, list[CheckpointVersion]] = {}
        #: The lowest epoch that is accepted for each dropped sandbox.
        self._fences: OrderedDict[str, int] = OrderedDict()
        self._limit = fences

    def put(self, version: CheckpointVersion, keep: int = 3) -> None:
        """Store a version and keep the newest `keep` of its sandbox; storing one twice changes nothing.

        Raises
        ------
        StaleEpoch
            Its epoch is stale; nothing was stored.
        CheckpointFailed
            Its checksum is wrong; nothing was stored.
        """
        if keep < 1:
            raise InvalidSpec(f"keep={keep!r} must be an integer, 1 or more.")
        current = self.epoch(version.sandbox)
        if version.epoch < current:
            raise StaleEpoch(version.sandbox, version.epoch, current)
        held = self._versions.get(version.sandbox, ())
        # Segments are checked only when they change.
        same_segments = held and version.segments and held[0].segments is version.segments
        intact = version.payload_intact if same_segments or not version.manifest else version.intact
        if not intact:
            why = f"version {version.version} does not match its checksum"
            raise CheckpointFailed(version.sandbox, SEGMENT_LOST if version.payload_intact else why)
        versions = [version, *held]
        if held and not held[0] < version:
            versions = sorted([version, *(v for v in held if v.version != version.version)], reverse=True)
        self._versions[version.sandbox] = versions[:keep]
        self._fences.pop(version.sandbox, None)

    def newest(self, sandbox: str) -> list[CheckpointVersion]:
        """Return a sandbox's versions, newest first."""
        return list(self._versions.get(sandbox, ()))

    def epoch(self, sandbox: str) -> int:
        """Return the lowest epoch that is accepted for a sandbox; 0 if none is known."""
        versions = self._versions.get(sandbox)
        return versions[0].epoch if versions else self._fences.get(sandbox, 0)

    def drop(self, sandbox: str, epoch: int | None = None) -> int:
        """Remove the versions up to `epoch` (None: all) and reject them from now on; return how many were removed."""
        held = self._versions.pop(sandbox, [])
        kept = [version for version in held if epoch is not None and version.epoch > epoch]
        if kept:
            self._versions[sandbox] = kept
            return len(held) - len(kept)
        last_dropped = held[0].epoch if epoch is None and held else epoch
        if last_dropped is not None:
            self._fences[sandbox] = max(last_dropped + 1, self._fences.pop(sandbox, 0))
            while len(self._fences) > self._limit:
                self._fences.popitem(last=False)
        return len(held)

    def forget(self, sandbox: str) -> None:
        """Remove a sandbox's versions and its fence."""
        self._versions.pop(sandbox, None)
        self._fences.pop(sandbox, None)

    def sandboxes(self) -> list[str]:
        """Return the ids of the sandboxes that have a version here."""
        return list(self._versions)
