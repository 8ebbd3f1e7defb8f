"""The private parts of the standard library, other than asyncio."""
# ruff: noqa: SLF001

import _imp
import _signal  # type: ignore[import-not-found]
import _thread
import abc
import dataclasses
import pickle
import sys
import threading
from collections.abc import Callable
from concurrent.futures import _base as _futures
from contextlib import suppress
from functools import partial
from operator import attrgetter, methodcaller
from pathlib import Path
from typing import Any

#: The functions of `signal` try to convert each handler to an enum, which takes twenty times as long as these.
get_signal_handler = _signal.getsignal
set_signal_handler = _signal.signal
#: Returns the reentrant lock of a `concurrent.futures.Future`. Unlike its condition, it is acquired in a single step.
lock_of = attrgetter("_condition._lock" if hasattr(threading.Condition(), "_lock") else "_condition")
#: Returns the `threading.Condition` around that lock, which is notified when the future is done.
condition_of = attrgetter("_condition")
#: Returns the state of such a future without taking its lock, and the values that it can have.
state_of = attrgetter("_state")
RUNNING_STATE = _futures.RUNNING
CANCELLED_STATES = frozenset({_futures.CANCELLED, _futures.CANCELLED_AND_NOTIFIED})
DONE_STATES = CANCELLED_STATES | {_futures.FINISHED}
#: Returns its exception without waiting; None if it has none.
exception_of = attrgetter("_exception")
#: Returns the plain lock of a `threading.Event`, and the deque of acquired locks that setting the event releases.
lock_and_waiters_of = attrgetter(
    "_cond._lock" if hasattr(threading.Condition(), "_lock") else "_cond", "_cond._waiters"
)
#: Returns the lock that a `threading.Condition` was made with.
lock_behind = attrgetter("_lock")
#: Returns whether the calling thread holds a `threading.RLock`.
is_owned = methodcaller("_is_owned")
#: Returns the result of a future, also of asyncio's, without waiting or raising; None if it has none.
result_of = attrgetter("_result")
#: The attributes of a dataclass that hold its decorator's arguments, and its fields by name.
DATACLASS_OPTIONS = "__dataclass_params__"
DATACLASS_FIELDS = "__dataclass_fields__"
#: Begins these names, and those of the variables of a dataclass's generated methods.
DATACLASS_PREFIX = "__dataclass_"
#: The attribute of an abstract base class that holds its registry and caches.
ABC_STATE = "_abc_impl"
#: The unpickler that is written in Python. Its ``dispatch`` table has a method for each instruction.
PythonUnpickler: Any = pickle._Unpickler
#: The interpreter from which this virtual environment was made.
BASE_EXECUTABLE: str = getattr(sys, "_base_executable", sys.executable)
#: The file name of the frames between an import and a finder.
IMPORT_MACHINERY = "<frozen importlib._bootstrap>"
#: What `reset_fork_server` needs, as ``module:name``.
FORK_SERVER = "multiprocessing.forkserver:_forkserver"


def replace_result(future: Any, result: object) -> None:
    """Replace the result of a finished `concurrent.futures.Future`."""
    future._result = result


def replace_waiting(future: Any, wait: Callable[[Callable[[], bool], float | None], bool]) -> None:
    """Make `concurrent.futures.wait` and ``as_completed`` call ``wait(is_ready, timeout)`` instead of blocking."""
    future._waiters = _Waiters(wait)


class _Waiters(list[Any]):
    def __init__(self, wait: Callable[..., bool]) -> None:
        self._wait = wait

    def append(self, waiter: Any) -> None:
        super().append(waiter)
        waiter.event.wait = partial(self._wait, waiter.event.is_set)


def pool_threads(pool: object) -> list[threading.Thread]:
    """Return the threads that a `ThreadPoolExecutor` has started."""
    return list(getattr(pool, "_threads", ()))


def thread_target(thread: threading.Thread) -> object:
    """Return the function that a thread runs; None for a subclass with its own ``run``, and once it has ended."""
    return getattr(thread, "_target", None)


def signal_main_thread(number: int) -> None:
    """From another thread, make the main thread run Python's handler of a signal, which must raise an exception.

    Windows has no signal that interrupts a wait. So this also ends `time.sleep` there, and anywhere a wait on a
    `threading.Condition`, as in events, queues and futures.
    """
    import ctypes

    frame = sys._current_frames()[threading.main_thread().ident or 0]
    is_waiting = frame.f_globals is vars(threading) and frame.f_code.co_qualname == "Condition.wait"
    waiter = frame.f_locals.get("waiter") if is_waiting else None
    _thread.interrupt_main(number)  # type: ignore[arg-type]
    if waiter is not None:
        with suppress(RuntimeError):  # it has just been notified
            waiter.release()
    if hasattr(ctypes, "WinDLL"):
        sleep_event = ctypes.PYFUNCTYPE(ctypes.c_void_p)(("_PyOS_SigintEvent", ctypes.pythonapi))()
        ctypes.WinDLL("kernel32").SetEvent(ctypes.c_void_p(sleep_event))


def release_import_lock() -> None:
    """Release Python's global import lock if an interrupted import has left it with this thread.

    No other thread could import a module again. The lock is reentrant, so this thread would never notice.
    """
    with suppress(RuntimeError):  # another thread is importing
        while _imp.lock_held():
            _imp.release_lock()


def reset_fork_server() -> None:
    """Make `multiprocessing` forget its fork server and that server's lock, as in a new interpreter."""
    from multiprocessing import forkserver

    forkserver._forkserver.__init__()  # type: ignore[misc]


def forget_unreachable_fork_server() -> None:
    """Make `multiprocessing` start another fork server if the socket of its current one was deleted."""
    from multiprocessing import forkserver

    server: Any = forkserver._forkserver
    address = getattr(server, "_forkserver_address", None)
    if address and Path(address).is_absolute() and not Path(address).exists():
        server._forkserver_pid = None


def owns_files(directory: object) -> bool:
    """Return whether a `TemporaryDirectory` was created by this process and not cleaned up."""
    return bool(getattr(getattr(directory, "_finalizer", None), "alive", False))


def registered_subclasses(base: type) -> list[type]:
    """Return the classes that were registered with an abstract base class."""
    references, *_ = abc._get_dump(base)  # type: ignore[attr-defined]
    classes = (reference() for reference in references)
    return [cls for cls in classes if cls is not None]


def factory_placeholder() -> object:
    """Return the default that the signature of a dataclass shows for a field with a ``default_factory``."""
    return dataclasses._HAS_DEFAULT_FACTORY  # type: ignore[attr-defined]
