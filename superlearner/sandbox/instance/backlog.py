"""All the queues of one node: caps their total size, and counts what they refuse."""

import math
from collections import Counter, OrderedDict, defaultdict
from collections.abc import Sized
from typing import Any, Protocol
from weakref import WeakKeyDictionary

from superlearner._util.clocks import monotonic
from superlearner.core.health.overload import QUEUE_SHARE, admits
from superlearner.sandbox.protocol.statuses import overloaded

#: Approximate bytes that a node needs to track a request, besides its payload.
REQUEST_BYTES = 300
#: A queue of fewer bytes counts as empty, so that a neighbour of overloaded sandboxes can still pipeline its calls.
SHORT_QUEUE = 2**20
#: Seconds for which the sizes of the other queues are reused, since reading them takes time for each sandbox.
_RECOUNT_AFTER = 0.05
WORKER_FULL = overloaded("the queues on a worker have reached their share of its memory limit")


class Queue(Protocol):
    """Holds messages in the memory of the node or of its sandboxes."""

    @property
    def held(self) -> int:
        """Its size in bytes."""


class CallSizes:
    """The payloads of a host's unanswered calls. A host reads ahead, so they may wait in its memory.

    >>> sizes = CallSizes()
    >>> for number, size in enumerate((5000, 1000, 2000)):
    ...     sizes.add(number, size)
    >>> sizes.waiting
    3000
    >>> sizes.discard(0)
    >>> sizes.total, sizes.waiting
    (3000, 2000)
    """

    def __init__(self) -> None:
        self._sizes: OrderedDict[int, int] = OrderedDict()
        self.total = 0

    @property
    def waiting(self) -> int:
        """Bytes of all calls but the oldest, which is running."""
        return self.total - next(iter(self._sizes.values()), 0)

    def add(self, number: int, size: int) -> None:
        """Include a call."""
        self._sizes[number] = size
        self.total += size

    def discard(self, number: int) -> None:
        """Remove a call, if it is included."""
        self.total -= self._sizes.pop(number, 0)


class Backlog:
    """The queues of a node whose worker has `memory_limit` bytes; without a limit, it admits everything."""

    def __init__(self, memory_limit: int | None = None) -> None:
        self._capacity = None if memory_limit is None else int(memory_limit * QUEUE_SHARE)
        self._sizes: WeakKeyDictionary[Queue, int] = WeakKeyDictionary()
        self._total = 0
        self._counted_at = -math.inf
        self._refusals: defaultdict[str, Counter[str]] = defaultdict(Counter)

    def add(self, queue: Queue) -> None:
        """Include a queue for as long as it exists."""
        self._sizes[queue] = 0

    def admits(self, queue: Queue, size: int) -> bool:
        """Return whether there is room in a queue for `size` more bytes."""
        if self._capacity is None or (held := queue.held) < SHORT_QUEUE:
            return True
        now = monotonic()
        if now - self._counted_at >= _RECOUNT_AFTER:
            self._counted_at = now
            self._sizes.update({other: other.held for other in self._sizes})
            self._total = sum(self._sizes.values())
        self._total += held - self._sizes[queue]
        self._sizes[queue] = held
        return admits(size, held, self._total, self._capacity)

    def count_refusal(self, sandbox: str, verb: str) -> None:
        """Count a request to a sandbox that found a queue full. One that has no caller to tell is dropped."""
        self._refusals[sandbox]["dropped" if verb in ("cast", "send") else "refused"] += 1

    def take_refusals(self) -> dict[str, dict[str, int]]:
        """Return the numbers of ``refused`` and ``dropped`` requests by sandbox, and reset them."""
        taken = {id: {"refused": 0, "dropped": 0, **counts} for id, counts in self._refusals.items()}
        self._refusals.clear()
        return taken


def payload_size(verb: str, payload: Any) -> int:
    """Return the bytes in the payload of a request, or of a batch."""
    if verb == "calls":
        return sum(map(len, payload))
    return len(payload) if isinstance(payload, Sized) else 0  # a monitor has a number
