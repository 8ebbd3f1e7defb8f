"""Describes each frame of a protocol's trace, for both the debugger and its text version."""

import re
from collections import Counter
from collections.abc import Hashable, Iterable, Mapping
from dataclasses import dataclass
from itertools import groupby
from typing import NamedTuple

from superlearner.core.checking.protocol_trace import (
    Effect,
    Frame,
    ProtocolTrace,
    TracedMessage,
)
from superlearner.core.checking.step_kinds import STEP_KINDS

#: Runs of more steps than this are folded, in stretches of at least `MIN_FOLD` repetitions.
LONG_RUN = 40
MIN_FOLD = 6
#: This many steps before the one at which progress stopped are neither folded nor omitted.
_BEFORE_STALL = 8
#: With more lanes than this, a summary replaces the diagram.
MAX_LANES = 12
#: A timer that is early by fewer seconds is not described as early: the number would round to zero.
_VISIBLE_JUMP = 0.005
#: Nor is one that is late by fewer seconds described as late: a search delays most timers a little.
_VISIBLE_LATENESS = 10
_NUMBER = re.compile(r"-?\d+(?:\.\d+)?")

_VERBS = {
    "timer": "fires timer",
    "send": "sends",
    "print": "prints",
    "write": "saves",
    "power_failure": "loses power while saving",
    "error": "raises",
    "misaddressed": "cannot send:",
    "request": "begins request",
    "return": "returns",
    "queue": "is at an await, and queues",
    "dequeue": "takes",
}
#: The verbs for sending other messages than casts.
_MESSAGE_VERBS = {"call": "calls", "reply": "replies"}
#: The effects that a step's sentence describes.
_IN_SENTENCE = {"timeout", "late_reply"}
#: The effects that keep a step from being folded.
_NOTABLE = {"power_failure", "error", "misaddressed", "request", "return"}
#: The kinds of step that begin or end a fault, with the names by which a text counts them.
_FAULTS = {
    "kill": "kill",
    "restart": "restart",
    "drop": "lost message",
    "duplicate": "duplicate",
    "partition": "partition",
    "heal": "heal",
    "stabilize": "calm period",
}
#: The most messages of one mailbox that are named.
_MAX_QUEUED = 3

#: The variables that have changed, by member; None if the member has stopped.
_Changes = dict[str, dict[str, str] | None]


class EffectLine(NamedTuple):
    """An effect in words, such as ``("send", "sends", "'ping' → beta")``."""

    kind: str
    verb: str
    text: str
    #: The ids of the messages that it sends, or of the one that it takes from the mailbox.
    messages: tuple[str, ...] = ()


class Queued(NamedTuple):
    """A message that waits in a mailbox, behind a handler that is at an ``await``."""

    #: With its sender, if it came over the network.
    text: str
    #: The step in which it arrived.
    since: int


@dataclass
class DebuggerStep:
    """A frame, described in the context of the frames before it."""

    frame: Frame
    sentence: str
    #: Whether its message is a copy, or has been delivered before.
    again: bool
    #: What happened as a result, in order.
    effects: list[EffectLine]
    changes: _Changes
    #: The name of its fault, such as ``"power failure"``; empty if it has none.
    fault: str
    #: Whether it may be folded, as a repetition of an earlier step.
    repeats: bool
    #: The members that were down before it, and run again.
    revived: tuple[str, ...] = ()


class Steps:
    """The steps of a trace, its messages, and the members' variables after the last step."""

    def __init__(self, trace: ProtocolTrace) -> None:
        self.trace = trace
        self.lanes = (*trace.members, *trace.clients)
        self.messages: dict[str, TracedMessage] = {}
        #: The step that sent each message.
        self.sent: dict[str, int] = {}
        #: The last known variables, also of the members that are `down`.
        self.variables: dict[str, Mapping[str, str]] = {}
        self.down: set[str] = set()
        #: The messages that are still queued at each member, oldest first.
        self.queued: dict[str, list[Queued]] = {}
        self.steps: list[DebuggerStep] = []
        #: How often each variable has changed since the start.
        self.frequency: Counter[str] = Counter()

        #: The ids of the delivered messages; a copy counts as its original.
        self._delivered: set[str] = set()
        self._is_partitioned = False
        #: The signatures of the steps so far.
        self._seen: set[Hashable] = set()
        #: Matches the name of a lane in quotes.
        self._names = re.compile(f"'({'|'.join(map(re.escape, self.lanes))})'")
        self.extend()

    def extend(self) -> None:
        """Describe the frames that have been added to the trace. They may have named the fields of older messages."""
        for frame in self.trace.frames[: len(self.steps)]:
            self.messages.update((message.id, message) for message in frame.sent)
        for index in range(len(self.steps), len(self.trace.frames)):
            step = self._describe(index, self.trace.frames[index])
            self.steps.append(step)
            if index > 0:
                for values in step.changes.values():
                    self.frequency.update(list(values or ()))

    def plain(self, text: str) -> str:
        """Return a ``repr`` without the quotes around the names of members."""
        return self._names.sub(lambda match: match[1], text)

    def addresses(self) -> list[str]:
        """Return the variables that only name members and never change, such as ``me`` and ``peers``."""
        candidates = set()
        excluded = set(self.frequency)
        for values in self.variables.values():
            for key, text in values.items():
                if self._only_names_members(text):
                    candidates.add(key)
                else:
                    excluded.add(key)
        return sorted(candidates - excluded)

    def _only_names_members(self, text: str) -> bool:
        rest, names = self._names.subn("", text)
        return names > 0 and not rest.strip(" ,()[]{}")

    def idle_clients(self, since: int = 0) -> list[str]:
        """Return the clients that take no part in the run from a step on."""
        active = {one.client for one in self.trace.operations if one.ended is None or one.ended >= since}
        for step in self.steps[since:]:
            frame = step.frame
            active.add(frame.member)
            handled = [self.messages[id] for id in (frame.message, *frame.lost) if id in self.messages]
            for message in (*frame.sent, *handled):
                active.update((message.source, message.target))
        return [client for client in self.trace.clients if client not in active]

    def cited(self) -> set[int]:
        """Return the steps that explain a violation: its own, the one it cites, or the last before a stall."""
        violation = self.trace.violation
        steps = set()
        if violation is not None and violation.step:
            steps.add(violation.step)
        if violation is not None and violation.earlier is not None:
            steps.add(violation.earlier)
        if violation is not None and violation.stalled is not None:
            steps.update(range(violation.stalled - _BEFORE_STALL, violation.stalled + 1))
        return steps

    def folds(self) -> list[tuple[int, int]]:
        """Return the first and last step of each stretch of repetitions in a long run."""
        last = len(self.steps) - 1
        if last <= LONG_RUN:
            return []
        cited = self.cited()

        def is_foldable(index: int) -> bool:
            step = self.steps[index]
            return step.repeats and not step.frame.caption and index not in cited

        stretches = [list(indexes) for foldable, indexes in groupby(range(last), is_foldable) if foldable]
        return [(indexes[0], indexes[-1]) for indexes in stretches if len(indexes) >= MIN_FOLD]

    def _describe(self, index: int, frame: Frame) -> DebuggerStep:
        for sent in frame.sent:
            self.messages[sent.id] = sent
            # A copy counts as sent in the step of its original.
            self.sent[sent.id] = self.sent.get(sent.related, index) if frame.kind == "duplicate" else index

        message = self.messages.get(frame.message)
        again = False
        if message and frame.kind == "deliver" and message.id not in frame.lost:
            original = self._original(message)
            again = original in self._delivered
            self._delivered.add(original)

        was_down = sorted(self.down)
        was_partitioned = self._is_partitioned
        changes = {name: self._update(name, values) for name, values in frame.variables.items()}
        if STEP_KINDS[frame.kind].subject == "links":
            self._is_partitioned = bool(frame.groups)
        effects = self._lose_queued([frame.member] if frame.kind == "restart" else [])
        effects += self._effects(frame)
        effects += self._lose_queued(name for name, values in changes.items() if values is None)
        fault = self._fault(frame, again=again)
        signature = fault, _signature(frame, message, effects, changes)
        is_repetition = signature in self._seen
        self._seen.add(signature)

        may_fold = STEP_KINDS[frame.kind].folds and not any(one.kind in _NOTABLE for one in frame.effects)
        sentence = self._sentence(frame, again=again)
        revived = tuple(name for name in was_down if name not in self.down)
        if frame.kind == "stabilize":
            sentence += " The partition heals." if was_partitioned else ""
            sentence += "".join(f" {name} stays down." for name in was_down if name in self.down)
            sentence += "".join(f" {name} restarts." for name in revived)
        repeats = may_fold and is_repetition
        return DebuggerStep(frame, sentence, again, effects, changes, fault, repeats, revived)

    def _fault(self, frame: Frame, *, again: bool) -> str:
        if any(effect.kind == "power_failure" for effect in frame.effects):
            return "power failure"
        if frame.kind in _FAULTS:
            return _FAULTS[frame.kind]
        if again:
            return "repeated delivery"
        if frame.clock_jump >= _VISIBLE_JUMP:
            return "early timer"
        if frame.lateness >= _VISIBLE_LATENESS:
            return "late timer"
        # A loss to a partition or to a stopped member only follows from an earlier fault.
        is_lossy = any(one.id in frame.lost and one.target not in self.down for one in frame.sent)
        return _FAULTS["drop"] if is_lossy and not self._is_partitioned else ""

    def _mailbox_line(self, effect: Effect, frame: Frame) -> EffectLine:
        """Note that a message is queued or taken, and describe that."""
        queued = self.queued.setdefault(effect.member, [])
        message = self.messages.get(effect.message)
        text = self.plain(f"{message.text} from {message.source}" if message else effect.text)
        verb = _verb(effect, frame, None)
        if effect.kind == "queue":
            queued.append(Queued(text, len(self.steps)))
            return EffectLine(effect.kind, verb, text)

        # A real recording may begin after the message was queued.
        if taken := next((one for one in queued if one.text == text), None):
            queued.remove(taken)
        when = f"in step {taken.since}" if taken else "earlier"
        return EffectLine(effect.kind, verb, f"{text}, queued {when}", (message.id,) if message else ())

    def _lose_queued(self, members: Iterable[str]) -> list[EffectLine]:
        lost = (self.queued.pop(name, []) for name in members)
        return [EffectLine("unread", "loses the queued", queue_text(queued)) for queued in lost if queued]

    def _original(self, message: TracedMessage) -> str:
        """Return the id of the message of which this one is a copy, or its own."""
        while (related := self.messages.get(message.related)) and related.kind == message.kind:
            message = related
        return message.id

    def _update(self, name: str, values: Mapping[str, str] | None) -> dict[str, str] | None:
        """Note a member's variables, and return those that have changed; a deleted one has an empty text."""
        if values is None:
            self.down.add(name)
            return None
        self.down.discard(name)
        before = self.variables.get(name, {})
        self.variables[name] = values
        removed = {key: "" for key in before if key not in values}
        changed = {key: self.plain(text) for key, text in values.items() if before.get(key) != text}
        return removed | changed

    def _sentence(self, frame: Frame, *, again: bool) -> str:
        message = self.messages.get(frame.message)
        if message is None:
            message = TracedMessage(id="", source="?", target=frame.member, kind="cast", text="a message")
        text = self.plain(message.text)
        request = next((effect.text for effect in frame.effects if effect.kind == "request"), "?")

        return _template(frame).format(
            callees=", ".join(one.text for one in frame.effects if one.kind == "timeout"),
            member=frame.member,
            request=self.plain(request),
            source=message.source,
            target=message.target,
            text=f"the reply {text}" if message.kind == "reply" else text,
            sent=self.sent.get(message.id, "?"),
            again=" again" if again else "",
            jump=_timing(frame),
            groups=" | ".join(", ".join(group) for group in frame.groups),
        )

    def _effects(self, frame: Frame) -> list[EffectLine]:
        """Describe a frame's effects in order; a write that repeats the one before it is left out.

        A message that goes to several members is listed once, unless a write or a queued message is between its copies.
        """
        lines: list[tuple[EffectLine, list[TracedMessage]]] = []
        since_write: dict[EffectLine, list[TracedMessage]] = {}
        last_write = None
        for effect in frame.effects:
            if effect.kind in _IN_SENTENCE:
                continue
            if effect.kind in {"queue", "dequeue"}:
                line = self._mailbox_line(effect, frame)
                if not _queues_delivery(effect):
                    lines.append((line, []))
                since_write = {}
                continue
            message = self.messages.get(effect.text) if effect.kind == "send" else None
            line = EffectLine(
                effect.kind, _verb(effect, frame, message), message.text if message else effect.text
            )
            if message:
                if line not in since_write:
                    lines.append((line, since_write.setdefault(line, [])))
                since_write[line].append(message)
            elif line != last_write:
                lines.append((line, []))
                if effect.kind == "write":
                    last_write = line
                    since_write = {}

        described = []
        for line, copies in lines:
            is_prose = line.kind in {"print", "misaddressed"}
            text = line.text if is_prose else self.plain(line.text) + _to([one.target for one in copies])
            described.append(
                line._replace(text=text, messages=line.messages or tuple(one.id for one in copies))
            )
        for id in frame.lost:
            if id != frame.message and id in self.messages:  # the sentence describes the step's own message
                lost = self.messages[id]
                described.append(EffectLine("lost", "lost:", self.plain(lost.text) + _to([lost.target])))
        return described


def _template(frame: Frame) -> str:
    """Return the sentence for a step, with fields to fill in."""
    kinds = Counter(effect.kind for effect in frame.effects)
    if frame.kind == "start" and frame.at > 0:
        return "The recording begins here."
    if frame.kind == "deliver" and frame.message in frame.lost:
        return "{text} from {source} does not reach {target}."
    if is_queued(frame):
        return "{target} is at an await, and queues {text} from {source}{again}, sent in step {sent}."
    if kinds["late_reply"]:
        return "{target} ignores {text} from {source}, sent in step {sent}: the call has already ended."
    if frame.kind == "timer" and kinds["timeout"]:
        calls = "call to {callees} times out" if kinds["timeout"] == 1 else "calls to {callees} time out"
        owner = "A timer fires on {member}, and its" if kinds["timer"] else "{member}'s"
        return f"{owner} {calls}{{jump}}."
    return STEP_KINDS[frame.kind].sentence


def _timing(frame: Frame) -> str:
    """Return the end of the sentence for a timer that is early or late."""
    if frame.clock_jump >= _VISIBLE_JUMP:
        return f", {frame.clock_jump:.2f} s early"
    return f", {frame.lateness:,.0f} s late" if frame.lateness >= _VISIBLE_LATENESS else ""


def is_queued(frame: Frame) -> bool:
    """Return whether a step's message has arrived, but waits in a mailbox."""
    return any(map(_queues_delivery, frame.effects))


def _queues_delivery(effect: Effect) -> bool:
    return effect.kind == "queue" and bool(effect.message)


def queue_text(queued: list[Queued]) -> str:
    """Name the oldest messages of a mailbox, and count the others."""
    named = ", ".join(one.text for one in queued[:_MAX_QUEUED])
    return named if len(queued) <= _MAX_QUEUED else f"{named} and {len(queued) - _MAX_QUEUED} more"


def _signature(
    frame: Frame, message: TracedMessage | None, effects: list[EffectLine], changes: _Changes
) -> Hashable:
    """Return what a step has in common with a repetition of it; numbers in timers and variables may differ."""
    received = None if message is None else (message.source, message.text, message.id in frame.lost)
    done = tuple((effect.verb, effect.text) for effect in effects if effect.kind not in {"timer", "dequeue"})
    awaited = tuple(
        (one.kind, one.text) for one in frame.effects if one.kind in {*_IN_SENTENCE, "queue", "dequeue"}
    )
    timers = frozenset(_NUMBER.sub("0", effect.text) for effect in effects if effect.kind == "timer")
    changed = tuple(
        (name, tuple((key, _NUMBER.sub("0", text)) for key, text in (values or {}).items()))
        for name, values in changes.items()
    )
    return frame.kind, frame.member, received, timers, done, awaited, changed


def lost_in(frame: Frame) -> list[str]:
    """Return the ids of the messages that a step loses, including one that it drops."""
    lost = [*frame.lost, frame.message] if frame.kind == "drop" else frame.lost
    return list(dict.fromkeys(lost))


def _verb(effect: Effect, frame: Frame, message: TracedMessage | None) -> str:
    verb = _VERBS[effect.kind]
    if message is not None:
        verb = _MESSAGE_VERBS.get(message.kind, verb)
    return verb if effect.member == frame.member else f"{effect.member} {verb}"


def _to(targets: Iterable[str]) -> str:
    return f" → {', '.join(targets)}" if targets else ""
