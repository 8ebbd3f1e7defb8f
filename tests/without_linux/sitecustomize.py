"""With this folder on ``PYTHONPATH``, superlearner finds none of the calls, modules and files that Windows lacks.

Other packages keep them: they would take their own Windows branches there, and cannot do so on Linux. For the same
reason, process groups stay in the place of job objects.
"""

import builtins
import ctypes
import fcntl
import os
import pathlib
import signal
import socket
import sys
import types

MISSING_MODULES = {"fcntl", "grp", "pty", "pwd", "resource", "termios"}
WINDOWS_SIGNALS = {"SIGABRT", "SIGFPE", "SIGILL", "SIGINT", "SIGSEGV", "SIGTERM"}
POSIX_SIGNALS = {name for name in dir(signal) if name.startswith("SIG") and "_" not in name} - WINDOWS_SIGNALS
POSIX_CALLS = (
    "fork forkpty register_at_fork getuid geteuid getpgid setsid sysconf uname statvfs getloadavg waitid wait4 "
    "sched_getaffinity pidfd_open memfd_create fchmod fdatasync pread pwrite readv writev "
    "O_CLOEXEC O_DIRECTORY O_NOFOLLOW O_NONBLOCK WNOHANG"
)


def without(module, missing, **replaced):
    class Reduced:
        def __getattr__(self, name):
            if name in missing:
                raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")
            return replaced[name] if name in replaced else getattr(module, name)

        def __setattr__(self, name, value):
            setattr(module, name, value)

    return Reduced()


def windows_signal(number):
    if signal.Signals(number).name not in WINDOWS_SIGNALS:
        raise ValueError(f"{number} is not a valid Signals")
    return signal.Signals(number)


def load_library(name, **options):
    raise TypeError(f"cannot load {name}")


def locking(descriptor, mode, length):
    fcntl.lockf(descriptor, mode, length, 0, os.SEEK_CUR)


REDUCED = {
    "msvcrt": types.SimpleNamespace(
        locking=locking, LK_NBLCK=fcntl.LOCK_EX | fcntl.LOCK_NB, LK_UNLCK=fcntl.LOCK_UN
    ),
    "os": without(os, POSIX_CALLS.split()),
    "signal": without(
        signal,
        {*POSIX_SIGNALS, "alarm", "setitimer", "pthread_kill", "pthread_sigmask"},
        Signals=windows_signal,
    ),
    "socket": without(socket, {"AF_UNIX", "SOCK_SEQPACKET", "SO_PEERCRED", "send_fds", "recv_fds"}),
    "sys": without(sys, (), platform="win32"),
    "ctypes": without(ctypes, (), CDLL=load_library),
}


def is_ours(namespace):
    spec = (namespace or {}).get("__spec__")
    return spec is not None and spec.name.partition(".")[0] == "superlearner"


def import_without_linux(name, globals=None, locals=None, fromlist=(), level=0, real=builtins.__import__):
    if level == 0 and is_ours(globals):
        if name in MISSING_MODULES:
            raise ModuleNotFoundError(f"No module named {name!r}", name=name)
        if name in REDUCED:
            return REDUCED[name]
    return real(name, globals, locals, fromlist, level)


def hide_proc(event, arguments):
    if event in ("open", "os.listdir", "os.scandir") and str(arguments[0]).startswith("/proc"):
        frame = sys._getframe(1)
        while frame.f_globals["__name__"].startswith("pathlib"):
            frame = frame.f_back
        if is_ours(frame.f_globals):
            raise FileNotFoundError(2, "No such file or directory", arguments[0])


def exists(path, real=pathlib.Path.exists, **options):
    return not (str(path).startswith("/proc") and is_ours(sys._getframe(1).f_globals)) and real(
        path, **options
    )


builtins.__import__ = import_without_linux
pathlib.Path.exists = exists
sys.addaudithook(hide_proc)
