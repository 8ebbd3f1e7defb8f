"""`Blob`: the bytes of a large message, in memory that the processes of one machine can share.

On Linux it is a sealed ``memfd``: an anonymous, immutable file that the kernel frees when its last descriptor and
mapping are gone. So a crash leaves nothing behind. Elsewhere, and in a process that is short of file descriptors or may
not write such a file, it is ordinary memory.
"""

import _thread
import contextlib
import mmap
import os
import weakref
from collections.abc import Callable
from typing import Any

from superlearner._util.interrupts import raise_if_interrupt, suppress_errors
from superlearner.sandbox.payloads import shared_memory
from superlearner.sandbox.payloads.shared_memory import HUGE_PAGE

#: Bytes from which a part is mapped instead of copied.
_MAPPED = 2**19
#: Bytes from which freeing shared memory takes a millisecond, so that a thread does it.
_SLOW_TO_FREE = 2**22
#: A mapping keeps the whole blob alive, so only a part that makes up this share of it is mapped.
_MAPPED_SHARE = 15 / 16
#: Minimum size in bytes of a blob that may use the second quarter of this process's file descriptors.
_HUGE = 2**24
#: Number of huge pages that are allocated at a time.
_HUGE_PAGES = 4
#: Maximum bytes of one read; Linux reads less than 2 GiB per call.
_MAX_READ = 2**30
_shared: weakref.WeakSet[Blob] = weakref.WeakSet()


class Blob:
    """Bytes that are written once: `append` them, then `seal` the blob.

    >>> blob = Blob.create(6)
    >>> blob.append(b"abc"), blob.append(b"def"), blob.seal()
    (None, None, None)
    >>> blob.read(2, 3), blob.copy(0, 2)
    (b'cde', bytearray(b'ab'))

    It closes `fd`, the descriptor of its shared memory; without one, it uses ordinary memory.
    """

    #: For the finalizer, if an interrupt has come before `__init__`.
    fd: int | None = None

    def __init__(self, fd: int | None = None, size: int = 0) -> None:
        self.fd = fd
        self.size = size
        self._memory = bytearray()
        #: The end offsets of the allocated huge pages, and of the wanted ones.
        self._allocated = self._wanted = 0
        if fd is not None:
            _shared.add(self)

    @classmethod
    def create(cls, expected: int) -> Blob:
        """Return an empty blob for at least `expected` bytes."""
        with suppress_errors(OSError):  # no shared memory here, or no free descriptor
            fd = shared_memory.create("superlearner-message")
            blob = cls(fd)
            blob._wanted = expected - expected % HUGE_PAGE
            os.fchmod(fd, 0o600)
            if _within_budget(fd, expected):
                return blob
        return cls()

    @classmethod
    def adopt(cls, fd: int) -> Blob:
        """Take ownership of a descriptor from another process; raise OSError unless it is sealed shared memory."""
        blob = cls(fd, os.fstat(fd).st_size)
        if not shared_memory.is_sealed(fd):
            raise OSError("the shared memory of a message is not sealed")
        if not _within_budget(fd, blob.size):
            blob._unshare()
        return blob

    def append(self, data: Any) -> None:
        """Append a copy of a flat buffer of bytes."""
        rest = memoryview(data)
        while rest and self.fd is not None:
            try:
                written = os.write(self.fd, rest[: self._allocate(self.fd) or None])
            except OSError as error:  # the sandbox's disk limit also applies to this file
                raise_if_interrupt(error)
                self._unshare()
            else:
                self.size += written
                rest = rest[written:]
        self._memory += rest
        self.size += len(rest)

    def _allocate(self, fd: int) -> int:
        """Return the free bytes in its huge pages, after adding some if they are full; 0 if there are no more."""
        if self._allocated == self.size < self._wanted:
            count = min(_HUGE_PAGES, (self._wanted - self.size) // HUGE_PAGE)
            with suppress_errors(OSError):  # the rest gets small pages
                shared_memory.allocate_huge_pages(fd, self.size, count)
                self._allocated += count * HUGE_PAGE
        return max(0, self._allocated - self.size)

    def seal(self) -> None:
        """Make it read-only for all processes."""
        if self.fd is not None:
            shared_memory.seal(self.fd)

    def read(self, offset: int, size: int) -> bytes:
        """Return up to `size` bytes from `offset` on."""
        if self.fd is None or size > _MAX_READ:
            return bytes(self.copy(offset, min(size, self.size - offset)))
        return os.pread(self.fd, size, offset)

    def view(self, offset: int, size: int) -> memoryview:
        """Return up to `size` bytes from a page boundary on, without copying them."""
        if self.fd is None:
            return memoryview(self._memory)[offset : offset + size]
        return memoryview(_map(self.fd, offset, min(size, self.size - offset)))

    def copy(self, offset: int, size: int) -> bytearray | mmap.mmap:
        """Return a private, writable copy of a part; copy-on-write if the part is nearly the whole blob."""
        if self.fd is None:
            return self._memory[offset : offset + size]
        if size >= max(_MAPPED, self.size * _MAPPED_SHARE) and not offset % mmap.PAGESIZE:
            return _map(self.fd, offset, size)
        copy = bytearray(size) if size < HUGE_PAGE else _allocate(size)
        for start in range(0, size, _MAX_READ):
            os.preadv(self.fd, [memoryview(copy)[start : start + _MAX_READ]], offset + start)
        return copy

    def _unshare(self) -> None:
        self._memory = bytearray(self.copy(0, self.size))
        self._close()
        _shared.discard(self)

    def _close(self) -> None:
        fd = self.fd
        self.fd = None
        if fd is not None:
            _free(self.size, os.close, fd)

    __del__ = _close


class _Mapping(mmap.mmap):
    def __del__(self) -> None:
        if not self.closed:
            _free(len(self), self._unmap)

    def _unmap(self) -> None:
        # A view in the same garbage cycle may still hold it; it is then unmapped later.
        with contextlib.suppress(BufferError):
            self.close()


def _free(size: int, release: Callable[..., None], *args: Any) -> None:
    """Release shared memory without blocking the caller, which may be an event loop."""
    if size >= _SLOW_TO_FREE:
        with contextlib.suppress(RuntimeError):  # the interpreter is exiting, or there are too many threads
            _thread.start_new_thread(release, args)
            return
    release(*args)


def _within_budget(fd: int, size: int) -> bool:
    """Return whether the shared blobs, of which `fd` is the newest, leave enough descriptors to the application."""
    limit = os.sysconf("SC_OPEN_MAX")
    # A new descriptor has the lowest free number, so all below it are in use.
    nearly_exhausted = fd >= limit * 7 // 8
    max_blobs = limit // 2 if size >= _HUGE else limit // 4
    return not nearly_exhausted and len(_shared) <= max_blobs


def _allocate(size: int) -> mmap.mmap:
    memory = _Mapping(-1, size, flags=mmap.MAP_PRIVATE)
    shared_memory.prefer_huge_pages(memory)
    return memory


def _map(fd: int, offset: int, size: int) -> mmap.mmap:
    mapped = _Mapping(-1, size, flags=mmap.MAP_PRIVATE)
    shared_memory.map_into(mapped, fd, offset)
    return mapped
