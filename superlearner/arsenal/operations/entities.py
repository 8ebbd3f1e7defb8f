"""Entities: list collections and their keys, and read, call or delete one entity."""

# ruff: noqa: SLF001 - the cluster's side of these operations is not public

import asyncio
import json
from typing import Annotated, Any

from superlearner.arsenal.access import caller_access, sees_attributes
from superlearner.arsenal.audit import Hidden
from superlearner.arsenal.json_values import AS_JSON
from superlearner.arsenal.keys import KEY_SPELLING, EntityKey
from superlearner.arsenal.operation import AwaitedCluster, Field, Params, Result, operation
from superlearner.arsenal.operations.messages import CALL_ERRORS, VALUE_ERRORS, Call, Returned, make_call
from superlearner.arsenal.results.listing import Next, Page, Total, page
from superlearner.core.durability.entity_keys import KeysRequest
from superlearner.core.durability.shards import (
    MAX_KEY,
    MAX_NAME,
    Key,
    ShardId,
    number_of_shards,
    shards_by_collection,
)
from superlearner.core.inspection import PendingTimer
from superlearner.errors import (
    CallTimeout,
    InvalidSpec,
    MessageTooLarge,
    NoEntity,
    NoSandbox,
    NotDurable,
    NotSerializable,
    SandboxDown,
)
from superlearner.sandbox.host.reports.json_values import JsonValue

_COLLECTION = "/distributed/collections/{collection}"
_ERRORS = (*VALUE_ERRORS, NoEntity, SandboxDown, InvalidSpec)
#: A cursor is a key as JSON, in which a character takes up to twelve.
_MAX_CURSOR = 12 * MAX_KEY + 2
_CURSOR_PATTERN = rf'^(0|-?[1-9][0-9]{{0,{MAX_KEY - 1}}}|"([ !#-\[\]-~]|\\["\\bfnrt]|\\u[0-9a-f]{{4}})*")$'

Unreadable = Annotated[
    dict[str, str], Field(description="The shards whose entities are left out, and why they were not read.")
]

# -- Collections ------------------------------------------------------------------------------------


class CollectionRow(Result):
    """One collection."""

    name: str
    shards: int = Field(description="The number of shards that it was declared with.")
    entities: int
    unreadable: Unreadable


class CollectionList(Result):
    """Collections, sorted by name."""

    collections: list[CollectionRow]
    total: Total
    next: Next


@operation("GET", "/distributed/collections", access="read", timeout=30.0)
async def list_collections(cluster: AwaitedCluster, params: Page) -> CollectionList:
    """List the collections, with their numbers of entities."""

    async def row(shards: list[ShardId]) -> CollectionRow:
        found, unreadable = await cluster._entities.keys(shards, KeysRequest())
        return CollectionRow(
            name=shards[0].collection,
            shards=number_of_shards(shards, None),
            entities=found.total,
            unreadable=unreadable,
        )

    known = shards_by_collection(await cluster.sandboxes())
    names, after, total = page(known, params, key=str)
    rows = await asyncio.gather(*(row(known[name]) for name in names))
    return CollectionList(collections=rows, total=total, next=after)


class OneCollection(Params):
    """One collection."""

    collection: str = Field(
        description="The collection's name.", min_length=1, max_length=MAX_NAME, examples=["carts"]
    )


class KeyQuery(Page, OneCollection):
    """Filters for the keys of a collection."""

    prefix: Annotated[str, Hidden()] = Field(
        "",
        max_length=MAX_KEY,
        description="Only the keys that begin with this; an integer matches by its digits.",
        examples=["an"],
    )
    cursor: Annotated[str | None, Hidden()] = Field(
        None, max_length=_MAX_CURSOR, pattern=_CURSOR_PATTERN, description="`next` of the previous response."
    )


class KeyList(Result):
    """Keys, sorted by their text."""

    keys: list[int | str]
    total: Total
    next: Next
    unreadable: Unreadable


@operation(
    "POST", f"{_COLLECTION}/key-searches", access="operate", timeout=30.0, idempotent=True, errors=[NoSandbox]
)
async def list_keys(cluster: AwaitedCluster, params: KeyQuery) -> KeyList:
    """List the keys of a collection that have a prefix, also while a shard hangs.

    It changes nothing, but `read` access does not include keys, which often name people.
    """
    last = None if params.cursor is None else json.loads(params.cursor)
    request = KeysRequest(params.prefix, last, params.limit + 1)
    shards = await cluster._entities.shards(params.collection)
    found, unreadable = await cluster._entities.keys(shards, request)
    keys = found.keys[: params.limit]
    after = json.dumps(keys[-1]) if len(found.keys) > len(keys) else None
    return KeyList(keys=list(map(_encodable, keys)), total=found.total, next=after, unreadable=unreadable)


def _encodable(key: Key) -> Key:
    return key.encode(errors="backslashreplace").decode() if isinstance(key, str) else key


# -- One entity -------------------------------------------------------------------------------------


class OneEntity(OneCollection):
    """One entity."""

    key: EntityKey = Field(description=f"The entity's key. {KEY_SPELLING}", examples=["ann"])


async def _entity(cluster: AwaitedCluster, params: OneEntity) -> Any:
    return cluster._entities.entity(await cluster._entities.shards(params.collection), params.key)


class EntityState(Result):
    """One entity."""

    shard: str = Field(description="The id of the sandbox that holds it.")
    value: Any = Field(description=AS_JSON)
    in_words: list[str] = Field(description="Paths that have no JSON form, such as $.log[0].")
    timers: list[PendingTimer] = Field(description="Its next 20 timers; `read` access omits their methods.")


@operation("GET", f"{_COLLECTION}/entity", access="read", timeout=30.0, errors=_ERRORS)
async def get_entity(cluster: AwaitedCluster, params: OneEntity) -> EntityState:
    """Return an entity's state and timers.

    The state has the same form as an actor's in `get_process_state`: with `read` access, it is the name of its class.
    If one of its methods is waiting at an `await`, the state is that from before the call.
    `in_words` lists the parts that have no JSON form, and so appear as text.
    """
    entity = await _entity(cluster, params)
    found = await entity.inspect()
    if not sees_attributes(caller_access.get()):
        found = found.redacted()
        state = JsonValue(found.behaviour, ["$"])
    else:
        try:
            state = await entity.json_state()
        except CallTimeout, MessageTooLarge, NotSerializable:
            state = JsonValue({row.key: row.text for row in found.state}, ["$"])
    return EntityState(
        shard=str(entity.shard), value=state.value, in_words=state.in_words, timers=list(found.timers)
    )


class EntityCall(Call, OneEntity):
    """A call of an entity's method."""

    create: bool = Field(False, description="Whether to create the entity if it does not exist.")


@operation("POST", f"{_COLLECTION}/calls", access="operate", timeout=90.0, errors=[*_ERRORS, *CALL_ERRORS])
async def call_entity(cluster: AwaitedCluster, params: EntityCall) -> Returned:
    """Call a public method of an entity, and return its result.

    So that a mistyped key creates nothing, a missing entity is an error unless you pass `create`. If the method raises
    an exception, the error is `method_raised`. `in_words` lists the parts of the reply that have no JSON form, and so
    appear as text.
    """
    return await make_call(await _entity(cluster, params), params, create=params.create)


@operation(
    "DELETE",
    f"{_COLLECTION}/entity",
    access="operate",
    timeout=30.0,
    dangerous=True,
    errors=[*_ERRORS, NotDurable],
)
async def delete_entity(cluster: AwaitedCluster, params: OneEntity) -> None:
    """Delete an entity with its state and timers; a program's next call to it creates a new one."""
    entity = await _entity(cluster, params)
    await entity.delete()
