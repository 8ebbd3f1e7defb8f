"""A node's checkpoints on its own disk, for the worker that its nanny starts next; used without a state directory.

The files need only survive a process crash, so they are never synced. Each sandbox has two slots, ``<id>.0`` and
``<id>.1``, written alternately: if the worker dies during a write, the other slot has the last confirmed version. A
large state is a hard link beside its slot, and the segments of both slots are files in ``<id>.segments``.
"""

import logging
import os
import shutil
import struct
import weakref
import zlib
from contextlib import suppress
from dataclasses import fields, replace
from functools import partial
from operator import attrgetter
from pathlib import Path

import msgpack

from superlearner._util.os_compat.file_io import delete, open_private, when_free, write_at_start
from superlearner._util.os_compat.id_names import id_of, local_name
from superlearner.cluster.storage.file_format import write_all, write_segment
from superlearner.cluster.storage.segment_files import SegmentReader
from superlearner.core.durability.checkpoints import CheckpointStore, CheckpointVersion
from superlearner.core.durability.segments import SegmentId, ids_in
from superlearner.sandbox.state_files import StateFolder

logger = logging.getLogger(__name__)
#: The size and CRC-32 of what follows. Size 0 marks a slot that is being written.
_HEADER = struct.Struct(">QI")
_STATE = ".state"
_SEGMENTS = ".segments"
_FIELDS = [field.name for field in fields(CheckpointVersion) if field.name not in ("segments", "source")]
_VALUES = attrgetter(*_FIELDS)
#: A write within one page is not torn by a signal.
_PAGE = 4096
#: Slots that stay open: every durable reply writes one on three nodes, and opening costs more than writing.
_MAX_OPEN = 64


class LocalReplicas(CheckpointStore):
    """A `CheckpointStore` that also keeps the two newest versions of each sandbox in files.

    Restores rely on a node never offering an older version in place of one that it has confirmed. So if a write fails
    or a file is damaged, the sandbox's other file is deleted too.

    The files of an earlier worker in `folder` are loaded. `states` must be on the same file system.
    """

    def __init__(self, folder: str, states: StateFolder) -> None:
        super().__init__()
        self._folder = folder
        #: The slot with the newest version of each sandbox.
        self._slots: dict[str, int] = {}
        #: The slots that have a large state.
        self._linked: set[str] = set()
        #: The manifest in each slot that has one.
        self._manifests: dict[str, bytes] = {}
        self._warned = False
        self._pack = msgpack.Packer(default=lambda _large_state: None).pack
        self._handles: dict[str, int] = {}
        weakref.finalize(self, _close_all, self._handles)
        for sandbox in {id_of(path.name.partition(".")[0]) for path in Path(folder).iterdir()}:
            try:
                segments = SegmentReader(partial(self._segment_path, sandbox), states)
                slots = [(self._read(sandbox, slot, states, segments), slot) for slot in (0, 1)]
                found = [(version, slot) for version, slot in slots if version is not None]
                for version, slot in sorted(found):
                    super().put(version)
                    self._slots[sandbox] = slot
            except Exception as error:  # damaged in any way
                logger.warning("superlearner: the local replica of %s is unusable: %s", sandbox, error)
                super().forget(sandbox)
            if not self.newest(sandbox):
                self._delete(sandbox)

    def put(self, version: CheckpointVersion, keep: int = 3) -> None:
        """Store a version as `CheckpointStore.put` does, and write it if it is the newest."""
        super().put(version, keep)
        if self._versions[version.sandbox][0] is not version:
            return
        try:
            self._write(version)
        except OSError as error:
            self._delete(version.sandbox)
            if not self._warned and Path(self._folder).exists():  # a nanny that closes removes it first
                self._warned = True
                logger.warning("superlearner: replicas will not outlive this worker: %s", error)

    def drop(self, sandbox: str, epoch: int | None = None) -> int:
        """Remove versions as `CheckpointStore.drop` does, and the files with the last one."""
        dropped = super().drop(sandbox, epoch)
        if dropped and not self.newest(sandbox):
            self._delete(sandbox)
        return dropped

    def _write(self, version: CheckpointVersion) -> None:
        slot = 1 - self._slots.get(version.sandbox, 1)
        path = f"{self._folder}/{local_name(version.sandbox)}.{slot}"
        body = self._pack(_VALUES(version))
        handle = self._handles.get(path) or self._open(path)
        new_manifest = version.manifest != self._manifests.get(path, b"")
        if new_manifest:
            self._add_segments(version)

        # The last write makes the slot valid: a small version as a whole, otherwise its header.
        commit = _HEADER.pack(len(body), zlib.crc32(body))
        if len(commit) + len(body) <= _PAGE and not version.large and path not in self._linked:
            commit += body
        else:
            os.lseek(handle, 0, os.SEEK_SET)
            write_all(handle, bytes(_HEADER.size) + body)
            self._link_state(path, version)
        if write_at_start(handle, commit) != len(commit):
            raise OSError(f"{path} was only partially written")

        self._slots[version.sandbox] = slot
        if new_manifest:
            self._manifests[path] = version.manifest
            self._delete_segments(version.sandbox)

    def _add_segments(self, version: CheckpointVersion) -> None:
        folder = Path(self._folder, local_name(version.sandbox) + _SEGMENTS)
        folder.mkdir(mode=0o700, exist_ok=True)
        present = set(os.listdir(folder))  # noqa: PTH208 - paths are slower
        for id, content in zip(ids_in(version.manifest), version.segments, strict=True):
            if id.hex() in present:
                continue
            if isinstance(content, bytes):
                write_segment(f"{folder}/{id.hex()}", content, sync=False)
            else:
                os.link(content.path, folder / id.hex())

    def _delete_segments(self, sandbox: str) -> None:
        """Delete the segments that neither slot needs."""
        path = f"{self._folder}/{local_name(sandbox)}"
        needed = {id.hex() for slot in (0, 1) for id in ids_in(self._manifests.get(f"{path}.{slot}", b""))}
        for name in set(os.listdir(path + _SEGMENTS)) - needed:  # noqa: PTH208
            delete(f"{path}{_SEGMENTS}/{name}")

    def _open(self, path: str) -> int:
        if len(self._handles) >= _MAX_OPEN:
            _close_all(self._handles)
        handle = self._handles[path] = open_private(path, os.O_WRONLY | os.O_CREAT)
        return handle

    def _link_state(self, path: str, version: CheckpointVersion) -> None:
        if path in self._linked:
            self._linked.remove(path)
            delete(path + _STATE)
        if not isinstance(version.payload, bytes):
            self._linked.add(path)
            os.link(version.payload.path, path + _STATE)

    def _segment_path(self, sandbox: str, _epoch: int, id: SegmentId, _suffix: str) -> str:
        return f"{self._folder}/{local_name(sandbox)}{_SEGMENTS}/{id.hex()}"

    def _read(
        self, sandbox: str, slot: int, states: StateFolder, segments: SegmentReader
    ) -> CheckpointVersion | None:
        """Return the version in a slot; None if it has none, or an unfinished one, which was never confirmed."""
        path = f"{self._folder}/{local_name(sandbox)}.{slot}"
        data = b""
        self._linked.add(path)  # it may have a state file
        with suppress(FileNotFoundError):
            data = Path(path).read_bytes()
        if not any(data[: _HEADER.size]):
            return None
        size, checksum = _HEADER.unpack_from(data)
        body = data[_HEADER.size : _HEADER.size + size]
        if zlib.crc32(body) != checksum:
            raise OSError(f"the checksum of {path} is wrong")
        stored = dict(
            zip(_FIELDS, msgpack.unpackb(body), strict=False)
        )  # earlier releases wrote fewer fields
        version = segments.complete(CheckpointVersion(**stored))
        self._manifests[path] = version.manifest
        if not version.large:
            return version
        state = states.link(path + _STATE, version.size, version.checksum)
        if state is None:
            raise OSError(f"{path}{_STATE} is missing or incomplete")
        return replace(version, payload=state)

    def _delete(self, sandbox: str) -> None:
        newest = self._slots.pop(sandbox, 0)
        for slot in (1 - newest, newest):  # oldest first: it must never remain alone
            path = f"{self._folder}/{local_name(sandbox)}.{slot}"
            self._linked.discard(path)
            self._manifests.pop(path, None)
            if path in self._handles:
                os.close(self._handles.pop(path))
            with suppress(OSError):
                when_free(os.unlink, path)
            delete(path + _STATE)
        shutil.rmtree(f"{self._folder}/{local_name(sandbox)}{_SEGMENTS}", ignore_errors=True)


def _close_all(handles: dict[str, int]) -> None:
    while handles:
        os.close(handles.popitem()[1])
