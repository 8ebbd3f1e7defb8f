"""Copies of entities from which one that has become unpicklable is put back, so that its shard can still be saved.

An entity's record in the `DurableDict` is such a copy. But an entity that something else refers to, such as a task, has
no record: it is *inline*, and can change between its calls. So its `Savepoint` from its latest call is kept here.
"""

from collections.abc import Callable
from functools import partial
from typing import Any

from superlearner.core.durability.shards import Key, entity_text
from superlearner.otp.lowlevel import Process, snapshots
from superlearner.pickling.classes.pickle_cache import CodeWatch
from superlearner.pickling.conversion.conversion import Conversion
from superlearner.pickling.objects.durable_dict import DurableDict, peek, record_now, revision_of
from superlearner.pickling.savepoints.pickler import Constants
from superlearner.pickling.savepoints.savepoint import Savepoint
from superlearner.pickling.savepoints.variables import Variables
from superlearner.sandbox.actors.entities.shared_variables import SharedVariables
from superlearner.sandbox.actors.shard import Shard
from superlearner.sandbox.actors.turns.turn import why_unpicklable

REMEDY = "Keep connections, open files and threads out of an entity, or omit them in __getstate__."


class Savepoints:
    """The savepoints of one shard's entities. They are used by one call at a time, or between calls."""

    def __init__(self, process: Process, collection: str) -> None:
        self._process = process
        self._collection = collection
        self._inline: dict[Key, Savepoint] = {}
        self._constants = Constants()
        self._shared: SharedVariables | None = None
        self.code = CodeWatch()
        #: The revision of the records when the last call that may change an entity has ended.
        self._revision = -1
        #: An ordered set of the entities that calls have changed since the shard was last saved.
        self.changed: dict[Key, None] = {}

    def shared(self, cls: type) -> SharedVariables:
        """Return the variables of the entities' class."""
        if self._shared is None or self._shared.variables.cls is not cls:
            self._shared = SharedVariables(cls, self._constants)
        return self._shared

    def of_new(self, entity: Any) -> Savepoint | None:
        """Return a savepoint of an entity that is not in the shard yet; None if it cannot be pickled."""
        try:
            return Savepoint(entity, self._constants)
        except Exception:
            return None

    def take(
        self, entities: DurableDict[Key, Any], key: Key, variables: Variables | None = None
    ) -> Callable[[], Any]:
        """Return a function that returns a copy of an entity as it is now; raise if it cannot be pickled.

        The savepoint of an inline entity includes the `variables`, since it may share objects with them.
        """
        if (load := record_now(entities, key)) is not None:
            self.forget(key)
            return load
        savepoint = self._inline[key] = Savepoint(peek(entities, key), self._constants, variables)
        return partial(savepoint.restore, with_variables=False)

    def end_turn(self, entities: DurableDict[Key, Any], key: Key) -> bool:
        """Return whether an entity has a record, and all records are as the previous turn has left them."""
        previous, self._revision = self._revision, revision_of(entities)
        return previous == self._revision and key not in self._inline

    def inline(self, key: Key) -> Savepoint | None:
        """Return the latest savepoint of an entity; None if that is its record."""
        return self._inline.get(key)

    def forget(self, key: Key) -> None:
        """Drop the savepoint of an entity."""
        if (savepoint := self._inline.pop(key, None)) is not None:
            savepoint.release()

    def convert(self, conversion: Conversion) -> None:
        """Drop all savepoints, as they have the classes that a reload replaces."""
        conversion.on_undo.append(partial(setattr, self, "_inline", self._inline))
        self._inline = {}
        self._constants = Constants()
        self._shared = None
        self.code = CodeWatch()

    def repair_all(self, shard: Shard) -> bool:
        """Put back the entities that cannot be pickled; return whether there were any."""
        return sum(self.repair(shard, key) for key in self._inline) > 0

    def repair(self, shard: Shard, key: Key) -> bool:
        """Put an entity back if it cannot be pickled and has a savepoint, with an alert; return whether it was."""
        entities = shard.entities
        if key not in self._inline:
            return False
        try:
            snapshots.dumps(peek(entities, key))
        except Exception as raised:
            why = why_unpicklable(peek(entities, key), raised)
        else:
            return False
        try:
            snapshots.dumps(shard.entity_class)
        except Exception:  # the value is in an object that they share, and would stay there
            return False

        entities[key] = self._inline[key].restore(with_variables=False)
        reason = (
            f"{entity_text((self._collection, key))} was put back to the end of its last call, as it has become "
            f"unpicklable since: {why}"
        )
        advice = f"Its background tasks and threads no longer change it. {REMEDY}"
        alert = partial(self._process.kernel.record, "state_lost", reason=reason, detail={"advice": advice})
        self._process.loop.call_soon_threadsafe(alert)
        return True
