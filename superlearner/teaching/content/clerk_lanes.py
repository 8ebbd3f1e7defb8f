"""Tells the debugger which step of a transaction each message of lesson 25 is, so that it can draw them on lanes."""

from typing import Any, ClassVar

from superlearner.core.checking.transaction_lanes import TransactionStep, listed, word
from superlearner.teaching.protocols import LessonNetwork


class TransactionNetwork(LessonNetwork):
    """A network in which each call to the store is one step of a transaction."""

    #: The name of the store, and its two replies to a commit.
    store: ClassVar[str]
    committed: ClassVar[str]
    aborted: ClassVar[str]

    def _transaction_step(self, run: Any) -> TransactionStep | None:
        request = run.received
        if request is None or request.target != self.store:
            return None
        replies = [message.value for message in run.sent if message.related is request]
        reply = replies[0] if replies else None
        if isinstance(reply, str) and reply == self.aborted:
            return TransactionStep("abort")
        match request.value:
            case ("read", _, key):
                guests = listed(reply) if isinstance(reply, tuple | list) else word(reply)
                return TransactionStep("read", key, guests, is_answered=bool(replies))
            case ("write", _, key, (*_, guest)):
                return TransactionStep("append", key, word(guest))
            case ("commit", _) if replies and reply != self.committed:
                return TransactionStep("commit", value=word(reply))
            case ("begin" | "commit" as verb, _):
                return TransactionStep(verb, is_answered=bool(replies))
        return None
