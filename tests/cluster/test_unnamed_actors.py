"""Actors without a name end with the client that wants them, also when it cannot say so."""

from __future__ import annotations

import asyncio

from cluster_kit import run

from superlearner.cluster.control.unnamed_actors import UnnamedActors


def test_what_no_client_asks_for_any_more_is_destroyed():
    async def watch():
        destroyed = asyncio.Queue()
        checks = []
        actors = UnnamedActors(
            destroyed.put, lambda check: checks.append(asyncio.create_task(check)), grace=0.1
        )
        actors.keep(["gone", "wanted"])
        while destroyed.empty():
            actors.keep(["wanted"])
            await asyncio.sleep(0.01)
        assert [await destroyed.get(), await destroyed.get()] == ["gone", "wanted"]
        (checking,) = checks  # one check at a time
        await checking
        actors.keep(["next"])
        assert await destroyed.get() == "next"

    run(watch())


def test_actors_of_a_client_that_has_disconnected_end_sooner_unless_it_comes_back():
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
