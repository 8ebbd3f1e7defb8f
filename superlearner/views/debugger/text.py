"""The text version of a protocol's run: what pytest, a terminal and a screen reader get."""

import re
from collections import Counter
from collections.abc import Iterator

from superlearner.core.checking.protocol_trace import ProtocolTrace
from superlearner.views.debugger.history import cycle_lines, without_cycle
from superlearner.views.debugger.lanes import lanes_lines, lanes_of_walkthrough
from superlearner.views.debugger.picture import captioned, grid_at, grid_lines
from superlearner.views.debugger.steps import MAX_LANES, DebuggerStep, Steps, queue_text

_BOLD = re.compile(r"\*\*(.+?)\*\*")
#: Of the faults of one kind before the last steps, this many first and last ones are listed. The rest are counted.
_FAULTS_AT_EACH_END = 5


def transcript(trace: ProtocolTrace, limit: int | None = 40) -> str:
    """Return a run's last `limit` steps with their messages and changes, the final variables, and the violation.

    A folded stretch counts as one step. The faults, the step that a violation cites, and the steps just before
    progress stopped are always included.
    """
    run = Steps(trace)
    count = max(0, len(run.steps) - 1)  # the start is not a step
    steps = "1 step" if count == 1 else f"{count} steps"
    kind = "Real" if trace.real else "Simulated"
    who = ", ".join(run.lanes) if len(run.lanes) <= MAX_LANES else f"{len(trace.members)} members"
    title = f"{kind} run of {who}: {steps}. {trace.note}".rstrip()
    return "\n".join(
        [title, *_steps(run, limit), *_picture(run), *_variables(run), *_queued(run), *_violation(trace)]
    )


def walkthrough_text(trace: ProtocolTrace, title: str) -> str:
    """Return the captions of a run, each with its picture."""
    lines = [f"{title} (simulated)"]
    lanes = lanes_of_walkthrough(Steps(trace))
    previous = -1
    for number, step in enumerate(captioned(trace), 1):
        lines.append(f"{number:4}  {_caption(trace.frames[step].caption)}")
        if lanes is not None:
            lines += [f"        {line}" for line in lanes_lines(lanes, range(previous + 1, step + 1))]
        previous = step
        if grid := grid_at(trace, step, walkthrough=True):
            lines += [f"        {line}" for line in grid_lines(grid)]
    return "\n".join(lines)


def _caption(text: str) -> str:
    return _BOLD.sub(r"\1", text)


def _picture(run: Steps) -> Iterator[str]:
    if not run.steps or len(run.lanes) > MAX_LANES:
        return
    if grid := grid_at(run.trace, len(run.steps) - 1):
        yield "Picture at the end:"
        yield from (f"  {line}" for line in grid_lines(grid))
        yield from (f"  {remark}" for symbol, remark in grid.legend if not symbol)
    elif error := run.steps[-1].frame.picture_error:
        yield f"The picture could not be drawn: {error}"


def _steps(run: Steps, limit: int | None) -> Iterator[str]:
    folds = dict(run.folds())
    expected = 1
    for index in _shown(run, folds, limit):
        if index == expected + 1:
            yield f"   …  step {expected} omitted{_faults(run.steps[expected:index])}"
        elif index > expected:
            yield f"   …  steps {expected} to {index - 1} omitted{_faults(run.steps[expected:index])}"

        if index in folds:
            faults = _faults(run.steps[index : folds[index] + 1])
            yield f"   …  steps {index} to {folds[index]} repeat earlier ones{faults}"
            expected = folds[index] + 1
        else:
            yield from _step(index, run.steps[index])
            expected = index + 1


def _shown(run: Steps, folds: dict[int, int], limit: int | None) -> list[int]:
    """Return the indexes of the steps to list. The first step of a fold stands for all of it."""
    hidden = {index for first, last in folds.items() for index in range(first + 1, last + 1)}
    if run.steps and not run.steps[0].effects and not run.steps[0].frame.caption:
        hidden.add(0)
    entries = [index for index in range(len(run.steps)) if index not in hidden]

    cut = 0 if limit is None else max(0, len(entries) - limit)
    faults: dict[str, list[int]] = {}
    for index in entries[:cut]:
        if run.steps[index].fault and index not in folds:
            faults.setdefault(run.steps[index].fault, []).append(index)
    kept = run.cited()
    for indexes in faults.values():
        kept.update(indexes[:_FAULTS_AT_EACH_END], indexes[-_FAULTS_AT_EACH_END:])
    return [index for index in entries[:cut] if index in kept] + entries[cut:]


def _faults(steps: list[DebuggerStep]) -> str:
    """Count the faults in steps that are not listed."""
    counts = Counter(step.fault for step in steps if step.fault)
    return f" ({', '.join(f'{fault}: {count}' for fault, count in counts.items())})" if counts else ""


def _step(index: int, step: DebuggerStep) -> Iterator[str]:
    changes = []
    for name, values in step.changes.items():
        if values and index > 0:  # the initial values are not changes
            owner = "" if name == step.frame.member else f"{name}: "
            changes.append(owner + _assignments(values))
    yield "  ".join([f"{index:4}", step.sentence, *changes])

    effects = [f"{effect.verb} {effect.text}".rstrip() for effect in step.effects if effect.kind != "timer"]
    if effects:
        yield f"        {'; '.join(effects)}".replace("\n", "\n        ")
    if step.frame.caption:
        yield f"        “{_caption(step.frame.caption)}”"


def _assignments(values: dict[str, str]) -> str:
    return " ".join(f"{name}={value or '(deleted)'}" for name, value in values.items())


def _variables(run: Steps) -> Iterator[str]:
    addresses = run.addresses()
    states = {}
    for name, values in run.variables.items():
        shown = {key: text for key, text in values.items() if key not in addresses}
        if shown or name in run.down:
            states[name] = shown

    if states:
        yield "Variables at the end:"
    if len(run.lanes) > MAX_LANES:
        yield from _most_common_values(run, states)
        return
    for name in run.lanes:
        if name in states:
            yield f"  {name}: {'down' if name in run.down else run.plain(_assignments(states[name]))}"


def _queued(run: Steps) -> Iterator[str]:
    for name, queued in run.queued.items():
        if queued:
            yield f"Still queued at {name} since step {queued[0].since}: {queue_text(queued)}"


def _most_common_values(run: Steps, states: dict[str, dict[str, str]]) -> Iterator[str]:
    running = [values for name, values in states.items() if name not in run.down]
    for key in dict.fromkeys(key for values in running for key in values):
        counts = Counter(values[key] for values in running if key in values)
        [(value, count)] = counts.most_common(1)
        others = f" ({len(counts)} different values)" if len(counts) > 1 else ""
        yield f"  {key}={run.plain(value)} on {count} of {counts.total()}{others}"
    if run.down:
        yield f"  down: {', '.join(sorted(run.down))}"


def _violation(trace: ProtocolTrace) -> Iterator[str]:
    violation = trace.violation
    if violation is None:
        return
    members = f" ({', '.join(violation.members)})" if violation.members else ""
    yield f"✕ {violation.property}{members}: {without_cycle(violation)}"
    yield from (f"  {line}" for line in cycle_lines(violation.cycle))
    yield from (f"  {line}" for line in violation.details.splitlines())
    if violation.step:
        yield f"  This happened in step {violation.step}."
    if violation.stall:
        yield f"  {violation.stall}"
    if violation.earlier is not None:
        yield f"  See also step {violation.earlier}."
    for index in violation.operations:
        operation = trace.operations[index]
        outcome = "pending" if operation.ended is None else f"to {operation.ended} → {operation.result}"
        role = "impossible" if index == violation.culprit else "cannot be ordered"
        yield f"  {role}: {operation.client} {operation.call} from step {operation.began} {outcome}"
