"""`Parcel`: a large pickled value, whose bytes stay outside the frames that carry it.

A frame has only its `Parcel.header`. The content is passed as shared memory on one machine
(`superlearner.sandbox.protocol.blob_exchange`) and in chunks between machines (`superlearner.cluster.wire.chunks`).
Arrays are out-of-band buffers (PEP 574), so they are copied once, into the blob.
"""

import io
import mmap
import pickle
from collections.abc import Iterable, Sequence
from typing import Any, NoReturn

import msgpack

from superlearner.sandbox.payloads.blob import Blob

#: Size in bytes from which a pickle, or one buffer in it, becomes a parcel.
LARGE = 2**17
#: The code of the msgpack extension type for parcels.
_EXTENSION = 1


class HoldsParcel(pickle.PicklingError):
    """A value contains a parcel, so it must be pickled by `Parcel.around`."""


class Parcel:
    """A pickle and its out-of-band buffers.

    >>> parcel = Parcel.of([pickle.dumps("text")], [])
    >>> parcel.load(), pickle.loads(bytes(parcel))
    ('text', 'text')
    >>> kind, inner = Parcel.around(("value", parcel)).load()
    >>> kind, inner.load()
    ('value', 'text')

    `spans` are the offset and size in `blob` of the pickle and of each buffer. A non-empty `envelope` is the pickle of
    a small value that contains the parcel of `blob`; this parcel then represents that value.
    """

    __slots__ = ("blob", "envelope", "spans")

    def __init__(self, blob: Blob, spans: Sequence[Sequence[int]], envelope: bytes = b"") -> None:
        self.blob = blob
        self.spans = spans
        self.envelope = envelope

    @classmethod
    def of(cls, pieces: Sequence[Any], buffers: Sequence[memoryview]) -> Parcel:
        """Copy the pieces of a pickle, and its buffers, into a new blob."""
        blob = Blob.create(size_of((*pieces, *buffers)))
        spans = []
        for part in (pieces, *([buffer] for buffer in buffers)):
            blob.append(bytes(-blob.size % mmap.PAGESIZE))  # mappings are page-aligned
            spans.append((blob.size, size_of(part)))
            for piece in part:
                blob.append(piece)
        blob.seal()
        return cls(blob, spans)

    @classmethod
    def around(cls, value: Any) -> Parcel:
        """Return the parcel of a small value that contains one parcel, without copying that."""
        file = io.BytesIO()
        pickler = _EnvelopePickler(file, 5)
        pickler.dump(value)
        return cls(pickler.inner.blob, pickler.inner.spans, file.getvalue())

    def load(self) -> Any:
        """Return the value; its arrays are writable copies."""
        if self.envelope:
            unpickler = _EnvelopeUnpickler(io.BytesIO(self.envelope))
            unpickler.inner = Parcel(self.blob, self.spans)
            return unpickler.load()
        data, *buffers = (self.blob.copy(*span) for span in self.spans)
        return pickle.loads(data, buffers=buffers)

    def header(self) -> msgpack.ExtType:
        """Return its placeholder in a frame."""
        return msgpack.ExtType(_EXTENSION, msgpack.packb((self.spans, self.envelope)))

    @classmethod
    def from_header(cls, header: bytes, blob: Blob) -> Parcel:
        """Return the parcel with the data of a `header`, and its content."""
        return cls(blob, *msgpack.unpackb(header))

    def __contains__(self, text: bytes) -> bool:
        """Return whether some bytes occur in the pickle, as ``in`` does for a small payload."""
        return self.blob.copy(*self.spans[0]).find(text) >= 0

    def __len__(self) -> int:
        return self.blob.size

    def __bytes__(self) -> bytes:
        """Return an ordinary pickle of the value, for checkpoints and simulated streams, which cannot hold parcels."""
        content = self.blob.read(0, self.blob.size)
        return pickle.dumps(Deferred(_load_inline, content, self.spans, self.envelope), 5)

    def __reduce__(self) -> NoReturn:
        raise HoldsParcel

    def __deepcopy__(self, memo: dict[int, Any]) -> Parcel:
        return self

    def __repr__(self) -> str:
        return f"<Parcel of {len(self):,} bytes>"


#: A serialised value.
Payload = bytes | Parcel


class Deferred:
    """Pickles as the result of a call, which is made when it is unpickled."""

    def __init__(self, function: Any, *args: Any) -> None:
        self._call = function, args

    def __reduce__(self) -> tuple[Any, ...]:
        return self._call


def size_of(pieces: Iterable[Any]) -> int:
    """Return the number of bytes in flat buffers."""
    return sum(map(len, pieces))


def _load_inline(content: bytes, spans: Sequence[Sequence[int]], envelope: bytes) -> Any:
    # Checkpoints refer to this function by its name.
    blob = Blob()
    blob.append(content)
    return Parcel(blob, spans, envelope).load()


class _EnvelopePickler(pickle.Pickler):
    inner: Parcel

    def persistent_id(self, obj: Any) -> int | None:
        if type(obj) is not Parcel:
            return None
        self.inner = obj
        return 0


class _EnvelopeUnpickler(pickle.Unpickler):
    inner: Parcel

    def persistent_load(self, pid: Any) -> Parcel:
        return self.inner
