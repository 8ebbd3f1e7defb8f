"""Runs a function in a forked child, on a copy-on-write snapshot of this process's memory."""

import asyncio
import contextlib
import gc
import os
import signal
import warnings
from collections.abc import Callable
from typing import Any, NoReturn

import msgpack

from superlearner.sandbox.limits import usage

#: Maximum bytes of one read from the child's pipe.
_READ_SIZE = 2**16
#: Seconds between checks of the child, and the number of consecutive idle checks after which it has stalled.
_CHECK_INTERVAL = 0.25
_IDLE_CHECKS = 6
#: CPU seconds between two checks below which a child is idle; polling for a lock takes a clock tick now and then.
_IDLE_CPU = 0.015


class ForkedTask:
    """A child that runs `work`, and its result. Creating one raises OSError if no process can be started.

    Only the forking thread survives in the child. If `work` needs another thread, as polars does, or a lock that one
    held, the child deadlocks. It is killed when it has been idle for 1.5 s, or after `timeout` seconds.

    `work` returns a msgpack value. `then` gets that value, or None if the child has exited without one.
    """

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        work: Callable[[], Any],
        then: Callable[[Any], None],
        timeout: float,
    ) -> None:
        self._loop = loop
        self._then = then
        self._result = bytearray()
        self._pipe, pipe = os.pipe()
        try:
            with warnings.catch_warnings():
                warnings.simplefilter("ignore", DeprecationWarning)  # about other threads, see above
                self._pid = os.fork()
            if self._pid == 0:
                _run(work, pipe)
        except OSError:
            os.close(self._pipe)
            raise
        finally:
            os.close(pipe)
        os.set_blocking(self._pipe, False)
        loop.add_reader(self._pipe, self._on_readable)
        self._deadline = loop.time() + timeout
        self._timer = loop.call_later(_CHECK_INTERVAL, self._check_progress, 0.0, 0)

    def _check_progress(self, cpu_before: float, idle_checks: int) -> None:
        try:
            cpu = usage.work(self._pid).cpu_time
        except OSError:  # it has exited, or this process is out of file descriptors
            cpu = cpu_before
        idle_checks = idle_checks + 1 if cpu - cpu_before < _IDLE_CPU and usage.is_waiting(self._pid) else 0
        if idle_checks >= _IDLE_CHECKS or self._loop.time() >= self._deadline:
            self.cancel()
        else:
            self._timer = self._loop.call_later(_CHECK_INTERVAL, self._check_progress, cpu, idle_checks)

    def cancel(self) -> None:
        """Kill the child, unless it has exited."""
        if self._pipe >= 0:  # otherwise its pid may have been reused
            with contextlib.suppress(ProcessLookupError):
                os.kill(self._pid, signal.SIGKILL)

    def _on_readable(self) -> None:
        if data := os.read(self._pipe, _READ_SIZE):
            self._result += data
            return
        self._timer.cancel()
        self._loop.remove_reader(self._pipe)
        os.close(self._pipe)
        self._pipe = -1
        # The application may wait for any child of this process.
        with contextlib.suppress(ChildProcessError):
            os.waitpid(self._pid, 0)
        try:
            result = msgpack.unpackb(self._result)
        except ValueError:  # it died before it had written everything
            result = None
        self._then(result)


def _run(work: Callable[[], Any], pipe: int) -> NoReturn:
    try:
        gc.disable()  # a collection would dirty all copy-on-write pages
        result = msgpack.packb(work())
        while result:
            result = result[os.write(pipe, result) :]
    finally:
        os._exit(0)
