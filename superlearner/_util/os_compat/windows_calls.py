"""Calls of the Windows API that Python does not offer. The constants are those of ``winnt.h``."""

import ctypes
import errno
from collections.abc import Iterator
from contextlib import contextmanager
from ctypes import byref, c_uint32, c_void_p
from functools import cache
from typing import Any

TERMINATE = 0x1
SET_QUOTA = 0x100
_QUERY_INFORMATION = 0x400
_SUSPEND_RESUME = 0x800
_SYNCHRONIZE = 0x100000
_THREAD_QUERY_INFORMATION = 0x40
_THREAD_SUSPEND_COUNT = 35
_INVALID_PARAMETER = 87

_windows: Any = ctypes  # these names are not typed on other systems


def call(name: str, *arguments: Any, returns: type = ctypes.c_int) -> int:
    """Call a function of kernel32; raise `OSError` if it fails."""
    result: int = _function("kernel32", name, returns)(*arguments)
    if not result:
        raise _windows.WinError(_windows.get_last_error())
    return result


def _call_native(name: str, *arguments: Any) -> None:
    if (status := _function("ntdll", name)(*arguments)) < 0:
        raise _windows.WinError(_function("ntdll", "RtlNtStatusToDosError")(status))


@cache
def _function(library: str, name: str, returns: type = ctypes.c_int) -> Any:
    function = _windows.WinDLL(library, use_last_error=True)[name]
    function.restype = returns
    return function


@contextmanager
def opened(pid: int, access: int = 0) -> Iterator[c_void_p]:
    """Yield the handle of a process; raise `ProcessLookupError` if it has exited, or exits during the block."""
    gone = ProcessLookupError(errno.ESRCH, "No such process")
    try:
        process = c_void_p(call("OpenProcess", access | _SYNCHRONIZE, False, pid, returns=c_void_p))
    except OSError as error:
        if getattr(error, "winerror", None) == _INVALID_PARAMETER:
            raise gone from None
        raise
    try:
        if _function("kernel32", "WaitForSingleObject")(process, 0) == 0:
            raise gone
        yield process
    except PermissionError:  # access was granted, so this is how Windows reports an exiting process
        raise gone from None
    finally:
        call("CloseHandle", process)


def terminate(pid: int, exit_code: int) -> None:
    """Kill a process."""
    with opened(pid, TERMINATE) as process:
        call("TerminateProcess", process, exit_code)


def suspend(pid: int) -> None:
    """Suspend all threads of a process."""
    with opened(pid, _SUSPEND_RESUME) as process:
        _call_native("NtSuspendProcess", process)


def resume(pid: int) -> None:
    """Undo one suspension of a process."""
    with opened(pid, _SUSPEND_RESUME) as process:
        _call_native("NtResumeProcess", process)


def suspensions(pid: int) -> int:
    """Return the suspend count of a process's main thread. psutil would list every thread of the machine."""
    thread = c_void_p()
    count = c_uint32()
    with opened(pid, _QUERY_INFORMATION) as process:
        _call_native("NtGetNextThread", process, None, _THREAD_QUERY_INFORMATION, 0, 0, byref(thread))
        try:
            size = ctypes.sizeof(count)
            _call_native("NtQueryInformationThread", thread, _THREAD_SUSPEND_COUNT, byref(count), size, None)
        finally:
            call("CloseHandle", thread)
    return count.value
