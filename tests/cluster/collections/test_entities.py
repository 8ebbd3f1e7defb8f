"""The interface of a collection, and the guarantees of its entities."""

import asyncio
import copy
import enum
import functools
import pickle

import pytest

import superlearner as sl
from superlearner.errors import NotInProcess, NotSerializable
from superlearner.testing import explore
from tests.support.cluster.entities import ANN, DISTANT, NEIGHBOUR, SHARDS, Cart

pytestmark = pytest.mark.slow_after(1)

anywhere = pytest.mark.parametrize("other", [NEIGHBOUR, DISTANT], ids=["same shard", "other shard"])


def kill_shards(cluster):
    for info in cluster.sandboxes():
        cluster.chaos.kill_sandbox(info.id)


# -- The interface


def test_the_first_call_creates_an_entity_that_survives_a_crash(cluster, carts):
    assert [carts[key].add("tea").result() for key in (ANN, DISTANT, ANN)] == [1, 1, 2]
    kill_shards(cluster)
    assert (carts[ANN].key, carts[ANN].items) == (ANN, ["tea", "tea"])
    assert sorted(cluster.actors("carts").keys()) == sorted([ANN, DISTANT])


def test_an_entity_can_be_deleted_and_then_starts_afresh(cluster, carts):
    carts[ANN].add("tea").result()
    assert (carts.exists(ANN), carts.delete(ANN), carts.delete(ANN)) == (True, True, False)
    kill_shards(cluster)
    assert not carts.exists(ANN)
    assert carts[ANN].add("jam").result() == 1


class Welcomed(Cart):
    def __init__(self, key):
        super().__init__(key)
        self.add_later(1, "gift")
        if key != DISTANT:
            self.give(DISTANT, "news")


def test_a_read_creates_nothing_and_has_no_effects(cluster):
    carts = cluster.actors(Welcomed, name="carts", shards=SHARDS)
    assert (carts[ANN].items, carts[ANN].count().result(), carts.exists(ANN)) == ([], 0, False)
    cluster.sleep(2)
    assert carts.keys() == []

    carts[ANN].add("tea").result()
    cluster.sleep(2)
    assert (carts[ANN].items, carts[DISTANT].items) == (["tea", "gift"], ["news", "gift"])


def test_reads_take_no_checkpoint(cluster, carts):
    carts[ANN].add("tea").result()
    before = cluster.sandbox("carts-0-of-2").checkpoint()["seq"]
    assert (carts[ANN].items, carts[ANN].count().result(), carts.exists(ANN)) == (["tea"], 1, True)
    assert cluster.sandbox("carts-0-of-2").checkpoint()["seq"] <= before + 1


class Lazy(Cart):
    @property
    def plain(self):
        return self.add("plain")

    @functools.cached_property
    def cached(self):
        return self.add("cached")


class Dynamic(Cart):
    def __getattr__(self, name):
        if name != "dynamic":
            raise AttributeError(name)
        return self.add(name)


@pytest.mark.parametrize(("cls", "name"), [(Lazy, "plain"), (Lazy, "cached"), (Dynamic, "dynamic")])
def test_what_an_attribute_changes_when_it_is_read_survives_a_crash(cluster, cls, name):
    carts = cluster.actors(cls, name="carts", shards=SHARDS)
    carts[ANN].add("tea").result()
    assert (getattr(carts[ANN], name), getattr(carts[NEIGHBOUR], name)) == (2, 1)
    kill_shards(cluster)
    assert (carts[ANN].items, carts.keys()) == (["tea", name], [ANN])


class Refusing(Welcomed):
    def __init__(self, key):
        super().__init__(key)
        raise KeyError(key)


def test_a_constructor_that_raises_leaves_nothing(cluster):
    carts = cluster.actors(Refusing, name="carts", shards=SHARDS)
    with pytest.raises(KeyError):
        carts[ANN].add("tea").result()
    cluster.sleep(2)
    assert (carts.keys(), cluster.failed_calls()) == ([], [])


def test_a_first_call_with_wrong_arguments_leaves_nothing(cluster):
    carts = cluster.actors(Welcomed, name="carts", shards=SHARDS)
    carts[DISTANT].add("tea").result()
    for method in (carts[ANN].add, carts[ANN].add_slowly, carts[DISTANT].add):
        with pytest.raises(TypeError, match="item"):
            method().result()
    cluster.sleep(2)
    assert (carts.keys(), carts[DISTANT].items) == ([DISTANT], ["tea", "gift"])


class Size(enum.IntEnum):
    ONE = 1


def test_a_string_and_an_integer_are_different_keys(carts):
    assert [carts[key].add("tea").result() for key in (1, "1", Size.ONE, 0, "")] == [1, 1, 2, 1, 1]
    assert sorted(map(repr, carts.keys())) == ["''", "'1'", "0", "1"]
    with pytest.raises(sl.InvalidSpec, match="not bool"):
        carts[True]


def test_a_collection_is_not_mistaken_for_a_sequence(carts):
    with pytest.raises(TypeError, match="keys"):
        list(carts)
    with pytest.raises(TypeError, match="exists"):
        _ = ANN in carts


def test_mistakes_with_attributes_are_explained(carts):
    with pytest.raises(AttributeError, match="Did you mean 'add'"):
        carts[ANN].ad("tea")
    with pytest.raises(AttributeError, match="Set it in a method"):
        carts[ANN].items = []
    assert carts.keys() == []


def test_a_shard_has_no_methods_of_its_own(cluster, carts):
    with pytest.raises(sl.InvalidSpec, match=r"cluster.actors\('carts'\)\[key\]"):
        cluster.actor("carts-0-of-2").add("tea").result()
    with pytest.raises(sl.SuperlearnerError, match="is a shard"):
        cluster.sandbox("carts-0-of-2").call_method("add", ["tea"], {"@to": ["carts", DISTANT]})


def test_an_asynchronous_client_awaits_everything(cluster):
    async def shop(cluster):
        await cluster.actors(Cart, name="carts", shards=SHARDS)
        carts = await cluster.actors("carts")
        assert await carts[ANN].add("tea") == 1
        assert (await carts[ANN].items, await carts.keys(), await carts.exists(ANN)) == (["tea"], [ANN], True)
        assert await carts.delete(ANN) is True
        await carts.destroy()
        return await cluster.sandboxes()

    assert cluster.run(shop(cluster.awaited())) == []


def test_proxies_are_values_that_work_wherever_they_go(carts):
    own = carts[ANN].run(lambda self: sl.collection()[self.key]).result()
    for proxy in (own, copy.deepcopy(carts[ANN]), pickle.loads(pickle.dumps(carts))[ANN]):
        assert {carts[ANN]: "found"}[proxy] == "found"
        proxy.add("tea").result()
    assert carts[ANN].count().result() == 3
    assert carts[ANN] != carts[DISTANT]
    assert repr(own) == f"carts[{ANN!r}]"


def test_there_is_no_collection_outside_an_entity(cluster):
    with pytest.raises(NotInProcess):
        sl.collection()
    with pytest.raises(NotInProcess):
        cluster.actor(Cart, "plain").run(lambda _: sl.collection()).result()


def befriend(cart, proxy):
    cart.friends = [proxy, sl.collection()[DISTANT], sl.collection()]


def test_a_checkpoint_does_not_grow_with_the_entities_or_their_proxies(cluster):
    carts = cluster.actors(Cart, name="carts", shards=1)
    for call in [carts[number].run(befriend, carts[ANN]) for number in range(100)]:
        call.result()
    for _ in range(3):  # the stored replies expire
        carts[0].add("tea").result()
    assert cluster.sandbox("carts-0-of-1").checkpoint()["size"] < 12_000


# -- Stored calls and timers


@anywhere
def test_stored_calls_take_effect_once_and_in_order(other):
    def scenario(cluster):
        carts = cluster.actors(Cart, name="carts", shards=SHARDS)
        with cluster.chaos.explored():
            carts[ANN].give(other, 1, 2).result()
            carts[ANN].give(other, 3).result()
            assert carts["unknown"].count().result() == 0
        cluster.wait_for_deliveries()
        assert carts[other].items == [1, 2, 3]

    explore(scenario, runs=4).assert_ok()


class Peeking(Cart):
    @sl.read_only
    def count(self):
        self.items.append("seen")


def test_explore_reports_a_read_only_method_that_changes_its_entity():
    def scenario(cluster):
        carts = cluster.actors(Peeking, name="carts", shards=1)
        with cluster.chaos.explored():
            carts[ANN].add("tea").result()
            carts[ANN].count().result()

    assert "Peeking.count" in str(explore(scenario, runs=1))


def test_actors_and_other_collections_exchange_stored_calls_with_entities(cluster, carts):
    till = cluster.actor(Cart, "till", name="till", durable=True)
    orders = cluster.actors(Cart, name="orders", shards=1)

    def send(_, delay, to, *args):
        sl.call_later(delay, to.add, *args)

    for delay in (0, 1):
        till.run(send, delay, carts[ANN], "from an actor").result()
        carts[ANN].run(send, delay, till, "to an actor").result()
        carts[ANN].run(send, delay, orders[7], "to an order").result()
    cluster.sleep(2)
    assert (carts[ANN].items, till.items, orders[7].items) == (
        ["from an actor"] * 2, ["to an actor"] * 2, ["to an order"] * 2,
    )  # fmt: skip
    for receiver in (orders[7], carts[DISTANT]):
        with pytest.raises(sl.InvalidSpec, match=r"do not fit \w+\[.*\]\.add\(item\)"):
            carts[ANN].run(send, 0, receiver, "one", "too many").result()


@anywhere
def test_a_failed_stored_call_can_be_retried(cluster, carts, other):
    carts[ANN].run(lambda _: sl.call_later(0, sl.collection()[other].add_if_open, item="tea")).result()
    cluster.wait_for_deliveries()
    kill_shards(cluster)
    carts[other].add("open").result()
    (call,) = cluster.failed_calls(carts)
    assert (call.args, call.kwargs) == ((), {"item": "tea"})
    assert len(cluster.failed_calls("carts").retry().retried) == 1
    cluster.wait_for_deliveries()
    assert (carts[other].items, cluster.failed_calls()) == (["open", "tea"], [])


def test_a_timer_runs_once_after_a_crash_unless_it_is_cancelled(cluster, carts):
    for key in (ANN, NEIGHBOUR):
        carts[key].add_later(5, "gift").result()
    carts[DISTANT].give(ANN, "withdrawn", delay=5).result()
    kill_shards(cluster)
    assert [carts[key].cancel().result() for key in (NEIGHBOUR, NEIGHBOUR, DISTANT)] == [True, False, True]
    cluster.sleep(6)
    assert (carts[ANN].items, carts[NEIGHBOUR].items) == (["gift"], [])
    assert not carts[ANN].cancel().result()


@anywhere
def test_only_its_entity_can_cancel_a_timer(carts, other):
    carts[ANN].add_later(5, "gift").result()
    with pytest.raises(NotInProcess, match=rf"Only the entity carts\['{ANN}'\]"):
        carts[other].run(lambda _, timer: timer.cancel(), carts[ANN].timer).result()


@pytest.mark.parametrize("crashes", [False, True])
def test_deleting_an_entity_disarms_its_timers_but_not_its_calls_to_others(cluster, carts, crashes):
    carts[ANN].add_later(5, "gift").result()
    carts[ANN].give(ANN, "through its own proxy", delay=5).result()
    carts[ANN].give(NEIGHBOUR, "farewell", delay=5).result()
    if crashes:
        kill_shards(cluster)
    carts.delete(ANN)
    assert [timer.what for timer in cluster.sandbox("carts-0-of-2").inspect().timers] == [
        f"carts[{NEIGHBOUR!r}].add('farewell')"
    ]
    carts[ANN].add("new").result()
    cluster.sleep(6)
    assert (carts[ANN].items, carts[NEIGHBOUR].items) == (["new"], ["farewell"])


def test_a_failed_timer_is_retried_only_on_the_entity_that_set_it(cluster, carts):
    for key in (ANN, NEIGHBOUR):
        carts[key].run(lambda self: sl.call_later(1, self.add_if_open, "gift")).result()
    cluster.sleep(2)
    carts.delete(NEIGHBOUR)
    for key in (ANN, NEIGHBOUR):
        carts[key].add("open").result()
        carts[key].add_later(100, "later").result()
    assert len(cluster.failed_calls().retry().retried) == 1
    cluster.wait_for_deliveries()
    assert (carts[ANN].items, carts[NEIGHBOUR].items) == (["open", "gift"], ["open"])


def leave(cart):
    cart.add_later(1, "gift")
    cart.give(DISTANT, "farewell")
    return sl.collection().delete(cart.key)


async def leave_async(cart):
    return await leave(cart)


def test_an_entity_can_delete_itself_now_or_later_and_another_by_a_stored_call(cluster, carts):
    assert carts[1].run(leave).result() is True
    assert carts[2].run_async(leave_async).result() is True
    carts[3].add("tea").result()
    carts[4].run(lambda _: [sl.call_later(1, sl.collection().delete, key) for key in (3, 4)]).result()
    cluster.sleep(2)
    assert (carts.keys(), carts[DISTANT].items) == ([DISTANT], ["farewell"] * 2)


async def start_stray_task(cart):
    async def later():
        await asyncio.sleep(0.5)
        try:
            sl.call_later(0, sl.collection()[DISTANT].add, "stray")
        except NotInProcess as error:
            cart.add(str(error))

    asyncio.get_running_loop().create_task(later())


def test_a_task_that_outlives_its_call_cannot_store_a_call_as_the_next_entity(carts):
    carts[ANN].run_async(start_stray_task).result()
    carts[NEIGHBOUR].add_slowly("tea").result()
    assert "background task" in carts[ANN].items[0]
    assert not carts.exists(DISTANT)


# -- Entities that cannot be pickled


def spoil_with_effects(cart):
    cart.cancel()
    cart.add_later(1, "undone")
    cart.give(DISTANT, "undone")
    cart.spoil()


def hold_module(cart):
    cart.format = pickle


@pytest.mark.parametrize("crashes", [False, True])
@pytest.mark.parametrize("prepare", [lambda _: None, hold_module], ids=["record", "inline"])
def test_a_call_that_leaves_its_entity_unpicklable_is_undone_alone(cluster, carts, prepare, crashes):
    carts[ANN].run(prepare).result()
    carts[ANN].add_later(5, "gift").result()
    if crashes:
        kill_shards(cluster)
    calls = [carts[ANN].add("tea"), carts[ANN].run(spoil_with_effects), carts[NEIGHBOUR].add("jam")]
    with pytest.raises(NotSerializable, match=rf"carts\['{ANN}'\].*\.rows.*was undone"):
        calls[1].result()
    assert (calls[2].result(), carts[ANN].items) == (1, ["tea"])
    kill_shards(cluster)
    cluster.sleep(6)
    assert (carts[ANN].items, carts.exists(DISTANT)) == (["tea", "gift"], False)


def test_an_unpicklable_first_call_stored_call_or_timer_fails_alone(cluster, carts):
    with pytest.raises(NotSerializable):
        carts[NEIGHBOUR].spoil().result()
    carts[ANN].run(
        lambda self: (sl.call_later(0, self.spoil), sl.call_later(0, carts[DISTANT].spoil))
    ).result()
    cluster.sleep(1)
    assert (carts.keys(), carts[ANN].items, len(cluster.failed_calls())) == ([ANN], [], 2)


async def spoil_in_background(cart):
    async def later():
        await asyncio.sleep(1)
        cart.spoil()

    cart.add("tea")
    asyncio.get_running_loop().create_task(later())


@pytest.mark.parametrize("next_key", [ANN, NEIGHBOUR], ids=["its own call", "a neighbour's call"])
def test_an_entity_that_a_task_leaves_unpicklable_is_put_back_with_an_alert(cluster, carts, next_key):
    carts[NEIGHBOUR].add("tea").result()
    carts[ANN].run_async(spoil_in_background).result()
    cluster.sleep(1.1)
    assert carts[next_key].add("jam").result() == 2
    kill_shards(cluster)
    assert carts[next_key].items == ["tea", "jam"]
    assert "spoiled" not in carts[ANN].items
    (event,) = cluster.events(kind="state_lost")
    assert f"carts[{ANN!r}]" in event.reason
    assert ".rows" in event.reason


def test_a_method_that_raises_keeps_its_changes_as_in_an_actor(carts):
    with pytest.raises(TypeError):
        carts[ANN].run(lambda self: self.add("tea") + "jam").result()
    assert carts[ANN].items == ["tea"]


# -- The limits


def test_an_entity_runs_one_method_at_a_time_even_at_an_await(cluster, carts):
    slow = carts[ANN].add_slowly("tea", 10)
    waiting = carts[ANN].add("jam")
    assert [carts[key].add("jam").result(timeout=1) for key in (NEIGHBOUR, DISTANT)] == [1, 1]
    with pytest.raises(TimeoutError, match=rf"carts\['{ANN}'\]\.add\(…\), in 'carts-0-of-2'"):
        waiting.result(timeout=5)
    assert (waiting.result(), slow.done()) == (2, True)


@pytest.mark.parametrize("other", [ANN, NEIGHBOUR, DISTANT])
def test_a_direct_call_within_a_collection_is_refused_with_the_remedy(carts, other):
    for use in (lambda one: one.add("tea"), lambda one: one.items):
        with pytest.raises(sl.InvalidSpec, match=r"deadlock; nothing was called.*sl\.call_later\(0, other\."):
            carts[ANN].run(lambda _, use, proxy: use(proxy), use, carts[other]).result()
    assert carts.keys() == []


def test_a_stored_call_of_a_misspelt_method_suggests_the_right_one(carts):
    with pytest.raises(sl.InvalidSpec, match=r"^carts\[1\] has no method 'addd'. Did you mean 'add'"):
        carts[ANN].run(lambda _: sl.call_later(0, sl.collection()[1].addd, "tea")).result()


@pytest.mark.parametrize(
    "use", [lambda own: own.keys(), lambda own: own.exists(1), lambda own: own.delete(1)]
)
def test_an_entity_cannot_query_its_collection(carts, use):
    with pytest.raises(sl.InvalidSpec, match="its own collection"):
        carts[ANN].run(lambda _: use(sl.collection())).result()


def test_an_entity_can_call_another_collection_directly(cluster, carts):
    orders = cluster.actors(Cart, name="orders", shards=1)

    async def order(_, orders):
        return await orders[7].add("tea"), await orders.keys()

    assert carts[ANN].run_async(order, orders).result() == (1, [7])


class Inbox:
    def __init__(self, key):
        self.notes = []

    def send(self, delay, receiver):
        sl.call_later(delay, receiver.note, "hello")

    def note(self, text):
        self.notes.append(text)


@pytest.mark.parametrize("delay", [0, 1])
@pytest.mark.parametrize(
    ("name", "key"), [("here", "ann"), ("here", "ben"), ("there", "ann"), ("there", "ben")]
)
def test_a_stored_call_runs_on_its_receiver_alone(cluster, delay, name, key):
    inboxes = {one: cluster.actors(Inbox, name=one, shards=1) for one in ("here", "there")}
    inboxes["here"]["ann"].send(delay, inboxes[name][key]).result()
    cluster.sleep(5)
    reached = [(one, who) for one in inboxes for who in ("ann", "ben") if inboxes[one][who].notes]
    assert reached == [(name, key)]
