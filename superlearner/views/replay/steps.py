"""The steps of a replay, and how repetitive ones are folded into one."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Literal, NamedTuple

from superlearner.views.text import numbers as fmt

#: The lanes that are not a process: this client, other callers, and what happens to nodes and links.
CLIENT = "@client"
OUTSIDE = "@outside"
CLUSTER = "@cluster"
#: Steps that bring nothing new are folded if one of them occurs this often.
MIN_FOLDED = 3
#: A folded step draws and names at most this many kinds of marks.
MAX_KINDS = 4
_NUMBER = re.compile(r"(\d+)")


class Position(NamedTuple):
    """A position in a recording; in simulated time, many things happen at the same instant."""

    at: float
    #: How many events had arrived before.
    events: int
    #: How many message reports had arrived before; an event follows the reports that precede it.
    messages: float = float("inf")


@dataclass(frozen=True)
class DiagramMark:
    """An arrow between two lanes of the sequence diagram, or a symbol on one."""

    kind: Literal["call", "cast", "reply", "event"]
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

    @property
    def pattern(self) -> tuple[object, ...]:
        """What repetitions of this mark have in common: everything but numbers."""
        texts = map(without_numbers, (self.lane, self.to, self.label))
        return self.kind, self.bad, self.repeated, *texts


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
    weight: Literal["routine", "ordinary", "cause"] = "ordinary"


def without_numbers(text: str) -> str:
    """Replace numbers by a wildcard.

    >>> without_numbers("task-27")
    'task-*'
    """
    return _NUMBER.sub("*", text)


def generalise(texts: Iterable[str]) -> str:
    """Return the common pattern of strings that differ only in their numbers.

    >>> generalise(["task-1 calls db-1", "task-27 calls db-1"])
    'task-* calls db-1'
    """
    columns = zip(*map(_NUMBER.split, dict.fromkeys(texts)), strict=False)
    return "".join(
        "*" if place % 2 and len(set(parts)) > 1 else parts[0] for place, parts in enumerate(columns)
    )


def fold(steps: Sequence[ReplayStep], keep: ReplayStep | None = None) -> Iterator[ReplayStep]:
    """Replace each long run of steps that only repeat earlier ones by a summary; `keep` is never folded."""
    seen: set[tuple[object, ...]] = set()
    run: list[ReplayStep] = []
    last_steps = {mark.call: step for step in steps for mark in step.marks if mark.call}
    for step in steps:
        patterns = {mark.pattern for mark in step.marks}
        if patterns <= seen and step is not keep and step.marks[0].lane != CLUSTER:
            run.append(step)
            continue
        # The calls that this step interrupts stay apart, or their replies would seem to come from nowhere.
        split = _first_unfinished(run, last_steps)
        yield from _folded(run[:split])
        yield from _folded(run[split:])
        yield step
        run = []
        seen |= patterns
    yield from _folded(run)


def _first_unfinished(run: Sequence[ReplayStep], last_steps: Mapping[str, ReplayStep]) -> int:
    """Return the index of the first step whose call ends after the run, or else the run's length."""
    inside = set(map(id, run))
    for index, step in enumerate(run):
        if any(mark.call and id(last_steps[mark.call]) not in inside for mark in step.marks):
            return index
    return len(run)


def _folded(run: list[ReplayStep]) -> list[ReplayStep]:
    marks = [mark for step in run for mark in step.marks]
    counts = Counter(mark.pattern for mark in marks)
    repeats = max(Counter(step.marks[0].pattern for step in run).values(), default=0)
    if repeats < MIN_FOLDED:
        return [replace(step, weight="routine") if step.weight == "ordinary" else step for step in run]
    common = dict(counts.most_common(MAX_KINDS))
    merged = []
    parts = []
    for pattern in (pattern for pattern in counts if pattern in common):
        alike = [mark for mark in marks if mark.pattern == pattern]
        last = alike[-1]
        label = last.label if last.kind == "reply" else generalise(mark.label for mark in alike)
        note = last.note if all(mark.note == last.note for mark in alike) else ""
        merged.append(replace(last, label=label, count=len(alike), call="", note=note))
        if last.summary:
            parts.append(f"{generalise(mark.summary for mark in alike)} (×{len(alike)})")
    replies = [mark.label for mark in marks if mark.kind == "reply" and not mark.bad]
    ending = f" The last reply is {replies[-1]}." if replies else ""
    duration = fmt.seconds(max(0.001, run[-1].end.at - run[0].start.at))
    listed = "; ".join(parts) or f"a reply arrives (×{len(replies)})"
    which = ", mainly these" if len(counts) > MAX_KINDS else ""
    text = f"Earlier steps repeat for {duration}{which}: {listed}.{ending}"
    return [ReplayStep(run[0].start, run[-1].end, text, tuple(merged))]
