"""Decides when a shard's calls begin, once methods of its entities are at an ``await``.

A call *holds* its entity until it has finished, and later calls to that entity queue behind it. A stored call first
holds its sender's `SenderLane`, as a receiver remembers only one number for each sender. A method that may wait also
needs a free slot. Every call takes these in the same order, so no two of them wait for each other.
"""

from collections import deque
from collections.abc import Hashable, Iterable
from typing import NamedTuple

#: Maximum number of methods of one shard that are at an ``await``.
MAX_WAITING = 1000
#: Held by the call that gets the next free slot.
_NEXT_SLOT = object()


class SenderLane(NamedTuple):
    """The stored calls of one sender."""

    sender: str


class EntityQueues[C: Hashable]:
    """The calls of one shard that have left its mailbox, and have not finished.

    >>> queues = EntityQueues()
    >>> queues.admit("pay", ["ann"]), queues.admit("refund", ["ann"]), queues.admit("read", ["bob"])
    (True, False, True)
    >>> queues.release("pay"), queues.admit("refund", ["ann"])
    (['refund'], True)
    """

    def __init__(self) -> None:
        #: The calls whose methods are at an ``await``.
        self.waiting: set[C] = set()
        #: The calls that have not begun, oldest first, with what each is queued for; None once it may try again.
        self.queued: dict[C, Hashable | None] = {}
        #: For everything that is held: the calls behind its holder.
        self._behind: dict[Hashable, deque[C]] = {}
        self._holds: dict[C, list[Hashable]] = {}
        #: The holder of `_NEXT_SLOT`, while there is none for it.
        self._lacks_slot: C | None = None

    def __bool__(self) -> bool:
        return bool(self._holds)

    def admit(self, call: C, needs: Iterable[Hashable], slots: int | None = None) -> bool:
        """Return whether a call may begin; otherwise it is queued until `release` or `take_slot` returns it.

        With `slots`, fewer methods than that must be waiting, and `take_slot` must follow if it may begin.
        """
        holds = self._holds.setdefault(call, [])
        for need in (*needs, _NEXT_SLOT) if slots else needs:
            if need in holds:
                continue
            if need in self._behind:
                self._behind[need].append(call)
                self.queued[call] = need
                return False
            self._behind[need] = deque()
            holds.append(need)
        if slots and len(self.waiting) >= slots:
            self._lacks_slot = call
            self.queued[call] = None
            return False
        self.queued.pop(call, None)
        return True

    def take_slot(self, call: C) -> list[C]:
        """Let the next call ask for a slot; return it, if there is one."""
        self._holds[call].remove(_NEXT_SLOT)
        return self._pass_on([_NEXT_SLOT])

    def release(self, call: C) -> list[C]:
        """Forget a call that has finished or is withdrawn; return the calls that may try again."""
        if (need := self.queued.pop(call, None)) is not None:
            self._behind[need].remove(call)
        following = self._pass_on(self._holds.pop(call, ()))
        if self._lacks_slot is not None and (call is self._lacks_slot or call in self.waiting):
            if call is not self._lacks_slot:
                following.append(self._lacks_slot)
            self._lacks_slot = None
        self.waiting.discard(call)
        return following

    def _pass_on(self, released: Iterable[Hashable]) -> list[C]:
        """Give each to the first call in its queue. It stays held, so that no call in the mailbox overtakes that."""
        following = []
        for need in released:
            if self._behind[need]:
                call = self._behind[need].popleft()
                self._holds[call].append(need)
                self.queued[call] = None
                following.append(call)
            else:
                del self._behind[need]
        return following

    def behind(self, call: C) -> list[C]:
        """Return the calls that cannot begin before `call` has finished, also through a lane that they wait for."""
        found = [call]
        for holder in found:
            found += [other for need in self._holds[holder] for other in self._behind[need]]  # a work list
        return found[1:]
