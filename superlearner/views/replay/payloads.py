"""What a replay's page receives. It sends nothing back: stepping and playing need no kernel."""

from typing import NotRequired, TypedDict

from superlearner.views.replay.steps import MarkKind, Weight
from superlearner.views.stage.payloads import State, TimedRows


class Mark(TypedDict):
    """An arrow from `lane` to `to`, or an event if they are the same. Both index the view's ``lanes``."""

    kind: MarkKind
    lane: int
    label: str
    to: int
    symbol: str
    #: An arrow that did not arrive, or a failure.
    bad: bool
    repeated: bool
    #: Shared by the marks of one call, between which its caller waits.
    call: str
    #: How many marks it stands for in a fold.
    count: int
    #: Drawn below the label.
    note: str
    #: The receiver of a message that has left `lane`, but has not arrived.
    toward: int | None
    #: The message, if the label is only its start.
    content: NotRequired[str]


class HallSeats(TypedDict):
    """The seat map of one hall."""

    name: str
    #: The number of the first seat that is drawn.
    first: int
    #: How many customers were given each seat.
    tickets: list[int]
    #: The seats that were sold, but for which nobody has a ticket.
    unconfirmed: list[int]
    #: The same in words.
    text: str


class Step(TimedRows):
    """One sentence, its marks in the sequence diagram, and what it changes on the stage."""

    text: str
    marks: list[Mark]
    #: Where the diagram lacks room, routine steps lose their labels first, and causes never.
    weight: Weight
    seats: list[HallSeats]
    #: Those that it folds.
    steps: NotRequired[list[Step]]


class ReplayView(TypedDict):
    """A whole replay, as its widget's trait ``view`` and a saved output have it."""

    title: str
    #: False for a simulated run.
    real: bool
    #: Whether the recording continues.
    live: bool
    #: What the replay lacks.
    note: str
    #: The stage before the first step.
    start: State
    #: The titles of the diagram's rows.
    lanes: list[str]
    #: The index of the step at which it opens.
    opened: int
    steps: list[Step]
    #: Whether to play from the start without being asked.
    follow: NotRequired[bool]
    #: Why a check failed at the step `opened`.
    violation: NotRequired[str]
    #: The learner's predictions, by sandbox and process name.
    predicted: NotRequired[dict[str, dict[str, str]]]


class PackedView(TypedDict):
    """The trait ``view`` of a large replay."""

    #: The `ReplayView` as gzipped JSON, in base 64.
    packed: str
