"""A protocol's run as the plain data that ``static/debugger.js`` draws."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import asdict
from typing import Any

from superlearner.core.checking.protocol_trace import ProtocolTrace
from superlearner.views.protocol.steps import MAX_LANES, Step, Steps, lost_in

#: The most characters of a message's label in the diagram, and of a note beside a step.
LABEL, NOTE = 14, 20
#: If more variables than this change, the busiest one, such as a timer's counter, gets no notes.
FEW = 4
_FAILURES = {"power_failure": "power fails", "error": "raises", "kill": "killed", "restart": "restarts"}
#: The heading of a frame in a traceback.
_FRAME = re.compile(r'^ *File "(?:.*[/\\])?(.*)", (line \d+)', re.MULTILINE)
#: A class name at the start of a ``repr``, or a string, with the colon that makes it a key.
_WORD = re.compile(r"""^(\w+)\(|'([^']*)'(:?)|"([^"]*)"(:?)""")


def view(trace: ProtocolTrace) -> dict[str, Any]:
    """Return everything that the debugger needs to step through a run without a kernel."""
    run, violation = Steps(trace), trace.violation
    frequency = Counter(
        key for step in run.steps[1:] for values in step.changes.values() for key in values or ()
    )
    if len(frequency) > FEW:
        del frequency[frequency.most_common(1)[0][0]]
    start = run.steps[0].changes if run.steps else {}
    return {
        "lanes": run.lanes,
        "members": len(trace.members),
        "real": trace.real,
        "note": trace.note,
        "summary": len(run.lanes) > MAX_LANES,
        "messages": [
            {
                "id": message.id,
                "source": message.source,
                "target": message.target,
                "kind": message.kind,
                "text": run.plain(message.text),
                "label": label(message.text, run.lanes),
                "sent": run.sent[message.id],
            }
            for message in run.messages.values()
        ],
        "steps": [
            _step(step, _note(step, frequency, start.get(step.frame.member) or {})) for step in run.steps
        ],
        "addresses": run.addresses(),
        "folds": run.folds(),
        "operations": [asdict(operation) for operation in trace.operations],
        "violation": violation
        and asdict(violation) | {"details": _FRAME.sub(r"\1, \2", violation.details).replace("\n    ", "\n")},
    }


def label(text: str, names: Collection[str]) -> str:
    """Abbreviate a message to its class, or to its first string that is neither a key nor one of `names`."""
    for match in _WORD.finditer(text):
        word = match[1] or match[2] or match[4]
        if word and word not in names and not (match[3] or match[5]):
            return _shortened(word, LABEL)
    return _shortened(text.replace(", ", ",").replace("''", '""').replace("'", ""), LABEL)


def _shortened(text: str, length: int) -> str:
    return text if len(text) <= length else f"{text[: length - 1]}…"


def _step(step: Step, note: str) -> dict[str, Any]:
    frame = step.frame
    return {
        "kind": frame.kind,
        "at": round(frame.at, 4),
        "member": frame.member,
        "text": step.sentence,
        "message": frame.message,
        "again": step.again,
        "sent": [message.id for message in frame.sent],
        "lost": lost_in(frame),
        "effects": step.effects,
        "marks": list(
            dict.fromkeys((each.member, each.kind) for each in frame.effects if each.kind != "send")
        ),
        "changes": step.changes,
        "timers": frame.timers,
        "groups": frame.groups,
        "note": note,
    }


def _note(step: Step, frequency: Counter[str], start: Mapping[str, str]) -> str:
    """Return what to write beside a step: a failure, its first print, or the change that says the most.

    That is one that fits, is not a reset to the value at the `start`, and is rare in this run.
    """
    kinds = {step.frame.kind, *(kind for kind, _, _ in step.effects)}
    for kind, note in _FAILURES.items():
        if kind in kinds:
            return note
    for kind, _, text in step.effects:
        if kind == "print":
            return f"“{_shortened(text.strip(), NOTE)}”"
    notes = [
        (len(value) > LABEL, value == start.get(key), frequency[key], f"{key}={value}")
        for key, value in (step.changes.get(step.frame.member) or {}).items()
        if key in frequency
    ]
    return _shortened(min(notes, key=lambda note: note[:3])[3], NOTE) if notes else ""
