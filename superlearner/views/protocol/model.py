"""A protocol's run as the plain data that ``static/debugger.js`` draws."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import asdict
from typing import Any

from superlearner.core.checking.protocol_trace import TracedMessage, TracedOperation, TracedViolation
from superlearner.views.protocol.steps import MAX_LANES, DebuggerStep, Steps, lost_in
from superlearner.views.text.numbers import shorten

#: The most characters of a message's label in the diagram, and of a value in a note beside a step.
LABEL = 14
NOTE = 16
#: If more variables than this change, the busiest one, such as a timer's counter, gets no notes.
FEW = 4
#: The most notes beside one step.
_MAX_NOTES = 2
_FAILURES = {"power_failure": "power fails", "error": "raises", "kill": "killed", "restart": "restarts"}
#: The heading of a frame in a traceback. A notebook cell's file is named by a hash, which is left out.
_FRAME = re.compile(r'^ *File "(?:.*[/\\])?(?:\d+\.py", |(.*)"(, ))(line \d+)', re.MULTILINE)
#: An exception with its message. A client's lane has room only for its name.
_ERROR = re.compile(r"^(?:\w+\.)*(\w+): .*")
#: A class name at the start of a ``repr``, or a string, with the colon that makes it a key.
_WORD = re.compile(r"""^(?P<cls>\w+)\(|(?:'(?P<single>[^']*)'|"(?P<double>[^"]*)")(?P<colon>:?)""")


def view(run: Steps, since: int = 0) -> dict[str, Any]:
    """Return what the debugger needs to step through a run without a kernel, omitting the steps before `since`."""
    trace = run.trace
    steps = run.steps[since:]
    frequency = run.frequency.copy()
    if len(frequency) > FEW:
        [(busiest, _)] = frequency.most_common(1)
        del frequency[busiest]
    start = run.steps[0].changes if run.steps else {}

    return {
        "lanes": run.lanes,
        "members": len(trace.members),
        "real": trace.real,
        "note": trace.note,
        "summary": len(run.lanes) > MAX_LANES,
        "messages": [_message(run, message) for step in steps for message in step.frame.sent],
        "steps": [_step(step, _notes(step, frequency, start.get(step.frame.member) or {})) for step in steps],
        "addresses": run.addresses(),
        "folds": run.folds(),
        "operations": [_operation(one) for one in trace.operations],
        "violation": None if trace.violation is None else _violation(trace.violation),
    }


def _message(run: Steps, message: TracedMessage) -> dict[str, Any]:
    return {
        "id": message.id,
        "source": message.source,
        "target": message.target,
        "kind": message.kind,
        "text": run.plain(message.text),
        "label": label(message.text, run.lanes),
        "sent": run.sent[message.id],
    }


def _operation(operation: TracedOperation) -> dict[str, Any]:
    return asdict(operation) | {"result": _ERROR.sub(r"\1", operation.result)}


def _violation(violation: TracedViolation) -> dict[str, Any]:
    """Return a violation whose traceback has neither folders nor indentation."""
    details = _FRAME.sub(r"\1\2\3", violation.details).replace("\n    ", "\n")
    return asdict(violation) | {"details": details}


def label(text: str, names: Collection[str]) -> str:
    """Abbreviate a message to its class, or to its first string that is neither a key nor one of `names`."""
    for match in _WORD.finditer(text):
        word = match["cls"] or match["single"] or match["double"]
        if word and word not in names and not match["colon"]:
            return shorten(word, LABEL)

    # There is no such word, so drop the spaces, and the quotes of all strings but empty ones.
    compact = text.replace(", ", ",").replace("''", '""').replace("'", "")
    return shorten(compact, LABEL)


def _step(step: DebuggerStep, notes: list[str]) -> dict[str, Any]:
    frame = step.frame
    marks = dict.fromkeys((effect.member, effect.kind) for effect in frame.effects if effect.kind != "send")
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
        "marks": list(marks),
        "changes": step.changes,
        "timers": frame.timers,
        "groups": frame.groups,
        "notes": notes,
    }


def _notes(step: DebuggerStep, frequency: Counter[str], start: Mapping[str, str]) -> list[str]:
    """Return what to write beside a step, most informative first: a failure, a print, and then changes.

    A change says more if it is rare, and not a reset to the value at the `start`. A disk write has its own mark.
    """
    kinds = {step.frame.kind, *(effect.kind for effect in step.effects)}
    failures = [note for kind, note in _FAILURES.items() if kind in kinds]
    prints = [f"“{shorten(effect.text.strip(), NOTE)}”" for effect in step.effects if effect.kind == "print"]

    changes = step.changes.get(step.frame.member) or {}
    keys = [key for key in changes if key in frequency and not changes[key].startswith("Disk(")]
    keys.sort(key=lambda key: (changes[key] == start.get(key), frequency[key], key))
    assignments = [f"{key}={changes[key]}" for key in keys if len(changes[key]) <= NOTE]

    notes = [*failures[:1], *prints[:1], *assignments]
    if not notes and keys:  # all new values are too long
        return [f"{keys[0]}=…"]
    return notes[:_MAX_NOTES]
