"""The recording of a protocol's run, simulated or real: plain data, which the debugger displays."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Literal

#: What a step does. ``start`` is the frame before the first step, ``wait`` only lets time pass, and ``stabilize`` ends
#: all faults, so that the deadline for liveness begins.
StepKind = Literal[
    "start",
    "deliver",
    "timer",
    "request",
    "kill",
    "restart",
    "drop",
    "duplicate",
    "partition",
    "heal",
    "stabilize",
    "wait",
]
#: What a member did during a step: a timer fired, it sent a message (the text is its id), printed, wrote to its disk,
#: lost power during such a write, raised an exception, or began or finished a client's operation.
EffectKind = Literal["timer", "send", "print", "write", "power_failure", "error", "request", "return"]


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


@dataclass(frozen=True)
class Effect:
    """Something that a member did during a step."""

    member: str
    kind: EffectKind
    text: str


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
class TracedViolation:
    """Why a run has failed, in its last frame."""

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
