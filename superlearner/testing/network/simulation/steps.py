"""What each kind of step does to a run, and when it applies."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Any

from superlearner.core.checking.network_steps import NetworkStep
from superlearner.core.checking.step_kinds import StepKind
from superlearner.otp.messages import one_line
from superlearner.testing.network.simulation.awaits import AwaitObserver
from superlearner.testing.network.simulation.clients import operation, result_text
from superlearner.testing.network.simulation.contents import content_of
from superlearner.testing.network.simulation.isolation import Frozen
from superlearner.testing.network.simulation.member import Instance, Member
from superlearner.testing.network.simulation.member_kernel import exit_error
from superlearner.testing.network.simulation.variables import text_of, variables_of

if TYPE_CHECKING:
    from superlearner.testing.network.simulation.message import Message
    from superlearner.testing.network.simulation.world import World

#: One step fires at most this many timers in search of one that has an effect.
_MAX_SKIPPED = 60
#: Seconds that each step adds to the times in the history, so that no two steps are simultaneous.
_STEP_DURATION = 1e-9


def applies(world: World, step: NetworkStep) -> bool:
    """Return whether a step can be taken now."""
    match step.kind:
        case "deliver" if step.detail not in world.flying:
            message = world.messages.get(step.detail)  # one that has arrived before may arrive again
            return bool(message and message.deliveries and "duplicate_message" in world.network.allowed)
        case "deliver":
            return not (world.network.ordered and world.ahead_of(world.flying[step.detail]))
        case "drop":
            return step.detail in world.flying
        case "duplicate":
            return step.detail in world.messages and not world.network.ordered
        case "timer":
            return world.next_timer_of(step.member) < inf
        case "request":
            needs_workload = isinstance(step.detail, int)
            if needs_workload and not world.network.workload:
                return False
            return world.is_idle(step.member)
        case "kill":
            return world.instance_of(step.member) is not None
        case "restart":
            return step.member in world.members
    return True


# -- Members


def _start(world: World, _step: NetworkStep) -> None:
    for member in world.members.values():
        if world.violation is None:
            _boot(world, member)


def _kill(world: World, step: NetworkStep) -> None:
    if (instance := world.instance_of(step.member)) is not None:
        _stop(world, instance)
    if world.recorder is not None:
        world.recorder.touched.add(step.member)


def _restart(world: World, step: NetworkStep) -> None:
    _kill(world, step)
    _boot(world, world.members[step.member])


def _state_content(process: Any) -> object:
    return content_of((process.state, getattr(process.server, "__dict__", None)))


#: How a timer step sees that the state has changed. Only released tokens and scripts say ``"change"``: they must skip
#: the same timers as when they were written.
_STATE_READERS: dict[str, Callable[[Any], object]] = {"effect": _state_content, "change": variables_of}


def _timer(world: World, step: NetworkStep) -> None:
    """Fire a member's timers, up to the one that the step's detail describes."""
    instance = world.instance_of(step.member)
    assert instance is not None
    read_state = _STATE_READERS.get(step.detail)
    before = read_state(instance.server) if read_state else None
    most_timers = 1 if step.detail == "next" else _MAX_SKIPPED
    for _ in range(most_timers):
        instance.fire()
        if world.had_effect or instance.server.dead or not instance.process.alive or instance.due() == inf:
            break
        if read_state and (world.printed_in == step.id or before != read_state(instance.server)):
            break
    _after_running(world, instance)


def _boot(world: World, member: Member) -> None:
    if member.starts and world.network.ordered:
        world.disconnect(member.name)
    instance = Instance(member)
    member.instance = instance
    if world.recorder is not None:
        instance.awaits = AwaitObserver(instance.kernel, partial(world.recorder.effect, member.name))
    instance.start()
    _after_running(world, instance)


def _after_running(world: World, instance: Instance) -> None:
    """Stop a member that has lost power or exited; fail the run if it has crashed."""
    if world.recorder is not None:
        world.recorder.touched.add(instance.member.name)
    if not instance.process.alive:
        if world.violation is None:
            _stop(world, instance)
    elif instance.server.dead:
        error = exit_error(instance.server.reason)
        if error is None:
            instance.member.finished = True
            _stop(world, instance)
        else:
            world.crashed(instance.member.name, error)


def _stop(world: World, instance: Instance) -> None:
    world.pending.pop(instance.member.name, None)
    instance.stop()


# -- Requests


def _request(world: World, step: NetworkStep) -> None:
    instance = world.instance_of(step.member)
    assert instance is not None
    request = world.drawn(step.detail) if isinstance(step.detail, int) else step.detail
    request = _copy(request, "the request")
    if step.member in world.network.clients:
        instance.run(_begin_operation, world, instance, request)
    else:
        world.note(step.member, "request", text_of(request[0]))
        listed = (world.network.requests or {}).get(step.member, ())
        if isinstance(request[0], str) and request[0] in listed:
            world.requested.add((step.member, request[0]))
        instance.run(instance.kernel.cast, step.member, request[0])
    _after_running(world, instance)


def _begin_operation(world: World, instance: Instance, request: tuple[Any, ...]) -> None:
    client = instance.member.name
    index = len(world.history)
    world.pending[client] = index
    begun = operation(client, *_copy(request, "the request"), invoked=_instant(world), number=index)
    world.history.append(begun)
    world.note(client, "request", begun.call)

    reply = instance.kernel.post_call(client, request, instance.kernel.outside)
    reply.add_done_callback(partial(_end_operation, world, client))


def _end_operation(world: World, client: str, reply: asyncio.Future[Any]) -> None:
    if reply.exception() is not None:  # the client has crashed
        return
    value, error = reply.result()
    index = world.pending.pop(client)
    value = _copy(value, "the result")

    begun = world.history[index]
    if error:
        world.returned = replace(begun, reason=one_line(error))
    else:
        world.returned = replace(begun, completed=_instant(world), outcome="ok", value=value)
    world.history[index] = world.returned
    world.note(client, "return", result_text(value, error))


def _copy(value: Any, what: str) -> Any:
    return Frozen(value, what).thaw()


def _instant(world: World) -> float:
    """Return the time for the history."""
    return world.time + _STEP_DURATION * len(world.steps)


# -- The network


def _deliver(world: World, step: NetworkStep) -> None:
    message = world.messages[step.detail]
    instance = world.instance_of(message.target)
    if instance is None or not world.connected(message.source, message.target):
        world.lose(message)
        return
    world.flying.pop(message.id, None)
    message.deliveries += 1
    world.received = message
    if world.recorder is not None and message.kind == "reply" and not _is_awaited(message, instance):
        world.note(message.target, "late_reply", "")
    instance.run(instance.receive, message)
    _after_running(world, instance)


def _is_awaited(reply: Message, instance: Instance) -> bool:
    future = reply.caller.future if reply.caller else None
    return future is not None and not future.done() and future.get_loop() is instance


def _duplicate(world: World, step: NetworkStep) -> None:
    original = world.messages[step.detail]
    due = world.time + world.network.latency
    world.launch(replace(original, id=(step.id, original.target, 0), due=due, related=original, deliveries=0))


def _partition(world: World, step: NetworkStep) -> None:
    world.groups = step.detail if step.kind == "partition" else ()
    for message in world.in_flight:
        if not world.connected(message.source, message.target):
            world.lose(message)


def _stabilize(world: World, _step: NetworkStep) -> None:
    """End all faults: lose what is overdue if that is allowed, and restart all members that may not stay down."""
    network = world.network
    world.groups = ()
    if "lose_message" in network.allowed:
        for message in world.in_flight:
            if message.due < world.time:
                world.lose(message)

    members = (world.members[name] for name in network.classes)
    down = [member for member in members if member.instance is None and not member.finished]
    minority = (len(network.classes) - 1) // 2
    may_stay_down = minority if "kill" in network.allowed else 0
    for member in down[may_stay_down:]:
        _boot(world, member)

    world.stable_since = world.time
    world.live = False


ACTIONS: dict[StepKind, Callable[[World, NetworkStep], None]] = {
    "start": _start,
    "kill": _kill,
    "restart": _restart,
    "timer": _timer,
    "request": _request,
    "deliver": _deliver,
    "drop": lambda world, step: world.lose(world.flying[step.detail]),
    "duplicate": _duplicate,
    "partition": _partition,
    "heal": _partition,
    "stabilize": _stabilize,
    "wait": lambda _world, _step: None,  # the time has passed already
}
