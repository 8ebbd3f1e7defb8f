"""One call of one entity.

An entity's savepoint is its record in the `DurableDict`, so the checkpoint does not make another. The dictionary learns
of a call only when that ends, so a checkpoint until then has the record as it was.
"""

import traceback
import weakref
from collections.abc import Callable
from functools import partial
from typing import Any

from superlearner.core.durability.shards import (
    ATTRIBUTE,
    DELETE,
    EXISTING,
    EXISTS,
    KEYS,
    TO,
    Key,
    as_key,
    entity_text,
    shard_of,
)
from superlearner.errors import InvalidSpec, NotSerializable
from superlearner.pickling.objects.durable_dict import (
    code_in,
    is_recorded,
    peek,
    unrecorded_items,
)
from superlearner.pickling.savepoints.partial_undo import (
    attributes_of,
    parts_by_name,
    restore_changes,
    unchanged_attributes,
    would_split,
)
from superlearner.pickling.savepoints.pickler import pickling_error
from superlearner.pickling.savepoints.savepoint import Savepoint
from superlearner.pickling.savepoints.sharing import mutable_parts
from superlearner.pickling.savepoints.unpicklable import can_be_saved, repair_attributes
from superlearner.sandbox.actors.entities.entity_queries import no_entity
from superlearner.sandbox.actors.entities.entity_savepoints import REMEDY, Savepoints
from superlearner.sandbox.actors.entities.shard_timers import ShardTimers
from superlearner.sandbox.actors.method_calls import is_method
from superlearner.sandbox.actors.shard import Shard, current_turn
from superlearner.sandbox.actors.turns.turn import InThread, Turn, why_unpicklable
from superlearner.sandbox.calls.actor_messages import MethodResult


class EntityTurn(Turn):
    """One request to a shard, with the effects that wait for its end. Unless it `writes`, it has none.

    A request that `changes` may change an existing entity even so, as the read of a cached property does.
    """

    def __init__(
        self, shard: Shard, timers: ShardTimers, savepoints: Savepoints, *, writes: bool, changes: bool
    ) -> None:
        super().__init__()
        self._shard = shard
        self._timers = timers
        self._savepoints = savepoints
        #: Stands for it in `current_turn`.
        self.weak = weakref.proxy(self)
        self.writes = writes
        self._changes = changes
        #: None until the request has reached its entity.
        self.key: Key | None = None
        #: None while its constructor runs.
        self.entity: Any = None
        self._is_new = False
        #: Whether the entity is, or is to be, in the dictionary.
        self._exists = False
        #: Returns a copy of the entity as it was before; None if it is new, or was unpicklable already.
        self._before: Callable[[], Any] | None = None
        #: Its savepoint if it is inline; and if it is new, as its constructor has left it.
        self._inline: Savepoint | None = None
        self._as_made: Savepoint | None = None
        self._effects_as_made: tuple[Any, ...] = ()
        self._shared = savepoints.shared(shard.entity_class)
        #: If it is inline: the attributes that were not None, and whether running work could reach any of it.
        self._attributes: dict[str, Any] = {}
        self._was_reachable = False
        #: The ids of the mutable objects in each of those attributes.
        self._parts: dict[str, set[int]] = {}
        #: The attributes that share an object with a variable, once a checkpoint has asked.
        self._linked: dict[str, Any] | None = None
        #: Whether other calls have run since it began.
        self.has_waited = False
        self._has_read_method = False
        self.deletes = False
        #: The objects whose methods the constructor has set timers for.
        self.owners: list[Any] = []
        self._new_generation: int | None = None

    @property
    def text(self) -> str:
        """Its entity, as a program writes it."""
        return entity_text((self._timers.shard.collection, self.key))

    def generation(self) -> int:
        """Return the number that the entity's timers carry; see `Shard.generations`."""
        assert self.key is not None
        known = self._shard.generations.get(self.key, self._new_generation)
        if known is None:
            known = self._new_generation = self._timers.created + 1
        return known

    @property
    def needs_stand_in(self) -> bool:
        """Whether a checkpoint would pickle the entity: it is inline, or something has looked it up since it began."""
        if self._before is None or self.entity is None:
            return False
        return not is_recorded(self._shard.entities, self.key)

    def stand_in(self) -> Any:
        """Return what a checkpoint has in place of the entity."""
        assert self._before is not None
        if self._inline is None:
            return self._before()
        if self._shared_stand_in() is self._inline:
            return self._inline
        # The checkpoint has the live variables. What the entity shares with those must be live too, or it is split.
        if self._linked is None:
            self._linked = self._shared.linked(self._attributes, self._inline)
        return self._inline.without_variables(unchanged_attributes(self._inline, self._linked))

    def copy_before(self) -> Any:
        """Return a copy of the entity as it was before the call."""
        assert self._before is not None
        return self._before() if self._inline is None else self._inline.copy().value

    def variables_stand_in(self) -> Savepoint | None:
        """Return what a checkpoint has in place of the variables, unless `stand_in` has them."""
        savepoint = self._shared_stand_in()
        return None if savepoint is self._inline else savepoint

    def _shared_stand_in(self) -> Savepoint | None:
        return self._shared.stand_in(self, self._other_inline_entities())

    def _other_inline_entities(self) -> list[Any]:
        return [entity for key, entity in unrecorded_items(self._shard.entities) if key != self.key]

    def allows_checkpoint(self) -> bool:
        """Return whether it has all savepoints. Once it has stepped aside, that of its entity is enough."""
        is_changing = not self.has_waited and self._shared.may_change(self)
        return self.has_savepoint and (not is_changing or self._shared_stand_in() is not None)

    def has_unsavable_variable(self) -> bool:
        """Return whether a checkpoint would fail now."""
        return not can_be_saved(self._shared.variables)

    def begin(self) -> None:
        """Become the turn of the calling code. The savepoint is taken once the arguments have named the entity."""
        current_turn.set(self.weak)

    def resume(self) -> None:
        """Become the turn of the calling code."""
        current_turn.set(self.weak)

    def call(self, name: str, /, *args: Any, **kwargs: Any) -> Any:
        """Run a method of the entity that the keyword `TO` names, or an operation of the collection."""
        entities = self._shard.entities
        if name == KEYS:
            return list(entities)
        key, *generation = self._addressee(kwargs.pop(TO, None))
        if generation and generation != [self._shard.generations.get(key)]:
            return None  # the retry of a failed timer, whose entity was deleted since
        if kwargs.pop(EXISTING, False) and key not in entities:
            raise no_entity(self._shard, self._timers.shard.collection, key)
        if name == EXISTS:
            return key in entities
        if name == DELETE:
            self.key = key
            self.deletes = self._exists = True
            return key in entities

        self._enter(key)
        if not name.startswith(ATTRIBUTE):
            return getattr(self.entity, name)(*args, **kwargs)
        attribute = name.removeprefix(ATTRIBUTE)
        value = getattr(self.entity, attribute)
        self._has_read_method = is_method(self.entity, attribute, value)
        return None if self._has_read_method else value

    def _addressee(self, to: Any) -> list[Any]:
        """Return the key and, for a timer, the generation. The shard's own proxy and the REST API can send anything."""
        shard = self._timers.shard
        match to:
            case (shard.collection, key, *generation) if shard_of(as_key(key), shard.shards) == shard.number:
                return [as_key(key), *generation]
        raise InvalidSpec(
            f"{str(shard)!r} is a shard of a collection, and has no methods of its own; nothing was called. Call an "
            f"entity: cluster.actors({shard.collection!r})[key].method()."
        )

    def _enter(self, key: Key) -> None:
        """Find or create the entity."""
        entities = self._shard.entities
        self.key = key
        held, self.earlier_held = self.earlier_held, []
        with self._timers.changes.lock:  # a checkpoint may be reading the dictionary and the variables
            variables = self._shared.begin(self) if self._changes else None
            if key in entities:
                self._take_savepoint(key, with_variables=variables is not None and variables.has_data)
                self.entity = peek(entities, key)
                self._exists = True
        if self._exists:
            if self._inline is not None and self._changes:
                self._attributes = {
                    name: one for name, one in attributes_of(self.entity).items() if one is not None
                }
                self._was_reachable = self._is_among(held)
                if (
                    not self.has_caller
                ):  # now, since the call may let go of an object that another entity holds
                    self._parts = parts_by_name(self._inline, self.entity, self._attributes)
            elif self.repeats_change:
                self._savepoints.code.skip()
            elif self._changes and self.has_caller:
                self.has_same_code = self._watch_code()
            return

        self._is_new = True
        made = self._shard.entity_class(key)
        while self.owners:
            if self.owners.pop() is not made:
                raise InvalidSpec(
                    "call_later() or submit() was given another object's method; pass a method of the entity."
                )
        self.entity = made
        self._exists = self.writes
        if self.writes:
            self._as_made = self._savepoints.of_new(made)
            self._effects_as_made = self._effects()

    def _watch_code(self) -> Callable[[], bool]:
        code = self._savepoints.code
        if self.follows_unchanged:
            return code.latest
        return code.watch((self._shard.entity_class, *code_in(self._shard.entities)))

    def _effects(self) -> tuple[Any, ...]:
        return list(self.new_timers), len(self.stored), len(self.cancelled)

    def note_error(self) -> None:
        """Create no entity for a first call that has raised, and has changed nothing since the constructor."""
        as_made = self._as_made
        if as_made is not None and self._effects() == self._effects_as_made and as_made.matches(self.entity):
            self._exists = False

    def _take_savepoint(self, key: Key, *, with_variables: bool) -> None:
        variables = self._shared.variables if with_variables else None
        take = partial(self._savepoints.take, self._shard.entities, key, variables)
        self.has_savepoint = False
        try:
            self._before = take()
        except Exception:  # if it cannot be put back, a method may still repair it
            if not self._savepoints.repair(self._shard, key):
                return
            self._before = take()
        self.has_savepoint = True
        self._inline = self._savepoints.inline(key)
        if self._inline is not None and with_variables:
            self._shared.replace(self, self._inline)

    def _hand_over(self) -> None:
        """Put the entity into the dictionary, which would take any other reference for a sign that it is shared."""
        entity, self.entity = self.entity, None
        self.owners.clear()
        if self._as_made is not None:
            self._as_made.release()
        if entity is not None and self._exists and (self._changes or self._is_new):
            assert self.key is not None
            self._shard.entities[self.key] = entity

    def save(self) -> NotSerializable | None:
        """Update the entity's record."""
        self._hand_over()
        if (refusal := self._shared.check(self)) is not None:
            return refusal
        if not self._exists:  # its constructor has raised, its method never began, or it was only read
            self.new_timers.clear()
            self.stored.clear()
            return None
        if self.deletes:
            return None
        assert self.key is not None
        entities = self._shard.entities
        if self._changes:
            self._savepoints.changed[self.key] = None
        try:
            self._savepoints.take(entities, self.key)
            if self._attributes:  # these references may be the only reason why the entity is inline
                self._attributes = {}
                self._linked = None
                self._savepoints.take(entities, self.key)
        except Exception as raised:
            why = why_unpicklable(peek(entities, self.key), raised)
            error = NotSerializable(f"the entity {self.text}", why)
            error.definite = False  # its calls to others, and its outside effects, are not undone
            if self.has_savepoint:
                error.advice = REMEDY
            else:
                error.advice = f"It was so before this call. Restart its shard to restore it. {REMEDY}"
            return error
        if self._changes:
            is_same = self._savepoints.end_turn(entities, self.key) and not self._shared.have_changed
            self.changes_nothing = is_same and not self.has_waited and self.has_same_code()
        return None

    def commit(self, outcome: MethodResult) -> MethodResult:
        """Finish a turn that is kept, and return its reply."""
        if self.key is not None and self._exists:
            if self._new_generation is not None:
                self._shard.generations[self.key] = self._new_generation
            if self.deletes:
                self._timers.disarm(self.key)
                self._shard.generations.pop(self.key, None)
                self._remove(self.key)
        return ("method", b"") if self._has_read_method else outcome

    def _remove(self, key: Key) -> None:
        self._savepoints.forget(key)
        self._shard.entities.pop(key, None)

    def is_reachable(self, held: list[Any]) -> bool:
        """Return whether running work has referred to the entity or to a part of it, before the call or after it."""
        return self._exists and (self._was_reachable or self._is_among(held))

    def _is_among(self, held: list[Any]) -> bool:
        if not held:
            return False
        kept = (
            set() if self._inline is None else set(map(id, self._inline.references))
        )  # an undo leaves those
        variables = self._shared.variables.find().read().values()  # any code can reach these
        return not mutable_parts([self.entity], kept).isdisjoint(mutable_parts([*held, *variables]))

    async def undo(self, in_thread: InThread, *, has_running_work: bool) -> bool:
        """Put back the entity, and the variables if nothing else depends on their changes."""
        return bool(await in_thread(partial(self._undo, has_running_work=has_running_work)))

    def _undo(self, *, has_running_work: bool) -> bool:
        self._hand_over()
        if self.key is None:
            return True
        if not self.has_savepoint:
            return False
        if not (has_running_work or self.has_waited):  # otherwise other code may be using those values
            self._repair_entity()
        others = self._other_inline_entities()
        is_alone = not (has_running_work or self._timers.has_waiting_turns)  # a read may hold a shared lock
        variables = self._shared.to_put_back(self, others) if is_alone else None
        try:
            return self._restore(self.key, variables, others)
        except Exception:  # from ``__setstate__``
            traceback.print_exc()
            return False

    def _restore(self, key: Key, variables: Savepoint | None, others: list[Any]) -> bool:
        """Load the savepoints; `variables` is None if those must stay as they are."""
        entities = self._shard.entities
        inline = self._inline
        if inline is not None:
            pinned = self._held_by(others, inline)
            if pinned and variables is inline:  # loading them all would copy what the others hold
                variables = None
            is_whole = variables is inline
            if is_whole and (self._shared.changes(self) or would_split(inline, self._attributes)):
                entities[key] = inline.restore(into=peek(entities, key))
                return True
            if not is_whole and would_split(inline, self._attributes, pinned):
                return False
            entities[key] = restore_changes(inline, peek(entities, key), self._attributes)
        elif self._is_new:
            self._remove(key)
        elif self._before is not None:
            entities[key] = self._before()

        if variables is None:
            self._shared.repair(self)
            self.note_changed_variables(self._shared.changes(self))
        elif variables is not inline and self._shared.changes(self):
            variables.restore()
        return True

    def _held_by(self, others: list[Any], before: Savepoint) -> list[str]:
        """Return the attributes that have an object which another entity holds too."""
        assert self.key is not None
        parts = self._parts or parts_by_name(before, peek(self._shard.entities, self.key), self._attributes)
        theirs = mutable_parts(others, set(map(id, before.references)))
        return [name for name, own in parts.items() if not theirs.isdisjoint(own)]

    def _repair_entity(self) -> None:
        """Remove the unpicklable values from the live entity: they may be in an object that it shares."""
        before = self._inline or self._as_made
        if before is not None and self.key is not None and self.key in self._shard.entities:
            entity = peek(self._shard.entities, self.key)
            if pickling_error(entity) is not None:
                repair_attributes(entity, attributes_of(before.copy().value))

    def discard_unpicklable(self) -> None:
        """Make the entity and the variables savable again."""
        self._repair_entity()
        self._shared.repair(self)

    def release(self) -> None:
        """Drop its savepoints too."""
        super().release()
        self._shared.end(self)
        self._attributes = {}
        self._linked = None
        self._as_made = None
