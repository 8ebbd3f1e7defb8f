"""The kernel of one runtime: its processes and their addresses, messages, monitors, timers and events."""

from __future__ import annotations

import asyncio
import copy
import itertools
import pickle
import zlib
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import TYPE_CHECKING, Any, Protocol, cast

from superlearner._util.clocks import call_clock, unix_time
from superlearner._util.durations import Duration, call_timeout, optional_timeout, wait_seconds
from superlearner.core.childspec import validate_name
from superlearner.core.durability.state_versions import StateVersion
from superlearner.core.history import Event, EventLog
from superlearner.core.reason_codes import ReasonCode
from superlearner.errors import CallsItself, CallTimeout, InvalidSpec, NameTaken, NoProcess
from superlearner.otp._pid import Pid, Ref, SecondsLeft, Timer
from superlearner.otp._processes.brief import head
from superlearner.otp._processes.deadlines import DEFAULT_TIMEOUT, Deadlines
from superlearner.otp._processes.excerpts import public_reason
from superlearner.otp._processes.gateway import (
    CallbackWatcher,
    Gateway,
    OnDown,
    RemoteProcess,
    SandboxAddress,
    parse_address,
)
from superlearner.otp._processes.in_place import InPlaceChanges
from superlearner.otp._processes.misuse import MisuseReporter
from superlearner.otp._processes.process import CALL, CAST, INFO, SYSTEM, Process, Sender
from superlearner.otp._processes.slow_calls import SlowCalls
from superlearner.otp.messages import Down, ExitSignal, find_traceback, normalize_reason, plain

if TYPE_CHECKING:
    from superlearner.otp.tracing import Tracer


#: Events that contain the traceback of their reason. It is long, so related events omit it.
_WITH_TRACEBACK = {"process_exited", "start_failed"}
#: Maximum number of names that are searched for similar ones.
_MAX_SIMILAR = 1000
#: Maximum number of names that an error lists.
_MAX_LISTED = 8
#: Seconds that the cancelled tasks of dead processes have to finish at shutdown.
_LEFTOVER_TIMEOUT = 1.0


class RestoredClasses:
    """Compares the classes in a restored state with the application's; this base finds no difference."""

    def loads(self, state: bytes, arrays: list[Any]) -> Any:
        """Unpickle a state."""
        return pickle.loads(state, buffers=arrays)

    def refuse(self, doubts: Iterable[Any]) -> None:
        """Raise `Exit` if there is a doubt about an edit."""

    def convert(self, state: Any, *, has_hook: bool = False) -> Any:
        """Return a state with the application's classes; raise `TypeError` if it does not fit them.

        With `has_hook`, a ``code_change`` gets the result, and takes care of its fields.
        """
        return state

    def check(self, state: Any, owner: type, *, has_hook: bool = False) -> None:
        """Raise `Exit` if imported classes were edited so that they would misread the state of a server of `owner`."""

    def edited(self) -> Mapping[type, Any]:
        """Return the imported classes that now have other fields or hooks, each with its shape in the checkpoint."""
        return {}

    def stored_names(self) -> list[tuple[str, str]]:
        """Return the module and the name of each imported class that the checkpoint describes."""
        return []

    def removed_methods(self, cls: type) -> set[str]:
        """Return the methods that an actor's imported class has lost since the checkpoint."""
        return set()

    def mixed_in(self, state: Any) -> list[str]:
        """Return the names of the classes of which a state holds the application's definition and another."""
        return []


class Gate(Protocol):
    """Holds back the messages and timers of an application that is about to stop."""

    def may_begin(self, server: Process) -> bool:
        """Return whether a server may begin the first message in its mailbox; otherwise it becomes idle."""

    def holds_timer(self, target: Any, fire: Callable[[], None]) -> bool:
        """Return whether a timer that is due must wait, until the gate calls `fire`."""


class Kernel:
    """The tables shared by the processes of one runtime. Used only on its event loop."""

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        *,
        node: str,
        sandbox: str,
        epoch: int,
        first_serial: int,
        log: EventLog,
        on_event: Callable[[Event], None] | None = None,
        copy_messages: bool = False,
        gateway: Gateway | None = None,
        tracer: Callable[[Kernel], Tracer] | None = None,
        is_durable: bool = False,
    ) -> None:
        self.loop = loop
        #: None if there are no other sandboxes.
        self.gateway = gateway
        #: Plain names that stand for processes of other sandboxes, such as the peers in a protocol.
        self.aliases: Mapping[str, SandboxAddress] = {}
        self.node = node
        self.sandbox = sandbox
        self.epoch = epoch
        self.copy_messages = copy_messages
        self.log = log
        self.on_event = on_event
        self.next_serial = first_serial
        #: Live processes, by name and by pid.
        self.addresses: dict[Any, Process] = {}
        #: Live processes, by pid.
        self.processes: dict[Pid, Process] = {}
        #: Called when the tree has changed without an event, for example when a process is suspended or a child
        #: deleted.
        self.on_change: Callable[[], None] = lambda: None
        #: Called regularly, between two messages, while a server with a backlog blocks the event loop.
        self.on_long_turn: Callable[[Process], None] = lambda _server: None
        self.gate: Gate | None = None
        self.handled = 0
        self.clock = call_clock(loop)
        self.slow_calls = SlowCalls()
        self.misuse = MisuseReporter(self)
        self.tracer: Tracer | None = None if tracer is None else tracer(self)
        #: By path in the tree: loaders of the states to restore at the first start, and the children to restart.
        self.saved_states: dict[tuple[Any, ...], Callable[[], Any]] = {}
        self.saved_children: dict[tuple[Any, ...], Callable[[], Any]] = {}
        #: By path: the pickled versions of those states; actors and the checkpoints of early releases have none.
        self.saved_versions: dict[tuple[Any, ...], bytes] = {}
        #: By path: the versions of states that were upgraded, which outlive a restart from `init`.
        self.state_versions: dict[tuple[Any, ...], StateVersion] = {}
        #: Whether `code_change` has converted a restored state.
        self.converted_on_restore = False
        self.restored_classes = RestoredClasses()
        #: By path: options of supervisors that were changed at run time.
        self.saved_options: dict[tuple[Any, ...], dict[str, Any]] = {}
        #: By path: why a child of a dynamic supervisor was not restored, although it had a saved state.
        self.dropped_children: dict[tuple[Any, ...], Any] = {}
        #: Whether the application exits to undo a request: it was refused, or a handler of a bare class has raised.
        self.blames_request = False
        #: Called with a server whose state is lost because it will restart from `init`.
        self.on_reset: Callable[[Process], None] | None = None
        #: Called with the servers that a reload has stopped although they had a state.
        self.on_dropped: Callable[[list[Process]], None] | None = None
        #: Takes a checkpoint, and calls its argument when an exit of the application no longer loses it.
        self.save_then: Callable[[Callable[[], None]], None] | None = None
        #: Snapshot data of the processes that reloads have stopped, for a rollback.
        self.ended: dict[str, dict[tuple[Any, ...], Any]] = {
            "states": {},
            "children": {},
            "options": {},
            "versions": {},
        }
        #: Whether a reply promises that its call's effect is stored.
        self.is_durable = is_durable
        #: Classes whose use of ``self`` has been reported; see `AttributeCheck`.
        self.warned_classes: set[str] = set()
        #: Handlers that are changing a state in place; no snapshot is taken meanwhile.
        self.in_place = InPlaceChanges(loop)
        #: Tasks of dead processes that have not finished yet.
        self.leftovers: dict[asyncio.Task[None], Process] = {}
        self._deadlines = Deadlines(loop)
        #: The handle and the target of each pending timer.
        self._timers: dict[Timer, tuple[asyncio.TimerHandle, Any]] = {}
        #: The message of each timer, which a reload converts.
        self.delayed: dict[Timer, Any] = {}
        self._signals: deque[Callable[[], None]] = deque()
        self._pumping = False
        self._refs = 0
        #: The names of the last processes to exit, whose pids may remain in a state.
        self._exited: deque[tuple[Pid, str]] = deque(maxlen=256)
        #: The pid that stands for code outside of the runtime: the root's parent, and the caller of its calls.
        self.outside = Pid.of(node, sandbox, 0)

    @property
    def root(self) -> Process | None:
        """The root supervisor; None once it has exited."""
        return next((process for process in self.processes.values() if process.path == ()), None)

    def new_pid(self) -> Pid:
        pid = Pid.of(self.node, self.sandbox, self.next_serial)
        self.next_serial += 1
        return pid

    def _ref(self) -> int:
        self._refs += 1
        return self._refs

    # -- Events -----------------------------------------------------------------------------------

    def record(
        self,
        kind: str,
        process: Process | None = None,
        *,
        name: str | None = None,
        reason: Any = None,
        reason_code: ReasonCode | None = None,
        cause: str | None = None,
        detail: Mapping[str, Any] | None = None,
    ) -> Event:
        details = {key: plain(value) for key, value in (detail or {}).items()}
        traceback = find_traceback(reason) if kind in _WITH_TRACEBACK else None
        if traceback is not None:
            details["traceback"] = traceback
        if process is not None and process.path is not None:
            details.setdefault("path", plain(process.path))
        if name is None and process is not None:
            name = label(process)
        logged = plain(normalize_reason(reason))
        public = public_reason(reason)
        if public is not reason and (shown := plain(normalize_reason(public))) != logged:
            details["public_reason"] = shown

        event = self.log.append(
            Event(
                kind,
                at=unix_time(),
                sandbox=self.sandbox,
                node=self.node,
                epoch=self.epoch,
                pid=None if process is None else str(process.pid),
                name=plain(name),
                reason=logged,
                reason_code=reason_code,
                cause=cause,
                detail=details,
            )
        )
        if self.on_event is not None:
            try:
                self.on_event(event)
            except Exception as error:  # a listener's error must not interrupt the caller
                context = {"message": f"on_event failed for {event.kind}", "exception": error}
                self.loop.call_exception_handler(context)
        return event

    # -- Addresses --------------------------------------------------------------------------------

    def add(self, process: Process, name: str | None = None) -> None:
        if name is not None:
            self._check_free(name)
        self.processes[process.pid] = process
        self.addresses[process.pid] = process
        if name is not None:
            self.register(name, process)

    def _check_free(self, name: str) -> None:
        validate_name(name)
        if (owner := self.addresses.get(name)) is not None:
            raise NameTaken(owner.pid, name)

    def register(self, name: str, process: Process) -> None:
        self._check_free(name)
        self.addresses[name] = process
        process.names[name] = None
        self.misuse.note_name(name)
        self.record("name_registered", process, name=name)

    def unregister(self, name: str) -> None:
        process = self.addresses.get(name)
        if process is None or name not in process.names:
            raise NoProcess(name)
        del self.addresses[name]
        del process.names[name]
        self.record("name_freed", process, name=name)

    def remove(self, process: Process) -> None:
        if self.processes.pop(process.pid, None) is None:
            return
        del self.addresses[process.pid]
        name = label(process)
        self._exited.append((process.pid, name))
        for freed in list(process.names):
            del self.addresses[freed]
            self.record("name_freed", process, name=freed, reason=process.reason)
        if process.announced:
            self.record_exit(process, name)
        for timer in process.timers:
            self.cancel_timer(timer)

    def pid_text(self, value: Any) -> str | None:
        """Return the pid of one of this kernel's processes as ``<ann>`` or ``<dead ann>``; None for other values.

        The notice of an exit is written as its process and its reason.
        """
        if type(value) is Down or type(value) is ExitSignal:
            return (
                f"{type(value).__name__}({self.pid_text(value.pid) or head(value.pid)}, {head(value.reason)})"
            )
        if type(value) is not Pid and not (type(value) is str and value.startswith("<")):
            return None
        pid = cast("Pid", value)  # a client has pids as plain strings
        if (process := self.processes.get(pid)) is not None:
            return f"<{label(process)}>"
        name = dict(self._exited).get(pid)
        return None if name is None else f"<dead {name}>"

    def record_exit(self, process: Process, name: str) -> None:
        who: dict[str, Any] = {}
        if process.ended_by is not None:
            who["who"] = process.ended_by
            killer = self.processes.get(process.ended_by)
            killer_name = process.ended_by_name
            if not killer_name and killer is not None:
                killer_name = label(killer)
            if killer_name:
                who["by"] = killer_name
            if process.ended_by_link:
                who["linked"] = True
        process.exit_event = self.record(
            "process_exited",
            process,
            name=name,
            reason=process.reason,
            cause=process.exit_cause,
            detail={**who, **process.failure, "restart": process.restarts},
        )

    def find(self, target: Any) -> Process:
        """Return the live process at a pid, a name or a ``(partition supervisor, key)``."""
        if type(target) is tuple and len(target) == 2:
            return self._partition(*target)
        try:
            return self.addresses[target]
        except KeyError, TypeError:
            _refuse_sender(target)
            address = parse_address(target)
            if address is None or address.sandbox != self.sandbox or address.target == target:
                self.misuse.check_address(target)
                raise self._no_process(target) from None
        return self.find(address.target)

    def remote_address(self, target: Any) -> SandboxAddress | None:
        """Return the address of a process in another sandbox; None for others, or without a gateway."""
        alias = self.aliases.get(target) if type(target) is str else None
        address = alias or parse_address(target)
        if address is None or self.gateway is None or address.sandbox == self.sandbox:
            return None
        return address

    def _no_process(self, target: Any) -> NoProcess:
        """Return the error for an unknown address, which may be a child's id or class, or a misspelt name."""
        names = self._similar_names(target)
        error = NoProcess(target, names)
        if type(target) is not str:
            return error
        if self.misuse.was_registered(target):
            error.hint = "The process that had that name has exited, or has unregistered it."
            return error
        listed = (
            f"The registered names are: {', '.join(map(repr, names))}."
            if 0 < len(names) <= _MAX_LISTED
            else ""
        )
        if target == self.sandbox:
            error.hint = f"That is the id of the sandbox. Name a process inside it. {listed}".rstrip()
        elif not error.hint:
            error.hint = listed
        for process in itertools.islice(self.processes.values(), _MAX_SIMILAR):
            if target in (process.id, process.behaviour) and process.path:
                name = next(iter(process.names), None)
                advice = (
                    f"Pass name={target!r} in its child spec." if name is None else f"Its name is {name!r}."
                )
                mix_up = "that id, but an id" if process.id == target else "that class, but a class"
                error.hint = f"A child has {mix_up} is not an address. {advice}"
                break
        return error

    def _similar_names(self, target: Any) -> list[str]:
        """Return candidates for a "did you mean" suggestion; none if `target` is a pid."""
        if not isinstance(target, str) or target.startswith("<"):
            return []
        names = (name for process in self.processes.values() for name in process.names)
        return list(itertools.islice(names, _MAX_SIMILAR))

    def _partition(self, supervisor: Any, key: Any) -> Process:
        found = self.find(supervisor)
        pids = getattr(found, "partition_pids", None)
        if pids is None:
            raise NoProcess((supervisor, key))
        alive = pids()
        pid = alive[partition_of(key, len(alive))] if alive else None
        if pid is None:
            raise NoProcess((supervisor, key))
        return self.find(pid)

    # -- Messages ---------------------------------------------------------------------------------

    def post_call(
        self, target: Any, request: Any, caller: Pid, timeout: float | None = None, arrived: float = 0.0
    ) -> asyncio.Future[Any]:
        """Send a call and return the future of its reply; `timeout` is only passed on to other sandboxes."""
        try:
            process = self.addresses[target]
        except KeyError, TypeError:
            if (address := self.remote_address(target)) is not None:
                return self._call_remote(address, request, caller, timeout)
            process = self.find(target)
        if process.pid == caller:
            raise CallsItself("calling_self", target)
        if self.copy_messages:
            request = copy.deepcopy(request)
        future = self.loop.create_future()
        process.deliver((CALL, Sender(caller, future, process, request, arrived)))
        return future

    def deliver_call(self, sender: Sender) -> None:
        """Deliver a call for which the caller has created the `Sender`."""
        assert sender.callee is not None
        if self.copy_messages:
            sender.request = copy.deepcopy(sender.request)
        sender.callee.deliver((CALL, sender))

    def _call_remote(
        self,
        address: SandboxAddress,
        request: Any,
        caller: Pid,
        timeout: float | None,
        request_id: str | None = None,
    ) -> asyncio.Future[Any]:
        assert self.gateway is not None
        if self.tracer is None:
            return self.gateway.call(address, request, caller, timeout, request_id)
        request = self.tracer.sent_remote(str(address), (CALL, Sender(caller, request=request)))
        reply = self.gateway.call(address, request, caller, timeout, request_id)
        self.tracer.note_call(str(address), request, caller, request_id, reply)
        return reply

    async def call(self, target: Any, request: Any, timeout: Duration | None, caller: Pid) -> Any:
        timeout = call_timeout(timeout)
        if timeout == DEFAULT_TIMEOUT:
            future = self.post_call(target, request, caller, timeout)
            waiting = self._deadlines.add(future, target)
            try:
                return await future
            finally:
                waiting.cancel()
        return await self.answer(self.post_call(target, request, caller, timeout), target, timeout)

    async def call_once(
        self, target: Any, request: Any, timeout: Duration | None, caller: Pid, request_id: str
    ) -> Any:
        timeout = call_timeout(timeout)
        address = self.remote_address(target)
        if address is None:
            try:
                self.find(target)
            except NoProcess:
                raise InvalidSpec(
                    f"request_id= is for calls to another sandbox, and {str(target)!r} is not the address of a "
                    'process there; nothing was sent. Such an address has the form "sandbox/name".'
                ) from None
            raise InvalidSpec(
                f"request_id= is for calls to another sandbox, and {str(target)!r} is in this one; nothing was "
                "sent. Omit it: within a sandbox a call is never sent twice."
            )
        return await self.answer(
            self._call_remote(address, request, caller, timeout, request_id), target, timeout
        )

    async def answer(self, future: asyncio.Future[Any], target: Any, timeout: float | None) -> Any:
        if timeout is None:
            return await future
        timer = self.loop.call_later(timeout, _expire, future, target, timeout)
        try:
            return await future
        finally:
            timer.cancel()

    def cast(self, target: Any, message: Any) -> None:
        """Send a cast; if there is no such process, do nothing, as in OTP."""
        self._post(target, CAST, message)

    def send(self, target: Any, message: Any) -> None:
        """Send a message; if there is no such process, do nothing, as in OTP."""
        self._post(target, INFO, message)

    def _post(self, target: Any, kind: int, message: Any) -> None:
        try:
            process = self.addresses[target]
        except KeyError, TypeError:
            if (address := self.remote_address(target)) is not None:
                self._post_remote(address, kind, message)
                return
            if type(target) is not tuple and parse_address(target) is None:
                _refuse_sender(target)
                self.misuse.check_address(target)
                self.misuse.check_name(target)
                return
            try:
                process = self.find(target)
            except NoProcess:
                return
        if self.copy_messages:
            message = copy.deepcopy(message)
        process.deliver((kind, message))

    def _post_remote(self, address: SandboxAddress, kind: int, message: Any) -> None:
        assert self.gateway is not None
        if self.tracer is not None:
            message = self.tracer.sent_remote(str(address), (kind, message))
        self.gateway.post("cast" if kind == CAST else "send", address, message)

    def reply(self, sender: Sender, value: Any) -> None:
        """Reply to a call, immediately or after its handler has returned."""
        callee = sender.callee
        if callee is not None:
            callee.unanswered.pop(sender, None)
            if self.tracer is not None:
                self.tracer.note_reply(callee.pid, sender, value)
        if self.copy_messages:
            try:
                value = copy.deepcopy(value)
            except Exception as error:  # only the caller gets the error
                sender.fail(error)
                return
        sender.answer(value)

    async def system(self, target: Any, work: Callable[[Any], Any], timeout: Duration | None) -> Any:
        """Run `work` on a process between two messages, in the order of its mailbox, even while it is suspended."""
        timeout = optional_timeout(timeout)
        process = self.find(target)
        future = self.loop.create_future()
        process.deliver((SYSTEM, (work, future)))
        try:
            return await self.answer(future, target, timeout)
        except CallTimeout:
            process.drop_system(future)
            raise

    # -- Monitors, timers, signals ----------------------------------------------------------------

    def monitor(self, watcher: Process, target: Any) -> Ref:
        ref = Ref(f"#Ref<{self._ref()}>")
        try:
            process = self.find(target)
        except NoProcess:
            address = self.remote_address(target)
            if address is None or self.gateway is None:
                watcher.deliver((INFO, Down(ref, target, "noproc")))
            else:
                watcher.monitors[ref] = RemoteProcess(self.gateway, address, ref, watcher)
            return ref
        watcher.monitors[ref] = process
        process.watchers[ref] = watcher
        return ref

    def watch(self, target: Any, on_down: OnDown) -> Callable[[], None]:
        """Call `on_down` when `target` exits; return a function that cancels the watch."""
        process = self.find(target)
        ref = Ref(f"#Ref<{self._ref()}>")
        process.watchers[ref] = CallbackWatcher(on_down)
        return partial(process.unwatch, ref)

    def send_after(self, target: Any, message: Any, delay: Duration) -> Timer:
        """Send later. A name is looked up at that time; a timer for a pid is cancelled when that process exits."""
        delay = wait_seconds(delay, "seconds")
        if not isinstance(target, str):
            self.misuse.check_address(target)  # now, while the caller's line is known
        timer = Timer(f"#Timer<{self._ref()}>")
        owner = self.processes.get(target) if isinstance(target, Pid) else None
        if isinstance(target, Pid) and owner is None and self.remote_address(target) is None:
            return timer  # the process has already exited
        self._timers[timer] = self.loop.call_later(delay, self._fire, timer, target), target
        self.delayed[timer] = message
        if owner is not None:
            owner.timers.add(timer)
        return timer

    def _fire(self, timer: Timer, target: Any) -> None:
        if timer not in self._timers:
            return  # cancelled while it was held
        if self.gate is not None and self.gate.holds_timer(target, partial(self._fire, timer, target)):
            return
        del self._timers[timer]
        message = self.delayed.pop(timer)
        self._disown(timer, target)
        self.send(target, message)

    def _disown(self, timer: Timer, target: Any) -> None:
        owner = self.processes.get(target) if isinstance(target, Pid) else None
        if owner is not None:
            owner.timers.discard(timer)

    def cancel_timer(self, timer: Timer) -> SecondsLeft | None:
        """Cancel a timer; return the seconds left, or None if it has fired or was cancelled."""
        if timer not in self._timers:
            self.misuse.check_timer(timer)
            return None
        handle, target = self._timers.pop(timer)
        self._disown(timer, target)
        handle.cancel()
        del self.delayed[timer]
        return SecondsLeft(max(0.0, handle.when() - self.loop.time()))

    def timers_for(self, process: Process, limit: int) -> list[tuple[Any, float]]:
        """Return the message and the seconds left of up to `limit` timers for a process, soonest first."""
        # Timers for a name have no index, so only the oldest are searched.
        oldest = itertools.islice(self._timers.items(), 100 * limit)
        named = (timer for timer, (_, target) in oldest if type(target) is str and target in process.names)
        found = []
        for timer in itertools.islice(itertools.chain(process.timers, named), limit):
            handle, _ = self._timers[timer]
            found.append((self.delayed[timer], max(0.0, handle.when() - self.loop.time())))
        return sorted(found, key=lambda pending: pending[1])

    def queue_signal(self, signal: Callable[[], None]) -> None:
        """Queue an exit signal; without the queue, a long chain of links would cause deep recursion."""
        self._signals.append(signal)

    def deliver_signals(self) -> None:
        """Deliver the queued signals, and those that they cause."""
        if self._pumping:
            return
        self._pumping = True
        try:
            while self._signals:
                signal = self._signals.popleft()
                signal()
        finally:
            self._pumping = False

    # -- Shutdown ---------------------------------------------------------------------------------

    async def finish(self) -> None:
        """Kill all remaining processes, and cancel all timers and tasks."""
        while self.processes:
            for process in list(self.processes.values()):
                process.die("killed")
                self.remove(process)  # in case its `die` was interrupted
        for handle, _ in self._timers.values():
            handle.cancel()
        self._timers.clear()
        self.delayed.clear()
        self._deadlines.close()
        if self.leftovers:
            await asyncio.wait(list(self.leftovers), timeout=_LEFTOVER_TIMEOUT)


def _refuse_sender(target: Any) -> None:
    """Reject the `sender` of a call as an address: it would never resolve to a process."""
    if isinstance(target, Sender):
        raise InvalidSpec("A sender is the caller of a call, not an address. Use sender.pid.")


def _expire(future: asyncio.Future[Any], target: Any, timeout: float) -> None:
    if not future.done():
        future.set_exception(CallTimeout(target, timeout))


def label(process: Process) -> str:
    return next(iter(process.names), str(process.id))


def partition_of(key: Any, partitions: int) -> int:
    """Return the partition of a key: integers modulo `partitions`, other keys by a stable hash.

    >>> partition_of(6, 4), partition_of(-1, 3), partition_of("ann", 4) == partition_of("ann", 4)
    (2, 1, True)
    """
    if isinstance(key, int) and not isinstance(key, bool):
        return abs(key) % partitions
    return zlib.crc32(repr(key).encode()) % partitions
