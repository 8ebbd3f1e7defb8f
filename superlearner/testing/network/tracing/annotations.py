"""Adds the user's code, the names of message fields and the picture to a trace.

All this comes from executing the run again, in worlds of their own. So neither tracing nor a picture can change the
run, and a run that nobody looks at does not pay for them.
"""

from collections.abc import Hashable, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from time import monotonic as wall_clock
from typing import Any

from superlearner._util.forwarding_stream import ForwardingStream
from superlearner.core.checking.network_steps import MessageId, NetworkStep
from superlearner.core.checking.pictures import Row, plain_rows
from superlearner.core.checking.protocol_trace import (
    Frame,
    ProtocolTrace,
    TracedMessage,
    TracedSource,
    TracedViolation,
)
from superlearner.core.checking.stalls import (
    NO_HELP,
    STILL_CHANGING,
    Part,
    changes_after,
    last_progress,
    stall_sentence,
)
from superlearner.errors import NoProcess
from superlearner.otp.messages import one_line
from superlearner.testing.network.simulation.member import Halt, Member
from superlearner.testing.network.simulation.message import Message
from superlearner.testing.network.simulation.recorder import message_id
from superlearner.testing.network.simulation.spec import Network
from superlearner.testing.network.simulation.variables import variable_contents
from superlearner.testing.network.simulation.world import World
from superlearner.testing.network.tracing.code_tracer import StepTracer, add_methods
from superlearner.testing.network.tracing.field_names import (
    FieldNames,
    Names,
    field_texts,
    fields_of_message,
    is_positional,
    shape_of,
)
from superlearner.testing.virtual.environment import SimulatedEnvironment, current, entered
from superlearner.testing.virtual.runaway_handlers import NeverEnds, handlers

#: The most messages that are delivered on trial, to learn the names of their fields.
_MAX_TRIALS = 12
#: The most characters of the reason why a picture has failed.
_MAX_REASON = 200


@dataclass(frozen=True)
class StepMessage:
    """A message that a step has received or sent.

    A dataclass, named tuple or dict has its own field names. The parts of a tuple or list are named after the
    variables that the receiver binds them to: ``kind, term = message``, ``case ("vote", term)``, or the parameters in
    ``self.on_vote(*message[1:])``. A leading string is the message's tag, not a field. A message that has not arrived
    yet takes the names of others with the same tag and length.
    """

    source: str
    target: str
    #: A copy of what was sent.
    value: Any
    #: The parts of the value, by the names that its receiver gives them, or else by position.
    fields: dict[Any, Any]


class TracedWorld(World):
    """Traces the members' code in each step. What properties ask is traced only in the step that fails."""

    def __init__(self, network: Network, seed: int) -> None:
        super().__init__(network, seed)
        self.sources: dict[str, TracedSource] = {}
        #: Whether steps are traced, and the tracer of the last one.
        self.is_tracing = True
        self.tracer: StepTracer | None = None
        #: The names that the last step gave to the fields of its message.
        self.names: Names = {}
        #: The number of the step that never ends, if there is one.
        self.endless_step: int | None = None
        #: The number of the step that fails, and the tracer of the last `ask` of each member in it.
        self.failing_step: int | None = None
        self.asked: dict[str, StepTracer] = {}

    def perform(self, step: NetworkStep) -> None:
        """See `World.perform`."""
        if not self.is_tracing:
            super().perform(step)
            return
        is_endless = len(self.steps) == self.endless_step
        tracer = StepTracer(self.sources, self._running, self.states.values(), is_endless=is_endless)
        self.tracer = tracer
        tracer.run(super().perform, step)
        self.names = tracer.names.names if tracer.names else {}

    def ask(self, member: str, request: Any = "status") -> Any:
        """See `World.ask`."""
        if len(self.steps) != self.failing_step or self.endless_step is not None:
            return super().ask(member, request)
        tracer = StepTracer(self.sources, lambda: member, self.states.values())
        self.asked[member] = tracer
        return tracer.run(super().ask, member, request)

    def unpack(self, message: Message) -> Any:
        """See `World.unpack`."""
        value = super().unpack(message)
        if self.is_tracing and self.tracer is not None and is_positional(value):
            self.tracer.names = FieldNames(value)
        return value

    def _running(self) -> str | None:
        instance = self.running_instance()
        return None if instance is None else instance.member.name


class _PicturedRun:
    """The run that a picture function gets: what a property sees, and the messages of the last step."""

    def __init__(self, world: World, messages: list[StepMessage]) -> None:
        self._world = world
        self.messages = messages

    def __getattr__(self, name: str) -> Any:
        return getattr(self._world, name)

    def ask(self, member: str, request: Any = "status") -> Any:
        """See `World.ask`. An exception does not fail the run."""
        instance = self._world.instance_of(member)
        if instance is None or instance.server.status != "running":
            raise NoProcess(member)
        environment = current.environment
        try:
            return instance.ask(request)
        finally:
            current.environment = environment


class Annotator:
    """Follows one run as it grows."""

    def __init__(self, network: Network, seed: int) -> None:
        self._network = network
        self._seed = seed
        self._traced = TracedWorld(network, seed)
        self._pictured = World(network, seed)
        #: The tracer of each frame so far; None if its step could not be repeated.
        self._tracers: list[StepTracer | None] = []
        #: How many frames are complete.
        self._annotated = 0
        #: The names of the fields of each delivered message, and the first that each shape of message got.
        self._names: dict[MessageId, Names] = {}
        self._shapes: dict[Hashable, Names] = {}
        self._trials = 0
        #: The names that each message in the trace has been given.
        self._named: dict[str, Names] = {}
        #: Why the picture is no longer drawn.
        self._picture_stopped = ""
        #: One copy of each row: most steps change few of them.
        self._rows: dict[str, Row] = {}

    @property
    def worlds(self) -> list[World]:
        """The worlds to close."""
        return [self._traced, self._pictured]

    def annotate(self, trace: ProtocolTrace, steps: Sequence[NetworkStep]) -> None:
        """Complete the new frames of a trace. They are replaced, since a branch may share them."""
        violation = trace.violation
        if violation is not None:
            self._traced.failing_step = len(steps)
            if violation.property == "endless_loop":
                self._traced.endless_step = len(steps)
        self._trace_code(steps)
        trace.sources = self._traced.sources
        with self._pictured.active():
            for index in range(self._annotated, len(trace.frames)):
                frame = replace(trace.frames[index])
                if (tracer := self._tracers[index]) is not None:
                    frame.calls = tracer.calls
                    frame.omitted_calls = tracer.omitted
                if self._network.picture is not None:
                    self._draw(frame, steps, index)
                trace.frames[index] = frame
                self._annotated = index + 1
        self._name_fields(trace)

        if violation is not None:
            self._explain(trace, violation)
        if violation is not None and violation.stalled is not None and not violation.stall:
            step = self._last_progress(trace, steps)
            stall = STILL_CHANGING if changes_after(trace, step) else stall_sentence(step, idle=False)
            if violation.earlier is not None and violation.earlier > step:  # it went on, as in a livelock
                step, stall = violation.earlier, NO_HELP
            trace.violation = replace(violation, stalled=step, stall=stall)

    def messages(self, world: World) -> list[StepMessage]:
        """Return the messages of a world's last step."""
        self._trace_code(world.steps)
        return self._messages(world)

    def _messages(self, world: World) -> list[StepMessage]:
        messages = world.sent if world.received is None else [world.received, *world.sent]
        return [StepMessage(one.source, one.target, one.value, self._fields(one)) for one in messages]

    def _last_progress(self, trace: ProtocolTrace, steps: Sequence[NetworkStep]) -> int:
        """Find where a run has stalled. It is repeated only as far as its picture lacks the members."""
        world = World(self._network, self._seed)
        repeated = (index for index in range(len(trace.frames)) if _take(world, steps, index))

        def variables_after(index: int) -> Iterator[Part]:
            if index not in repeated:  # this takes the steps up to it
                return
            for member in trace.frames[index].variables:
                if (instance := world.instance_of(member)) is not None:
                    for name, content in variable_contents(instance.server).items():
                        # Keeping every version of a growing log would take quadratic memory.
                        yield (member, name), hash(content)

        with world.active(), closing(world):
            return last_progress(trace, variables_after)

    # -- Code and names

    def _explain(self, trace: ProtocolTrace, violation: TracedViolation) -> None:
        """Add what a property has asked, preferably of a member that it blames, and the methods that never ran."""
        asked = self._traced.asked
        if asked:
            member = next(name for name in (*violation.members, *reversed(asked)) if name in asked)
            last = trace.frames[-1]
            calls = [replace(call, asked=True) for call in asked[member].calls]
            trace.frames[-1] = replace(last, calls=[*last.calls, *calls])
            asked.clear()
        add_methods(trace.sources, {cls for tracer in self._tracers if tracer for cls in tracer.classes})

    def _trace_code(self, steps: Sequence[NetworkStep]) -> None:
        world = self._traced
        sent: list[tuple[int, Message]] = []
        with world.active():
            for index in range(len(self._tracers), len(steps) + 1):
                is_repeated = _take(world, steps, index)
                self._tracers.append(world.tracer if is_repeated else None)
                if is_repeated:
                    self._learn(world)
                    sent += [(index, message) for message in world.sent]

        if world.endless_step is not None:  # a trial might take as long
            return
        for index, message in sent:
            shape = self._shape(message)
            if shape is not None and shape not in self._shapes and self._trials < _MAX_TRIALS:
                self._deliver_on_trial(steps[:index], message)
                self._shapes.setdefault(shape, {})

    def _learn(self, world: TracedWorld) -> None:
        """Keep the names that the last step gave to the fields of its message."""
        if world.received is None or not world.names:
            return
        self._names[world.received.id] = world.names
        if (shape := self._shape(world.received)) is not None:
            self._shapes[shape] = {**world.names, **self._shapes.get(shape, {})}

    def _deliver_on_trial(self, steps: Sequence[NetworkStep], message: Message) -> None:
        """Learn the names in a kind of message that has not arrived yet, from a run in which it does."""
        self._trials += 1
        world = TracedWorld(unchecked(self._network), self._seed)
        with world.active(), closing(world):
            world.is_tracing = False
            is_repeated = all(_take(world, steps, index) for index in range(len(steps) + 1))
            if is_repeated and message.id in world.messages:
                world.groups = ()
                # A partition may have lost it, and on an ordered link others may be ahead of it.
                world.flying = {message.id: world.messages[message.id]}
                world.is_tracing = True
                world.execute(
                    NetworkStep(world.next_chosen_id(), world.time, "deliver", message.target, message.id)
                )
                self._learn(world)

    def _shape(self, message: Message) -> Hashable | None:
        """Return what messages that the same code receives have in common. A reply goes to whatever has called."""
        shape = shape_of(message.value)
        if shape is None or message.kind == "reply":
            return None
        receiver = self._network.classes.get(message.target) or self._network.clients[message.target]
        return receiver, message.kind, shape

    def _names_in(self, message: Message) -> Names:
        return {**self._shapes.get(self._shape(message), {}), **self._names.get(message.id, {})}

    def _fields(self, message: Message) -> dict[Any, Any]:
        return fields_of_message(message.value, self._names_in(message))

    def _name_fields(self, trace: ProtocolTrace) -> None:
        """Give each message its fields; also in earlier frames, since its delivery may be the first to name them."""
        for index, frame in enumerate(trace.frames):
            sent = [self._with_fields(message) for message in frame.sent]
            if sent != frame.sent:
                trace.frames[index] = replace(frame, sent=sent)

    def _with_fields(self, traced: TracedMessage) -> TracedMessage:
        message = self._traced.messages.get(message_id(traced.id))
        if message is None:
            return traced
        names = self._names_in(message)
        if self._named.get(traced.id) == names:
            return traced

        self._named[traced.id] = names
        return replace(traced, fields=field_texts(message.value, names))

    # -- Pictures

    def _draw(self, frame: Frame, steps: Sequence[NetworkStep], index: int) -> None:
        frame.picture = None
        if index == self._traced.endless_step:
            self._picture_stopped = "There is no picture after a step that never ends."
        if not self._picture_stopped and not _take(self._pictured, steps, index):
            self._picture_stopped = (
                "The run could not be repeated for its picture. Does the picture change a state?"
            )
        frame.picture_error = self._picture_stopped
        if self._picture_stopped:
            return

        frame.transaction_step = self._network._transaction_step(self._pictured)  # noqa: SLF001
        try:
            rows = self._call_picture()
        except NeverEnds:
            handlers.stopped.clear()
            frame.picture_error = self._picture_stopped = "The picture was stopped: it never returns."
        except (Exception, SystemExit, Halt) as error:
            frame.picture_error = f"The picture raised {one_line(error)}"[:_MAX_REASON]
        else:
            frame.picture = tuple(self._rows.setdefault(repr(row), row) for row in rows)

    def _call_picture(self) -> tuple[Row, ...]:
        """Call the picture with a time limit, a random stream of its own, and no output."""
        world = self._pictured
        assert self._network.picture is not None
        run = _PicturedRun(world, self._messages(world))
        output: Any = ForwardingStream(len)  # discards the text
        clock = Member(world, "picture", 0.0)
        handlers.began.append(wall_clock())
        try:
            with entered(SimulatedEnvironment(output, clock, 0.0, "picture")):
                return plain_rows(self._network.picture(run))
        finally:
            handlers.began.pop()


def unchecked(network: Network) -> Network:
    """Return a network without its properties, for a run that only serves to learn names."""
    return replace(network, always=(), eventually=(), sometimes=(), model=None)


def _take(world: World, steps: Sequence[NetworkStep], index: int) -> bool:
    """Take the step of a frame; return whether it still applies."""
    if index == 0:
        world.begin()
        return True
    return len(world.steps) == index - 1 and world.execute(steps[index - 1])
