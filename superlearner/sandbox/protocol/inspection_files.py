"""The files through which a node inspects or halts a host whose event loop is blocked, and so reads no frames.

The node writes the request to the host's temporary directory and sends it `SHOW_BLOCKING`. Python runs the signal's
handler in the middle of the blocking code, and the handler writes the response. Each file holds one frame.
"""

from __future__ import annotations

import contextlib
from pathlib import Path
from typing import Any

import msgpack

REQUEST = ".inspection-request"
RESPONSE = ".inspection-response"
#: The number of an order to begin no further message. It needs no signal: a server looks for it during a long backlog.
HALT = ".halt"


def put(directory: str, name: str, frame: list[Any]) -> bool:
    """Write a file atomically; return False if that fails, as on a full disk or in a simulation."""
    draft = Path(directory, f"{name}.draft")
    try:
        draft.write_bytes(msgpack.packb(frame))
        draft.replace(Path(directory, name))
    except OSError:
        return False
    return True


def take(directory: str, name: str) -> list[Any] | None:
    """Read and delete a file; return None if there is none."""
    path = Path(directory, name)
    with contextlib.suppress(OSError, ValueError):
        content = path.read_bytes()
        path.unlink()
        return list(msgpack.unpackb(content))
    return None
