"""The steps of a replay."""

from dataclasses import dataclass
from typing import Literal, NamedTuple

#: The lanes that are not a process: this client, other callers, and what happens to nodes and links.
CLIENT = "@client"
OUTSIDE = "@outside"
CLUSTER = "@cluster"

MarkKind = Literal["call", "cast", "reply", "event"]
Weight = Literal["routine", "ordinary", "cause"]


class Position(NamedTuple):
    """A position in a recording; in simulated time, many things happen at the same instant."""

    at: float
    #: How many events had arrived before.
    events: int
    #: How many message reports had arrived before; an event follows the reports that precede it.
    messages: float = float("inf")

    def just_after(self) -> Position:
        """Return the position between this report and the next."""
        return self._replace(messages=self.messages + 0.5)


@dataclass(frozen=True)
class DiagramMark:
    """An arrow between two lanes of the sequence diagram, or a symbol on one."""

    kind: MarkKind
    #: ``sandbox/process``, ``sandbox/`` for a whole sandbox, or one of the special lanes.
    lane: str
    label: str
    #: The lane that an arrow points to.
    to: str = ""
    symbol: str = ""
    #: An arrow that did not arrive, or a failure.
    bad: bool = False
    repeated: bool = False
    #: Shared by the marks of one call, between which its caller waits.
    call: str = ""
    count: int = 1
    #: What a folded step counts, such as "cards calls Bank".
    summary: str = ""
    #: Drawn below the label: why it happened, or how a call was addressed.
    note: str = ""
    #: The receiver of a message that has left, but has not arrived.
    toward: str = ""
    #: The recorded text of its message, of which the label may be only the start.
    content: str = ""


@dataclass(frozen=True)
class ReplayStep:
    """One sentence, and what is drawn for it."""

    start: Position
    end: Position
    text: str
    marks: tuple[DiagramMark, ...]
    #: The sequence number of its event; 0 for a message.
    seq: int = 0
    #: Where the diagram lacks room, routine steps lose their labels first, and causes never.
    weight: Weight = "ordinary"
    is_fault: bool = False
    #: Whether the verdict of a failed check cites it.
    is_cited: bool = False
    #: Whether a method has raised an exception; its reply is an ordinary arrow.
    has_raised: bool = False
    #: Whether a fault holds its message, or no arrival is recorded.
    is_stalled: bool = False
    #: The call of a reply that does not arrive, and so does not end its caller's wait.
    answers: str = ""
    #: The steps that it folds.
    parts: tuple[ReplayStep, ...] = ()

    @property
    def is_failure(self) -> bool:
        """Whether something has gone wrong in it."""
        return self.has_raised or any(mark.bad for mark in self.marks)

    @property
    def is_notable(self) -> bool:
        """Whether it is more than a message that arrives as it should."""
        return self.seq > 0 or self.is_failure or self.is_stalled or self.weight == "cause"

    @property
    def call(self) -> str:
        """The call that it belongs to; empty for an event or a fold."""
        return self.answers or self.marks[-1].call


def is_whole(text: str) -> bool:
    """Return whether a message's text omits nothing, so that an equal text means an equal message."""
    return "…" not in text and "..." not in text
