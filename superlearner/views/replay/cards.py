"""Puts the detailed states that traced processes have reported on the stage, with the changed fields first."""

from collections import deque
from collections.abc import Iterator, Sequence
from itertools import takewhile
from operator import eq

from superlearner._util.value_text import cut
from superlearner.core.message_reports import MessageReport
from superlearner.views.replay.steps import Position, ReplayStep
from superlearner.views.stage.payloads import ProcessRow, ProcessState, State

#: The characters of a state that a closed card shows.
_PREVIEW_LENGTH = 60
OMITTED = "(state omitted)"


def with_cards(
    steps: Sequence[ReplayStep], states: Sequence[State], reports: Sequence[MessageReport], until: float
) -> Iterator[State]:
    """Yield the stage after each step, with the states that were reported before the next step."""
    due = deque(
        sorted(
            (Position(report.at, report.after, number), report)
            for number, report in enumerate(reports)
            if report.phase == "state" and report.at <= until
        )
    )
    last: dict[str, MessageReport] = {}
    cards: dict[str, ProcessState] = {}
    for state, following in zip(states, [*steps[1:], None], strict=False):
        before: dict[str, MessageReport] = {}
        while due and (following is None or due[0][0] < following.start):
            _, report = due.popleft()
            if report.source in last and last[report.source].fields == report.fields:
                continue  # repeated for another recording
            before.setdefault(report.source, last.get(report.source, report))
            last[report.source] = report
        cards |= {pid: card(last[pid], earlier) for pid, earlier in before.items()}
        rows: dict[str, ProcessRow] = {
            key: {**row, **cards[row["pid"]]}
            for key, row in state["processes"].items()
            if row.get("pid") in cards and row["status"] in {"up", "suspended"}
        }
        yield state | {"processes": state["processes"] | rows}


def card(report: MessageReport, before: MessageReport) -> ProcessState:
    """Return a state's ``value``. If that is not all of it, add its ``fields``, of which the first have ``changed``."""
    if not report.fields:
        return {"value": OMITTED}
    old = {name: text for name, text in before.fields or report.fields}  # noqa: C416 - the pairs may be lists
    changed = [(name, text) for name, text in report.fields if _differs(text, old.get(name))]
    same = [name + text for name, text in report.fields if not _differs(text, old.get(name))]
    fields = [*map("".join, changed), *same]

    def listed(parts: Sequence[str]) -> str:
        return f"{report.text[:1]}{', '.join(parts)}{report.text[1:]}"

    if len(whole := listed(fields)) <= _PREVIEW_LENGTH:
        return {"value": whole} if whole else {}
    lead = [name + _from_change(text, old.get(name, "")) for name, text in changed]
    return {"value": cut(listed([*lead, *same]), _PREVIEW_LENGTH), "fields": fields, "changed": len(changed)}


def _differs(text: str, old: str | None) -> bool:
    """Compare two texts of a field, which may have been cut in different places.

    >>> _differs("[1, 2, …", "[1, 2, 3, …"), _differs("[1, 2]", "[1, 2, 3]")
    (False, True)
    """
    if old is None:
        return True
    shorter, longer = sorted((text, old), key=len)
    return not longer.startswith(shorter[:-1]) if shorter.endswith("…") else text != old


def _from_change(text: str, old: str) -> str:
    """Omit the beginning of a long value, up to the item that has changed.

    >>> _from_change(str(list(range(30))), str(list(range(29))))
    '[…, 29]'
    """
    extended = f"{old[:-1]}, "  # so that an appended item is the first difference
    same = sum(takewhile(bool, map(eq, text, extended, strict=False)))
    start = text.rfind(", ", 0, same)
    return f"{text[0] * (text[0] in '[{(')}…{text[start:]}" if start > _PREVIEW_LENGTH // 2 else text


def without_values(state: State) -> State:
    """Return a stage without the states of its processes, and without its checkpoints."""
    processes = {key: row.copy() for key, row in state["processes"].items()}
    for process in processes.values():
        process.pop("fields", None)
        process.pop("changed", None)
        if "value" in process:
            process["value"] = OMITTED
    sandboxes = {id: row.copy() for id, row in state["sandboxes"].items()}
    for sandbox in sandboxes.values():
        sandbox.pop("saved", None)
    return state | {"processes": processes, "sandboxes": sandboxes}
