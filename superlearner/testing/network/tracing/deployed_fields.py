"""Names the fields of a deployment's messages, as a simulated run names its own.

A deployed member has no source code to follow, so it logs a tuple's fields by position. Here some of these messages
are delivered again, to a simulated member, and `FieldNames` sees which variables receive the fields.
"""

import ast
import re
from collections import Counter
from collections.abc import Iterable
from contextlib import closing
from dataclasses import replace
from typing import Any

from superlearner.core.checking.network_steps import NetworkStep
from superlearner.core.checking.protocol_trace import ProtocolTrace, TracedMessage
from superlearner.otp.lowlevel import Sender
from superlearner.testing.network.simulation.isolation import Frozen
from superlearner.testing.network.simulation.message import Message
from superlearner.testing.network.simulation.spec import Network
from superlearner.testing.network.tracing.annotations import TracedWorld, unchecked
from superlearner.testing.network.tracing.field_names import Names

#: The most messages of one shape that are delivered, and of all shapes. A member may ignore some in its initial state.
_MAX_REPEATS = 5
_MAX_TRIALS = 60
_TAG = re.compile(r"[(\[]'([^'\\]*)', ")
#: What messages that the same code receives have in common: the receiver's class, their kind, tag and length.
_Shape = tuple[type, str, str, int]


def name_fields(trace: ProtocolTrace, network: Network) -> None:
    """Replace the positions of the fields in a trace by the names that their receivers give them."""
    shapes = {
        message: shape
        for frame in trace.frames
        for message in frame.sent
        if (shape := _shape(message, network)) is not None
    }
    names = _learn(shapes, network)

    def named(message: TracedMessage) -> TracedMessage:
        found = names.get(shapes[message], {}) if message in shapes else {}
        if len(set(found.values())) < len(found):  # one variable has held several fields
            return message
        fields = enumerate(message.fields, 1)
        return replace(message, fields=tuple((found.get(at, old), text) for at, (old, text) in fields))

    trace.frames = [replace(frame, sent=list(map(named, frame.sent))) for frame in trace.frames]


def _shape(message: TracedMessage, network: Network) -> _Shape | None:
    """Return None unless the message is a tuple with a tag, for a member."""
    tag = _TAG.match(message.text)
    if tag is None or not message.fields or message.target not in network.classes:
        return None
    return network.classes[message.target], message.kind, tag[1], len(message.fields)


def _learn(shapes: dict[TracedMessage, _Shape], network: Network) -> dict[_Shape, Names]:
    """Deliver the first messages of each shape in order, since one may prepare its receiver for the next."""
    names: dict[_Shape, Names] = {}
    trials = _first_of_each(shapes)[:_MAX_TRIALS]
    while trials:
        world = TracedWorld(unchecked(network), seed=0)
        with world.active(), closing(world):
            world.begin()
            while trials and world.violation is None:
                message = trials.pop(0)
                shape = shapes[message]
                names[shape] = {**_deliver(world, message), **names.get(shape, {})}
        # A member may crash on a message for which it is not prepared. Any other failure would only repeat itself.
        if world.violation is not None and (world.violation.property != "crash" or not world.steps):
            break
    return names


def _first_of_each(shapes: dict[TracedMessage, _Shape]) -> list[TracedMessage]:
    counts: Counter[_Shape] = Counter()
    chosen = []
    for message, shape in shapes.items():
        counts[shape] += 1
        if counts[shape] <= _MAX_REPEATS:
            chosen.append(message)
    return chosen


def _deliver(world: TracedWorld, traced: TracedMessage) -> Names:
    instance = world.instance_of(traced.target)
    tag = _TAG.match(traced.text)
    if instance is None or tag is None:
        return {}
    step = world.next_chosen_id()
    message = Message(
        id=(step, traced.target, -1),
        source=traced.source,
        target=traced.target,
        kind=traced.kind,
        payload=Frozen((tag[1], *_values(text for _, text in traced.fields))),
        due=world.time,
        process=traced.target,
        caller=Sender(instance.kernel.outside) if traced.kind == "call" else None,
    )
    world.flying = {}  # on an ordered link, nothing may be ahead of it
    world.launch(message)
    is_delivered = world.execute(NetworkStep(step, world.time, "deliver", message.target, message.id))
    return world.names if is_delivered else {}


def _values(texts: Iterable[str]) -> Iterable[Any]:
    """Yield the value of each text. One that is shortened, or is no literal, stands for itself."""
    for text in texts:
        try:
            match ast.parse(text).body:
                case [ast.Expr(literal)]:
                    yield ast.literal_eval(literal)
                case _:
                    yield text
        except SyntaxError, ValueError, TypeError:
            yield text
