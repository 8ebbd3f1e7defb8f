"""An audit hook that protects other sandboxes from accidents; handlers cannot remove it.

Python calls audit hooks before sending a signal or starting a process or thread, in the host and in its forks. If the
hook refuses, it raises in the calling code, so only one process crashes. It also reports imports to `imported_code`.
"""

import errno
import os
import signal
import sys
from collections.abc import Callable
from typing import Any

from superlearner.sandbox.limits.usage import is_below, usage
from superlearner.sandbox.payloads.imported_code import note_executed

_STARTS = (
    "os.fork",
    "os.forkpty",
    "os.system",
    "os.posix_spawn",
    "os.spawn",
    "subprocess.Popen",
    "_thread.start_new_thread",
    "_thread.start_joinable_thread",
)


def install_audit_hook(processes: int | None) -> None:
    """Install the hook in this process, a newly configured host; its forks inherit it.

    At most `processes` processes and threads may run below it; None means no limit.
    """
    host = os.getpid()
    checks: dict[str, Callable[[tuple[Any, ...]], None]] = {
        "exec": lambda arguments: note_executed(arguments[0]),
        "os.kill": lambda arguments: _check_signal(host, arguments[0], arguments[1]),
        "os.killpg": lambda arguments: _check_signal(host, -arguments[0], arguments[1]),
    }
    if processes is not None:
        checks |= dict.fromkeys(_STARTS, lambda _: _check_count(host, processes))

    def check(event: str, arguments: tuple[Any, ...]) -> None:
        found = checks.get(event)
        if found is not None:
            found(arguments)

    sys.addaudithook(check)


def _check_count(host: int, allowed: int) -> None:
    # Counted from the host, also in its forks: otherwise each child of a fork bomb would have its own limit.
    if usage(host).processes >= allowed:
        raise BlockingIOError(errno.EAGAIN, f"child process limit {allowed}")


def _check_signal(host: int, target: int, number: int) -> None:
    """Refuse signals to processes outside the sandbox: its parent, for example, runs all sandboxes of the node."""
    if number == 0:
        return
    # 0 is our own process group; below -1, the negated id of a process group.
    if target == 0 or (target != -1 and is_below(abs(target), host)):
        return
    if target == -1:
        whom = "all processes"
    elif target > 0:
        whom = f"process {target}"
    else:
        whom = f"process group {-target}"
    raise PermissionError(
        errno.EPERM,
        f"A sandbox may only signal itself and the processes it started, so {_name(number)} to {whom} was not sent",
    )


def _name(number: int) -> str:
    try:
        return signal.Signals(number).name
    except ValueError:
        return f"signal {number}"
