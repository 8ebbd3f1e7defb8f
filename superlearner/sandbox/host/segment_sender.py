"""Sends each segment of a host's checkpoints to its node once."""

import os
from collections.abc import Callable
from itertools import chain, count

from superlearner.core.durability.change_log import Store
from superlearner.core.durability.segments import SegmentId, ids_in
from superlearner.core.durability.used_ids import UsedIds
from superlearner.pickling.objects.durable_dict import Saving, all_small, any_exist
from superlearner.sandbox.protocol.checkpoints import Manifest, NewSegment
from superlearner.sandbox.state_files import (
    MAX_INLINE_STATE_SIZE,
    MIN_STATE_FILE_SIZE,
    HostFile,
    StateWriter,
    host_file,
)


class SegmentSender:
    """Tracks the segments that the node holds for this host: those of the last manifest, initially `restored`.

    They hold the items of each `DurableDict`, and the `used_ids`. Large ones are passed as files in `folder`, if
    there is one. `write` sends a frame.
    """

    def __init__(
        self,
        restored: bytes,
        folder: str | None,
        write: Callable[[NewSegment | Manifest], None],
        used_ids: UsedIds,
    ) -> None:
        self._used_ids = used_ids
        self._folder = folder
        self._write = write
        self._store: Store = dict.fromkeys(ids_in(restored))
        #: None forces a new manifest.
        self._manifest: list[SegmentId] | None = list(self._store)
        self._files = count(-1, -1)  # checkpoints have the positive numbers

    def in_use(self) -> bool:
        """Return whether the last checkpoint had segments, or the next one should."""
        return self._manifest != [] or not all_small()

    def begin(self) -> Saving | None:
        """Begin a checkpoint; return what to pass to `send`, or None if it can have no segments."""
        if self._used_ids.needs_segments:
            self._used_ids.seal(self._store)
        elif not any_exist() and self._manifest == []:
            return None
        return Saving(self._store)

    def send(self, saving: Saving) -> None:
        """Send the new segments and the manifest of a checkpoint, before the checkpoint itself."""
        needed = list(dict.fromkeys(chain(*saving.needed.values(), self._used_ids.segments)))
        # Segments left unsent by an error are kept for the next attempt.
        self._store = {id: self._store[id] for id in needed}
        if needed == self._manifest:
            return
        self._manifest = None
        for id, content in self._store.items():
            if content is not None:
                self._write(NewSegment(id=id, content=self._as_file(content) or content))
                self._store[id] = None
        self._write(Manifest(ids=b"".join(needed)))
        self._manifest = needed

    def _as_file(self, content: bytes) -> HostFile | None:
        if self._folder is None or len(content) < MIN_STATE_FILE_SIZE:
            return None
        try:
            with StateWriter(host_file(self._folder, os.getpid(), next(self._files))) as writer:
                writer.write(content)
                return writer.leave()
        except OSError:  # the disk is full, or the file size limit is too low
            if len(content) > MAX_INLINE_STATE_SIZE:
                raise
            return None

    def forget(self) -> None:
        """Send everything again with the next checkpoint: the node has lost a segment."""
        self._store = {}
        self._manifest = None
