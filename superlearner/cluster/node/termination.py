"""Closes a worker on SIGTERM, so that its sandboxes are saved.

Dask does that only through a nanny; a worker that receives the signal directly would exit immediately.
"""

from __future__ import annotations

import asyncio
import os
import signal
import threading
from collections.abc import Callable
from typing import TYPE_CHECKING

from superlearner.cluster.dask_compat import servers

if TYPE_CHECKING:
    from distributed import Worker


def close_on_sigterm(worker: Worker) -> Callable[[], None]:
    """Delay the effect of SIGTERM until the worker has closed; return the function that undoes this.

    A program that handles the signal itself is left alone.
    """
    previous = signal.getsignal(signal.SIGTERM)
    pid = os.getpid()
    loop = asyncio.get_running_loop()
    closing: list[asyncio.Task[object]] = []

    def restore() -> None:
        if signal.getsignal(signal.SIGTERM) is on_signal:
            signal.signal(signal.SIGTERM, previous)

    def pass_on(_: object = None) -> None:
        restore()
        signal.raise_signal(signal.SIGTERM)

    def close() -> None:
        if not closing:
            closing.append(loop.create_task(servers.close_worker(worker, "signal-15")))
            closing[0].add_done_callback(pass_on)

    def on_signal(*_: object) -> None:
        if os.getpid() == pid and not loop.is_closed():
            loop.call_soon_threadsafe(close)
        else:  # a task has forked this process
            pass_on()

    unhandled = previous is signal.SIG_DFL or servers.is_signal_handler_of_dask(previous)
    if unhandled and threading.current_thread() is threading.main_thread():
        signal.signal(signal.SIGTERM, on_signal)
    return restore
