"""Killing, stopping and continuing one process, with the meaning that POSIX gives its signals."""

import os
from contextlib import suppress

from superlearner._util.signal_numbers import SIGCONT, SIGSTOP, SIGUSR2

_WINDOWS = os.name == "nt"
if _WINDOWS:
    from superlearner._util.os_compat import windows_calls


def send_signal(pid: int, number: int) -> None:
    """Like `os.kill`. On Windows, SIGUSR2 does nothing, and all signals but SIGSTOP and SIGCONT kill."""
    if not _WINDOWS:
        os.kill(pid, number)
    elif number == SIGSTOP:
        if not is_stopped(pid):
            windows_calls.suspend(pid)
    elif number == SIGCONT:
        for _ in range(windows_calls.suspensions(pid)):
            windows_calls.resume(pid)
    elif number != SIGUSR2:
        windows_calls.terminate(pid, -number)


def exit_code(reported: int) -> int:
    """Return an exit code that is negative for a signal, also on Windows, which reports it as unsigned.

    >>> exit_code(1), exit_code(-9), exit_code(2**32 - 9), hex(exit_code(0xC0000005))
    (1, -9, -9, '0xc0000005')
    """
    return reported - 2**32 if reported > 2**32 - 32 else reported


def is_stopped(pid: int) -> bool:
    """Return whether a process is stopped; False if unknown."""
    with suppress(OSError):
        return windows_calls.suspensions(pid) > 0 if _WINDOWS else _status(pid) == "stopped"
    return False


def has_exited(pid: int) -> bool:
    """Return whether a process has exited, even as a zombie; False if unknown."""
    try:
        if not _WINDOWS:
            return _status(pid) in ("zombie", "dead")
        with windows_calls.opened(pid):
            return False
    except OSError as error:
        return isinstance(error, ProcessLookupError)


def _status(pid: int) -> str | None:
    import psutil

    try:
        return psutil.Process(pid).status()
    except psutil.NoSuchProcess:
        raise ProcessLookupError from None
    except psutil.AccessDenied:
        return None
