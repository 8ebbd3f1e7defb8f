"""States as private files: a host writes one, and nodes keep and copy it in blocks.

This way no event loop handles a large state in one piece, and nodes need no memory for it. Small states are bytes.

The pickling modules are imported lazily: ``superlearner stop`` only deletes such files.
"""

import contextlib
import itertools
import mmap
import os
import shutil
import tempfile
import weakref
import zlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple, Self

from superlearner._util.os_compat.file_io import delete, open_private, when_free
from superlearner._util.os_compat.files import held
from superlearner._util.paths import recreate_private
from superlearner.core.durability.checkpoints import LARGE
from superlearner.errors import CheckpointFailed

#: Size in bytes from which a state is kept as a file: sending it from process to process takes longer.
MIN_STATE_FILE_SIZE = LARGE // 4
#: Maximum bytes of a state that is sent inline if no file can be written; more would block the node too long.
MAX_INLINE_STATE_SIZE = 2**24
#: Bytes per read, send or write.
BLOCK = 2**19
#: Seconds by which the timestamp of a file may lag behind the clock.
_CLOCK_TICK = 0.02


class HostFile(NamedTuple):
    """A state or a segment that a host has written for its node: the arguments of `StateFolder.adopt`."""

    name: str
    size: int
    checksum: int


class StateFile:
    """A `LargeState` in a file that nothing else may change; it is deleted with the last reference to it."""

    def __init__(self, path: str, checksum: int) -> None:
        self.path = path
        self.checksum = checksum
        weakref.finalize(self, delete, path)

    def __len__(self) -> int:
        # The file may have been deleted with other temporary files.
        with contextlib.suppress(OSError):
            return os.stat(self.path).st_size  # noqa: PTH116 - paths are slower
        return 0

    def __bytes__(self) -> bytes:
        return Path(self.path).read_bytes()

    def read(self, offset: int, size: int = BLOCK) -> bytes:
        """Return up to `size` bytes from `offset` on."""
        with open(self.path, "rb", buffering=0) as file:  # noqa: PTH123 - paths are slower
            file.seek(offset)
            return file.read(size)

    def blocks(self) -> Iterator[bytes]:
        """Yield the content in blocks."""
        return (self.read(offset) for offset in range(0, len(self), BLOCK))


class StateWriter:
    """Writes a new state file in pieces, as the file of a pickler. Unless it is finished, the file is deleted."""

    def __init__(self, path: str) -> None:
        self.path = path
        self.size = 0
        self.checksum = 0
        self._finished = False
        recreate_private(Path(path).parent)
        self._file = open(path, "xb", buffering=0, opener=open_private)  # noqa: SIM115 - closed by `__exit__`

    def write(self, data: Any) -> int:
        """Append bytes, or an array that other threads may change meanwhile."""
        left = memoryview(data)
        for offset in range(0, len(left), BLOCK):
            block = left[offset : offset + BLOCK]
            if not isinstance(data, bytes):
                block = memoryview(bytes(block))
            self.checksum = zlib.crc32(block, self.checksum)
            while block:
                block = block[self._file.write(block) :]
        self.size += len(left)
        return len(left)

    def finish(self, size: int, checksum: int) -> StateFile:
        """Return the written state; raise OSError if its size or checksum differs."""
        if (self.size, self.checksum) != (size, checksum):
            raise OSError("the copied state does not match its checksum")
        self._finished = True
        return StateFile(self.path, checksum)

    def leave(self) -> HostFile:
        """Hand the file over to the node."""
        self._finished = True
        return HostFile(Path(self.path).name, self.size, self.checksum)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._file.close()
        if not self._finished:
            delete(self.path)


class StateFolder:
    """The state files of one node, in a new folder below `parent`."""

    def __init__(self, parent: str) -> None:
        self.path = tempfile.mkdtemp(prefix="states-", dir=parent)
        self._held = held(self.path)
        self._numbers = itertools.count(1)

    def new(self) -> StateWriter:
        """Create a file for a state from elsewhere."""
        return StateWriter(f"{self.path}/{next(self._numbers)}")

    def link(self, path: str, size: int, checksum: int) -> StateFile | None:
        """Hard-link the immutable file of another node on this machine; return None if it is not here."""
        own = f"{self.path}/{next(self._numbers)}"
        try:
            os.link(path, own)
        except OSError:  # on another machine or file system, or another user's
            return None
        state = StateFile(own, checksum)
        return state if len(state) == size else None

    def adopt(self, name: str, size: int, checksum: int) -> StateFile:
        """Take ownership of a host's file; raise `CheckpointFailed` if it is missing or has the wrong size."""
        path = f"{self.path}/{next(self._numbers)}"
        try:
            when_free(os.rename, f"{self.path}/{Path(name).name}", path)
        except OSError as error:
            raise CheckpointFailed(None, f"its state cannot be read: {error}") from error
        state = StateFile(path, checksum)
        if len(state) != size:
            raise CheckpointFailed(None, f"its state has {len(state):,} bytes instead of {size:,}")
        return state

    def changed_since(self, when: float) -> bool:
        """Return whether a file may have been added or deleted since a Unix time."""
        try:
            return os.stat(self.path).st_mtime >= when - _CLOCK_TICK  # noqa: PTH116 - paths are slower
        except OSError:
            return True

    def forget_host(self, pid: int) -> None:
        """Delete the unfinished files of a host that has exited."""
        for unfinished in Path(self.path).glob(f"{_HOST}{pid}-*"):
            delete(str(unfinished))

    def close(self) -> None:
        """Delete all files."""
        os.close(self._held)
        shutil.rmtree(self.path, ignore_errors=True)


_HOST = "host-"


def host_file(folder: str, pid: int, number: int) -> str:
    """Return the path for a state that the host `pid` writes for the node whose states are in `folder`."""
    return f"{folder}/{_HOST}{pid}-{number}"


def write_snapshot(path: str, snapshot: dict[str, Any]) -> HostFile:
    """Write a snapshot to a `host_file`."""
    from superlearner.pickling.objects.layouts import pickler_with_names

    with StateWriter(path) as writer:
        pickler_with_names(writer).dump(snapshot)
        return writer.leave()


def read_snapshot(path: str, checksum: int) -> Any:
    """Return the snapshot in a state file; raise `CheckpointFailed` if it is damaged."""
    with (
        open(path, "rb") as file,  # noqa: PTH123 - paths are slower
        mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as mapped,
    ):
        if zlib.crc32(mapped) != checksum:
            raise CheckpointFailed(None, "its checksum is wrong")
        with memoryview(mapped) as content:
            from superlearner.sandbox.payloads.payload import loads_snapshot

            return loads_snapshot(content)
