"""The event loop of a simulated host, which runs the application's code."""

from __future__ import annotations

import asyncio
import io
import threading
from collections.abc import Callable
from contextvars import Context
from time import monotonic as wall_clock
from typing import TYPE_CHECKING, Any, TextIO

from superlearner._util.cpython_compat.event_loops import as_new_thread
from superlearner._util.environ import variables_set
from superlearner.errors import Unsupported
from superlearner.otp import lowlevel
from superlearner.otp.messages import one_line
from superlearner.sandbox.payloads.parcel import Payload
from superlearner.testing.virtual.environment import Environment, SimulatedEnvironment, current
from superlearner.testing.virtual.event_loop import VirtualLoop
from superlearner.testing.virtual.runaway_handlers import handlers
from superlearner.testing.virtual.threads import SimulatedThreads
from superlearner.testing.virtual_time import SimulatedProcess

if TYPE_CHECKING:
    from superlearner.otp.lowlevel import Kernel
    from superlearner.testing.virtual.world import World

#: Code that reads the clock this often without waiting is polling it: each further reading takes `POLL_TIME` seconds.
FREE_READINGS = 1000
POLL_TIME = 0.0001
#: Held while a host's own variables are in `os.environ`, which all threads share.
_environ_lock = threading.RLock()


class HostLoop(VirtualLoop):
    """A loop whose code has an environment of its own, and may block.

    ``time.sleep`` returns immediately, with the host's clock ahead of the true time. Until the true time catches up,
    the loop takes no turn, and other processes do not see what it has written.

    Its code prints to `output`, and gets `pid` from ``os.getpid()``.
    """

    def __init__(self, world: World, process: SimulatedProcess, node: str, output: TextIO, pid: int) -> None:
        super().__init__(process, world.began, world.guard)
        self.node = node
        self.pid = pid
        self._world = world
        self._environment = SimulatedEnvironment(output, self, world.began, f"{world.seed} {pid}", pid)
        self._environment.can_debug = world.can_debug
        self._blocked_until = 0.0
        self._readings = 0
        #: The application's processes; None until the first one runs.
        self.kernel: Kernel | None = None
        #: Its calls of actors that are in flight.
        self.actor_calls: dict[Any, object] = {}
        #: Its own environment variables, which are set during its turns.
        self.variables: dict[str, str] = {}
        #: The executor whose job is running.
        self.executor: Any = None
        self._threads = self._environment.threads = SimulatedThreads(world, self)
        self.wait_until = self._refuse_to_wait
        self.check_read_only = world.check_read_only

    def advance_date(self, seconds: float) -> None:
        """Set Unix time forward, also in the host's `time` module."""
        super().advance_date(seconds)
        self._environment.began += seconds

    def unsupported(self, what: str, alternative: str) -> Unsupported:
        """Record that the host's code does something that only a real cluster can run; return the error for it."""
        return self._world.refuse(
            f"The simulation cannot run {what}. {alternative}, or test this on a real Cluster."
        )

    def on_failed_call(self, description: str) -> None:
        """Note a stored call, a timer or a step that has failed here, for `explore`."""
        if self._world.failed_calls is not None:
            self._world.failed_calls.append(description)
            self._world.note_error(description)

    def on_method_error(self, pickled: Payload) -> None:
        """Note the exception of an actor's method, whose caller may ignore it."""
        self._world.note_error(bytes(pickled).decode(errors="ignore"))

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        """Also note the exception of a task or a callback."""
        if isinstance(error := context.get("exception"), ValueError):
            self._world.note_error(one_line(error))
        super().call_exception_handler(context)

    @property
    def can_log(self) -> bool:
        """Whether logging reaches this host's output; its garbage may be collected in any process's turn."""
        return current.environment is self._environment

    def _refuse_to_wait(self, *_: object) -> bool:
        raise self.unsupported(
            "a plain method that waits for an actor", "Make the method async and await the call"
        )

    def time(self) -> float:
        """Return the time of the host."""
        return max(self._time.now, self._blocked_until)

    def read(self) -> float:
        """Return the time for the `time` module; polling advances it, so that busy-waits terminate."""
        try:
            self._readings += 1
            if self._readings > FREE_READINGS:
                self.block(POLL_TIME)
            return self.time()
        except Exception as error:
            self.guard.record(error)
            raise

    def block(self, seconds: float) -> None:
        """Advance the host's clock."""
        with self.guard:
            self._blocked_until = self.time() + seconds

    def emit[*Ts](self, effect: Callable[[*Ts], object], *args: *Ts) -> None:
        """Perform an effect that other processes can observe, once the true time reaches the host's."""
        if self._blocked_until > self._time.now:
            self._time.post(self._blocked_until, self.process.run, effect, *args)
        else:
            effect(*args)

    def call_soon[*Ts](
        self, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None
    ) -> Any:
        """Call a function in the next turn; the first context of a process reveals the kernel."""
        if self.kernel is None and context is not None:
            process = context.get(lowlevel.current)
            if process is not None and process.loop is self:
                self.kernel = process.kernel
        return VirtualLoop.call_soon(self, callback, *args, context=context)

    def run_in_executor[*Ts, T](
        self, executor: Any, func: Callable[[*Ts], T], *args: *Ts
    ) -> asyncio.Future[T]:
        """Call a function synchronously. If it sleeps, only its result is delayed, as with a real thread."""
        began = self.time()
        self.executor = executor
        try:
            with self.guard, as_new_thread():
                outcome = super().run_in_executor(executor, func, *args)
        finally:
            self.executor = None
        ended = self.time()
        self._blocked_until = began
        if ended == began:
            return outcome

        async def later() -> T:
            await asyncio.sleep(ended - self.time())
            return outcome.result()

        return self.create_task(later())

    def _take_turn(self, when: float) -> None:
        if when == self._turn and self._blocked_until > self._time.now:
            self._turn = None
            self._wake_at(self._blocked_until)
        else:
            VirtualLoop._take_turn(self, when)  # noqa: SLF001

    def _run_calls(self) -> None:
        before = current.environment
        current.environment = self._environment
        turns = handlers.began
        turns.append(wall_clock())
        self._readings = 0
        try:
            if self.variables:
                with _environ_lock, variables_set(self.variables):
                    VirtualLoop._run_calls(self)  # noqa: SLF001
            else:
                VirtualLoop._run_calls(self)  # noqa: SLF001
        finally:
            turns.pop()
            current.environment = before
        self._threads.end_turn()
        if (watcher := self._world.watcher) is not None:
            watcher.host_ran(self)

    def _silenced(self) -> Environment:
        return SimulatedEnvironment(io.StringIO(), self, self._began, "", self.pid)
