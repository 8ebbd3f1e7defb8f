"""Reaches entities by the name of their collection, for operations and the dashboard.

Unlike a `Collection`, this needs none of the application's classes, and works while some shards are missing or stuck.
"""

# ruff: noqa: SLF001 - a shard is reached through its sandbox's handle

import asyncio
import pickle
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from superlearner.cluster.client.connection.session import Session
from superlearner.cluster.client.sandboxes.handle import SandboxHandle
from superlearner.core.durability.entity_keys import (
    EntityRequest,
    KeyPage,
    KeysRequest,
    MethodsRequest,
    merged,
)
from superlearner.core.durability.shards import (
    DELETE,
    EXISTING,
    TO,
    Key,
    ShardId,
    as_key,
    entity_text,
    missing_shards,
    number_of_shards,
    shard_of,
    shards_by_collection,
)
from superlearner.core.inspection import Inspection, Method
from superlearner.errors import MethodRaised, NoEntity, NoSandbox, SuperlearnerError, did_you_mean
from superlearner.sandbox.calls.actor_messages import PROCESS, Invoke
from superlearner.sandbox.host.reports.json_values import JsonValue
from superlearner.sandbox.payloads.payload import dumps

#: Seconds that a shard has to answer an inspection.
_TIMEOUT = 3.0
#: Seconds for reading a state or deleting an entity, which wait for the running method.
_TURN_TIMEOUT = 10.0
_LOST = "It is missing, with its entities"


class Listing(NamedTuple):
    """A page of the keys of a collection."""

    page: KeyPage
    #: The shards that may hold more, each with the reason why it was not read.
    unreadable: dict[str, str]


class EntityAccess:
    """The collections of one cluster. With an asynchronous session, the methods return awaitables."""

    def __init__(self, session: Session) -> None:
        self._session = session

    def keys(self, shards: list[ShardId], request: KeysRequest) -> Listing:
        """Ask the existing shards of a collection for their keys."""
        return self._session.run(self._keys(shards, request))

    def shards(self, collection: str) -> list[ShardId]:
        """Return the existing shards of a collection; raise `NoSandbox` if there are none."""
        return self._session.run(self._shards(collection))

    def entity(self, shards: list[ShardId], key: Key) -> EntityHandle:
        """Return the handle of an entity, which need not exist. This never returns an awaitable."""
        key = as_key(key)
        number = number_of_shards(shards, None)
        shard = ShardId(shards[0].collection, shard_of(key, number), number)
        if shard not in shards:
            error = NoSandbox(str(shard))
            error.template = (
                "The shard {target!q}, which this key belongs to, is missing; nothing was changed."
            )
            error.advice = "Its entities are lost until you restore a backup."
            raise error
        return EntityHandle(self._session, shard, key)

    async def _shards(self, collection: str) -> list[ShardId]:
        known = shards_by_collection(await self._session.transport.ask("sandboxes"))
        if collection not in known:
            error = NoSandbox(collection)
            error.template = "There is no collection {target!q}."
            error.advice = did_you_mean(collection, known) or "The operation list_collections lists them."
            raise error
        return known[collection]

    async def _keys(self, shards: list[ShardId], request: KeysRequest) -> Listing:
        unreadable = dict.fromkeys(map(str, missing_shards(shards)), _LOST)

        async def read(id: str) -> KeyPage:
            try:
                page: KeyPage = await SandboxHandle(self._session, id)._inspect(
                    pickle.dumps(request), _TIMEOUT
                )
            except SuperlearnerError as error:
                unreadable[id] = error.what().rstrip(".")
                return KeyPage([], 0)
            return page

        pages = await asyncio.gather(*(read(str(shard)) for shard in shards))
        return Listing(merged(pages, request.limit), dict(sorted(unreadable.items())))


class EntityHandle:
    """One entity. Its methods raise `NoEntity` if it does not exist, and return awaitables if its session does."""

    def __init__(self, session: Session, shard: ShardId, key: Key) -> None:
        self._session = session
        self._sandbox: SandboxHandle[Any] = SandboxHandle(session.awaited(), str(shard))
        self.shard = shard
        self.key = key

    def __str__(self) -> str:
        return entity_text((self.shard.collection, self.key))

    def inspect(self, expand: Iterable[str] = ()) -> Inspection:
        """Describe it as `Sandbox.inspect` does an actor, even while its shard is stuck."""
        request = pickle.dumps(EntityRequest(self.key, frozenset(expand)))
        found: Inspection = self._session.run(self._sandbox._inspect(request, _TIMEOUT))
        return found

    def methods(self) -> tuple[Method, ...]:
        """Return the public methods of its class, even if it does not exist."""
        request = pickle.dumps(MethodsRequest())
        found: tuple[Method, ...] = self._session.run(self._sandbox._inspect(request, _TIMEOUT))
        return found

    def json_state(self) -> JsonValue:
        """Return its attributes, once no method occupies its shard."""
        arguments = (PROCESS,), {"attributes": True, "key": self.key}
        work = self._sandbox._request("command", "get_json_state", arguments, _TURN_TIMEOUT)
        state: JsonValue = self._session.run(work)
        return state

    def call_method(
        self,
        method: str,
        args: Iterable[Any],
        kwargs: Mapping[str, Any],
        *,
        create: bool = False,
        **options: Any,
    ) -> Any:
        """Call it as `Sandbox.call_method` does an actor; only with `create` may that create it."""
        addressed = {**kwargs, TO: (self.shard.collection, self.key), EXISTING: not create}
        return self._session.run(self._named(self._sandbox.call_method, method, args, addressed, **options))

    def delete(self) -> None:
        """Delete it with its timers."""
        arguments = dumps(((), {TO: (self.shard.collection, self.key), EXISTING: True}))
        request = Invoke(DELETE, arguments)
        deleted: None = self._session.run(self._named(self._sandbox._invoke, request, _TURN_TIMEOUT, None))
        return deleted

    async def _named(self, call: Any, *args: Any, **options: Any) -> Any:
        """Make a call, and let its error name the entity."""
        try:
            return await call(*args, **options)
        except MethodRaised as error:
            cause = error.__cause__
            if isinstance(cause, NoEntity) and cause.entity == str(self):  # the method never began
                missing = NoEntity(cause.entity)
                missing.advice = cause.advice
                raise missing from None
            error.method = f"{self}.{error.method}"
            error.advice = (
                "The entity keeps any changes that the method made. Check the arguments and its state."
            )
            raise
