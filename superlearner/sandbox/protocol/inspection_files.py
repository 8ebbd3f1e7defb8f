"""The files through which a node inspects or halts a host whose event loop is blocked, and so reads no frames.

The node writes an `Inspect` to the host's temporary directory and sends it `SHOW_BLOCKING`. Python runs the signal's
handler in the middle of the blocking code, and the handler writes the `Inspected`. A `Halt` needs no signal: a server
looks for it during a long backlog. Each file holds one frame.
"""

import contextlib
from pathlib import Path

import msgpack

from superlearner.sandbox.protocol.codec import Codec, encode
from superlearner.sandbox.protocol.inspection import Inspect, Inspected
from superlearner.sandbox.protocol.stopping import Halt

_NAMES = {Inspect: ".inspection-request", Inspected: ".inspection-response", Halt: ".halt"}
_CODEC: Codec[Inspect | Inspected | Halt] = Codec(Inspect | Inspected | Halt)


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


def take[Filed: (Inspect, Inspected, Halt)](directory: str, kind: type[Filed]) -> Filed | None:
    """Read and delete the file for a kind of frame; return None if there is none, or it holds something else."""
    path = Path(directory, _NAMES[kind])
    with contextlib.suppress(OSError, ValueError):
        content = path.read_bytes()
        path.unlink()
        if isinstance(frame := _CODEC.decode(list(msgpack.unpackb(content))), kind):
            return frame
    return None
