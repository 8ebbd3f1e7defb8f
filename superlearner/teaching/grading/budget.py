"""Compares the costs of correct solutions with an exercise's budget."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING

from superlearner.teaching.definition.check import Mismatch, Trace

if TYPE_CHECKING:
    from superlearner.views.charts.plot import Plot

#: Measurements, or their upper limits, by label.
Costs = Mapping[str, float]
#: The most attempts in a chart.
_CHARTED = 12
#: Indexes into the charts' palette.
_ORANGE = 1
_GREEN = 2
_GREY = 7


def exceeded(budget: Costs, costs: Costs) -> list[str]:
    """Return the labels of the costs that are not within their limits.

    >>> exceeded({"Messages": 0, "Writes": 5}, {"Messages": 0, "Writes": 6, "Seconds": 9})
    ['Writes']
    """
    return [label for label, limit in budget.items() if not costs[label] <= limit]


def budget_mismatch(budget: Costs, costs: Costs) -> Mismatch:
    """Describe the first cost that is over its limit."""
    label = exceeded(budget, costs)[0]
    return Mismatch(f"{label}: at most {budget[label]:g}.", "", f"{costs[label]:g}")


def budget_trace(budget: Costs, attempts: Sequence[Costs]) -> Trace:
    """List the costs of the last attempt beside their limits, and chart those of all attempts."""
    costs = attempts[-1]
    over = exceeded(budget, costs)
    steps = [
        (None, "over" if label in over else "within", f"{label}: {costs[label]:g} (at most {limit:g})")
        for label, limit in budget.items()
    ]
    return Trace("The budget (simulated)", steps, visual=partial(_plots, budget, tuple(attempts)))


def _plots(budget: Costs, attempts: Sequence[Costs]) -> list[Plot]:
    numbered = list(enumerate(attempts, 1))[-_CHARTED:]
    return [
        _plot(label, limit, {str(number): costs[label] for number, costs in numbered})
        for label, limit in budget.items()
    ]


def _plot(label: str, limit: float, values: Mapping[str, float]) -> Plot:
    from superlearner.views.charts.plot import Plot, Series

    within = {attempt: value for attempt, value in values.items() if value <= limit}
    over = {attempt: value for attempt, value in values.items() if attempt not in within}
    attempts = [*values, "next"]  # so that the budget is a line even at the first attempt
    series = [
        Series("budget", attempts, [limit] * len(attempts), "dashed", _GREY),
        Series("over", list(over), list(over.values()), "points", _ORANGE),
        Series("within", list(within), list(within.values()), "diamonds", _GREEN),
    ]
    return Plot(label, [one for one in series if one.x], "attempt")
