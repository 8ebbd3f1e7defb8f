"""Handle Ctrl-C, SIGTERM and a closed terminal alike: clean up, then exit."""

import asyncio
import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType

_STOPPING = tuple(getattr(signal, name) for name in ("SIGINT", "SIGTERM", "SIGHUP") if hasattr(signal, name))


@contextmanager
def stops_cleanly(objects: Callable[[], bool] = lambda: False) -> Iterator[None]:
    """Raise `KeyboardInterrupt` in the block at the first stop signal, and ignore later ones.

    A second Ctrl-C would otherwise abort the cleanup and leave processes behind. All its steps have timeouts.
    Ctrl-C is ignored if ``objects()`` is true. The other signals are not, since nobody may be there to repeat them.
    """
    asked = False

    def stop(number: int, frame: FrameType | None) -> None:
        nonlocal asked
        if not asked and not (number == signal.SIGINT and objects()):
            asked = True
            raise KeyboardInterrupt

    before = {number: signal.signal(number, stop) for number in _STOPPING}
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


async def asked_to_stop(objects: Callable[[], bool] = lambda: False) -> None:
    """Return at the stop signal that would interrupt `stops_cleanly`, and ignore later ones; for use within that.

    It waits for a queue, because a request handler that happens to be running could swallow an exception.
    """
    loop = asyncio.get_running_loop()
    signals: asyncio.Queue[int] = asyncio.Queue()
    is_waiting = True

    def stop(number: int, frame: FrameType | None) -> None:
        if is_waiting:
            loop.call_soon_threadsafe(signals.put_nowait, number)

    for number in _STOPPING:
        signal.signal(number, stop)
    try:
        while await signals.get() == signal.SIGINT and await asyncio.to_thread(objects):
            pass
    finally:
        is_waiting = False
