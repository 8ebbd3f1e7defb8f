"""Decides which stored calls run in one batch of `QuickCalls`.

The inbox admits only the first call of a batch. The others run before the event loop sees them, so they must be calls
that it would admit as they are.
"""

from collections.abc import Callable, Generator, Iterable
from contextlib import suppress
from typing import Any

from superlearner.sandbox.actors.stored_calls.inbox import Inbox
from superlearner.sandbox.actors.turns.runner import Turns
from superlearner.sandbox.calls.actor_messages import Delivery
from superlearner.sandbox.protocol import inspection_files
from superlearner.sandbox.protocol.actors import BatchProgress


class StoredBatches:
    """The batches of one receiver. `has_other_work` returns whether a method has left anything running."""

    def __init__(self, inbox: Inbox, turns: Turns, has_other_work: Callable[[], bool]) -> None:
        self._inbox = inbox
        self._turns = turns
        self._has_other_work = has_other_work
        #: The host's temporary directory. Without one, each call runs alone.
        self.directory: str | None = None

    def count_following(self, first: Delivery, queued: Iterable[Delivery]) -> int:
        """Return how many of the `queued` calls may run directly after the admitted call `first`."""
        # A call that may have killed the process runs alone, so that another crash counts only against it.
        if first.deaths or self._turns.had_running_work:
            return 0
        return self._inbox.count_ordinary(first, queued)

    def in_turn(self, requests: list[Any]) -> Generator[Any]:
        """In the actor's thread, yield each request of a batch when it may begin.

        If it raises, its undo must not erase what a thread of an earlier call has done. If it hangs while it holds the
        GIL, the event loop cannot name it for ``skip_call``, so the node finds its name in a file.
        """
        first, *following = requests
        yield first
        if not following or self.directory is None:
            return
        with suppress(OSError), inspection_files.overwriting(self.directory) as write:
            for request in following:
                if self._has_other_work():
                    return
                write(BatchProgress(first=first.arguments.id, running=request.arguments.id))
                yield request
