"""The space-time diagram of a figure: a lane for each member, and an arrow for each message."""

import math
from dataclasses import replace
from itertools import groupby

from superlearner.core.checking.protocol_trace import Frame, ProtocolTrace, TracedMessage
from superlearner.core.checking.step_kinds import STEP_KINDS
from superlearner.views.debugger.figure_canvas import BLUE, DASHES, INK, LINE, RED, SOFT, Canvas, text_width
from superlearner.views.debugger.model import label
from superlearner.views.debugger.steps import Steps, is_queued, lost_in

#: The diagram shows at most this many steps, the latest ones.
_MAX_STEPS = 7
_STEP_WIDTH = 86
_LANE_HEIGHT = 44
#: The most characters of a label.
_MAX_LABEL = 12
_LINE_HEIGHT = 15
#: The most lines of messages in flight at the end of a lane.
_MAX_INBOX = 2
_SHADE = "#e6eaee"
_DOT_RADIUS = 3.5
_ARROWHEAD = 8
#: How far from its receiver's lane a lost message ends.
_SHORTFALL = 13
_FRAME_WIDTH = 26
#: How far the frame of a failing step reaches above the first lane, and below the diagram.
_FRAME_ABOVE = 26
_FRAME_BELOW = 2
#: The space between the members' names and their lanes.
_NAME_GAP = 20
#: From a lane to the baseline of its member's name, and of a step's label above or below it.
_NAME_BASELINE = 4
_LABEL_ABOVE = 9
_LABEL_BELOW = 18
_LEGEND_BASELINE = 16
_LEGEND_LINE_HEIGHT = 18

_Point = tuple[float, float]


def draw_diagram(canvas: Canvas, trace: ProtocolTrace, step: int, since: int, *, fails: bool) -> None:
    """Draw the latest steps from `since` to `step`, below what the canvas has. If it `fails`, that step has a frame."""
    first = max(since, step - _MAX_STEPS + 1)
    begun = [operation for operation in trace.operations if operation.began <= step]
    run = Steps(replace(trace, frames=trace.frames[: step + 1], operations=begun))
    idle = run.idle_clients(first)
    names = [name for name in run.lanes if name not in idle]
    top = canvas.height + _LANE_HEIGHT
    lanes = {name: top + number * _LANE_HEIGHT for number, name in enumerate(names)}
    left = text_width(*names) + _NAME_GAP
    right = left + (step - first + 2) * _STEP_WIDTH

    def point(index: int, name: str) -> _Point:
        return left + max(index - first + 1, 0) * _STEP_WIDTH, lanes[name]

    legend = []
    for name, y in lanes.items():
        canvas.text(0, y + _NAME_BASELINE, name, anchor="start", bold=True)
        legend += _draw_lane(canvas, _conditions(run.trace, name, first), left, y)
    canvas.reach(right, max(lanes.values()) + _LANE_HEIGHT / 2)
    if fails:
        x, _ = point(step, names[0])
        frame_top = top - _FRAME_ABOVE
        box = {"x": x - _FRAME_WIDTH / 2, "y": frame_top, "height": canvas.height + _FRAME_BELOW - frame_top}
        canvas.shape("rect", "", **box, width=_FRAME_WIDTH, rx=4, fill="none", stroke=RED, stroke_width=2)

    frames = dict(enumerate(trace.frames[first : step + 1], first))
    in_flight = {message.id for frame in frames.values() for message in frame.sent}
    for index, frame in frames.items():
        lost = lost_in(frame)
        arrived = [frame.message] if frame.kind == "deliver" and frame.message not in lost else []
        for id in (*arrived, *lost):
            in_flight.discard(id)
            message = run.messages[id]
            if message.source in lanes and message.target in lanes:
                ends = point(run.sent[id], message.source), point(index, message.target)
                _draw_arrow(canvas, *ends, BLUE if index == step else SOFT, is_lost=id in lost)
                legend += ["Cross: a lost message"] if id in lost else []
    flying = [one for id, one in run.messages.items() if id in in_flight and one.source in lanes]
    for name, y in lanes.items():
        inbox = [message for message in flying if message.target == name]
        for message in inbox:
            _draw_arrow(
                canvas, point(run.sent[message.id], message.source), (right, y), SOFT, is_in_flight=True
            )
            legend.append("Dashed arrows: messages in flight")
        _draw_inbox(canvas, run, inbox, right, y)

    for index, frame in frames.items():
        if frame.member in lanes and frame.message not in lost_in(frame):
            x, y = point(index, frame.member)
            colour = BLUE if index == step else INK
            canvas.shape("circle", cx=x, cy=y, r=_DOT_RADIUS, fill=colour)
            baseline = y + _LABEL_BELOW if frame.member == names[-1] else y - _LABEL_ABOVE
            _draw_label(canvas, x, baseline, _word(run, frame), colour)
    for line in dict.fromkeys(legend):
        canvas.text(0, canvas.height + _LEGEND_BASELINE, line, SOFT, anchor="start")
        canvas.reach(text_width(line), canvas.height + _LEGEND_LINE_HEIGHT)


def _conditions(trace: ProtocolTrace, name: str, first: int) -> list[tuple[bool, int]]:
    """Return whether a member is down, and its side of a partition, before the step `first` and after each later one.

    Side 0 is the largest group.
    """
    is_down = False
    side = 0
    conditions = [(is_down, side)]
    for frame in trace.frames:
        if name in frame.variables:
            is_down = frame.variables[name] is None
        if STEP_KINDS[frame.kind].subject == "links":
            groups = sorted(frame.groups, key=len, reverse=True)
            side = next((number for number, group in enumerate(groups) if name in group), 0)
        conditions.append((is_down, side))
    return conditions[first:]


def _draw_lane(canvas: Canvas, conditions: list[tuple[bool, int]], x: float, y: float) -> list[str]:
    """Draw a lane as the debugger does; return the lines that it needs in the legend."""
    legend = []
    for (is_down, side), steps in groupby(conditions):
        width = len(list(steps)) * _STEP_WIDTH
        if side:
            band = {"x": x, "y": y - _LANE_HEIGHT / 2, "width": width, "height": _LANE_HEIGHT}
            canvas.shape("rect", "", **band, fill=_SHADE if side % 2 else LINE)
            legend.append("Shaded: cut off by a partition")
        if is_down:
            canvas.shape("line", x1=x, y1=y, x2=x + width, y2=y, stroke=RED, stroke_dasharray="2 4")
            legend.append("Dotted lane: down")
        else:
            canvas.shape("line", x1=x, y1=y, x2=x + width, y2=y, stroke="#fff" if side else LINE)
        x += width
    return legend


def _draw_inbox(canvas: Canvas, run: Steps, messages: list[TracedMessage], x: float, y: float) -> None:
    """Name the messages in flight at the end of their receiver's lane."""
    lines = [f"{label(message.text, run.lanes)} from {message.source}" for message in messages]
    if len(lines) > _MAX_INBOX:
        lines = [*lines[: _MAX_INBOX - 1], f"and {len(lines) - _MAX_INBOX + 1} more"]
    middle = (len(lines) - 1) / 2
    for number, line in enumerate(lines):
        canvas.text(x + 4, y + 4 + (number - middle) * _LINE_HEIGHT, line, SOFT, anchor="start")
        canvas.reach(x + text_width(line), y)


def _word(run: Steps, frame: Frame) -> str:
    if is_queued(frame):
        return "queued"
    if frame.kind == "deliver":
        return label(run.messages[frame.message].text, run.lanes, _MAX_LABEL)
    if frame.kind == "request":
        request = next((effect.text for effect in frame.effects if effect.kind == "request"), "request")
        return label(request, run.lanes, _MAX_LABEL)
    if any(effect.kind == "timeout" for effect in frame.effects):
        return "timeout"
    return "timer" if frame.kind == "timer" else STEP_KINDS[frame.kind].failure


def _draw_label(canvas: Canvas, x: float, y: float, text: str, colour: str) -> None:
    """Write a text with a white outline, which keeps it legible where an arrow passes."""
    canvas.shape("text", text, x=x, y=y, text_anchor="middle", stroke="#fff", stroke_width=4)
    canvas.text(x, y, text, colour)


def _draw_arrow(
    canvas: Canvas,
    start: _Point,
    end: _Point,
    colour: str,
    *,
    is_lost: bool = False,
    is_in_flight: bool = False,
) -> None:
    """Draw a message. A lost one ends in a cross, shortly before its receiver's lane."""
    across = end[0] - start[0]
    down = end[1] - start[1]
    length = math.hypot(across, down)
    share = 1 - _SHORTFALL / max(abs(down), _LANE_HEIGHT)
    tip = round(length * share if is_lost else length - _DOT_RADIUS)
    place = f"translate({start[0]:g} {start[1]:g}) rotate({math.degrees(math.atan2(down, across)):.1f})"
    dashes = DASHES if is_in_flight else None
    canvas.shape("path", d=f"M0 0H{tip}", transform=place, stroke=colour, stroke_dasharray=dashes)
    if is_lost:
        corner = f"{start[0] + across * share - 5:.0f} {start[1] + down * share - 5:.0f}"
        canvas.shape("path", d=f"M{corner}l10 10m0 -10l-10 10", stroke=RED, stroke_width=2)
    else:
        canvas.shape("path", d=f"M{tip} 0l-{_ARROWHEAD} -3.5v7z", transform=place, fill=colour)
