"""Reads a host's standard output and error, at a limited rate, and keeps the tail."""

import asyncio
import codecs
import contextlib
import os
import re
import socket
from collections import deque
from collections.abc import Callable
from typing import cast

from superlearner._util.clocks import unix_time
from superlearner._util.stderr_tail import FATAL_ERRORS, last_words

#: Maximum bytes of output kept.
OUTPUT_KEPT = 64 * 1024
#: Maximum bytes of that from earlier hosts.
PAST_KEPT = 16 * 1024
#: Maximum bytes of a process's last output in its exit event, and of the stack dump that may follow it.
MAX_LAST_OUTPUT = 2048
MAX_STACK_DUMP = 2048
#: Bytes after which reading pauses, and the pause in seconds. This throttles a host to 20 MiB/s, so that it cannot
#: monopolise its node.
BURST = 2**20
PAUSE = 0.05
#: Maximum bytes read after the host has exited; a pipe holds less.
_REST = 2**20
#: Maximum bytes of a traced sandbox's output that are reported in a second, and what each report adds to the count.
REPORTED = 256 * 1024
_REPORT_OVERHEAD = 100
#: Maximum characters of the line that explains an exit.
_MAX_LINE = 500
_READ_SIZE = 2**16
#: A fatal error, and the lines that `faulthandler` writes after it: empty ones, indented frames and headings.
_STACK_DUMP = re.compile(
    f"(?:{'|'.join(FATAL_ERRORS)})".encode()
    + rb".*\n?(?:\n|(?:  |Thread 0x|Current thread|Stack \(|Python runtime state|Extension modules|\.\.\.).*\n?)*"
)


class Output(asyncio.Protocol):
    """The output of one host. Create one with `open`; `close` it when the host has exited."""

    def __init__(self, pipe: int | socket.socket) -> None:
        self._pipe = pipe
        self._loop = asyncio.get_running_loop()
        self._kept: deque[bytes] = deque()
        self._size = 0
        #: The number of bytes read, including those that are no longer kept.
        self.total = 0
        self._burst = 0
        self._transport: asyncio.ReadTransport | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._copy: Callable[[bytes], None] | None = None

    @classmethod
    async def open(cls, pipe: int | socket.socket) -> Output:
        """Read from the read end of a pipe or from a socket, and take ownership of it."""
        loop = asyncio.get_running_loop()
        if isinstance(pipe, socket.socket):
            _, output = await loop.create_connection(lambda: cls(pipe), sock=pipe)
        else:
            _, output = await loop.connect_read_pipe(lambda: cls(pipe), os.fdopen(pipe, "rb", buffering=0))
        return output

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Store the transport."""
        self._transport = cast("asyncio.ReadTransport", transport)  # uvloop's is not a subclass

    @property
    def tail(self) -> bytes:
        """The last 64 KiB."""
        return b"".join(self._kept)[-OUTPUT_KEPT:]

    @property
    def last_line(self) -> str:
        """The line that best explains the host's exit, truncated."""
        return last_words(self.tail.decode(errors="replace"))[:_MAX_LINE]

    def copy_to(self, write: Callable[[bytes], None]) -> None:
        """Pass the output so far and all further output to `write`, and empty bytes at the end."""
        self._copy = write
        write(self.tail)

    def data_received(self, data: bytes) -> None:
        """Buffer output, and pause reading above the rate limit."""
        self._keep(data)
        self._burst += len(data)
        if self._timer is None:
            # Each pause resets the count, so a host that writes little never waits.
            self._timer = self._loop.call_later(PAUSE, self._resume)
        if self._burst > BURST and self._transport is not None:
            self._transport.pause_reading()

    def _resume(self) -> None:
        self._timer = None
        self._burst = 0
        if self._transport is not None and not self._transport.is_closing():
            self._transport.resume_reading()

    def _keep(self, data: bytes) -> None:
        if self._copy is not None:
            self._copy(data)
        self._kept.append(data)
        self._size += len(data)
        self.total += len(data)
        while self._size - len(self._kept[0]) >= OUTPUT_KEPT:
            self._size -= len(self._kept.popleft())

    def _read(self) -> bytes:
        pipe = self._pipe
        return os.read(pipe, _READ_SIZE) if isinstance(pipe, int) else pipe.recv(_READ_SIZE)

    def close(self) -> None:
        """Read the rest without waiting, and close the pipe; idempotent."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        transport = self._transport
        self._transport = None
        if transport is None:
            return
        if not transport.is_closing():
            left = _REST
            # A non-blocking pipe raises when it is empty.
            with contextlib.suppress(BlockingIOError, ConnectionError):
                while left > 0 and (data := self._read()):
                    left -= len(data)
                    self._keep(data)
        transport.close()
        if self._copy is not None:
            self._copy(b"")


class OutputReporter:
    """Passes one host's output to `report` as text with its time, up to `REPORTED`, and all of it to `log`."""

    def __init__(self, report: Callable[[float, str], None], log: Callable[[bytes], None] | None) -> None:
        self._report = report
        self._log = log
        self._loop = asyncio.get_running_loop()
        self._decode = codecs.getincrementaldecoder("utf-8")(errors="replace").decode
        self._second = 0
        self._left = 0
        self._pieces: list[str] = []

    def write(self, data: bytes) -> None:
        """Buffer output; each iteration of the event loop produces one report."""
        if self._log is not None:
            self._log(data)
        now = unix_time()
        if int(now) != self._second:
            self._second = int(now)
            self._left = REPORTED
        if not data or self._left < 0:
            return
        if not self._pieces:
            self._left = max(0, self._left - _REPORT_OVERHEAD)
            self._loop.call_soon(self._flush, now)
        self._pieces.append(self._decode(data[: self._left]))
        self._left -= len(data)
        if self._left < 0:
            self._pieces.append("\n[further output of this second is omitted]\n")

    def _flush(self, at: float) -> None:
        text = "".join(self._pieces)
        self._pieces = []
        self._report(at, text)


def exit_output(output: bytes) -> str:
    r"""Return the output for an exit event: the process's last lines, and the start of Python's stack dump, if any.

    Each has its own limit, so that a deep stack or long paths displace neither the last lines nor the fatal error.

    >>> exit_output(b"bye\nFatal Python error: Aborted\n" + b"  a frame\n" * 1000)[:42]
    'bye\nFatal Python error: Aborted\n  a frame\n'
    """
    dump = _STACK_DUMP.match(output, max(0, *(output.rfind(start.encode()) for start in FATAL_ERRORS)))
    if dump is None:
        return output[-MAX_LAST_OUTPUT:].decode(errors="replace")

    # Output follows the dump if it is that of a child process.
    after = output[dump.end() :][-MAX_LAST_OUTPUT:]
    room = MAX_LAST_OUTPUT - len(after)
    before = output[max(dump.start() - room, 0) : dump.start()]
    return (before + _shortened_dump(dump[0]) + after).decode(errors="replace")


def _shortened_dump(dump: bytes) -> bytes:
    """Shorten a stack dump to the fatal error and the innermost frames of the thread that has crashed."""
    if len(dump) <= MAX_STACK_DUMP:
        return dump
    crashed_at = dump.find(b"\nCurrent thread ")
    if crashed_at >= 0:  # other threads may be listed first
        fatal_error, _, _ = dump.partition(b"\n")
        dump = fatal_error + b"\n" + dump[crashed_at:]
    return dump[:MAX_STACK_DUMP] + b"\n[see the sandbox's log for the whole stack dump]\n"


def join_output(past: bytes, present: bytes) -> str:
    r"""Return a sandbox's output: the tail from earlier hosts, then the current host's.

    >>> join_output(b"before\n", b"now\n")
    'before\nnow\n'
    """
    past = past[-PAST_KEPT:]
    text = past + present[-(OUTPUT_KEPT - len(past)) :]
    return text.decode(errors="replace")


def before_migration(output: str, node: str) -> bytes:
    r"""Return the tail of a sandbox's output, with a line that marks its migration; nothing if it has no output.

    >>> before_migration("hello\n", "alpha"), before_migration("", "alpha")
    (b'hello\n--- migrated from alpha ---\n', b'')
    """
    lines = output.removesuffix("\n")
    return f"{lines}\n--- migrated from {node} ---\n".encode()[-PAST_KEPT:] if output else b""


def exit_line(text: bytes, pid: int, reason: object) -> bytes:
    r"""Return the line with a host's exit reason, to be appended to the output `text`.

    >>> exit_line(b"good bye", 77, "exit code 3")
    b'\n--- OS process 77 exited: exit code 3 ---\n'
    """
    newline = b"" if not text or text.endswith(b"\n") else b"\n"
    return newline + f"--- OS process {pid} exited: {reason} ---\n".encode()
