"""Linux's calls for shared memory. They go through the C library, as conda's builds of Python lack most of them."""

import functools
import mmap
import os
import sys
from typing import Any

from superlearner._util.interrupts import suppress_errors

#: Bytes in a huge page, on x86-64 and on ARM with 4 KiB pages.
HUGE_PAGE = 2**21
#: ``MFD_CLOEXEC | MFD_ALLOW_SEALING``
_MFD_FLAGS = 0x3
_F_ADD_SEALS = 1033
_F_GET_SEALS = 1034
#: ``F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_WRITE``
_SEALS = 0xE
_MAP_FIXED = 0x10
_MADV_HUGEPAGE = 14
_MADV_POPULATE_READ = 22
_MADV_COLLAPSE = 25


def create(name: str) -> int:
    """Return the descriptor of a new ``memfd``; raise OSError if none is available."""
    if sys.platform != "linux" or not hasattr(_libc(), "memfd_create"):
        raise OSError("this system has no memfd_create")
    return _call("memfd_create", name.encode(), _MFD_FLAGS)


def seal(fd: int) -> None:
    """Make a ``memfd`` read-only for all processes."""
    _call("fcntl", fd, _F_ADD_SEALS, _SEALS)


def is_sealed(fd: int) -> bool:
    """Return whether a ``memfd`` is immutable; raise OSError for other kinds of file."""
    return _call("fcntl", fd, _F_GET_SEALS) & _SEALS == _SEALS


def allocate_huge_pages(fd: int, offset: int, count: int) -> None:
    """Extend a ``memfd`` by huge pages, which are much cheaper to fill, map and free; raise OSError before Linux 6.1.

    By default, Linux gives shared memory huge pages only by collapsing a range that has at least one small page.
    """
    size = count * HUGE_PAGE
    for end in range(offset + HUGE_PAGE, offset + size + 1, HUGE_PAGE):
        os.pwrite(fd, b"\0", end - 1)
    with mmap.mmap(-1, size + HUGE_PAGE, flags=mmap.MAP_PRIVATE) as reserved:
        start = -_address(reserved) % HUGE_PAGE
        _call(
            "mmap", _address(reserved) + start, size, mmap.PROT_READ, mmap.MAP_SHARED | _MAP_FIXED, fd, offset
        )
        reserved.madvise(_MADV_COLLAPSE, start, size)


def map_into(reserved: mmap.mmap, fd: int, offset: int) -> None:
    """Replace anonymous memory with a part of a file, copy-on-write.

    `mmap.mmap` would keep a descriptor open for as long as the application keeps the array. So it only reserves the
    addresses, and owns them.
    """
    access = mmap.PROT_READ | mmap.PROT_WRITE
    _call("mmap", _address(reserved), len(reserved), access, mmap.MAP_PRIVATE | _MAP_FIXED, fd, offset)
    with suppress_errors(OSError):  # before Linux 5.14
        reserved.madvise(_MADV_POPULATE_READ)  # cheaper than page faults


def prefer_huge_pages(memory: mmap.mmap) -> None:
    """Ask for huge pages in anonymous memory, as NumPy does."""
    with suppress_errors(OSError):
        memory.madvise(_MADV_HUGEPAGE)


def _address(memory: mmap.mmap) -> int:
    import ctypes

    return ctypes.addressof(ctypes.c_char.from_buffer(memory))


def _call(name: str, *args: Any) -> int:
    import ctypes

    result: int = getattr(_libc(), name)(*args)
    if result == -1:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


@functools.cache
def _libc() -> Any:
    from ctypes import CDLL, c_int, c_long, c_size_t, c_ssize_t, c_void_p

    libc = CDLL(None, use_errno=True)
    libc.mmap.restype = c_ssize_t
    libc.mmap.argtypes = (c_void_p, c_size_t, c_int, c_int, c_int, c_long)
    return libc
