"""Reloads and rollbacks of the children from `start_child`, which no version of the application lists."""

import asyncio

import pytest

from superlearner.errors import ClassMismatch, ReloadFailed
from superlearner.otp import GenServer, Reply, Stop, child, send_after, supervisor
from tests.support.otp.conformance_kit import running
from tests.support.otp.otp_kit import Stack, asynchronous

LINE = "class Line: price = {}"
EUROS = """
import asyncio
from superlearner.otp import GenServer, cast
class Till(GenServer):
    def init(self): return 5
    def handle_cast(self, amount, total): return total + amount
"""
CENTS = EUROS + "    def code_change(self, old_version, euros): return 100 * euros"
#: A payment arrives during the conversion.
SLOW_CENTS = EUROS + """
    async def code_change(self, old_version, euros):
        cast("till", 1)
        for _ in range(5):
            await asyncio.sleep(0)
        return 100 * euros
"""  # fmt: skip
EMPTY = supervisor([])


class Refusing(GenServer):
    def init(self):
        return Stop("no")


class Cart(Stack):
    def handle_call(self, request, sender, lines):
        return Reply(None, [request, *lines])


class Shelf(GenServer):
    def handle_call(self, line, sender, state):
        return Reply(vars(self).setdefault("line", line).price, state)


async def prices(rt):
    return [line.price for line in await rt.get_state("cart")]


@asynchronous
async def test_unchanged_server_gets_the_new_classes_in_its_state_and_attributes(cell):
    notebook = cell(LINE.format(1))
    async with running() as rt:
        for name, cls in [("cart", Cart), ("shelf", Shelf)]:
            await rt.start_child("root", child(cls, name=name))
            await rt.call(name, notebook.Line())
        cell(LINE.format(2))
        await rt.reload(EMPTY)
        assert await prices(rt) == [2]
        assert await rt.call("shelf", None) == 2
        assert (await rt.events(kind="application_reloaded"))[0].reason is None


@pytest.mark.parametrize("traced", [False, True])
@asynchronous
async def test_suspended_child_stays_suspended_and_its_messages_get_the_new_classes(cell, traced):
    notebook = cell(LINE.format(1))
    async with running() as rt:
        await rt.start_child("root", child(Cart, name="cart"))
        await rt.suspend("cart")
        if traced:
            await rt.start_trace()
        await rt.send("cart", notebook.Line())
        await rt.cast("cart", ("push", notebook.Line()))
        calling = asyncio.ensure_future(rt.call("cart", notebook.Line(), None))
        await asyncio.sleep(0)

        cell(LINE.format(2))
        await rt.reload(EMPTY)
        assert await prices(rt) == []
        await rt.resume("cart")
        await calling
        assert await prices(rt) == [2, 2, 2]


@asynchronous
async def test_message_that_does_not_fit_the_new_classes_prevents_a_reload_until_it_is_handled(cell):
    source = "import enum\nclass Size(enum.Enum): {} = 1"
    small = cell(source.format("SMALL")).Size.SMALL
    async with running() as rt:
        await rt.start_child("root", child(Cart, name="cart"))
        await rt.suspend("cart")
        await rt.send("cart", small)
        cell(source.format("LARGE"))
        with pytest.raises(ReloadFailed, match=r"Size\.SMALL.*once it is handled"):
            await rt.reload(EMPTY)
        await rt.resume("cart")
        assert await rt.get_state("cart") == [small]
        await rt.replace_state("cart", [])
        await rt.reload(EMPTY)


@asynchronous
async def test_message_that_arrives_during_a_reload_and_does_not_fit_is_not_delivered(cell):
    source = "import enum\nclass Size(enum.Enum): {} = 1"
    small = cell(source.format("SMALL")).Size.SMALL
    starting = asyncio.Event()
    sent = asyncio.Event()

    class Slow(GenServer):
        async def init(self):
            starting.set()
            await sent.wait()
            return send_after("cart", small, 60)

    cart = child(Cart, name="cart")
    async with running(cart) as rt:
        large = cell(source.format("LARGE")).Size.LARGE
        reloading = asyncio.ensure_future(rt.reload(supervisor([cart, child(Slow)])))
        await starting.wait()
        await rt.send("cart", small)
        await rt.send("cart", "fits")
        calling = asyncio.ensure_future(rt.call("cart", small, None))
        await asyncio.sleep(0)
        sent.set()
        with pytest.warns(UserWarning, match=r"not delivered.*Size\.SMALL"):
            await reloading
        with pytest.raises(ClassMismatch, match="Size; the call was not executed"):
            await calling
        await rt.call("cart", large)
        assert await rt.get_state("cart") == [large, "fits"]
        assert not rt.kernel.delayed


@asynchronous
async def test_child_of_an_added_supervisor_restarts_with_the_last_successful_reload(cell):
    async def prices_after_a_restart():
        await rt.terminate_child("shop", "Cart")
        await rt.restart_child("shop", "Cart")
        return await prices(rt)

    cart = child(Cart, cell(LINE.format(1)).Line(), name="cart")
    async with running() as rt:
        await rt.start_child("root", supervisor([cart], name="shop"))
        cell(LINE.format(2))
        with pytest.raises(ReloadFailed):
            await rt.reload(supervisor([child(Refusing)]))
        assert await prices_after_a_restart() == [1]
        await rt.reload(EMPTY)
        assert await prices_after_a_restart() == [2]


@asynchronous
async def test_message_that_arrives_during_code_change_is_not_lost(cell):
    async with running() as rt:
        await rt.start_child("root", child(cell(EUROS).Till, name="till"))
        cell(SLOW_CENTS)
        await rt.reload(EMPTY)
        assert await rt.get_state("till") == 501


@asynchronous
async def test_rollback_is_refused_until_the_class_converts_back(cell):
    async with running() as rt:
        await rt.start_child("root", child(cell(EUROS).Till, name="till"))
        cell(CENTS)
        await rt.reload(EMPTY)

        cell(EUROS)
        with pytest.raises(ReloadFailed, match="no code_change to convert it back"):
            await rt.reload(EMPTY, crossed=[EMPTY])
        cell(EUROS + "    def code_change(self, old_version, cents): return cents // 100")
        await rt.reload(EMPTY, crossed=[EMPTY])
        assert await rt.get_state("till") == 5


@asynchronous
async def test_child_that_the_reload_stops_is_not_converted(cell):
    shop = supervisor([], name="shop")
    async with running(shop) as rt:
        await rt.start_child("shop", child(cell(EUROS).Till, name="till"))
        cell(CENTS)
        await rt.reload(EMPTY)
        cell(EUROS)
        await rt.reload(supervisor([shop]), crossed=[EMPTY])
        assert await rt.get_state("till") == 5


def test_handlers_of_an_unchanged_class_see_the_new_globals(cluster, cell):
    notebook = cell("RATE = 1" + EUROS.replace("+ amount", "+ RATE * amount"))
    sandbox = cluster.create_sandbox("shop", EMPTY)
    sandbox.start_child("root", child(notebook.Till, name="till"))
    cell("RATE = 2")
    sandbox.reload(EMPTY)
    sandbox.cast("till", 10)
    assert sandbox.get_state("till") == 25


def test_busy_child_is_converted_by_the_next_reload(cluster, cell):
    slow = """
    async def handle_info(self, amount, total):
        await asyncio.sleep(3)
        return total + amount
"""
    sandbox = cluster.create_sandbox("shop", EMPTY)
    sandbox.start_child("root", child(cell(EUROS + slow).Till, name="till"))
    sandbox.send("till", 1)
    cell(CENTS)
    with pytest.raises(ReloadFailed, match="till was busy"):
        sandbox.reload(EMPTY)
    assert sandbox.get_state("till") == 6
    sandbox.reload(EMPTY)
    assert sandbox.get_state("till") == 600
