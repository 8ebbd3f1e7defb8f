"""The checkpoints in an object store, as nodes read and write them.

A sandbox's folder holds its ``head`` object, and an ``<epoch>-<seq>.checkpoint`` object for each state that is too
large for the head. Such an object is just the pickled state; the head has its size and checksum.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Container, Iterator
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TypeVar

import msgpack

from superlearner.cluster.storage.bucket import Bucket
from superlearner.cluster.storage.file_format import checkpoint_name, damaged, sealed, unsealed, versions_in
from superlearner.core.durability import conditional_writes as rules
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.durability.conditional_writes import Head, Requests, Tagged
from superlearner.core.durability.retention import Version
from superlearner.errors import StaleEpoch
from superlearner.sandbox.protocol.frames import packed
from superlearner.sandbox.state_files import FILED, StateFolder

T = TypeVar("T")
ROOT = "root"


def on_head(bucket: Bucket, folder: str, requests: Requests[T]) -> T:
    """Execute a rule on the head object in `folder`."""
    return bucket.run(requests, f"{folder}/head", _pack, _unpack)


def read_head(bucket: Bucket, folder: str) -> Head | None:
    """Return the head object in `folder`; None if it is missing or damaged."""
    found = bucket.read(f"{folder}/head").value
    return None if found is None else _unpack(found)


def _pack(head: Head) -> bytes:
    return sealed(packed([head.epoch, [version.plain() for version in head.versions], head.lost]))


def _unpack(data: bytes) -> Head | None:
    if (body := unsealed(data)) is None:
        return None
    epoch, versions, lost = msgpack.unpackb(body)
    return Head(epoch, tuple(CheckpointVersion(**plain) for plain in versions), lost)


@dataclass
class _Known:
    """What a node knows about a sandbox's objects."""

    folder: str
    newest: Version | None
    head: Tagged[Head] | None = None
    #: Whether there may be state objects that the head does not list; an earlier owner may have left some.
    garbage: bool = True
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
        listed, key = rules.as_listed(version, keep), f"{known.folder}/{checkpoint_name(version.version)}"
        with known.lock:
            if listed is not version:
                state = version.payload
                self._bucket.upload(key, state if isinstance(state, bytes) else Path(state.path))
            before, known.head = known.head, None  # unknown if the commit fails
            try:
                known.head = on_head(self._bucket, known.folder, rules.commit(before, listed, keep))
            except StaleEpoch:
                self._check_head(known.folder, key)
                raise
            assert known.head.value is not None
            known.newest = known.head.value.versions[0].version
            known.garbage |= before is None or before.value is None or any(map(_apart, before.value.versions))

    def _check_head(self, folder: str, uploaded: str) -> None:
        """Raise `OSError` unless a refused commit is explained by a later epoch or by the sandbox's destruction."""
        if read_head(self._bucket, folder) is None:
            self._bucket.delete([uploaded])
            root = self._bucket.read(ROOT).value
            if root is None or folder.encode() in root:
                raise OSError(f"the object {folder}/head is missing or damaged")

    def sync(self, sandbox: str) -> None:
        """Delete the state objects that commits have superseded; the commits themselves are durable already."""
        known = self._known.get(sandbox)
        if known is None or not known.garbage or known.head is None or (head := known.head.value) is None:
            return
        known.garbage = False
        try:
            stored = versions_in(key.rpartition("/")[2] for key in self._bucket.keys(known.folder))
            old = (version for version in stored if rules.is_garbage(head, version))
            self._bucket.delete(f"{known.folder}/{checkpoint_name(version)}" for version in old)
        except OSError:  # the next sync deletes them
            known.garbage = True

    def trim(self, sandbox: str, keep: int) -> None:
        """Delete what is left over of a sandbox that has become idle."""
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
        """Return the versions that are not in `known`; raise `OSError` if the store does not answer.

        `progress` is called with the bytes received and the total.
        """
        if sandbox not in self._known:
            return []
        folder = self._known[sandbox].folder
        wanted = [
            one for one in (read_head(self._bucket, folder) or Head(0)).versions if one.version not in known
        ]
        received, total = 0, sum(one.size for one in wanted if _apart(one))

        def blocks(listed: CheckpointVersion) -> Iterator[bytes]:
            nonlocal received
            for block in self._bucket.download(f"{folder}/{checkpoint_name(listed.version)}"):
                received += len(block)
                progress(received, total)
                yield block

        return [self._load(one, blocks(one)) if _apart(one) else one for one in wanted]

    def _load(self, listed: CheckpointVersion, blocks: Iterator[bytes]) -> CheckpointVersion:
        with suppress(FileNotFoundError):
            if self._states is None or listed.size < FILED:
                return replace(listed, payload=b"".join(blocks))
            with self._states.new() as writer:
                for block in blocks:
                    writer.write(block)
                if (writer.size, writer.checksum) == (listed.size, listed.checksum):
                    return replace(listed, payload=writer.finish(listed.size, listed.checksum))
        return damaged(listed.sandbox, listed.version)


def _apart(listed: CheckpointVersion) -> bool:
    """Return whether the state of a listed version is an object of its own."""
    return len(listed.payload) != listed.size
