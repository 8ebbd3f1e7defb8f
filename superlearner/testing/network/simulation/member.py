"""One simulated member: its clock and disk, and for each of its starts an event loop and a real `otp` kernel."""

from __future__ import annotations

import asyncio
import inspect
import sys
from collections import deque
from collections.abc import Callable
from contextvars import Context, copy_context
from functools import partial
from heapq import heappop, heappush
from math import inf
from types import FrameType, TracebackType
from typing import TYPE_CHECKING, Any, Literal, NoReturn

from superlearner._util.cpython_compat.event_loops import set_running_loop
from superlearner._util.forwarding_stream import ForwardingStream
from superlearner._util.user_code import is_user_file
from superlearner.core.childspec import ChildSpec
from superlearner.core.history import EventLog
from superlearner.errors import NoProcess, Unsupported
from superlearner.otp.lowlevel import (
    Kernel,
    OnDown,
    Pid,
    Process,
    SandboxAddress,
    Sender,
)
from superlearner.testing.guard import acts_for_user
from superlearner.testing.network.simulation.isolation import Frozen, Shared
from superlearner.testing.network.simulation.member_kernel import (
    MemberGateway,
    exit_error,
    immediate_result,
    reply_in,
    task_error,
)
from superlearner.testing.network.simulation.message import Message
from superlearner.testing.network.simulation.variables import text_of
from superlearner.testing.virtual.environment import Environment, SimulatedEnvironment, current
from superlearner.testing.virtual.event_loop import VirtualLoop, _Call, timer_time
from superlearner.testing.virtual.host_loop import FREE_READINGS, POLL_TIME
from superlearner.testing.virtual_time import Clock, SimulatedProcess, VirtualTime

if TYPE_CHECKING:
    from superlearner.testing.network.simulation.world import World

#: The Unix time at which a member's clock shows 0.
_BEGAN = 1_700_000_000.0
#: Seconds by which timers are late; as in reality, they are never early.
_TIMER_DELAY = 1e-6
#: A step that runs more callbacks than this is an endless loop.
_MAX_CALLBACKS = 100_000
#: More immediate timers in a row than this are a flood.
_MAX_SPINS = 200
#: A fixed-rate timer that is late catches up by firing immediately, once for each missed period. That is not a flood.
#: Its period is unknown, so the missed periods are estimated from this one, in seconds.
_SHORTEST_PERIOD = 0.01
#: The most missed periods that a member may catch up on.
_MAX_MISSED = 5000
#: While it catches up, each period may exceed ``max_rate`` by this many messages for every member.
_MESSAGES_PER_PERIOD = 4
#: A timer that is later than this many seconds would take too many steps to catch up.
_LONGEST_LATENESS = 600
#: A timer of fewer seconds counts as immediate.
_IMMEDIATE = 1e-4
_BUSY = "keeps running without waiting for a message or a timer"
_NO_SOCKETS = (
    "Sockets are not simulated, so a member of a Network cannot open one. Replace the transport with one that uses "
    "cast, send or call."
)
COPIED_SENDER = (
    "A reply was dropped, because its sender came from a message or a disk. Only the member that received a call can "
    "reply to it: keep the sender in its memory, and pass an id around instead."
)


class Halt(BaseException):
    """Unwinds the user's code after a power failure, or after the run has failed."""


class Disk(Shared):
    """Holds one value across restarts. A write is atomic: if the power fails, the previous value remains."""

    def __init__(self, member: Member) -> None:
        self._member = member
        self._stored = Frozen(None)

    def save(self, value: Any) -> None:
        """Replace the stored value."""
        stored = Frozen(value, "the value for the disk")
        instance = self._member.instance
        if instance is not None and current.environment is instance.environment:
            changes = stored.data != self._stored.data
            with instance.guard:
                fails = self._member.world.power_fails_during_write(self._member, value, changes=changes)
            if fails:
                instance.power_off()
            self._stored = stored

    def load(self) -> Any:
        """Return the stored value; None if nothing was saved yet."""
        return self._stored.thaw()

    def __deepcopy__(self, memo: Any) -> Disk:
        return self

    def __repr__(self) -> str:
        return f"Disk({text_of(self.load())})"


class Member:
    """What outlives the restarts of a member or client."""

    def __init__(self, world: World, name: str, offset: float) -> None:
        self.world = world
        self.name = name
        #: Seconds by which its clocks are ahead of the run's time.
        self.offset = offset
        self.disk = Disk(self)
        self.instance: Instance | None = None
        #: Whether its last start has exited normally.
        self.finished = False
        self.starts = 0
        #: How often its code has read the clock since it was last called.
        self.readings = 0
        #: The serial number of its next pid, so that no start reuses one.
        self.next_serial = 1
        #: When it sent its latest messages, by its own clock.
        self.recent: deque[float] = deque(maxlen=world.network.max_rate + 1)

    def read(self) -> float:
        """Return the time for the `time` module; polling advances it, so that busy-waits terminate."""
        try:
            self.readings += 1
            if self.readings > FREE_READINGS:
                self.block(POLL_TIME)
            return self.world.time + self.offset
        except Exception as error:
            self.world.guard.record(error)
            raise

    def block(self, seconds: float) -> None:
        """Move the clock forward."""
        with self.world.guard:
            self.offset += seconds


class _Loop(VirtualLoop):
    """An event loop on a member's clock, which runs only on demand."""

    def __init__(self, member: Member) -> None:
        super().__init__(SimulatedProcess(VirtualTime(), member.name, Clock()), _BEGAN, member.world.guard)
        self.member = member
        #: The environment of code that must have no effect; its output is discarded.
        self.silent = SimulatedEnvironment(ForwardingStream(len), member, _BEGAN, "silent")
        self.silent.on_socket = self.refuse_socket

    def time(self) -> float:
        return self.member.world.time + self.member.offset

    def call_soon[*Ts](
        self, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None
    ) -> Any:
        try:
            call = _Call(callback, args, copy_context() if context is None else context)
            self._calls.append(call)
        except Exception as error:
            self.guard.record(error)
            raise
        return call

    def call_at[*Ts](
        self, when: float, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None
    ) -> Any:
        call = _Call(callback, args, copy_context() if context is None else context, when)
        heappush(self._timers, (when + _TIMER_DELAY, next(self._numbers), call))
        return call

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        """Ignore what the garbage collector reports, which would not be deterministic."""

    def refuse_socket(self, *_args: Any, **_options: Any) -> NoReturn:
        """Refuse to open a socket. The report says so too, since a library may catch the error and try again."""
        self.member.world.warn(_NO_SOCKETS)
        raise Unsupported(_NO_SOCKETS)

    # These would look up a host, or fail in another way, before they create their socket.
    getaddrinfo = create_connection = create_server = create_datagram_endpoint = refuse_socket
    create_unix_connection = create_unix_server = refuse_socket

    def create_kernel(self, gateway: Any = None) -> Kernel:
        name = self.member.name
        serial = self.member.next_serial
        return _Kernel(
            self, node=name, sandbox=name, epoch=1, first_serial=serial, log=EventLog(), gateway=gateway
        )

    def _silenced(self) -> Environment:
        return self.silent


class _Kernel(Kernel):
    """A kernel that reports the replies that cannot be sent."""

    def reply(self, sender: Sender, value: Any) -> None:
        if sender.future is None and isinstance(self.gateway, Instance):
            self.gateway.world.warn(COPIED_SENDER)
        super().reply(sender, value)


class Instance(_Loop, MemberGateway[Message]):
    """One start of a simulated member: its event loop, and its kernel's `Gateway`."""

    def __init__(self, member: Member) -> None:
        super().__init__(member)
        self.world = world = member.world
        member.starts += 1
        member.finished = False

        output: Any = ForwardingStream(partial(world.printed, member.name))
        self.environment = SimulatedEnvironment(
            output, member, _BEGAN, f"{world.seed} {member.name} {member.starts}"
        )
        self.environment.on_socket = self.refuse_socket
        self.globals = world.globals.fresh()

        self.kernel = self.create_kernel(self)
        self.kernel.aliases = world.addresses
        self.kernel.misuse.warn = self._warn
        behaviour, *arguments = world.network.start(member.name, member.disk)
        spec = ChildSpec(id=member.name, start=behaviour, args=tuple(arguments))
        self.add_server(member.name, spec, self._process_crashed)

        #: How many timers in a row have set an immediate one, and whether the one that is firing has.
        self._spins = 0
        self._spun = False
        #: The most periods that it can have missed because its timers were late.
        self._missed = 0.0
        #: The loop, process and sender with which `ask` calls the handler; reused while no call has left a trace.
        self._observer: tuple[_Loop, Process, Sender] | None = None
        #: The monitors that other members hold on processes here.
        self._watchers: dict[OnDown, None] = {}

    # -- Running

    def start(self) -> None:
        """Run ``init``."""
        self.run(self.server.context.run, self.server._init)  # noqa: SLF001
        self.server.attribute_check = None

    def run(self, action: Callable[..., object] | None = None, *args: Any) -> None:
        """Call a function as this member, if one is given, and then all callbacks that are or become ready."""
        calls = self._calls
        process = self.process
        process_globals = self.world.globals
        count = 0
        self.member.readings = 0

        current.environment = self.environment
        set_running_loop(self)
        process_globals.enter(self.globals)
        try:
            if action is not None:
                action(*args)
            while calls and process.alive:
                call = calls.popleft()
                if call.callback is not None:
                    call.context.run(call.callback, *call.args)
                count += 1
                if count >= _MAX_CALLBACKS:
                    self._stop_busy_loop(count)
        except Halt:
            pass
        except BaseException as error:
            self.world.crashed(self.member.name, error)
        finally:
            if count >= _MAX_CALLBACKS and sys.getprofile() == self._halt_in_user_code:
                sys.setprofile(None)
            process_globals.leave(self.globals)
            set_running_loop(None)
            current.environment = None

    def _stop_busy_loop(self, count: int) -> None:
        """Fail the run at the next line of the user's that calls something; without a line if a profiler is active."""
        if count == _MAX_CALLBACKS and sys.getprofile() is None:
            sys.setprofile(self._halt_in_user_code)
        elif count > 2 * _MAX_CALLBACKS:
            self.halt("endless_loop", _BUSY)

    def _halt_in_user_code(self, frame: FrameType, event: str, _argument: Any) -> None:
        if event == "call" and frame.f_back and is_user_file(frame.f_back.f_code.co_filename):
            self.halt("endless_loop", _BUSY)

    def halt(self, name: str, what: str) -> NoReturn:
        """Fail the run at the line of the user's code that is running."""
        stack = None
        frame = inspect.currentframe()
        while frame is not None and frame.f_code is not Instance.run.__code__:
            stack = TracebackType(stack, frame, frame.f_lasti, frame.f_lineno)
            frame = frame.f_back
        self.world.fail(name, AssertionError(f"{self.member.name} {what}").with_traceback(stack))
        self.power_off()

    def power_off(self) -> NoReturn:
        """Leave the user's code; nothing that it does while it unwinds has an effect."""
        self.process.alive = False
        self.server.dead = True
        current.environment = self.silent
        raise Halt

    def due(self) -> float:
        """Return the run's time at which the next timer fires; infinity if there is none."""
        timers = self._timers
        while timers and timers[0][2].callback is None:  # cancelled
            heappop(timers)
        return timers[0][0] - self.member.offset if timers else inf

    def fire(self) -> None:
        """Fire the next timer, early if necessary; `due` has found it."""
        due, _, call = heappop(self._timers)
        self.member.offset = max(self.member.offset, due - self.world.time)
        lateness = self.time() - due
        if 0 < lateness < _LONGEST_LATENESS:
            self._missed = min(self._missed + lateness / _SHORTEST_PERIOD, _MAX_MISSED)
        if self.world.recorder is not None:
            self.world.recorder.timer(self.member.name, call.callback, call.args)
        self._calls.append(call)
        self._spun = False
        self.run()
        self._spins = self._spins + 1 if self._spun else 0

    def call_at[*Ts](
        self, when: float, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None
    ) -> Any:
        """Set a timer."""
        when = timer_time(when)
        try:
            if when - self.time() < _IMMEDIATE:
                self._count_immediate_timer()
            return super().call_at(when, callback, *args, context=context)
        except Exception as error:
            self.guard.record(error)
            raise

    def _count_immediate_timer(self) -> None:
        self._spun = True
        if 0 < self._spins <= self._missed:
            self.world.spare_messages += _MESSAGES_PER_PERIOD * len(self.world.members)
        elif self._spins > _MAX_SPINS + int(self._missed) and self.process.alive:
            self.halt("flood", "keeps setting a timer of zero seconds, so that time stands still")

    def create_task(self, coro: Any, **options: Any) -> Any:
        """Create a task, whose exception is reported even if nothing awaits it."""
        task = super().create_task(coro, **options)
        task.add_done_callback(self._task_done)
        return task

    def _task_done(self, task: asyncio.Task[Any]) -> None:
        if (error := task_error(task)) is not None:
            self.world.background_error(self.member.name, error)

    def _warn(self, warning: str) -> None:
        self.world.warn(warning)
        self.world.printed(self.member.name, f"Warning: {warning}\n")

    def _process_crashed(self, traceback: str) -> None:
        # Ignore a stopped instance: `stop` closes the coroutines, which their processes mistake for a crash.
        if self.member.instance is self:
            self.world.process_crashed(self.member.name, traceback)

    def stop(self) -> None:
        """Stop without running any of the user's code that could have an effect."""
        self.member.instance = None
        self.member.next_serial = self.kernel.next_serial
        for on_down in list(self._watchers):
            on_down(None, "noconnection")

        self.process.alive = True  # `power_off` may have cleared it, and then `die` would not close the tasks
        self.world.globals.enter(self.globals)
        try:
            self.process.die()
        finally:
            self.world.globals.leave(self.globals)
        self._calls.clear()
        self._timers.clear()

    @acts_for_user
    def ask(self, request: Any) -> Any:
        """Call ``handle_call`` as a process that reaches nothing, with a random stream of its own."""
        if self._observer is None:
            loop = _Loop(self.member)
            process = Process(loop.create_kernel(), id="", parent=self.server.parent, path=None, behaviour="")
            process.pid = self.server.pid
            self._observer = loop, process, Sender(self.kernel.outside, loop.create_future())
        loop, process, sender = self._observer
        offset = self.member.offset
        self.member.readings = 0

        current.environment = self.silent
        set_running_loop(loop)
        self.world.globals.enter(self.globals)
        try:
            result = process.context.run(
                immediate_result, self.server.server, request, sender, self.server.state
            )
        finally:
            self.world.globals.leave(self.globals)
            set_running_loop(None)
            current.environment = None
            self.member.offset = offset
            if loop._calls or loop._timers or sender.answered:  # noqa: SLF001
                self._observer = None
                loop.process.die()

        return reply_in(result, self.member.name, request, sender)

    # -- The gateway

    def receive(self, message: Message) -> None:
        """Take a peer's message. A reply to an earlier start is ignored."""
        caller = message.caller
        is_own_call = caller and caller.future and caller.future.get_loop() is self
        if message.kind != "reply" or is_own_call:
            try:
                self.deliver(message, message.process, self.world.unpack(message), caller)
            except Exception as error:
                self.guard.record(error)
                raise

    def send_request(
        self, to: SandboxAddress, kind: Literal["cast", "send", "call"], value: Any, caller: Sender | None
    ) -> None:
        """See `MemberGateway`."""
        try:
            self.world.send(self, to, kind, value, caller)
        except Exception as error:
            self.guard.record(error)
            raise

    def send_reply(self, to: SandboxAddress, value: Any, call: Message) -> None:
        """See `MemberGateway`. A member may reply and then exit normally in one handler."""
        if not self.server.dead or exit_error(self.server.reason) is None:
            try:
                self.world.send(self, to, "reply", value, call.caller, call)
            except Exception as error:
                self.guard.record(error)
                raise

    def watch(self, to: SandboxAddress, on_down: OnDown) -> Callable[[], None]:
        """See `Gateway`. The exit notification arrives as a timer, since it is never lost."""
        other = self.world.instance_of(to.sandbox)
        cancelled = False

        def cancel() -> None:
            nonlocal cancelled
            cancelled = True

        def notify(pid: Pid | None, reason: Any) -> None:
            if other is not None:
                other._watchers.pop(notify, None)  # noqa: SLF001
            arrival = self.time() + self.world.network.latency
            # Not `self.call_at`: the member did not set this timer, so it must not count towards a flood.
            _Loop.call_at(self, arrival, lambda: None if cancelled else on_down(pid, reason))

        if other is None:
            notify(None, "noconnection")
        else:
            try:
                other.kernel.watch(to.target, notify)
                other._watchers[notify] = None  # noqa: SLF001
            except NoProcess:
                notify(None, "noproc")
        return cancel

    def whereis(self, to: SandboxAddress) -> asyncio.Future[Pid | None]:
        """See `Gateway`."""
        other = self.world.instance_of(to.sandbox)
        future = self.create_future()
        future.set_result(None if other is None else other.find(to.target))
        return future
