"""Every kind of step in a protocol's run, in one table that the simulator, the search and the views read.

Replay tokens and saved pages contain the names of the kinds, so a kind is never renamed.
"""

from collections.abc import Collection
from dataclasses import KW_ONLY, dataclass
from typing import Literal

#: ``start`` is the frame before the first step. The deadline for liveness begins at ``stabilize``.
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


@dataclass(frozen=True)
class StepTraits:
    """What a kind of step is called, and how it is treated."""

    #: Describes a step. The debugger fills in the fields.
    sentence: str
    _: KW_ONLY
    #: What it acts on. A step on the ``links`` replaces the current partition.
    subject: Literal["message", "member", "links"] | None = None
    #: The method of `NetworkRun` that takes it.
    action: str = ""
    #: The fault that lets a search or a puzzle choose it freely.
    fault: str = ""
    #: The label of its button on a message or a member.
    button: str = ""
    #: A word for a member's failure, which diagrams show on its lane.
    failure: str = ""
    #: Whether it gives a running member something to handle.
    runs_handler: bool = False
    #: Whether it sets other steps off, so that shrinking tries it as the cause of a violation.
    is_cause: bool = False
    #: Whether it ends a stable period, so that liveness is not checked until the next ``stabilize``.
    disturbs: bool = False
    #: Whether it lets time pass, during which automatic steps follow.
    waits: bool = False
    #: Whether the debugger may fold it away if it repeats an earlier step.
    folds: bool = False


STEP_KINDS: dict[StepKind, StepTraits] = {
    "start": StepTraits("The members start."),
    "deliver": StepTraits(
        "{target} receives {text} from {source}{again}, sent in step {sent}.",
        subject="message",
        action="deliver",
        button="Deliver",
        runs_handler=True,
        folds=True,
    ),
    "timer": StepTraits(
        "A timer fires on {member}{jump}.",
        subject="member",
        action="timeout",
        fault="clock_jump",
        button="Time out",
        runs_handler=True,
        is_cause=True,
        folds=True,
    ),
    "request": StepTraits(
        "A request begins at {member}: {request}.",
        subject="member",
        action="request",
        runs_handler=True,
        is_cause=True,
        disturbs=True,
    ),
    "restart": StepTraits(
        "{member} restarts.",
        subject="member",
        action="restart",
        fault="restart",
        button="Restart",
        failure="restarts",
        is_cause=True,
        disturbs=True,
    ),
    "kill": StepTraits(
        "{member} is killed.",
        subject="member",
        action="kill",
        fault="kill",
        button="Kill",
        failure="killed",
        is_cause=True,
        disturbs=True,
    ),
    "drop": StepTraits(
        "The network loses {text} from {source} to {target}.",
        subject="message",
        action="drop",
        fault="lose_message",
        button="Drop",
        disturbs=True,
    ),
    "duplicate": StepTraits(
        "The network duplicates {text} from {source} to {target}.",
        subject="message",
        action="duplicate",
        fault="duplicate_message",
        button="Duplicate",
    ),
    "partition": StepTraits(
        "The network splits: {groups}.",
        subject="links",
        action="partition",
        fault="partition",
        is_cause=True,
        disturbs=True,
    ),
    "heal": StepTraits("The partition heals.", subject="links", action="heal", fault="partition"),
    "stabilize": StepTraits(
        "A calm period begins: until the next fault, messages arrive in time.",
        subject="links",
        action="stabilize",
        waits=True,
    ),
    "wait": StepTraits("Time passes.", action="sleep", waits=True, folds=True),
}


def single_actions(faults: Collection[str]) -> list[str]:
    """Return the actions that take a single step, and need no other faults than these.

    >>> single_actions({"lose_message", "partition"})
    ['deliver', 'request', 'drop', 'partition', 'heal']
    """
    allowed = (kind for kind in STEP_KINDS.values() if not kind.fault or kind.fault in faults)
    return [kind.action for kind in allowed if kind.action and not kind.waits]
