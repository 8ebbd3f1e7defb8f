"""What an operator learns through the operations: a sandbox's latest exception, and who has changed it."""

import asyncio
import contextlib

import pytest

import superlearner as sl
from superlearner.arsenal import shared
from superlearner.testing import VirtualCluster
from superlearner.views.text.sentences import describe
from tests.support.arsenal.arsenal_kit import by_rest
from tests.support.arsenal.served_page import page, runs

COUNTER = "superlearner.cli.demo_app:Counter"


class Cart:
    def add(self, item):
        raise KeyError(item)


def rest(server, level, name, **given):
    return by_rest(server.url, server.tokens[level], shared().get(name), given).json


def requesters(sandbox, *kinds):
    return [(event.kind, event.detail.get("by")) for event in sandbox.events() if event.kind in kinds]


def test_a_reader_gets_only_the_type_of_an_actors_exception(server, world):
    id = world.fresh()
    cart = world.cluster.actor(Cart, name=id)
    assert rest(server, "read", "get_sandbox", id=id)["exception"] is None
    with pytest.raises(KeyError):
        cart.add("plum").result()

    full, redacted = (rest(server, level, "get_sandbox", id=id)["exception"] for level in ("operate", "read"))

    assert full["text"] == "KeyError: 'plum'"
    assert "in add" in full["traceback"]
    assert redacted == {"at": full["at"], "text": "KeyError", "where": "", "traceback": ""}


def test_a_frozen_sandbox_is_returned_with_its_last_crash():
    with VirtualCluster() as cluster:
        cluster.ops.create_sandbox(id="shop", application=COUNTER)
        with contextlib.suppress(sl.SuperlearnerError):
            cluster.sandbox("shop").call("Counter", "no such request")
        cluster.sleep(1)
        cluster.chaos.pause_sandbox("shop")

        found = cluster.ops.get_sandbox("shop")

    assert "no such request" in found.exception.text
    assert "shop" in found.failure


def test_events_name_the_token_of_a_request_and_of_a_button(server, world):
    sandbox = world.sandbox()

    async def press():
        async with page(server.url, server.tokens["admin"], sandbox.id) as opened:
            await opened.until(runs(sandbox.id))
            await opened.press("restart", sandbox.id)
            await opened.says("done in")

    rest(server, "operate", "migrate_sandbox", id=sandbox.id)
    asyncio.run(press())

    names = {event.name: event.detail["who"] for event in world.cluster.events(kind="operation_called")}
    assert requesters(
        sandbox, "sandbox_moving", "sandbox_moved", "sandbox_restarting", "sandbox_restarted"
    ) == [
        ("sandbox_moving", names["migrate_sandbox"]),
        ("sandbox_moved", names["migrate_sandbox"]),
        ("sandbox_restarting", "admin"),
        ("sandbox_restarted", "admin"),
    ]
    (moving,) = sandbox.events(kind="sandbox_moving")
    assert describe(moving).text.endswith(f" at the request of {names['migrate_sandbox']}.")


def test_only_requested_changes_are_attributed():
    with VirtualCluster() as cluster:
        cluster.actor(Cart, name="cart")
        sandbox = cluster.sandbox("cart")
        stored = sandbox.checkpoint()
        sandbox.restore(stored["epoch"], stored["seq"])
        cluster.drain(sandbox.info().node)
        cluster.chaos.kill_sandbox("cart")
        cluster.sleep(2)
        sandbox.restart()

        assert requesters(sandbox, "sandbox_restarted", "sandbox_moved") == [
            ("sandbox_restarted", "a Python client"),
            ("sandbox_moved", "a Python client"),
            ("sandbox_restarted", None),
            ("sandbox_restarted", "a Python client"),
        ]


def test_a_rollback_is_called_a_rollback():
    with VirtualCluster() as cluster:
        cluster.ops.create_sandbox(id="shop", application=COUNTER)
        sandbox = cluster.sandbox("shop")
        cluster.ops.reload_sandbox("shop", application=COUNTER, arguments=[5])
        sandbox.roll_back()

        reload, rollback = sandbox.events(kind="sandbox_reloaded")

    assert describe(reload).text == f"The code of shop was reloaded at the request of {reload.detail['by']}."
    assert rollback.detail == {"by": "a Python client", "rollback": True}
    assert describe(rollback).text == "The code of shop was rolled back."
