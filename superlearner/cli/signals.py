"""Handle Ctrl-C, SIGTERM and a closed terminal alike: clean up, then exit."""

import asyncio
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType

_STOPPING = tuple(getattr(signal, name) for name in ("SIGINT", "SIGTERM", "SIGHUP") if hasattr(signal, name))


@contextmanager
def stops_cleanly() -> Iterator[None]:
    """Raise `KeyboardInterrupt` in the block at the first stop signal, and ignore later ones.

    A second Ctrl-C would otherwise abort the cleanup and leave processes behind. All its steps have timeouts.
    """
    asked = False

    def stop(number: int, frame: FrameType | None) -> None:
        nonlocal asked
        if not asked:
            asked = True
            raise KeyboardInterrupt

    before = {number: signal.signal(number, stop) for number in _STOPPING}
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


async def asked_to_stop() -> None:
    """Return at the first stop signal, and ignore later ones; for use within `stops_cleanly`.

    It waits for an event, because a request handler that happens to be running could swallow an exception.
    """
    loop = asyncio.get_running_loop()
    asked = asyncio.Event()

    def stop(number: int, frame: FrameType | None) -> None:
        if not asked.is_set():
            loop.call_soon_threadsafe(asked.set)

    for number in _STOPPING:
        signal.signal(number, stop)
    try:
        await asked.wait()
    finally:
        asked.set()
