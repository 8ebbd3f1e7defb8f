"""Makes ``datetime.now()``, ``date.today()`` and ``time.localtime()`` follow the clock of a virtual cluster.

They read the system's clock in C, so no stand-in reaches them. The library time-machine does, but for the whole OS
process. So its clock is replaced by one that gives each thread the time of its own environment.
"""

import datetime as dt
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import cache, partial
from importlib import import_module
from importlib.util import find_spec, module_from_spec
from time import monotonic_ns, time_ns
from types import BuiltinFunctionType

from superlearner.testing.virtual.environment import SimulatedEnvironment, current, patches_lock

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
            # freezegun replaces the class, and time-machine refuses to run beside it.
            if IS_AVAILABLE and not _blocks and dt.datetime.__name__ == "datetime":
                _start()
            _blocks.add(block)
        yield
    finally:
        with _lock:
            _blocks.discard(block)
            if not _blocks:
                _travel.close()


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
    traveller.time_ns = clock  # type: ignore[method-assign]


def _read_clock(offset: int) -> int:
    environment = current.environment
    if isinstance(environment, SimulatedEnvironment):
        return int((environment.began + environment.clock.read()) * 1e9)
    # Not the library's escape hatch, which raises if another thread has just ended the travel.
    return offset + monotonic_ns()
