"""The test rig of lesson 13: it makes a supervisor's children exit, and logs every start and exit that follows."""

import asyncio
import textwrap
import time
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

from superlearner._util.durations import Seconds, as_seconds, convert_fields
from superlearner._util.immutable import immutable
from superlearner.core.childspec import Strategy
from superlearner.core.supervision.restart import Restart
from superlearner.otp import (
    Down,
    Exit,
    ExitSignal,
    GenServer,
    NoReply,
    Reply,
    Timeout,
    child,
    exit_,
    monitor,
    receive,
    self_,
    send,
    spawn,
    start_child,
    supervisor,
    trap_exit,
    whereis,
)
from superlearner.otp.lowlevel import this_process

SUPERVISOR = "supervisor"
#: The rig waits in slices of this many seconds, so that a stalled machine delays it as much as the supervisor.
_SLICE = 0.05
#: This many starts, each within `_TURNS` turns of the event loop after the last, are a crash loop.
_CRASH_LOOP = 50
_TURNS = 10


@immutable
class Worker:
    """One child of the supervisor under test."""

    name: str
    restart: Restart = "permanent"
    #: Seconds that it needs to exit after an exit signal; 0: it does not trap exits.
    cleanup: Seconds = 0
    shutdown: Seconds = 5.0

    def __post_init__(self) -> None:
        convert_fields(self, "cleanup")
        object.__setattr__(self, "shutdown", as_seconds(self.shutdown))

    def __str__(self) -> str:
        stops = f", cleans up in {self.cleanup:g} s, shutdown={self.shutdown:g}" if self.cleanup else ""
        return f"{self.name} ({self.restart}{stops})"


@immutable
class Start:
    """The first step of a test: the supervisor starts."""

    workers: tuple[Worker, ...]
    strategy: Strategy = "one_for_one"
    #: ``max_restarts`` and ``max_seconds``; empty for a supervisor without a limit.
    limit: tuple[Any, ...] = ()
    #: Seconds until the next step.
    wait: Seconds = 0.5

    def __post_init__(self) -> None:
        convert_fields(self, "wait")

    def __str__(self) -> str:
        limit = " with max_restarts={}, max_seconds={}".format(*self.limit) if self.limit else ""
        return f"it starts {', '.join(map(str, self.workers))}{limit}"


@immutable
class Exits:
    """A step in which processes exit at the same moment. The supervisor gets a signal from its parent."""

    #: Their names, separated by spaces.
    names: str
    #: ``"crash"``, ``"kill"`` or an exit reason.
    how: Any = "crash"
    #: Seconds until the next step.
    wait: Seconds = 1.0
    #: Whether only the supervisor's exit and the surviving children count: the rest depends on scheduling.
    racing: bool = False

    def __post_init__(self) -> None:
        convert_fields(self, "wait")

    def __str__(self) -> str:
        verb = {"crash": "crashes", "kill": "is killed"}.get(str(self.how), f"exits with {self.how!r}")
        if self.names == SUPERVISOR and self.how != "kill":
            return f"the parent sends the exit signal {self.how!r}"
        return " and ".join(f"{name} {verb}" for name in self.names.split())


@immutable
class Life:
    """One process, from its start to its exit. Times are seconds since the test began; None: it has not happened."""

    name: str
    #: The last part of its pid.
    serial: int
    started: float
    #: When it trapped an exit signal, and began to clean up.
    signalled: float | None = None
    exited: float | None = None
    reason: str = ""


@immutable
class Log:
    """What a supervisor did in each step of a test."""

    steps: tuple[tuple[str, ...], ...]
    #: For each step with restarts, the seconds until the last one.
    recoveries: tuple[float, ...]
    #: For each step, its starts and exits with the seconds since the test began.
    timed: tuple[tuple[tuple[float, str], ...], ...] = ()
    lives: tuple[Life, ...] = ()

    def __repr__(self) -> str:
        return f"a log of {len(self.steps)} steps"


def _spec(worker: Worker) -> Any:
    """Return a worker's spec, whose arguments do not reveal how it will behave."""

    async def work(rig: Any) -> None:
        await _work(rig, worker)

    return child(
        work, self_(), id=worker.name, name=worker.name, restart=worker.restart, shutdown=worker.shutdown
    )


async def _work(rig: Any, worker: Worker) -> None:
    trap_exit(worker.cleanup > 0)
    send(rig, ("started", worker.name, self_(), whereis(worker.name) == self_()))
    message = await receive()
    if isinstance(message, ExitSignal):
        send(rig, ("signalled", self_()))
        await asyncio.sleep(worker.cleanup)
        raise Exit(message.reason)
    raise Exit("crashed" if message == "crash" else message)


class _Test:
    """Plays steps against one supervisor, as its parent."""

    def __init__(self, supervise: Callable[..., Any] | None) -> None:
        self._supervise = supervise
        self._pids: dict[str, Any] = {}
        self.lives: dict[Any, Life] = {}
        #: When a child last started.
        self.last_start = 0.0
        self._began = time.monotonic()

    @property
    def over(self) -> bool:
        return SUPERVISOR not in self._pids

    def survivors(self) -> list[str]:
        return [f"{name} still runs" for name in sorted(self._pids)]

    async def start(self, step: Start) -> None:
        children = list(map(_spec, step.workers))
        if self._supervise is not None:
            pid = spawn(self._supervise, self_(), children, *step.limit, link=True, name=SUPERVISOR)
        else:
            restarts, seconds = step.limit or (1000, 1)
            spec = supervisor(children, strategy=step.strategy, max_restarts=restarts, max_seconds=seconds)
            pid = await start_child("root", child(spec, id=SUPERVISOR, restart="temporary"))
        self._watch(SUPERVISOR, pid)

    def strike(self, step: Exits) -> None:
        for name in step.names.split():
            if name not in self._pids:
                continue
            if name == SUPERVISOR and step.how != "kill" and self._supervise is None:
                library = this_process("Rig").kernel.find(self._pids[name])
                library.signal(library.parent, step.how)  # its parent is the root, not the rig
            elif step.how == "kill" or name == SUPERVISOR:
                exit_(self._pids[name], step.how)
            else:
                send(self._pids[name], step.how)

    async def stop_crash_loop(self) -> None:
        """Kill a supervisor that starts processes without a pause: simulated time would never advance."""
        kernel = this_process("Rig").kernel
        first = kernel.next_serial
        last = None
        while last != kernel.next_serial and kernel.next_serial - first < _CRASH_LOOP:
            last = kernel.next_serial
            for _ in range(_TURNS):
                await asyncio.sleep(0)
        if last != kernel.next_serial and not self.over:
            print("Your supervisor was killed: it restarted processes in an endless loop.")  # noqa: T201
            exit_(self._pids[SUPERVISOR], "kill")

    async def observe(self, seconds: float) -> tuple[tuple[float, str], ...]:
        lines = []
        for _ in range(round(seconds / _SLICE)):
            until = time.monotonic() + _SLICE
            while True:
                message = await receive(timeout=max(0, until - time.monotonic()))
                if isinstance(message, Timeout):
                    break
                at = time.monotonic() - self._began
                match message:
                    case ("started", name, pid, registered):
                        self._watch(name, pid)
                        self.last_start = time.monotonic()
                        lines.append((at, f"{name} starts{'' if registered else ' without its name'}"))
                    case ("signalled", pid):
                        self.lives[pid] = replace(self.lives[pid], signalled=at)
                    case Down(pid=pid, reason=reason):
                        name = self.lives[pid].name
                        if self._pids.get(name) == pid:
                            del self._pids[name]
                        text = str(reason).removeprefix("superlearner.errors.")
                        text = textwrap.shorten(text, 50, placeholder=" …")
                        self.lives[pid] = replace(self.lives[pid], exited=at, reason=text)
                        lines.append((at, f"{name} exits ({text})"))
        return tuple(lines)

    def _watch(self, name: str, pid: Any) -> None:
        monitor(pid)
        self._pids[name] = pid
        self.lives[pid] = Life(name, pid.serial, time.monotonic() - self._began)


class Rig(GenServer):
    """Tests a supervisor function, or the library's supervisor if it is started without one.

    A call ``(steps, expected)`` plays the steps and returns a `Log`. With an `expected` log, the test ends at the first
    step that differs.
    """

    trap_exit = True

    def handle_info(self, message: Any, state: Any) -> NoReply:
        """Ignore the exits that are reported after a test."""
        return NoReply(state)

    async def handle_call(self, request: Any, sender: Any, supervise: Any) -> Reply:
        """Play one test."""
        steps: Sequence[Start | Exits] = request[0]
        expected: Log | None = request[1]
        test = _Test(supervise)
        log = list[tuple[str, ...]]()
        recoveries = []
        timed = []
        for number, step in enumerate(steps):
            began = time.monotonic()
            if isinstance(step, Start):
                await test.start(step)
            else:
                test.strike(step)
            await test.stop_crash_loop()
            timed.append(await test.observe(step.wait))
            lines = tuple(line for _, line in timed[-1])
            if isinstance(step, Exits) and step.names == SUPERVISOR and _in_any_order(steps[0]):
                lines = tuple(sorted(map(_without_child_reason, lines)))
            if isinstance(step, Exits) and step.racing:
                lines = (*(line for line in lines if line.startswith(SUPERVISOR)), *test.survivors())
            log.append(lines)
            if number and test.last_start >= began:
                recoveries.append(test.last_start - began)
            if test.over or (expected is not None and lines != expected.steps[number]):
                break
        return Reply(Log(tuple(log), tuple(recoveries), tuple(timed), tuple(test.lives.values())), supervise)


def _without_child_reason(line: str) -> str:
    return line if line.startswith(SUPERVISOR) else line.partition(" (")[0]


def _in_any_order(start: Start | Exits) -> bool:
    """Return whether no child has to clean up, so that they may exit in any order and for any reason."""
    return isinstance(start, Start) and not any(worker.cleanup for worker in start.workers)
