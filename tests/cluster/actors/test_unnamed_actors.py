"""Unnamed actors are destroyed with the client that owns them, even if it dies."""

import asyncio

from superlearner.cluster.control.unnamed_actors import UnnamedActors
from tests.support.cluster.cluster_kit import run


def test_unclaimed_actors_are_destroyed():
    async def watch():
        destroyed = asyncio.Queue()
        checks = []
        actors = UnnamedActors(destroyed.put, lambda check: checks.append(asyncio.create_task(check)))
        actors.expire(["wanted", "gone"], grace=0.01)
        actors.expire(["later"], grace=0.02)
        actors.keep(["wanted"], "its client")
        assert [await destroyed.get(), await destroyed.get()] == ["gone", "later"]
        (checking,) = checks  # one check at a time
        actors.forget("wanted")
        await checking
        actors.expire(["next"], grace=0.01)
        assert await destroyed.get() == "next"

    run(watch())


def test_disconnect_shortens_actor_lifetime_unless_client_returns():
    async def watch():
        destroyed = asyncio.Queue()
        checks = []
        actors = UnnamedActors(destroyed.put, lambda check: checks.append(asyncio.create_task(check)))
        killed, broken = object(), object()
        actors.keep(["gone"], killed)
        actors.keep(["wanted"], broken)
        actors.keep(["wanted"], "its new connection")
        for client in (broken, killed):
            actors.disconnected(client, grace=0.01)
        assert await destroyed.get() == "gone"
        actors.disconnected("its new connection", grace=0.01)
        assert await destroyed.get() == "wanted"
        await asyncio.gather(*checks)

    run(watch())
