"""Lets days pass quickly: moves the date to each ``call_later`` timer, and simulates only the work that follows.

Those timers follow the date. Leases, timeouts and heartbeats follow the monotonic clock, so they do not notice.
"""

import asyncio

from superlearner.sandbox.actors.server import ActorServer
from superlearner.sandbox.actors.state_losses import actor_of
from superlearner.testing.virtual.host_loop import HostLoop
from superlearner.testing.virtual.plane import VirtualPlane
from superlearner.testing.virtual.world import World

#: Seconds between two looks at whether the cluster is quiet; a call and its checkpoint take much less.
_STEP = 0.1
#: Maximum seconds to wait for that. A sandbox may stay down, and a method may never return.
_PATIENCE = 60.0


async def skip(world: World, plane: VirtualPlane, seconds: float) -> None:
    """Advance the date by at least `seconds`."""
    end = world.unix_time() + seconds
    await _until_quiet(world, plane)
    while (now := world.unix_time()) < end:
        actors = _actors(world)
        due = (actor.timers.next_due for actor in actors.values())
        world.advance_date(min([end, *(when for when in due if when > now)]) - now)
        for host, actor in actors.items():
            host.call_soon(actor.timers.set_alarm)
        await _until_quiet(world, plane)


async def _until_quiet(world: World, plane: VirtualPlane) -> None:
    """Simulate the work in progress, as it may set timers. A sandbox that is failing over has yet to load its own."""
    deadline = world.time.now + _PATIENCE
    await asyncio.sleep(_STEP)
    while world.time.now < deadline and not _is_quiet(world, plane):  # noqa: ASYNC110 - it looks into other processes
        await asyncio.sleep(_STEP)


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
    assert host.kernel is not None
    is_in_call = host.kernel.in_place or actor.concurrent_calls() or host.actor_calls
    return not (
        is_in_call or actor.outbox.has_pending or actor.timers.is_paused or actor.timers.next_due <= now
    )


def _actors(world: World) -> dict[HostLoop, ActorServer]:
    servers = {host: actor_of(host.kernel) for host in world.hosts if host.kernel is not None}
    return {host: server for host, server in servers.items() if isinstance(server, ActorServer)}
