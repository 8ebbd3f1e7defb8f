"""A checkpoint never has what a GenServer's async handler has changed in place before an ``await``."""

import asyncio
import threading

import pytest

import superlearner as sl
from superlearner.errors import ProcessDied
from superlearner.otp import GenServer, NoReply, Reply, Runtime, child, supervisor
from superlearner.otp._processes import handler_savepoints

LARGE = 5000


class Bank(GenServer):
    def init(self, accounts=dict, size=0):
        return accounts({"ann": [100], "bob": [0]} | {number: [0] for number in range(size)})

    async def handle_call(self, request, sender, accounts):
        if request != "balances":
            seconds, ending = request
            await self.handle_cast(seconds, accounts)
            if ending == "raise":
                raise ValueError("declined")
            if ending == "change self":
                self.last = request
        return Reply((accounts["ann"][0], accounts["bob"][0], "in transit" in accounts), accounts)

    async def handle_cast(self, seconds, accounts):
        accounts["ann"][0] -= 10
        accounts["in transit"] = accounts.pop("bob")
        await asyncio.sleep(seconds)
        accounts["bob"] = [accounts.pop("in transit")[0] + 10]
        return accounts


def banks(*args):
    return supervisor([child(Bank, *args, id=name, name=name, recover=True) for name in ("bank", "other")])


@pytest.fixture
def slow_savepoints(monkeypatch):
    """Make a savepoint of a large state seem slow, as it takes no time on the simulated clock."""
    monkeypatch.setattr(handler_savepoints, "_next_due", lambda _began, ended: ended + 1000)


FAULTS = {
    "crash": lambda cluster, shop: cluster.chaos.kill_sandbox(shop),
    "node loss": lambda cluster, shop: cluster.chaos.kill_node(shop.info().node),
    "migration": lambda cluster, shop: cluster.migrate_sandbox(shop),
    "restart": lambda _cluster, shop: shop.restart(),
}


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("durable", [True, False], ids=["durable", "periodic"])
def test_an_interrupted_handler_leaves_no_trace(cluster, durable, fault):
    shop = cluster.create_sandbox("shop", banks(), durable=durable)
    assert shop.call("bank", (0, "reply")) == (90, 10, False)
    shop.cast("bank", 1000)
    assert shop.call("other", (0, "reply")) == (90, 10, False)
    cluster.sleep(1.5)
    FAULTS[fault](cluster, shop)
    assert [shop.call(name, "balances") for name in ("bank", "other")] == [(90, 10, False)] * 2


@pytest.mark.parametrize("ending", ["raise", "change self"])
def test_the_retries_of_a_failing_call_change_nothing(cluster, ending):
    shop = cluster.create_sandbox("shop", Bank, durable=True)
    with pytest.raises(ProcessDied):
        shop.call("Bank", (2, ending), request_id="order-1", timeout=60)
    assert shop.call("Bank", "balances") == (100, 0, False)


@pytest.mark.parametrize("size", [0, 500])
def test_a_durable_dict_is_saved_as_it_was(cluster, size):
    shop = cluster.create_sandbox("shop", banks(sl.DurableDict, size), durable=True)
    for paid in (10, 20):
        assert shop.call("bank", (0, "reply")) == (100 - paid, paid, False)
        shop.cast("bank", 1000)
        shop.call("other", "balances")
        cluster.chaos.kill_sandbox("shop")
        assert shop.call("bank", "balances") == (100 - paid, paid, False)
    shop.cast("bank", 2)
    cluster.sleep(4)
    cluster.chaos.kill_sandbox("shop")
    assert shop.call("bank", "balances") == (70, 30, False)
    assert len(shop.get_state("bank")) == size + 2


def test_a_checkpoint_waits_for_a_handler_whose_state_was_too_large_to_copy(cluster, slow_savepoints):
    shop = cluster.create_sandbox("shop", banks(dict, LARGE))
    shop.call("bank", "balances")
    shop.cast("bank", 12)
    cluster.sleep(1.5)
    cluster.migrate_sandbox("shop")
    assert shop.call("bank", "balances") == (90, 10, False)


def test_handlers_that_overlap_do_not_put_off_a_checkpoint_forever(cluster, slow_savepoints):
    shop = cluster.create_sandbox("shop", banks(dict, LARGE))
    for name, first in (("bank", 0.5), ("other", 1)):
        for seconds in (first, 1, 1, 1, 1, 1):
            shop.cast(name, seconds)
    cluster.sleep(4.2)
    cluster.chaos.kill_sandbox("shop")
    ann, bob, is_in_transit = shop.call("bank", "balances")
    assert (ann + bob, is_in_transit) == (100, False)
    assert bob >= 20


class Listener(GenServer):
    def init(self):
        return NoReply([threading.Thread()], continue_="listen")

    async def handle_continue(self, _, state):
        state.clear()
        await asyncio.Event().wait()


def test_a_state_that_could_not_be_copied_is_skipped_and_holds_up_no_other():
    with Runtime(supervisor([child(Listener), child(Bank, name="bank")])) as rt:
        rt.call("bank", "balances")
        snapshot = rt.snapshot()
    assert list(snapshot["states"]) == [("Bank",)]
    assert "Thread" in snapshot["skipped"]["Listener",]


class Loader(GenServer):
    def init(self):
        return NoReply({number: [0] for number in range(LARGE)}, continue_=0)

    async def handle_continue(self, seconds, state):
        await asyncio.sleep(seconds)
        return NoReply(state, continue_=1000)


class LateBank(Bank):
    async def init(self):
        await asyncio.sleep(0.01)
        return super().init()


def test_a_handler_that_begins_during_the_start_holds_up_no_durable_reply(cluster, slow_savepoints):
    shop = cluster.create_sandbox(
        "shop", supervisor([child(Loader), child(LateBank, name="bank")]), durable=True
    )
    assert shop.call("bank", "balances") == (100, 0, False)


class Contended:
    """Fails to be pickled as a dictionary does that a thread is resizing."""

    failures = 0

    def __reduce__(self):
        if self.failures:
            self.failures -= 1
            raise RuntimeError("dictionary changed size during iteration")
        return Contended, ()


class Busy(GenServer):
    def init(self):
        return Contended()

    def handle_cast(self, _, state):
        state.failures = 1
        return asyncio.sleep(2, state)


def test_a_state_that_a_thread_was_changing_delays_a_durable_reply_instead_of_failing_it(cluster):
    tree = supervisor([child(Busy, name="busy"), child(Bank, name="bank")])
    shop = cluster.create_sandbox("shop", tree, durable=True)
    shop.cast("busy", None)
    assert shop.call("bank", "balances") == (100, 0, False)


class Clearer(GenServer):
    def init(self):
        return sl.DurableDict(dict.fromkeys(range(LARGE), "x" * 100))

    async def handle_cast(self, _, rows):
        rows.clear()
        await asyncio.Event().wait()

    def handle_call(self, _, sender, rows):
        return Reply((len(rows), rows._log.size), rows)


def test_a_restored_durable_dict_knows_its_size(cluster):
    tree = supervisor([child(Clearer, name="rows"), child(Bank, name="bank")])
    shop = cluster.create_sandbox("shop", tree, durable=True)
    shop.checkpoint()
    before = shop.call("rows", None)
    shop.cast("rows", None)
    shop.call("bank", "balances")
    cluster.chaos.kill_sandbox("shop")
    assert shop.call("rows", None) == before
