"""Shows in a notebook's running cell what is printed by the sandboxes that its kernel has created or called."""

import asyncio
import re
import threading
import time
from collections import Counter
from collections.abc import Awaitable
from contextlib import suppress
from weakref import WeakKeyDictionary

from superlearner import setting
from superlearner._util.running_cell import Cell, cells, in_running_cell
from superlearner.cluster.client.output.sandbox_output import Followed, SandboxOutput

#: Maximum characters that one cell shows of one sandbox, and of all together.
MAX_PER_SANDBOX = 20_000
MAX_PER_CELL = 100_000
#: Lines that a progress bar has overwritten do not count, up to this many characters in a cell.
MAX_OVERWRITTEN = 2_000_000
#: Seconds for which a finished cell still shows output: its last line may be a cast, or a call that is still running.
GRACE = 1.0
#: A line, or the beginning of one. Progress bars end theirs with a carriage return.
_LINE = re.compile(r"[^\r\n]*(?:\r\n|\r|\n)|[^\r\n]+")


class CellText:
    r"""Formats the output of sandboxes for one cell.

    >>> text = CellText()
    >>> print(text.add("hall", "sold ") + text.add("hall", "1\nsold") + text.add("bank", "paid\n"), end="")
    [hall] sold 1
    [hall] sold
    [bank] paid
    """

    def __init__(self) -> None:
        self._sizes: Counter[str] = Counter()
        self._total = 0
        #: The sandbox whose last line is unfinished.
        self._unfinished: str | None = None
        #: The size of the last line so far, and whether it has overwritten another.
        self._line_size = 0
        self._is_redrawn = False
        self._overwritten = 0

    def room(self, sandbox: str) -> int:
        """Return how many more characters of a sandbox fit; negative once some were omitted."""
        return min(MAX_PER_SANDBOX - self._sizes[sandbox], MAX_PER_CELL - self._total)

    def add(self, sandbox: str, output: str) -> str:
        """Return what the cell shows for a piece of output."""
        shown = []
        for match in _LINE.finditer(output):
            if (room := self.room(sandbox)) < 0:
                self._omit(sandbox, output[match.start() :])
                break
            if self._unfinished is not None and self._unfinished != sandbox:
                # The progress bars of several sandboxes share one line, as in a terminal.
                ending = "\r" if self._is_redrawn and match[0] == "\r" else "\n"
                shown.append(ending)
                self._end_line(self._unfinished, ending)
            line = match[0] if self._unfinished == sandbox else f"[{sandbox}] {match[0]}"
            size = min(len(line), room + 1)
            self._sizes[sandbox] += size
            self._total += size
            self._line_size += size
            if size > room:
                line = self._cut(sandbox, line, room)
            shown.append(line)
            self._unfinished = sandbox if line else None
            if line.endswith(("\n", "\r")):
                self._end_line(sandbox, line[-1])
        return "".join(shown)

    def _cut(self, sandbox: str, line: str, room: int) -> str:
        """Return what is shown for the first line that does not fit."""
        whose = "all sandboxes" if self._total > MAX_PER_CELL else sandbox
        return (
            f"{line[:room]}...\nsuperlearner: this cell omits further output of {whose}. "
            f"For the latest, use print(cluster.sandbox({sandbox!r}).logs()).\n"
        )

    def _omit(self, sandbox: str, output: str) -> None:
        """Note output that follows that line."""

    def _end_line(self, sandbox: str, ending: str) -> None:
        self._is_redrawn = ending == "\r"
        if self._is_redrawn and self._overwritten < MAX_OVERWRITTEN:
            self._overwritten += self._line_size
            self._sizes[sandbox] -= self._line_size
            self._total -= self._line_size
        self._line_size = 0
        self._unfinished = None


_texts: WeakKeyDictionary[Cell, CellText] = WeakKeyDictionary()
#: Keeps the writes of several connections in the order in which `CellText` has seen them.
_lock = threading.RLock()


class CellOutput(SandboxOutput):
    """Shows the output of the sandboxes that one session of a kernel follows."""

    is_enabled = True
    in_notebook = True

    def follow(self, sandbox: str) -> None:
        """Follow a sandbox that is about to be called, from any thread."""
        if sandbox not in self._followed and not self.is_quiet:
            self._followed[sandbox] = Followed(is_traced=False)
            if self.streams is not None:
                self.streams.open_soon(sandbox)

    async def catch_up(self, sandbox: str) -> None:
        """Wait briefly for what a sandbox has printed while it started, or failed to."""
        if self.streams is not None:
            await self.streams.catch_up(sandbox)

    def age(self, sandbox: str) -> float:
        """Return for how many seconds a followed sandbox's output has belonged in the latest cell."""
        assert cells.latest is not None
        return min(super().age(sandbox), time.monotonic() - cells.latest.began)

    def pause(self, sandbox: str) -> Awaitable[object] | None:
        """Return the beginning of the next cell, if the latest takes no more of a sandbox's output."""
        cell = cells.latest
        assert cell is not None
        return None if self._fits(sandbox, cell) else asyncio.wrap_future(cell.replaced)

    def _fits(self, sandbox: str, cell: Cell) -> bool:
        """Return whether a cell still takes a sandbox's output; once false, that is final."""
        is_open = cell.ended is None or time.monotonic() < cell.ended + GRACE
        return is_open and (cell not in _texts or _texts[cell].room(sandbox) >= 0)

    def is_hidden(self, sandbox: str) -> bool:
        """Return whether a followed sandbox's output is discarded at the moment."""
        return super().is_hidden(sandbox) or not setting.get("notebook-output")

    def show(self, sandbox: str, data: bytes) -> None:
        """Show a piece of any sandbox's output, if it belongs in the cell."""
        cell = cells.latest
        if cell is None or sandbox not in self or not self._fits(sandbox, cell) or self.is_hidden(sandbox):
            return
        with _lock:
            if cell not in _texts:
                _texts[cell] = CellText()
            if text := _texts[cell].add(sandbox, self._followed[sandbox].decode(data)):
                # The stream may be closed, and an error here would close the node's channel.
                with suppress(OSError, ValueError):
                    in_running_cell(cell.stdout.write, text)
