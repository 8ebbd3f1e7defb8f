"""The checkpoints in an object store, as nodes read and write them.

A sandbox's folder holds its ``head`` object, and an ``<epoch>-<seq>.checkpoint`` object for each state that is too
large for the head. Such an object is just the pickled state; the head has its size and checksum. The
``<epoch>-<id>-<suffix>.segment`` objects that a version's manifest lists are uploaded before it is committed; the head
has their suffixes.

The store may apply any request long after it has failed. A late upload is harmless, because a name always stands for
the same content. So is a late delete: a segment that is needed again gets a new suffix, and a state object is deleted
only once its version can no longer be committed.
"""

import threading
from collections.abc import Callable, Container, Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import msgpack

from superlearner.cluster.storage.bucket import Bucket
from superlearner.cluster.storage.file_format import checkpoint_name, damaged, sealed, unsealed, versions_in
from superlearner.cluster.storage.segment_files import (
    DamagedSegment,
    SegmentReader,
    SegmentWriter,
    load_content,
)
from superlearner.core.durability import conditional_writes as rules
from superlearner.core.durability.checkpoints import CheckpointVersion, Content
from superlearner.core.durability.conditional_writes import Head, ListedVersion, Requests, Tagged
from superlearner.core.durability.retention import Version
from superlearner.core.durability.segments import ids_in, segment_name, size_of
from superlearner.errors import StaleEpoch
from superlearner.sandbox.protocol.frames import packed
from superlearner.sandbox.state_files import StateFolder

ROOT = "root"


def on_head[T](bucket: Bucket, folder: str, requests: Requests[T]) -> T:
    """Execute a rule on the head object in `folder`."""
    return bucket.run(requests, f"{folder}/head", _pack, _unpack)


def read_head(bucket: Bucket, folder: str) -> Head | None:
    """Return the head object in `folder`; None if it is missing or damaged."""
    found = bucket.read(f"{folder}/head").value
    return None if found is None else _unpack(found)


def _pack(head: Head) -> bytes:
    return sealed(packed([head.epoch, [_plain(version) for version in head.versions], head.lost]))


def _plain(listed: ListedVersion) -> dict[str, Any]:
    fields = listed.head()
    if listed.suffixes:
        fields["suffixes"] = listed.suffixes
    return fields


def _unpack(data: bytes) -> Head | None:
    if (body := unsealed(data)) is None:
        return None
    epoch, versions, lost = msgpack.unpackb(body, use_list=False)
    return Head(epoch, tuple(ListedVersion(**plain) for plain in versions), lost)


@dataclass
class _Known:
    """What a node knows about a sandbox's objects."""

    folder: str
    newest: Version | None
    head: Tagged[Head] | None = None
    #: Whether there may be state objects that the head does not list; an earlier owner may have left some.
    garbage: bool = True
    segments: SegmentWriter | None = None
    lock: threading.Lock = field(default_factory=threading.Lock)


class BucketCheckpoints:
    """Implements `interfaces.Checkpoints` on a bucket; large states are read to `states`."""

    remote = True

    def __init__(self, bucket: Bucket, states: StateFolder | None = None) -> None:
        self.path = bucket.url
        self._bucket = bucket
        self._states = states
        self._known: dict[str, _Known] = {}

    def assign(self, sandbox: str, folder: str, newest: Version | None, *, running: Container[str]) -> None:
        """Record a sandbox's folder and newest version from its start order; forget others that are not `running`."""
        self._known = {id: known for id, known in self._known.items() if id in running}
        self._known[sandbox] = _Known(folder, newest)

    def put(self, version: CheckpointVersion, keep: int, *, sync: bool = False) -> None:
        """Commit a version, and keep the newest `keep`."""
        if (known := self._known.get(version.sandbox)) is None:
            raise StaleEpoch(version.sandbox, version.epoch)

        def upload(name: str, content: Content) -> None:
            self._bucket.upload(
                f"{known.folder}/{name}", content if isinstance(content, bytes) else Path(content.path)
            )

        with known.lock:
            if known.segments is None or known.segments.ledger.epoch < version.epoch:
                known.segments = SegmentWriter(version.epoch, unique_names=True)
            elif known.segments.ledger.epoch > version.epoch:
                raise StaleEpoch(version.sandbox, version.epoch, known.segments.ledger.epoch)

            known.segments.put(version, upload, synced=True)
            listed = rules.as_listed(version, keep, known.segments.suffixes)
            if _apart(listed):
                upload(checkpoint_name(version.version), version.payload)

            before = known.head
            known.head = None  # unknown if the commit fails
            try:
                known.head = on_head(self._bucket, known.folder, rules.commit(before, listed, keep))
            except StaleEpoch:
                self._check_head(known.folder, version.version)
                raise
            assert known.head.value is not None
            known.newest = known.head.value.versions[0].version
            known.garbage |= before is None or before.value is None or _leaves_garbage(before.value, listed)

    def _check_head(self, folder: str, refused: Version) -> None:
        """Raise `OSError` unless a refused commit is explained by a later epoch or by the sandbox's destruction."""
        if read_head(self._bucket, folder) is not None:
            return
        root = self._bucket.read(ROOT).value
        if root is None or folder.encode() in root:
            # The write will be retried under the same names, so nothing may be deleted.
            raise OSError(f"the object {folder}/head is missing or damaged")

        segments = [key for key in self._bucket.keys(folder) if key.endswith(".segment")]
        self._bucket.delete([f"{folder}/{checkpoint_name(refused)}", *segments])

    def is_quick(self, version: CheckpointVersion) -> bool:
        """Return False: every write is a request."""
        return False

    def sync(self, sandbox: str) -> None:
        """Delete the objects that commits have superseded; the commits themselves are durable already."""
        known = self._known.get(sandbox)
        if known is None or not known.garbage:
            return
        committed = known.head  # read once: a commit in another thread clears it
        if committed is None or committed.value is None:
            return
        head = committed.value
        known.garbage = False

        def names() -> list[str]:
            return [key.rpartition("/")[2] for key in self._bucket.keys(known.folder)]

        def delete(names: list[str]) -> None:
            self._bucket.delete(f"{known.folder}/{name}" for name in names)

        try:
            stored = names()
            delete([checkpoint_name(one) for one in versions_in(stored) if rules.is_garbage(head, one)])
            if known.segments is not None and any(name.endswith(".segment") for name in stored):
                known.segments.collect([version.version for version in head.versions], names, delete)
        except OSError:  # the next sync deletes them
            known.garbage = True

    def trim(self, sandbox: str, keep: int) -> None:
        """Delete an idle sandbox's leftover objects."""
        self.sync(sandbox)

    def has_spec(self, sandbox: str) -> bool:
        """Return True: no instance starts before the registry has its sandbox."""
        return True

    def newest(self, sandbox: str) -> Version | None:
        """Return the newest version without a request: after the fence, only this node adds any."""
        known = self._known.get(sandbox)
        return None if known is None else known.newest

    def others(
        self,
        sandbox: str,
        known: Container[Version],
        progress: Callable[[int, int], object] = lambda *_: None,
    ) -> list[CheckpointVersion]:
        """Return the versions that are not in `known`; raise `OSError` if the store does not respond.

        `progress` is called with the bytes received and the total.
        """
        if sandbox not in self._known:
            return []
        folder = self._known[sandbox].folder
        head = read_head(self._bucket, folder) or Head(0)
        wanted = [one for one in head.versions if one.version not in known]
        ids = {id for one in wanted for id in ids_in(one.manifest)}
        received = 0
        total = sum(one.size for one in wanted if _apart(one)) + sum(map(size_of, ids))

        def blocks(name: str) -> Iterator[bytes]:
            nonlocal received
            for block in self._bucket.download(f"{folder}/{name}"):
                received += len(block)
                progress(received, total)
                yield block

        def load(listed: ListedVersion) -> CheckpointVersion:
            one = CheckpointVersion(**listed.head())
            if _apart(one):
                state = load_content(
                    blocks(checkpoint_name(one.version)), one.size, one.checksum, self._states
                )
                if state is None:
                    return damaged(sandbox, one.version)
                one = replace(one, payload=state)
            try:
                return segments.complete(one, listed.suffixes)
            except DamagedSegment as error:
                return damaged(sandbox, one.version, str(error))

        segments = SegmentReader(segment_name, self._states, blocks)
        return list(map(load, wanted))


def _leaves_garbage(head: Head, new: ListedVersion) -> bool:
    """Return whether committing `new` to `head` may leave objects that no listed version needs."""
    if _apart(new) and rules.is_garbage(head, new.version):
        return True
    return any(
        _apart(old) or (old.manifest, old.suffixes) != (new.manifest, new.suffixes) for old in head.versions
    )


def _apart(listed: CheckpointVersion) -> bool:
    """Return whether a listed version's state is stored as a separate object."""
    return len(listed.payload) != listed.size
