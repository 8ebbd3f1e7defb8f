"""The process of a shard: a durable actor whose calls run on the entities that it holds.

Its application is that of an actor with the entities' class, so declarations and reloads treat it like one.
"""

import asyncio
import contextvars
import inspect
import operator
import sys
from collections.abc import Callable
from typing import Any

from superlearner._util.stored_names import stored_as
from superlearner.core.durability.shards import ATTRIBUTE, Key, entity_text
from superlearner.errors import InvalidSpec
from superlearner.otp import NoReply, Reply
from superlearner.otp.lowlevel import Sender
from superlearner.pickling.classes.reloads import current_reload
from superlearner.pickling.conversion.conversion import Conversion
from superlearner.pickling.objects.durable_dict import DurableDict
from superlearner.sandbox.actors import background_work
from superlearner.sandbox.actors.entities.entity_conversion import converted_shard
from superlearner.sandbox.actors.entities.entity_queries import size_text
from superlearner.sandbox.actors.entities.entity_savepoints import Savepoints
from superlearner.sandbox.actors.entities.entity_turns import EntityTurn
from superlearner.sandbox.actors.entities.shard_timers import ShardTimers
from superlearner.sandbox.actors.entities.waiting_entities import ShardCall, WaitingEntities, key_of
from superlearner.sandbox.actors.method_calls import invoke, stepped
from superlearner.sandbox.actors.server import ActorServer
from superlearner.sandbox.actors.shard import Shard, only_reads
from superlearner.sandbox.actors.timers import TimerCall
from superlearner.sandbox.calls.actor_messages import Completion, Invoke
from superlearner.sandbox.calls.hook_context import START_HOOK, STOP_HOOK
from superlearner.sandbox.payloads.parcel import Deferred
from superlearner.sandbox.payloads.payload import dumps

__name__ = stored_as("sandbox.host.shard_server")

_COMPLETE = "complete"
#: How many entities a message names.
_MAX_NAMED = 3


def refuse_hooks(cls: type) -> None:
    """Raise if a class of entities has a start or a stop hook."""
    for hook in (START_HOOK, STOP_HOOK):
        if hasattr(cls, hook):
            raise InvalidSpec(
                f"{cls.__name__} has {hook}, which would never run, as an entity has no process of its own; nothing "
                "was changed. Use sl.call_later for background work, or make it an actor."
            )


class ShardServer(ActorServer):
    """Runs the methods of the entities of one shard. Stored applications refer to it by name."""

    timers: ShardTimers
    waiting: WaitingEntities
    _timers_class = ShardTimers

    def __init__(self) -> None:
        super().__init__()
        self._savepoints = Savepoints(self._process, self.timers.shard.collection)
        self.waiting = WaitingEntities(self._process, self.timers, self._serve, self._on_aside)
        self.inbox.outside_mailbox = self.waiting
        self.turns.held_objects = self._held_objects
        #: The background work as it was when no method was waiting.
        self._background: list[str] = []

    @property
    def _context(self) -> contextvars.Context:
        """A new context for each use, so that no entity sees the variables that another has set."""
        context = self._first_context.copy()
        if (decimal := sys.modules.get("decimal")) is not None:
            for variable, value in self._first_context.items():
                if isinstance(value, decimal.Context):  # it is changed in place
                    context.run(variable.set, value.copy())
        return context

    @_context.setter
    def _context(self, context: contextvars.Context) -> None:
        self._first_context = context

    def init(self, factory: Any, *_: Any) -> Any:
        """Begin as an actor does. The operations of a collection include reads, whatever its class."""
        self._reads.declared = True
        return super().init(factory)

    def _make(self) -> Shard:
        return Shard(self._setup.factory, DurableDict(), DurableDict(), set())

    async def convert(self, cls: type, state: Any, conversion: Conversion) -> Any:
        """Convert the entities once no method is at an ``await``. The process is suspended, so no other begins."""
        if tasks := self.waiting.tasks:
            deadline = current_reload().deadline
            await asyncio.wait(tasks, timeout=deadline and max(0.0, deadline - self._process.loop.time()))
        if tasks:
            raise TimeoutError(
                f"{self._describe(list(tasks.values()))} did not return in time; retry afterwards"
            )
        return await super().convert(cls, state, conversion)

    def _converted(self, state: Shard, cls: type, conversion: Conversion) -> Any:
        refuse_hooks(cls)
        self._savepoints.convert(conversion)
        return converted_shard(state, cls, conversion, self.timers.shard.collection)

    def _object_to_save(self, state: Any) -> Any:
        """Return the shard, with the variables as they were before the latest running call."""
        for turn in self.turns.open:
            if isinstance(turn, EntityTurn) and (variables := turn.variables_stand_in()) is not None:
                return Deferred(operator.getitem, (variables, state), 1)
        return state

    def _held_objects(self) -> list[Any]:
        callbacks = self._process.kernel.gateway.open_calls.callbacks()  # type: ignore[union-attr]
        return [*background_work.held_objects(self.timers.entity_class), *callbacks]

    def dump(self, pickle: Callable[[], Any]) -> Any:
        """Pickle the shard. An entity in a call is saved as it was before that."""
        turns = [turn for turn in self.turns.open if isinstance(turn, EntityTurn) and turn.needs_stand_in]
        try:
            for turn in turns:
                self._process.state.entities[turn.key] = turn.stand_in()
            return self._dump_repaired(pickle)
        finally:
            for turn in turns:
                self._process.state.entities[turn.key] = turn.entity

    def before_waiting_calls(self, key: Key | None) -> dict[Key, Any]:
        """Return a copy of each waiting entity, or only of the one with `key`, as it was before its call."""
        entities = self._process.state.entities
        return {
            turn.key: turn.copy_before()
            for turn in self.turns.open
            if isinstance(turn, EntityTurn) and turn.key is not None and key in (None, turn.key)
            if turn.has_savepoint and turn.key in entities
        }

    def _dump_repaired(self, pickle: Callable[[], Any]) -> Any:
        """Pickle the shard. An entity that has become unpicklable between its calls must not prevent that."""
        try:
            pickled = super().dump(pickle)
        except Exception:
            state = self._process.state
            if type(state) is not Shard or not self._savepoints.repair_all(state):
                raise
            pickled = super().dump(pickle)
        self._savepoints.changed.clear()
        return pickled

    def unsaved_since(self) -> str:
        """Name the entities whose calls may have spoiled an object outside every entity."""
        names = [entity_text((self.timers.shard.collection, key)) for key in self._savepoints.changed]
        more = ["another"] if len(names) > _MAX_NAMED else []
        return f" since a call of {' or '.join(names[:_MAX_NAMED] + more)}" if names else ""

    def format_status(self, state: Any) -> Any:
        """Return the entities by key, or None before the shard exists."""
        return state.entities if type(state) is Shard else None

    def public_summary(self, state: Any) -> str | None:
        """Return the number of entities."""
        return size_text(len(state.entities)) if type(state) is Shard else None

    def handle_call(self, request: Any, sender: Sender, state: Any) -> Any:
        """Reply with a `MethodResult`."""
        if type(request) is Completion and type(state) is Shard:
            return self._complete(request, state)
        if self.waiting.queues:
            return self.waiting.enter(ShardCall(request, sender))
        result = super().handle_call(request, sender, state)
        return result if type(result) is Reply else self.waiting.follow(ShardCall(request, sender), result)

    def _complete(self, request: Completion, state: Shard) -> Reply:
        if request.marks:
            state.marks.add(_COMPLETE)
        else:
            self._process.kernel.in_place.read_only += 1
        return Reply(("value", dumps(_COMPLETE in state.marks or bool(state.entities))), state)

    def handle_info(self, message: Any, state: Any) -> Any:
        """Also begin a call whose entity has become free."""
        return (
            self.waiting.resume(message)
            if type(message) is ShardCall
            else super().handle_info(message, state)
        )

    def _begin_timer(self, timer: TimerCall, state: Any) -> Any:
        call = ShardCall(Invoke(timer.method, timer), timer)  # type: ignore[arg-type] # see `invoke`
        if self.waiting.queues:
            return self.waiting.enter(call)
        result = super()._begin_timer(timer, state)
        return result if type(result) is NoReply else self.waiting.follow(call, result)

    def _serve(self, call: ShardCall) -> Any:
        state = self._process.state
        if type(call.sender) is not TimerCall:
            return super().handle_call(call.request, call.sender, state)
        # A delayed call to another does not queue behind its sender, whose waiting method may have cancelled it.
        if call.key is None and any(call.sender.key in turn.cancelled for turn in self.turns.open):
            return NoReply(state)
        return super()._begin_timer(call.sender, state)

    def cancel_call(self, ticket: int) -> bool:
        """Withdraw a call that is behind a waiting entity, or in the mailbox."""
        for sender in self.waiting.queued_callers():
            if type(sender.request) is Invoke and sender.request.ticket == ticket:
                self.waiting.withdraw(sender)
                return self._answer_withdrawn(sender)
        return super().cancel_call(ticket)

    def _on_aside(self) -> None:
        self._reads.stored_after = -2  # the current message gets no response that could cover a read

    def _small_call_of(self, request: Any) -> str | None:
        # A batch would begin calls before their entities are known.
        return None if self.waiting.queues else super()._small_call_of(request)

    def _call_method(self, state: Any, name: str, arguments: Any) -> Any:
        if type(arguments) is TimerCall and arguments.is_for_receiver:
            return invoke(self._admit, state, name, arguments)
        changes = type(arguments) is TimerCall or not only_reads(state, name)
        writes = changes and not name.startswith(ATTRIBUTE)
        turn = EntityTurn(state, self.timers, self._savepoints, writes=writes, changes=changes)

        def call() -> Any:
            outcome = invoke(self._admit, state, name, arguments)
            return outcome if type(outcome) is tuple else self.waiting.await_method(turn, outcome)

        context = self._context
        outcome = context.run(self.turns.run, turn, name, arguments, call)
        return _in_context(outcome, context) if inspect.iscoroutine(outcome) else outcome

    def _new_turn(self, state: Any, name: str, arguments: Any) -> None:
        return None  # for a read of the shard itself

    # -- What it tells about its calls

    def method_of(self, request: Any) -> str:
        """Return the method or attribute that a request asks for, after its entity."""
        return self.waiting.name(key_of(request), super().method_of(request))

    def _running_method(self) -> str:
        turn = self.timers.turn
        return self.waiting.name(turn.key if turn else None, super()._running_method())

    def concurrent_calls(self) -> dict[asyncio.Task[Any], tuple[str, float]]:
        """Return the entity's method and the start time of each call that is waiting, or occupies the shard."""
        waiting = self.waiting
        calls: dict[asyncio.Task[Any], tuple[str, float]] = {
            task: (waiting.name(call.key, call.method), call.waiting_since)
            for task, call in waiting.tasks.items()
        }
        if self._process.task is not None:
            calls[self._process.task] = self._running_method(), self._process.task_began
        return calls

    def calls_about_to_start(self) -> int:
        """Return how many calls are queued outside the mailbox."""
        return len(self.waiting.queues.queued)

    def _holders(self) -> list[ShardCall]:
        """Return the waiting calls that others are queued behind, oldest first."""
        queues = self.waiting.queues
        calls = list(self.waiting.tasks.values())
        return [call for call in calls if queues.behind(call)] or (calls if queues.queued else [])

    def blocking_method(self) -> str | None:
        """Return the method that queued calls wait for; without its entity, since this is a metric."""
        if self._process.kernel.in_place or not (holders := self._holders()):
            return super().blocking_method()
        return holders[0].method

    def blocking_calls(self) -> str:
        """Describe the running calls if others are queued behind them; else return an empty string."""
        if self._process.mailbox and self._process.kernel.in_place:
            return f"calls are queued behind {self._running_method()}(), which occupies the shard"
        holders = self._holders()
        return f"calls are queued behind {self._describe(holders)}" if holders else ""

    def _describe(self, calls: list[ShardCall]) -> str:
        names = ", ".join(f"{self.waiting.name(call.key, call.method)}()" for call in calls[:_MAX_NAMED])
        return names if len(calls) <= _MAX_NAMED else f"{names} and {len(calls) - _MAX_NAMED:,} more"

    def background_work(self) -> list[str]:
        """Describe the entities' resources outside their state. The tasks of a waiting method are none."""
        if not self.waiting.tasks:
            self._background = super().background_work()
        return self._background


async def _in_context(coroutine: Any, context: contextvars.Context) -> Any:
    return await stepped(coroutine, context)
