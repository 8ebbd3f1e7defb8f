"""Reports state that a host has lost: at a restore, or when a supervisor restarts a process from ``init``."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from superlearner.errors import LEAVE_OUT, StartFailed, in_words
from superlearner.otp import _snapshot
from superlearner.otp._class_host import ClassHost
from superlearner.otp._kernel import Kernel, label
from superlearner.otp._process import Process
from superlearner.otp._server import ServerProcess
from superlearner.sandbox.host.unsaved_states import path_name

#: Seconds that a restored actor has to restart its background work.
_GRACE = 0.5
#: Seconds between checks whether the supervisors have handled an exit.
_POLL_INTERVAL = 0.002


def report_reset(process: Process) -> None:
    """Report that a process of a ``durability="reply"`` sandbox has exited, and its state with it."""
    if _snapshot.ended(process.kernel):
        return  # the whole sandbox restarts from its checkpoint, which has this state
    if _snapshot.falling(process.kernel):
        process.loop.call_later(_POLL_INTERVAL, report_reset, process)
        return
    reason = f"process {label(process)!r} exited, and a restart from init discards its acknowledged state"
    _report(process.kernel, reason, "Start it with child(..., recover=True) to keep its state.")


def check_restore(kernel: Kernel, snapshot: Mapping[str, Any], *, strict: bool) -> None:
    """Report what was not restored from `snapshot`; with `strict`, raise `StartFailed` for a dropped child."""
    for path, error in kernel.dropped_children.items():
        reason = f"process {path_name(path)!r} could not be restored: {in_words(error)}"
        if strict:
            raise StartFailed(reason)
        _report(kernel, reason, "Fix the cause, and start the child again.")
    for path, why in snapshot["skipped"].items():
        origin = "an older state" if path in snapshot["states"] else "its initial state"
        reason = f"process {path_name(path)!r} restarted from {origin}, as it could not be saved: {why}"
        _report(kernel, reason, LEAVE_OUT)
    if expected := snapshot.get("background"):
        kernel.loop.call_later(
            _GRACE, _check_background, kernel, set(expected) - set(background_work(kernel))
        )


def background_work(kernel: Kernel) -> list[str]:
    """Describe the threads, tasks and log handlers of the sandbox's actor, if it runs one."""
    for process in kernel.processes.values():
        if isinstance(process, ServerProcess) and isinstance(process.server, ClassHost):
            return process.server.background_work(process.state)
    return []


def _check_background(kernel: Kernel, expected: set[str]) -> None:
    if lost := sorted(expected.difference(background_work(kernel))):
        advice = "A restore does not run __init__: recreate them in __setstate__, or in a method that you call again."
        _report(kernel, f"the actor was restored without its {', '.join(lost)}", advice)


def _report(kernel: Kernel, reason: str, advice: str) -> None:
    kernel.record("state_lost", reason=reason, detail={"advice": advice})
