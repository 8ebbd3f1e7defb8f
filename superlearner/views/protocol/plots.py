"""The charts that replace the diagram when a run has too many members for it."""

from __future__ import annotations

from itertools import accumulate

from superlearner.core.checking.protocol_trace import ProtocolTrace
from superlearner.views.panels.plot import Plot, Series
from superlearner.views.protocol.steps import lost_in

#: Each series is thinned to about this many points.
POINTS = 300


def plots(trace: ProtocolTrace) -> list[Plot]:
    """Return the running totals of messages, and how many different values each changing variable has."""
    frames = trace.frames
    steps = sorted({*range(0, len(frames), len(frames) // POINTS + 1), len(frames) - 1})
    counts: dict[str, list[int]] = {
        "sent": [len(frame.sent) for frame in frames],
        "delivered": [frame.kind == "deliver" and frame.message not in frame.lost for frame in frames],
        "lost": [len(lost_in(frame)) for frame in frames],
    }
    totals = {name: list(accumulate(map(int, values))) for name, values in counts.items()}
    states = {}
    distinct: dict[str, dict[int, int]] = {}
    sampled = set(steps)
    for index, frame in enumerate(frames):
        states.update(frame.variables)
        running = [values for name in trace.members if index in sampled and (values := states.get(name))]
        for key in dict.fromkeys(key for values in running for key in values):
            distinct.setdefault(key, {})[index] = len({values[key] for values in running if key in values})
    messages = [
        Series(name, steps, [total[step] for step in steps], "step") for name, total in totals.items()
    ]
    agreement = [
        Series(key, list(found), list(found.values()), "step")
        for key, found in distinct.items()
        if len(set(found.values())) > 1
    ]
    return [
        Plot("Messages", messages, x_label="step", y_label="total"),
        Plot("Disagreement among the members", agreement, x_label="step", y_label="different values"),
    ]
