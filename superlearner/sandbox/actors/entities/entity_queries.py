"""What a shard tells an operator about its entities. Like the inspector that calls it, this only reads."""

from typing import Any

from superlearner.core.durability.entity_keys import KeyPage, KeysRequest, key_text, page_of, twin_of
from superlearner.core.durability.shards import Key, ShardId, entity_text
from superlearner.errors import NoEntity, SandboxDown
from superlearner.pickling.objects.durable_dict import peek, peek_items
from superlearner.sandbox.actors.shard import Shard


def size_text(entities: int) -> str:
    """Return a number of entities in words.

    >>> size_text(1), size_text(12500)
    ('1 entity', '12,500 entities')
    """
    return f"{entities:,} {'entity' if entities == 1 else 'entities'}"


def keys_of(process: Any, request: KeysRequest) -> KeyPage:
    """Return a page of the keys of a shard's process."""
    shard = _shard_of(process)
    if request == KeysRequest():
        return KeyPage([], len(shard.entities))
    return page_of([key for key, _ in _items(shard)], request)


def entity_of(process: Any, key: Key) -> Any:
    """Return an entity of a shard's process, which the caller must neither change nor keep."""
    shard = _shard_of(process)
    try:
        return peek(shard.entities, key)
    except KeyError:
        id = ShardId.parse(process.kernel.sandbox)
        assert id is not None
        raise no_entity(shard, id.collection, key) from None


def no_entity(shard: Shard, collection: str, key: Key) -> NoEntity:
    """Return the error for a missing entity; the caller may have meant the same digits as the other type."""
    error = NoEntity(entity_text((collection, key)))
    if (twin := twin_of(key)) in shard.entities:
        kind = "an integer" if isinstance(twin, int) else "a string"
        error.advice = (
            f"There is {entity_text((collection, twin))}, whose key is {kind}. In a command, a URL or the "
            f"dashboard, that key is {key_text(twin)}."
        )
    return error


def between_calls(process: Any, key: Key | None) -> Any:
    """Return an entity as `entity_of` does, or all by the texts of their keys, without the changes of waiting methods.

    It runs their ``__setstate__``, so call it only between two messages.
    """
    copies = process.server.before_waiting_calls(key)
    if key is not None:
        return copies[key] if copies else entity_of(process, key)
    return {
        key_text(key).encode(errors="backslashreplace").decode(): copies.get(key, entity)
        for key, entity in _items(process.state)
    }


def _items(shard: Shard) -> list[tuple[Key, Any]]:
    # Copied in one step, because a method may be adding an entity in the actor's thread.
    return list(peek_items(shard.entities))


def _shard_of(process: Any) -> Shard:
    state = process.state
    if type(state) is not Shard:
        raise SandboxDown(process.kernel.sandbox, "starting")
    return state
