"""Sends what a node's sandboxes print to the clients that follow them.

A client sends ``(FOLLOW, id, sandbox, 0, (tag, after, age), b"", None)``. The node pushes ``(sandbox, tag, stamp,
data)``: first the pieces of the last `age` seconds that are newer than the stamp `after`, then an empty one,
and then each new piece. Replies use the same channel, so a method's output normally arrives before its result.

The node responds, which ends the pushes, after `WINDOW` bytes or `DURATION` seconds, and the client asks again if it
wants more. So nothing piles up for a client that is frozen or has lost interest.
"""

import asyncio
import time
from collections import OrderedDict, deque
from collections.abc import Callable
from functools import partial

from superlearner.cluster.wire.channel import ServedChannel
from superlearner.cluster.wire.output_gaps import gap
from superlearner.sandbox.protocol.statuses import OK

WINDOW = 64 * 1024
DURATION = 60.0
#: For clients that have yet to ask, it keeps this much of the sandboxes that printed last, even if they have exited.
_RECENT_SANDBOXES = 100
_RECENT_BYTES = 32 * 1024
_RECENT_PIECES = 500
#: The number of finished requests per sandbox for whose clients it can count the lines that they miss.
_BOOKMARKS = 16


class _RecentOutput:
    """The last pieces of one sandbox's output, with their stamps."""

    def __init__(self) -> None:
        self._pieces: deque[tuple[int, bytes]] = deque()
        self._size = 0
        self._last_dropped = 0
        self._dropped_lines = 0
        self._first_stamp = 0
        #: The stamps at which requests have ended, each with the number of lines until then.
        self._bookmarks: deque[tuple[int, int]] = deque(maxlen=_BOOKMARKS)

    def add(self, stamp: int, data: bytes) -> None:
        self._first_stamp = self._first_stamp or stamp
        self._pieces.append((stamp, data))
        self._size += len(data)
        while len(self._pieces) > _RECENT_PIECES or self._size - len(self._pieces[0][1]) >= _RECENT_BYTES:
            self._last_dropped, dropped = self._pieces.popleft()
            self._size -= len(dropped)
            self._dropped_lines += dropped.count(b"\n")

    def bookmark(self, end: int) -> None:
        kept = sum(data.count(b"\n") for stamp, data in self._pieces if stamp <= end)
        self._bookmarks.append((end, self._dropped_lines + kept))

    def after(self, start: int) -> list[tuple[int, bytes]]:
        seen = 0 if start < self._first_stamp else dict(self._bookmarks).get(start)
        missed = gap(None if seen is None else self._dropped_lines - seen)
        return [
            (stamp, data) for stamp, data in [(self._last_dropped, missed), *self._pieces] if stamp > start
        ]


class _Follower:
    """One request of a client."""

    def __init__(self, channel: ServedChannel, tag: str, bookmark: Callable[[int], None]) -> None:
        self._channel = channel
        self._tag = tag
        self._bookmark = bookmark
        self._sent = 0
        self._stamp = 0
        self.finished = asyncio.Event()

    def send(self, sandbox: str, stamp: int, data: bytes) -> None:
        if not self.finished.is_set():
            self._channel.push((sandbox, self._tag, stamp, data))
            self._sent += len(data)
            self._stamp = stamp
            if self._sent >= WINDOW:
                self.finish()

    def finish(self) -> None:
        if not self.finished.is_set():
            self._bookmark(self._stamp)  # now, before more output displaces what was sent
            self.finished.set()


class OutputFeed:
    """The output of one node's sandboxes, by name: a follower also gets that of a sandbox's next OS process."""

    def __init__(self) -> None:
        self._recent: OrderedDict[str, _RecentOutput] = OrderedDict()
        self._followers: dict[str, set[_Follower]] = {}
        #: When the newest piece arrived, in Unix nanoseconds; no two pieces have the same stamp.
        self._stamp = 0

    def write(self, sandbox: str, data: bytes) -> None:
        """Pass on a piece of a sandbox's output."""
        if not data:
            return
        self._stamp = max(self._stamp + 1, time.time_ns())
        self._recent.setdefault(sandbox, _RecentOutput()).add(self._stamp, data)
        self._recent.move_to_end(sandbox)
        if len(self._recent) > _RECENT_SANDBOXES:
            self._recent.popitem(last=False)
        for follower in self._followers.get(sandbox, ()):
            follower.send(sandbox, self._stamp, data)

    def _bookmark(self, sandbox: str, stamp: int) -> None:
        if sandbox in self._recent:
            self._recent[sandbox].bookmark(stamp)

    async def follow(
        self, channel: ServedChannel, id: int, sandbox: str, tag: str, after: int, age: float
    ) -> None:
        """Serve a client's request."""
        start = max(after, time.time_ns() - int(age * 1e9))
        follower = _Follower(channel, tag, partial(self._bookmark, sandbox))
        # Nothing is awaited between catching up and joining, so no piece is missed or sent twice.
        for stamp, data in self._recent.get(sandbox, _RecentOutput()).after(start):
            follower.send(sandbox, stamp, data)
        follower.send(sandbox, self._stamp, b"")
        followers = self._followers.setdefault(sandbox, set())
        followers.add(follower)
        timer = asyncio.get_running_loop().call_later(DURATION, follower.finish)
        try:
            await follower.finished.wait()
        finally:
            timer.cancel()
            followers.remove(follower)
            if not followers:
                del self._followers[sandbox]
        channel.answer(id, OK, b"")
