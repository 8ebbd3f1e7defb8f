"""An undo is as good as a restore: it parts no shared objects, leaks nothing, and does not depend on neighbours."""

import asyncio
import logging
import random
import threading
from contextlib import suppress

import pytest

import superlearner as sl
from superlearner.errors import NotSerializable
from superlearner.testing import VirtualCluster


@pytest.fixture
def simulated():
    with VirtualCluster(nodes=2) as cluster:
        yield cluster


def fail(cluster, actor, *arguments):
    """Have a timer raise, and return its failed call."""
    actor.later(*arguments).result()
    cluster.sleep(1)
    return cluster.failed_calls(actor)[-1]


# -- Shared objects

CELL = """
import asyncio

SEEN = []
COUNT = 0

class Shop:
    by_id = {}
    queue = []

    def __init__(self, key=None):
        self.seen = SEEN
        self.balance = 0
        self.order = None
        self.count = lambda self=None: COUNT

    def later(self, method):
        sl.call_later(0.1, getattr(self, method))

    def add(self, id):
        global COUNT
        COUNT += 1
        self.by_id[id] = self.order = {"paid": 0}
        self.queue.append(self.order)
        self.seen.append(id)

    def charge(self):
        self.balance += 1
        self.order["paid"] += 1
        self.seen.append("charged")
        raise ValueError("declined")

    def deposit(self):
        self.balance += 1
        raise ValueError("declined")

    def spoil(self):
        self.order["paid"] += 1
        self.rows = (row for row in ())

    def spoil_balance(self):
        self.balance += 1
        self.rows = (row for row in ())

    async def poll(self):
        asyncio.create_task(self.wait(3600))

    async def wait(self, seconds):
        await asyncio.sleep(seconds)

    def report(self, id):
        is_shared = self.order is self.by_id[id] and any(one is self.order for one in self.queue)
        return self.balance, self.order["paid"], SEEN, is_shared and self.seen is SEEN and self.count() == COUNT
"""


@pytest.fixture
def shop_class():
    scope = {"__name__": "__main__", "sl": sl}
    exec(CELL, scope)
    return scope["Shop"]


@pytest.fixture
def shops(simulated, shop_class):
    return simulated.actors(shop_class, name="shop", shards=1)


@pytest.mark.parametrize("is_entity", [False, True])
def test_objects_that_variables_and_attributes_share_stay_shared(simulated, shop_class, is_entity):
    if is_entity:
        shop = simulated.actors(shop_class, name="shop", shards=1)["ann"]
    else:
        shop = simulated.actor(shop_class, name="shop")
    shop.add(1).result()
    assert fail(simulated, shop, "charge").is_undone
    assert shop.report(1).result() == (0, 0, [1], True)
    with pytest.raises(NotSerializable, match="The call was undone,"):
        shop.spoil().result()
    shop.add(2).result()
    simulated.chaos.kill_sandbox(simulated.sandboxes()[0].id)
    assert shop.report(2).result() == (0, 0, [1, 2], True)


def test_a_call_is_not_undone_if_that_would_part_another_entity_from_a_variable(simulated, shops):
    shops["ann"].add(1).result()
    shops["bob"].add(2).result()
    assert not fail(simulated, shops["ann"], "charge").is_undone
    assert shops["ann"].report(1).result() == (1, 1, [1, 2, "charged"], True)
    assert shops["bob"].report(2).result() == (0, 0, [1, 2, "charged"], True)


def test_own_attributes_are_undone_beside_entities_that_share_the_variables(simulated, shops):
    shops["ann"].add(1).result()
    shops["bob"].add(2).result()
    waiting = shops["bob"].wait(30)
    assert fail(simulated, shops["ann"], "deposit").is_undone
    waiting.result()
    assert shops["ann"].report(1).result() == shops["bob"].report(2).result() == (0, 0, [1, 2], True)


def test_a_refused_call_beside_a_task_parts_nothing(simulated, shop_class):
    shop = simulated.actor(shop_class, name="shop")
    shop.add(1).result()
    shop.poll().result()
    with pytest.raises(NotSerializable, match="were undone"):
        shop.spoil_balance().result()
    assert shop.report(1).result() == (0, 0, [1], True)
    with pytest.raises(NotSerializable, match="was not undone"):
        shop.spoil().result()
    assert shop.report(1).result() == (0, 1, [1], True)


def test_a_crash_while_an_entity_waits_does_not_part_it_from_a_variable(simulated, shops):
    shops["ann"].add(1).result()
    waiting = shops["ann"].wait(30)
    shops["bob"].add(2).result()
    simulated.chaos.kill_sandbox("shop-0-of-1")
    waiting.result()
    assert shops["ann"].report(1).result() == (0, 0, [1, 2], True)


LOBBY = []
PLAYERS = {}


class Player:
    def __init__(self, key):
        self.key = key
        self.games = []
        self.credits = 0

    def host(self):
        self.games.append({"moves": 0})
        LOBBY.append(self.games[-1])

    def join(self):
        self.games.append(LOBBY.pop())

    def move(self):
        for game in self.games:
            game["moves"] += 1

    async def register(self):
        PLAYERS[self.key] = self
        asyncio.create_task(credit(self.key))  # noqa: RUF006 - its sleep keeps it alive

    def later(self, method):
        sl.call_later(0.1, getattr(self, method))

    def leave(self):
        self.games.pop()
        raise ConnectionError

    async def time_out(self):
        await asyncio.sleep(0.5)
        raise ConnectionError


async def credit(key):
    await asyncio.sleep(0.3)
    PLAYERS[key].credits += 1


def test_a_call_is_not_undone_if_that_would_give_two_entities_copies_of_one_object(simulated):
    players = simulated.actors(Player, name="players", shards=1)
    players["ann"].host().result()
    players["bob"].join().result()
    assert (fail(simulated, players["ann"], "leave").is_undone, players["ann"].games) == (False, [])


def test_an_undo_never_erases_the_work_of_a_task_that_finds_the_entity_through_a_global(simulated):
    ann = simulated.actors(Player, name="players", shards=1)["ann"]
    ann.register().result()
    assert (fail(simulated, ann, "time_out").is_undone, ann.credits) == (False, 1)


DICE = random.Random(1)


class Game:
    def roll(self, dice=DICE, *, second=DICE):
        self.last = dice.random()
        return dice is second is DICE

    def later(self):
        sl.call_later(0.1, self.cheat)

    def cheat(self):
        self.roll()
        raise ConnectionError


def test_a_global_that_is_a_default_argument_stays_one(simulated):
    game = simulated.actor(Game, name="game")
    assert fail(simulated, game).is_undone
    assert (game.roll().result(), game.last) == (True, random.Random(1).random())
    simulated.chaos.kill_sandbox("game")
    assert game.roll().result()


class Index:
    def __init__(self):
        self.order = {"paid": 0}
        self.by_id = {1: self.order}

    async def poll(self):
        asyncio.create_task(self._wait())  # noqa: RUF006 - its sleep keeps it alive

    async def _wait(self):
        await asyncio.sleep(3600)

    def spoil(self):
        self.by_id[2] = (row for row in ())

    def is_shared(self):
        return self.by_id == {1: self.order} and self.by_id[1] is self.order


def test_an_unchanged_attribute_stays_shared_with_one_that_is_put_back(simulated):
    index = simulated.actor(Index, name="index")
    index.poll().result()
    assert type(index.spoil().exception()) is NotSerializable
    assert index.is_shared().result()


class Ledger:
    entries = sl.DurableDict(first=[1])

    def __init__(self, key=None):
        pass

    def later(self):
        sl.call_later(0.1, self.post)

    def post(self):
        self.entries["first"].append(2)
        self.entries["second"] = [3]
        raise ConnectionError


@pytest.mark.parametrize("is_entity", [False, True])
def test_a_durable_dict_in_a_variable_is_undone(simulated, is_entity):
    ledger = (
        simulated.actors(Ledger, name="it", shards=1)[1] if is_entity else simulated.actor(Ledger, name="it")
    )
    assert fail(simulated, ledger).is_undone
    simulated.chaos.kill_sandbox(simulated.sandboxes()[0].id)
    assert dict(ledger.entries) == {"first": [1]}


class Holder:
    def keep(self, ticket):
        self.ticket = ticket

    def later(self):
        sl.call_later(0.1, self.punch)

    def punch(self):
        self.ticket.punch()
        raise ConnectionError

    def punches(self):
        return self.ticket.punches


def test_the_variables_of_a_class_that_only_the_state_names_are_undone(simulated):
    class Ticket:
        punches = 0

        def punch(self):
            Ticket.punches += 1

    holder = simulated.actor(Holder, name="holder")
    holder.keep(Ticket()).result()
    assert (fail(simulated, holder).is_undone, holder.punches().result()) == (True, 0)


# -- Hooks


class Converter:
    def __init__(self, log):
        self.log = log
        self.attempts = 0

    def __actor_start__(self):
        self.file = self.log.open("a")
        self.file.write("start ")

    def __actor_stop__(self):
        self.file.write(f"stop after {self.attempts}, ")
        self.file.close()

    def __getstate__(self):
        return {"log": self.log, "attempts": self.attempts}

    def later(self):
        sl.call_later(0.1, self.convert)

    def convert(self):
        self.attempts += 1
        raise ValueError("a damaged file")


class AsyncConverter(Converter):
    async def __actor_stop__(self):
        await asyncio.sleep(0.1)
        super().__actor_stop__()


class RaisingConverter(Converter):
    def __actor_stop__(self):
        super().__actor_stop__()
        if self.attempts:
            raise OSError


@pytest.mark.parametrize("cls", [Converter, AsyncConverter, RaisingConverter])
def test_the_stop_hook_runs_before_the_start_hook_runs_again(simulated, tmp_path, cls):
    converter = simulated.actor(cls, tmp_path / "log", name="converter")
    assert [fail(simulated, converter).is_undone for _ in range(2)] == [True, True]
    simulated.destroy_sandbox("converter")
    assert (tmp_path / "log").read_text() == "start stop after 1, start stop after 1, start stop after 0, "


# -- Neighbours


class Marker:
    pass


OPEN = Marker()


class Account:
    def __init__(self, key):
        self.balance = 100
        self.notes = []
        if key == "logger":
            self.log = logging.getLogger("accounts")
        elif key in ("marker", "neighbour"):
            self.status = OPEN

    async def time_out(self):
        with suppress(TimeoutError):
            await asyncio.wait_for(asyncio.create_task(self.ask(1)), 0.01)

    async def ask(self, seconds):
        await asyncio.sleep(seconds)

    async def wait_for_two(self):
        await asyncio.gather(self.ask(30), self.ask(30))

    async def wait_in_thread(self, gate):
        await asyncio.to_thread(self._block, gate)

    def _block(self, gate):
        while not gate.exists():
            threading.Event().wait(0.01)

    async def share_notes(self):
        asyncio.create_task(write_note(self.notes))  # noqa: RUF006 - its sleep keeps it alive

    def later(self):
        sl.call_later(0.1, self.charge)

    def charge(self):
        self.balance -= 10
        raise ConnectionError("the provider is down")


async def write_note(notes):
    await asyncio.sleep(10)
    notes.append("written")


@pytest.mark.parametrize("key", ["plain", "logger", "marker", "timeout"])
def test_an_entity_is_undone_while_its_neighbour_has_tasks(simulated, key):
    accounts = simulated.actors(Account, name="accounts", shards=1)
    waiting = accounts["neighbour"].wait_for_two()
    if key == "timeout":
        accounts[key].time_out().result()
    assert (fail(simulated, accounts[key]).is_undone, accounts[key].balance, waiting.done()) == (
        True,
        100,
        False,
    )


@pytest.mark.slow
def test_an_entity_is_undone_while_its_neighbour_has_a_thread(tmp_path):
    with sl.Cluster(nodes=1) as cluster:
        accounts = cluster.actors(Account, name="accounts", shards=1)
        waiting = accounts["neighbour"].wait_in_thread(tmp_path / "gate")
        accounts["marker"].later().result()
        while not (failed := cluster.failed_calls()):
            cluster.sleep(0.1)
        (tmp_path / "gate").touch()
        waiting.result()
        assert (failed[0].is_undone, accounts["marker"].balance) == (True, 100)


def test_an_undo_never_erases_the_work_of_a_task_that_holds_a_part_of_the_entity(simulated):
    account = simulated.actors(Account, name="accounts", shards=1)["plain"]
    account.share_notes().result()
    assert not fail(simulated, account).is_undone
    simulated.sleep(10)
    assert account.notes == ["written"]


# -- Variables that name code

PRICES = """
def full(price): return price
def half(price): return price // 2
RULE, KIND = full, int

class Till:
    rule = staticmethod(full)

    def __init__(self, key=None): pass

    def later(self):
        sl.call_later(0.1, self.change)

    def change(self):
        global RULE, KIND
        {statement}
        raise ValueError("declined")

    def prices(self):
        return repr([KIND(RULE(10)), self.rule(10), hasattr(self, "offer")])
"""


@pytest.mark.parametrize("kind", ["actor", "entity"])
@pytest.mark.parametrize(
    "statement",
    ["RULE = half", "RULE = None", "KIND = float", "Till.rule = staticmethod(half)", "Till.offer = half"],
)
def test_an_undo_puts_back_a_variable_that_names_code(simulated, kind, statement):
    exec(PRICES.format(statement=statement), scope := {"__name__": "__main__", "sl": sl})
    if kind == "actor":
        till = simulated.actor(scope["Till"], name="till")
    else:
        till = simulated.actors(scope["Till"], name="tills", shards=1)["ann"]
    assert fail(simulated, till).is_undone
    assert till.prices().result() == "[10, 10, False]"
    simulated.restart_sandbox(simulated.sandboxes()[0].id)
    assert till.prices().result() == "[10, 10, False]"
