"""Saves, restores and converts an actor's outbox and inbox together."""

from typing import Any

from superlearner.otp.lowlevel import ServerProcess
from superlearner.pickling.conversion.conversion import Conversion
from superlearner.sandbox.actors.stored_calls.inbox import Inbox
from superlearner.sandbox.actors.stored_calls.outbox import Outbox, WithOutbox
from superlearner.sandbox.actors.stored_calls.stored_arguments import PickledCode


class StoredCalls:
    """The stored calls of one actor, as a sender and as a receiver."""

    def __init__(self, process: ServerProcess) -> None:
        self.outbox = Outbox(process)
        self.inbox = Inbox(process, self.outbox)

    def saved(self, state: Any) -> Any:
        """Return the checkpointed form of `state`."""
        return self.outbox.saved(state, self.inbox.received) if self.outbox.needs_saving else state

    def restore(self, saved: Any) -> Any:
        """Undo `saved`."""
        if type(saved) is not WithOutbox:
            return saved
        self.inbox.received = saved.received
        self.outbox.restore(saved)
        return saved.object

    def pickled_code(self) -> PickledCode:
        """Return the code in the pending, failed and queued calls, which may exist nowhere else."""
        return PickledCode.of([*self.outbox.arguments(), *self.inbox.queued_arguments()])

    def convert(self, conversion: Conversion) -> None:
        """Convert the arguments of the calls to the classes of a reload."""
        self.outbox.convert(conversion, lambda: self.inbox.return_calls_from(self.outbox.id))
        if self.outbox.is_durable:
            self.inbox.note_reload(conversion)
