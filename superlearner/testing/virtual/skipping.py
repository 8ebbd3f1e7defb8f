"""Lets days pass quickly: moves the date to each ``call_later`` timer, and simulates only the work that follows.

Those timers follow the date. Leases, timeouts and heartbeats follow the monotonic clock, so they do not notice. So does
a method or a task that sleeps: the date must not jump over its end, since it may then set a timer.
"""

import asyncio
import math
from collections.abc import Iterator

from superlearner.otp import lowlevel
from superlearner.sandbox.actors.background_work import module_of
from superlearner.sandbox.actors.cluster_gateway import running_callbacks
from superlearner.sandbox.actors.server import ActorServer
from superlearner.sandbox.actors.state_losses import actor_of
from superlearner.testing.virtual.host_loop import HostLoop
from superlearner.testing.virtual.plane import VirtualPlane
from superlearner.testing.virtual.world import World

#: Seconds between two looks at whether the cluster is quiet; a call and its checkpoint take much less.
_STEP = 0.1
#: Maximum seconds to wait for that while no work is asleep. A sandbox may stay down, and a method may wait forever.
_PATIENCE = 60.0
#: Maximum seconds to simulate between two jumps of the date.
_MAX_WAIT = 3600.0


async def skip(world: World, plane: VirtualPlane, seconds: float) -> None:
    """Advance the date by at least `seconds`."""
    end = world.unix_time() + seconds
    await _until_quiet(world, plane, end)
    while (now := world.unix_time()) < end:
        actors = _actors(world)
        due = (actor.timers.next_due for actor in actors.values())
        world.advance_date(min([end, *(when for when in due if when > now)]) - now)
        for host, actor in actors.items():
            host.call_soon(actor.timers.set_alarm)
        await _until_quiet(world, plane, end)


async def _until_quiet(world: World, plane: VirtualPlane, end: float) -> None:
    """Simulate the work in progress, as it may set timers, unless it sleeps beyond the date `end`."""
    limit = world.time.now + _MAX_WAIT
    while not await _becomes_quiet(world, plane):
        wakes, sleeper = min(_sleepers(world), default=(math.inf, ""))
        if world.began + wakes > end:
            return
        if wakes > limit:
            raise world.refuse(
                f"skip() cannot jump over {sleeper}, which keeps waiting for over an hour, and may then set a timer. "
                f"It has stopped {end - world.unix_time():,.0f} s early. Use call_later() for long waits, or "
                "cluster.sleep(), which simulates every second."
            )
        await asyncio.sleep(wakes - world.time.now)


async def _becomes_quiet(world: World, plane: VirtualPlane) -> bool:
    """Wait for that within `_PATIENCE`. A sandbox that is failing over has yet to load its timers."""
    deadline = world.time.now + _PATIENCE
    while world.time.now < deadline:
        await asyncio.sleep(_STEP)
        if _is_quiet(world, plane):
            return True
    return False


def _is_quiet(world: World, plane: VirtualPlane) -> bool:
    actors = _actors(world)
    serving = {
        host.pid
        for host in world.hosts
        if not host.process.frozen and plane.launcher.agents[host.node].can_renew_lease
        if host not in actors or _is_idle(host, actors[host], world.unix_time())
    }
    return all(
        record.status in ("stopped", "failed") or (record.status == "running" and record.pid in serving)
        for record in plane.state.sandboxes.values()
    )


def _is_idle(host: HostLoop, actor: ActorServer, now: float) -> bool:
    has_pending = actor.outbox.has_pending or actor.outbox.steps.has_pending
    return not (
        _is_in_call(host, actor) or has_pending or actor.timers.is_paused or actor.timers.next_due <= now
    )


def _is_in_call(host: HostLoop, actor: ActorServer) -> bool:
    assert host.kernel is not None
    return bool(host.kernel.in_place or actor.concurrent_calls() or host.actor_calls)


def _sleepers(world: World) -> Iterator[tuple[float, str]]:
    """Yield the virtual time at which each wait of the work in progress ends, and a description of that work."""
    for worker, sandbox in world.workers.items():
        yield from ((when, f"a step of {sandbox}") for when in _wake_times(worker, world))

    actors = _actors(world)
    for host in world.hosts:
        if host.kernel is None or host.process.frozen:
            continue
        # An actor may be waiting for the reply of a server.
        if (
            _is_in_call(host, actors[host])
            if host in actors
            else running_callbacks(host.kernel.processes.values())
        ):
            yield from ((when, f"a call in {host.kernel.sandbox}") for when in _wake_times(host, world))


def _wake_times(host: HostLoop, world: World) -> Iterator[float]:
    """Yield when the application's code in a process stops blocking, and when its timers on the event loop fire."""
    if host.time() > world.time.now:
        yield host.time()
    for timer in host.timers():
        if timer.cancelled() or module_of(timer).startswith("superlearner."):
            continue
        if host.kernel is None or lowlevel.current in timer.get_context():
            yield timer.when()


def _actors(world: World) -> dict[HostLoop, ActorServer]:
    servers = {host: actor_of(host.kernel) for host in world.hosts if host.kernel is not None}
    return {host: server for host, server in servers.items() if isinstance(server, ActorServer)}
