"""The keys and the shards of a collection."""

import enum

import pytest
from hypothesis import given
from hypothesis import strategies as st

from superlearner.core.durability import shards
from superlearner.core.durability.shards import ShardId, as_key, number_of_shards, shard_ids, shard_of
from superlearner.core.spec import validate_id
from superlearner.errors import InvalidSpec

keys = st.text(max_size=20) | st.integers()


def test_the_stored_format_never_changes():
    examples = ["ann@example.org", "", "Zoë", "\ud800", 1, "1", -1, 2**127]
    assert [shard_of(key, 256) for key in examples] == [104, 0, 42, 40, 183, 183, 42, 14]
    assert [shard_of(key, 7) for key in examples] == [2, 0, 4, 1, 2, 2, 6, 3]
    assert list(map(str, shard_ids("carts", 2))) == ["carts-0-of-2", "carts-1-of-2"]
    assert (shards.COLLECTION, shards.DEFAULT_SHARDS) == ("superlearner-collection", 8)
    assert (shards.TO, shards.FROM, shards.DELETE) == ("@to", "@from", "@delete")


class Colour(enum.StrEnum):
    RED = "red"


@pytest.mark.parametrize(("key", "exact"), [(Colour.RED, "red"), ("x" * 256,) * 2, (1 - 10**256,) * 2])
def test_a_key_becomes_an_exact_string_or_integer(key, exact):
    assert (type(as_key(key)), as_key(key)) == (type(exact), exact)


@pytest.mark.parametrize("key", [True, 1.0, None, b"ann", ("ann", 1), "x" * 257, -(10**256)], ids=type)
def test_other_keys_are_refused(key):
    with pytest.raises(InvalidSpec, match="nothing was called"):
        as_key(key)


def test_the_longest_name_gives_valid_ids():
    name = shards.validate_name("x" * shards.MAX_NAME)
    last = shard_ids(name, shards.MAX_SHARDS)[-1]
    assert ShardId.parse(validate_id(str(last))) == last
    for invalid in (None, name + "x", "a.b"):
        with pytest.raises(InvalidSpec):
            shards.validate_name(invalid)


def test_only_canonical_ids_are_parsed():
    assert ShardId.parse("a-1-of-2-0-of-3") == ("a-1-of-2", 0, 3)
    assert [ShardId.parse(id) for id in ("carts", "carts-01-of-2", "carts-0-of-0")] == [None] * 3


@pytest.mark.parametrize("number", [0, 257, True, 2.0])
def test_invalid_numbers_of_shards_are_refused(number):
    shards.validate_shards(None)
    with pytest.raises(InvalidSpec, match="from 1 to 256"):
        shards.validate_shards(number)


def test_the_number_of_shards_cannot_change():
    assert (number_of_shards([], None), number_of_shards([], 3)) == (8, 3)
    found = [*shard_ids("carts", 8)[:3], *shard_ids("carts", 2)]
    assert (number_of_shards(found, None), number_of_shards(found, 8)) == (2, 8)
    with pytest.raises(InvalidSpec, match="has shards=2, which cannot change to 4"):
        number_of_shards(found, 4)


@given(keys, keys, st.integers(min_value=1))
def test_a_reader_sees_no_part_of_a_key(one, other, length):
    entities, rest = shards.split_entities(
        {shards.TO: ("carts", one, 5), shards.FROM: ("a-b", other), "n": 1}
    )
    assert rest == {"n": 1}
    assert (
        shards.without_keys(f"{entities.method('@delete')} of {entities.sender}")
        == "carts[…].delete of a-b[…]"
    )
    assert shards.without_keys(entities.receiver[: len("carts['") + length]) == "carts[…]"
    assert shards.split_entities({})[0].method("add") == "add"
