"""The process of an actor: runs the methods of an ordinary class, by default one at a time; the object is its state.

Whatever a method raises is raised in the caller, and the actor continues. The proxy is in
`superlearner.cluster.client.actors.proxy`, and the requests that it sends are in `actor_messages`. `method_runner`
decides where a method runs, and `method_calls` calls it.
"""

from __future__ import annotations

import asyncio
import contextvars
import inspect
import os
import threading
import uuid
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

from superlearner._util.clocks import unix_time
from superlearner._util.cpython_compat.event_loops import running_loop
from superlearner._util.immutable import immutable
from superlearner._util.stored_names import stored_as
from superlearner.core.childspec import ChildSpec, SupervisorSpec
from superlearner.errors import InvalidSpec, NoConnection, StartFailed, Unsupported
from superlearner.errors.base import note_passage
from superlearner.otp import ExitSignal, NoReply, Reply, Stop, child, supervisor
from superlearner.otp.lowlevel import (
    CALL,
    TRACED,
    ClassHost,
    Finding,
    Sender,
    ServerProcess,
    current,
    this_process,
    timed_out,
)
from superlearner.otp.messages import exit_reason, one_line
from superlearner.otp.supervisor import is_subclass
from superlearner.pickling.classes import identity as class_identity
from superlearner.pickling.classes.identity import Conflict
from superlearner.pickling.classes.read_only import is_read_only
from superlearner.pickling.classes.reloads import current_reload
from superlearner.pickling.classes.successors import find_definition
from superlearner.pickling.conversion.conversion import Conversion, converted_object
from superlearner.pickling.objects.loadable import check_hooks
from superlearner.pickling.objects.shapes import note_actor_class
from superlearner.sandbox.actors import actor_edits, background_work, state_losses
from superlearner.sandbox.actors.actor_class import ActorClass, members_of
from superlearner.sandbox.actors.actor_thread import ActorThread
from superlearner.sandbox.actors.class_mismatches import ClassMismatches
from superlearner.sandbox.actors.dask_client import dask_clients
from superlearner.sandbox.actors.held_actors import held_actors
from superlearner.sandbox.actors.lifecycle_hooks import (
    LifecycleHooks,
    call_stop_hook,
    log_failed_stop,
    refuse_lost_threads,
)
from superlearner.sandbox.actors.method_calls import Raised, failure, for_caller, invoke, is_async, read
from superlearner.sandbox.actors.method_runner import MethodRunner, Methods
from superlearner.sandbox.actors.read_only_calls import ReadOnlyCalls
from superlearner.sandbox.actors.shard import class_of, only_reads
from superlearner.sandbox.actors.stored_calls.actor_calls import StoredCalls
from superlearner.sandbox.actors.stored_calls.batches import StoredBatches
from superlearner.sandbox.actors.stored_calls.inbox import refusal
from superlearner.sandbox.actors.stored_calls.stored_arguments import not_durable
from superlearner.sandbox.actors.timers import TIMER_DUE, TimerCall, Timers
from superlearner.sandbox.actors.turns.actor_savepoints import ActorSavepoints
from superlearner.sandbox.actors.turns.actor_turns import ActorTurn, is_wrong_thread
from superlearner.sandbox.actors.turns.runner import Turns
from superlearner.sandbox.actors.turns.turn import Turn
from superlearner.sandbox.actors.unanswered_calls import reporting_discarded_replies
from superlearner.sandbox.calls.actor_messages import (
    PROCESS,
    Delivery,
    Describe,
    Invoke,
    MethodResult,
    Read,
    is_stored,
)
from superlearner.sandbox.calls.deduplication import OnceSender
from superlearner.sandbox.calls.hook_context import START_HOOK, STOP_HOOK, in_stop_hook
from superlearner.sandbox.payloads.parcel import Payload
from superlearner.sandbox.payloads.payload import dumps, dumps_error

if TYPE_CHECKING:
    from superlearner.sandbox.actors.entities.waiting_entities import WaitingEntities

__name__ = stored_as("sandbox.host.actor")

# Pickles and earlier releases look for the description and the messages in this module.
__all__ = [
    "PROCESS",
    "UNNAMED_ACTOR",
    "ActorClass",
    "ActorServer",
    "Describe",
    "Invoke",
    "MethodResult",
    "Read",
    "actor_application",
    "described_by",
    "setup_of",
    "with_setup",
]

#: The label of the sandboxes of actors that are destroyed with their proxy.
UNNAMED_ACTOR = "superlearner-unnamed-actor"
#: Seconds that a reload holds new calls while it waits for concurrent ones.
_DRAIN_TIMEOUT = 2.0
_NO_MESSAGES = (
    "An actor receives only method calls, so a message to it was dropped. Instead of send(), call a method of its "
    "proxy, and await that in a GenServer. For a delay, let the actor itself use call_later()."
)
#: The remedy for calls that are queued behind an async method.
LET_OTHERS_RUN = (
    "if it waits for another call of this actor, create the actor with max_concurrency=100, durable=False"
)
_ONLY_METHODS = (
    "An actor accepts only method calls, not messages; nothing was executed. Call it through cluster.actor(name), "
    "or with the operation call_actor."
)


@immutable
class _Unmade:
    """The state before ``__init__`` has returned, or after it has raised `error`."""

    error: bytes | None = None


class _Setup(NamedTuple):
    """The arguments of an actor's process; applications stored by earlier releases lack the last ones."""

    #: A class, or a function that returns the object.
    factory: Any
    args: tuple[Any, ...]
    kwargs: Mapping[str, Any]
    durable: bool
    made: str = ""
    #: Seconds that ``__init__`` may take; None: no limit.
    start_timeout: float | None = None
    max_concurrency: int = 1

    def describe(self, cls: type, instance: Any = None) -> ActorClass:
        return ActorClass.of(cls, durable=self.durable, made=self.made, instance=instance)


class ActorServer(ClassHost):
    """Runs the methods of one object, which is the process's state."""

    #: The actor that this OS process runs, for threads that do not inherit its context; None in a simulated cluster.
    hosted: ServerProcess | None = None
    _timers_class = Timers
    #: The calls of a shard that are at an ``await``, or behind one that is; None in any other actor.
    waiting: WaitingEntities | None = None

    def __init__(self) -> None:
        #: The Unix time and the pickle of the last exception that a method has raised.
        self.last_error: tuple[float, Payload] | None = None
        #: The ticket of the latest request that ran alone, and did not finish immediately.
        self.ticket = 0
        #: What `_run_limited` has raised. The actor's own code may raise a `StartFailed` too.
        self._timeout_error: StartFailed | None = None
        #: Whether the object is new, and has been neither saved nor called.
        self._is_being_created = False
        self._class_data = background_work.ClassData()
        self._process = _this_server()
        #: The context of all the object's code, so that context variables persist between calls.
        self._context = contextvars.copy_context()
        self.thread = ActorThread(self._process, lambda: self._context)
        self._hooks = LifecycleHooks(self._process, self._context, self.thread.executor)
        self.stored_calls = StoredCalls(self._process)
        self.outbox = self.stored_calls.outbox
        self.inbox = self.stored_calls.inbox
        self.timers = self._timers_class(self._process, self.outbox, self._check_sender)
        self.timers.replaced = self.inbox.replaced
        self.savepoints = ActorSavepoints(
            self._process, self.timers, self.dump, self._threads, self.running_work
        )
        self.turns = Turns(self._process, self.timers, self.running_work, self.thread.executor)
        self.stored_batches = StoredBatches(self.inbox, self.turns, self._has_left_work)
        #: Called for each exception from the object's code that the actor survives.
        self.on_raised: Callable[[], None] = lambda: None
        #: Called for each request from a client, as opposed to another sandbox.
        self.on_client_call: Callable[[], None] | None = None
        self._reads = ReadOnlyCalls(self._process)
        #: Set by the host before the first call from outside.
        self.mismatches: ClassMismatches | None = None
        self._runner = MethodRunner(self._process, self.thread, self._methods(), self._setup.max_concurrency)
        self.quick = self._runner.quick
        self.inbox.has_started = self.quick.has_started
        #: Its concurrent calls; None if it runs one method at a time.
        self.concurrent = self._runner.concurrent

    def _methods(self) -> Methods:
        methods = Methods(
            self._call_method, self._read_attribute, self._small_call_of, self._may_share, self.stored_batches
        )
        checked = getattr(self._process.loop, "check_read_only", None)  # set by `explore`
        if checked is None:
            return methods
        saved = self.timers.saved
        return methods._replace(invoke=checked(methods.invoke, saved), read=checked(methods.read, saved))

    @property
    def _setup(self) -> _Setup:
        return _Setup(*self._process.spec.args)  # a reload replaces the spec

    def init(self, factory: Any, *_: Any) -> Any:
        """Defer ``__init__`` to `handle_continue`, so that it may take arbitrarily long."""
        self._process.behaviour = factory.__name__
        if inspect.isclass(factory):
            self._adopt(factory)
        if held_actors.sandbox is not None:
            ActorServer.hosted = self._process
            Timers.hosted = self.timers
            if hasattr(os, "register_at_fork"):
                os.register_at_fork(after_in_child=_leave_actor)
        return NoReply(_Unmade(), continue_="__init__")

    def _adopt(self, cls: type) -> None:
        """Prepare for an object of `cls`."""
        self._class_data.watch(cls)
        note_actor_class(cls)
        self._reads.declared |= any(map(is_read_only, members_of(cls)))
        if hasattr(cls, STOP_HOOK):
            self._process.trapping = True  # so that `terminate` runs on shutdown

    async def handle_continue(self, value: Any, state: Any) -> Any:
        """Run ``__init__``; if it raises or takes too long, every call gets that error."""
        setup = self._setup
        try:
            made = await self._run_limited("__init__", self._make)
            if made is None:
                raise TypeError(f"{setup.factory.__name__} returned None; it must return the actor's object.")  # noqa: TRY301
            self.timers.check_owner(made)
        except Exception as raised:
            return self._fail_creation(raised)
        self._adopt(class_of(made))
        self._hooks.is_new = True
        self._is_being_created = self._setup.durable and self.waiting is None
        self._hooks.schedule(made)
        if not hasattr(type(made), START_HOOK):  # otherwise the creation may still fail
            self.outbox.created()
        return NoReply(made)

    def _make(self) -> Any:
        setup = self._setup
        dask_clients.adopt_futures((setup.args, dict(setup.kwargs)))
        earlier = threading.enumerate()
        made = setup.factory(*setup.args, **setup.kwargs)
        if setup.durable:
            refuse_lost_threads(type(made), earlier)
        return made

    async def _run_limited(self, name: str, work: Callable[[], Any]) -> Any:
        """Run `work` in the actor's thread; raise `StartFailed` after the actor's ``start_timeout``."""
        limit = self._setup.start_timeout
        try:
            async with asyncio.timeout(limit) as waiting:
                return await self.thread.run(name, work)
        except Exception:
            if not waiting.expired():
                raise
            error = StartFailed(timed_out(limit), self._setup.factory.__name__)
            error.advice = "If it needs more time, increase the actor's start_timeout."
            self._timeout_error = error
            raise error from None

    def _fail_creation(self, raised: Exception) -> NoReply:
        error = for_caller(raised, self._setup.factory)
        if isinstance(raised, Raised):
            note_passage(error, f"{self._setup.factory.__name__}()")
        reason = raised.reason if isinstance(raised, StartFailed) else exit_reason(error)
        self._process.kernel.record(
            "start_failed",
            this_process("__init__"),
            reason=reason,
            reason_code="start_timed_out" if raised is self._timeout_error else None,
        )
        return NoReply(_Unmade(dumps_error(error)))

    def activate(self, expected: Collection[str], on_stop_hook: Callable[[bool], None]) -> None:
        """Start the object, as this instance owns the sandbox; see `ClassHost.activate`."""
        self._hooks.expected = expected
        self._hooks.on_stop_hook = on_stop_hook
        if not isinstance(self._process.state, _Unmade):
            self._hooks.schedule(self._process.state)

    async def _start_object(self, state: Any) -> NoReply:
        """Run the start hook. A failure aborts a creation, but keeps a restored or reloaded object."""
        is_new = self._hooks.is_new
        try:
            with reporting_discarded_replies(self._process.kernel), self.timers.starting():
                await self._hooks.start(state, self._run_limited, self._threads)
        except Exception as raised:
            if is_new:
                return self._fail_creation(raised)
            state_losses.report_failed_start(self._process.kernel, one_line(for_caller(raised, type(state))))
        if is_new:
            self.outbox.created()
        return NoReply(state)

    def format_status(self, state: Any) -> Any:
        """Return the object, or None before it exists."""
        return None if isinstance(state, _Unmade) else state

    async def load(self, unpickle: Callable[[], Any], state: Any) -> Any:
        """Restore the object from a checkpoint, without calling ``__init__``."""
        # The application has the arguments of ``__init__``, whose classes a reload may have replaced since.
        of_application = class_identity.forget_current()
        loaded = await self._rebuild(unpickle)
        saved = self.timers.restore(self.stored_calls.restore(loaded))
        if isinstance(saved, _Unmade):
            class_identity.registry().current.update(of_application)
            return NoReply(state, continue_="__init__")
        check_hooks(type(saved))  # earlier releases saved objects that load without their attributes
        actor_edits.check_restore(self._process.kernel, loaded, class_of(saved), self.timers)
        self._adopt(class_of(saved))
        self.outbox.is_created = True
        return NoReply(saved)

    def saved(self, state: Any) -> Any:
        """Return the object, with its timers and stored calls if it has used any."""
        if isinstance(state, _Unmade):
            return state
        return self.stored_calls.saved(self.timers.saved(self._object_to_save(state)))

    def _object_to_save(self, state: Any) -> Any:
        """Return the object; while a method is changing it, its savepoint."""
        turn = self.timers.turn
        return turn.before if isinstance(turn, ActorTurn) and turn.before is not None else state

    def refuses_creation(self, *, is_complete: bool) -> bool:
        """Note a checkpoint; return whether it fails the actor's creation."""
        if is_complete and not (
            self._hooks.is_new or self._process.kernel.in_place
        ):  # the start hook has run
            self._is_being_created = False
        return self._is_being_created and not is_complete

    def _check_sender(self, is_step: bool) -> None:
        """Raise `InvalidSpec` unless the calling code may store a call to another actor, or submit a step."""
        if not self._setup.durable:
            raise not_durable(self._process.kernel.sandbox, is_step=is_step)
        is_method = self.would_deadlock()  # and not a background task or thread
        if in_stop_hook.get():
            why = f"{STOP_HOOK} runs after the last checkpoint"
        elif is_method and self._process.current == "__setstate__":
            why = "__setstate__ runs again at every restore"
        elif is_method and self._reads.is_reading:
            why = "A read-only method may run more than once"
        else:
            return
        what = "submit a step; no step was submitted" if is_step else "store a call; no call was stored"
        raise InvalidSpec(f"{why}, so it cannot {what}. Do that in an ordinary method.")

    def dump(self, pickle: Callable[[], Any]) -> Any:
        """Pickle the object; in the actor's idle thread only if necessary, as switching threads slows durable calls."""
        try:
            return pickle()
        except Exception as error:
            if not is_wrong_thread(error) or threading.get_ident() == self.thread.id:
                raise
        return self.thread.executor.submit(pickle).result()

    async def convert(self, cls: type, state: Any, conversion: Conversion) -> Any:
        """Return the object as an instance of the new class, as if restored from a checkpoint."""
        if isinstance(state, _Unmade):
            return state
        if not inspect.isclass(cls):
            cls = _class_made_by(cls, type(state))
        if self.concurrent is not None and not await self.concurrent.drained(_DRAIN_TIMEOUT):
            current_reload().blocked_by.update(self.concurrent.running)
            raise TimeoutError(f"calls of {self.concurrent.describe()} are still running; retry after them")
        check_hooks(cls)
        actor_edits.check_reload(class_of(state), cls, self.timers, conversion)
        self._adopt(cls)
        self.quick.forget()
        self.savepoints.forget_classes()
        self.turns.forget_classes()
        conversion.on_undo.append(self._hooks.expect_reload(cls))
        new = await self._rebuild(self._converted, state, cls, conversion)
        self.timers.convert(conversion)
        self.stored_calls.convert(conversion)
        # The process is suspended until the reload has succeeded or failed.
        conversion.on_undo.append(self._hooks.restart(new))
        return new

    def _converted(self, state: Any, cls: type, conversion: Conversion) -> Any:
        return converted_object(state, cls, conversion)

    async def _rebuild(self, work: Callable[..., Any], *args: Any) -> Any:
        """Run `work`, which calls ``__setstate__``, in the actor's thread."""
        try:
            return await self.thread.run("__setstate__", work, *args)
        except Raised as raised:
            raise raised.error from None
        finally:
            this_process("__setstate__").current = None

    def _threads(self, cls: type) -> Iterable[str]:
        return background_work.threads(cls) if self.thread.id else ()

    def _has_left_work(self) -> bool:
        """Return whether a method has left a thread or a call running; in the actor's thread, during a batch."""
        has_calls = bool(self._process.kernel.gateway.open_calls)  # type: ignore[union-attr]
        return (
            has_calls or self.savepoints.has_other_work or any(self._threads(class_of(self._process.state)))
        )

    def running_work(self) -> list[str]:
        """Describe the object's threads, tasks and timers."""
        cls = class_of(self._process.state)
        return [*self._threads(cls), *background_work.on_loop(cls).values(), *background_work.data_timers()]

    def background_work(self) -> list[str]:
        """Describe the object's resources outside its state."""
        state = self._process.state
        if isinstance(state, _Unmade):
            return []
        cls = class_of(state)
        return sorted(
            {
                *set(self.running_work()).difference(self._hooks.passing_work(cls)),
                *background_work.attributes(state),
                *background_work.decimal_context(self._context),
                *self._class_data.changes(cls),
            }
        )

    def blocking_calls(self) -> str:
        """Describe the running calls if others are queued behind them; else return an empty string."""
        process = self._process
        calls = self.concurrent
        if calls is None:
            if process.mailbox and process.kernel.in_place:
                why = f"calls are queued behind {self._running_method()}(), as the actor runs one method at a time"
                return f"{why} ({LET_OTHERS_RUN})" if self.is_blocked_at_await() else why
        elif calls.waiting is not None:
            return f"all {calls.limit} slots of max_concurrency are taken by calls of {calls.describe()}"
        elif calls.thread.locked() and len(calls.running) > 1:
            return f"the other calls wait for the plain method {calls.in_thread}(), which runs alone"
        return ""

    def is_blocked_at_await(self) -> bool:
        """Return whether calls are queued behind an async method, which ``max_concurrency`` would let run."""
        process = self._process
        runs_one = self.concurrent is None and self.waiting is None
        name = process.current or ""
        is_method = not name.startswith("__")  # hooks always run alone
        return runs_one and bool(process.mailbox) and is_method and is_async(process.state, name)

    def _running_method(self) -> str:
        return str(self._process.current)

    def concurrent_calls(self) -> dict[asyncio.Task[Any], tuple[str, float]]:
        """Return the method and the start time of each concurrent call."""
        return {} if self.concurrent is None else self.concurrent.running

    def calls_about_to_start(self) -> int:
        """Return how many calls wait outside the mailbox."""
        return 0 if self.concurrent is None else self.concurrent.not_begun

    def blocking_method(self) -> str | None:
        """Return the method that queued calls wait for."""
        return (self.concurrent and self.concurrent.blocking) or self._process.current

    def method_of(self, request: Any) -> str:
        """Return the name of the method or attribute that a request asks for."""
        if isinstance(request, Invoke):
            return request.method
        return request.attribute if isinstance(request, Read) else "__dir__"

    def would_deadlock(self) -> bool:
        """Return whether the calling code is a method that a call to this actor would have to wait for."""
        loop = running_loop()
        if loop is self._process.loop:
            task = asyncio.current_task(loop)
            return self.concurrent is None and task is not None and task is self._process.task
        return self.thread.is_current()

    def handle_info(self, message: Any, state: Any) -> Any:
        """Start a new object, or run a timer; exit on an exit signal, as an actor without a stop hook does."""
        if message is START_HOOK:
            self._process.kernel.in_place.read_only += 1  # the hook runs again after a restore
            return NoReply(state) if state is self._hooks.started else self._start_object(state)
        if message is TIMER_DUE:
            self._note_message()
            call = None if isinstance(state, _Unmade) else self.timers.take_due()
            return NoReply(state) if call is None else self._begin_timer(call, state)
        if isinstance(message, ExitSignal):
            return NoReply(state) if message.reason == "normal" else Stop(message.reason)
        self._process.kernel.misuse.report(Finding(_NO_MESSAGES))
        return NoReply(state)

    def _note_message(self) -> None:
        if self.quick.node is not None and self.waiting is None:  # only those have savepoints of an object
            self.savepoints.note_message()

    def _begin_timer(self, timer: TimerCall, state: Any) -> Any:
        call = self.timers.begin(timer.key)
        return NoReply(state) if call is None else self._run_timer(call, state)

    async def _run_timer(self, call: TimerCall, state: Any) -> NoReply:
        self._reads.stored_after = self._process.handled
        request = Invoke(call.method, call)  # type: ignore[arg-type] # see `invoke`
        if self.outbox.is_durable and not call.is_for_receiver:
            self.turns.expect_no_caller()
        result = await self._handle_call(request, call, state)
        if isinstance(result, Reply):
            call.finish(result.value, self.turns.last)
        return NoReply(result.state)

    def terminate(self, reason: Any, state: Any) -> Any:
        """Call the object's stop hook if the stop is planned."""
        planned = isinstance(reason, str) and reason == "shutdown"
        if not planned or self._hooks.on_stop_hook is None:
            return None
        return self._stop(state, self._hooks.on_stop_hook)

    def skip_queued_calls(self) -> None:
        """Handle a pending stop before the queued calls."""
        self._process.suspended = True
        if self.concurrent is not None:
            self.concurrent.cancel()

    async def _stop(self, state: Any, on_stop_hook: Callable[[bool], None]) -> None:
        if self.concurrent is not None:
            self.concurrent.cancel()
            await self.concurrent.drained()
        try:
            if hasattr(type(state), STOP_HOOK):  # a reload may have removed it
                await self.thread.run(STOP_HOOK, call_stop_hook, state)
        except Raised as raised:
            log_failed_stop(raised.error)
            raise raised.error from None
        on_stop_hook(False)

    def has_started(self, request: Any) -> bool:
        """Return whether the method of a call that is still in the mailbox has started."""
        return self.quick.has_started(request)

    def cancel_call(self, ticket: int) -> bool:
        """Withdraw a queued call; return False if any attempt of it may have started, or it is unknown."""
        mailbox = self._process.mailbox
        entries = (entry[1].entry if entry[0] == TRACED else entry for entry in mailbox)
        for position, (kind, sender) in enumerate(entries):
            if kind == CALL and isinstance(sender.request, Invoke) and sender.request.ticket == ticket:
                if self.quick.has_started(sender.request):
                    return False
                del mailbox[position]
                return self._answer_withdrawn(sender)
        return self.concurrent is not None and self.concurrent.withdraw(ticket)

    def _answer_withdrawn(self, sender: Sender) -> bool:
        if isinstance(sender, OnceSender) and sender.is_retry:
            sender.fail(NoConnection(self._process.kernel.sandbox))  # what ended the earlier attempt
            return False
        self._process.kernel.reply(sender, ("cancelled", b""))
        return True

    def handle_call(self, request: Any, sender: Sender, state: Any) -> Any:
        """Reply with a `MethodResult`."""
        if self.on_client_call is not None and sender.pid == self._process.kernel.outside:
            self.on_client_call()
        if self._is_being_created and not isinstance(request, Describe):
            self._is_being_created = False
        self._note_message()
        if self._reads.declared or self.quick.node is not None:
            self._reads.note(request, sender, state)
        if is_stored(request):
            return self._handle_stored_call(request, sender, state)
        if self.outbox.is_full and self._is_new_work(request, sender):
            return Reply(self._noted(request, sender, self.outbox.overloaded()), state)
        outcome = self.quick.take(request, sender)
        if outcome is not None:
            return Reply(self._noted(request, sender, outcome), state)
        return self._handle_call(request, sender, state)

    def _is_new_work(self, request: Any, sender: Sender) -> bool:
        """Return whether a full outbox refuses a call. A receiver may need its own to handle the pending calls."""
        if type(request) is not Invoke or self._reads.is_reading:
            return False
        return not (self.outbox.waits_for(sender.pid.sandbox) or self.quick.has_started(request))

    def _may_share(self, request: Any) -> bool:
        """Return whether a durable call may be in a batch with others, which run before `handle_call` sees them."""
        return not (self.outbox.is_full or self._reads.includes(request, self._process.state))

    def _handle_stored_call(self, request: Any, sender: Sender, state: Any) -> Any:
        if isinstance(state, _Unmade):
            return Reply(refusal("the receiver could not be created"), state)
        follows_in_batch = self.quick.has_started(request)
        if not follows_in_batch:
            request = replace(request, arguments=self.inbox.with_current_classes(request.arguments))
            if (outcome := self.inbox.admit(request.method, request.arguments)) is not None:
                return Reply(outcome, state)
            self.turns.expect_no_caller()
        if (outcome := self.quick.take(request, sender)) is not None:
            outcome = self._noted(request, sender, outcome)
            self.inbox.finish(request.method, request.arguments, outcome, self.turns.last)
            return Reply(outcome, state)
        if follows_in_batch:
            self.inbox.note_running(request.arguments)
        return self._await_stored_call(request, sender, state)

    async def _await_stored_call(self, request: Any, sender: Sender, state: Any) -> Any:
        reply = await self._handle_call(request, sender, state)
        self.inbox.finish(request.method, request.arguments, reply.value, self.turns.last)
        return reply

    async def _handle_call(self, request: Any, sender: Sender, state: Any) -> Any:
        """Reply on the slow path."""
        if isinstance(state, _Unmade):
            assert state.error is not None
            self.on_raised()
            return Reply(("error", state.error), state)
        if sender.future is not None and sender.future.cancelled():  # withdrawn by the actor itself
            return NoReply(state)
        changes = self._process.kernel.in_place
        if self.concurrent is not None and isinstance(request, Invoke | Read):
            changes.read_only += 1  # while it waits
            if not await self.concurrent.free_slot(request.ticket):
                return NoReply(state) if self.concurrent.abandoned else Reply(("cancelled", b""), state)
            if isinstance(request, Invoke):
                changes.read_only -= 1
            self._runner.start_concurrent(request, sender, state, partial(self._reply, request, sender))
            return NoReply(state)

        if not isinstance(request, Invoke):
            changes.read_only += 1
            if not isinstance(request, Read | Describe):
                sender.fail(Unsupported(_ONLY_METHODS))
                return NoReply(state)
        try:
            outcome = await self._answer(request, state)
        except Exception as error:
            outcome = failure(error, state)
        return Reply(self._noted(request, sender, outcome), self._process.state)  # an undo may replace it

    def _call_method(self, state: Any, name: str, arguments: Any) -> Any:
        only_stores = type(arguments) is TimerCall and arguments.is_for_receiver
        turn = None if only_stores else self._new_turn(state, name, arguments)
        if turn is None:
            return invoke(self._admit, state, name, arguments)
        return self.turns.run(turn, name, arguments, lambda: invoke(self._admit, state, name, arguments))

    def _read_attribute(self, state: Any, name: str) -> Any:
        turn = self._new_turn(state, name, None)  # a property may be slow, and may change the object
        if turn is None:
            return read(state, name)
        return self.turns.run(turn, name, None, lambda: read(state, name))

    def _new_turn(self, state: Any, name: str, arguments: Any) -> Turn | None:
        """Return the turn for a call, or for a read, which has no `arguments`; None unless the actor is durable."""
        node = self.quick.node
        if node is None or self.concurrent is not None:
            return None
        writes = not (self._reads.declared and only_reads(state, name))
        unconfirmed = not node.all_confirmed()
        return ActorTurn(self._process, self.savepoints, self._hooks, writes=writes, unconfirmed=unconfirmed)

    def _admit(self, conflicts: list[Conflict], state: Any) -> None:
        if self.mismatches is not None:
            self.mismatches.admit(conflicts, state)

    def _noted(self, request: Any, sender: Sender, outcome: MethodResult) -> MethodResult:
        """Return the reply to a request, and count and remember it if it is an exception."""
        self.turns.settle()
        if self.turns.last is not None:
            self._reads.note_reply(request, sender, self.turns.last_needs_checkpoint)
        if outcome[0] == "error" and not self._process.dead:  # the exit of the process cancels its methods
            self.on_raised()
            if type(request) is Invoke:
                self.last_error = unix_time(), outcome[1]
            if (note := getattr(self._process.loop, "on_method_error", None)) is not None:  # in a simulation
                note(outcome[1])
        elif outcome[0] == "refused" and type(sender) is OnceSender:
            sender.read_only = True  # so its id stays free for the updated caller
        return outcome

    def _reply(self, request: Any, sender: Sender, outcome: MethodResult) -> None:
        self._process.kernel.reply(sender, self._noted(request, sender, outcome))

    async def _answer(self, request: Any, state: Any) -> MethodResult:
        """Return the reply to a request that runs alone."""
        self.ticket = getattr(request, "ticket", 0)
        if not isinstance(request, Describe):
            return await self._runner.run_alone(request, state)
        await self.quick.wait()  # which also sends the last batch's responses
        return "value", dumps(self._setup.describe(class_of(state), state), "the description")

    def _small_call_of(self, request: Any) -> str | None:
        """Return the method of a request that may be quick; never in a simulation, which has no thread switches."""
        if type(request) is not Invoke or not self.thread.id:
            return None
        arguments: Any = request.arguments
        payload = arguments.arguments if type(arguments) is Delivery else arguments
        return request.method if type(payload) is bytes else None


def _class_made_by(factory: Any, old: type) -> type:
    """Return the new class of an object that a function has made, which a reload does not call again."""
    name = old.__module__, old.__qualname__
    reload = class_identity.registry().reload
    definitions = {} if reload is None else reload.definitions or {}
    is_imported = find_definition(name) is old
    new = definitions.get(name, old if is_imported else None)
    if not isinstance(new, type):
        raise TypeError(f"{factory.__name__} is a factory function; reload the actor with a class instead")
    return new


def _this_server() -> ServerProcess:
    process = this_process("actor")
    assert isinstance(process, ServerProcess)
    return process


def _leave_actor() -> None:
    """Make a forked child an ordinary client: the event loop that would send its calls does not run there."""
    ActorServer.hosted = Timers.hosted = None
    current.set(None)  # type: ignore[arg-type] # as if it was unset


def actor_application(
    cls: Any,
    args: tuple[Any, ...],
    kwargs: Mapping[str, Any],
    *,
    durable: bool = False,
    server: type[ActorServer] = ActorServer,
    **options: Any,
) -> Any:
    """Return the application of an actor's sandbox; `cls` may also be a function that returns the object."""
    setup = _Setup(cls, args, kwargs, durable, uuid.uuid4().hex, **options)
    # The sandbox's own `shutdown` limits the stop hook.
    process = child(server, *setup, id=cls.__name__, name=PROCESS, shutdown="infinity")
    return supervisor([process], id="root", max_restarts=0)


def with_setup(application: Any, **changes: Any) -> Any:
    """Return the application of an actor with another class, arguments or options; None if it runs no actor.

    >>> class Counter: ...
    >>> class Renamed: ...
    >>> new = with_setup(actor_application(Counter, (41,), {}), factory=Renamed)
    >>> new.children[0].id, new.children[0].args[:4] == (Renamed, (41,), {}, False)
    ('Counter', True)
    """
    if (setup := setup_of(application)) is None:
        return None
    (actor,) = application.children
    return replace(application, children=(replace(actor, args=tuple(setup._replace(**changes))),))


def described_by(application: Any) -> ActorClass | None:
    """Return the description of the actor that an application runs; None if it runs none, or a factory made it.

    >>> class Counter: ...
    >>> described_by(actor_application(Counter, (), {})).name
    'Counter'
    """
    setup = setup_of(application)
    return setup.describe(setup.factory) if setup is not None and inspect.isclass(setup.factory) else None


def setup_of(application: Any) -> _Setup | None:
    """Return the class, arguments and options of the actor that an application runs; None if it runs none."""
    match application:
        case SupervisorSpec(children=(ChildSpec(start=start, args=args),)) if is_subclass(start, ActorServer):
            return _Setup(*args)
    return None
