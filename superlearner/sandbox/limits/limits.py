"""The limits of a sandbox: how each is enforced, and the exit reason that names it.

- ``memory``: ``RLIMIT_DATA``, above the memory at the fork, raises ``MemoryError`` in the handler that allocates too
  much, so only its process crashes, with a reason that names the limit. Shared mappings and child processes are
  measured by the instance every second; above the limit the host is killed: ``memory limit 64 MiB``.
- ``cpu_time``: ``RLIMIT_CPU``, in whole seconds rounded up, kills the host: ``CPU time limit 2 s``. The instance adds
  up the CPU time of child processes every second.
- ``wall_clock``: the instance kills the host: ``wall clock limit 60 s``.
- ``open_files``: ``RLIMIT_NOFILE`` raises ``OSError: Too many open files (open file limit 64)`` in the handler.
- ``processes``: an audit hook (`superlearner.sandbox.limits.audit_hook`) raises
  ``BlockingIOError: child process limit 4`` in the handler. The instance counts programs without the hook every second,
  and kills the host with the same reason.
- ``disk``: ``RLIMIT_FSIZE`` raises ``OSError: File too large (disk limit 16 MiB)`` in the handler that writes a larger
  file; the instance measures the temporary directory every second: ``disk limit 16 MiB``.

``RLIMIT_AS`` cannot be used, as a fork shares its parent's whole address space; nor can ``RLIMIT_NPROC``, as it counts
all processes of a user and does not apply to root.

Only Linux has a usable ``RLIMIT_DATA``, and Windows has none of these limits. The measurements apply everywhere.
"""

import contextlib
import errno
import math
import mmap
import os
import sys
import threading

from superlearner._util.immutable import immutable
from superlearner._util.signal_numbers import SIGKILL, SIGUSR2, SIGXCPU, signal_name
from superlearner.core.reason_codes import killed_by
from superlearner.core.spec import Resources
from superlearner.sandbox.limits.audit_hook import install_audit_hook
from superlearner.sandbox.limits.usage import Usage, private_memory

#: The signal that makes a host print the stack of its blocking call.
SHOW_BLOCKING = SIGUSR2
#: Exit code of a host whose own code ran out of memory.
EXIT_MEMORY = 213
#: Exit code of a host whose instance is gone.
EXIT_ORPHANED = 214
#: Exit code of a host whose own code raised; the last line of its output contains the error.
EXIT_BROKEN = 70
#: Stack size of threads in a host with a memory limit: all of glibc's 8 MiB would count for ``RLIMIT_DATA``.
THREAD_STACK = 2**20
_PAGE = mmap.PAGESIZE
#: Seconds that the kernel has to enforce the CPU time limit of the host itself.
_CPU_GRACE = 0.5
#: Seconds by which the CPU time reported for a process may fall short of the limit that has killed it.
_CPU_TOLERANCE = 0.05
#: The open files that a scheduler or a node should be allowed; the most that every version of macOS accepts.
_MANY_FILES = 10240
_HAS_RLIMITS = sys.platform != "win32"
#: The fields of `Resources` that this system can neither enforce nor measure.
UNENFORCED: list[str] = [] if _HAS_RLIMITS else ["open_files"]
#: In a spawned host, the CPU time of its imports in seconds, which does not count against its limit.
startup_cpu_time = 0.0


@immutable
class ExitStatus:
    """How an OS process exited, as reported by the fork server."""

    #: Its exit code; ``-n`` if signal ``n`` killed it; None if unknown.
    code: int | None
    #: CPU time in seconds.
    cpu_time: float = 0.0
    #: Peak memory in bytes, including shared memory.
    peak_memory: int = 0


def apply_limits(limits: Resources) -> None:
    """Set the limits of this process, a newly configured host."""
    if _HAS_RLIMITS:
        _set_rlimits(limits)
    install_audit_hook(limits.processes)


def _set_rlimits(limits: Resources) -> None:
    import resource  # not on every platform; the fork server has loaded it

    _lower(resource.RLIMIT_CORE, 0)
    try:
        _lower(resource.RLIMIT_NOFILE, limits.open_files)
    except ValueError:  # macOS has a ceiling that it does not report
        _lower(resource.RLIMIT_NOFILE, min(limits.open_files, _MANY_FILES))
    if limits.cpu_time is not None:
        seconds = math.ceil(limits.cpu_time) + math.ceil(startup_cpu_time)
        # SIGKILL follows a second later, for programs that handle or ignore SIGXCPU.
        _lower(resource.RLIMIT_CPU, seconds, seconds + 1)
    if limits.memory_bytes is not None and sys.platform == "linux":
        threading.stack_size(THREAD_STACK)
        _lower(resource.RLIMIT_DATA, data_size() + limits.memory_bytes)
    if limits.disk_bytes is not None:
        # Python ignores the accompanying signal SIGXFSZ.
        _lower(resource.RLIMIT_FSIZE, limits.disk_bytes)


def _lower(kind: int, soft: int, hard: int | None = None) -> None:
    import resource

    _, ceiling = resource.getrlimit(kind)
    wanted = soft if hard is None else hard
    if ceiling != resource.RLIM_INFINITY:
        soft = min(soft, ceiling)
        wanted = min(wanted, ceiling)
    resource.setrlimit(kind, (soft, wanted))


def raise_open_file_limit() -> None:
    """Allow this process and its children more open files than the 256 that are usual on macOS."""
    if _HAS_RLIMITS:
        import resource

        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        with contextlib.suppress(ValueError):  # the hard limit is lower
            resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, _MANY_FILES), hard))


def raise_oom_score() -> None:
    """Have Linux kill this process, not its node, when the machine runs out of memory."""
    with contextlib.suppress(OSError):
        descriptor = os.open("/proc/self/oom_score_adj", os.O_WRONLY)
        os.write(descriptor, b"1000")
        os.close(descriptor)


def free_memory(now: Usage, limit: int, shared: int) -> int:
    """Return how many more bytes a host may allocate; `shared` is its memory at the fork."""
    if sys.platform == "linux" and now.pids:
        import resource

        host = now.pids[0]
        with contextlib.suppress(OSError):  # it has exited
            allowed, _ = resource.prlimit(host, resource.RLIMIT_DATA)
            if allowed != resource.RLIM_INFINITY:
                return allowed - data_size(str(host))
    return limit - (now.resident - shared)


def data_size(pid: str = "self") -> int:
    """Return the private writable memory of a process, as counted by ``RLIMIT_DATA``."""
    with open(f"/proc/{pid}/statm", "rb") as file:  # noqa: PTH123 - pathlib is slower, and this is on the start path
        _size, _resident, _shared, _text, _library, data, *_ = file.read().split()
    return int(data) * _PAGE


# -- Exit reasons --------------------------------------------------------------------------------------


def name_exit(status: ExitStatus, limits: Resources) -> str:
    """Return the exit reason of an OS process, which names the limit that it exceeded, if any.

    >>> name_exit(ExitStatus(-9), Resources()), name_exit(ExitStatus(3), Resources())
    ('killed (SIGKILL)', 'exit code 3')
    >>> name_exit(ExitStatus(-SIGXCPU, cpu_time=2.0), Resources(cpu_time=2))
    'CPU time limit 2 s'
    """
    code = status.code
    if code is None:
        return "its fork server died"
    if code == EXIT_MEMORY and limits.memory is not None:
        return name_memory(limits)
    if code == EXIT_ORPHANED:
        return "it lost the connection to its node"
    if code == EXIT_BROKEN:
        return "internal error in the sandbox runtime"
    if code >= 0:
        return f"exit code {code}"
    cpu_time = limits.cpu_time
    used_up = cpu_time is not None and status.cpu_time >= math.ceil(cpu_time) - _CPU_TOLERANCE
    if -code == SIGXCPU or (-code == SIGKILL and used_up):
        return f"CPU time limit {cpu_time:g} s" if cpu_time is not None else killed_by("SIGXCPU")
    try:
        return killed_by(signal_name(-code))
    except ValueError:
        return killed_by(f"signal {-code}")


def name_memory(limits: Resources) -> str:
    """Return the exit reason for the memory limit.

    >>> name_memory(Resources(memory="64 MiB"))
    'memory limit 64 MiB'
    """
    return f"memory limit {(limits.memory_bytes or 0) / 2**20:g} MiB"


def name_disk(limits: Resources) -> str:
    """Return the exit reason for the disk limit.

    >>> name_disk(Resources(disk="16 MiB"))
    'disk limit 16 MiB'
    """
    return f"disk limit {(limits.disk_bytes or 0) / 2**20:g} MiB"


def name_in(error: BaseException, limits: Resources) -> None:
    """Add the name of the exceeded limit to an exception, if it was caused by one.

    >>> error = MemoryError()
    >>> name_in(error, Resources(memory="64 MiB"))
    >>> error
    MemoryError('memory limit 64 MiB')
    """
    if _lacks_descriptors(error):
        _add_note_once(
            error,
            f"The sandbox's open file limit is {limits.open_files}, or its node's hard limit if that is lower. "
            "To raise it, create the sandbox with resources=Resources(open_files=...).",
        )
    if isinstance(error, MemoryError) and limits.memory is not None:
        limit = name_memory(limits)
        if not error.args:
            error.args = (limit,)
        elif limit not in str(error):  # NumPy and msgpack have their own messages
            _add_note_once(
                error,
                f"The sandbox has the {limit}. To raise it, create the sandbox with resources=Resources(memory=...).",
            )
    elif isinstance(error, OSError):
        name = _limit_of(error, limits)
        if name is not None and name not in str(error):
            error.strerror = f"{error.strerror} ({name})"
            error.args = (error.errno, error.strerror)


def _add_note_once(error: BaseException, note: str) -> None:
    if note not in getattr(error, "__notes__", ()):
        error.add_note(note)


def _lacks_descriptors(error: BaseException) -> bool:
    """Return whether an error is ``EMFILE``, or was raised in its place, as by PyTorch's ``DataLoader``."""
    return any(isinstance(one, OSError) and one.errno == errno.EMFILE for one in (error, error.__context__))


def _limit_of(error: OSError, limits: Resources) -> str | None:
    if error.errno == errno.EMFILE:
        return f"open file limit {limits.open_files}"
    if error.errno == errno.ENOMEM and limits.memory is not None:
        return name_memory(limits)
    return name_disk(limits) if error.errno == errno.EFBIG and limits.disk is not None else None


def broken_limit(now: Usage, limits: Resources, shared: int) -> str | None:
    """Return the name of a limit that is exceeded now, if any.

    `shared` is the memory in bytes at the fork, which the host shares with the fork server.
    """
    # The host's audit hook enforces this limit; above it are programs without the hook.
    if limits.processes is not None and now.processes > limits.processes:
        return f"child process limit {limits.processes}"
    if limits.cpu_time is not None and now.cpu_time > math.ceil(limits.cpu_time) + _CPU_GRACE:
        return f"CPU time limit {limits.cpu_time:g} s"
    if limits.memory_bytes is not None and now.resident - shared > limits.memory_bytes:
        # `resident` counts memory shared between host and children for each of them. This is exact, but slower.
        private = private_memory(now.pids)
        if private is None or private > limits.memory_bytes:
            return name_memory(limits)
    return None
