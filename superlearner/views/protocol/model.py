"""A protocol's run as the plain data that ``static/debugger.js`` draws."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection
from dataclasses import asdict
from typing import Any

from superlearner.core.checking.protocol_trace import ProtocolTrace
from superlearner.views.protocol.steps import MAX_LANES, Step, Steps

#: The length of a label in the diagram.
LABEL = 14
#: A class name at the start of a ``repr``, or a string, with the colon that makes it a key.
_WORD = re.compile(r"""^(\w+)\(|'([^']*)'(:?)|"([^"]*)"(:?)""")


def view(trace: ProtocolTrace) -> dict[str, Any]:
    """Return everything that the debugger needs to step through a run without a kernel."""
    run = Steps(trace)
    frequency = Counter(
        key for step in run.steps[1:] for values in step.changes.values() for key in values or ()
    )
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
        "steps": [_step(step, frequency) for step in run.steps],
        "folds": run.folds(),
        "operations": [asdict(operation) for operation in trace.operations],
        "violation": trace.violation and asdict(trace.violation),
    }


def label(text: str, names: Collection[str]) -> str:
    """Abbreviate a message to its class, or to its first string that is neither a key nor one of `names`."""
    for match in _WORD.finditer(text):
        word = match[1] or match[2] or match[4]
        if word and word not in names and not (match[3] or match[5]):
            return _shortened(word, LABEL)
    return _shortened(text, LABEL)


def _shortened(text: str, length: int) -> str:
    return text if len(text) <= length else f"{text[: length - 1]}…"


def _step(step: Step, frequency: Counter[str]) -> dict[str, Any]:
    frame = step.frame
    return {
        "kind": frame.kind,
        "at": round(frame.at, 4),
        "member": frame.member,
        "text": step.sentence,
        "message": frame.message,
        "again": step.again,
        "sent": [message.id for message in frame.sent],
        "lost": [*frame.lost, frame.message] if frame.kind == "drop" else frame.lost,
        "effects": step.effects,
        "marks": list(
            dict.fromkeys((each.member, each.kind) for each in frame.effects if each.kind != "send")
        ),
        "changes": step.changes,
        "timers": frame.timers,
        "groups": frame.groups,
        "note": _note(step, frequency),
    }


def _note(step: Step, frequency: Counter[str]) -> str:
    """Return what to write beside a step: its first print, or its rarest change, which says the most."""
    for kind, _, text in step.effects:
        if kind == "print":
            return f"“{_shortened(text.strip(), LABEL + 4)}”"
    changes = step.changes.get(step.frame.member) or {}
    brief = [key for key, value in changes.items() if len(value) <= LABEL]
    if not brief:
        return _shortened(f"{min(changes, key=frequency.__getitem__)}=…", LABEL + 4) if changes else ""
    key = min(brief, key=frequency.__getitem__)
    return _shortened(f"{key}={changes[key]}", LABEL + 4)
