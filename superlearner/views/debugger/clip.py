"""A few seconds of a deployment, to watch again: their steps, and the pictures from before and after them."""

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import pairwise
from typing import NamedTuple

from superlearner.core.checking.picture_changes import CellChange, Traces, cell_changes
from superlearner.core.checking.pictures import Position, Row
from superlearner.core.checking.protocol_trace import ProtocolTrace
from superlearner.views.debugger.model import grid_view
from superlearner.views.debugger.payloads import ClipView, GridView
from superlearner.views.debugger.picture import lay_out

#: Pixels for the columns of a picture in the live panel, in a notebook on a small laptop.
ROOM = 620


@dataclass(frozen=True)
class Shot:
    """A picture of the members' reports."""

    at: float
    rows: Sequence[Row]
    #: The time of the last step that each member's report includes.
    steps: Mapping[str, float]
    #: The number of the latest action.
    action: int
    #: Why the rows are plain states.
    remark: str = ""
    #: The cells that break a requirement.
    look: Collection[Position] = ()
    #: A few words on each member whose report is old, such as ``killed, 3 s old``.
    outdated: Mapping[str, str] = field(default_factory=dict)


class _RowChange(NamedTuple):
    """What differs in a member's row between two shots."""

    member: str
    before: Shot
    after: Shot
    cells: list[CellChange]
    has_new_note: bool

    @property
    def only_ticks(self) -> bool:
        return not self.has_new_note and all(cell.is_tick for cell in self.cells)


class _Assignment(NamedTuple):
    """A variable that a step has changed."""

    name: str
    old: str
    new: str


@dataclass
class Clip:
    """One thread records it; others may read it meanwhile."""

    #: The number of its action, and a line that names it.
    action: int
    title: str
    #: The times between which it has steps.
    since: float
    until: float
    #: Returns a new copy of the steps.
    steps: Callable[[], ProtocolTrace]
    #: Whether it has what led up to the end of the run, and not what followed an action.
    is_ending: bool = False
    #: The first is from before the action.
    shots: list[Shot] = field(default_factory=list)
    #: Whether steps may still be added.
    is_recording: bool = False
    #: Whether its action has made a request that has not ended within it.
    is_unanswered: bool = False
    #: Who has made that request, and when it ended.
    answer: tuple[str, float] | None = None

    def caveat(self) -> str:
        """Say what it lacks, if it is partial."""
        if self.is_recording:
            return "This clip is partial: it is still being recorded. Open it again to see the rest."
        if self.is_unanswered:
            return "This clip is partial: its request had no reply yet when it ended."
        return ""

    def opened(self, violated_at: float | None) -> tuple[ProtocolTrace, ClipView]:
        """Return its steps, and what it adds to them."""
        trace = self.steps()
        shots = list(self.shots)
        shots = [shot for shot in shots if shot.remark == shots[-1].remark]  # only these can be compared
        traces = Traces(())
        for shot in shots:
            traces.add(shot.rows)
        pictures = [
            _picture("Before", shots[0], trace, Traces(())),
            _picture("After", shots[-1], trace, traces),
        ]
        return trace, {"opened": self._opening(trace, shots, violated_at), "pictures": pictures}

    def _opening(self, trace: ProtocolTrace, shots: list[Shot], violated_at: float | None) -> int:
        """Return the first that there is of: a violation, the effect of its request, a change of the picture."""
        if trace.violation is not None:
            return trace.violation.step or 0
        changes = list(_row_changes(shots, trace.members))
        first = min(1, len(trace.frames) - 1)
        if violated_at is not None and self.since <= violated_at <= self.until:  # by a reply
            replies = (one.ended for one in trace.operations if one.ended is not None)
            return min(replies, key=lambda step: abs(trace.frames[step].at - violated_at), default=first)
        marked = {label for label, _ in shots[-1].look}
        if marked or (self.is_ending and violated_at is not None):  # by the latest change
            changes = [one for one in changes if not one.only_ticks] or changes
            changes = [one for one in changes if one.member in marked] or changes
            changes = [one for one in changes if one.after is changes[-1].after]
        elif self.answer is not None and (effect := _effect_of_request(trace, *self.answer)) is not None:
            return effect

        assignments = _assignments(trace)
        ranked = (
            (self._rank(change, shots[0]), step)
            for change in changes
            if (step := _cause(change, trace, assignments)) is not None
        )
        return min(ranked, default=((), first))[1]

    def _rank(self, change: _RowChange, start: Shot) -> tuple[bool, ...]:
        """Put the action's own changes first; of those, the loss of a cell that was there before; and ticks last."""
        cells = [one for one in change.cells if not one.is_tick]
        original = {(row.label, column) for row in start.rows for column in row.cells}
        destroys = any(one.replaces and one.position in original for one in cells)
        return change.before.action > self.action, not destroys, change.only_ticks


def _effect_of_request(trace: ProtocolTrace, client: str, ended_at: float) -> int | None:
    """Return the step that sent the message with which a client's operation ended; None if a timeout ended it.

    A client that begins with a cast, and then calls, only polls for the result. The cast's arrival is its effect.
    """
    frames = trace.frames
    spans = ((one.began, one.ended) for one in trace.operations if one.client == client and one.ended)
    span = min(spans, key=lambda span: abs(frames[span[1]].at - ended_at), default=None)
    if span is None:
        return None
    began, ended = span
    sent = [message for frame in frames[began:ended] if frame.member == client for message in frame.sent]
    if sent and sent[0].kind == "cast" and any(message.kind == "call" for message in sent):
        return next((index for index, frame in enumerate(frames) if frame.message == sent[0].id), began)
    last = frames[ended].message
    return next(
        (index for index, frame in enumerate(frames) if any(one.id == last for one in frame.sent)), None
    )


def _picture(title: str, shot: Shot, trace: ProtocolTrace, traces: Traces) -> tuple[str, GridView]:
    rows = [
        replace(row, note=shot.outdated[row.label], tone=0) if row.label in shot.outdated else row
        for row in shot.rows
    ]
    grid = lay_out(rows, look=shot.look, alarm=bool(shot.look), room=ROOM, traces=traces.cells)
    return f"{title}, {shot.at:.1f} s", grid_view(grid, trace.members)


def _row_changes(shots: list[Shot], members: Collection[str]) -> Iterator[_RowChange]:
    for before, after in pairwise(shots):
        earlier = {row.label: row for row in before.rows}
        for row in after.rows:
            if row.label in members and (old := earlier.get(row.label)):
                cells = list(cell_changes([old], [row]))
                if cells or old.note != row.note:
                    yield _RowChange(row.label, before, after, cells, old.note != row.note)


def _assignments(trace: ProtocolTrace) -> list[list[_Assignment]]:
    """Return what each step has changed in its member."""
    known: dict[str, Mapping[str, str]] = {}
    steps = []
    for frame in trace.frames:
        old = known.get(frame.member, {})
        new = frame.variables.get(frame.member) or {}
        steps.append(
            [_Assignment(key, old.get(key, ""), text) for key, text in new.items() if old.get(key) != text]
        )
        known |= {name: values for name, values in frame.variables.items() if values}
    return steps


def _cause(change: _RowChange, trace: ProtocolTrace, assignments: list[list[_Assignment]]) -> int | None:
    """Return the step that most likely changed a row, of those that its member took between the two reports.

    That is one that has added or removed the text of a changed cell, or else has changed what other steps rarely do.
    """
    member = change.member
    own = [index for index, frame in enumerate(trace.frames) if frame.member == member]
    frequency = Counter(one.name for index in own for one in assignments[index])
    texts = {cell.text for one in change.cells for cell in (one.old, one.new) if cell and not one.is_tick}

    def likelihood(index: int) -> float:
        return sum(
            (1 + sum(one.old.count(text) != one.new.count(text) for text in texts if text))
            / frequency[one.name]
            for one in assignments[index]
        )

    since = change.before.steps.get(member, 0)
    until = change.after.steps.get(member, 0)
    return max(
        (index for index in own if since < trace.frames[index].at <= until), key=likelihood, default=None
    )
