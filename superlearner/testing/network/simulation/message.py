"""A message on a simulated network."""

from dataclasses import dataclass
from typing import Any, Literal

from superlearner.core.checking.network_steps import MessageId, StepId
from superlearner.otp.lowlevel import Sender
from superlearner.testing.network.simulation.isolation import Frozen
from superlearner.testing.network.simulation.variables import text_of


@dataclass(slots=True, eq=False, repr=False)
class Message:
    """A message between two members."""

    id: MessageId
    source: str
    target: str
    kind: Literal["cast", "send", "call", "reply"]
    payload: Frozen
    #: When it arrives, if nothing interferes.
    due: float
    #: The process that it is for, within the target; for a reply, the call's exception or None.
    process: Any = None
    #: The caller, for a call and for its reply.
    caller: Sender | None = None
    #: The call that it replies to, or the message that it duplicates.
    related: Message | None = None
    deliveries: int = 0

    @property
    def sent_in(self) -> StepId:
        """The id of the step that sent it."""
        return self.id[0]

    @property
    def value(self) -> Any:
        """A copy of what was sent."""
        return self.payload.thaw()

    def __repr__(self) -> str:
        return f"<{self.kind} {self.source} → {self.target}: {text_of(self.value)}>"


def is_of_kind(message: Message, kind: str) -> bool:
    """Return whether `kind` is how a message was sent, its value's class, its value, or that value's first item."""
    value = message.value
    tag = value[0] if isinstance(value, tuple | list) and value else value
    return kind in (message.kind, type(value).__name__) or (isinstance(tag, str) and tag == kind)
