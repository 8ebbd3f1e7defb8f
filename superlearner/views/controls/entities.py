"""The Entities tab of a shard's details. It covers the whole collection, whichever shard is selected."""

import time
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, suppress

from superlearner.core.durability.entity_keys import KeysRequest
from superlearner.core.durability.failed_calls import SHOWN_BYTES, PageRequest
from superlearner.core.durability.shards import EntityFilter, ShardId, number_of_shards, shards_by_collection
from superlearner.errors import NoEntity, SuperlearnerError
from superlearner.sandbox.actors.entities.entity_queries import size_text
from superlearner.views.controls.access import Access
from superlearner.views.controls.failed_calls import MAX_SHOWN, entity_rows, holders
from superlearner.views.controls.payloads import EntityDetails, EntityLink, FailedCallRows, KeyRows
from superlearner.views.controls.subjects import ControlledCluster, ControlledEntity
from superlearner.views.controls.typed_keys import as_typed, typed_key
from superlearner.views.text.error_text import explain
from superlearner.views.text.numbers import count

#: The number of keys that are listed.
MAX_KEYS = 30
#: Seconds for which a list of keys is reused, as each shard has to go through all its keys.
_KEYS_AGE = 5.0


def entity_at(cluster: ControlledCluster, collection: str, text: str) -> ControlledEntity:
    """Return the entity with the key that a user has typed."""
    entities = cluster._entities  # noqa: SLF001
    return entities.entity(entities.shards(collection), typed_key(text))


def entities_with_key(cluster: ControlledCluster, text: str) -> list[EntityLink]:
    """Return the entities of all collections with the key that a user has typed, as far as their shards respond."""
    key = typed_key(text)
    found: list[EntityLink] = []
    for name, shards in shards_by_collection(cluster.live_snapshot.snapshot.sandbox_rows.values()).items():
        with suppress(SuperlearnerError):
            entity = cluster._entities.entity(shards, key)  # noqa: SLF001
            if not _failed_calls(cluster, entity, 0)["total"]:  # which may be all that there is of it
                entity.inspect(())
            found.append({"name": str(entity), "collection": name, "key": as_typed(key)})
    return found


def _failed_calls(cluster: ControlledCluster, entity: ControlledEntity, max_size: int) -> FailedCallRows:
    """Read the calls to and from an entity. Any actor or shard may hold those that it has sent."""
    wanted = EntityFilter(entity.shard.collection, entity.key)
    request = PageRequest(max_size=max_size, limit=MAX_SHOWN, entities=wanted)
    pages = {}
    unreadable = {}
    for id in holders(cluster.live_snapshot.snapshot):
        try:
            pages[id] = cluster.sandbox(id)._failed_page(request)  # noqa: SLF001
        except SuperlearnerError as error:
            unreadable[id] = error.what().rstrip(".")
    return entity_rows(pages, unreadable)


class CollectionDetails:
    """Reads the keys or one entity of a collection, repeatedly; `reading` records the call of an operation."""

    def __init__(
        self,
        cluster: ControlledCluster,
        name: str,
        access: Access,
        reading: Callable[[str], AbstractContextManager[object]],
    ) -> None:
        self._cluster = cluster
        self._entities = cluster._entities  # noqa: SLF001
        self._name = name
        self._access = access
        self._reading = reading
        self._listed: KeyRows | None = None
        self._listed_at = 0.0

    def _shards(self) -> list[ShardId]:
        rows = self._cluster.live_snapshot.snapshot.sandbox_rows.values()
        return shards_by_collection(rows).get(self._name) or self._entities.shards(self._name)

    def keys(self, typed: str) -> KeyRows:
        """Return the first keys that begin with what the user has typed."""
        listed = self._listed
        if listed is None or listed["typed"] != typed or time.monotonic() - self._listed_at > _KEYS_AGE:
            listed = self._listed = self._list(typed)
            self._listed_at = time.monotonic()
        return listed

    def _list(self, typed: str) -> KeyRows:
        shards = self._shards()
        refusal = self._access.refusal("list_keys")
        request = KeysRequest() if refusal else KeysRequest(str(typed_key(typed)), limit=MAX_KEYS)
        with self._reading("list_collections" if refusal else "list_keys"):
            page, unreadable = self._entities.keys(shards, request)
            if not page.total and request.prefix.startswith(("'", '"')):  # the quote is not closed yet
                request = request._replace(prefix=request.prefix[1:])
                page, unreadable = self._entities.keys(shards, request)

        if request.prefix:
            summary = (
                f"{page.total:,} {'key' if page.total == 1 else 'keys'} of {self._name} with this prefix."
            )
        else:
            parts = count(number_of_shards(shards, None), "shard")
            summary = f"{self._name} has {size_text(page.total)} in {parts}."
        if refusal:
            summary += f" Their keys are hidden. {refusal}"
        elif page.total > len(page.keys):
            summary += f" These are the first {len(page.keys)}."
        return {
            "typed": typed,
            "keys": list(map(as_typed, page.keys)),
            "summary": summary,
            "warnings": [f"{shard} is left out: {why}." for shard, why in unreadable.items()],
        }

    def entity(self, typed: str, expand: Sequence[str]) -> EntityDetails:
        """Return an entity's state, timers and failed calls. Those calls may outlive it."""
        self._listed = None  # the user may delete it
        refusal = self._access.refusal("call_entity")
        details: EntityDetails = {"typed": typed, "refusal": refusal}
        try:
            entity = self._entities.entity(self._shards(), typed_key(typed))
            details["name"] = str(entity)
            details["shard"] = str(entity.shard)
            with self._reading("list_failed_calls"):
                details["failed"] = _failed_calls(self._cluster, entity, 0 if refusal else SHOWN_BYTES)
            with self._reading("get_entity"):
                found = entity.inspect(expand)
        except SuperlearnerError as error:
            if error.advice == NoEntity.advice:  # which names an operation
                error.advice = "Check the key, or type only its beginning to list the keys."
            details["unavailable"] = explain(error)
            if isinstance(error, NoEntity):
                with suppress(SuperlearnerError):
                    details["methods"] = [] if refusal else list(entity.methods())
        else:
            details["process"] = found.redacted(found.behaviour) if refusal else found
        return details
