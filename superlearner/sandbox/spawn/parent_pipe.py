"""A spawned program's standard input: it carries settings, which may be secret, and closes when the parent exits."""

import os
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import IO, Any

import msgpack


def send_settings(pipe: IO[bytes] | None, settings: Any) -> None:
    """Write to a child's unbuffered standard input, unless the child has exited."""
    assert pipe is not None
    rest = msgpack.packb(settings, unicode_errors="surrogateescape")
    with suppress(OSError):
        while rest:
            rest = rest[pipe.write(rest) :]


def read_settings() -> Any:
    """Return what the parent has sent; exit if it has died first."""
    with open(0, "rb", buffering=0, closefd=False) as pipe:
        for settings in msgpack.Unpacker(pipe, unicode_errors="surrogateescape"):
            return settings
    raise SystemExit


def when_closed(then: Callable[[], object]) -> None:
    """Call `then` in a thread when the parent closes the pipe or exits."""
    # On Windows, a pending read of the standard input itself would block the loading of extension modules.
    pipe = take_descriptor(0)

    def wait() -> None:
        os.read(pipe, 1)
        then()

    threading.Thread(target=wait, name="superlearner-parent-pipe", daemon=True).start()


def take_descriptor(standard: int) -> int:
    """Replace a standard stream with the null device; return a descriptor of it that no child inherits."""
    private = os.dup(standard)
    nothing = os.open(os.devnull, os.O_RDWR)
    os.dup2(nothing, standard)
    os.close(nothing)
    return private
