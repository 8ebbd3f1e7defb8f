"""A node's lease in shared memory, which its processes can read and extend while the worker is blocked."""

import math
import os
from collections.abc import Callable
from contextlib import suppress
from typing import Any

#: The slots, each a double with a single writer: the worker (two), the renewer, the fork server (two).
_GRANTED, _INCARNATION, _RENEWED, _SUSPENDED_AT, _RESUMED_AT = range(5)
_SIZE = 5 * 8


class SharedLease:
    """The expiry of a lease, and when hosts were last suspended; all times are on the machine's monotonic clock.

    >>> lease = SharedLease()
    >>> lease.grant(3.0); lease.renew(4.0); lease.until
    4.0

    `descriptor` is the shared memory, from `create` in another process; without it, the lease is process-local.
    """

    def __init__(self, descriptor: int | None = None) -> None:
        self.descriptor = descriptor
        #: The file that other processes `open`, if it has one.
        self.path: str | None = None
        self._memory: Any = bytearray(_SIZE)
        if descriptor is not None:
            import mmap  # unavailable in a browser

            self._memory = mmap.mmap(descriptor, _SIZE)
        # Items of a view are written atomically, unlike with `struct.pack_into`.
        self._slots = memoryview(self._memory).cast("d")
        #: Called after each change of the expiry through this object.
        self.on_change: Callable[[], None] = lambda: None

    @classmethod
    def create(cls, directory: str | None = None) -> SharedLease:
        """Return an expired lease in new shared memory, or else in an unlinked file in `directory`."""
        from superlearner.sandbox.payloads import shared_memory

        try:
            descriptor = shared_memory.create("superlearner-lease")
        except OSError:
            import tempfile

            with tempfile.TemporaryFile(dir=directory) as file:
                descriptor = os.dup(file.fileno())
        os.write(descriptor, bytes(_SIZE))
        return cls(descriptor)

    @classmethod
    def create_in(cls, directory: str) -> SharedLease:
        """Return an expired lease in a new private file, for processes that inherit no descriptors."""
        import tempfile

        descriptor, path = tempfile.mkstemp(prefix="lease-", dir=directory)
        os.write(descriptor, bytes(_SIZE))
        lease = cls(descriptor)
        lease.path = path
        return lease

    @classmethod
    def open(cls, path: str) -> SharedLease:
        """Return the lease that another process has created in a file."""
        return cls(os.open(path, os.O_RDWR))

    def close(self) -> None:
        """Release the shared memory, and keep a private copy."""
        if self.descriptor is not None:
            shared = self._slots
            self._slots = memoryview(bytearray(self._slots)).cast("d")
            shared.release()
            self._memory.close()
            os.close(self.descriptor)
            self.descriptor = None
        if self.path is not None:
            with suppress(OSError):  # on Windows, the renewer may still have it open
                os.unlink(self.path)  # noqa: PTH108 - pathlib takes a megabyte

    @property
    def until(self) -> float:
        """The time of expiry."""
        return max(self._slots[_GRANTED], self._slots[_RENEWED])

    def grant(self, until: float) -> None:
        """Set the expiry that the worker has obtained."""
        self._slots[_GRANTED] = until
        self.on_change()

    def renew(self, until: float) -> None:
        """Set the expiry that the renewer has obtained."""
        self._slots[_RENEWED] = max(until, self._slots[_RENEWED])
        self.on_change()

    @property
    def incarnation(self) -> int:
        """The node incarnation whose lease the renewer extends."""
        return int(self._slots[_INCARNATION])

    @incarnation.setter
    def incarnation(self, incarnation: int) -> None:
        self._slots[_INCARNATION] = float(incarnation)

    @property
    def suspension(self) -> tuple[float, float]:
        """When the hosts were last suspended and resumed; infinity while they are suspended, zeros if never."""
        began = self._slots[_SUSPENDED_AT]
        ended = self._slots[_RESUMED_AT]
        return began, math.inf if began > ended else ended

    def suspended_since(self, time: float) -> bool:
        """Return whether the hosts were suspended at any moment after `time`."""
        return self.suspension[1] > time

    def suspended(self, now: float) -> None:
        """Record that the hosts are being suspended."""
        self._slots[_SUSPENDED_AT] = now

    def resumed(self, now: float) -> None:
        """Record that the hosts have been resumed."""
        self._slots[_RESUMED_AT] = now
