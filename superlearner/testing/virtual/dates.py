"""Makes ``datetime.now()``, ``date.today()`` and ``time.localtime()`` follow the clock of a virtual cluster.

They read the system's clock in C, so no stand-in reaches them. The library time-machine does, but for the whole OS
process. So its clock is replaced by one that gives each thread the time of its own environment.
"""

import datetime as dt
import runpy
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import cache, partial
from importlib import import_module
from importlib.util import find_spec, module_from_spec
from time import monotonic_ns, time_ns
from types import BuiltinFunctionType
from typing import Any

from superlearner.sandbox.actors.timers import simulated_threads
from superlearner.testing.virtual.environment import ActorTurn, SimulatedEnvironment, current, patches_lock

#: Pyodide has no build of it.
IS_AVAILABLE = find_spec("time_machine") is not None

#: The open blocks of all threads, and what the last one to end must undo.
_blocks: set[object] = set()
_travel = ExitStack()
_lock = threading.RLock()


@contextmanager
def simulated_dates() -> Iterator[None]:
    """Give simulated code the date of its own clock during the block."""
    block = object()
    try:
        with _lock:
            # time-machine cannot run beside freezegun.
            if IS_AVAILABLE and not _blocks and getattr(dt.datetime, "__name__", "") != "FakeDatetime":
                with _without_mocks():
                    _start()
            _blocks.add(block)
        yield
    finally:
        with _lock:
            _blocks.discard(block)
            if not _blocks:
                _travel.close()


def can_be_moved() -> bool:
    """Return whether ``datetime.now()`` follows a simulated clock. Another tool may be setting the date."""
    before = current.environment
    with simulated_dates():
        try:
            current.environment = SimulatedEnvironment(sys.stdout, _StoppedClock(), began=0.0, seed="")
            return bool(_real_classes()["datetime"].now(dt.UTC).timestamp() == 0)
        finally:
            current.environment = before


class _StoppedClock:
    def read(self) -> float:
        return 0.0

    def block(self, seconds: float) -> None:
        pass


@cache
def _real_classes() -> dict[str, Any]:
    unpatched = runpy.run_module("datetime")
    return {name: unpatched[name] for name in ("date", "datetime")}


@contextmanager
def _without_mocks() -> Iterator[None]:
    """Put the real classes into `datetime`. time-machine keeps those that it finds, and writes into their methods."""
    found = {name: vars(dt)[name] for name in _real_classes()}
    try:
        vars(dt).update(_real_classes())
        yield
    finally:
        vars(dt).update(found)


@cache
def _import_extension() -> None:
    """Import the part of time-machine that is in C, while no stand-in or mock is in `time`.

    It keeps the functions that it finds there, and writes into each as into a C function. That corrupts the memory of
    any other object.
    """
    unpatched = vars(module_from_spec(time.__spec__))
    built_in = {name: value for name, value in unpatched.items() if type(value) is BuiltinFunctionType}
    with patches_lock:
        others = {
            name: value for name in built_in if type(value := vars(time)[name]) is not BuiltinFunctionType
        }
        try:
            vars(time).update({name: built_in[name] for name in others})
            import_module("_time_machine")
        finally:
            vars(time).update(others)


def _start() -> None:
    _import_extension()
    import time_machine  # only now, since it imports pytest if that is installed

    now = time_ns()
    clock = partial(_read_clock, now - monotonic_ns())
    traveller = _travel.enter_context(time_machine.travel(now / 1e9))
    with suppress(AttributeError):  # it is undocumented, so `can_be_moved` checks that this has worked
        traveller.time_ns = clock  # type: ignore[method-assign]


def _read_clock(offset: int) -> int:
    environment = current.environment
    if isinstance(environment, SimulatedEnvironment):
        return int((environment.began + environment.clock.read()) * 1e9)
    turn = simulated_threads.get(threading.current_thread()) if simulated_threads else None
    if isinstance(turn, ActorTurn) and (seconds := turn.date_offset) is not None:
        offset = int(seconds * 1e9)
    # Not the library's escape hatch, which raises if another thread has just ended the travel.
    return offset + monotonic_ns()
