"""Actors without a name end with the client that wants them, also when it cannot say so."""

from __future__ import annotations

import asyncio

from cluster_kit import run

from superlearner.cluster.control.unnamed_actors import UnnamedActors


def test_what_no_client_asks_for_any_more_is_destroyed():
    async def watch():
        destroyed = asyncio.Queue()
        actors = UnnamedActors(destroyed.put, grace=0.1)
        assert actors.keep(["gone", "wanted"])
        checking = asyncio.create_task(actors.check())
        while destroyed.empty():
            assert not actors.keep(["wanted"])  # one check at a time
            await asyncio.sleep(0.01)
        assert [await destroyed.get(), await destroyed.get()] == ["gone", "wanted"]
        await checking
        assert actors.keep(["next"])

    run(watch())


def test_actors_of_a_client_that_has_disconnected_end_sooner_unless_it_comes_back():
    async def watch():
        destroyed = asyncio.Queue()
        actors = UnnamedActors(destroyed.put)
        killed, broken = object(), object()
        actors.keep(["gone"], killed)
        actors.keep(["wanted"], broken)
        checking = asyncio.create_task(actors.check())
        actors.keep(["wanted"], "its new connection")
        for client in (broken, killed):
            actors.disconnected(client, grace=0.01)
        assert await destroyed.get() == "gone"
        actors.disconnected("its new connection", grace=0.01)
        assert await destroyed.get() == "wanted"
        await checking

    run(watch())
