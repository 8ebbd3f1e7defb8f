"""A protocol's run as the plain data that ``frontend/debugger`` draws."""

import re
from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import replace
from operator import itemgetter

from superlearner.core.checking.pictures import Cell
from superlearner.core.checking.protocol_trace import (
    TracedCall,
    TracedMessage,
    TracedOperation,
    TracedSource,
    TracedViolation,
)
from superlearner.core.checking.step_kinds import STEP_KINDS
from superlearner.views.debugger.history import lanes_image
from superlearner.views.debugger.lanes import lanes_of_walkthrough
from superlearner.views.debugger.payloads import (
    BoxView,
    CallView,
    ColumnView,
    DependencyView,
    GridView,
    MessageView,
    OperationView,
    PinView,
    ProtocolView,
    RowView,
    SourceView,
    StepView,
    ViolationView,
)
from superlearner.views.debugger.picture import (
    Box,
    Grid,
    captioned,
    cell_text,
    grid_at,
    grid_lines,
    palette_index,
)
from superlearner.views.debugger.steps import MAX_LANES, DebuggerStep, Steps, is_queued, lost_in, queue_text
from superlearner.views.text.numbers import shorten

#: The most characters of a message's label in the diagram, and of a value in a note beside a step.
_MAX_LABEL = 14
_MAX_NOTE_VALUE = 16
#: The most characters of a message's tag. In a step's headline, a longer message is abbreviated to this length.
_MAX_TAG = 28
#: If more variables than this change, the busiest one, such as a timer's counter, gets no notes.
_FEW_VARIABLES = 4
#: The most notes beside one step.
_MAX_NOTES = 2
_FAILURES: dict[str, str] = {
    "power_failure": "power fails",
    "error": "raises",
    "misaddressed": "unknown name",
    **{name: kind.failure for name, kind in STEP_KINDS.items() if kind.failure},
}
_AWAITS = {"timeout": "call times out", "queue": "queued", "late_reply": "too late"}
#: The heading of a frame in a traceback. A notebook cell's file is named by a hash, which is left out.
_FRAME = re.compile(r'^ *File "(?:.*[/\\])?(?:\d+\.py", |(.*)"(, ))(line \d+)', re.MULTILINE)
#: The line number and the function of such a frame.
_LOCATION = re.compile(r'^ *File ".*", line (\d+), in (\S+)$', re.MULTILINE)
#: An exception with its message. A client's lane has room only for its name.
_ERROR = re.compile(r"^(?:\w+\.)*(\w+): .*")
#: A message's tag: a string, alone or at the start of a tuple, or a class name.
_TAG = re.compile(r"\(?'(?P<string>[^']+)'|(?P<cls>\w+)\(")
#: A class name at the start of a ``repr``, or a string, with the colon that makes it a key.
_WORD = re.compile(r"""^(?P<cls>\w+)\(|(?:'(?P<single>[^']*)'|"(?P<double>[^"]*)")(?P<colon>:?)""")


def view(run: Steps, since: int = 0, *, walkthrough: str | None = None) -> ProtocolView:
    """Return what the debugger needs to step through a run without a kernel, omitting the steps before `since`.

    With the title of a `walkthrough`, it holds no code.
    """
    trace = run.trace
    is_walkthrough = walkthrough is not None
    first = min(captioned(trace), default=0) if is_walkthrough else 0
    steps = run.steps[since:]
    frequency = telling_variables(run)

    described = []
    for index, step in enumerate(steps, since):
        grid = grid_at(trace, index, walkthrough=is_walkthrough) if index >= first else None
        picture = None if grid is None else grid_view(grid, run.lanes)
        calls = [] if is_walkthrough else [_call(run, call) for call in step.frame.calls]
        described.append(
            _step(run, step, _notes(step, telling_changes(run, step, frequency)), picture, calls)
        )

    sources = {} if is_walkthrough else trace.sources
    violation = trace.violation
    if violation is not None and is_walkthrough:
        violation = replace(violation, details="")

    return ProtocolView(
        title=walkthrough,
        first=first,
        lanes=run.lanes,
        idle=run.idle_clients(first),
        members=len(trace.members),
        real=trace.real,
        note=trace.note,
        summary=len(run.lanes) > MAX_LANES,
        messages=[_message(run, message) for message in _messages_of(run, steps)],
        steps=described,
        sources={key: _source(source) for key, source in sources.items()},
        addresses=run.addresses(),
        queued=[(name, queued[0].since, queue_text(queued)) for name, queued in run.queued.items() if queued],
        folds=run.folds(),
        operations=[operation_view(one) for one in trace.operations],
        violation=None if violation is None else _violation(violation),
        transactions=lanes_of_walkthrough(run) if is_walkthrough else None,
    )


def _messages_of(run: Steps, steps: list[DebuggerStep]) -> list[TracedMessage]:
    """Return the messages that some steps send, and the older ones that they deliver, whose fields now have names."""
    ids = [id for step in steps for id in (step.frame.message, *(sent.id for sent in step.frame.sent))]
    return [run.messages[id] for id in dict.fromkeys(ids) if id in run.messages]


def _message(run: Steps, message: TracedMessage) -> MessageView:
    return {
        "id": message.id,
        "source": message.source,
        "target": message.target,
        "kind": message.kind,
        "text": run.plain(message.text),
        "label": label(message.text, run.lanes),
        "tag": tag(message.text, run.lanes),
        "fields": [(name, run.plain(text)) for name, text in message.fields],
        "sent": run.sent[message.id],
    }


def tag(text: str, names: Collection[str]) -> str:
    """Return the string or the class with which a message begins, unless that is one of `names`."""
    match = _TAG.match(text)
    word = (match["string"] or match["cls"]) if match else ""
    return "" if word in names else shorten(word, _MAX_TAG)


def _call(run: Steps, call: TracedCall) -> CallView:
    def named(values: Mapping[str, str]) -> list[tuple[str, str]]:
        return [(name, run.plain(text)) for name, text in values.items()]

    return CallView(
        member=call.member,
        name=call.name,
        source=call.source,
        depth=call.depth,
        arguments=named(call.arguments),
        lines=[(number, named(values)) for number, values in call.lines.items()],
        result=run.plain(call.result),
        resumed=call.resumed,
        waiting=call.waiting,
        asked=call.asked,
        raised=call.raised,
    )


def _source(source: TracedSource) -> SourceView:
    return SourceView(
        name=source.name,
        file=source.file,
        first_line=source.first_line,
        lines=source.lines,
        executable=source.executable,
    )


def grid_view(grid: Grid, lanes: Collection[str]) -> GridView:
    """Return a picture as the page receives it."""
    on_lanes = [number for number, row in enumerate(grid.rows) if row.label in lanes]
    last_lane = max(on_lanes, default=len(grid.rows))
    rows = [
        RowView(
            label=row.label,
            note=row.note,
            tone=palette_index(row.tone),
            extra=number > last_lane,
            boxes=[_box(box) for box in row.boxes],
        )
        for number, row in enumerate(grid.rows)
    ]
    return GridView(
        heading=grid.heading,
        columns=[
            ColumnView(label=one.label, numbered=one.numbered, folded=one.folded) for one in grid.columns
        ],
        rows=rows,
        legend=grid.legend,
        alarm=grid.alarm,
        text=grid_lines(grid),
    )


def _box(box: Box) -> BoxView:
    shown = BoxView()
    if box.cell:
        shown["cell"] = _cell(box.cell)
    if box.changed:
        shown["changed"] = True
    if was := box.was and cell_text(box.was):
        shown["was"] = was
    if trace := box.trace and cell_text(box.trace):
        shown["trace"] = trace
    if box.marked:
        shown["marked"] = True
    if box.pins:
        shown["pins"] = [PinView(name=pin.name, glyph=pin.glyph, moved=pin.moved) for pin in box.pins]
    return shown


def _cell(cell: Cell) -> tuple[str, str, int, bool]:
    return cell.text, cell.tag, palette_index(cell.tone), cell.dashed


def operation_view(operation: TracedOperation) -> OperationView:
    """Return an operation whose result, if it is an exception, is only its name, or the reason for a timeout."""
    return OperationView(
        client=operation.client,
        call=operation.call,
        began=operation.began,
        ended=operation.ended,
        result=_ERROR.sub(r"\1", operation.result.removeprefix("TimeoutError: ")),
    )


def _violation(violation: TracedViolation) -> ViolationView:
    """Return a violation whose traceback has neither folders nor indentation."""
    return ViolationView(
        property=violation.property,
        message=violation.message,
        details=_FRAME.sub(r"\1\2\3", violation.details).replace("\n    ", "\n"),
        locations=[(function, int(line)) for line, function in _LOCATION.findall(violation.details)],
        members=violation.members,
        step=violation.step,
        earlier=violation.earlier,
        operations=violation.operations,
        look=violation.look,
        stalled=violation.stalled,
        stall=violation.stall,
        is_error=violation.is_error,
        culprit=violation.culprit,
        anomaly=violation.anomaly,
        cycle=[
            DependencyView(client=one.client, label=one.label, kind=one.kind, why=one.why)
            for one in violation.cycle
        ],
        drawing=None if violation.lanes is None else lanes_image(violation.lanes),
    )


def label(text: str, names: Collection[str], limit: int = _MAX_LABEL) -> str:
    """Abbreviate a message to its class, or to its least nested string that is neither a key nor one of `names`."""
    words = []
    for match in _WORD.finditer(text):
        word = match["cls"] or match["single"] or match["double"]
        if word and word not in names and not match["colon"]:
            before = text[: match.start()]
            depth = sum(map(before.count, "([{")) - sum(map(before.count, ")]}"))
            words.append((depth, word))
    if words:
        _, outermost = min(words, key=itemgetter(0))
        return shorten(outermost, limit)

    # There is no such word, so drop the spaces, and the quotes of all strings but empty ones.
    compact = text.replace(", ", ",").replace("''", '""').replace("'", "")
    return shorten(compact, limit)


def _headline(run: Steps, step: DebuggerStep) -> str:
    """Return a step's sentence, with a long message called by its tag."""
    message = run.messages.get(step.frame.message)
    if message is None or len(message.text) <= _MAX_TAG:
        return step.sentence
    return step.sentence.replace(run.plain(message.text), label(message.text, run.lanes, _MAX_TAG))


def _step(
    run: Steps, step: DebuggerStep, notes: list[str], picture: GridView | None, calls: list[CallView]
) -> StepView:
    frame = step.frame
    marks = dict.fromkeys(
        (effect.member, "error" if effect.kind == "misaddressed" else effect.kind)
        for effect in frame.effects
        if effect.kind != "send"
    )
    return {
        "kind": frame.kind,
        "at": round(frame.at, 4),
        "member": frame.member,
        "text": step.sentence,
        "headline": _headline(run, step),
        "caption": frame.caption,
        "picture": picture,
        "calls": calls,
        "notes": notes,
        "alert": next(iter(_alerts(step)), ""),
        "message": frame.message,
        "queued": is_queued(frame),
        "defers": frame.defers,
        "again": step.again,
        "sent": [message.id for message in frame.sent],
        "lost": lost_in(frame),
        "blocked": list(frame.blocked),
        "effects": step.effects,
        "marks": list(marks),
        "changes": step.changes,
        "timers": frame.timers,
        "groups": frame.groups,
        "pictureError": frame.picture_error,
        "omittedCalls": frame.omitted_calls,
    }


def _alerts(step: DebuggerStep) -> list[str]:
    """Return the notes about a step's first failure, its first print, and what has happened at an ``await``."""
    kinds = {step.frame.kind, *(effect.kind for effect in step.effects)}
    failures = [note for kind, note in _FAILURES.items() if kind in kinds]
    prints = [
        f"“{shorten(effect.text.strip(), _MAX_NOTE_VALUE)}”"
        for effect in step.effects
        if effect.kind == "print"
    ]
    awaits = [_AWAITS[effect.kind] for effect in step.frame.effects if effect.kind in _AWAITS]
    return [*failures[:1], *prints[:1], *awaits[:1]]


def telling_variables(run: Steps) -> Counter[str]:
    """Return how often each variable has changed, without the busiest of many, such as a timer's counter."""
    frequency = run.frequency.copy()
    if len(frequency) > _FEW_VARIABLES:
        [(busiest, _)] = frequency.most_common(1)
        del frequency[busiest]
    return frequency


def telling_changes(run: Steps, step: DebuggerStep, frequency: Counter[str]) -> dict[str, str]:
    """Return how a step has changed the `telling_variables` of its member, most informative first.

    A change says more if it is rare, and not a reset to the value at the start. A disk write has its own mark.
    """
    start = run.steps[0].changes.get(step.frame.member) or {}
    changes = step.changes.get(step.frame.member) or {}
    keys = [key for key in changes if key in frequency and not changes[key].startswith("Disk(")]
    keys.sort(key=lambda key: (changes[key] == start.get(key), frequency[key], key))
    return {key: changes[key] for key in keys}


def _notes(step: DebuggerStep, changes: Mapping[str, str]) -> list[str]:
    """Return what to write beside a step, most informative first: a failure, a print, and then changes."""
    assignments = [f"{key}={value}" for key, value in changes.items() if len(value) <= _MAX_NOTE_VALUE]
    notes = [*_alerts(step), *assignments]
    if not notes and changes:  # all new values are too long
        return [f"{next(iter(changes))}=…"]
    return notes[:_MAX_NOTES]
