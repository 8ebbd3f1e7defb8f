"""Closes a worker on SIGTERM or Ctrl-C, so that its sandboxes are saved.

Dask does that only through a nanny. A worker that receives the signal itself, as every process in a terminal's
foreground does, would exit immediately, or cancel the tasks that are saving.
"""

from __future__ import annotations

import asyncio
import os
import signal
import threading
from collections.abc import Callable
from contextlib import ExitStack
from typing import TYPE_CHECKING

from superlearner.cluster.dask_compat import servers

if TYPE_CHECKING:
    from distributed import Worker


def close_on_signals(worker: Worker) -> Callable[[], None]:
    """Delay the effect of SIGTERM and SIGINT until the worker has closed; return the function that undoes this.

    A program that handles a signal itself is left alone, and so is the Ctrl-C of a program that embeds a worker.
    """
    undo = ExitStack()
    if threading.current_thread() is threading.main_thread():
        on_sigterm = signal.getsignal(signal.SIGTERM)
        if on_sigterm is signal.SIG_DFL or servers.is_signal_handler_of_dask(on_sigterm):
            undo.callback(_close_first(worker, signal.SIGTERM))
        on_sigint = signal.getsignal(signal.SIGINT)
        if servers.is_signal_handler_of_dask(on_sigint) or (worker.nanny and _only_interrupts(on_sigint)):
            undo.callback(_close_first(worker, signal.SIGINT))
    return undo.close


def _only_interrupts(handler: object) -> bool:
    """Return whether it is Python's handler of SIGINT, or the one with which ``asyncio.run`` replaces that."""
    runner = getattr(getattr(handler, "func", None), "__self__", None)
    return handler is signal.default_int_handler or isinstance(runner, asyncio.Runner)


def _close_first(worker: Worker, number: signal.Signals) -> Callable[[], None]:
    """Close the worker before the signal reaches its current handler; return the function that undoes this."""
    previous = signal.getsignal(number)
    pid = os.getpid()
    loop = asyncio.get_running_loop()
    closing: list[asyncio.Task[object]] = []
    is_delayed = False

    def restore() -> None:
        if signal.getsignal(number) is on_signal:
            signal.signal(number, previous)

    def pass_on(_: object = None) -> None:
        restore()
        signal.raise_signal(number)

    def close() -> None:
        closing.append(loop.create_task(servers.close_worker(worker, f"signal-{number}")))
        closing[0].add_done_callback(pass_on)

    def on_signal(*_: object) -> None:
        nonlocal is_delayed
        if os.getpid() != pid or loop.is_closed():  # a task has forked this process
            pass_on()
        elif not is_delayed:
            is_delayed = True
            loop.call_soon_threadsafe(close)
        elif number == signal.SIGINT:  # the user insists; a repeated SIGTERM may come from a supervisor
            pass_on()

    signal.signal(number, on_signal)
    return restore
