"""Chooses the evidence that the card of a failed check shows, and writes it as text."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from superlearner.core.checking.pictures import Column, Position, Row
from superlearner.core.checking.protocol_trace import ProtocolTrace, TracedViolation
from superlearner.views.debugger.lanes import lanes_lines, lanes_of_failure, strip_lines
from superlearner.views.debugger.model import grid_view, operation_view
from superlearner.views.debugger.payloads import BarView, EvidenceView, GridView, StoryStepView, VerdictView
from superlearner.views.debugger.picture import lay_out, without_hidden
from superlearner.views.debugger.steps import MAX_LANES, Steps
from superlearner.views.debugger.story import (
    Narrator,
    fault_steps,
    steps_to_a_stall,
    steps_to_a_wrong_value,
    story_steps,
)

#: The width in pixels to which numbered columns are folded: beside a story, and alone.
_BESIDE_STORY = 300
_ALONE = 640
#: How many of the latest operations get a bar if a violation names none.
_LATEST = 3
#: The most rows from the end of a run that follow a story.
_MAX_ENDING = 5
#: How many steps before and after the end of progress the text version has in place of the diagram.
_AROUND_STALL = 3


def with_evidence(verdict: VerdictView | None, run: Steps) -> VerdictView | None:
    """Return a verdict whose card has the evidence of this run."""
    if verdict is None or "card" not in verdict:
        return verdict
    return {**verdict, "card": {**verdict["card"], "evidence": evidence_of(run)}}


def evidence_of(run: Steps) -> EvidenceView:
    """Return the evidence that suits a run's violation. A run may have none, like the beginning of a flood."""
    trace = run.trace
    violation = trace.violation
    last = len(trace.frames) - 1
    nothing = EvidenceView(lanes=None, bars=[], story=[], picture=None, diagram=None, raised=None)
    has_finished = any(operation.ended == last for operation in trace.operations)
    if violation is None and has_finished and (lanes := lanes_of_failure(run)):
        return nothing | {"lanes": lanes}
    if violation is not None and (
        steps := steps_to_a_wrong_value(run, violation) or steps_to_a_stall(run, violation)
    ):
        return _story(run, steps, violation.look)
    if violation is None or violation.stalled is not None or violation.property == "flood":
        # If nothing ever made progress, the picture at the start would show nothing.
        stalled = (violation.stalled if violation else None) or last
        if len(run.lanes) > MAX_LANES:  # there is no diagram
            return _story(run, _around(run, stalled), ())
        return nothing | {"diagram": stalled}

    if violation.is_error or violation.property in ("crash", "endless_loop"):
        steps = sorted({*story_steps(run, violation), last})
        return _story(run, steps, violation.look) | {"raised": last}
    if lanes := lanes_of_failure(run):
        return nothing | {"lanes": lanes}

    picture = trace.frames[last].picture
    if picture and trace.operations and not any(row.label in trace.members for row in picture):
        # Such a picture is about the clients, and a story of members would have no rows.
        numbers = violation.operations or range(len(trace.operations))[-_LATEST:]
        whole = _picture(run, picture, violation.look, _ALONE)
        return nothing | {"bars": _bars(trace, violation, numbers), "picture": whole}
    story = _story(run, story_steps(run, violation), violation.look)
    return story | {"bars": _bars(trace, violation, violation.operations)}


def _around(run: Steps, step: int) -> list[int]:
    """Return the steps around one, and the faults."""
    last = len(run.steps) - 1
    first = max(min(1, last), min(step - _AROUND_STALL, last - 2 * _AROUND_STALL))
    return sorted({*range(first, min(last, first + 2 * _AROUND_STALL) + 1), *fault_steps(run)})


def _bars(trace: ProtocolTrace, violation: TracedViolation, numbers: Collection[int]) -> list[BarView]:
    last = len(trace.frames) - 1
    operations = {number: operation_view(trace.operations[number]) for number in sorted(numbers)}
    # An end comes after a start in the same step, and an operation without one lasts beyond the run.
    spans = {
        number: (one["began"], (last + 1 if one["ended"] is None else one["ended"]) + 0.5)
        for number, one in operations.items()
    }
    times = sorted({time for span in spans.values() for time in span})
    bars = []
    for number, one in operations.items():
        began, ended = one["began"], one["ended"]
        is_marked = ended == last if violation.culprit is None else number == violation.culprit
        start, end = spans[number]
        bar = BarView(
            operation=number,
            client=one["client"],
            call=one["call"],
            result=one["result"],
            span=f"from step {began}, no reply" if ended is None else f"steps {began} to {ended}",
            columns=(times.index(start), times.index(end)),
            marked=is_marked,
        )
        bars.append(bar)
    return bars


def _story(run: Steps, steps: Sequence[int], look: Collection[Position]) -> EvidenceView:
    """Return some steps, each with its member's row afterwards. The marked rows that they do not show follow."""
    frames = run.trace.frames
    look = without_hidden(look, run.trace, len(frames) - 1)
    marked = {label for label, _ in look}
    rows = {
        index: row
        for index in steps
        for row in frames[index].picture or ()
        if row.label == frames[index].member and (row.cells or row.note or row.label in marked)
    }
    shown = list(rows.values())
    latest = {row.label: number for number, row in enumerate(shown)}
    marks = set()
    for row in frames[-1].picture or ():
        columns = [column for label, column in look if label == row.label]
        number = latest.get(row.label)
        is_shown = number is not None and _agree(shown[number], row, columns)
        if columns and not is_shown:
            if len(shown) == len(rows) + _MAX_ENDING:
                continue
            number = len(shown)
            shown.append(row)
        marks |= {(str(number), column) for column in columns}

    narrator = Narrator(run)
    numbers = {index: number for number, index in enumerate(rows)}
    story = [
        StoryStepView(
            step=index,
            sentence=narrator.sentence(index),
            fields=narrator.fields(index),
            row=numbers.get(index),
        )
        for index in steps
    ]
    picture = _picture(run, shown, marks, _BESIDE_STORY, by_number=True) if shown else None
    return EvidenceView(lanes=None, bars=[], story=story, picture=picture, diagram=None, raised=None)


def _agree(one: Row, other: Row, columns: Collection[Column]) -> bool:
    return one.note == other.note and all(one.cells.get(c) == other.cells.get(c) for c in columns)


def _picture(
    run: Steps, rows: Sequence[Row], look: Collection[Position], room: int, *, by_number: bool = False
) -> GridView:
    """Lay out rows without their pins. If a member has several rows, `look` must name them `by_number`."""
    keyed = [replace(row, label=str(n) if by_number else row.label, pins={}) for n, row in enumerate(rows)]
    grid = lay_out(keyed, look=look, alarm=True, room=room)
    named = tuple(replace(laid, label=row.label) for laid, row in zip(grid.rows, rows, strict=True))
    return grid_view(replace(grid, rows=named), run.lanes)


def evidence_lines(run: Steps) -> Iterator[str]:
    """Yield the evidence as text. The steps around the end of progress stand in for the diagram."""
    trace = run.trace
    evidence = evidence_of(run)
    if (stalled := evidence["diagram"]) is not None:
        look = trace.violation.look if trace.violation else ()
        evidence = _story(run, _around(run, stalled), look)

    if evidence["lanes"] is not None:
        yield from lanes_lines(evidence["lanes"])
        yield from strip_lines(evidence["lanes"])
    for bar in evidence["bars"]:
        result = bar["result"] and f" → {bar['result']}"
        yield f"{bar['client']}: {bar['call']}{result}, {bar['span']}"
    rows = dict(enumerate(evidence["picture"]["text"] if evidence["picture"] else ()))
    for step in evidence["story"]:
        yield f"Step {step['step']}: {''.join(text for _, text in step['sentence'])}"
        if step["fields"]:
            yield "  " + ", ".join(f"{name}={value}" if name else value for name, value in step["fields"])
        if step["row"] is not None:
            yield f"  Afterwards, {rows.pop(step['row'])}"
    if rows:
        yield "At the end:"
        yield from (f"  {row}" for row in rows.values())
    if evidence["picture"] is not None:
        yield from (remark for symbol, remark in evidence["picture"]["legend"] if not symbol)
    if trace.violation is not None and trace.violation.stall:
        yield trace.violation.stall
    if trace.violation is not None and evidence["raised"] is not None:
        yield from trace.violation.details.splitlines()
