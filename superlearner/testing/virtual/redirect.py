"""Redirects standard output and ``os.getpid`` for one thread, so that a simulation can run beside other code."""

from __future__ import annotations

import os
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, TextIO


class _Redirection(threading.local):
    output: TextIO | None = None
    pid: int | None = None


class _Stream:
    """Stands in for a standard stream, and forwards to the current thread's output if it has one."""

    original: TextIO

    def __init__(self, original: TextIO) -> None:
        vars(self)["original"] = original

    def __getattr__(self, name: str) -> Any:
        return getattr(_thread.output or self.original, name)

    def __setattr__(self, name: str, value: Any) -> None:
        setattr(_thread.output or self.original, name, value)  # IPython replaces `write` during each cell


_thread = _Redirection()
_lock = threading.RLock()
#: One item for each open `redirected` block, in any thread.
_blocks: list[None] = []
#: The stand-ins outlive their use: `print` holds no reference to the stream that it writes to.
_streams: dict[str, _Stream] = {}
_os_getpid = os.getpid


def _getpid() -> int:
    return _thread.pid or _os_getpid()


@contextmanager
def redirected(output: TextIO, pid: int | None = None) -> Iterator[None]:
    """Send what this thread prints in the block to `output`, and let ``os.getpid()`` return `pid` to it."""
    before = _thread.output, _thread.pid
    _install()
    try:
        _thread.output, _thread.pid = output, pid
        yield
    finally:
        _thread.output, _thread.pid = before
        _uninstall()


def _install() -> None:
    with _lock:
        _blocks.append(None)
        os.getpid = _getpid
        for name in ("stdout", "stderr"):
            stream = getattr(sys, name)
            if stream is not None and not isinstance(stream, _Stream):
                if name not in _streams or _streams[name].original is not stream:
                    _streams[name] = _Stream(stream)
                setattr(sys, name, _streams[name])


def _uninstall() -> None:
    with _lock:
        _blocks.pop()
        if not _blocks:
            os.getpid = _os_getpid
            for name in ("stdout", "stderr"):
                if isinstance(stream := getattr(sys, name), _Stream):
                    setattr(sys, name, stream.original)
