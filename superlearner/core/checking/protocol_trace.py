"""The recording of a protocol's run, simulated or real: plain data, which the debugger displays."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Literal

from superlearner.core.checking.pictures import Position, Row
from superlearner.core.checking.step_kinds import StepKind
from superlearner.core.checking.transaction_lanes import Lanes, TransactionStep

#: What a member did during a step: a timer fired, it sent a message (the text is its id), printed, wrote to its disk,
#: lost power during such a write, raised an exception, or began or finished a client's operation. Or a call timed
#: out (the text is its target), a reply came too late, or a message was queued behind an ``await`` or taken from there.
EffectKind = Literal[
    "timer",
    "send",
    "print",
    "write",
    "power_failure",
    "error",
    "misaddressed",
    "request",
    "return",
    "timeout",
    "late_reply",
    "queue",
    "dequeue",
]


@dataclass(frozen=True)
class TracedMessage:
    """A message between two members."""

    id: str
    source: str
    target: str
    kind: Literal["cast", "send", "call", "reply"]
    #: Its ``repr``, shortened.
    text: str
    #: The id of the call that it replies to, or of the message that it duplicates.
    related: str = ""
    #: The name and text of each field, without the tag. A field whose name is unknown is named by its position.
    fields: tuple[tuple[str, str], ...] = ()


@dataclass(frozen=True)
class TracedSource:
    """The source of one of the user's functions."""

    #: Such as ``Raft.on_append``.
    name: str
    #: The name of its file, without folders; empty for a notebook cell.
    file: str
    first_line: int
    #: Without their common indentation; empty if the source cannot be found.
    lines: tuple[str, ...]
    #: The numbers of the lines after the first that can run, unlike a comment or ``else:``.
    executable: tuple[int, ...] = ()


@dataclass
class TracedCall:
    """What one of the user's functions did during a step."""

    member: str
    #: Such as ``on_append``.
    name: str
    #: Its key in the trace's ``sources``.
    source: str
    #: How many of the step's recorded calls enclose it.
    depth: int
    #: Its arguments as text, without ``self`` and the member's state. If it is `resumed`, all its local values.
    arguments: dict[str, str]
    #: The numbers of the lines that ran. Each has the variables that it changed, such as ``{"index": "2"}``, and the
    #: results of the functions that it called, such as ``{"has()": "False"}``. In a loop, the last values count.
    lines: dict[int, dict[str, str]] = field(default_factory=dict)
    #: What it returned; empty for None and for the member's state.
    result: str = ""
    #: Whether it continues after an ``await``, and whether it has stopped at one.
    resumed: bool = False
    waiting: bool = False
    #: Whether it ran after the step, because a property asked the member. Recorded only in a step that fails.
    asked: bool = False
    #: The last exception on each line that had one, whether or not it was caught.
    raised: dict[int, str] = field(default_factory=dict)


@dataclass(frozen=True)
class Effect:
    """Something that a member did during a step."""

    member: str
    kind: EffectKind
    text: str
    #: For ``queue`` and ``dequeue``: the id of the message, if it came over the network.
    message: str = ""


@dataclass
class Frame:
    """One step and its consequences."""

    kind: StepKind
    #: Seconds since the start of the run.
    at: float
    #: The member or client that takes the step; empty if it is the network's.
    member: str = ""
    #: The id of the message that is delivered, dropped or duplicated. A message may be delivered more than once.
    message: str = ""
    #: New messages in flight, and the ids of those that this step lost, such as to a partition or a stopped member.
    sent: list[TracedMessage] = field(default_factory=list)
    lost: list[str] = field(default_factory=list)
    #: In the order in which they happened.
    effects: list[Effect] = field(default_factory=list)
    #: All variables of each member that ran in this step, as text; None if it is down afterwards.
    variables: dict[str, Mapping[str, str] | None] = field(default_factory=dict)
    #: Whether each member that ran in this step has a timer pending.
    timers: dict[str, bool] = field(default_factory=dict)
    #: Seconds by which the member's clock was moved forward to fire a timer early.
    clock_jump: float = 0.0
    #: The groups of a partition.
    groups: tuple[tuple[str, ...], ...] = ()
    #: The network's picture after this step; None if there is none, or if it has failed for the given reason.
    picture: tuple[Row, ...] | None = None
    picture_error: str = ""
    #: What `NetworkRun.say` has said about this step, and the cells that it points at.
    caption: str = ""
    look: tuple[Position, ...] = ()
    #: The user's functions that ran, in the order in which they began, and how many more were not recorded.
    calls: list[TracedCall] = field(default_factory=list)
    omitted_calls: int = 0
    #: On ordered links: the ids of the messages in flight that cannot be delivered next, since an older one is ahead.
    blocked: tuple[str, ...] = ()
    #: In a deployment: the seconds that the member took for this step; None if it has not finished it.
    duration: float | None = None
    #: In a deployment: how many messages were left in its mailbox, behind a handler that awaits something.
    queued: int = 0
    #: Whether it changed what a member does later, as by setting a timer or leaving a handler at an ``await``.
    defers: bool = False
    #: The seconds by which its timer was overdue.
    lateness: float = 0.0
    #: The step of a client's transaction that its message is, if the network knows that.
    transaction_step: TransactionStep | None = None


@dataclass(frozen=True)
class TracedHandler:
    """One call of a handler in a deployment. An async handler may last for many steps."""

    member: str
    #: Seconds since the start of the run.
    at: float
    #: The ``repr`` of its message, shortened.
    message: str
    #: The seconds until it returned; None if it has not.
    duration: float | None = None


@dataclass(frozen=True)
class TracedOperation:
    """An operation of a client."""

    client: str
    #: Such as ``write(25)``.
    call: str
    #: The indexes of the frames in which it began and ended; None while it is pending.
    began: int
    ended: int | None = None
    #: The ``repr`` of its result, or its exception.
    result: str = ""


@dataclass(frozen=True)
class TracedDependency:
    """An operation in a cycle, and why it must come before the next one."""

    client: str
    #: What it did.
    label: str
    #: Such as ``read-write``.
    kind: str
    why: str


@dataclass(frozen=True)
class TracedViolation:
    """Why a run has failed."""

    #: The name of the property, or ``crash``, ``endless_loop`` or ``flood``.
    property: str
    message: str
    #: The failing lines of code, and the values in them.
    details: str = ""
    members: tuple[str, ...] = ()
    #: The index of an earlier frame that this one contradicts.
    earlier: int | None = None
    #: The indexes of the operations that cannot be ordered.
    operations: tuple[int, ...] = ()
    #: The cells of the picture that show the violation.
    look: tuple[Position, ...] = ()
    #: For a liveness property: the index of the frame after which there was no progress, and a sentence about that.
    stalled: int | None = None
    stall: str = ""
    #: Whether the exception is no `AssertionError`. A property that raises one has not decided whether it holds.
    is_error: bool = False
    #: The index of the frame in which it happened, if the run went on, as a deployment does. By default, the last.
    step: int | None = None
    #: The index of the one operation among `operations` whose result is impossible.
    culprit: int | None = None
    #: What a model calls the violation, such as ``write skew``.
    anomaly: str = ""
    #: Dependencies between `operations` that no order can satisfy.
    cycle: tuple[TracedDependency, ...] = ()
    #: The picture of `operations`, if they are transactions or form a cycle.
    lanes: Lanes | None = field(default=None, hash=False)
    #: What remains of the message once `operations` and `cycle` are drawn; empty if that is all of it.
    conclusion: str = ""


@dataclass
class ProtocolTrace:
    """A whole run. Frame 0 is the start, and frame n is step n."""

    members: tuple[str, ...]
    clients: tuple[str, ...] = ()
    frames: list[Frame] = field(default_factory=list)
    operations: list[TracedOperation] = field(default_factory=list)
    violation: TracedViolation | None = None
    #: Whether it ran on a real cluster.
    real: bool = False
    #: A remark for the reader, such as how many steps of a replay were skipped.
    note: str = ""
    #: The source of each function that has run; after a violation, also of their classes' other methods.
    sources: dict[str, TracedSource] = field(default_factory=dict)
    #: Whether its links are ordered, so that no message can be duplicated.
    ordered: bool = False
    #: In a deployment: the latest calls of each member's handlers, oldest first.
    handlers: list[TracedHandler] = field(default_factory=list)
