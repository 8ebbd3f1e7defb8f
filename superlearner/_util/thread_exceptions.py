"""Raises an exception in another thread, to stop code that never returns."""

import ctypes
import threading
from contextlib import suppress


class _Reset(BaseException):
    """Raised and caught in the calling thread, which clears the interpreter's flag for pending exceptions."""


def raise_in_thread(thread: int, exception: type[BaseException]) -> None:
    """Raise `exception` in the thread with this identifier, as soon as it runs Python code."""
    set_exception = ctypes.pythonapi.PyThreadState_SetAsyncExc
    set_exception(ctypes.c_ulong(thread), ctypes.py_object(exception))
    return
    # Python 3.11 has one flag for the pending exceptions of all threads. While it is set, a thread under a debugger,
    # profiler or coverage.py spins in its next function call; forever, if the target is blocked in native code.
    # So clear the flag before any such call. The target sets it again when it next takes the GIL.
    with suppress(_Reset):
        set_exception(ctypes.c_ulong(thread), ctypes.py_object(exception))
        set_exception(ctypes.c_ulong(threading.get_ident()), ctypes.py_object(_Reset))
