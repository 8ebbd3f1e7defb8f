"""Skips the checkpoints of an actor's calls that are declared read-only, or turn out to have changed nothing.

Such a reply is *covered*: it waits for the checkpoint of the previous durable response, which has all that it has seen.
"""

from collections.abc import Callable
from typing import Any

from superlearner.otp.lowlevel import Process, Sender
from superlearner.sandbox.actors.shard import only_reads
from superlearner.sandbox.calls.checkpointed_responses import DeferredSender
from superlearner.sandbox.calls.deduplication import OnceSender


class ReadOnlyCalls:
    """The read-only calls of one actor. The host decides which they are: a proxy may predate a reload."""

    def __init__(self, process: Process) -> None:
        self._process = process
        #: Whether the actor's class has read-only methods.
        self.declared = False
        #: The number of the last message with a durable response.
        self.stored_after = -1
        self._last_read = -1
        #: The number of the last message that has directly followed one with a durable response.
        self._last_covered = -1

    @property
    def is_reading(self) -> bool:
        """Whether the actor's current message is a read-only call."""
        return self._last_read == self._process.handled

    def includes(self, request: Any, state: Any) -> bool:
        """Return whether a request is for a read-only method or property."""
        if not self.declared:
            return False
        name = getattr(request, "method", None) or getattr(request, "attribute", "")
        return only_reads(state, name)

    def note(self, request: Any, sender: Sender, state: Any) -> None:
        """Record the call that the actor is about to handle."""
        # Otherwise it may see unstored changes: from a restore, a hook, or the actor's call to itself.
        covered = self.stored_after == self._process.handled - 1
        if covered:
            self._last_covered = self._process.handled
        if isinstance(sender, OnceSender | DeferredSender) and sender.is_awaited:
            self.stored_after = self._process.handled
        if self.includes(request, state):
            self._last_read = self._process.handled
            self._process.kernel.in_place.skip_message(counted=not hasattr(request, "method"))
            if type(sender) is OnceSender:
                sender.read_only = True
            if isinstance(sender, OnceSender | DeferredSender):
                sender.covered = covered

    def note_reply(self, request: Any, sender: Sender, needs_checkpoint: Callable[[], bool]) -> None:
        """Decide whether the reply to the current call of a durable actor is covered."""
        if not isinstance(sender, OnceSender | DeferredSender):
            return
        if not sender.is_awaited:  # so no checkpoint follows its effect
            self.stored_after = -2
            return
        if self.is_reading or self._last_covered != self._process.handled:
            return
        if not (_must_store_reply(request, sender) or needs_checkpoint()):
            sender.covered = True
            self._process.kernel.in_place.skip_message(counted=not hasattr(request, "method"))


def _must_store_reply(request: Any, sender: Sender) -> bool:
    """Return whether a duplicate may follow the reply: the request id is the caller's own, or this is a retry."""
    return type(sender) is OnceSender and (sender.is_retry or not getattr(request, "ticket", 0))
