"""Writes a run as the calls of `NetworkRun` that reproduce it.

A search takes steps that the ordinary actions cannot, such as a delivery at a certain time. Whether that matters
depends on the members' code. So the styles of script are played, most readable first, until one gives the same run.
"""

from __future__ import annotations

from collections import Counter
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Literal, get_args

from superlearner.core.checking.network_steps import MessageId, NetworkStep
from superlearner.core.checking.step_kinds import STEP_KINDS
from superlearner.errors import InvalidSpec
from superlearner.testing.network.python_text import comment, expression
from superlearner.testing.network.simulation.contents import content_of
from superlearner.testing.network.simulation.message import Message
from superlearner.testing.network.simulation.recorder import message_key
from superlearner.testing.network.simulation.variables import text_of, variable_contents
from superlearner.testing.network.simulation.world import World

if TYPE_CHECKING:
    from superlearner.testing.network.run import NetworkRun

#: ``plain`` ignores when steps were taken; ``timed`` uses `NetworkRun.take` for those that no ordinary action takes at
#: the same time; ``exact`` uses it for all.
Style = Literal["plain", "timed", "exact"]
#: The most decimal places that a duration is rounded to.
_MAX_DIGITS = 17
#: The effects that hold the id of a message, or depend on how many timers a step fires.
_NOT_COMPARED = ("send", "timer", "timeout", "queue", "dequeue")


def python_script(run: NetworkRun) -> str:
    """See `NetworkRun.as_python`."""
    for step in run.steps:
        if step.kind == "request":
            expression(step.detail)  # its error is for the caller, unlike that of a style

    outcome = _outcome(run)
    for style in get_args(Style):
        with suppress(InvalidSpec):
            writer = _Writer(run, style)
            writer.write()
            is_precise = style == "exact" or _contents(writer.copy) == _contents(run)
            if is_precise and _outcome(writer.copy) == outcome:
                return _function(run, writer.lines)
    raise InvalidSpec(
        "The same steps gave a different run, so nothing was copied. Does the code use something that is not "
        "simulated, such as datetime.now() or a file?"
    )


def _function(run: NetworkRun, calls: list[str]) -> str:
    members = ", ".join(run.network.classes)
    lines = [comment(f"For a fresh network.run(seed={run.seed}), with the members {members}.")]
    lines += calls or ["pass"]
    if run.violation is not None:
        lines.append(comment(f"Violates {run.violation.property}: {run.violation.message}"))
    return "def play(run):\n" + "".join(f"    {line}\n" for line in lines)


def _world(run: NetworkRun) -> World:
    return run._world  # noqa: SLF001


def _contents(run: NetworkRun) -> object:
    """Return the last states and all messages in full. The debugger's text rounds and shortens them."""
    world = _world(run)
    states = [one.instance and variable_contents(one.instance.server) for one in world.members.values()]
    return states, [content_of(message.value) for message in world.messages.values()]


def _outcome(run: NetworkRun) -> object:
    """Return what the debugger shows of a run, apart from times and ids."""
    steps = [
        (
            frame.kind,
            frame.member,
            frame.variables,
            [(message.source, message.target, message.text) for message in frame.sent],
            [effect for effect in frame.effects if effect.kind not in _NOT_COMPARED],
        )
        for frame in run._recording().frames  # noqa: SLF001
    ]
    world = _world(run)
    fates = [(message.deliveries, id in world.flying) for id, message in world.messages.items()]
    return steps, fates, run.violation and (run.violation.property, run.violation.message)


class _Writer:
    """Plays a copy of a run, and writes down each call. It raises `InvalidSpec` if the copy goes another way."""

    def __init__(self, run: NetworkRun, style: Style) -> None:
        self.copy = type(run)(run.network, run.seed)
        self.lines: list[str] = []
        self._style = style
        self._steps = run.steps
        #: The copy's messages have other ids, but are sent in the same order.
        self._order = {id: number for number, id in enumerate(_world(run).messages)}
        self._uses = Counter(one.detail for one in run.steps if STEP_KINDS[one.kind].subject == "message")
        #: The variable of each message that several steps act on.
        self._variables: dict[MessageId, str] = {}

    def write(self) -> None:
        """Write all steps. One call may take several."""
        while (done := len(_world(self.copy).steps)) < len(self._steps):
            step = self._steps[done]
            chosen = next((one for one in self._steps[done:] if not one.automatic), None)
            sleeps = chosen is None or (chosen.kind == "wait" and chosen.detail is None)
            if sleeps and self._style != "exact":
                start = self._steps[done - 1].at if done else 0.0
                self._call("sleep", _duration(start, (chosen or self._steps[-1]).at))
            elif self._has_action(step):
                self._act(step)
            else:
                self._take(step)
            if len(_world(self.copy).steps) == done:
                raise InvalidSpec(f"The step {step} does not apply to the copy.")

    def _has_action(self, step: NetworkStep) -> bool:
        """Return whether this style writes a step as an ordinary action."""
        if self._style == "exact" or step.automatic or (self._style == "timed" and step.at > self.copy.time):
            return False
        match step.kind:
            case "wait":
                return False
            case "timer":
                can_jump = "clock_jump" in self.copy.network.allowed
                return can_jump and (self._style == "plain" or step.detail == "effect")
            case "deliver":
                return self._message(step).id in _world(self.copy).flying
            case "request":
                return isinstance(self._request(step), tuple)
        return True

    def _act(self, step: NetworkStep) -> None:
        arguments = self._subject(step)
        if step.kind == "request":
            arguments += self._request(step)
        self._call(STEP_KINDS[step.kind].action, *arguments)
        if step.failing_write:
            self._call("lose_power", write=step.failing_write)

    def _take(self, step: NetworkStep) -> None:
        arguments = self._subject(step)
        if step.kind == "request":
            arguments.append(self._request(step))
        elif step.kind == "timer":
            arguments.append(step.detail)

        options: dict[str, Any] = {}
        if step.at > self.copy.time and (self._style != "plain" or step.kind in ("timer", "wait")):
            options["at"] = step.at
        if step.failing_write:
            options["failing_write"] = step.failing_write
        if self._style == "exact" and self.copy.network.link is not None:
            options["id"] = step.id
        self._call("take", step.kind, *arguments, **options)

    def _subject(self, step: NetworkStep) -> list[Any]:
        """Return what a step acts on, as a list of at most one argument."""
        if step.kind == "partition":
            return [[list(group) for group in step.detail]]
        if STEP_KINDS[step.kind].subject != "message":
            return [step.member] if step.member else []
        message = self._message(step)
        if self._uses[step.detail] > 1 and message.id not in self._variables:
            variable = f"message_{len(self._variables) + 1}"
            self.lines.append(f"{variable} = {self._expression(message)}")
            self._variables[message.id] = variable
        return [message]

    def _message(self, step: NetworkStep) -> Message:
        sent = list(_world(self.copy).messages.values())
        if self._order[step.detail] >= len(sent):
            raise InvalidSpec(f"The copy has no message for the step {step}.")
        return sent[self._order[step.detail]]

    def _request(self, step: NetworkStep) -> Any:
        """Return a step's request; its number in the workload if it cannot be written out."""
        if isinstance(step.detail, int):
            with suppress(InvalidSpec):
                request = _world(self.copy).drawn(step.detail)
                expression(request)
                return request
        return step.detail

    def _call(self, action: str, *arguments: Any, **options: Any) -> None:
        written = [self._expression(argument) for argument in arguments]
        written += [f"{name}={expression(value)}" for name, value in options.items()]
        values = [argument.value for argument in arguments if isinstance(argument, Message)]
        remarks = [comment(text_of(value)) for value in values]
        self.lines.append("  ".join([f"run.{action}({', '.join(written)})", *remarks]))
        getattr(self.copy, action)(*arguments, **options)

    def _expression(self, argument: Any) -> str:
        if not isinstance(argument, Message):
            return expression(argument)
        if argument.id in self._variables:
            return self._variables[argument.id]
        criteria = (argument.source, argument.target, _kind_of(argument))
        matching = self.copy.select(*criteria)
        if argument not in matching:
            return expression(message_key(argument.id))
        written = ", ".join(map(expression, criteria))
        if argument is matching[0]:
            return f"run.oldest({written})"
        if argument is matching[-1]:
            return f"run.newest({written})"
        return f"run.select({written})[{matching.index(argument)}]"


def _kind_of(message: Message) -> str:
    """Return the most telling ``kind`` by which `NetworkRun.select` finds a message."""
    value = message.value
    if type(value).__module__ != "builtins":
        return type(value).__name__
    tag = value[0] if isinstance(value, tuple | list) and value else value
    return tag if type(tag) is str else message.kind


def _duration(start: float, end: float) -> float:
    """Return the roundest number of seconds that leads from one time to another.

    >>> _duration(0.1, 0.1 + 0.2)
    0.2
    """
    rounded = (round(end - start, digits) for digits in range(_MAX_DIGITS))
    return next((seconds for seconds in rounded if start + seconds == end), end - start)
