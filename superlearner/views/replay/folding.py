"""Folds runs of steps into summaries, each of which keeps its steps for the viewer to open.

1. Repetitions are folded. In an ordinary replay, these are steps that repeat immediately and identically. A lesson
   knows which step matters, so it also folds steps that differ from earlier ones only in their numbers.
2. A replay that is still long becomes an overview. It shows both ends, every fault, and up to `MAX_NOTABLE` other
   notable steps: failures, held or undelivered messages, and events. Everything between them is folded, and the
   summary of a fold counts the failures and the held or undelivered messages that it hides.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import groupby

from superlearner.views.replay.gaps import most_important
from superlearner.views.replay.steps import CLUSTER, DiagramMark, ReplayStep, is_whole
from superlearner.views.text import numbers as fmt

#: A replay that still has more calls or steps than this once its repetitions are folded becomes an overview.
MAX_CALLS = 40
_MAX_STEPS = 200
#: The steps that an overview shows at each end, and the most notable steps, other than faults, in between.
_ENDS = 6
MAX_NOTABLE = 100
#: A fold has at least this many repetitions or steps, and a repetition at most this many steps.
_MIN_FOLDED = 3
_MAX_PERIOD = 16
#: A fold draws and names at most this many kinds of marks.
_MAX_KINDS = 4
_REPEATS = "Earlier steps repeat for"


def fold(steps: Sequence[ReplayStep], keep: ReplayStep | None, *, is_lesson: bool) -> list[ReplayStep]:
    """Return the steps with which a replay opens. Faults, cited steps and `keep` are never folded.

    A lesson says which step matters, so its replay also folds steps that differ from earlier ones only in numbers.
    """
    keys: list[Hashable] = []
    seen: set[Hashable] = set()
    are_familiar = []
    weighted = []
    for index, step in enumerate(steps):
        patterns = tuple(map(_pattern if is_lesson else _identity, step.marks))
        is_fixed = step is keep or step.is_fault or step.is_cited or step.marks[0].lane == CLUSTER
        is_familiar = not is_fixed and seen.issuperset(patterns)
        seen.update(patterns)
        keys.append(index if is_fixed else patterns)
        are_familiar.append(is_familiar)
        weighted.append(
            replace(step, weight="routine") if is_familiar and step.weight == "ordinary" else step
        )
    folded = list(_fold_familiar(weighted, are_familiar) if is_lesson else _fold_repetitions(weighted, keys))
    is_long = len(folded) > _MAX_STEPS or _count_calls(folded) > MAX_CALLS
    return list(_overview(folded, keep)) if is_long else folded


def _count_calls(steps: Iterable[ReplayStep]) -> int:
    return len({step.call for step in steps if step.call})


def _route(mark: DiagramMark) -> tuple[object, ...]:
    return mark.kind, mark.lane, mark.to or mark.toward, mark.bad


def _identity(mark: DiagramMark) -> Hashable:
    return (
        *_route(mark),
        mark.repeated,
        mark.label,
        mark.note,
        mark.content if is_whole(mark.content) else object(),
    )


def _pattern(mark: DiagramMark) -> Hashable:
    return *_route(mark), mark.repeated, re.sub(r"\d+", "", mark.label), mark.note in {"held", "waits"}


def _fold_familiar(steps: Sequence[ReplayStep], are_familiar: Sequence[bool]) -> Iterator[ReplayStep]:
    last_steps = {step.call: index for index, step in enumerate(steps) if step.call}
    for is_familiar, group in groupby(range(len(steps)), are_familiar.__getitem__):
        indexes = list(group)
        end = indexes[-1] + 1
        # The calls that end after the run stay apart, or their replies would seem to come from nowhere.
        split = next((index for index in indexes if last_steps.get(steps[index].call, 0) >= end), end)
        for run in (steps[indexes[0] : split], steps[split:end]):
            repeats = Counter(_pattern(step.marks[0]) for step in run if not step.marks[0].toward)
            if is_familiar and max(repeats.values(), default=0) >= _MIN_FOLDED:
                yield _summary(run, _REPEATS)
            else:
                yield from run


def _fold_repetitions(steps: Sequence[ReplayStep], keys: Sequence[Hashable]) -> Iterator[ReplayStep]:
    """Fold the immediate repetitions of a few steps. After any other step, the same call may mean something else."""
    start = 0
    while start < len(steps):
        for period in range(1, _MAX_PERIOD + 1):
            end = second = start + period
            while end < len(keys) and keys[end] == keys[end - period]:
                end += 1
            if end - second >= _MIN_FOLDED * period:
                yield from steps[start:second]
                yield _summary(steps[second:end], _REPEATS)
                start = end
                break
        else:
            yield steps[start]
            start += 1


def _overview(steps: Sequence[ReplayStep], keep: ReplayStep | None) -> Iterator[ReplayStep]:
    """Keep both ends, the faults, and the notable steps with what surrounds them."""
    notable = [index for index, step in enumerate(steps) if step.is_notable]
    if len(notable) > MAX_NOTABLE:  # as in a restart storm
        notable = [index for index in notable if steps[index].weight != "routine"]
    shown = {notable[one] for one in most_important(notable, MAX_NOTABLE, lambda one: steps[one].is_failure)}
    shown |= {index for index, step in enumerate(steps) if step.is_fault or step.is_cited or step is keep}
    calls = {steps[index].call for index in shown} - {""}
    if len(shown) <= MAX_CALLS:
        shown |= {index + side for index in shown for side in (-1, 1)}
    shown |= {index for index, step in enumerate(steps) if step.call in calls}
    shown |= {*range(_ENDS), *range(len(steps) - _ENDS, len(steps))}
    for is_shown, indexes in groupby(range(len(steps)), shown.__contains__):
        run = [steps[index] for index in indexes]
        if is_shown or len(run) < _MIN_FOLDED:
            yield from run
        else:
            parts = [part for step in run for part in step.parts or [step]]
            yield _summary(parts, f"{len(parts):,} folded steps take")


def _summary(run: Sequence[ReplayStep], opening: str) -> ReplayStep:
    marks = [mark for step in run for mark in step.marks]
    kinds: defaultdict[Hashable, list[DiagramMark]] = defaultdict(list)
    for mark in [mark for mark in marks if not mark.toward] or marks:
        kinds[*_route(mark), "" if mark.kind == "reply" else _kind(mark)].append(mark)
    main = sorted(kinds, key=lambda kind: (not kinds[kind][0].bad, -len(kinds[kind])))[:_MAX_KINDS]
    merged = [_merged(alike) for kind, alike in kinds.items() if kind in main]
    replies = [mark.label for mark in marks if mark.kind == "reply" and not mark.bad]
    listed = "; ".join(f"{mark.summary} (×{mark.count})" for mark in merged if mark.summary)
    duration = fmt.seconds(max(0.001, run[-1].end.at - run[0].start.at))
    which = ", among them" if len(kinds) > _MAX_KINDS else ""
    text = f"{opening} {duration}{which}: {listed or f'a reply arrives (×{len(replies)})'}."
    failures = sum(step.is_failure for step in run)
    if failures > sum(mark.count for mark in merged if mark.bad):
        text += f" They include {fmt.count(failures, 'failure')}."
    stalled = sum(step.is_stalled for step in run)
    if stalled:
        text += f" They include {fmt.count(stalled, 'held or undelivered message')}."
    if replies:
        text += f" The last reply is {replies[-1]}."
    has_raised = any(step.has_raised for step in run)
    return ReplayStep(
        run[0].start,
        run[-1].end,
        text,
        tuple(merged),
        has_raised=has_raised,
        is_stalled=stalled > 0,
        parts=tuple(run),
    )


def _kind(mark: DiagramMark) -> str:
    """Return what a summary counts: a method without its arguments, or a message without its numbers."""
    method, bracket, _ = mark.label.partition("(")
    return f"{method}(…)" if bracket and method.isidentifier() else re.sub(r"\d+", "…", mark.label)


def _merged(alike: Sequence[DiagramMark]) -> DiagramMark:
    last = alike[-1]
    label = last.label
    if last.kind != "reply" and any(mark.label != label for mark in alike):
        label = _kind(last)
    note = last.note if all(mark.note == last.note for mark in alike) else ""
    summary = last.summary.replace(last.label, label)
    repeated = all(mark.repeated for mark in alike)
    return replace(
        last, label=label, summary=summary, count=len(alike), call="", note=note, repeated=repeated
    )
