"""The ways to run a call of an actor: in a batch of quick calls, alone, or concurrently with others.

In each, a plain method runs in the actor's thread, and an async one on the event loop.
"""

import asyncio
import inspect
from collections.abc import Callable
from typing import Any, NamedTuple

from superlearner.otp.lowlevel import Sender, ServerProcess, this_process
from superlearner.pickling.objects.async_locks import one_call
from superlearner.sandbox.actors.actor_thread import ActorThread
from superlearner.sandbox.actors.concurrent_calls import ConcurrentCalls
from superlearner.sandbox.actors.method_calls import failure, guarded, is_async, stepped
from superlearner.sandbox.actors.quick_calls import NOT_RUN, QuickCalls
from superlearner.sandbox.actors.stored_calls.batches import StoredBatches
from superlearner.sandbox.calls.actor_messages import Invoke, MethodResult, Read

#: The class attribute that allows checkpoints within methods.
CHECKPOINT_AT_AWAIT = "__checkpoint_at_await__"


class Methods(NamedTuple):
    """What a server does for a request, and which requests may be batched; see `QuickCalls`."""

    #: Takes the object, a method's name and its arguments; returns a `MethodResult`, or a coroutine that does.
    invoke: Callable[[Any, str, Any], Any]
    #: Takes the object and an attribute's name.
    read: Callable[[Any, str], Any]
    small_call_of: Callable[[Any], str | None]
    may_share: Callable[[Any], bool]
    stored_batches: StoredBatches


class MethodRunner:
    """Runs the calls of one actor; at most `limit` at a time."""

    def __init__(self, process: ServerProcess, thread: ActorThread, methods: Methods, limit: int) -> None:
        self._process = process
        self._thread = thread
        self._invoke = methods.invoke
        self._read = methods.read
        self.quick = QuickCalls(
            process,
            thread.executor,
            methods.small_call_of,
            self._invoke_in_thread,
            methods.may_share,
            methods.stored_batches,
        )
        #: None if the actor runs one method at a time.
        self.concurrent = ConcurrentCalls(process, limit) if limit > 1 else None

    def _invoke_in_thread(self, request: Invoke) -> Any:
        """Return the `MethodResult` of a method, or a coroutine that does; never raise."""
        state = self._process.state
        try:
            return self._thread.context().run(self._invoke, state, request.method, request.arguments)
        except BaseException as error:
            return failure(error, state)

    async def run_alone(self, request: Invoke | Read, state: Any) -> MethodResult:
        """Finish a call, from where `QuickCalls` has left it, and return its reply."""
        outcome: MethodResult
        context = self._thread.context
        begun = await self.quick.wait()
        match request:
            case Invoke() if type(begun) is tuple:
                outcome = begun
            case Invoke() if begun is not NOT_RUN:
                with self._process.kernel.in_place:
                    outcome = await stepped(begun, context())
            case Invoke(name, arguments) if is_async(state, name):
                this_process(name).current = name
                with this_process(name).kernel.in_place:
                    value = guarded(self._invoke, state, name, arguments)  # a tuple if the call is refused
                    outcome = value if type(value) is tuple else await stepped(value, context())
            case Invoke(name):
                self._process.current = name
                with self._process.kernel.in_place:
                    executor = self._thread.executor
                    value = await self._process.loop.run_in_executor(executor, self.quick.timed, request)
                    outcome = value if type(value) is tuple else await stepped(value, context())
            case Read(name):
                outcome = await self._thread.run(name, self._read, state, name)
        return outcome

    def start_concurrent(
        self, request: Invoke | Read, sender: Sender, state: Any, reply: Callable[[MethodResult], None]
    ) -> None:
        """Run a call that has a free slot in a task of its own, and pass its result to `reply`."""
        calls = self.concurrent
        assert calls is not None
        name = request.method if isinstance(request, Invoke) else request.attribute
        on_loop = isinstance(request, Invoke) and is_async(state, name)
        arrived = sender.arrived
        sender.arrived = 0.0  # timed here instead, since the handler returns before the method begins

        async def call() -> MethodResult:
            # Tasks start in order, and the lock is fair, so the methods begin in order too.
            async with calls.thread:
                if sender.future is not None and sender.future.cancelled():  # withdrawn while it waited
                    return "cancelled", b""
                calls.note_begin()
                if isinstance(request, Invoke) and on_loop:
                    outcome = guarded(self._invoke, state, name, request.arguments)
                else:
                    calls.in_thread = name
                    with calls.gate.closed():
                        outcome = await self._submit(request, state)
            if inspect.iscoroutine(outcome):
                # In a copy of the context, as any asyncio task gets.
                outcome = await stepped(calls.gate.gated(one_call(outcome)), self._thread.context().copy())
            return outcome  # type: ignore[no-any-return]

        def finish(task: asyncio.Task[MethodResult]) -> None:
            error = asyncio.CancelledError() if task.cancelled() else task.exception()
            outcome = task.result() if error is None else failure(error, state)
            if arrived and task in calls.began:
                self._process.kernel.slow_calls.note(self._process, name, arrived, calls.began[task])
            reply(outcome)

        interruptible = on_loop and getattr(type(state), CHECKPOINT_AT_AWAIT, False)
        calls.start(name, call(), finish, atomic=not interruptible)

    def _submit(self, request: Invoke | Read, state: Any) -> asyncio.Future[Any]:
        if isinstance(request, Read):
            return self._thread.submit(self._read, state, request.attribute)
        return self._thread.submit(self._invoke, state, request.method, request.arguments)
