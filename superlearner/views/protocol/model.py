"""A protocol's run as the plain data that ``static/debugger.js`` draws."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import asdict
from typing import Any

from superlearner.views.protocol.steps import MAX_LANES, DebuggerStep, Steps, lost_in
from superlearner.views.text.numbers import shorten

#: The most characters of a message's label in the diagram, and of a value in a note beside a step.
LABEL = 14
NOTE = 16
#: If more variables than this change, the busiest one, such as a timer's counter, gets no notes.
FEW = 4
_FAILURES = {"power_failure": "power fails", "error": "raises", "kill": "killed", "restart": "restarts"}
#: The heading of a frame in a traceback. A notebook cell's file is named by a hash, which is left out.
_FRAME = re.compile(r'^ *File "(?:.*[/\\])?(?:\d+\.py", |(.*)"(, ))(line \d+)', re.MULTILINE)
#: An exception with its message. A client's lane has room only for its name.
_ERROR = re.compile(r"^(?:\w+\.)*(\w+): .*")
#: A class name at the start of a ``repr``, or a string, with the colon that makes it a key.
_WORD = re.compile(r"""^(\w+)\(|'([^']*)'(:?)|"([^"]*)"(:?)""")


def view(run: Steps, since: int = 0) -> dict[str, Any]:
    """Return what the debugger needs to step through a run without a kernel, omitting the steps before `since`."""
    trace = run.trace
    violation = run.trace.violation
    frequency = run.frequency.copy()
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
            for step in run.steps[since:]
            for message in step.frame.sent
        ],
        "steps": [
            _step(step, _notes(step, frequency, start.get(step.frame.member) or {}))
            for step in run.steps[since:]
        ],
        "addresses": run.addresses(),
        "folds": run.folds(),
        "operations": [asdict(one) | {"result": _ERROR.sub(r"\1", one.result)} for one in trace.operations],
        "violation": violation
        and asdict(violation) | {"details": _FRAME.sub(r"\1\2\3", violation.details).replace("\n    ", "\n")},
    }


def label(text: str, names: Collection[str]) -> str:
    """Abbreviate a message to its class, or to its first string that is neither a key nor one of `names`."""
    for match in _WORD.finditer(text):
        word = match[1] or match[2] or match[4]
        if word and word not in names and not (match[3] or match[5]):
            return shorten(word, LABEL)
    return shorten(text.replace(", ", ",").replace("''", '""').replace("'", ""), LABEL)


def _step(step: DebuggerStep, notes: list[str]) -> dict[str, Any]:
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
        "notes": notes,
    }


def _notes(step: DebuggerStep, frequency: Counter[str], start: Mapping[str, str]) -> list[str]:
    """Return what to write beside a step, most telling first: a failure, a print, and then changes.

    A change tells more if it is rare, and not a reset to the value at the `start`. A disk write has its own mark.
    """
    kinds = {step.frame.kind, *(kind for kind, _, _ in step.effects)}
    failures = [note for kind, note in _FAILURES.items() if kind in kinds]
    prints = [f"“{shorten(text.strip(), NOTE)}”" for kind, _, text in step.effects if kind == "print"]
    changes = step.changes.get(step.frame.member) or {}
    keys = sorted(
        (key for key in changes if key in frequency and not changes[key].startswith("Disk(")),
        key=lambda key: (changes[key] == start.get(key), frequency[key], key),
    )
    assignments = [f"{key}={changes[key]}" for key in keys if len(changes[key]) <= NOTE]
    return [*failures[:1], *prints[:1], *assignments][:2] or [f"{key}=…" for key in keys[:1]]
