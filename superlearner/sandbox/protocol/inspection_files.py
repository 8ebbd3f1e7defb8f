"""The files through which a node inspects or halts a host whose event loop is blocked, and so reads no frames.

The node writes an `Inspect` to the host's temporary directory and sends it `SHOW_BLOCKING`. Python runs the signal's
handler in the middle of the blocking code, and the handler writes the `Inspected`. A `Halt` needs no signal: a server
looks for it during a long backlog. Nor does a `BatchProgress`, which the host writes before each call of a batch. Each
file holds one frame.
"""

import contextlib
import os
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TypeAlias

import msgpack

from superlearner._util.os_compat.file_io import open_private, write_at_start
from superlearner.sandbox.protocol.actors import BatchProgress
from superlearner.sandbox.protocol.codec import Codec, encode
from superlearner.sandbox.protocol.inspection import Inspect, Inspected
from superlearner.sandbox.protocol.stopping import Halt

_NAMES = {
    Inspect: ".inspection-request",
    Inspected: ".inspection-response",
    Halt: ".halt",
    BatchProgress: ".batch-progress",
}
_Filed: TypeAlias = Inspect | Inspected | Halt | BatchProgress
_CODEC: Codec[_Filed] = Codec(_Filed)


def put(directory: str, frame: Inspect | Inspected | Halt) -> bool:
    """Write a frame's file atomically; return False if that fails, as on a full disk or in a simulation."""
    name = _NAMES[type(frame)]
    draft = Path(directory, f"{name}.draft")
    try:
        draft.write_bytes(msgpack.packb(encode(frame)))
        draft.replace(Path(directory, name))
    except OSError:
        return False
    return True


@contextlib.contextmanager
def overwriting(directory: str) -> Iterator[Callable[[BatchProgress], None]]:
    """Yield a function that writes in place, as `put` would take longer than a call. Both may raise OSError."""
    pack = msgpack.Packer(buf_size=256).pack  # the default buffer would be mapped anew each time
    handle = open_private(f"{directory}/{_NAMES[BatchProgress]}", os.O_WRONLY | os.O_CREAT)
    size = None

    def write(frame: BatchProgress) -> None:
        nonlocal size
        content = pack(encode(frame))
        if size != len(content):
            os.ftruncate(handle, size := len(content))
        write_at_start(handle, content)

    try:
        yield write
    finally:
        os.close(handle)


def take[Filed: _Filed](directory: str, kind: type[Filed]) -> Filed | None:
    """Read and delete the file for a kind of frame; return None if there is none, or it holds something else."""
    path = Path(directory, _NAMES[kind])
    with contextlib.suppress(OSError, ValueError):
        content = path.read_bytes()
        path.unlink()
        if isinstance(frame := _CODEC.decode(list(msgpack.unpackb(content))), kind):
            return frame
    return None
