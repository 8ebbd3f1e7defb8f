"""The charts that replace the diagram when a run has too many members for it."""

from collections.abc import Mapping
from itertools import accumulate

from superlearner.core.checking.protocol_trace import Frame, ProtocolTrace
from superlearner.views.charts.plot import Plot, Series
from superlearner.views.debugger.steps import lost_in

#: Each series is thinned to about this many points.
POINTS = 300


def plots(trace: ProtocolTrace) -> list[Plot]:
    """Return the running totals of messages, and how many different values each changing variable has."""
    count = len(trace.frames)
    stride = count // POINTS + 1
    steps = sorted({*range(0, count, stride), count - 1})
    return [
        Plot("Messages", _messages(trace.frames, steps), x_label="step", y_label="total"),
        Plot(
            "Disagreement among the members",
            _disagreement(trace, steps),
            x_label="step",
            y_label="different values",
        ),
    ]


def _messages(frames: list[Frame], steps: list[int]) -> list[Series]:
    """Return how many messages have been sent, delivered and lost by each of the steps."""
    counts = {
        "sent": [len(frame.sent) for frame in frames],
        "delivered": [int(frame.kind == "deliver" and frame.message not in frame.lost) for frame in frames],
        "lost": [len(lost_in(frame)) for frame in frames],
    }
    series = []
    for name, per_step in counts.items():
        totals = list(accumulate(per_step))
        series.append(Series(name, steps, [totals[step] for step in steps], "step"))
    return series


def _disagreement(trace: ProtocolTrace, steps: list[int]) -> list[Series]:
    """Return the number of different values of each variable at the steps, unless that number never changes."""
    sampled = set(steps)
    states: dict[str, Mapping[str, str] | None] = {}
    counts: dict[str, dict[int, int]] = {}
    for index, frame in enumerate(trace.frames):
        states.update(frame.variables)
        if index not in sampled:
            continue
        values: dict[str, set[str]] = {}
        for member in trace.members:
            for variable, value in (states.get(member) or {}).items():
                values.setdefault(variable, set()).add(value)
        for variable, distinct in values.items():
            counts.setdefault(variable, {})[index] = len(distinct)

    return [
        Series(variable, list(by_step), list(by_step.values()), "step")
        for variable, by_step in counts.items()
        if len(set(by_step.values())) > 1
    ]
