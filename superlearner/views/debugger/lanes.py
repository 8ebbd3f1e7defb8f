"""The lanes of a run's transactions, for the card of a failed check and for a walkthrough."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from superlearner.core.checking.protocol_trace import Frame
from superlearner.core.checking.transaction_lanes import Lanes, Place, TransactionStep, listed
from superlearner.views.debugger.payloads import LaneStepView, LanesView, StripView
from superlearner.views.debugger.steps import Steps, lost_in

#: Where nothing is known about the steps inside a transaction.
UNTIMED = "Only the start and the end of each transaction are drawn in the order of time."
#: How many of the latest transactions are drawn if a violation names none.
_LATEST = 4

#: The steps of all transactions, each with the step of the run in which it was handled.
_Handled = Mapping[Place, tuple[TransactionStep, int]]


def lanes_of_failure(run: Steps) -> LanesView | None:
    """Return the transactions that a violation is about, or else the latest; None if the run has none."""
    violation = run.trace.violation
    judged = None if violation is None else violation.lanes
    handled = _handled(run)
    if not handled:
        return None if judged is None else _view(run, judged, {}, UNTIMED)
    if judged is None:
        latest = list(dict.fromkeys(place.transaction for place in reversed(list(handled))))[:_LATEST]
        return _view(run, Lanes(_clients(run, latest), _steps(handled, latest)), handled)
    if any(place not in handled for edge in judged.edges for place in (edge.start, edge.end)):
        return _view(run, judged, {}, UNTIMED)  # the run has no message for that step
    return _view(run, Lanes(judged.names, _steps(handled, judged.names), judged.edges), handled)


def lanes_of_walkthrough(run: Steps) -> LanesView | None:
    """Return all transactions of a run, with a lane for each client; None if the run has none."""
    handled = _handled(run)
    numbers = {place.transaction for place in handled}
    return _view(run, Lanes(_clients(run, numbers), _steps(handled, numbers)), handled) if handled else None


def _handled(run: Steps) -> _Handled:
    """Assign each step to the transaction that its client was running when it sent the message."""
    operations = run.trace.operations
    taken: Counter[int] = Counter()
    handled = {}
    answered, lost = _fates(run)
    for index, frame in enumerate(run.trace.frames):
        step = frame.transaction_step
        if step is None:
            continue
        client = run.messages[frame.message].source
        sent = run.sent[frame.message]
        number = max(n for n, one in enumerate(operations) if one.client == client and one.began <= sent)
        if step.kind == "commit" and not step.value and frame.message not in answered:
            is_in_flight = frame.message not in lost and operations[number].ended is None
            step = replace(step, is_answered=step.is_answered and is_in_flight)
        handled[Place(number, taken[number])] = step, index
        taken[number] += 1
    return handled


def _fates(run: Steps) -> tuple[set[str], set[str]]:
    """Return the calls whose replies have reached their callers in time, and those whose replies were lost."""
    calls = {id: message.related for id, message in run.messages.items() if message.kind == "reply"}
    answered = set()
    lost = set()
    for frame in run.trace.frames:
        lost |= {calls[id] for id in lost_in(frame) if id in calls}
        is_late = any(effect.kind == "late_reply" for effect in frame.effects)
        has_arrived = frame.kind == "deliver" and frame.message not in frame.lost
        if frame.message in calls and has_arrived and not is_late:
            answered.add(calls[frame.message])
    return answered, lost


def _clients(run: Steps, transactions: Collection[int]) -> dict[int, str]:
    return {number: run.trace.operations[number].client for number in transactions}


def _steps(handled: _Handled, transactions: Collection[int]) -> dict[Place, TransactionStep]:
    return {place: step for place, (step, _) in handled.items() if place.transaction in transactions}


def _view(run: Steps, lanes: Lanes, handled: _Handled, note: str = "") -> LanesView:
    columns = {place: column for column, place in enumerate(lanes.steps)}
    steps = [
        LaneStepView(
            lane=lanes.names[place.transaction],
            operation=place.transaction,
            step=handled[place][1] if handled else None,
            kind=step.kind,
            lines=step.lines,
            text=str(step),
        )
        for place, step in lanes.steps.items()
    ]
    return LanesView(
        steps=steps,
        edges=[(columns[edge.start], columns[edge.end], edge.why) for edge in lanes.edges],
        foldable=[columns[place] for place in lanes.folding_order()],
        strips=list(_strips(run, lanes, handled)) if handled else [],
        note=note,
    )


def _strips(run: Steps, lanes: Lanes, handled: _Handled) -> Iterator[StripView]:
    """Yield what the store holds in each list over time, as the picture has read it from the store's state."""
    frames = [run.trace.frames[handled[place][1]] for place in lanes.steps]
    for key in dict.fromkeys(step.key for step in lanes.steps.values() if step.key):
        versions: list[tuple[int, str]] = []
        for column, frame in enumerate(frames):
            items = _newest(frame, key)
            if items is None and versions:  # the last one that is known would seem to last
                versions = []
                break
            if items is not None and (not versions or items != versions[-1][1]):
                versions.append((column, items))
        if any(items for _, items in versions):
            yield StripView(key=key, versions=versions)


def _newest(frame: Frame, key: str) -> str | None:
    """Return the cell with the highest number in a list's row of the picture; None if there is none."""
    cells = next((row.cells for row in frame.picture or () if row.label == key), {})
    numbers = [column for column in cells if isinstance(column, int)]
    if not numbers:
        return None
    text = cells[max(numbers)].text
    return "" if text == listed(()) else text


def strip_lines(lanes: LanesView) -> Iterator[str]:
    """Yield each strip as text."""
    for strip in lanes["strips"]:
        versions = (items or listed(()) for _, items in strip["versions"])
        yield f"In the store, {strip['key']}: {' → '.join(versions)}"


def lanes_lines(lanes: LanesView, during: range | None = None) -> list[str]:
    """Return lanes as text: a line for each stretch in which one transaction acts `during` some steps of the run."""
    steps = [one for one in lanes["steps"] if during is None or one["step"] in during]
    lines: list[str] = []
    for column, step in enumerate(steps):
        if column and steps[column - 1]["operation"] == step["operation"]:
            lines[-1] += f"; {step['text']}"
        else:
            lines.append(f"{step['lane']} {step['text']}")
    lines += filter(None, [lanes["note"]])
    return lines + [f"({number}) {why}" for number, (_, _, why) in enumerate(lanes["edges"], 1)]
