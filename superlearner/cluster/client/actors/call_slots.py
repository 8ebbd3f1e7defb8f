"""Limits a client's calls in flight to one durable actor, and shares that limit among the entities of a shard."""

import asyncio
from collections import OrderedDict, deque
from collections.abc import Hashable

#: A durable actor remembers the last 1,000 calls, and one that it has forgotten could not be retried after a crash.
MAX_DURABLE_CALLS = 250
#: The slots that only an entity without a call in flight may take.
RESERVED_SLOTS = 100


class CallSlots:
    """A semaphore that callbacks can use as well as tasks. The calls to each `entity` resume in their order.

    An entity's calls keep their slots while its method is at an ``await``. So it gets a further slot only while it has
    fewer than twice the free ones beyond `RESERVED_SLOTS`. Calls without an entity may take all of them.
    """

    def __init__(self) -> None:
        self._free = MAX_DURABLE_CALLS
        #: By entity: how many slots it has, if any.
        self._taken: dict[Hashable, int] = {}
        #: The waiters of the entities that have no slot, and of the others. Both are served in turn.
        self._for_first: OrderedDict[Hashable, deque[asyncio.Future[None]]] = OrderedDict()
        self._for_further: dict[Hashable, deque[asyncio.Future[None]]] = {}
        #: The waiters that have a slot but have not resumed, which a new call must not overtake either.
        self._not_resumed = 0

    def take(self, entity: Hashable = None) -> bool:
        """Take a slot if that needs no waiting."""
        if self._not_resumed or not self._may_take(entity):
            return False
        self._occupy(entity)
        return True

    def wait(self, entity: Hashable = None) -> asyncio.Future[None]:
        """Return a future that is done once the caller has a slot, after `take` has failed; `resume` must follow."""
        granted = asyncio.get_running_loop().create_future()
        queues = self._for_further if entity in self._taken else self._for_first
        queues.setdefault(entity, deque()).append(granted)
        return granted

    def resume(self, granted: asyncio.Future[None]) -> None:
        """End a wait, even a cancelled one. Send the call in the same step, or a new one could get ahead of it."""
        if not granted.cancelled():
            self._not_resumed -= 1
            self._grant()

    async def acquire(self, entity: Hashable = None) -> None:
        """Wait for a slot."""
        if self.take(entity):
            return
        granted = self.wait(entity)
        try:
            await granted
        except asyncio.CancelledError:
            if not granted.cancelled():
                self.release(entity)
            raise
        finally:
            self.resume(granted)

    def release(self, entity: Hashable = None) -> None:
        """Give a slot back."""
        self._free += 1
        self._taken[entity] -= 1
        if not self._taken[entity]:
            del self._taken[entity]
            if entity in self._for_further:
                self._for_first[entity] = self._for_further.pop(entity)
        self._grant()

    def cancel_waiters(self) -> None:
        """Cancel the futures of the calls that have no slot."""
        for queues in (self._for_first, self._for_further):
            while queues:
                for granted in queues.popitem()[1]:
                    granted.cancel()

    def _may_take(self, entity: Hashable) -> bool:
        if entity is None or entity not in self._taken:
            return self._free > 0
        return self._taken[entity] < 2 * (self._free - RESERVED_SLOTS)

    def _occupy(self, entity: Hashable) -> None:
        self._free -= 1
        self._taken[entity] = self._taken.get(entity, 0) + 1

    def _grant(self) -> None:
        """Give out every slot that a waiter may take, so that `take` cannot overtake one."""
        while self._free and self._for_first:
            entity, waiters = self._for_first.popitem(last=False)
            self._grant_one(entity, waiters)
            if waiters:
                self._for_further[entity] = waiters
        if self._for_further:
            for entity in list(self._for_further) if self._free > RESERVED_SLOTS else [None]:
                self._grant_further(entity)

    def _grant_further(self, entity: Hashable) -> None:
        while entity in self._for_further and self._may_take(entity):
            waiters = self._for_further.pop(entity)
            self._grant_one(entity, waiters)
            if waiters:
                self._for_further[entity] = waiters

    def _grant_one(self, entity: Hashable, waiters: deque[asyncio.Future[None]]) -> None:
        while waiters:
            granted = waiters.popleft()
            if not granted.cancelled():
                self._occupy(entity)
                self._not_resumed += 1
                granted.set_result(None)
                return
