r"""A fast path for Dask's wire format: the same bytes in a third of the time, for small messages.

Dask's `TCP` is built for arrays: it collects frames before writing, and reads the length of a message and each
array separately. Nearly all messages in a cluster are small and have no arrays. In Dask's format
(``distributed.comm.tcp``, ``distributed.protocol``) such a message is three numbers and a msgpack object. This
module writes it in one piece and reads it with one read. Dask's own functions decode all other messages.
Use it only if ``FAST_FRAMES.available``.

======================  ==========================================================================================
bytes                   meaning
======================  ==========================================================================================
8                       number of bytes that follow, without arrays that were written separately
8                       number of frames
8 for each frame        length of the frame
the rest                the frames; the first is a msgpack object that refers to the others
======================  ==========================================================================================

>>> encode("ping")
[b'\x15\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x05\x00\x00\x00\x00\x00\x00\x00\xa4ping']
"""

import struct
from typing import Any

import msgpack
from tornado.iostream import IOStream

from superlearner.cluster.dask_compat.features import FAST_FRAMES
from superlearner.cluster.dask_compat.reused_buffer import ReusedBuffer
from superlearner.sandbox.protocol.frames import packed, pieces

if FAST_FRAMES.available:
    from distributed.comm.utils import from_frames
    from distributed.protocol.serialize import msgpack_decode_default
    from distributed.protocol.utils import host_array, msgpack_opts, unpack_frames

#: Bytes to read ahead: the maximum of one TLS record.
_AHEAD = 2**14
#: Maximum bytes for one read: OpenSSL takes a C int.
_MAX_READ = 2**31 - 1
_LENGTH = struct.Struct("Q")
#: Header of a message with one frame.
_HEAD = struct.Struct("QQQ")
#: Bytes of `_HEAD` after the first number.
_BEHIND = 16


def encode(message: Any) -> list[bytes]:
    """Encode a message of msgpack types in Dask's format: one piece, or two for a large message.

    Raises TypeError, ValueError or OverflowError for other types.
    """
    body = packed(message)
    size = len(body)
    return pieces(_HEAD.pack(_BEHIND + size, 1, size), body)


class MessageReader:
    """Reads Dask messages from a stream; it must be the stream's only reader."""

    def __init__(self, stream: IOStream) -> None:
        self._stream = stream
        self._buffer = bytearray(_AHEAD)
        self._view = memoryview(self._buffer)
        #: The range of the buffer that is read but not consumed.
        self._start = 0
        self._end = 0

    async def read(self, *, deserialize: bool, deserializers: Any, allow_offload: bool) -> Any:
        """Read the next message; the options are those of ``distributed.comm.utils.from_frames``.

        Raises StreamClosedError or SSLError if the stream has closed, and EOFError for an invalid message.
        """
        while True:
            start = self._start
            end = self._end
            if end - start >= _HEAD.size:
                behind, frames, size = _HEAD.unpack_from(self._buffer, start)
                stop = start + 8 + behind
                if frames != 1 or behind != _BEHIND + size or stop - start > _AHEAD:
                    break
                if stop <= end:
                    self._start = stop
                    return msgpack.loads(
                        self._view[stop - size : stop],
                        object_hook=msgpack_decode_default,
                        use_list=False,
                        **msgpack_opts,
                    )
            elif end - start >= 8 and _LENGTH.unpack_from(self._buffer, start)[0] < _BEHIND:
                break
            if start:
                # Move the start of an incomplete message to the front, to make room for the rest.
                self._view[: end - start] = self._buffer[start:end]
                self._start = 0
                self._end = end - start
            self._end += await self._stream.read_into(self._view[self._end :], partial=True)  # type: ignore[arg-type]
        return await self._read_frames(deserialize, deserializers, allow_offload)

    async def _read_frames(self, deserialize: bool, deserializers: Any, allow_offload: bool) -> Any:
        """Read a message as Dask does, with a separate buffer per array so that each can be freed independently."""
        (size,) = _LENGTH.unpack(await self._take(8))
        frames, missing = unpack_frames(await self._take(size), partial=True)
        for length in missing:
            frames.append(await self._take(length))
        return await from_frames(
            frames, deserialize=deserialize, deserializers=deserializers, allow_offload=allow_offload
        )

    async def _take(self, size: int) -> memoryview:
        """Return the next `size` bytes in a separate buffer."""
        taken = ReusedBuffer.take(size) or host_array(size)
        ahead = min(size, self._end - self._start)
        taken[:ahead] = self._view[self._start : self._start + ahead]
        self._start += ahead
        while ahead < size:
            ahead += await self._stream.read_into(taken[ahead : ahead + _MAX_READ])  # type: ignore[arg-type]
        return taken
