"""The checkpoints in the state directory, as nodes read and write them."""

import os
import threading
from collections import defaultdict
from collections.abc import Container
from contextlib import suppress
from functools import partial
from pathlib import Path

from superlearner._util.os_compat.file_io import sync_file, sync_folder
from superlearner._util.os_compat.id_names import portable_name
from superlearner._util.os_compat.own_files import refuse_replaced
from superlearner.cluster.storage.file_format import (
    checkpoint_name,
    damaged,
    raise_version,
    read_checkpoint,
    read_version,
    stored_versions,
    write_checkpoint,
    write_segment,
)
from superlearner.cluster.storage.privacy import SANDBOXES
from superlearner.cluster.storage.segment_files import DamagedSegment, SegmentReader, SegmentWriter
from superlearner.cluster.storage.staged_files import stages
from superlearner.cluster.storage.state_dir import SPEC, STORED
from superlearner.core.durability.checkpoints import (
    CheckpointVersion,
    Content,
    DamagedCheckpoint,
    TornCheckpoint,
    UnreadableCheckpoint,
)
from superlearner.core.durability.retention import Retention, Version
from superlearner.core.durability.segments import segment_name
from superlearner.errors import StaleEpoch
from superlearner.sandbox.state_files import StateFolder

_STAGED_SPECS = [path.name for path in stages(Path(SPEC))]


class CheckpointFiles:
    """Reads and writes checkpoint files; all methods block, and may be called from any thread.

    The control plane creates and removes a sandbox's folder; a write after its removal is refused. A file that
    `Retention` releases is reused for the next version: creating a file takes ten times as long as the rest of a write,
    and a checkpoint may be written for every reply.

    Large states are read into `states`, or without it into memory.
    """

    remote = False

    def __init__(self, path: str | os.PathLike[str], states: StateFolder | None = None) -> None:
        self.path = os.fspath(path)
        self._sandboxes = f"{self.path}/{SANDBOXES}"
        self._states = states
        self._retention: defaultdict[str, Retention] = defaultdict(Retention)
        #: By sandbox and epoch, for those with segments in their folder.
        self._segments: dict[tuple[str, int], SegmentWriter] = {}
        #: Guards `_retention`; never held during I/O.
        self._lock = threading.Lock()

    def put(self, version: CheckpointVersion, keep: int, *, sync: bool = False) -> None:
        """Write a version, retaining `keep` others and the last synced one; with `sync`, also fsync it.

        Raises `StaleEpoch` if the sandbox was destroyed or has a later epoch, and `OSError` if the write fails.
        """
        refuse_replaced(self._sandboxes)
        sandbox = version.sandbox
        folder = self._folder(sandbox)
        stored = stored_versions(folder)
        stored_epoch = stored[0][0] if stored else version.epoch
        if stored_epoch > version.epoch:
            raise StaleEpoch(sandbox, version.epoch, stored_epoch)
        if not sync and version.version in stored:
            return  # its file may be the synced one
        if not stored:  # an earlier sandbox may have had this id
            with self._lock:
                self._retention.pop(sandbox, None)
            self._segments.pop((sandbox, version.epoch), None)

        released = self._release(sandbox, folder, stored, keep)
        reused = released.pop() if released else None
        _delete(released)
        try:
            if sync:
                self._sync_spec(sandbox, folder)
            new_epoch = stored_epoch < version.epoch
            if version.manifest or self._segments or new_epoch:
                self._put_segments(version, first=new_epoch or not stored, sync=sync)
            write_checkpoint(f"{folder}/{checkpoint_name(version.version)}", version, reused, sync=sync)
            refuse_replaced(
                self._sandboxes
            )  # again, or a reply would rely on a file in another user's folder
        except FileNotFoundError:
            refuse_replaced(self._sandboxes)
            if not Path(self._sandboxes).is_dir():  # unmounted or deleted as a whole
                raise
            raise StaleEpoch(sandbox, version.epoch) from None

        with self._lock:
            retention = self._retention[sandbox]
            first = retention.last_synced is None
            if sync:
                retention.synced(version.version)
            else:
                retention.written(version.version)
        if first:  # once, not on every write
            with suppress(OSError):
                Path(folder, STORED).touch(mode=0o600)
        if sync:
            _mark_synced(folder, version.version)

    def _put_segments(self, version: CheckpointVersion, *, first: bool, sync: bool) -> None:
        folder = Path(self._folder(version.sandbox))
        key = (version.sandbox, version.epoch)
        if key not in self._segments:
            # An epoch without segments still has to delete those of earlier ones.
            if not version.manifest and not (first and any(folder.glob("*.segment"))):
                return
            self._segments[key] = SegmentWriter(version.epoch)

        def write(name: str, content: Content) -> None:
            write_segment(f"{folder}/{name}", content, sync=sync)

        if self._segments[key].put(version, write, synced=sync) and sync:
            sync_folder(folder)

    def is_quick(self, version: CheckpointVersion) -> bool:
        """Return whether `put` has no segments to write or release."""
        segments = self._segments.get((version.sandbox, version.epoch))
        return not version.manifest if segments is None else segments.has(version)

    def forget_ended(self, instances: Container[tuple[str, int]]) -> None:
        """Drop the cached segment state of idle sandboxes that are not among `instances`."""
        for key in list(self._segments):
            if key not in instances and key[0] not in self._retention:
                self._segments.pop(key, None)

    def _delete_segments(self, sandbox: str) -> None:
        folder = self._folder(sandbox)
        with suppress(OSError):  # retried next time
            refuse_replaced(self._sandboxes)
            stored = stored_versions(folder) if self._segments else []
            if stored and (segments := self._segments.get((sandbox, stored[0][0]))):
                names = partial(os.listdir, folder)
                segments.collect(stored, names, lambda names: _delete([f"{folder}/{name}" for name in names]))

    def _sync_spec(self, sandbox: str, folder: str) -> None:
        """Sync the spec in case the control plane has not yet: a checkpoint is useless without it."""
        with self._lock:
            first = self._retention[sandbox].last_synced is None
        for name in (*_STAGED_SPECS, SPEC) if first else _STAGED_SPECS:
            if first or os.access(f"{folder}/{name}", os.F_OK):  # cheaper than the exception
                with suppress(FileNotFoundError):
                    sync_file(f"{folder}/{name}")
        if first:
            sync_folder(self._sandboxes)

    def sync(self, sandbox: str) -> None:
        """Sync the newest version that was written here; after an OSError only `put` with `sync` can be trusted."""
        refuse_replaced(self._sandboxes)
        with self._lock:
            retention = self._retention[sandbox]
            version = retention.begin_sync()
        self._delete_segments(sandbox)
        if version is None:
            return
        with suppress(FileNotFoundError):  # destroyed, or a later owner has synced a newer one
            if (segments := self._segments.get((sandbox, version[0]))) is not None:
                segments.sync(lambda name: sync_file(f"{self._folder(sandbox)}/{name}"))
            sync_file(self._file(sandbox, version))
            sync_folder(self._folder(sandbox))
            with self._lock:
                retention.synced(version)
            _mark_synced(self._folder(sandbox), version)

    def trim(self, sandbox: str, keep: int) -> None:
        """Delete an idle sandbox's spare files, and drop its cached state."""
        folder = self._folder(sandbox)
        with suppress(OSError):  # the next write reports it
            refuse_replaced(self._sandboxes)
            _delete(self._release(sandbox, folder, stored_versions(folder), keep))
        self._delete_segments(sandbox)
        with self._lock:
            if self._retention[sandbox].due is None:
                del self._retention[sandbox]

    def _release(self, sandbox: str, folder: str, stored: list[Version], keep: int) -> list[str]:
        with self._lock:
            released = self._retention[sandbox].release(stored, keep)
        return [f"{folder}/{checkpoint_name(old)}" for old in released]

    def _folder(self, sandbox: str) -> str:
        return f"{self._sandboxes}/{portable_name(self._sandboxes, sandbox)}"

    def _file(self, sandbox: str, version: Version) -> str:
        return f"{self._folder(sandbox)}/{checkpoint_name(version)}"

    def has_spec(self, sandbox: str) -> bool:
        """Return whether the next run can restore a sandbox, with its newest application."""
        return os.access(f"{self._folder(sandbox)}/{SPEC}", os.F_OK)

    def newest(self, sandbox: str) -> Version | None:
        """Return the (epoch, seq) of a sandbox's newest version."""
        return next(iter(stored_versions(self._folder(sandbox))), None)

    def others(self, sandbox: str, known: Container[Version]) -> list[CheckpointVersion]:
        """Return the versions of a sandbox that are not in `known`.

        A damaged one has a wrong checksum. It is a `TornCheckpoint` if it was never synced.
        """
        refuse_replaced(self._sandboxes)
        folder = self._folder(sandbox)
        segments = SegmentReader(lambda *which: f"{folder}/{segment_name(*which)}", self._states)
        return [self._read(sandbox, one, segments) for one in stored_versions(folder) if one not in known]

    def _read(self, sandbox: str, version: Version, segments: SegmentReader) -> CheckpointVersion:
        try:
            try:
                if found := read_checkpoint(Path(self._file(sandbox, version)), self._states):
                    return segments.complete(found)
                why = ""
            except DamagedSegment as error:
                why = str(error)
            synced = version <= self.last_synced(sandbox)
            return damaged(sandbox, version, why, DamagedCheckpoint if synced else TornCheckpoint)
        except (OSError, MemoryError) as error:
            kind = DamagedCheckpoint if isinstance(error, FileNotFoundError) else UnreadableCheckpoint
            return damaged(sandbox, version, f"it cannot be read: {str(error) or 'out of memory'}", kind)

    def last_synced(self, sandbox: str) -> Version:
        """Return the newest version that is known to be synced, by any node; (0, 0) if there is none."""
        return read_version(f"{self._folder(sandbox)}/{STORED}")


def _mark_synced(folder: str, version: Version) -> None:
    # The marker is not synced: a stale one is still older than every torn file.
    with suppress(OSError):
        raise_version(f"{folder}/{STORED}", version)


def _delete(paths: list[str]) -> None:
    for path in paths:
        with suppress(PermissionError):  # open on Windows: it is released again after the next sync
            Path(path).unlink(missing_ok=True)
