"""The timers and stored calls of a shard's entities."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from superlearner._util.signatures import signature_of
from superlearner.core.durability.shards import (
    FROM,
    TO,
    Key,
    ShardId,
    entity_text,
)
from superlearner.core.durability.stored_calls import TimerKey
from superlearner.errors import InvalidSpec, NotInProcess
from superlearner.otp.lowlevel import ServerProcess
from superlearner.pickling.objects.durable_dict import (
    DurableDict,
    peek,
)
from superlearner.sandbox.actors.shard import Shard, current_turn
from superlearner.sandbox.actors.steps.copies import copied_step
from superlearner.sandbox.actors.stored_calls.outbox import Outbox
from superlearner.sandbox.actors.stored_calls.stored_arguments import ProxyMethod, serialize
from superlearner.sandbox.actors.timers import (
    Entry,
    TimerHandle,
    Timers,
    checked_name,
    not_the_owner,
    pending_text,
)
from superlearner.sandbox.payloads.payload import dumps, loads

if TYPE_CHECKING:
    from superlearner.sandbox.actors.entities.entity_turns import EntityTurn


class ShardTimers(Timers):
    """The timers of all entities of a shard. Only the entity whose call is running can set or cancel one."""

    turn: EntityTurn | None

    def __init__(self, process: ServerProcess, outbox: Outbox, check_sender: Callable[[bool], None]) -> None:
        super().__init__(process, outbox, check_sender)
        shard = ShardId.parse(str(self.actor))
        assert shard is not None
        self.shard = shard
        self.changes = process.kernel.in_place
        #: The turns that have stepped aside, by the id of their `EntityTurn.weak`.
        self._aside: dict[int, EntityTurn] = {}
        #: The entity of each timer, and the reverse; without the delayed calls to others, which outlive their sender.
        self._entity_of: dict[TimerKey, Key] = {}
        self._timers_of: dict[Key, set[TimerKey]] = {}

    @property
    def entity_class(self) -> type:
        """The class of the entities, also while they are being restored."""
        state = self._process.state
        return state.entity_class if type(state) is Shard else self._process.spec.args[0]

    @property
    def has_waiting_turns(self) -> bool:
        """Whether any call has stepped aside."""
        return bool(self._aside)

    def own_turn(self) -> EntityTurn | None:
        """Return the running call if the calling code belongs to it, unlike a task that an earlier call has started."""
        own = current_turn.get(None)
        turn = self._aside.get(id(own), self.turn)
        return turn if turn and turn.weak is own and turn.key is not None else None

    def set_aside(self, turn: EntityTurn) -> None:
        """Keep the running turn open while others run."""
        turn.has_waited = True
        self._aside[id(turn.weak)] = turn
        self.turn = None

    def take_back(self, turn: EntityTurn) -> None:
        """Make a turn the running one again, for its end."""
        self.turn = self._aside.pop(id(turn.weak))

    def _own_entity(self) -> str:
        turn = self.own_turn()
        assert turn is not None
        return turn.text

    def writing_turn(self, what: str) -> EntityTurn | None:
        """Return the call of the code that wants to do `what`; None if a read is constructing its entity."""
        turn = self.own_turn()
        if turn is None:
            raise NotInProcess(
                f"An entity can {what} only in its constructor and its methods, not in __setstate__, a thread or a "
                "background task; nothing was changed."
            )
        if not turn.writes and turn.entity is not None:
            raise InvalidSpec(
                f"A read-only method or a property of an entity cannot {what}; nothing was changed. Do that in an "
                "ordinary method."
            )
        return turn if turn.writes else None

    def schedule(
        self, seconds: float, callback: Any, method: ProxyMethod | None, args: Any, kwargs: Any
    ) -> TimerHandle:
        """Set a timer of the running entity, or store its call to another entity or an actor."""
        turn = self.writing_turn("set a timer or store a call")
        timer = None
        if turn is not None:
            if method is None:
                name = self._own_method(turn, callback, args, kwargs)
                timer = self._set_own(turn, seconds, name, args, kwargs)
            else:
                timer = self._set_through_proxy(turn, seconds, method, args, kwargs)
        return TimerHandle(self._own_entity(), timer or (self._now(), 0))  # no timer has the number 0

    def submit(self, then: Any, args: tuple[Any, ...], kwargs: Any) -> TimerHandle:
        """Submit a step of the running entity."""
        turn = self.writing_turn("submit a step")
        timer = None
        if turn is not None:
            name = self._own_method(turn, then, args, kwargs)
            timer = self._set_copy(turn, 0.0, name, *copied_step(args, kwargs))
        return TimerHandle(self._own_entity(), timer or (self._now(), 0))

    def _own_method(self, turn: EntityTurn, callback: Any, args: Any, kwargs: Any) -> str:
        owner = getattr(callback, "__self__", None)
        is_new = turn.entity is None
        name = checked_name(callback, args, kwargs, is_own=is_new or owner is turn.entity, of="entity")
        if is_new:
            turn.owners.append(owner)
        return name

    def _set_own(self, turn: EntityTurn, seconds: float, name: str, args: Any, kwargs: Any) -> TimerKey:
        return self._set_copy(turn, seconds, name, *loads(dumps((args, kwargs), "the timer's arguments")))

    def _set_copy(self, turn: EntityTurn, seconds: float, name: str, args: Any, kwargs: Any) -> TimerKey:
        assert turn.key is not None
        kwargs[TO] = self.shard.collection, turn.key, turn.generation()
        return self._add(seconds, name, args, kwargs).key

    def _set(self, key: TimerKey, entry: Entry) -> None:
        self._note_entity(key, entry)
        super()._set(key, entry)

    def _set_through_proxy(
        self, turn: EntityTurn, seconds: float, method: ProxyMethod, args: Any, kwargs: Any
    ) -> TimerKey | None:
        sender = self.shard.collection, turn.key
        if method.entity is not None and method.entity[0] == sender[0] and method.is_in_this_cluster:
            method = self._with_current_signature(method)
        method.check(args, kwargs)
        if method.entity == sender and seconds > 0:
            return self._set_own(turn, seconds, method.name, args, kwargs)

        # Even to this shard, it goes through the outbox, so that no rule depends on where an entity is.
        arguments = serialize(args, {**method.addressed(kwargs), FROM: sender})
        if seconds > 0:
            return self._add(seconds, f"{method.actor}.{method.name}", *loads(arguments)).key
        self._store(method.actor, method.name, arguments)
        return None

    def _with_current_signature(self, method: ProxyMethod) -> ProxyMethod:
        """Describe a method of this collection from its class, which may be newer than the proxy."""
        function = inspect.getattr_static(self.entity_class, method.name, None)
        if not inspect.isfunction(function):
            return method
        return method._replace(signature=signature_of(function.__get__(self)))

    def cancel(self, handle: TimerHandle) -> bool:
        """Cancel a timer of the running entity when its call ends."""
        turn = self.writing_turn("cancel a timer")
        if handle.actor != self._own_entity():
            raise not_the_owner(handle)
        return turn is not None and self._cancel(handle.key)

    def pending_of(self, key: Key, limit: int) -> list[tuple[str, float]]:
        """Return the call and the seconds left of an entity's next timers. This only reads, as `pending` does."""
        table = self.table
        if not isinstance(table, DurableDict):
            return []
        timers = [timer for timer in sorted(self._timers_of.get(key, ())) if timer in table][:limit]
        return [(pending_text(*peek(table, timer)), max(0.0, timer[0] - self._now())) for timer in timers]

    def _note_entity(self, timer: TimerKey, entry: Entry) -> None:
        _, _, kwargs = entry
        if FROM not in kwargs:
            key = self._entity_of[timer] = kwargs[TO][1]
            self._timers_of.setdefault(key, set()).add(timer)

    def remove(self, key: TimerKey) -> bool:
        """Remove a timer; return False if it is not set."""
        if (entity := self._entity_of.pop(key, None)) is not None:
            self._timers_of[entity].remove(key)
            if not self._timers_of[entity]:
                del self._timers_of[entity]
        return super().remove(key)

    def disarm(self, key: Key) -> None:
        """Remove the timers of an entity, also the failed ones. Its generation keeps a pending retry from running."""
        failed = self.outbox.failed.timers_of(entity_text((self.shard.collection, key)))
        for timer in [*self._timers_of.get(key, ()), *failed]:
            self.withdraw(timer)

    def restore(self, saved: Any) -> Any:
        """Restore the timers, and find the entity of each."""
        state = super().restore(saved)
        if isinstance(self.table, DurableDict):
            for timer in self.table:
                self._note_entity(timer, peek(self.table, timer))
        return state
