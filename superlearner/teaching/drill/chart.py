"""The chart of a drill, on which each customer is a dot."""

from collections import Counter, defaultdict
from collections.abc import Sequence
from itertools import cycle

from superlearner.errors import SuperlearnerError
from superlearner.teaching.drill.declaration import Drill
from superlearner.teaching.drill.evidence import ERROR, WENT_HOME, Customer
from superlearner.teaching.drill.run import Run
from superlearner.teaching.grading.comparable import short
from superlearner.views.charts.plot import Mark, Plot, Series
from superlearner.views.stage.lesson_look import short_names

#: Seconds from which a wait is noticeable.
NOTICEABLE = 0.5
#: Seconds that the time axis shows at least, and at most.
_SHORTEST = 20.0
_LONGEST = 120.0
#: Seconds that stay in view before the latest click.
_BEFORE = 4.0
_SERVED = "served"
_WAITING = "waiting"
_WAITED = "waited"
#: Indexes into the palette. Problems take turns with theirs.
_COLORS = {_SERVED: 2, _WAITING: 1, _WAITED: 0, WENT_HOME: 7}
_ERROR_COLOR = 4
_PROBLEM_COLORS = (3, 6, 5)
_TITLES = {
    "lane": "Each dot is a customer",
    "wait": "Each customer's wait (s)",
    "reply": "Each customer's reply",
}


def customers_plot(drill: Drill, run: Run, marks: Sequence[Mark], *, whole: bool = False) -> Plot:
    """Plot the recent customers, or the `whole` run. Those who still wait are drawn, or an outage would be blank."""
    now = run.now
    start = 0.0 if whole else _start(run, marks)
    groups = defaultdict[str, list[Customer]](list, {_SERVED: []})
    for one in run.customers:
        if one.came >= start and (one.left is not None or now - one.came > NOTICEABLE):
            groups[_outcome(drill, one)].append(one)

    # By the whole run, so that a problem keeps its colour when another one scrolls out of view.
    problems = dict.fromkeys(
        one.problem for one in run.customers if one.problem not in {"", ERROR, WENT_HOME}
    )
    colors = _COLORS | {ERROR: _ERROR_COLOR} | dict(zip(problems, cycle(_PROBLEM_COLORS), strict=False))
    series = [_axis(drill, start)]
    for label in sorted(groups, key=list(colors).index):
        own = groups[label]
        series.append(
            Series(
                label,
                [round(one.came, 2) for one in own],
                [_height(drill, one, now) for one in own],
                "points" if label in _COLORS else "diamonds",
                colors[label],
                notes=[_reply_text(run, one) for one in own],
            )
        )
    shown = [mark for mark in marks if mark.x >= start]
    ends = round(start, 1), round(max(_SHORTEST, now), 1)
    return Plot(_TITLES[str(drill.chart)], series, "arrival (s)", marks=shown, x_range=ends)


def tally(run: Run) -> str:
    """Count the customers by outcome, and name the latest error."""
    left = run.between()
    counts = Counter({_SERVED: 0}) | Counter(one.problem or _SERVED for one in left)
    counts[_WAITING] = sum(run.now - one.came > NOTICEABLE for one in run.waiting())
    text = ", ".join(f"{label}: {number}" for label, number in counts.items() if number)
    errors = [type(one.reply).__name__ for one in left if one.problem == ERROR]
    return f"{text}. Latest error: {errors[-1]}." if errors else text


def _start(run: Run, marks: Sequence[Mark]) -> float:
    """Stretch the axis back to the latest click and those who waited through it, while the learner reads."""
    now = run.now
    click = marks[-1].x if marks else now
    first = min((one.came for one in run.customers if one.came + one.wait >= click), default=click)
    return max(0.0, now - _LONGEST, min(now - _SHORTEST, min(first, click) - _BEFORE))


def _axis(drill: Drill, start: float) -> Series:
    """Return a series without dots that fixes the order of the lanes, or keeps noise from filling the axis."""
    if drill.chart == "lane":
        lanes = [lane.label for lane in reversed(drill.lanes)]
        return Series("", [None] * len(lanes), lanes, "line")
    return Series("", [start, None], [None, 1], "line")


def _outcome(drill: Drill, customer: Customer) -> str:
    if customer.left is None:
        return _WAITING
    is_slow = drill.chart != "wait" and customer.wait > NOTICEABLE
    return customer.problem or (_WAITED if is_slow else _SERVED)


def _height(drill: Drill, customer: Customer, now: float) -> str | float:
    if drill.chart == "lane":
        return customer.lane
    if drill.chart == "reply":
        return customer.reply if isinstance(customer.reply, int | float) else 0
    return round(min(customer.wait, now - customer.came), 2)


def _reply_text(run: Run, customer: Customer) -> str:
    reply = customer.reply
    if customer.left is None or customer.problem == WENT_HOME:
        return customer.lane
    text = f"{type(reply).__name__}: {reply.what()}" if isinstance(reply, SuperlearnerError) else short(reply)
    return f"{customer.lane}: {short_names(text, run.prefix)}"
