"""`call_later`: timers that are saved with an actor's object.

A timer leaves the table within the call that runs it, so a checkpoint has either the timer or its effect. Any
thread may set or cancel a timer, even while a checkpoint is being taken. So it only queues an edit, and the event loop
applies the edits to the table. While a `Turn` is open, that holds the edits back.

A durable actor keeps a timer that fails among its failed calls. A retry is a stored call of the actor to itself.
Cancelling the timer discards both. `superlearner.core.durability.timer_chains` has the rules for periodic jobs.

A step is a timer too; see `superlearner.sandbox.actors.steps`.
"""

import asyncio
import heapq
import inspect
import math
import threading
import time
import traceback
from collections import deque
from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping, MutableMapping
from concurrent.futures import Future
from contextlib import contextmanager
from functools import partial
from itertools import islice
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary

from superlearner._util.durations import Duration, in_seconds
from superlearner._util.immutable import immutable
from superlearner._util.signatures import signature_of
from superlearner._util.stored_names import stored_as
from superlearner.core.durability.failed_calls import FailedRecord, Past
from superlearner.core.durability.shards import split_entities
from superlearner.core.durability.stored_calls import TimerKey as Key
from superlearner.core.durability.timer_chains import Chains, Link, NewTimer, Start, Tick
from superlearner.core.retry import MAX_DEATHS
from superlearner.errors import InvalidSpec, NotInProcess, NotSerializable
from superlearner.otp.lowlevel import INFO, Process, Sender, ServerProcess, current, snapshots
from superlearner.otp.messages import one_line
from superlearner.pickling.classes.class_state import content_hash
from superlearner.pickling.conversion.conversion import Conversion
from superlearner.pickling.conversion.replaced_classes import ReplacedClasses
from superlearner.pickling.objects.durable_dict import DurableDict, peek, peek_items
from superlearner.sandbox.actors.held_actors import held_actors
from superlearner.sandbox.actors.shard import method_of
from superlearner.sandbox.actors.steps.copies import copied_step, loaded_result
from superlearner.sandbox.actors.steps.task import Task, new_id, task_in
from superlearner.sandbox.actors.stored_calls.failed_calls import FailingCall
from superlearner.sandbox.actors.stored_calls.failures import SKIPPED
from superlearner.sandbox.actors.stored_calls.outbox import Outbox
from superlearner.sandbox.actors.stored_calls.stored_arguments import ProxyMethod, serialize
from superlearner.sandbox.actors.turns.turn import Turn
from superlearner.sandbox.calls.call_texts import timer_text
from superlearner.sandbox.calls.hook_context import START_HOOK, in_stop_hook
from superlearner.sandbox.payloads.payload import dumps, loaded_error, loads

__name__ = stored_as("sandbox.host.timers")

#: The message that makes an actor run its earliest timer.
TIMER_DUE = "timer due"
#: Bounds of one sleep in seconds; the wall clock may be adjusted meanwhile.
_MIN_SLEEP = 0.001
_MAX_SLEEP = 5.0
#: The name of a timer's method, or ``actor.method`` for a stored call; and its positional and keyword arguments.
Entry = tuple[str, Any, Any]
Table = MutableMapping[Key, Entry]
#: How many removed keys the heap may hold, beyond as many as there are timers.
_HEAP_SLACK = 100
#: Simulated actors share an OS process. For each of their threads, this has a function that makes a call as the actor.
simulated_threads: WeakKeyDictionary[threading.Thread, Callable[[Callable[[], Any]], Any]] = (
    WeakKeyDictionary()
)


def call_later(delay: Duration, callback: Callable[..., Any], /, *args: Any, **kwargs: Any) -> TimerHandle:
    """Call a method of this actor, or of another durable one, after `delay`, even across restarts and migrations.

    Parameters
    ----------
    delay
        Seconds, a ``timedelta`` of Python, pandas or NumPy, or a string such as ``"15 minutes"``.
    callback
        A method of the actor, such as ``self.expire``. It is stored by name, and runs as a queued call.
        Or the method of an actor's or an entity's proxy, such as ``other.deposit``, which makes a *stored call*.
        With a delay, or without durability, the actor's own proxy sets a timer instead.
    *args, **kwargs
        Its arguments, which are copied now.

    Returns
    -------
    TimerHandle
        Has ``when()`` and ``cancel()``. The timer also runs if the handle is dropped.

    Raises
    ------
    InvalidSpec
        The delay is not a valid duration, the callback is not a method of an actor, or the arguments do not fit it;
        or a stored call is not possible here. No timer was set.
    NotInProcess
        The calling code does not run in an actor.

    Notes
    -----
    A timer also survives a reload, and ``restore`` revives it. It never runs before its deadline, and runs late if
    the cluster was down then. The deadline follows the wall clock of the current machine, or virtual time in a
    simulation. A checkpoint stores only the timers that changed, so an actor may have very many.

    Months and years have no fixed length, so ``"3M"`` and NumPy's units ``M`` and ``Y`` are refused; ``"3m"`` is
    three minutes.

    A timer fails if it raises, names a method that a reload has removed, kills the process three times on one node,
    or is skipped by ``restart(skip_call=True)``. An alert then fires. A durable actor keeps the timer in
    the cluster's ``failed_calls()``, until it is retried, discarded or cancelled; any other drops it. A durable actor
    undoes a timer or a stored call that raises, unless a thread or task is running.

    A periodic job sets its *successor*, a timer for its own method. The undo of a timer keeps the successor if its
    delay is at least a second. The old handle then cancels it, a retry sets no second one, and the job keeps only its
    latest failed call. In ``__actor_start__``, a timer replaces the chains that earlier starts began for its method.

    Only the actor can set or cancel its timers, from any of its threads. Outside a method, the change is saved by the
    next checkpoint, even if no call follows. In a simulated cluster, the method must wait for the thread; a thread
    that outlives it gets ``Unsupported``.

    For a stored call, both actors must be durable. It is saved with this actor's state, leaves once that is
    stored, and is retried until it has changed the receiver's state exactly once. Calls to one receiver run in the
    order in which they became due. One without a delay cannot be cancelled. The result is discarded; if the receiver
    raises or is destroyed, a ``failed_calls`` alert fires, and nothing is undone here. ``wait_for_deliveries`` of the
    cluster waits for all stored calls. Read-only methods, ``__setstate__`` and ``__actor_stop__`` cannot make one.

    Examples
    --------
    >>> class Cart:
    ...     def add(self, article):
    ...         self.article = article
    ...         call_later("15 minutes", self.expire)
    ...     def expire(self):
    ...         self.article = None

    >>> class Account:
    ...     def pay(self, other, amount):
    ...         self.balance -= amount
    ...         call_later(0, other.deposit, amount)
    """
    return as_actor(partial(_set_timer, delay, callback, args, kwargs))


def _set_timer(delay: Any, callback: Callable[..., Any], args: Any, kwargs: Any) -> TimerHandle:
    timers = timers_here()
    if timers is None:
        raise _outside_an_actor(callback)
    seconds = in_seconds(delay, "delay", "no timer was set")
    if not math.isfinite(seconds):
        raise InvalidSpec(f"delay={delay!r} must be finite; no timer was set.")
    if attribute := isinstance(callback, Future) and vars(callback).get("_name"):  # in an async method
        raise InvalidSpec(
            f"{attribute!r} is not a method that this proxy knows; no timer was set. Check its spelling, or get a new "
            "proxy if a reload has added it."
        )
    if isinstance(callback, Future):
        raise InvalidSpec(
            "call_later() was given the future of an ordinary call, which has been made; no timer was set. Pass the "
            "method and its arguments separately: call_later(delay, other.method, *args)."
        )
    if (owner := _collection_or_entity(callback)) is not None:
        method, args = owner._as_stored_call(callback.__name__, args, kwargs)  # noqa: SLF001
    else:
        method = ProxyMethod.of(callback)
    return timers.schedule(seconds, callback, method, args, kwargs)


def _collection_or_entity(callback: Any) -> Any:
    """Return the proxy of the collection or the entity whose method this is, or None."""
    owner = getattr(callback, "__self__", None)
    return owner if hasattr(type(owner), "_as_stored_call") else None


def is_proxy_method(callback: Any) -> bool:
    """Return whether a callback belongs to the proxy of an actor, a collection or an entity."""
    return _collection_or_entity(callback) is not None or ProxyMethod.of(callback) is not None


def how_to_test(function: str) -> str:
    """Return the advice for a unit test that has called one of superlearner's functions outside an actor."""
    return (
        "In a unit test, create the actor on superlearner.testing.VirtualCluster(nodes=1), or use "
        f'unittest.mock.patch("superlearner.{function}").'
    )


def _outside_an_actor(callback: Any) -> NotInProcess:
    if not is_proxy_method(callback):
        error = NotInProcess("call_later() works only inside an actor; no timer was set.")
        error.advice = "Create the object with cluster.actor(); in a GenServer, use send_after()."
    else:
        error = NotInProcess("call_later() works only inside an actor; no call was stored or sent.")
        error.advice = (
            "Make an ordinary call: `await actor.method()` in a GenServer's async handler, or "
            "`actor.method().result()` in a script. A crash of the caller can lose or repeat that call. For one that "
            "takes effect exactly once, make the caller a durable actor too."
        )
    error.advice += f" {how_to_test('call_later')}"
    return error


@immutable
class TimerHandle:
    """A timer from `call_later`, or a step from `submit`. The state may keep it; dropping it cancels nothing."""

    #: The name of the actor that has set it, or an entity such as ``carts['ann']``.
    actor: str | None
    key: Key

    def when(self) -> float:
        """Return the deadline in Unix time; of a step, when it was submitted."""
        return self.key[0]

    def cancel(self) -> bool:
        """Cancel the timer; return False if it has already started or was cancelled.

        A timer that has failed has started, so the result is False. Its failed call is discarded all the same, and a
        retry that has not begun does not run.
        """
        return as_actor(self._cancel)

    def _cancel(self) -> bool:
        timers = timers_here()
        if timers is None:
            raise not_the_owner(self)
        return timers.cancel(self)


def not_the_owner(handle: TimerHandle) -> NotInProcess:
    """Return the error for other code than its owner's that cancels a timer."""
    owner = f"entity {handle.actor}" if "[" in str(handle.actor) else f"actor {handle.actor!r}"
    error = NotInProcess(f"Only the {owner} can cancel its timer; the timer is unchanged.")
    error.advice = "Call cancel() in one of its methods."
    return error


class WithTimers(NamedTuple):
    """The checkpointed form of an actor that has ever set a timer."""

    object: Any
    created: int
    table: Table
    #: The `Link` of each timer that has one.
    links: DurableDict[Key, tuple[Any, ...]] | None = None


class Timers:
    """The timers of one actor. `add` and `remove` may be called from any thread, the rest only on the event loop."""

    #: The timers of the actor that this OS process runs, for threads that do not inherit its context.
    hosted: Timers | None = None

    def __init__(self, process: ServerProcess, outbox: Outbox, check_sender: Callable[[bool], None]) -> None:
        self._process = process
        self.outbox = outbox
        self.steps = outbox.steps
        self.steps.task_of = self._task_of
        self.steps.on_outcome = self._push
        outbox.retry_step = self._retry_step
        #: The classes that reloads have replaced, which the result of a step may still have.
        self.replaced: ReplacedClasses
        #: Raises unless the calling code may store a call; given True, submit a step.
        self._check_sender = check_sender
        self.actor = process.kernel.sandbox
        #: The actor's path in the supervision tree.
        self.path = process.path
        self._now: Callable[[], float] = getattr(process.loop, "unix_time", time.time)
        #: Becomes a `DurableDict` with the first timer, so that other actors do not pay for one.
        self.table: Table = {}
        self._created = 0
        #: The keys of the timers that are set, and the changes that `table` still lacks; None removes a timer.
        self._keys: set[Key] = set()
        self._edits: deque[tuple[Key, Entry | None]] = deque()
        self._chains = Chains()
        self._links: DurableDict[Key, tuple[Any, ...]] | None = None
        #: The running timers that have a link but no turn, by key.
        self._ticks: dict[Key, Tick] = {}
        #: The start hook's run while it lasts, and the method of the latest undone call since the last reload.
        self._start: Start | None = None
        self._undone: str | None = None
        #: The latest call of a durable actor, until its effects are applied or dropped.
        self.turn: Turn | None = None
        #: How often the actor's code has set or cancelled a timer, or stored a call.
        self.effects = 0
        #: Guards the keys, the chains and `turn`. A checkpoint never takes it: a forked child may find it locked.
        self._lock = threading.RLock()
        #: The objects whose methods ``__init__`` has set timers for.
        self._owners: list[Any] = []
        #: The keys of the table, including some removed ones.
        self._heap: list[Key] = []
        self._alarm: asyncio.TimerHandle | None = None
        #: Whether `TIMER_DUE` is in the mailbox. There is only one, so that a backlog is interleaved with calls.
        self._queued = False
        self._paused = True
        #: Reports the start and end of a timer to the node; and how often each timer has killed an earlier host.
        self.report: Callable[[str, bool], None]
        self.deaths: Mapping[str, int] = {}
        #: The timers that must fail instead of running.
        self.skipped: Collection[str] = ()
        #: The ids of the timers that are running.
        self.running: set[str] = set()
        #: Called, in any thread, when a timer was set or removed.
        self.on_change: Callable[[], None] = lambda: None

    @property
    def created(self) -> int:
        """How many timers the actor has ever set."""
        return self._created

    def own_turn(self) -> Turn | None:
        """Return the turn of the calling code. In an actor, that is any thread: the method may be waiting for it."""
        return self.turn

    def end_turn(self, turn: Turn, *, drops: bool = False) -> None:
        """Apply the effects that a turn has held back, or drop all but the successor of a timer."""
        with self._lock:  # a thread's next stored call must not overtake these
            if self.turn is turn:
                self.turn = None
            if turn.consumed is not None:
                self.remove(turn.consumed)
            if not drops:
                for key in turn.cancelled:
                    self.withdraw(key)
                for call in turn.stored:
                    self.outbox.add(*call)
            else:
                self._undone = turn.name
                for key in turn.cancelled & self._keys:  # a shard has passed over those that fell due
                    self._process.loop.call_soon_threadsafe(self._push, key)
            # Last: a retry may have cancelled the pending timer of its chain.
            timers: Collection[Key] = () if drops else turn.new_timers
            if turn.tick is not None:
                timers = self._chains.end(turn.tick, turn.new_timers, is_undone=drops)
            for key in timers:
                self._set(key, turn.new_timers[key])
            turn.release()

    @contextmanager
    def starting(self) -> Iterator[None]:
        """Let the timers that the start hook sets meanwhile replace the chains of the earlier starts."""
        start = self._start = Start(self._undone)
        try:
            yield
        finally:
            with self._lock:
                self._start = None
                for key in self._chains.replace_with(start):
                    self.remove(key)

    def schedule(
        self, seconds: float, callback: Any, method: ProxyMethod | None, args: Any, kwargs: Any
    ) -> TimerHandle:
        """Implement `call_later`; `method` describes the callback if it belongs to a proxy."""
        if method is not None:
            if method.actor != self.actor or not method.is_in_this_cluster:
                return self.add_stored_call(seconds, method, args, kwargs)
            if seconds <= 0 and self.outbox.is_durable:  # the proxy may date from before it became durable
                return self.add_stored_call(seconds, method._replace(durable=True), args, kwargs)
            callback = self.own_method(method.name)
        return self.add(seconds, callback, loads(dumps((args, kwargs), "the timer's arguments")))

    def submit(self, then: Any, args: tuple[Any, ...], kwargs: Any) -> TimerHandle:
        """Implement `submit`; the last of the `args` is the task."""
        self._check_sender(True)
        if self._start is not None:
            raise InvalidSpec(
                f"{START_HOOK} runs again at every restore and after an undo, so it cannot submit a step; no step was "
                "submitted. Do that in __init__ or an ordinary method."
            )
        return self.add(0.0, then, copied_step(args, kwargs))

    def _task_of(self, key: Key) -> Task | None:
        table = self.updated_table()
        return task_in(peek(table, key)[1]) if table is not None and key in table else None

    def _retry_step(self, record: FailedRecord) -> None:
        """Set a failed step again: with its key, so that its handle cancels it, but a new id, as Dask keeps errors."""
        (*args, task), kwargs = loads(record.arguments, "the step")
        key = Past(*record.past).timer
        assert key is not None
        task = task._replace(id=new_id(task.name), past=record.past)
        with self._lock:
            self._set(key, (record.method, (*args, task), kwargs))

    def cancel(self, handle: TimerHandle) -> bool:
        """Implement `TimerHandle.cancel`."""
        if handle.actor != self.actor:
            raise not_the_owner(handle)
        return self._cancel(handle.key)

    def _cancel(self, key: Key) -> bool:
        with self._lock:
            self.effects += 1
            key = self._chains.timer_of(key)
            turn = self.own_turn()
            if turn is None:
                return self.withdraw(key)
            if key in turn.cancelled:
                return False
            if in_stop_hook.get():  # of an undo, which drops the cancellation but must keep the successor
                return key in turn.new_timers or (key in self._keys and key != turn.consumed)
            turn.cancelled.add(key)
            return turn.new_timers.pop(key, None) is not None or (key in self._keys and key != turn.consumed)

    def consume(self, key: Key, entry: Entry) -> bool:
        """Remove a timer that begins, at the end of its turn if it has one; return False if it is not set."""
        with self._lock:
            if key not in self._keys:
                return False
            # A step belongs to no periodic job, so its undo drops all that it has set.
            tick = None if task_in(entry[1]) else self._chains.tick_of(key, entry[0], entry[1:])
            if self.turn is not None:
                self.turn.consumed = key
                self.turn.tick = tick
                return True
            if tick is not None and tick.is_linked:
                self._ticks[key] = tick
            return self.remove(key)

    def begin_retry(self, past: Past, method: str, args: Any, kwargs: Any) -> None:
        """Note that the running turn retries a failed timer."""
        with self._lock:
            assert self.turn is not None
            self.turn.tick = self._chains.retry_of(past, method, (args, kwargs))

    def past_of(self, key: Key) -> Past:
        """Return what the failure of a timer that is still set would begin with."""
        link = self._chains.link_of(key)
        return Past(is_timer=True, timer=link.handles[0], chain=link.chain)

    def finish(self, call: TimerCall) -> None:
        """Note that the method of a timer has ended."""
        self.running.discard(call.id)
        with self._lock:
            self._ticks.pop(call.key, None)

    def withdraw(self, key: Key) -> bool:
        """Remove a timer, and the failed call that its handles stand for; return False if it is not set."""
        link = self._chains.links.get(key)
        was_set = self.remove(key)
        if link is not None or not was_set:
            self.outbox.cancel_failed(key if link is None else link.handles[0])
        return was_set

    def add(self, seconds: float, callback: Any, arguments: tuple[Any, Any]) -> TimerHandle:
        """Set a timer."""
        owner = getattr(callback, "__self__", None)
        running = self._process.current
        is_own = owner is self._process.state or running in ("__init__", "__setstate__")  # not the state yet
        args, kwargs = arguments
        name = checked_name(callback, args, kwargs, is_own=is_own, of="actor")
        if running == "__init__":
            self._owners.append(owner)
        if (start := self._start) is not None:
            return self._add_at_start(start, seconds, name, args, kwargs)
        return self._add(seconds, name, args, kwargs)

    def _add_at_start(self, start: Start, seconds: float, name: str, args: Any, kwargs: Any) -> TimerHandle:
        digest = content_hash((args, kwargs)).hex()
        with self._lock:
            chain = start.next_chain(name, digest)
            pending = self._chains.pending.get(chain)
            if pending is not None and start.keeps(pending, self._now()):
                self._chains.add_handle(pending, pending)
                return TimerHandle(self.actor, pending)
            handle = self._add(start.delay(name, seconds), name, args, kwargs)  # first, since it may raise
            if pending is not None:
                self.remove(pending)
            self._chains.link(handle.key, Link(chain, (handle.key,)))
        return handle

    def own_method(self, name: str) -> Any:
        """Return a method of the actor's object; just its name, which `add` refuses, if there is none."""
        return getattr(self._process.state, name, name)

    def add_stored_call(self, seconds: float, method: ProxyMethod, args: Any, kwargs: Any) -> TimerHandle:
        """Store a call to another actor; with a delay, set a timer that will."""
        self._check_sender(False)
        method.check(args, kwargs)
        arguments = serialize(args, method.addressed(kwargs))
        if seconds > 0:
            return self._add(seconds, f"{method.actor}.{method.name}", *loads(arguments))
        # Not as a timer: those are sorted by the wall clock, which may step back between two calls.
        self._store(method.actor, method.name, arguments)
        return TimerHandle(self.actor, (self._now(), 0))  # no timer has this number, so it counts as started

    def _store(self, receiver: str, method: str, arguments: bytes) -> None:
        with self._lock:
            self.effects += 1
            if (turn := self.own_turn()) is None:
                self.outbox.add(receiver, method, arguments)
            else:
                turn.stored.append((receiver, method, arguments))
                turn.receivers.append(held_actors.reference(receiver))

    def _add(self, seconds: float, name: str, args: Any, kwargs: Any) -> TimerHandle:
        if self.outbox.is_durable:
            _check_storable(args, kwargs)
        with self._lock:
            self.effects += 1
            self._created += 1
            key = self._now() + seconds, self._created
            if self.skipped and self._is_new_work():
                self._spare_from(self._created)
            if (turn := self.own_turn()) is None:
                self._set(key, (name, args, kwargs))
                if self._ticks and not task_in(args):
                    self._link_now(name, NewTimer(key, seconds, (args, kwargs)))
            else:
                turn.new_timers[key] = name, args, kwargs
                if turn.tick is not None and turn.tick.method == name and not task_in(args):
                    turn.tick.candidates.append(NewTimer(key, seconds, (args, kwargs)))
                if receiver := name.rpartition(".")[0]:
                    turn.receivers.append(held_actors.reference(receiver))
        return TimerHandle(self.actor, key)

    def _link_now(self, method: str, new: NewTimer) -> None:
        """Link the successor of one of the running timers. Without turns, a checkpoint may precede their end."""
        if ticks := [tick for tick in self._ticks.values() if tick.method == method]:
            tick = min(ticks, key=lambda one: (not one.has_arguments(new.arguments), bool(one.candidates)))
            tick.candidates.append(new)
            if tick.successor(self._keys) is new:
                self._chains.carry_on(tick, new.key)

    def _set(self, key: Key, entry: Entry) -> None:
        """Set a timer, with the lock held."""
        self._note_receiver(key, entry[0])
        if task := task_in(entry[1]):
            self.steps.add(key, task)
        self._edits.append((key, entry))
        self._keys.add(key)
        self.on_change()
        if task:
            self.steps.begin(key)
        else:
            self._process.loop.call_soon_threadsafe(self._push, key)

    def _is_new_work(self) -> bool:
        """Return whether the calling code is certainly not being repeated after a restart."""
        is_starting = self._process.current in ("__init__", "__setstate__", START_HOOK)
        return not (self.outbox.is_durable or self.running or is_starting)

    def _spare_from(self, number: int) -> None:
        """Forget the skips of timers that no checkpoint had, as new timers now get their numbers."""
        lost = [id for id in self.skipped if int(id.partition(" ")[0]) >= number]
        self.skipped = [id for id in self.skipped if id not in lost]
        for id in lost:
            self._process.loop.call_soon_threadsafe(self.report, id, False)

    def _note_receiver(self, key: Key, name: str) -> None:
        if receiver := name.rpartition(".")[0]:
            self.outbox.delay(key, receiver)

    def check_owner(self, made: Any) -> None:
        """Raise if ``__init__`` has set a timer on an object other than `made`."""
        while self._owners:
            if self._owners.pop() is not made:
                raise InvalidSpec(
                    "call_later() or submit() was given another object's method; pass a method of the actor."
                )

    def remove(self, key: Key) -> bool:
        """Remove a timer; return False if it is not set."""
        with self._lock:
            if key not in self._keys:
                return False
            self._keys.remove(key)
            self.outbox.delayed.pop(key, None)
            self._edits.append((key, None))
            self._chains.unlink(key)
            self.steps.end(key)
        self.on_change()
        return True

    def updated_table(self) -> DurableDict[Key, Entry] | None:
        """Apply the queued edits, and return the table; None if the actor has never set a timer."""
        if not isinstance(self.table, DurableDict):
            if not self._edits:
                return None
            self.table = DurableDict()
        _apply(self._edits, self.table)
        if self._chains.edits:
            self._links = DurableDict() if self._links is None else self._links
            _apply(self._chains.edits, self._links)
        return self.table

    def saved(self, state: Any) -> Any:
        """Return the checkpointed form of the actor's object."""
        table = self.updated_table()
        return state if table is None else WithTimers(state, self._created, table, self._links)

    def restore(self, saved: Any) -> Any:
        """Restore the timers from the result of `saved`; return the object."""
        if type(saved) is not WithTimers:
            return saved
        saved.table.update(self.updated_table() or {})  # timers set by __setstate__
        self.table = saved.table
        with self._lock:
            self._created += saved.created
            self._keys.update(self.table)
            self._restore_links(saved.links)
        if self.outbox.in_use and isinstance(self.table, DurableDict):
            for key in self.table:
                name, args, _ = peek(self.table, key)
                self._note_receiver(key, name)
                if task := task_in(args):
                    self.steps.add(key, task)
                    self.steps.begin(key)
            self.steps.take_new()
            self.outbox.update_deadlines()
        self._rebuild_heap()
        return saved.object

    def _restore_links(self, links: DurableDict[Key, tuple[Any, ...]] | None) -> None:
        self._links = links
        if links is not None:
            for key, link in peek_items(links):
                self._chains.restore(key, Link(*link))
            for key in self._chains.links.keys() - self._keys:  # a thread was just cancelling it
                self._chains.unlink(key)

    def mark_revived(self) -> None:
        """Record that the timers come from an earlier checkpoint, so that they may have fired since."""
        self.outbox.revived = self._created

    def convert(self, conversion: Conversion) -> None:
        """Convert the timers' arguments to the classes of a reload."""
        self.updated_table()
        conversion.on_undo.append(partial(setattr, self, "table", self.table))
        self.table = conversion.convert(self.table)
        self._undone = None

    def pause(self, paused: bool) -> None:
        """Start timers only while this instance owns and serves the sandbox; others would run again after a restore."""
        self._paused = paused
        self.steps.pause(paused)
        self.set_alarm()

    def pending(self, limit: int) -> list[tuple[str, float]]:
        """Return the call and the seconds left of up to `limit` timers from the top of the heap, soonest first."""
        table = self.table
        if not isinstance(table, DurableDict):
            return []
        steps = (step.key for step in islice(self.steps.pending.values(), limit))
        keys = sorted(
            key for key in {*self._heap[: 50 * limit], *steps} if key in self._keys and key in table
        )
        return [(_entry_text(peek(table, key)), max(0.0, key[0] - self._now())) for key in keys[:limit]]

    def take_due(self) -> TimerCall | None:
        """Handle `TIMER_DUE`: return the timer to `begin`, if there still is one."""
        key = self._earliest()
        if is_due := key is not None and key[0] <= self._now():
            heapq.heappop(self._heap)
        self._queued = False
        self.set_alarm()
        return self._call_of(key) if key and is_due else None

    def _call_of(self, key: Key) -> TimerCall | None:
        self.updated_table()
        entry = self.table.get(key)
        return (
            None
            if entry is None or self.steps.is_waiting(key)
            else TimerCall(self, self._process, key, entry)
        )

    def begin(self, key: Key) -> TimerCall | None:
        """Return the call to run for a timer. In a shard it may have been queued, and cancelled or converted since."""
        if self._paused:
            self._push(key)
            return None
        if (call := self._call_of(key)) is None:
            return None
        if call.outcome is not None and call.outcome.is_error:
            call.fail_task(call.outcome.body)
            return None
        self.report(call.id, True)
        if call.id in self.skipped:
            call.give_up(SKIPPED)
        elif self.deaths.get(call.id, 0) >= MAX_DEATHS:
            call.give_up(f"was given up, as the actor's process died {MAX_DEATHS} times while it ran")
        else:
            self.running.add(call.id)
            return call
        # The node then forgets the skip and the deaths, which an earlier checkpoint would still need.
        assert self._process.kernel.save_then is not None
        self._process.kernel.save_then(partial(self.report, call.id, False))
        return None

    def _push(self, key: Key) -> None:
        self.updated_table()
        heapq.heappush(self._heap, key)
        if len(self._heap) > 2 * len(self._keys) + _HEAP_SLACK:
            self._rebuild_heap()
        self.set_alarm()

    def _rebuild_heap(self) -> None:
        with self._lock:
            self._heap = sorted(self._keys)

    def _earliest(self) -> Key | None:
        """Return the next timer; None if there is none, or none may run."""
        while self._heap and (self._heap[0] not in self._keys or self.steps.is_waiting(self._heap[0])):
            heapq.heappop(self._heap)
        return self._heap[0] if self._heap and not self._paused else None

    @property
    def is_paused(self) -> bool:
        """Whether no timer may start."""
        return self._paused

    @property
    def next_due(self) -> float:
        """The Unix time of the next timer; infinity if there is none, or none may run."""
        key = self._earliest()
        return math.inf if key is None else key[0]

    def set_alarm(self) -> None:
        """Wake up for the next timer, by the current date."""
        if self._alarm is not None:
            self._alarm.cancel()
        key = None if self._queued else self._earliest()
        if key is None:
            return
        wait = key[0] - self._now()
        if wait > 0:
            self._alarm = self._process.loop.call_later(
                min(max(wait, _MIN_SLEEP), _MAX_SLEEP), self.set_alarm
            )
        else:
            self._queued = True
            self._process.deliver((INFO, TIMER_DUE))


class TimerCall(Sender):
    """A timer that is due, as the caller of its method."""

    def __init__(self, timers: Timers, process: Process, key: Key, entry: Entry) -> None:
        super().__init__(process.pid)
        self._timers = timers
        self._process = process
        self.key = key
        self.method, self._args, self._kwargs = entry
        #: Without the deadline, which differs if a restart has to set the timer again.
        self.id = f"{key[1]} {self.method}"
        #: It has the arguments as they were before the method could change them.
        self._before: FailingCall | None = None
        #: Of a step: how its task has ended.
        self.outcome = timers.steps.outcome(key)
        if task := task_in(self._args):
            self._past = Past(*task.past)._replace(is_timer=True, timer=key, step=task.name)
        else:
            self._past = Past() if self.is_for_receiver else timers.past_of(key)

    @property
    def keywords(self) -> Mapping[str, Any]:
        """Its keyword arguments."""
        keywords: Mapping[str, Any] = self._kwargs
        return keywords

    @property
    def is_for_receiver(self) -> bool:
        """Whether it only stores a call to another actor."""
        return "." in self.method

    def _to_keep(self) -> FailingCall | None:
        """Return what a failure would keep; None if the timer would be dropped."""
        if not self._timers.outbox.is_durable:
            return None
        try:
            arguments = dumps((self._args, self._kwargs))
        except NotSerializable:
            return None
        actor = str(self._timers.actor)
        receiver, _, method = self.method.rpartition(".")
        return FailingCall(actor, receiver or actor, method, arguments, self._past)

    def run(self, state: Any) -> Awaitable[Any] | None:
        """Consume the timer and call its method; return what is left to await."""
        if not self._timers.consume(self.key, (self.method, self._args, self._kwargs)):
            return None  # a concurrent call has cancelled it
        receiver, _, method = self.method.rpartition(".")
        if receiver:
            self._timers.outbox.add(receiver, method, serialize(self._args, self._kwargs), self.key)
            return None
        args, kwargs = self._arguments()
        if (tracer := self._process.kernel.tracer) is not None:
            tracer.note_timer(self, self.method, args, kwargs)
        return _call(state, self.method, args, kwargs)

    def _arguments(self) -> tuple[Any, Any]:
        """Return the arguments of the method: copies, since a checkpoint during the turn has the timer."""
        if self.outcome is not None:  # a failure keeps the task instead of the result, which may be large
            args, kwargs = loads(dumps((self._args[:-1], self._kwargs)))
            return (*args, loaded_result(self.outcome.body, self._timers.replaced)), kwargs
        self._before = self._to_keep()
        return (self._args, self._kwargs) if self._before is None else loads(self._before.arguments)

    def answer(self, value: Any) -> None:
        """Handle the result of a concurrent call, whose handler has returned long before."""
        self.finish(value, None)

    def finish(self, value: Any, turn: Turn | None) -> None:
        """Handle the call's `MethodResult` in the step of the event loop in which its method ends."""
        self._timers.finish(self)
        if self._process.status in ("stopping", "exited"):
            return  # interrupted: the last checkpoint applies
        if (tracer := self._process.kernel.tracer) is not None:
            tracer.note_timer_end(self, value)
        if value[0] == "error":
            self._fail(value[1], turn)
        self._timers.report(self.id, False)

    def _fail(self, pickled_error: Any, turn: Turn | None) -> None:
        if (call := self._before or self._to_keep()) is not None:
            self._timers.outbox.failures.keep_raised(call, pickled_error, turn)
        else:
            error = loaded_error(pickled_error)
            traceback.print_exception(error)
            self._alert_dropped(f"was dropped, as it raised {one_line(error)}")

    def fail_task(self, pickled_error: bytes) -> None:
        """Consume a step whose task has failed, without running its method."""
        if self._timers.remove(self.key):  # otherwise a thread has cancelled it
            self._fail(pickled_error, None)

    def give_up(self, what: str) -> None:
        """Consume the timer without running it; `what` continues "It"."""
        if not self._timers.remove(self.key):  # a thread has cancelled it
            return
        if (call := self._to_keep()) is not None:
            self._timers.outbox.failures.keep_undone(call, what)
        else:
            self._alert_dropped(what)

    def _alert_dropped(self, what: str) -> None:
        self._timers.outbox.failures.note(f"its timer for {self.method}()", f"It {what}".partition("\n")[0])
        reason = f"its timer for {self.method}() {what}"
        advice = "The actor continues. See its log, fix the cause, and set the timer again."
        self._process.kernel.record("state_lost", reason=reason, detail={"advice": advice})


def retry_timer(past: Past, state: Any, method: str, args: Any, kwargs: Any) -> Awaitable[Any] | None:
    """Call the method of a failed timer again; return what is left to await."""
    timers = timers_here()
    assert timers is not None
    timers.begin_retry(past, method, args, kwargs)
    return _call(state, method, args, kwargs)


def _call(state: Any, method: str, args: Any, kwargs: Any) -> Awaitable[Any] | None:
    """Call the method of a timer or of its retry, which may be private; return what is left to await."""
    value = method_of(state, method)(*args, **kwargs)
    return value if inspect.iscoroutine(value) else None


def _apply[T](edits: deque[tuple[Key, T | None]], table: MutableMapping[Key, T]) -> None:
    for _ in range(len(edits)):  # a thread may keep adding more
        key, value = edits.popleft()
        if value is None:
            table.pop(key, None)
        else:
            table[key] = value


def _check_storable(args: Any, kwargs: Any) -> None:
    """Refuse arguments that can be copied, as a Dask future can, but would fail every checkpoint."""
    try:
        snapshots.dumps((args, kwargs))
    except Exception as raised:
        why = snapshots.describe_failure(raised)
        is_step = task_in(args) is not None
        error = NotSerializable("the step" if is_step else "the timer's arguments", why)
        effect = "No step was submitted" if is_step else "No timer was set"
        error.advice = f"{effect}. Pass plain data instead, such as a future's result."
        raise error from None


def _entry_text(entry: Entry) -> str:
    name, args, kwargs = entry
    entities, _ = split_entities(kwargs)
    return pending_text(entities.method(name.rpartition(".")[2]) if entities.receiver else name, args, kwargs)


def pending_text(method: str, args: Any, kwargs: Any) -> str:
    """Return a timer or a step as one line."""
    if task := task_in(args):
        return f"{timer_text(task.name, task.args, {})}, then {timer_text(method, args[:-1], kwargs)}"
    return timer_text(method, args, kwargs)


def as_actor[T](work: Callable[[], T]) -> T:
    """Call `work`; in a thread of a simulated actor, as that actor."""
    if timers_here() is None and (run := simulated_threads.get(threading.current_thread())):
        result: T = run(work)
        return result
    return work()


def timers_here() -> Timers | None:
    """Return the timers of the actor that runs the calling code, if any."""
    server = getattr(current.get(None), "server", None)
    timers = getattr(server, "timers", None)
    return timers if isinstance(timers, Timers) else Timers.hosted


def checked_name(callback: Any, args: Any, kwargs: Any, *, is_own: bool, of: str) -> str:
    """Return the name under which a timer's method is stored; raise unless it `is_own`, and takes the arguments."""
    name = _name_of(callback) if is_own and inspect.ismethod(callback) else None
    is_step = task_in(args) is not None
    if name is None and is_step:
        raise InvalidSpec(
            f"then={callback!r} is not a method of this {of}; no step was submitted. It is stored by name: pass "
            "then=self.method, or functools.partial(self.method, job)."
        )
    if name is None:
        raise InvalidSpec(
            f"{callback!r} is not a method of this {of}; no timer was set. Timers are stored by the name of "
            "their method: use call_later(delay, self.method, *args)."
        )
    try:
        signature_of(callback, follow_wrapped=False).bind(*args, **kwargs)
    except TypeError as error:
        what = "The result and the arguments before it" if is_step else "The arguments"
        effect = "no step was submitted" if is_step else "no timer was set"
        raise InvalidSpec(f"{what} do not fit {name}(): {error}; {effect}.") from None
    return name


def _name_of(method: Any) -> str | None:
    """Return the name of a bound method in its class; a decorator or name mangling may have changed it."""
    cls = type(method.__self__)

    def is_it(name: str) -> bool:
        return inspect.getattr_static(cls, name, None) is method.__func__

    own = getattr(method, "__name__", "")
    return own if is_it(own) else next(filter(is_it, dir(cls)), None)
