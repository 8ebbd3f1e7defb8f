"""Reads a sandbox's output piece by piece, across restarts and migrations."""

import codecs
from typing import Any

from superlearner.sandbox.spawn.output import PAST_KEPT

#: Seconds that one reading waits for the sandbox's node.
_TIMEOUT = 10.0


class LogReader:
    """A position in the output of a `Sandbox`."""

    def __init__(self, sandbox: Any) -> None:
        self._sandbox = sandbox
        #: Offsets count within one epoch; 0 before the first reading.
        self._epoch = 0
        self._offset = 0
        self._tail = b""
        self._decode = codecs.getincrementaldecoder("utf-8")(errors="replace").decode

    async def read(self) -> str:
        """Return the output since the last reading; a line marks what the node has already dropped."""
        position = (self._epoch, self._offset)
        epoch, end, data = await self._sandbox._request(  # noqa: SLF001 - a part of the handle
            "instance", "output_after", (position, {}), _TIMEOUT, idempotent=True
        )
        start = self._offset if epoch == self._epoch else 0
        skipped = end - start - len(data) if self._epoch else 0
        if epoch != self._epoch:
            data = without_repetition(self._tail, data)
        self._epoch = epoch
        self._offset = end
        self._tail = (self._tail + data)[-PAST_KEPT:]
        note = f"\n--- {skipped:,} bytes skipped: the output came too fast ---\n" if skipped else ""
        return note + self._decode(data)


def without_repetition(read: bytes, output: bytes) -> bytes:
    r"""Return a new instance's output without the part that a migration has carried over and that was `read` before.

    >>> without_repetition(b"1\n2\n", b"2\n3\n--- migrated from alpha ---\n")
    b'3\n--- migrated from alpha ---\n'
    >>> without_repetition(b"ready\n", b"ready\n")  # a failover carries nothing over
    b'ready\n'
    """
    carried = output.rfind(b"--- migrated from ", 0, PAST_KEPT)
    overlap = next((size for size in range(carried, 0, -1) if read.endswith(output[:size])), 0)
    return output[overlap:]
