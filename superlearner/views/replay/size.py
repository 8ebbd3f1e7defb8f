"""Shrinks a replay that is too large for a notebook; see `superlearner.views.replay.gaps` for the order."""

from collections import Counter, defaultdict
from collections.abc import Callable, Sequence
from itertools import pairwise
from typing import NamedTuple

from superlearner.views.replay.cards import OMITTED, without_values
from superlearner.views.replay.gaps import KEPT_AT_EACH_END, most_important
from superlearner.views.replay.payloads import ReplayView
from superlearner.views.replay.steps import ReplayStep
from superlearner.views.stage.payloads import State

#: Maximum bytes of a replay's compressed data, and of its text. A notebook may have each twice, and two viewers.
MAX_PACKED = 330_000
MAX_TEXT = 60_000
#: Each attempt aims for this share of the limit.
_MARGIN = 0.85


class Moment(NamedTuple):
    """A step, and the stage after it."""

    step: ReplayStep
    state: State


def fitted(
    moments: Sequence[Moment],
    keep: ReplayStep | None,
    build: Callable[[Sequence[Moment], Counter[str]], ReplayView],
    fullness: Callable[[ReplayView], float],
) -> ReplayView:
    """Return the view of as much as fits. `build` also gets what was dropped; `fullness` is 1 at the limit."""

    def rank(moment: Moment) -> int:
        step = moment.step
        return 3 if step is keep else 2 if step.is_fault else int(step.is_notable)

    view = build(moments, Counter())
    with_states = len(moments)
    share = 1.0
    while (excess := fullness(view)) > 1 and share * len(moments) > 2 * KEPT_AT_EACH_END:
        if with_states > 4 * KEPT_AT_EACH_END:
            with_states = max(4 * KEPT_AT_EACH_END, int(with_states / excess / 2))
        else:
            share *= _MARGIN / excess
        dropped: Counter[str] = Counter()
        fewer = _fewer_states(moments, most_important(moments, with_states, rank), dropped)
        view = build(_fewer_steps(fewer, share, rank, dropped), dropped)
    return view


def _fewer_states(moments: Sequence[Moment], kept: set[int], dropped: Counter[str]) -> list[Moment]:
    def values(moment: Moment) -> set[tuple[str, ...]]:
        rows = moment.state["processes"].items()
        return {
            (key, row["value"], *row.get("fields", ()))
            for key, row in rows
            if row.get("value", OMITTED) != OMITTED
        }

    for index, (before, after) in enumerate(pairwise(map(values, moments)), 1):
        if index not in kept:
            dropped["state"] += len(after - before)
    return [
        one if index in kept else Moment(one.step, without_values(one.state))
        for index, one in enumerate(moments)
    ]


def _fewer_steps(
    moments: Sequence[Moment], share: float, rank: Callable[[Moment], int], dropped: Counter[str]
) -> list[Moment]:
    """Keep a share of the calls and events; a call keeps all its steps, or none."""
    by_call: defaultdict[object, list[int]] = defaultdict(list)
    for index, moment in enumerate(moments):
        by_call[moment.step.call or index].append(index)
    units = sorted(by_call.values(), key=max)
    wanted = most_important(
        units,
        max(KEPT_AT_EACH_END, int(share * len(units))),
        lambda unit: max(rank(moments[one]) for one in unit),
    )
    kept = set()
    for number, unit in enumerate(units):
        if number in wanted:
            kept.update(unit)
        else:
            dropped["call" if moments[unit[0]].step.call else "event"] += 1
    return [moments[index] for index in sorted(kept)]
