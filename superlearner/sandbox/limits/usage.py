"""Memory, CPU time and disk space used by a process and its descendants, from ``/proc`` or else psutil."""

import contextlib
import mmap
import os
import sys

from superlearner._util.immutable import immutable
from superlearner._util.os_compat import signals

PAGE = mmap.PAGESIZE
_TICKS = os.sysconf("SC_CLK_TCK") if hasattr(os, "sysconf") else 100
#: A shorter read from ``/proc`` is complete: no file read here has entries of this size.
_FULL = PAGE // 2
#: Maximum number of processes and threads counted: a fork bomb must not keep its node busy.
MAX_COUNTED_TASKS = 2000
#: Indexes of the fields of ``/proc/PID/stat`` that follow the name; see proc(5).
_STATE = 0
_MINOR_FAULTS = 7
_MAJOR_FAULTS = 9
_USER_TIME = 11
_SYSTEM_TIME = 12
_CPU_TIMES = slice(11, 15)
_THREADS = 17
_RSS = 21
#: In bytes: the least that a file counts as, and the unit of ``st_blocks``.
_MIN_FILE_SIZE = 4096
_BLOCK_SIZE = 512


@immutable
class Usage:
    """The current resource usage of a host and its descendants."""

    #: Resident memory in bytes, including memory shared with other hosts.
    resident: int = 0
    #: CPU time in seconds, including that of exited children.
    cpu_time: float = 0.0
    #: Number of OS processes and threads, without the host's main thread.
    processes: int = 0
    #: The pids of the OS processes.
    pids: tuple[int, ...] = ()


def usage(pid: int) -> Usage:
    """Measure a process and its descendants; those that exit meanwhile are ignored.

    >>> usage(os.getpid()).resident > 0
    True
    """
    if sys.platform != "linux":
        return _usage_elsewhere(pid)
    memory = 0
    ticks = 0
    processes = -1
    waiting = [pid]
    found = []
    while waiting and processes < MAX_COUNTED_TASKS:
        current = waiting.pop()
        with contextlib.suppress(OSError):
            fields = _stat(current)
            memory += int(fields[_RSS]) * PAGE
            # User and system time, of the process and of the children that it has reaped.
            ticks += sum(map(int, fields[_CPU_TIMES]))
            if fields[_STATE] == b"Z":
                continue  # a zombie, usually a detached program
            threads = [current] if fields[_THREADS] == b"1" else _threads(current)
            processes += len(threads)
            found.append(current)
            for thread in threads:
                waiting.extend(map(int, _read(f"/proc/{current}/task/{thread}/children").split()))
    return Usage(memory, ticks / _TICKS, max(0, processes), tuple(found))


@immutable
class Counters:
    """The kernel's counters for one process, which are cheap to read."""

    #: CPU time in seconds, without children.
    cpu_time: float
    #: Page faults. Each may have added a page to the process's memory.
    faults: int
    #: Resident memory in bytes, including shared memory.
    resident: int


def work(pid: int) -> Counters:
    """Return a process's counters; raise `ProcessLookupError` if it has exited.

    >>> work(os.getpid()).cpu_time > 0
    True
    """
    if sys.platform != "linux":
        return _work_elsewhere(pid)
    try:
        fields = _stat(pid)
    except FileNotFoundError:
        raise ProcessLookupError from None
    ticks = int(fields[_USER_TIME]) + int(fields[_SYSTEM_TIME])
    faults = int(fields[_MINOR_FAULTS]) + int(fields[_MAJOR_FAULTS])
    return Counters(ticks / _TICKS, faults, int(fields[_RSS]) * PAGE)


def own_memory(pid: int) -> int:
    """Return the memory that a process adds to the machine's use in bytes: its proportional set size (PSS).

    >>> own_memory(os.getpid()) > 0
    True
    """
    rollup = _rollup(pid)
    return usage(pid).resident if rollup is None else rollup["Pss"]


def private_memory(pids: tuple[int, ...]) -> int | None:
    """Return the memory in bytes that only these processes use; None if the system does not report it.

    Memory that they share with each other is counted only if it is shared memory. Pages unchanged since the fork belong
    to the fork server.
    """
    private = 0
    shared = 0
    for pid in pids:
        rollup = _rollup(pid)
        if rollup is None:
            if has_ended(pid):
                continue
            return None
        private += rollup.get("Private_Clean", 0) + rollup.get("Private_Dirty", 0)
        shared += rollup.get("Pss_Shmem", 0)
    return max(private, shared)


def disk_usage(directory: str, most: int) -> int:
    """Return the disk space in bytes used below a directory; stop counting above `most`.

    Every name counts as at least 4 KiB, so that a million empty files count too, and the walk is bounded.

    >>> disk_usage("/no/such/directory", most=1)
    0
    """
    total = 0
    waiting = [directory]
    while waiting and total <= most:
        with contextlib.suppress(OSError), os.scandir(waiting.pop()) as entries:
            for entry in entries:
                with contextlib.suppress(OSError):
                    total += max(_MIN_FILE_SIZE, _size_on_disk(entry.stat(follow_symlinks=False)))
                    if entry.is_dir(follow_symlinks=False):
                        waiting.append(entry.path)
    return total


def _size_on_disk(status: os.stat_result) -> int:
    return status.st_blocks * _BLOCK_SIZE if hasattr(status, "st_blocks") else status.st_size


def is_below(pid: int, ancestor: int) -> bool:
    """Return whether a process is `ancestor` or its descendant; True if it has exited.

    >>> is_below(os.getpid(), os.getppid()), is_below(os.getppid(), os.getpid())
    (True, False)
    """
    if sys.platform != "linux":
        return has_ended(pid) or pid in usage(ancestor).pids
    while pid > 1 and pid != ancestor:
        try:
            pid = _parent(pid)
        except ProcessLookupError:
            return True
    return pid == ancestor


def has_ended(pid: int) -> bool:
    """Return whether a process has exited; this includes zombies."""
    return _state(pid) in (None, b"Z", b"X") if sys.platform == "linux" else signals.has_exited(pid)


def is_stopped(pid: int) -> bool:
    """Return whether a signal has stopped a process; False if unknown."""
    return _state(pid) == b"T" if sys.platform == "linux" else signals.is_stopped(pid)


def is_waiting(pid: int) -> bool:
    """Return whether a process sleeps or is stopped, rather than waiting for a CPU or a disk; True if unknown."""
    return _state(pid) not in (b"R", b"D")


def _state(pid: int) -> bytes | None:
    try:
        return _stat(pid)[0]
    except OSError:
        return None


def _parent(pid: int) -> int:
    try:
        return int(_stat(pid)[1])
    except FileNotFoundError:
        raise ProcessLookupError from None


def _stat(pid: int) -> list[bytes]:
    """Return the fields of ``/proc/PID/stat``, starting with the state."""
    # The process's name, in parentheses before the state, may contain spaces and parentheses.
    return _read(f"/proc/{pid}/stat").rpartition(b")")[2].split()


def _threads(pid: int) -> list[str]:
    return os.listdir(f"/proc/{pid}/task")  # noqa: PTH208 - measured every second: takes half the time


def _rollup(pid: int) -> dict[str, int] | None:
    """Return the fields of ``smaps_rollup`` in bytes; None if it does not exist."""
    with contextlib.suppress(OSError):
        lines = _read(f"/proc/{pid}/smaps_rollup").splitlines()[1:]
        fields = [line.split() for line in lines]
        return {name.rstrip(b":").decode(): int(kib) * 1024 for name, kib, *_ in fields} or None
    return None


def _read(path: str) -> bytes:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        text = part = os.read(descriptor, 65536)
        while len(part) > _FULL:  # the kernel gives a page at a time
            part = os.read(descriptor, 65536)
            text += part
        return text
    finally:
        os.close(descriptor)


def _usage_elsewhere(pid: int) -> Usage:
    import psutil

    resident = 0
    seconds = 0.0
    processes = -1
    found = []
    with contextlib.suppress(psutil.Error):
        root = psutil.Process(pid)
        for process in (root, *root.children(recursive=True)):
            with contextlib.suppress(psutil.Error, SystemError):  # which `cmdline` may raise on macOS
                if process is not root and _is_console(process.cmdline()):
                    continue
                times = process.cpu_times()
                resident += process.memory_info().rss
                seconds += times.user + times.system
                processes += process.num_threads()
                found.append(process.pid)
    return Usage(resident, seconds, max(0, processes), tuple(found))


def _is_console(command: list[str]) -> bool:
    """Return whether this is the process that Windows adds for a host's hidden console."""
    return bool(command) and command[0].endswith(r"\conhost.exe")


def _work_elsewhere(pid: int) -> Counters:
    import psutil

    try:
        process = psutil.Process(pid)
        times = process.cpu_times()
        return Counters(times.user + times.system, 0, process.memory_info().rss)
    except psutil.Error:
        raise ProcessLookupError from None
