"""The story of a violation: the few steps that it cites, their direct causes and the faults, in words.

A story explains what the violation says. It does not claim to contain the mistake, which no rule finds reliably.
"""

import re
from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import pairwise, takewhile
from typing import Literal

from superlearner.core.checking.pictures import Cell, Position
from superlearner.core.checking.protocol_trace import Frame, TracedMessage, TracedViolation
from superlearner.core.checking.step_kinds import STEP_KINDS
from superlearner.views.debugger.model import tag, telling_changes, telling_variables
from superlearner.views.debugger.payloads import Named, Phrase
from superlearner.views.debugger.steps import DebuggerStep, Steps, is_queued
from superlearner.views.text.numbers import count, shorten

#: A run of up to this many steps is told in full.
_SHORT_RUN = 5
#: The faults that a story includes, and how many of the latest. A timer's timing is part of its sentence.
_FAULTS = {"kill", "restart", "power failure", "lost message", "repeated delivery", "partition", "heal"}
_MAX_FAULTS = 5
#: The faults in which a member stops or starts, and how many of each kind a story includes for each member.
_CRASHES = {"kill", "restart", "power failure"}
_MAX_CRASHES = 2
#: How many of the steps that end in a stall its story includes.
_UP_TO_STALL = 3
#: In characters: the longest message that a sentence quotes, the longest request, and the longest reply.
_MAX_VALUE = 30
_MAX_REQUEST = 60
_MAX_REPLY = 130
#: The most changes whose values a sentence gives, and the longest such value. It only names the other variables.
_MAX_CHANGES = 2
_MAX_ASSIGNED = 40
#: The most kinds of message that a sentence says were sent.
_MAX_SENDS = 3
#: The keys whose value names a message that is a dict.
_NAMING_KEYS = ("type", "kind")
_STRING = re.compile(rf"'([^']{{1,{_MAX_VALUE}}})'")

_Part = tuple[Literal["plain", "name", "value"], str]


def story_steps(run: Steps, violation: TracedViolation) -> list[int]:
    """Return the steps of a violation's story, in order."""
    trace = run.trace
    last = len(trace.frames) - 1
    if last <= _SHORT_RUN:
        return list(range(1, last + 1)) or [0]

    # A client only receives the reply that a member has chosen.
    end = last if trace.frames[last].member in trace.members else _sender(run, last) or last
    member = trace.frames[end].member
    ends = (trace.operations[number].ended for number in violation.operations)
    marked = _marked_changes(run, violation)
    cited = {
        end,
        violation.earlier or 0,
        *(_sender(run, ended) for ended in ends if ended is not None),
        *marked,
    }
    causes = {_latest(end, lambda index: bool(run.steps[index].changes.get(member)))}
    if trace.frames[_sender(run, end)].member in trace.members:
        causes.add(_sender(run, end))
    precedents = {_other_answer(run, end), *(_same_arrival(run, index) for index in marked)}
    return sorted((cited | causes | precedents | _inputs(run, marked) | fault_steps(run)) - {0})


def steps_to_a_stall(run: Steps, violation: TracedViolation) -> list[int]:
    """Return the story of a run that has stalled after a crash, which a diagram of its last steps may not reach."""
    if violation.stalled is None or not any(map(_crash_in, run.steps)):
        return []
    active = [index for index in range(violation.stalled + 1) if run.trace.frames[index].kind != "wait"]
    cited = {violation.earlier or 0, *_marked_changes(run, violation)}
    return sorted({*cited, *active[-_UP_TO_STALL:], *fault_steps(run)} - {0})


def steps_to_a_wrong_value(run: Steps, violation: TracedViolation) -> list[int]:
    """Return the story of a run that has stalled with one wrong value, if that was computed from replies.

    It has the last write of that value and the last one to its row, each with the replies that went into it.
    """
    if violation.stalled is None or len(violation.look) != 1:
        return []
    frames = run.trace.frames
    [(label, column)] = violation.look
    written = _last_change(frames, (label, column))
    if not _inputs(run, [written]):
        return []
    columns = {column for row in frames[-1].picture or () if row.label == label for column in row.cells}
    until_stalled = frames[: violation.stalled + 1]
    writes = {written, max((_last_change(until_stalled, (label, one)) for one in columns), default=0)}
    return sorted({violation.stalled, *writes, *_inputs(run, writes), *fault_steps(run)} - {0})


def _inputs(run: Steps, steps: Collection[int]) -> set[int]:
    """Return the steps in which the senders of these steps' messages got what they had called other members for."""
    frames = run.trace.frames
    found = set()
    for index in steps:
        latest: dict[str, int] = {}
        step = _sender(run, index)
        while frames[step].kind == "deliver" and frames[step].member in run.trace.members:
            reply = run.messages[frames[step].message]
            if reply.kind != "reply":
                break
            latest.setdefault(reply.source, step)
            step = run.sent.get(reply.related, 0)
        found |= {step for source, step in latest.items() if source != frames[index].member}
    return found


def fault_steps(run: Steps) -> set[int]:
    """Return the latest faults. A headline may name any kind of fault, so none is crowded out by the others."""
    faults = [index for index, step in enumerate(run.steps) if step.fault in _FAULTS]
    latest_of_kind = {run.steps[index].fault: index for index in faults}
    crashes: dict[tuple[str, str], list[int]] = {}
    for index, step in enumerate(run.steps):
        if _crash_in(step):
            crashes.setdefault((step.fault, step.frame.member), []).append(index)
    latest_crashes = (index for indexes in crashes.values() for index in indexes[-_MAX_CRASHES:])
    shown = {*faults[-_MAX_FAULTS:], *latest_of_kind.values(), *latest_crashes}

    # A partition that is shown without its end would seem to last.
    links = [index for index, step in enumerate(run.steps) if STEP_KINDS[step.frame.kind].subject == "links"]
    return shown | {end for one, end in pairwise(links) if one in shown and run.steps[one].frame.groups}


def _crash_in(step: DebuggerStep) -> bool:
    return step.fault in _CRASHES or bool(step.revived)


def _marked_changes(run: Steps, violation: TracedViolation) -> set[int]:
    """Return the steps that last changed the marked cells of members and clients."""
    frames = run.trace.frames
    return {_last_change(frames, position) for position in violation.look if position[0] in run.lanes}


def _same_arrival(run: Steps, index: int) -> int:
    """Return the latest earlier step that delivered a message equal to this step's; 0 if there is none."""

    def arrival(step: int) -> tuple[str, str, str] | None:
        frame = run.trace.frames[step]
        if frame.kind != "deliver" or frame.message in frame.lost:
            return None
        message = run.messages[frame.message]
        return None if message.kind == "reply" else (message.source, message.target, message.text)

    return _latest(index, lambda step: arrival(step) == arrival(index)) if arrival(index) else 0


def _other_answer(run: Steps, index: int) -> int:
    """Return the latest earlier step that replied differently to a request that this step answers; or else 0."""

    def answers(step: int) -> dict[tuple[str, str, str], str]:
        replies = (one for one in run.trace.frames[step].sent if one.kind == "reply")
        return {
            (call.source, call.target, call.text): reply.text
            for reply in replies
            if (call := run.messages.get(reply.related))
        }

    now = answers(index)
    return _latest(
        index, lambda step: any(now.get(call, text) != text for call, text in answers(step).items())
    )


def _sender(run: Steps, index: int) -> int:
    """Return the step that sent the message which a step delivers; 0 if it delivers none."""
    frame = run.trace.frames[index]
    return run.sent.get(frame.message, 0) if frame.kind == "deliver" else 0


def _latest(before: int, applies: Callable[[int], bool]) -> int:
    return next(filter(applies, range(before - 1, 0, -1)), 0)


def _last_change(frames: Sequence[Frame], position: Position) -> int:
    def cell(index: int) -> Cell | None:
        label, column = position
        return next(
            (row.cells.get(column) for row in frames[index].picture or () if row.label == label), None
        )

    return _latest(len(frames), lambda index: cell(index) != cell(index - 1))


class Narrator:
    """Puts the steps of a run into words."""

    def __init__(self, run: Steps) -> None:
        self._run = run
        self._frequency = telling_variables(run)
        #: The values that some handler has taken as data, and which therefore name no message.
        self._data = {
            text
            for message in run.messages.values()
            if not message.text.startswith("{")
            for name, text in message.fields
            if not name.isdigit()
        }

    def sentence(self, index: int) -> Phrase:
        """Return what a step's member receives, and what it does then."""
        step = self._run.steps[index]
        if step.frame.kind in ("start", "stabilize"):  # the only steps of several members
            raised = next((call.member for call in step.frame.calls if call.raised), "one of them")
            ending = f", and {raised} {self._crash(step)}." if self._has_raised(step) else "."
            return [("plain", step.sentence.removesuffix(".") + ending)]
        results = list(self._results(index))
        event = self._event(step)
        if event is None:  # the reply names the request
            return [("plain", f"{step.frame.member} "), *_joined(results), ("plain", ".")]
        if not results:
            return [*event, ("plain", ".")]
        subject = "" if event[0][1].startswith(f"{step.frame.member} ") else "it "
        return [*event, ("plain", f", and {subject}"), *_joined(results), ("plain", ".")]

    def fields(self, index: int) -> Named:
        """Return the fields of a step's message that its sentence does not give."""
        run = self._run
        step = run.steps[index]
        message = run.messages.get(step.frame.message)
        if message is None or message.kind == "reply" or self._event(step) is None:
            return []
        name = self._name(message)
        if not name and all(field.isdigit() for field, _ in message.fields):
            return [] if len(message.text) <= _MAX_VALUE else [("", run.plain(message.text))]
        naming = [] if tag(message.text, run.lanes) else _naming_fields(message)  # a tag is no field
        said = next((one for one in naming if name and one[1] == repr(name)), None)
        fields = (one for one in message.fields if one != said)
        return [("" if field.isdigit() else field, run.plain(text)) for field, text in fields]

    def _name(self, message: TracedMessage) -> str:
        """Return a message's tag, or else its first field that is a string but no data; empty if it has neither."""
        if found := tag(message.text, self._run.lanes):
            return found
        texts = [text for _, text in _naming_fields(message) if text not in self._data]
        strings = (match[1] for match in map(_STRING.fullmatch, texts) if match)
        return next((one for one in strings if one not in self._run.lanes), "")

    def _called(self, message: TracedMessage) -> _Part:
        """Return what a sentence calls a message. A reply is quoted, since its value is what matters."""
        text = self._run.plain(message.text)
        if message.kind == "reply":
            return "value", shorten(text, _MAX_REPLY)
        if name := self._name(message):
            return "name", name
        has_names = not all(field.isdigit() for field, _ in message.fields)
        return (
            ("value", text) if len(message.text) <= _MAX_VALUE and not has_names else ("plain", "a message")
        )

    def _event(self, step: DebuggerStep) -> list[_Part] | None:
        """Return how a step begins; None if it only answers a client's request that has no name."""
        run = self._run
        frame = step.frame
        message = run.messages.get(frame.message)
        if frame.kind == "request":
            request = next((effect.text for effect in frame.effects if effect.kind == "request"), "")
            verb = "gets the request" if frame.member in run.trace.members else "begins"
            return [
                ("plain", f"{frame.member} {verb} "),
                ("value", shorten(run.plain(request), _MAX_REQUEST)),
            ]
        if message is None:
            return [("plain", step.sentence.removesuffix("."))]

        called = self._called(message)
        is_late = any(effect.kind == "late_reply" for effect in frame.effects)
        if frame.kind == "deliver" and message.id in frame.lost:  # its target is down or cut off
            return [called, ("plain", f" from {message.source} does not reach {message.target}")]
        if frame.kind != "deliver":
            verb = "duplicates" if frame.kind == "duplicate" else "loses"
            route = f" from {message.source} to {message.target}"
            route += f", sent in step {run.sent[message.id]}" if frame.kind == "duplicate" else ""
            return [("plain", f"The network {verb} "), called, ("plain", route)]
        is_answered = any(one.kind == "reply" and one.related == message.id for one in frame.sent)
        if is_answered and message.source in run.trace.clients and called[0] != "name" and not step.again:
            return None
        verb = "ignores the late reply" if is_late else "queues" if is_queued(frame) else "receives"
        when = " again" if step.again else ""
        if step.again or self._is_overtaken(message, step):
            when += f", sent in step {run.sent[message.id]}"
        return [("plain", f"{message.target} {verb} "), called, ("plain", f" from {message.source}{when}")]

    def _is_overtaken(self, message: TracedMessage, arrival: DebuggerStep) -> bool:
        """Return whether a later message on the same link has arrived before this one."""
        run = self._run
        for step in takewhile(lambda step: step is not arrival, run.steps):
            other = run.messages.get(step.frame.message)
            if other is None or step.frame.kind != "deliver" or other.id in step.frame.lost:
                continue
            is_later = run.sent[other.id] > run.sent[message.id]
            if is_later and (other.source, other.target) == (message.source, message.target):
                return True
        return False

    def _results(self, index: int) -> Iterator[list[_Part]]:
        """Yield what a step does: its messages and failures, or else how it changes a variable."""
        step = self._run.steps[index]
        sends: dict[_Part, list[TracedMessage]] = {}
        for message in step.frame.sent if step.frame.kind != "duplicate" else ():
            sends.setdefault(self._called(message), []).append(message)
        for called, messages in list(sends.items())[:_MAX_SENDS]:
            verb = "replies" if messages[0].kind == "reply" else "sends"
            yield [("plain", f"{verb} "), called, *self._receivers(messages, step.frame.lost)]
        if unnamed := sum(map(len, list(sends.values())[_MAX_SENDS:])):
            yield [("plain", f"sends {count(unnamed, 'more message')}")]

        kinds = {effect.kind: effect.text for effect in step.effects}
        if "power_failure" in kinds:
            yield [("plain", "loses power while saving")]
        elif self._has_raised(step):
            yield [("plain", self._crash(step))]
        elif "return" in kinds:
            yield [("plain", "returns "), ("value", shorten(kinds["return"], _MAX_REQUEST))]
        elif step.frame.kind != "restart":
            yield from self._assignments(step, has_sent=bool(sends))

    def _has_raised(self, step: DebuggerStep) -> bool:
        violation = self._run.trace.violation
        has_crashed = violation is not None and violation.property == "crash" and step is self._run.steps[-1]
        return has_crashed or any(effect.kind == "error" for effect in step.effects)

    def _crash(self, step: DebuggerStep) -> str:
        violation = self._run.trace.violation
        errors = [effect.text for effect in step.effects if effect.kind == "error"]
        if violation is not None and step is self._run.steps[-1]:
            errors.append(violation.message)
        is_bad_return = any("BadReturn: " in error for error in errors)
        return "returns an invalid value" if is_bad_return else "raises an exception"

    def _assignments(self, step: DebuggerStep, *, has_sent: bool) -> Iterator[list[_Part]]:
        """Yield all of a step's changes, since any may be the wrong one; or none, if the picture and its sends tell."""
        frame = step.frame
        is_pictured = any(
            row.label == frame.member and (row.cells or row.note) for row in frame.picture or ()
        )
        is_unseen = frame.member in self._run.trace.members and not is_pictured
        if has_sent and not is_unseen:
            return
        changes = telling_changes(self._run, step, self._run.frequency)
        short = [key for key, value in changes.items() if 0 < len(value) <= _MAX_ASSIGNED]
        short.sort(key=lambda key: key not in self._frequency)
        for key in short[:_MAX_CHANGES]:
            yield [("plain", "sets "), ("name", key), ("plain", " to "), ("value", changes.pop(key))]
        if changes:
            yield [("plain", "changes "), *_joined([[("name", key)] for key in changes])]

    def _receivers(self, messages: Sequence[TracedMessage], lost: Collection[str]) -> list[_Part]:
        trace = self._run.trace
        first = messages[0]
        asked = self._run.sent.get(first.related)
        has_one_target = all(one.target == first.target for one in messages)
        if first.kind == "reply" and has_one_target and asked is not None and first.id not in lost:
            calls = [
                one.call for one in trace.operations if one.client == first.target and one.began <= asked
            ]
            if calls:
                return [("plain", f" to {first.target}'s "), ("value", shorten(calls[-1], _MAX_REQUEST))]
        targets = list(dict.fromkeys(one.target + (" (lost)" if one.id in lost else "") for one in messages))
        if len(targets) > 1 and set(targets) == set(trace.members) - {first.source}:
            return [("plain", " to the others" if first.source in trace.members else " to all")]
        *others, last = targets
        return [("plain", f" to {', '.join(others)} and {last}" if others else f" to {last}")]


def _naming_fields(message: TracedMessage) -> list[tuple[str, str]]:
    """Return the fields that may name a message. The order of a dict's fields means nothing."""
    is_dict = message.text.startswith("{")
    return [(field, text) for field, text in message.fields if not is_dict or field in _NAMING_KEYS]


def _joined(clauses: Sequence[Sequence[_Part]]) -> Iterator[_Part]:
    for number, clause in enumerate(clauses):
        if number:
            yield "plain", " and " if number == len(clauses) - 1 else ", "
        yield from clause
