"""Raises an exception in another thread, to stop code that never returns."""

import ctypes


def raise_in_thread(thread: int, exception: type[BaseException]) -> None:
    """Raise `exception` in the thread with this identifier, as soon as it runs Python code."""
    ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread), ctypes.py_object(exception))
