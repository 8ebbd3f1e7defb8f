"""Saves the allocation of each chunk of a large message."""

from collections import deque
from typing import ClassVar


class ReusedBuffer(bytearray):
    """A buffer for messages of about `SIZE` bytes. Workers release freed memory, so new buffers cost page faults."""

    #: A huge page, which is also mapped in one step.
    SIZE = 2**21
    _HEADERS = 2**12
    _spare: ClassVar[deque[ReusedBuffer]] = deque(maxlen=1)

    @classmethod
    def take(cls, size: int) -> memoryview | None:
        """Return a buffer that nothing else uses; None for a message of another size."""
        if not cls.SIZE <= size <= cls.SIZE + cls._HEADERS:
            return None
        try:
            return memoryview(cls._spare.pop())[:size]
        except IndexError:
            return memoryview(cls(cls.SIZE + cls._HEADERS))[:size]

    @classmethod
    def give_back(cls, frame: object) -> None:
        """Return a frame's buffer for reuse, if it came from `take`."""
        buffer = getattr(frame, "obj", None)
        if isinstance(buffer, cls):
            cls._spare.append(buffer)
