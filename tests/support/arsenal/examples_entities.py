"""Examples of the operations on collections and entities."""

from tests.support.arsenal.arsenal_kit import Example, World
from tests.support.cluster.entities import Cart

ODD = "a/b <i>é</i> 50%+"


def a_collection(world: World):
    name = world.fresh()
    carts = world.stored = world.cluster.actors(Cart, name=name, shards=1)
    world.afterwards(carts.destroy)
    for key in (1, "1", "12", ODD):
        carts[key].add(repr(key)).result()
    return {"collection": name}


def any_collection(world: World):
    a_collection(world)
    return {}


def has_its_size(world: World, result, given) -> None:
    assert [(row["shards"], row["entities"], row["unreadable"]) for row in result["collections"]] == [
        (1, 4, {})
    ]


def a_prefix(world: World):
    return {**a_collection(world), "prefix": "1", "limit": 2}


def come_in_pages(world: World, result, given) -> None:
    assert (result["keys"], result["total"]) == ([1, "1"], 3)
    assert world.cluster.ops.list_keys(**given, cursor=result["next"]).keys == ["12"]


def an_odd_key(world: World):
    return {**a_collection(world), "key": ODD}


def is_read(world: World, result, given) -> None:
    assert result["shard"] == f"{given['collection']}-0-of-1"
    assert result["value"] in ("Cart", {"key": ODD, "items": [repr(ODD)]})  # REST has a read token


def a_call(world: World):
    return {**a_collection(world), "key": 1, "method": "add", "args": ["tea"], "request_id": "first"}


def is_added_once(world: World, result, given) -> None:
    assert result["reply"] == world.cluster.ops.call_entity(**given).reply == 2
    assert (world.stored[1].items, world.stored["1"].items) == (["1", "tea"], ["'1'"])


def is_deleted(world: World, result, given) -> None:
    assert set(world.stored.keys()) == {1, "1", "12"}


EXAMPLES = {
    "list_collections": Example(any_collection, has_its_size),
    "list_keys": Example(a_prefix, come_in_pages),
    "get_entity": Example(an_odd_key, is_read),
    "call_entity": Example(a_call, is_added_once),
    "delete_entity": Example(an_odd_key, is_deleted),
}
