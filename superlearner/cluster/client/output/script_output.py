"""Writes to a script's standard error what is printed by the sandboxes that it has declared."""

import asyncio
import atexit
import math
import os
import sys
import threading
import time
from collections import Counter
from collections.abc import Awaitable
from concurrent.futures import Future, wait
from contextlib import suppress

from superlearner import setting
from superlearner._util.terminal_text import printable
from superlearner.cluster.client.output.cell_output import MAX_PER_SANDBOX, CellText
from superlearner.cluster.client.output.sandbox_output import SandboxOutput
from superlearner.cluster.wire.output_gaps import lines_in_gap

#: Seconds after which the allowance, which is that of a notebook's cell, is renewed.
PERIOD = 1.0
#: Maximum seconds that closing a session, or exiting, spends on fetching the last lines, and on writing them.
_FETCH_TIMEOUT = 0.5
_WRITE_TIMEOUT = 0.5
#: Seconds between two checks for room.
_POLL = 0.05
_RESET = "\x1b[0m"


class ScriptText(CellText):
    r"""Formats output under an allowance that renews, and counts the lines that do not fit.

    >>> text = ScriptText()
    >>> text.add("hall", "sold a seat.\n" * 1500).count("sold")
    1000
    >>> text.renew()[:48]
    'superlearner: omitted 500 lines of hall, which p'
    """

    def __init__(self) -> None:
        super().__init__()
        self.omitted: Counter[str] = Counter()

    def _omit(self, sandbox: str, output: str) -> None:
        self.omitted[sandbox] += output.count("\n")

    def _cut(self, sandbox: str, line: str, room: int) -> str:
        self._omit(sandbox, line)
        is_oversized = room > MAX_PER_SANDBOX // 2  # it might not fit into a new allowance either
        if is_oversized or self._unfinished == sandbox:
            return f"{line[:room]}...\n"
        return ""

    def renew(self) -> str:
        """Begin a new allowance; return the report of what the last one omitted."""
        report = "".join(
            f"superlearner: omitted {lines:,} {'line' if lines == 1 else 'lines'} of {sandbox}, which printed too "
            f"much. For the latest, use print(cluster.sandbox({sandbox!r}).logs()).\n"
            for sandbox, lines in self.omitted.items()
            if lines
        )
        self.omitted.clear()
        self._sizes.clear()
        self._total = 0
        self._overwritten = 0
        self._line_size = 0
        return self.finish_line() + report if report else ""

    def finish_line(self) -> str:
        """Return what ends the last line."""
        if self._unfinished is None:
            return ""
        self._end_line(self._unfinished, "\n")
        return "\n"


class ScriptOutput(SandboxOutput):
    """Shows the output of one session's sandboxes. A thread writes it, so a blocked stream never delays a call.

    That thread also renews the allowance. While it is blocked, no more than one allowance can therefore pile up.
    """

    is_enabled = True

    def __init__(self) -> None:
        super().__init__()
        self._text = ScriptText()
        self._pending: list[str] = []
        #: Guards those two, and signals changes to them.
        self._changed = threading.Condition()
        self._writer: threading.Thread | None = None
        #: When each sandbox's latest declaration ended; infinity while it is in progress.
        self._declared_at: dict[str, float] = {}
        self._is_closing = False
        self._is_closed = False

    def follow_new(self, sandbox: str, *, is_traced: bool) -> None:
        """Follow a sandbox that is being declared; call `catch_up` afterwards."""
        if setting.get("script-output"):
            if sandbox in self:  # what it has printed since the earlier declaration may not have arrived yet
                self._followed[sandbox].is_traced = is_traced
            else:
                super().follow_new(sandbox, is_traced=is_traced)
            self._declared_at[sandbox] = math.inf
            _open[self] = (os.getpid(), asyncio.get_running_loop())
            self._start_writer()  # now, since the first line may arrive while the interpreter exits

    async def catch_up(self, sandbox: str) -> None:
        """Fetch a declared sandbox's output, also if it existed before. Closing waits for it, so this need not."""
        if sandbox in self._declared_at:
            self._declared_at[sandbox] = time.monotonic()
        if self.streams is not None:
            self.streams.open_soon(sandbox)

    def forget(self, sandbox: str, destroyed_at: float) -> None:
        """Stop following a destroyed sandbox, unless its name was declared again."""
        if sandbox in self and self._declared_at[sandbox] < destroyed_at:
            del self._followed[sandbox]
            del self._declared_at[sandbox]

    def pause(self, sandbox: str) -> Awaitable[object] | None:
        """Return what to await while the allowance is used up; the node counts what it drops meanwhile."""
        return None if self._is_closing or self._text.room(sandbox) >= 0 else asyncio.sleep(_POLL)

    def is_hidden(self, sandbox: str) -> bool:
        """Return whether a followed sandbox's output is discarded at the moment."""
        return super().is_hidden(sandbox) or not setting.get("script-output")

    def show(self, sandbox: str, data: bytes) -> None:
        """Queue a piece of any sandbox's output for writing, if it is followed."""
        if self._is_closed or sandbox not in self or self.is_hidden(sandbox):
            return
        with self._changed:
            if lines := lines_in_gap(data):
                self._text.omitted[sandbox] += lines
            elif text := self._text.add(sandbox, self._followed[sandbox].decode(data)):
                self._pending.append(text)
            self._changed.notify()

    async def fetch_last_lines(self) -> None:
        """Wait briefly for what the sandboxes have printed so far."""
        self._is_closing = True
        if self in _open and self.streams is not None:
            with suppress(TimeoutError):
                async with asyncio.timeout(_FETCH_TIMEOUT):
                    await self.streams.flush()

    async def close(self) -> None:
        """Wait briefly until the last lines are written."""
        if _open.pop(self, None) is None:
            return
        deadline = time.monotonic() + _WRITE_TIMEOUT
        with self._changed:
            self._is_closed = True
            self._changed.notify()
        # It polls, since no thread can be started for a join while the interpreter exits.
        while self._writer is not None and self._writer.is_alive() and time.monotonic() < deadline:  # noqa: ASYNC110
            await asyncio.sleep(0.002)

    def _start_writer(self) -> None:
        if self._writer is None:
            writer = threading.Thread(target=self._keep_writing, name="superlearner-output", daemon=True)
            with suppress(RuntimeError):  # the interpreter is exiting
                writer.start()
                self._writer = writer

    def _keep_writing(self) -> None:
        renew_at = time.monotonic() + PERIOD
        is_last = False
        while not is_last:
            with self._changed:
                self._changed.wait_for(lambda: self._pending or self._is_closed, renew_at - time.monotonic())
                is_last = self._is_closed
                if is_last or time.monotonic() >= renew_at:
                    renew_at = time.monotonic() + PERIOD
                    self._pending.append(self._text.renew())
                if is_last:
                    self._pending.append(self._text.finish_line())
                text = "".join(self._pending)
                self._pending.clear()
            if text:
                _write(_with_reset(printable(text)))


def _with_reset(text: str) -> str:
    r"""End a colour that would spread to the script's own output, as when the line that ends it was omitted.

    >>> _with_reset("\x1b[31mred\n"), _with_reset("\x1b[31mred\x1b[0m\n")
    ('\x1b[31mred\n\x1b[0m', '\x1b[31mred\x1b[0m\n')
    """
    last_code = text.rfind("\x1b")
    return text if last_code < 0 or text.startswith(_RESET, last_code) else text + _RESET


def _write(text: str) -> None:
    """Write to standard error, unless it is closed."""
    stream = sys.stderr
    is_redirected = stream is not sys.__stderr__
    with suppress(OSError, ValueError, AttributeError):  # without a console, it is None
        if is_redirected:
            stream.write(text)
            stream.flush()
            return
        # Not through its buffer: the interpreter could not exit while a blocked thread holds that buffer's lock.
        with open(stream.fileno(), "wb", buffering=0, closefd=False) as raw:
            data = text.encode(stream.encoding, "backslashreplace")
            while data:
                if (written := raw.write(data)) is None:  # it is non-blocking, and full
                    time.sleep(_POLL)
                data = data[written:]


#: The outputs that follow a sandbox, with the process and the event loop of their sessions.
_open: dict[ScriptOutput, tuple[int, asyncio.AbstractEventLoop]] = {}


async def _finish(output: ScriptOutput) -> None:
    await output.fetch_last_lines()
    await output.close()


@atexit.register
def _show_last_lines() -> None:
    """Close the outputs of open sessions. It is registered before the handler that finishes calls, so it runs later."""
    closing: list[Future[None]] = [
        asyncio.run_coroutine_threadsafe(_finish(output), loop)
        for output, (pid, loop) in _open.copy().items()
        if pid == os.getpid() and loop.is_running()
    ]
    wait(closing, _FETCH_TIMEOUT + _WRITE_TIMEOUT)
