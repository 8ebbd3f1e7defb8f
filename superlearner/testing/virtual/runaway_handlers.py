"""Stops code that never returns; see `time_limit`.

The running code is checked periodically: by a signal in the main thread, by a watchdog in other threads, and in a
browser, which has neither, by a `sys.monitoring` callback at each loop iteration. Windows has no timer that sends
signals, so there a watchdog sends them.
"""

import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from math import inf
from time import monotonic as wall_clock
from time import process_time
from types import CodeType, FrameType
from typing import Any

from superlearner._util.cpython_compat.stdlib import signal_main_thread
from superlearner._util.thread_exceptions import raise_in_thread
from superlearner._util.user_code import is_user_code
from superlearner.testing.virtual.patches import Attribute, Hook, SignalHandler, StandIn

#: Seconds that a handler may take. Waiting does not count: time is simulated.
LIMIT = 10.0
#: A handler that blocks instead of computing is stopped after this many times its limit, in real time.
_BLOCKED_FACTOR = 12
#: The share of `LIMIT` that a handler in a browser always has left after a pause.
_GRACE = 0.1
#: An unreserved tool id of `sys.monitoring`.
_TOOL = 4
#: Seconds between two checks.
_INTERVAL = 0.2
UNRAISABLE_HOOK = Attribute(sys, "unraisablehook")


class _Handlers(threading.local):
    """The handlers of one thread: each thread may run a simulation of its own."""

    def __init__(self) -> None:
        #: When the running turns of hosts began, the innermost last.
        self.began: list[float] = []
        #: The name of the last stopped handler, until it is reported to the outer program.
        self.stopped: list[str] = []
        #: In a browser, when a turn was last found to be near its limit.
        self.overdue_since = -inf


#: The state of this thread. The code that runs a simulation maintains `began`, and raises for each name in `stopped`.
handlers = _Handlers()


class NeverEnds(KeyboardInterrupt):
    """The handler named in the message was stopped. Like an interrupt, it bypasses ``except Exception``."""


class TookTooLong(TimeoutError):
    """A handler's loop was stopped in an environment without signals."""


def busy_for() -> float:
    """Return the duration in seconds of the running turn of a simulated process."""
    return wall_clock() - handlers.began[-1] if handlers.began else 0.0


@contextmanager
def time_limit(seconds: float = 5.0, error: Exception | None = None) -> Iterator[None]:
    """Raise `NeverEnds` in each simulated handler of the block that takes longer, and in the code that waits for it.

    Outside a browser, `seconds` is CPU time, so that a stalled machine does not fail correct code. With an `error`,
    the limit is for the whole block instead, including its waits; only the main thread can enforce that.
    """
    began = [wall_clock()] if error else handlers.began
    stopped = handlers.stopped

    def has_lasted() -> bool:
        starts = began.copy()  # a watchdog reads it while another thread changes it
        return bool(starts) and wall_clock() - starts[0] > seconds

    is_overdue = has_lasted if error else _has_run_for(seconds, began)

    def check(frame: FrameType | None) -> None:
        if not is_overdue():
            return
        if error:
            began.clear()  # once, so that the block can clean up
            raise error

        while frame and frame.f_back and not is_user_code(frame.f_code):
            frame = frame.f_back
        name = frame.f_code.co_qualname if frame else "A handler"
        stopped[:] = [name]
        raise NeverEnds(name)

    with ExitStack() as stack:
        if not error:
            stack.callback(stopped.clear)
        if sys.platform == "emscripten":
            stop_endless_handlers()
        elif threading.current_thread() is threading.main_thread():
            stack.enter_context(Hook(UNRAISABLE_HOOK, _on_unraisable))
            if hasattr(signal, "setitimer"):
                _check_on_signals(check, stack, real_time=error is not None)
            else:
                _check_when(is_overdue, check, stack)
        elif not error:
            _check_in_watchdog(check, stack)
        yield


def _on_unraisable(report: Callable[[Any], object], ignored: Any) -> None:
    # If a finalizer has swallowed the stop, the next check repeats it.
    if not isinstance(ignored.exc_value, NeverEnds):
        report(ignored)


def _check_on_signals(
    check: Callable[[FrameType | None], None], stack: ExitStack, *, real_time: bool
) -> None:
    number = signal.SIGALRM if real_time else signal.SIGVTALRM
    timer = signal.ITIMER_REAL if real_time else signal.ITIMER_VIRTUAL
    delay, interval = signal.getitimer(timer)

    def on_signal(outer: Any, _number: int, frame: FrameType | None) -> None:
        check(frame)
        if real_time and interval and callable(outer):  # the limit of an enclosing block
            outer(number, frame)

    stack.enter_context(Hook(SignalHandler(number), on_signal))
    stack.callback(signal.setitimer, timer, delay, interval)
    signal.setitimer(timer, _INTERVAL, _INTERVAL)


def _has_run_for(seconds: float, began: list[float]) -> Callable[[], bool]:
    """Return a periodic test of the innermost turn, which counts from when it first sees that turn."""
    first_seen: dict[float, tuple[float, float]] = {}

    def has_run() -> bool:
        nonlocal first_seen
        cpu, wall = process_time(), wall_clock()
        turns = began.copy()
        seen = {turn: first_seen.get(turn, (cpu, wall)) for turn in turns}
        first_seen = seen  # a watchdog and a signal handler may both be here
        # With several threads, CPU time can pass faster than real time.
        if not turns or wall - turns[-1] <= seconds:
            return False
        first_cpu, first_wall = seen[turns[-1]]
        return cpu - first_cpu > seconds or wall - first_wall > seconds * _BLOCKED_FACTOR

    return has_run


def _check_when(
    is_due: Callable[[], bool], check: Callable[[FrameType | None], None], stack: ExitStack
) -> None:
    """Run `check` in the main thread whenever it `is_due`. This borrows SIGTERM, which Windows itself never sends."""

    def on_signal(outer: Any, number: int, frame: FrameType | None) -> None:
        if is_due():
            check(frame)
        if isinstance(outer, StandIn) and callable(outer):  # the limit of an enclosing block
            outer(number, frame)

    def signal_if_due() -> None:
        if is_due():
            signal_main_thread(signal.SIGTERM)

    stack.enter_context(Hook(SignalHandler(signal.SIGTERM), on_signal))
    _start_watchdog(signal_if_due, stack)


def _check_in_watchdog(check: Callable[[FrameType | None], None], stack: ExitStack) -> None:
    thread = threading.get_ident()

    def stop_if_overdue() -> None:
        try:
            check(sys._current_frames().get(thread))  # noqa: SLF001 - documented
        except NeverEnds:
            raise_in_thread(thread, NeverEnds)

    _start_watchdog(stop_if_overdue, stack)


def _start_watchdog(look: Callable[[], None], stack: ExitStack) -> None:
    ended = threading.Event()

    def watch() -> None:
        while not ended.wait(_INTERVAL):
            look()

    watchdog = threading.Thread(target=watch, name="superlearner-watchdog", daemon=True)
    watchdog.start()
    stack.callback(watchdog.join)
    stack.callback(ended.set)


def stop_endless_handlers() -> None:
    """From now on, raise `TookTooLong` in a loop of a handler that has taken longer than `LIMIT`."""
    if sys.monitoring.get_tool(_TOOL) is None:
        sys.monitoring.use_tool_id(_TOOL, "superlearner")
        sys.monitoring.register_callback(_TOOL, sys.monitoring.events.JUMP, _jumped)
        sys.monitoring.set_events(_TOOL, sys.monitoring.events.JUMP)


def _is_endless() -> bool:
    """Return whether the running turn has reached `LIMIT`, and has been seen to loop for the last part of that.

    Time also passes while a page is frozen or a laptop sleeps. A handler that returns soon afterwards is not stopped.
    """
    if busy_for() <= LIMIT * (1 - _GRACE):
        return False
    if handlers.overdue_since < handlers.began[-1]:
        handlers.overdue_since = wall_clock()
    return wall_clock() - handlers.overdue_since > LIMIT * _GRACE


def _jumped(code: CodeType, _from: int, _to: int) -> Any:
    # Handlers are never module-level code, and Python would miss the `except` around such a loop if it was interrupted.
    if code.co_name == "<module>" or not is_user_code(code):
        return sys.monitoring.DISABLE
    if _is_endless():
        raise TookTooLong(
            f"{code.co_qualname} was stopped after {LIMIT:g} s: it has a loop that does not end. In a simulation "
            "all else waits for a handler; on a real cluster only its own process would."
        )
    return None
