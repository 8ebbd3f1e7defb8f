"""What a migration's target sends before the commit. After a rollback, the source would send it again."""

from collections.abc import Callable
from typing import NamedTuple

from superlearner.sandbox.instance.backlog import REQUEST_BYTES
from superlearner.sandbox.instance.request_queue import MAX_QUEUED_BYTES
from superlearner.sandbox.protocol.calls import OutgoingMessage


class _Held(NamedTuple):
    message: OutgoingMessage
    size: int
    #: Whether the source would send it too, with an effect.
    may_repeat: bool


class TentativeMessages:
    """Holds the messages of one host until `release` passes them to `send`.

    A request cannot wait while the host starts, since the start may depend on its response.
    """

    def __init__(self, send: Callable[[OutgoingMessage], None]) -> None:
        self._send = send
        #: By receiver.
        self._held: dict[str, list[_Held]] = {}
        self._size = 0
        #: Whether the next message comes from ``init`` or ``restore``, which the source does not run again.
        self.next_is_from_init = False
        #: The number of released messages that the source may repeat.
        self.repeatable = 0

    def take(self, message: OutgoingMessage, *, is_starting: bool) -> None:
        """Hold a message, unless there is no room, or the start may depend on it."""
        may_repeat = message.verb in ("cast", "send", "ask") and not self.next_is_from_init
        self.next_is_from_init = False
        if is_starting and message.verb == "watch":  # changes nothing, so it may overtake the others
            self._send(message)
            return
        held = _Held(message, REQUEST_BYTES + len(message.body), may_repeat)
        self._held.setdefault(message.receiver, []).append(held)
        self._size += held.size
        if self._size > MAX_QUEUED_BYTES:
            self.release()
        elif is_starting and message.verb not in ("cast", "send"):
            self._release_to(message.receiver)  # with the earlier ones, to keep the order

    def release(self) -> None:
        """Send the held messages."""
        # Cancellations name no receiver, and must follow their requests.
        for receiver in sorted(self._held, key=lambda receiver: not receiver):
            self._release_to(receiver)

    def _release_to(self, receiver: str) -> None:
        for held in self._held.pop(receiver):
            self._size -= held.size
            self.repeatable += held.may_repeat
            self._send(held.message)
