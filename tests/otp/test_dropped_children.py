"""What a rollback restores of the children that earlier reloads have dropped."""

import pytest

from superlearner.errors import ReloadFailed
from superlearner.otp import GenServer, Runtime, Stop, child, supervisor
from tests.support.otp.otp_kit import asynchronous

#: The balance of a shop's till, the balances of its added children, and its ``max_restarts``.
NEW_SHOP = (0, [], 3)


class Euros(GenServer):
    def init(self):
        return 0


class Cents(Euros):
    version = 2

    def code_change(self, old_version, euros):
        return euros * 100


class Refusing(GenServer):
    def init(self):
        return Stop("no")


def shop(name, till=Euros):
    return supervisor([child(till, id="till", name=f"{name}-till")], id=name, name=name, max_restarts=3)


def app(*shops):
    return supervisor(shops)


async def use(rt, name, number):
    """Put `number` into all that a shop keeps."""
    await rt.replace_state(f"{name}-till", number)
    added = await rt.start_child(name, child(Euros, id=number))
    await rt.replace_state(added, number)
    await rt.change_supervisor(name, max_restarts=number)


async def look(rt, name):
    till, *added = [await rt.get_state(one.pid) for one in await rt.which_children(name)]
    return till, added, (await rt.process(name)).max_restarts


async def roll_back(rt, *shops):
    await rt.reload(app(*shops), crossed=[app()])


@asynchronous
async def test_children_that_were_dropped_in_turn_come_back_in_turn():
    async with Runtime(app(shop("a"), shop("b")), asynchronous=True) as rt:
        await use(rt, "b", 8)
        await rt.reload(app(shop("a")))
        await use(rt, "a", 7)
        await rt.reload(app())

        await roll_back(rt, shop("a"))
        assert await look(rt, "a") == (7, [7], 7)
        await roll_back(rt, shop("a"), shop("b", Cents))
        assert await look(rt, "b") == (800, [8], 8)


@asynchronous
async def test_failed_rollback_keeps_everything_for_the_next_one():
    async with Runtime(app(shop("a")), asynchronous=True) as rt:
        await use(rt, "a", 7)
        await rt.reload(app())
        with pytest.raises(ReloadFailed):
            await roll_back(rt, shop("a", Cents), child(Refusing))
        await roll_back(rt, shop("a", Cents))
        assert await look(rt, "a") == (700, [7], 7)


@asynchronous
async def test_reload_starts_a_dropped_id_afresh_and_a_rollback_restores_its_latest_data():
    async with Runtime(app(shop("a")), asynchronous=True) as rt:
        await use(rt, "a", 7)
        await rt.reload(app())
        await roll_back(rt)
        await rt.reload(app(shop("a")))
        assert await look(rt, "a") == NEW_SHOP

        await use(rt, "a", 8)
        await rt.reload(app())
        await roll_back(rt, shop("a"))
        assert await look(rt, "a") == (8, [8], 8)


@asynchronous
async def test_data_is_restored_only_once():
    async with Runtime(app(shop("a")), asynchronous=True) as rt:
        await use(rt, "a", 7)
        await rt.reload(app())
        await roll_back(rt, shop("a"))
        await rt.terminate_child("root", "a")

        await rt.reload(app())
        await roll_back(rt, shop("a"))
        assert await look(rt, "a") == NEW_SHOP
