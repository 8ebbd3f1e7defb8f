"""Declaring, finding, reloading and destroying a collection."""

import asyncio
import itertools

import pytest

import superlearner as sl
from superlearner.cluster.client.actors.collection_declaration import CollectionDeclaration
from superlearner.cluster.client.sandboxes.first_shard import FirstShard
from superlearner.core.durability.shards import shard_of
from superlearner.errors import ReloadFailed
from superlearner.sandbox.actors.shard import Shard, current_turn
from tests.support.cluster.entities import ANN, DISTANT, SHARDS, Cart

pytestmark = pytest.mark.slow_after(1)


def ids(cluster):
    return [info.id for info in cluster.sandboxes()]


class Discounted(Cart):
    def total(self):
        return 2 * len(self.items)


def test_the_stored_names_never_change(cluster, carts):
    application = cluster._session.ask("application", sandbox="carts-1-of-2")
    assert b"superlearner.sandbox.host.shard_server" in application
    assert b"ShardServer" in application
    assert type(cluster.sandbox("carts-1-of-2").get_state("actor")) is Shard
    assert Shard.__module__ == "superlearner.sandbox.host.shard"
    assert Shard._fields == ("entity_class", "entities", "generations", "marks")
    classes = [type(proxy) for proxy in (carts, carts[1], carts[1].add)]
    assert {cls.__module__ for cls in classes} == {"superlearner.cluster.client.collection"}
    assert [cls.__name__ for cls in classes] == ["Collection", "Entity", "_Method"]


def test_a_second_declaration_says_what_happens_to_the_first(cluster, carts):
    carts[ANN].add("tea").result()
    with pytest.raises(sl.SandboxExists, match=r"It is a collection.*if_exists"):
        cluster.actors(Cart, name="carts")
    assert cluster.actors(Cart, name="carts", get_if_exists=True)[ANN].items == ["tea"]
    assert cluster.actors(Discounted, name="carts", if_exists="reload")[ANN].total().result() == 2
    assert carts[ANN].total().result() == 2  # the old proxy finds the new method
    assert cluster.actors(Cart, name="carts", shards=1, if_exists="replace").keys() == []
    assert ids(cluster) == ["carts-0-of-1"]
    with pytest.raises(sl.NoSandbox):
        carts[ANN].add("lost").result()


@pytest.mark.parametrize("options", [{}, {"if_exists": "reload"}, {"get_if_exists": True}])
def test_another_number_of_shards_is_refused(cluster, carts, options):
    with pytest.raises(sl.InvalidSpec, match="has shards=2, which cannot change to 3"):
        cluster.actors(Cart, name="carts", shards=3, **options)
    assert len(ids(cluster)) == SHARDS


class Started(Cart):
    def __actor_start__(self): ...


class Stopped(Cart):
    def __actor_stop__(self): ...


class Keyless:
    pass


@pytest.mark.parametrize(
    ("cls", "options", "why"),
    [
        (Started, {}, "__actor_start__, which would never run"),
        (Stopped, {}, "__actor_stop__, which would never run"),
        (Cart, {"max_concurrency": 2}, "no max_concurrency"),
        (Cart, {"durable": False}, "always durable"),
        (Cart, {"shard": 2}, "Did you mean 'shards'"),
        (Cart, {"name": None}, "needs a name"),
        (Cart, {"max_restarts": -1}, "max_restarts"),
        (Keyless, {}, r"Define __init__\(self, key\)"),
        (print, {}, "not a class"),
    ],
)
def test_an_invalid_declaration_replaces_nothing(cluster, carts, cls, options, why):
    carts[ANN].add("tea").result()
    with pytest.raises(sl.InvalidSpec, match=why):
        cluster.actors(cls, **{"name": "carts", "if_exists": "replace", **options})
    assert carts.keys() == [ANN]


def test_a_reload_of_one_shard_cannot_add_a_hook(cluster, carts):
    with pytest.raises(ReloadFailed, match="would never run"):
        cluster.sandbox("carts-0-of-2").reload(Started)


def test_a_destroyed_collection_is_gone(cluster, carts):
    carts[ANN].add("tea").result()
    carts.destroy()
    carts.destroy()
    with pytest.raises(sl.NoSandbox, match="There is no collection 'carts'"):
        cluster.actors("carts")
    assert cluster.actors(Cart, name="carts", shards=SHARDS).keys() == []


@pytest.mark.parametrize("lost", ["carts-0-of-2", "carts-1-of-2"])
def test_a_destroyed_shard_is_never_recreated_even_if_the_others_are_empty(cluster, carts, lost):
    for id in ids(cluster):
        cluster.chaos.kill_sandbox(id)
    cluster.destroy_sandbox(lost)
    for options in ({}, {"if_exists": "reload"}, {"get_if_exists": True}):
        with pytest.raises(sl.NoSandbox, match=f"has lost {lost}"):
            cluster.actors(Cart, name="carts", **options)
    with pytest.raises(sl.NoSandbox, match=f"has lost {lost}"):
        cluster.actors("carts")
    assert lost not in ids(cluster)
    assert cluster.actors(Cart, name="carts", if_exists="replace")[ANN].add("tea").result() == 1


@pytest.mark.parametrize(
    ("shards", "why"), [(2, "lacks carts-1-of-2.*have not responded"), (3, "has lost carts-2-of-3")]
)
def test_a_lost_shard_is_reported_while_another_is_stuck(cluster, shards, why):
    carts = cluster.actors(Cart, name="carts", shards=shards)
    cluster.destroy_sandbox(ids(cluster)[-1])
    cluster.sandbox(ids(cluster)[0]).suspend("actor")
    stuck = carts[next(key for key in itertools.count() if shard_of(key, shards) == 0)].add("tea")
    cluster.sleep(1)
    with pytest.raises(sl.NoSandbox, match=why):
        cluster.actors("carts")
    assert not stuck.done()


def test_a_rerun_completes_a_collection_whose_first_shard_is_slow_to_respond(cluster, monkeypatch):
    async def fail(*_, **__):
        raise TimeoutError

    async def respond_late(*_, **__):
        monkeypatch.undo()
        await asyncio.sleep(10)

    monkeypatch.setattr(CollectionDeclaration, "_ask", fail)
    with pytest.raises(TimeoutError):
        cluster.actors(Cart, name="carts", shards=SHARDS)
    monkeypatch.setattr(CollectionDeclaration, "_ask", respond_late)
    cluster.actors(Cart, name="carts", if_exists="reload")
    cluster.destroy_sandbox("carts-0-of-2")
    with pytest.raises(sl.NoSandbox, match="has lost carts-0-of-2"):
        cluster.actors(Cart, name="carts", if_exists="reload")


def interrupted_after(cluster, seconds, cls, **options):
    """Return whether a declaration was cancelled, as Ctrl-C cancels it."""

    async def declare():
        task = asyncio.ensure_future(cluster.awaited().actors(cls, name="carts", shards=SHARDS, **options))
        await asyncio.wait([task], timeout=seconds)
        return task.cancel() or task.result() is None

    is_interrupted = cluster.run(declare())
    cluster.sleep(0.5)
    return is_interrupted


def test_an_interrupted_creation_is_finished_by_a_rerun_with_edited_code(cluster):
    left = set()
    for step in itertools.count():
        if not interrupted_after(cluster, 0.03 * step, Cart):
            break
        left.add(len(ids(cluster)))
        carts = cluster.actors(Discounted, name="carts", shards=SHARDS, if_exists="reload")
        assert [carts[key].total().result() for key in (ANN, DISTANT)] == [0, 0]
        carts.destroy()
    assert left == {0, 1, 2}


def test_an_unfinished_collection_is_not_found_and_needs_no_if_exists(cluster):
    with pytest.raises(sl.SuperlearnerError):
        cluster.actors(Cart, name="carts", shards=4, anti_affinity={"x": "y"}, labels={"x": "y"})
    assert len(ids(cluster)) == 3
    with pytest.raises(sl.NoSandbox, match="declare it again"):
        cluster.actors("carts")
    cluster.add_node()
    assert cluster.actors(Cart, name="carts").keys() == []


async def declare_twice(cluster, delay, shards):
    async def declare(delay, shards):
        await asyncio.sleep(delay)
        return await cluster.actors(Cart, name="carts", shards=shards, if_exists="reload")

    return await asyncio.gather(declare(0, SHARDS), declare(delay, shards), return_exceptions=True)


@pytest.mark.parametrize("delay", [0, 0.01, 0.03, 0.05, 0.1])
def test_two_programs_can_declare_it_concurrently(cluster, delay):
    both = cluster.run(declare_twice(cluster.awaited(), delay, SHARDS))
    assert [carts[ANN].add("tea").result() for carts in both] == [1, 2]


@pytest.mark.parametrize("delay", [0, 0.05])
def test_concurrent_declarations_never_leave_two_numbers_of_shards(cluster, delay):
    outcomes = cluster.run(declare_twice(cluster.awaited(), delay, 3))
    assert any(isinstance(outcome, sl.InvalidSpec) for outcome in outcomes)
    assert len(ids(cluster)) in (0, 2, 3)
    assert cluster.actors(Cart, name="carts", if_exists="reload")[ANN].add("tea").result() == 1


def release(number):
    names = {"__name__": "__main__"}
    exec(f"class Cart:\n def __init__(self, key): pass\n def release(self): return {number}", names)
    return names["Cart"]


def race(cluster, delay, options, pause=0):
    """Declare two releases concurrently, and return the outcomes. The first program pauses after each shard."""
    manager = cluster.awaited()
    declare_actor = manager._declare_actor

    def slowly(new, first):
        proxy = yield from declare_actor(new, first)
        yield asyncio.sleep(pause if new.cls is classes[0] else 0)
        return proxy

    async def declare(delay, cls):
        await asyncio.sleep(delay)
        return await manager.actors(cls, name="carts", shards=4, **options)

    async def both():
        return await asyncio.gather(
            declare(0, classes[0]), declare(delay, classes[1]), return_exceptions=True
        )

    classes = release(1), release(2)
    manager._declare_actor = slowly
    return cluster.run(both())


def releases(cluster):
    carts = cluster.actors("carts")
    return {carts[key].release().result() for key in range(16)}


races = pytest.mark.parametrize(("delay", "pause"), [(0, 0), (1.5, 1)])


@races
def test_the_loser_of_two_creations_gets_the_error_of_an_actor(cluster, delay, pause):
    winner, loser = race(cluster, delay, {}, pause)
    assert (type(winner), type(loser), releases(cluster)) == (sl.Collection, sl.SandboxExists, {1})
    assert loser.id == "carts"


@races
@pytest.mark.parametrize(("options", "kept"), [({"get_if_exists": True}, 1), ({"if_exists": "reload"}, 2)])
def test_two_creations_leave_one_version_of_the_code(cluster, delay, pause, options, kept):
    assert [type(outcome) for outcome in race(cluster, delay, options, pause)] == [sl.Collection] * 2
    assert releases(cluster) == {kept}


def test_a_reload_that_another_one_overtakes_changes_no_more_shards(cluster):
    cluster.actors(release(0), name="carts", shards=4)
    race(cluster, 1.5, {"if_exists": "reload"}, pause=1)
    assert releases(cluster) == {2}


@pytest.mark.parametrize("taken", ["carts", "carts-1-of-2"])
def test_an_ordinary_actor_is_never_taken_for_a_collection(cluster, taken):
    actor = cluster.actor(Cart, "plain", name=taken)
    with pytest.raises(sl.SandboxExists, match=f"'{taken}'.*not part of a collection"):
        cluster.actors(Cart, name="carts", shards=SHARDS, if_exists="replace")
    with pytest.raises(sl.NoSandbox, match="no collection"):
        cluster.actors("carts")
    assert (actor.key, ids(cluster)) == ("plain", [taken])


def test_a_later_actor_with_its_name_does_not_lock_a_collection_out(cluster, carts):
    cluster.actor(Cart, "plain", name="carts")
    assert cluster.actors(Cart, name="carts", if_exists="reload") == carts


def test_a_later_actor_with_its_name_does_not_hide_its_failed_calls(cluster, carts):
    actor = cluster.actor(Cart, "plain", name="carts", durable=True)
    for holder in (actor, carts[ANN]):
        holder.run(lambda self: sl.call_later(0, self.add_if_open, "tea")).result()
    cluster.sleep(1)
    assert [call.holder for call in cluster.failed_calls("carts")] == ["carts", "carts-0-of-2"]
    assert [call.holder for call in cluster.failed_calls(actor)] == ["carts"]
    assert [call.holder for call in cluster.failed_calls(carts)] == ["carts-0-of-2"]


@pytest.mark.parametrize("if_exists", ["replace", "reload"])
def test_a_shard_cannot_be_declared_as_an_actor(cluster, carts, if_exists):
    carts[ANN].add("tea").result()
    with pytest.raises(sl.SandboxExists, match="is a shard of the collection 'carts'"):
        cluster.actor(Cart, "plain", name="carts-0-of-2", durable=True, if_exists=if_exists)
    assert carts[ANN].items == ["tea"]


def test_a_collection_can_be_found_while_a_shard_is_stuck(cluster, carts):
    cluster.sandbox("carts-0-of-2").suspend("actor")
    assert cluster.actors("carts")[DISTANT].add("jam").result(timeout=1) == 1


class Counted(Discounted):
    def __setstate__(self, saved):
        vars(self).update(saved, conversions=saved.get("conversions", 0) + 1)
        if "poison" in self.items:
            raise ValueError("poisoned")


def test_a_failed_reload_names_the_versions_and_is_finished_by_declaring_again(cluster, carts, monkeypatch):
    monkeypatch.setattr(FirstShard, "try_later_shards", lambda *_: ())  # as if the poison came after that
    carts[ANN].add("tea").result()
    carts[DISTANT].add("poison").result()
    with pytest.raises(ReloadFailed, match="poisoned") as raised:
        cluster.actors(Counted, name="carts", if_exists="reload", accept_edits=[Counted])
    assert "carts-0-of-2: version 2, as declared\n  carts-1-of-2: version 1, failed" in str(raised.value)
    assert "as before" not in str(raised.value)
    assert not raised.value.definite
    assert carts[ANN].conversions == 1

    carts[DISTANT].run(lambda self: self.items.clear()).result()
    carts = cluster.actors(Counted, name="carts", if_exists="reload", accept_edits=[Counted])
    assert (carts[ANN].conversions, carts[DISTANT].conversions) == (1, 1)


class Basket:
    def __init__(self, key): ...


def test_a_class_with_another_name_must_have_the_old_methods(cluster, carts):
    with pytest.raises(sl.InvalidSpec, match="has no method add"):
        cluster.actors(Basket, name="carts", if_exists="reload")


class Generous(Cart):
    def add(self, item, times=1):
        self.items += [item] * times

    def treat(self):
        sl.call_later(0, self.friend.add, "gift", times=2)
        sl.call_later(0, self.friend.thank)

    def thank(self):
        self.add("thanks")


def test_timers_and_stored_proxies_follow_a_reload(cluster, carts):
    carts[ANN].run(lambda self, friend: setattr(self, "friend", friend), carts[DISTANT]).result()
    carts[ANN].add_later(50, "timer").result()
    carts = cluster.actors(Generous, name="carts", if_exists="reload")
    carts[ANN].treat().result()
    cluster.sleep(50)
    assert (carts[ANN].items, carts[DISTANT].items) == (["timer"], ["gift", "gift", "thanks"])


def count_inline(_):
    return len(current_turn.get()._shard.entities._inline)


def test_entities_with_timers_keep_their_own_records_after_a_reload(cluster):
    carts = cluster.actors(Cart, name="carts", shards=1)
    for call in [carts[number].add_later(1000, "gift") for number in range(100)]:
        call.result()
    carts = cluster.actors(Generous, name="carts", if_exists="reload")
    carts[0].add("tea").result()
    assert carts[0].run(count_inline).result() == 0


def test_the_proxy_of_a_replaced_collection_says_what_has_happened(cluster, carts):
    sender = cluster.actor(Cart, "sender", durable=True)
    cluster.actors(Cart, name="carts", shards=3, if_exists="replace")
    with pytest.raises(sl.NoSandbox, match=r"collection was replaced\. .*cluster\.actors\('carts'\)"):
        carts[ANN].add("tea").result()
    sender.run(lambda _, cart: sl.call_later(0, cart.add, "tea"), carts[ANN]).result()
    with pytest.raises(TimeoutError, match="collection was replaced"):
        cluster.wait_for_deliveries(timeout=5)


def test_differences_are_reported_once_for_the_collection(cluster, carts, caplog):
    cluster.actors(Discounted, name="carts", get_if_exists=True, max_restarts=9)
    assert [message.split()[1:5] for message in caplog.messages] == [
        ["collection", "'carts'", "has", "another"],
        ["collection", "'carts'", "already", "exists,"],
    ]


def test_a_reload_restarts_and_names_the_shard_that_hangs(cluster, carts, caplog):
    class Fixed(Cart):
        async def add_slowly(self, item, seconds):
            self.add(item)

    carts[DISTANT].run(lambda self: sl.call_later(0, self.add_slowly, "tea", 10_000)).result()
    carts = cluster.actors(Fixed, name="carts", if_exists="reload")
    cluster.sleep(1)
    assert carts[DISTANT].items == ["tea"]
    assert "sandbox 'carts-1-of-2' was still in a stored call or timer" in caplog.text
