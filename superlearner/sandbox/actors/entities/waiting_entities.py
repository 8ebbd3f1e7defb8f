"""Lets an entity whose method is at an ``await`` delay only itself.

Such a call *steps aside*: the rest of its handler moves from the shard's process to a task, and the shard goes on with
its mailbox. The call's turn stays open, so checkpoints have neither its changes nor its request id, and a crash runs it
again. When the method has returned, the task *occupies* the shard to end the turn and to reply, as the process would.

`superlearner.core.durability.entity_queues` decides which calls must wait meanwhile.

A crash counts against every waiting method, but must end only the one that causes it. So while a *last attempt* waits,
the node is told whose code is running. `superlearner.core.instance.waiting_calls` decides from that.
"""

import asyncio
import contextvars
import inspect
import types
from collections.abc import Callable, Coroutine, Generator, Hashable, Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import cached_property, partial
from typing import Any, NamedTuple

from superlearner.core.durability import entity_queues
from superlearner.core.durability.entity_queues import EntityQueues, SenderLane
from superlearner.core.durability.shards import TO, Key, as_key, entity_text, plain_name
from superlearner.core.instance.waiting_calls import Attempt
from superlearner.core.retry import MAX_DEATHS
from superlearner.otp import NoReply, Reply
from superlearner.otp.lowlevel import INFO, Sender, ServerProcess
from superlearner.sandbox.actors.entities.entity_turns import EntityTurn
from superlearner.sandbox.actors.entities.shard_timers import ShardTimers
from superlearner.sandbox.actors.method_calls import is_async, stepped
from superlearner.sandbox.actors.thread_gate import ThreadGate
from superlearner.sandbox.actors.timers import TimerCall
from superlearner.sandbox.calls.actor_messages import Delivery, is_stored
from superlearner.sandbox.payloads.payload import loads
from superlearner.sandbox.payloads.preview import preview
from superlearner.sandbox.protocol.actors import (
    CallProgress,
    CodeRunning,
    LastAttemptWaiting,
    MethodWaiting,
    ToNode,
)

Handler = Coroutine[Any, Any, Any]
_Step = Callable[[Any], Any]
#: What a handler yields, in place of a future, to step aside.
_ASIDE = object()


class ShardCall:
    """A call or timer that has left the mailbox; also the message that lets a queued one begin."""

    def __init__(self, request: Any, sender: Sender) -> None:
        self.request = request
        self.sender = sender
        self.method: str = getattr(request, "method", "")
        self.delivery: Delivery | None = request.arguments if is_stored(request) else None
        #: None if it names no entity, or that has not been needed yet.
        self.key: Key | None = None
        #: When its method began, by `Kernel.clock`, and when it stepped aside, by the event loop's.
        self.began = 0.0
        self.waiting_since = 0.0

    @property
    def needs(self) -> list[Hashable]:
        """What it holds while it runs."""
        lane = [] if self.delivery is None else [SenderLane(self.delivery.sender)]
        return [*lane] if self.key is None else [*lane, self.key]

    def __repr__(self) -> str:
        return f"{self.method}()"


class WaitingEntities:
    """The calls of one shard that wait, and those behind them. `serve` handles a call as an actor does."""

    def __init__(
        self,
        process: ServerProcess,
        timers: ShardTimers,
        serve: Callable[[ShardCall], Any],
        on_aside: Callable[[], None],
    ) -> None:
        self._process = process
        self._timers = timers
        self._serve = serve
        self._on_aside = on_aside
        self.queues: EntityQueues[ShardCall] = EntityQueues()
        #: The calls that have stepped aside, oldest first.
        self.tasks: dict[asyncio.Task[None], ShardCall] = {}
        #: Sends a frame to the node immediately, since the code that follows may kill the process.
        self.report: Callable[[ToNode], None] = lambda _: None
        #: Whether each last attempt runs alone: the previous crash may have come from a thread or task of any.
        self.isolates_last_attempts = False
        #: Those that have stepped aside.
        self._last_attempts: set[ShardCall] = set()
        #: Held by the call that occupies the shard, unless no other call has left the mailbox.
        self._shard = asyncio.Lock()
        #: The call that the process is handling, and how the one that is ending leaves the shard.
        self._current: ShardCall | None = None
        self._occupation = ExitStack()
        #: The methods that have returned a coroutine, as those with a decorator may do without being async.
        self._seen_waiting: set[str] = set()
        process.exited().add_done_callback(self._cancel_all)

    @cached_property
    def _gate(self) -> ThreadGate:
        return ThreadGate(self._process.loop)

    def name(self, key: Key | None, method: str) -> str:
        """Return a method after its entity, as a program writes it."""
        if key is None:
            return plain_name(method)
        return f"{entity_text((self._timers.shard.collection, key))}.{plain_name(method)}"

    # -- In the process

    def enter(self, call: ShardCall) -> Any:
        """Handle a call that has arrived while others are held."""
        call.key = key_of(call.request)
        if self._admit(call):
            return self._run(call)
        self._report_progress(call, has_begun=False)
        return self._defer(call)

    async def resume(self, call: ShardCall) -> NoReply:
        """Handle the message that lets a queued call try again."""
        if call in self.queues.queued and self._admit(call):  # unless it was withdrawn
            call.sender.request = None
            self._reply(call, await self._run(call))
        return NoReply(self._process.state)

    def _admit(self, call: ShardCall) -> bool:
        slots = None
        if self._runs_alone(call):
            slots = 1
        elif call.method in self._seen_waiting or is_async(self._process.state, call.method):
            slots = entity_queues.MAX_WAITING
        is_admitted = self.queues.admit(call, call.needs, slots)
        if is_admitted and slots:
            self._wake(self.queues.take_slot(call))
        return is_admitted

    def _runs_alone(self, call: ShardCall) -> bool:
        return self.isolates_last_attempts and self._is_last_attempt(call)

    def _is_last_attempt(self, call: ShardCall) -> bool:
        """Return whether one more crash would end a call."""
        deaths = getattr(call.sender, "deaths", 0)
        if type(call.sender) is TimerCall:
            deaths = self._timers.deaths.get(call.sender.id, 0)
        elif call.delivery is not None:
            deaths = max(call.delivery.deaths, self._timers.deaths.get(self._timer_id(call) or "", 0))
        return deaths >= MAX_DEATHS - 1

    async def _run(self, call: ShardCall) -> Any:
        with await self._occupy(), self._running(call):
            self._report_progress(call, has_begun=True)
            call.began = self._process.kernel.clock()
            result = self._serve(call)
            if inspect.iscoroutine(result):
                result = await self.follow(call, result)
        if call not in self.queues.waiting:
            self._wake(self.queues.release(call))
        return result

    async def _occupy(self) -> ExitStack:
        """Wait for the shard, and keep the other methods at their ``await`` until the result is closed."""
        await self._shard.acquire()
        occupation = ExitStack()
        occupation.callback(self._shard.release)
        if self.tasks:  # not for one that runs alone, which may await a task that an earlier call has started
            occupation.enter_context(self._gate.closed())
        return occupation

    async def follow(self, call: ShardCall, handler: Handler) -> Any:
        """Return the result of a handler; if it steps aside, leave the rest to a task."""
        self._current = call
        try:
            result = await stepped(handler, _UntilAside)  # type: ignore[arg-type]
        finally:
            self._current = None
        if result is not _ASIDE:
            return result
        call.waiting_since = self._process.loop.time()
        task = self._process.loop.create_task(self._finish(call, handler))
        task.add_done_callback(self._check_ended)
        self.tasks[task] = call
        return self._defer(call)

    def _defer(self, call: ShardCall) -> NoReply:
        call.sender.request = call.request  # as in the mailbox, it has had no effect
        return NoReply(self._process.state)

    def _wake(self, calls: Iterable[ShardCall]) -> None:
        for call in calls:
            self._process.deliver((INFO, call))

    def withdraw(self, sender: Sender) -> None:
        """Forget a queued call, whose caller gets its reply elsewhere."""
        call = next(call for call in self.queues.queued if call.sender is sender)
        self._wake(self.queues.release(call))

    def queued_callers(self) -> list[Sender]:
        """Return the callers of the calls that have not begun, oldest first; each has its request."""
        return [call.sender for call in self.queues.queued]

    def has_calls_from(self, sender: str) -> bool:
        """Return whether a stored call of the sender with this id is waiting."""
        return any(call.delivery and call.delivery.sender == sender for call in self.tasks.values())

    # -- In a handler

    async def await_method(self, turn: EntityTurn, method: Handler) -> Any:
        """Return the `MethodResult` of a method that has taken no step yet; unless it must run alone, step aside."""
        call = self._current
        if call is None or self._runs_alone(call):
            return await method

        self._hold(call, turn)
        changes = self._process.kernel.in_place
        # Without a savepoint, it goes on excluding checkpoints.
        changes.begin(atomic=not turn.has_savepoint)
        changes.end()
        try:
            await _step_aside()
            steps = _Steps(partial(self._step, call, contextvars.copy_context()))
            return await stepped(self._gate.gated(method), steps)  # type: ignore[arg-type]
        finally:
            while not self._process.dead:
                with suppress(
                    asyncio.CancelledError
                ):  # the turn must end, even if its code cancels all tasks
                    self._occupation = await self._occupy()
                    break
            changes.begin()
            changes.end(atomic=not turn.has_savepoint)
            self._timers.take_back(turn)

    def _hold(self, call: ShardCall, turn: EntityTurn) -> None:
        if not self.queues:  # it has begun without asking
            call.key = turn.key
            call.began = self._process.kernel.clock()
            self.queues.admit(call, call.needs)
            self._report_progress(call, has_begun=True)
        self.queues.waiting.add(call)
        self._seen_waiting.add(call.method)
        self._timers.set_aside(turn)
        self._report_waiting(call, waits=True)
        self._on_aside()

    # -- In a task

    def _step(self, call: ShardCall, context: contextvars.Context, step: _Step, value: Any) -> Any:
        # Behind a closed gate it runs no code, and the report of the call that occupies the shard must stand.
        if not self._last_attempts or self._gate.is_closed:
            return context.run(step, value)
        with self._running(call):
            return context.run(step, value)

    async def _finish(self, call: ShardCall, handler: Handler) -> None:
        result = await stepped(handler, contextvars.copy_context())
        if self._process.dead:
            return
        # All in the step in which the turn has ended, so that no checkpoint has its effect without its request id.
        with self._occupation:
            call.sender.request = None
            self._reply(call, result)
            self._report_waiting(call, waits=False)
            del self.tasks[asyncio.current_task()]  # type: ignore[arg-type]
            self._wake(self.queues.release(call))

    def _reply(self, call: ShardCall, result: Any) -> None:
        if not isinstance(result, Reply):
            return
        kernel = self._process.kernel
        if call.sender.arrived:
            kernel.slow_calls.note(
                self._process, self.name(call.key, call.method), call.sender.arrived, call.began
            )
        # Outside the process's context: the reply would be recorded only when its current handler has returned.
        contextvars.Context().run(kernel.reply, call.sender, result.value)

    def _check_ended(self, task: asyncio.Task[None]) -> None:
        """Crash if a handler has failed, as the process would; its entity would stay held forever."""
        error = asyncio.CancelledError() if task.cancelled() else task.exception()
        if error is not None and not self._process.dead:
            self._process.context.run(self._process.crash, error)

    def _cancel_all(self, _: object) -> None:
        for task in self.tasks:
            task.cancel()

    # -- Reports to the node

    def _report_progress(self, call: ShardCall, *, has_begun: bool) -> None:
        if number := getattr(call.sender, "number", 0):
            self.report(CallProgress(number=number, has_begun=has_begun))

    @contextmanager
    def _running(self, call: ShardCall) -> Iterator[None]:
        """Let a crash during the block count only against this call, if it could otherwise end another."""
        if not self._last_attempts:
            yield
            return
        self.report(CodeRunning(attempt=self._attempt(call)))
        try:
            yield
        finally:
            self.report(CodeRunning(attempt=None))

    def _attempt(self, call: ShardCall) -> Attempt:
        return Attempt(getattr(call.sender, "number", 0), self._timer_id(call), self._is_last_attempt(call))

    def _report_waiting(self, call: ShardCall, *, waits: bool) -> None:
        if (attempt := self._attempt(call)).is_last:
            (self._last_attempts.add if waits else self._last_attempts.discard)(call)
            self.report(LastAttemptWaiting(attempt=attempt, waits=waits))
        timer = self._timer_id(call)
        stored = call.delivery and call.delivery.id
        if timer or stored:
            self.report(MethodWaiting(timer=timer, call=stored, waits=waits))

    def _timer_id(self, call: ShardCall) -> str | None:
        """Return the id under which the node counts the deaths of a timer, or of the shard's call to itself."""
        if type(call.sender) is TimerCall:
            return call.sender.id
        is_own = call.delivery is not None and self._timers.outbox.is_own(call.delivery)
        return str(call.request.arguments.number) if is_own else None


@types.coroutine
def _step_aside() -> Generator[Any]:
    yield _ASIDE


class _Steps(NamedTuple):
    """In place of a context, makes `stepped` take each step through a function."""

    run: Callable[[_Step, Any], Any]


class _UntilAside:
    """In place of a context, makes `stepped` return `_ASIDE` when a handler yields that, and leave it suspended."""

    @staticmethod
    def run(step: _Step, value: Any) -> Any:
        if (awaited := step(value)) is _ASIDE:
            raise StopIteration(_ASIDE)
        return awaited


def key_of(request: Any) -> Key | None:
    """Return the key of the entity that a request is for, if any; never raise."""
    arguments: Any = getattr(request, "arguments", None)
    if type(arguments) is TimerCall:
        return None if arguments.is_for_receiver else as_key(arguments.keywords[TO][1])
    if type(arguments) is Delivery:
        arguments = arguments.arguments
    for read in (preview, loads):  # the preview runs no code, but cannot read large arguments
        with suppress(Exception):
            kwargs = read(arguments)[1]
            return as_key(kwargs[TO][1]) if TO in kwargs else None
    return None
