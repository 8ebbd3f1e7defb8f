"""Large states of a single-node cluster, held by the control plane in unlinked files.

The kernel deletes them with the process, so a killed scheduler leaves nothing behind. Segments, which may be numerous,
are held in memory.
"""

import io
import os
import tempfile
import threading
import weakref
from collections.abc import Callable, Coroutine, Mapping
from functools import partial
from pathlib import Path
from typing import IO, Any

from superlearner._util.os_compat.file_io import MOVES_OPEN_FILES
from superlearner._util.paths import recreate_private
from superlearner.cluster.node.state_copies import copy_blocks, gather_segments
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.durability.segments import SegmentId, size_of, verified
from superlearner.sandbox.state_files import BLOCK, StateFile


class HeldState(StateFile):
    """A state in an open, possibly unlinked file, which is closed with the last reference.

    >>> file = tempfile.TemporaryFile()
    >>> file.write(b"state")
    5
    >>> file.flush()
    >>> state = HeldState(file, checksum=0)
    >>> len(state), bytes(state), list(state.blocks())
    (5, b'state', [b'state'])
    """

    def __init__(self, file: IO[bytes], checksum: int) -> None:
        self.path = ""  # nodes are sent its content
        self.checksum = checksum
        self._file = file
        self._reading = threading.Lock()
        weakref.finalize(self, file.close)

    def __len__(self) -> int:
        return os.fstat(self._file.fileno()).st_size

    def __bytes__(self) -> bytes:
        return b"".join(self.blocks())

    def read(self, offset: int, size: int = BLOCK) -> bytes:
        """Return up to `size` bytes from `offset` on."""
        with self._reading:
            self._file.seek(offset)
            return self._file.read(size)


def hold_here(head: Mapping[str, Any]) -> CheckpointVersion | None:
    """Open the state file named in a `CheckpointVersion.head`; None if it is not accessible from here."""
    if not MOVES_OPEN_FILES:  # its node could not delete it
        return None
    try:
        return _version(head, open(head["payload"], "rb", buffering=0))  # noqa: PTH123 - held open
    except OSError:  # another machine or user
        return None


async def hold_copy(
    head: Mapping[str, Any],
    read: Callable[[int], Coroutine[Any, Any, bytes]],
    segment: Callable[..., Coroutine[Any, Any, Any]] | None = None,
    before: CheckpointVersion | None = None,
    directory: str | None = None,
) -> CheckpointVersion:
    """Copy a state block by block with ``read(offset)``; raise OSError if it is incomplete.

    `segment` is the node's command of that name, used for the segments that the version `before` lacks. The file is
    created in `directory`, by default the temporary one.
    """
    if segment is not None and "manifest" in head:
        held = [] if before is None else [before]
        head = {
            **head,
            "segments": await gather_segments(head["manifest"], held, partial(_hold_segment, segment)),
        }
    if isinstance(head["payload"], bytes):
        return CheckpointVersion(**head)
    if directory is not None:
        recreate_private(Path(directory))
    file = tempfile.TemporaryFile(buffering=0, dir=directory)  # noqa: SIM115 - held open
    try:
        await copy_blocks(head["size"], read, file)
    except BaseException:
        file.close()
        raise
    return _version(head, file)


async def _hold_segment(segment: Callable[..., Coroutine[Any, Any, Any]], id: SegmentId) -> bytes:
    found = await segment(id)
    if isinstance(found, bytes):
        return verified(id, found)
    content = io.BytesIO()
    await copy_blocks(size_of(id), partial(segment, id), content)
    return verified(id, content.getvalue())


def _version(head: Mapping[str, Any], file: IO[bytes]) -> CheckpointVersion:
    state = HeldState(file, head["checksum"])
    if len(state) != head["size"]:
        raise OSError(f"a state has {len(state):,} bytes of {head['size']:,}")
    return CheckpointVersion(**{**head, "payload": state})
