"""Describes each frame of a protocol's trace, for both the debugger and its text version."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Hashable, Iterable, Mapping
from dataclasses import dataclass
from itertools import groupby

from superlearner.core.checking.protocol_trace import Effect, Frame, ProtocolTrace, TracedMessage

#: Runs of more steps than this are folded, in stretches of at least `MIN_FOLD` uneventful steps.
LONG_RUN = 40
MIN_FOLD = 6
#: With more lanes than this, a summary replaces the diagram.
MAX_LANES = 12

_SENTENCES = {
    "start": "The members start.",
    "deliver": "{target} receives {text} from {source}{again}, sent in step {sent}.",
    "drop": "The network loses {text} from {source} to {target}.",
    "duplicate": "The network duplicates {text} from {source} to {target}.",
    "timer": "A timer fires on {member}{jump}.",
    "request": "A request begins at {member}: {request}.",
    "kill": "{member} is killed.",
    "restart": "{member} restarts.",
    "partition": "The network splits: {groups}.",
    "heal": "The partition heals.",
    "stabilize": "All faults end; from now on, messages arrive in time.",
    "wait": "Time passes.",
}
_VERBS = {
    "timer": "handles timer",
    "send": "sends",
    "print": "prints",
    "write": "saves",
    "power_failure": "loses power while saving",
    "error": "raises",
    "request": "begins request",
    "return": "returns",
}
#: Effects that are never folded.
_NOTABLE = {"power_failure", "error", "request", "return"}


@dataclass
class DebuggerStep:
    """A frame, described in the context of the frames before it."""

    frame: Frame
    sentence: str
    #: Whether its message is a copy, or has been delivered before.
    again: bool
    #: What happened as a result, in order: the kind of effect, a verb and its object.
    effects: list[tuple[str, str, str]]
    #: The variables that have changed, by member; None if the member has stopped.
    changes: dict[str, dict[str, str] | None]
    #: Whether it has no effect, or repeats an earlier step exactly.
    uneventful: bool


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
        self._delivered: set[str] = set()
        self._seen: set[Hashable] = set()
        self._names = re.compile(f"'({'|'.join(map(re.escape, self.lanes))})'")
        self.steps: list[DebuggerStep] = []
        #: How often each variable has changed since the start.
        self.frequency: Counter[str] = Counter()
        self.extend()

    def extend(self) -> None:
        """Describe the frames that have been added to the trace."""
        for index in range(len(self.steps), len(self.trace.frames)):
            step = self._describe(index, self.trace.frames[index])
            self.steps.append(step)
            if index:
                self.frequency.update(key for values in step.changes.values() for key in values or ())

    def plain(self, text: str) -> str:
        """Return a ``repr`` without the quotes around the names of members."""
        return self._names.sub(lambda match: match[1], text)

    def addresses(self) -> list[str]:
        """Return the variables that only name members and never change, such as ``me`` and ``peers``."""
        excluded = set(self.frequency)
        variables = [item for values in self.variables.values() for item in values.items()]
        for key, text in variables:
            if not self._names.search(text) or self._names.sub("", text).strip(" ,()[]{}"):
                excluded.add(key)
        return sorted({key for key, _ in variables} - excluded)

    def folds(self) -> list[tuple[int, int]]:
        """Return the first and last step of each uneventful stretch of a long run."""
        last = len(self.steps) - 1
        if last <= LONG_RUN:
            return []
        keep = {last, self.trace.violation and self.trace.violation.earlier}
        stretches = groupby(range(last), lambda index: self.steps[index].uneventful and index not in keep)
        quiet = [list(indexes) for uneventful, indexes in stretches if uneventful]
        return [(indexes[0], indexes[-1]) for indexes in quiet if len(indexes) >= MIN_FOLD]

    def _describe(self, index: int, frame: Frame) -> DebuggerStep:
        for sent in frame.sent:
            self.messages[sent.id] = sent
            self.sent[sent.id] = self.sent.get(sent.related, index) if frame.kind == "duplicate" else index
        message = self.messages.get(frame.message)
        again = False
        if message and frame.kind == "deliver":
            original = self._original(message)
            again = original in self._delivered
            self._delivered.add(original)
        changes = {name: self._update(name, values) for name, values in frame.variables.items()}
        effects = self._effects(frame)
        signature = (
            frame.kind,
            frame.member,
            message and (message.source, message.text),
            tuple(effect for effect in effects if effect[0] != "timer"),
            tuple((name, *(values or ())) for name, values in changes.items()),
        )
        uneventful = (
            frame.kind in {"deliver", "timer", "wait"}
            and not any(effect.kind in _NOTABLE for effect in frame.effects)
            and (
                signature in self._seen
                or not (
                    any(values != {} for values in changes.values())
                    or any(kind in {"print", "lost"} for kind, _, _ in effects)
                )
            )
        )
        self._seen.add(signature)
        return DebuggerStep(frame, self._sentence(frame, again=again), again, effects, changes, uneventful)

    def _original(self, message: TracedMessage) -> str:
        """Return the id of the message of which this one is a copy, or its own."""
        while (related := self.messages.get(message.related)) and related.kind == message.kind:
            message = related
        return message.id

    def _update(self, name: str, values: Mapping[str, str] | None) -> dict[str, str] | None:
        if values is None:
            self.down.add(name)
            return None
        self.down.discard(name)
        before = self.variables.get(name, {})
        self.variables[name] = values
        removed = {key: "" for key in before if key not in values}
        return removed | {key: self.plain(text) for key, text in values.items() if before.get(key) != text}

    def _sentence(self, frame: Frame, *, again: bool) -> str:
        message = self.messages.get(frame.message) or TracedMessage(
            "", "?", frame.member, "cast", "a message"
        )
        template = _SENTENCES[frame.kind]
        if frame.kind == "deliver" and frame.message in frame.lost:
            template = "{text} from {source} does not reach {target}."
        return template.format(
            member=frame.member,
            request=self.plain(next((one.text for one in frame.effects if one.kind == "request"), "?")),
            source=message.source,
            target=message.target,
            text=("the reply " if message.kind == "reply" else "") + self.plain(message.text),
            sent=self.sent.get(message.id, "?"),
            again=" again" if again else "",
            jump=f", {frame.clock_jump:.2f} s early" if frame.clock_jump >= 0.005 else "",
            groups=" | ".join(", ".join(group) for group in frame.groups),
        )

    def _effects(self, frame: Frame) -> list[tuple[str, str, str]]:
        """Describe a frame's effects; a message that goes to several members is listed once."""
        targets: dict[tuple[str, str, str], list[str]] = {}
        lines: list[tuple[str, str, str]] = []
        for effect in frame.effects:
            message = self.messages.get(effect.text) if effect.kind == "send" else None
            line = (effect.kind, _verb(effect, frame, message), message.text if message else effect.text)
            if line not in lines or effect.kind not in {"send", "write"}:
                lines.append(line)
            if message:
                targets.setdefault(line, []).append(message.target)
        described = [
            (
                kind,
                verb,
                text if kind == "print" else self.plain(text) + _to(targets.get((kind, verb, text), ())),
            )
            for kind, verb, text in lines
        ]
        lost = [self.messages[id_] for id_ in frame.lost if id_ != frame.message and id_ in self.messages]
        return described + [("lost", "lost:", self.plain(each.text) + _to([each.target])) for each in lost]


def lost_in(frame: Frame) -> list[str]:
    """Return the ids of the messages that a step loses, including one that it drops."""
    return list(dict.fromkeys([*frame.lost, frame.message] if frame.kind == "drop" else frame.lost))


def _verb(effect: Effect, frame: Frame, message: TracedMessage | None) -> str:
    verb = {"call": "calls", "reply": "replies"}.get(message.kind if message else "", _VERBS[effect.kind])
    return verb if effect.member == frame.member else f"{effect.member} {verb}"


def _to(targets: Iterable[str]) -> str:
    return f" → {', '.join(targets)}" if targets else ""
