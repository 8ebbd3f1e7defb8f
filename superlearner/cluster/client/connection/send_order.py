"""Keeps a client's requests to one sandbox in order while it connects, and when the sandbox changes its address.

A channel delivers in order, but a request that waits for a lookup, or that an old instance rejects, could be overtaken.
So a request is sent only when no earlier one is unsent, or unanswered at another address. Calls with request ids
also keep their order when they are retried after a crash; see `superlearner.sandbox.protocol.frames.Envelope`.
"""

import asyncio
from bisect import insort
from collections import deque
from dataclasses import dataclass, field
from typing import Any

from superlearner.core.durability.stamps import Stamps
from superlearner.core.retry import AttemptFailure, ends_series, is_ambiguous


@dataclass(slots=True)
class Lane:
    """The unfinished requests to one sandbox."""

    issued: int = 0
    finished: int = 0
    #: The number in flight, and their common address.
    in_flight: int = 0
    place: Any = None
    #: Requests waiting to be sent or resent, oldest first.
    unsent: deque[Position] = field(default_factory=deque)
    #: The current series of calls with request ids, empty after a failure; and how many such calls are in flight.
    series: bytes = b""
    in_series: int = 0


class Position:
    """The position of one request among those to its sandbox; `finish` must be called.

    >>> lanes = {}
    >>> first, second = Position(lanes, "shop", "till"), Position(lanes, "shop", "till")
    >>> first.take("alpha"), second.take("beta")
    (True, False)
    >>> second.queue(); first.queue()  # alpha has rejected it
    >>> second.take("beta"), first.take("beta"), second.take("beta")
    (False, True, True)
    >>> first.finish(); second.finish(); lanes
    {}
    """

    __slots__ = ("_lane", "_lanes", "_number", "_queued", "_sandbox", "_waiter", "place", "target")

    def __init__(self, lanes: dict[str, Lane], sandbox: str, target: Any) -> None:
        if (lane := lanes.get(sandbox)) is None:
            lane = lanes[sandbox] = Lane()
        self._lanes = lanes
        self._sandbox = sandbox
        self._lane = lane
        lane.issued += 1
        #: 0 once it has finished.
        self._number = lane.issued
        self._queued = False
        self._waiter: asyncio.Future[None] | None = None
        #: Where the request is in flight, if it is.
        self.place: Any = None
        #: What to send as its target, after `take`.
        self.target = target

    def take(self, place: Any) -> bool:
        """Return whether the request may go to `place`; if so, the caller must send it before it next awaits."""
        lane = self._lane
        if (lane.unsent and lane.unsent[0] is not self) or (lane.in_flight and lane.place != place):
            return False
        lane.place = self.place = place
        lane.in_flight += 1
        if self._queued:
            self._queued = False
            lane.unsent.popleft()
            # Wake them together, so that they share a batch; their tasks resume in this order.
            for position in lane.unsent:
                if not position._wake():  # noqa: SLF001 - of the same class
                    break
        return True

    def failed(self, outcome: AttemptFailure) -> None:
        """Record how the attempt in flight has failed."""

    def queue(self) -> None:
        """Hold later requests back until this one is sent or resent."""
        if not self._queued:
            self._queued = True
            insort(self._lane.unsent, self, key=lambda position: position._number)  # noqa: SLF001
            self._land()

    async def wait(self) -> None:
        """Wait until `take` may succeed for a queued request."""
        self._waiter = asyncio.get_running_loop().create_future()
        await self._waiter

    def finish(self, _: object = None) -> None:
        """Stop holding later requests back; idempotent."""
        if not self._number:
            return
        lane = self._lane
        self._number = 0
        if self._queued:
            lane.unsent.remove(self)
        self._land()
        lane.finished += 1
        if lane.finished == lane.issued:
            del self._lanes[self._sandbox]

    def _land(self) -> None:
        """Mark the request as no longer in flight, and wake the oldest unsent one."""
        lane = self._lane
        if self.place is not None:
            self.place = None
            lane.in_flight -= 1
        if lane.unsent:
            lane.unsent[0]._wake()  # noqa: SLF001 - of the same class

    def _wake(self) -> bool:
        waiter = self._waiter
        self._waiter = None
        if waiter is None or waiter.done():
            return False
        waiter.set_result(None)
        return True


class OncePosition(Position):
    """The position of a call with a request id, whose `target` is an envelope."""

    __slots__ = ("_process", "_retry", "_stamp", "_stamps")

    def __init__(self, lanes: dict[str, Lane], sandbox: str, target: Any, stamps: Stamps) -> None:
        super().__init__(lanes, sandbox, None)
        self._process = target
        self._stamps = stamps
        #: See `Envelope.retry`.
        self._retry = 0

    def take(self, place: Any) -> bool:
        """Like `Position.take`; after a failure, the rest of the series must have failed too."""
        lane = self._lane
        if (lane.in_series and not lane.series) or not super().take(place):
            return False
        unique = self._stamps.issue(place.epoch)
        lane.series = lane.series or unique
        lane.in_series += 1
        if not self._retry:
            self._stamp = unique
        self.target = (self._process, lane.series, self._stamp, self._retry)
        return True

    def failed(self, outcome: AttemptFailure) -> None:
        """Record how the attempt in flight has failed."""
        self._retry = max(self._retry, is_ambiguous(outcome)) + (outcome == "died")
        if ends_series(outcome):
            self._lane.series = b""

    def _land(self) -> None:
        if self.place is not None:
            self._lane.in_series -= 1
        super()._land()
