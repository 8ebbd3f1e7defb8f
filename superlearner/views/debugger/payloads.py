"""What the protocol debugger's page receives and sends. Saved notebooks hold these keys, so they keep their meaning."""

from collections.abc import Mapping, Sequence
from typing import Literal, NotRequired, TypedDict

#: Names with their values, as text.
Named = Sequence[tuple[str, str]]


class PinView(TypedDict):
    """A label that points at a column of a picture."""

    name: str
    #: Its symbol in the legend; empty if the legend does not explain it.
    glyph: str
    moved: bool


class BoxView(TypedDict, total=False):
    """One row's place in one column. Empty parts are left out, since a long run has many boxes."""

    #: Its text, tag and tone, and whether it is dashed.
    cell: tuple[str, str, int, bool]
    changed: bool
    was: str
    #: A cell that was replaced or removed some pictures ago.
    trace: str
    marked: bool
    pins: Sequence[PinView]


class RowView(TypedDict):
    """A row of a picture, with a box for each column."""

    label: str
    note: str
    tone: int
    #: Whether it follows the rows of the lanes, as a message does.
    extra: bool
    boxes: Sequence[BoxView]


class ColumnView(TypedDict):
    """A column of a picture, or a folded stretch of columns."""

    label: str
    numbered: bool
    folded: bool


class GridView(TypedDict):
    """A picture that is ready to be drawn."""

    heading: str
    columns: Sequence[ColumnView]
    rows: Sequence[RowView]
    #: Each symbol with its meaning.
    legend: Named
    #: Whether a violation has marked the boxes.
    alarm: bool
    #: A line for each row.
    text: Sequence[str]


class MessageView(TypedDict):
    """A message between two lanes."""

    id: str
    source: str
    target: str
    kind: str
    text: str
    #: Its abbreviation in the diagram.
    label: str
    #: Its leading string or its class; empty if it has neither.
    tag: str
    fields: Named
    #: The step that sent it.
    sent: int


class CallView(TypedDict):
    """What one of the user's functions did during a step; see `TracedCall`."""

    member: str
    name: str
    source: str
    depth: int
    arguments: Named
    #: The number of each line that ran, with the variables that it changed.
    lines: Sequence[tuple[int, Named]]
    result: str
    resumed: bool
    waiting: bool
    #: Whether it ran because a property asked the member.
    asked: bool
    raised: Mapping[int, str]


class SourceView(TypedDict):
    """The source of one of the user's functions; see `TracedSource`."""

    name: str
    file: str
    first_line: int
    lines: Sequence[str]
    executable: Sequence[int]


class StepView(TypedDict):
    """One step of a protocol's run."""

    kind: str
    at: float
    member: str
    text: str
    headline: str
    caption: str
    picture: GridView | None
    pictureError: str
    calls: Sequence[CallView]
    omittedCalls: int
    notes: Sequence[str]
    #: The note about a failure, a print or an ``await``, if there is one.
    alert: str
    message: str
    again: bool
    #: Whether its message waits in the mailbox. Older saved runs lack this and `defers`.
    queued: NotRequired[bool]
    #: Whether it changed what a member does later, as by setting a timer.
    defers: NotRequired[bool]
    sent: Sequence[str]
    lost: Sequence[str]
    #: The messages in flight that wait behind an earlier one on an ordered link.
    blocked: Sequence[str]
    #: The kind, verb and text of each, and the ids of its messages.
    effects: Sequence[tuple[str, str, str, Sequence[str]]]
    #: The member and kind of each effect that the diagram marks.
    marks: Named
    #: The variables that have changed, by member; None if the member has stopped.
    changes: Mapping[str, Mapping[str, str] | None]
    timers: Mapping[str, bool]
    groups: Sequence[Sequence[str]]


class OperationView(TypedDict):
    """An operation of a client, with the steps in which it began and ended."""

    client: str
    call: str
    began: int
    ended: int | None
    result: str


class DependencyView(TypedDict):
    """An operation in a cycle, and why it must come before the next one."""

    client: str
    label: str
    kind: str
    why: str


class DrawingView(TypedDict):
    """The attributes of an image."""

    src: str
    alt: str
    width: int
    height: int


class ViolationView(TypedDict):
    """Why a run has failed; see `TracedViolation`."""

    property: str
    message: str
    details: str
    #: The function and line of each frame of the traceback in the details.
    locations: Sequence[tuple[str, int]]
    members: Sequence[str]
    step: int | None
    earlier: int | None
    operations: Sequence[int]
    look: Sequence[tuple[str, int | str]]
    stalled: int | None
    stall: str
    is_error: bool
    #: The impossible operation. Older saved runs lack this and the next three.
    culprit: NotRequired[int | None]
    anomaly: NotRequired[str]
    cycle: NotRequired[Sequence[DependencyView]]
    #: The image of the transactions or of the cycle.
    drawing: NotRequired[DrawingView | None]


class LaneStepView(TypedDict):
    """One step of a transaction."""

    lane: str
    #: The index of its transaction among the run's operations.
    operation: int
    #: The step of the run in which it was handled; None if that is unknown.
    step: int | None
    #: Such as ``read``.
    kind: str
    #: What it did, as the two lines of its box, and as one phrase.
    lines: tuple[str, str]
    text: str


class StripView(TypedDict):
    """What the store holds in one list over time."""

    key: str
    #: The column from which each version holds, and its items; empty for an empty list.
    versions: Sequence[tuple[int, str]]


class LanesView(TypedDict):
    """Transactions on lanes. A column is an index into the steps."""

    #: From left to right.
    steps: Sequence[LaneStepView]
    #: The columns at which each edge of a cycle starts and ends, and its reason.
    edges: Sequence[tuple[int, int, str]]
    #: The columns that may be folded where room is short, in that order.
    foldable: Sequence[int]
    strips: Sequence[StripView]
    note: str


class BarView(TypedDict):
    """A client's operation that a violation names."""

    #: Its index among the run's operations.
    operation: int
    client: str
    call: str
    #: Empty if it has none, or one that says nothing.
    result: str
    #: Such as ``steps 14 to 18``.
    span: str
    #: The ranks of its start and its end among those of all bars.
    columns: tuple[int, int]
    #: Whether the violation is about its result.
    marked: bool


#: A sentence in parts. Each is plain, the name of a message or a variable, or a value.
Phrase = Sequence[tuple[Literal["plain", "name", "value"], str]]


class StoryStepView(TypedDict):
    """One step of a story."""

    step: int
    sentence: Phrase
    #: The fields of its message. An unknown name is empty.
    fields: Named
    #: The index of its member's row in the evidence's picture.
    row: int | None


class EvidenceView(TypedDict):
    """What a card shows of a failed run. The parts that do not suit the violation are empty."""

    lanes: LanesView | None
    bars: Sequence[BarView]
    story: Sequence[StoryStepView]
    #: The rows of the story's steps, and then rows from the end of the run.
    picture: GridView | None
    #: The step around which the diagram is shown, for a run that makes no progress.
    diagram: int | None
    #: The step whose code is open from the start, because it has a traceback.
    raised: int | None


class CardView(TypedDict):
    """What a failed check shows before its debugger is opened."""

    #: Which run this is.
    situation: str
    #: What was observed: the one red sentence.
    failure: str
    #: Further findings and the lines of code that they are about, each with its label.
    findings: Named
    #: Such as the offer of an earlier version that passed.
    remarks: Sequence[str]
    #: The debugger adds it, from its run.
    evidence: NotRequired[EvidenceView]


class VerdictView(TypedDict):
    """The feedback of a failed check."""

    outcome: str
    title: str
    #: The sentence about the mistake, or else the requirement.
    message: str
    #: Older saved runs lack it.
    card: NotRequired[CardView]
    #: The keys of the sources that the learner has written for this exercise.
    written: Sequence[str]
    #: For the debugger, like the notes: such as what was required.
    rows: Named
    notes: Sequence[str]
    #: Long texts by title, such as what was printed.
    extras: Named


class OffersView(TypedDict):
    """What the reader may do in a run that is not read-only."""

    #: The actions that take a step and get a button.
    steps: Sequence[str]
    #: By lane: messages to cast; None draws one from the workload.
    requests: Mapping[str, Sequence[str | None]]
    #: The label of each action that takes no step.
    tools: Mapping[str, str]
    undo: bool
    #: The kind and text of each goal and hint, above the controls.
    banner: Named
    puzzle: NotRequired[bool]


class ClipView(TypedDict):
    """What an excerpt of a deployment adds to its steps."""

    #: The step that is shown first.
    opened: int
    #: The pictures from before and after its steps, with their titles.
    pictures: Sequence[tuple[str, GridView]]


class ProtocolView(TypedDict):
    """A protocol's run, or its latest steps."""

    #: The title of a walkthrough; None for any other run.
    title: str | None
    #: The steps before this one are set-up.
    first: int
    lanes: Sequence[str]
    #: The clients that take no part.
    idle: Sequence[str]
    #: How many of the lanes are members; the rest are clients.
    members: int
    real: bool
    note: str
    #: Whether there are too many lanes for a diagram.
    summary: bool
    messages: Sequence[MessageView]
    steps: Sequence[StepView]
    sources: Mapping[str, SourceView]
    #: The variables that only name members, and never change.
    addresses: Sequence[str]
    #: What is still queued at the end: at which member, since which step, and the messages in words.
    queued: NotRequired[Sequence[tuple[str, int, str]]]
    #: The first and last step of each stretch of repetitions.
    folds: Sequence[tuple[int, int]]
    operations: Sequence[OperationView]
    violation: ViolationView | None
    #: The transactions of a walkthrough, which replace its diagram.
    transactions: NotRequired[LanesView | None]
    verdict: NotRequired[VerdictView | None]
    clip: NotRequired[ClipView | None]
    #: Absent if the run is read-only.
    actions: NotRequired[OffersView | None]
    #: About the last action.
    remark: NotRequired[str]
    #: Counts the widget's updates.
    version: NotRequired[int]


class ActionRequest(TypedDict):
    """What the page sends when a button is pressed."""

    #: One of the offered steps or tools, or ``undo``, ``resume`` or ``copy``.
    action: str
    arguments: Sequence[object]
    #: The selected step, after which the action is taken.
    step: int


class ActionReply(TypedDict):
    """The kernel's reply to each action."""

    #: Empty if the action has succeeded.
    error: str
    #: The run as Python, in reply to ``copy``.
    python: NotRequired[str]
