"""The recording of a deployment: each member logs its steps on its node, and the client merges the logs into a trace.

A line is written before its effect can be seen, so the log survives a SIGKILL. Times come from a hybrid logical clock:
they are seconds since the start, and a delivery is always later than its send.
"""

import json
import traceback
from bisect import bisect_left
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from math import inf
from pathlib import Path
from types import FunctionType
from typing import Any

from superlearner._util.code_parts import unwrap_method
from superlearner._util.user_code import is_user_file, without_solution_source
from superlearner.core.checking.protocol_trace import (
    Effect,
    Frame,
    ProtocolTrace,
    TracedHandler,
    TracedMessage,
    TracedViolation,
)
from superlearner.core.checking.step_kinds import STEP_KINDS
from superlearner.testing.network.simulation.recorder import operations_in

#: The most steps of a trace; earlier ones are dropped.
MAX_STEPS = 5000
#: Seconds between two steps that a clock cannot tell apart.
TICK = 1e-6
#: A log is a series of files of this many bytes, of which the last two are kept.
_FILE_SIZE = 2**20
#: The number of a file, and an offset in it.
Position = tuple[int, int]


def _files(folder: Path) -> list[int]:
    return sorted(int(path.stem) for path in folder.glob("*.log"))


class LogWriter:
    """Appends lines to the log in a member's folder."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._number = max(_files(folder), default=0)
        self._size = _FILE_SIZE

    def write(self, *fields: Any) -> None:
        """Append a line. A failure is ignored, since it must not affect the member."""
        line = f"{json.dumps(fields)}\n".encode()
        with suppress(OSError):
            if self._size >= _FILE_SIZE and fields[0] == "step":
                self._number += 1
                self._size = 0
                (self._folder / f"{self._number - 2}.log").unlink(missing_ok=True)
            with (self._folder / f"{self._number}.log").open("ab") as file:
                self._size += file.write(line)


def read_log(folder: Path, after: Position) -> list[tuple[Position, bytes]]:
    """Return the complete lines after a position, in one piece for each file."""
    last_number, last_offset = after
    pieces = []
    for number in _files(folder):
        if number < last_number:
            continue
        offset = last_offset if number == last_number else 0
        with suppress(OSError), (folder / f"{number}.log").open("rb") as file:
            file.seek(offset)
            data = file.read()
            complete_lines = data[: data.rfind(b"\n") + 1]
            pieces.append(((number, offset), complete_lines))
    return pieces


class MemberLog:
    """The client's copy of the latest steps of one member."""

    def __init__(self, name: str, cls: type) -> None:
        self.name = name
        self._cls = cls
        self.position: Position = (0, 0)
        #: Each frame, with the message that it delivers and the time at which that was sent.
        self.frames: deque[tuple[Frame, TracedMessage | None, float]] = deque(maxlen=MAX_STEPS)
        #: The calls of its handlers that have returned, and the one that was running at the end of the log.
        self._handled: deque[TracedHandler] = deque(maxlen=MAX_STEPS)
        self._handling: TracedHandler | None = None
        #: For each start: the time of its last step, and when it was found dead.
        self.last_steps: list[float] = []
        self.killed: dict[int, float] = {}
        #: Whether steps were deleted before they could be read.
        self.has_gap = False
        #: The member's first exception, with its lines of the user's code, and the time of its step.
        self.crash = ""
        self.crashed_at = 0.0

    @property
    def handlers(self) -> list[TracedHandler]:
        """The latest calls of its handlers, without those that a crash or a kill has cut short."""
        is_killed = len(self.last_steps) - 1 in self.killed
        return [*self._handled] if self._handling is None or is_killed else [*self._handled, self._handling]

    def excerpt(self, since: float, until: float) -> MemberLog:
        """Return a copy with the steps between two times, and the one before them. Any thread may call this."""
        frames = list(self.frames)
        first, end = (bisect_left(frames, at, key=lambda entry: entry[0].at) for at in (since, until))
        part = MemberLog(self.name, self._cls)
        part.frames = deque(frames[max(0, first - 1) : end])
        part.has_gap = self.has_gap or (first == 0 and len(frames) == MAX_STEPS)
        part.last_steps = list(self.last_steps)
        part.killed = dict(self.killed)
        part.crash = self.crash if since <= self.crashed_at < until else ""
        part.crashed_at = self.crashed_at
        return part

    def add(self, position: Position, data: bytes) -> None:
        """Take a piece from `read_log`, unless it is known already."""
        number, offset = position
        last_number, last_offset = self.position
        if number < last_number:
            return
        if number > last_number + 1:
            self.has_gap = True
            self._handling = None

        known = last_offset - offset if number == last_number else 0
        self.position = max(self.position, (number, offset + len(data)))
        for line in data[known:].splitlines():
            with suppress(ValueError):  # a full disk has cut the line
                self._parse(json.loads(line))

    def _parse(self, line: list[Any]) -> None:
        if line[0] == "step":
            _, start, kind, at, fields, sent_at = line
            message = _message(*fields) if fields else None
            frame = Frame(kind, at, self.name, message.id if message else "")
            self.frames.append((frame, message, sent_at))
            while len(self.last_steps) <= start:
                self.last_steps.append(at)
                self._handling = None
            self.last_steps[start] = at
            return

        frame, _, _ = self.frames[-1]
        match line:
            case "end", duration, variables, queued, defers:
                frame.duration = duration
                frame.variables[self.name] = variables
                frame.queued = queued
                frame.defers = defers
                if variables is None:
                    self._handling = None
            case "handler", at, text:
                self._handling = TracedHandler(self.name, at, text)
            case "handled", duration:
                if self._handling is not None:
                    self._handled.append(replace(self._handling, duration=duration))
                self._handling = None
            case "send", fields, *lost:
                if lost:
                    frame.lost.append(fields[0])
                frame.sent.append(_message(*fields))
                frame.effects.append(Effect(self.name, "send", fields[0]))
            case "error", stack, summary, fatal:
                lines = traceback.format_list([_locate(self._cls, *entry) for entry in stack])
                details = without_solution_source("".join([*lines, summary]))
                frame.effects.append(Effect(self.name, "error", details))
                if fatal and not self.crash:
                    self.crash = details
                    self.crashed_at = frame.at
            case "error", text:
                frame.effects.append(Effect(self.name, "error", without_solution_source(text)))
            case kind, text, *message_id:
                frame.effects.append(Effect(self.name, kind, text, *message_id))


def _message(*parts: Any) -> TracedMessage:
    """Return a logged message. JSON has turned its tuples into lists."""
    message = TracedMessage(*parts)
    return replace(message, fields=tuple((name, text) for name, text in message.fields))


def _locate(cls: type, function: str, line: int) -> traceback.FrameSummary:
    """Find the file of a function that a class uses; code that is pickled by value does not know it."""
    found: list[Any] = [cls]
    for one in found:  # a breadth-first search, which appends to the list
        parts: Iterable[Any] = ()
        if isinstance(one, type):
            parts = [*vars(one).values(), *one.__bases__]
        elif isinstance(one, FunctionType) and is_user_file(one.__code__.co_filename):
            code = one.__code__
            encloses = f"{function}.".startswith(f"{code.co_qualname}.")
            if encloses and code.co_firstlineno <= line:
                return traceback.FrameSummary(code.co_filename, line, function.rpartition(".")[2])
            parts = one.__globals__.values()
        for part in map(unwrap_method, parts):
            if issubclass(type(part), type | FunctionType) and part not in found:
                found.append(part)
    return traceback.FrameSummary("<unknown>", line, function)


def merge(
    logs: Mapping[str, MemberLog],
    faults: Iterable[Frame],
    trace: ProtocolTrace,
    since: float = 0.0,
    until: float = inf,
) -> None:
    """Fill an empty trace with the members' steps and the faults between two times, in causal order."""
    frames = [replace(frame, lost=[]) for frame in faults]
    frames += _frames_of(logs)
    frames = [frame for frame in frames if frame.at < until]
    frames.sort(key=lambda frame: (frame.kind != "start", frame.at))

    starts = sum(frame.kind == "start" for frame in frames)
    first_wanted = sum(frame.kind == "start" or frame.at < since for frame in frames)
    first_shown = max(first_wanted, len(frames) - MAX_STEPS)
    earlier = frames[:first_shown]
    shown = frames[first_shown:]
    is_cut = first_shown > starts

    trace.frames = [_summary(earlier, {frame.message for frame in shown}, cut=is_cut)]
    if is_cut:
        link_changes = [frame for frame in earlier if STEP_KINDS[frame.kind].subject == "links"]
        if link_changes and link_changes[-1].groups:  # this partition is still in force
            trace.frames.append(link_changes[-1])
    if first_shown > first_wanted:
        trace.note += f" The recording is cut: it shows the last {MAX_STEPS:,} steps."
    if any(log.has_gap for log in logs.values()):
        trace.note += " Some steps are missing, because they could not be read in time."
    trace.frames += shown

    _mark_losses(trace.frames, delivered={frame.message for frame in frames})
    trace.operations = operations_in(trace)
    trace.handlers = [handler for log in logs.values() for handler in log.handlers]
    trace.violation = _first_crash(logs.values(), trace.frames)


def _first_crash(logs: Iterable[MemberLog], frames: list[Frame]) -> TracedViolation | None:
    """Return the earliest crash. If its step is not among the frames, frame 0 stands for it."""
    log = min((log for log in logs if log.crash), key=lambda log: log.crashed_at, default=None)
    if log is None:
        return None
    steps = (n for n, frame in enumerate(frames) if frame.member == log.name and frame.at == log.crashed_at)
    details, _, summary = log.crash.rpartition("\n")
    return TracedViolation(
        "crash", f"{log.name} crashed: {summary}", details, (log.name,), step=next(steps, 0)
    )


def _frames_of(logs: Mapping[str, MemberLog]) -> Iterator[Frame]:
    """Yield copies of the members' steps, and the kills and sends that no log has."""
    sent: set[str] = set()
    for log in logs.values():
        for frame, _, _ in log.frames:
            sent.update(one.id for one in frame.sent)

    for name, log in logs.items():
        for frame, message, sent_at in log.frames:
            yield replace(frame, lost=list(frame.lost), effects=list(frame.effects), sent=list(frame.sent))
            if message is not None and message.id not in sent:  # the sender's log is out of reach
                sent.add(message.id)
                yield Frame("wait", sent_at, sent=[message])
        for start, found_dead in log.killed.items():
            if start < len(log.last_steps):
                at = max(found_dead, log.last_steps[start] + TICK)
                yield Frame("kill", at, name, variables={name: None})


def _summary(frames: list[Frame], needed: set[str], *, cut: bool) -> Frame:
    """Return the frame before the first step, which stands for `frames`; if `cut`, with only the `needed` messages."""
    summary = Frame("start", frames[-1].at if cut else 0.0)
    for frame in frames:
        summary.variables |= frame.variables
        if cut:
            summary.sent += [message for message in frame.sent if message.id in needed]
        else:
            summary.sent += frame.sent
            summary.effects += frame.effects
    return summary


def _mark_losses(frames: list[Frame], delivered: set[str]) -> None:
    """Mark each message that never arrives as lost, in the first frame in which its target is down."""
    waiting: dict[str, list[str]] = {}
    down: dict[str, bool] = {}
    for frame in frames:
        down |= {name: variables is None for name, variables in frame.variables.items()}
        for message in frame.sent:
            if message.id not in delivered and message.id not in frame.lost:
                waiting.setdefault(message.target, []).append(message.id)
        for name in list(waiting):
            if down.get(name):
                frame.lost += waiting.pop(name)
