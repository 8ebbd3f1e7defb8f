"""Reports state that a host has lost: at a restore or reload, or when a supervisor restarts a process from ``init``."""

from collections.abc import Collection, Mapping
from typing import Any

from superlearner.errors import StartFailed, in_words, unsaved_advice
from superlearner.errors.phrases import UNFIT
from superlearner.otp.lowlevel import ClassHost, Kernel, Process, ServerProcess, label, snapshots
from superlearner.sandbox.actors.background_work import advice_for
from superlearner.sandbox.actors.shard import Shard
from superlearner.sandbox.actors.unsaved_states import path_name
from superlearner.sandbox.payloads.payload import cut

#: Seconds that a restored actor has to restart its background work.
_GRACE = 0.5
#: Seconds between checks whether the supervisors have handled an exit.
_POLL_INTERVAL = 0.002
_NO_STATE = snapshots.dumps(None)


def report_reset(process: Process) -> None:
    """Report that a process of a ``durability="reply"`` sandbox has exited, and its state with it."""
    if snapshots.ended(process.kernel):
        return  # the whole sandbox restarts from its checkpoint, which has this state
    if snapshots.falling(process.kernel):
        process.loop.call_later(_POLL_INTERVAL, report_reset, process)
        return
    reason = f"process {label(process)!r} exited, and a restart from init discards its acknowledged state"
    _report(process.kernel, reason, "Start it with child(..., recover=True) to keep its state.")


def report_dropped(servers: list[Process]) -> None:
    """Report that a reload has stopped these servers, which had states."""
    names = ", ".join(repr(path_name(server.path or ())) for server in servers)
    advice = (
        "If this was not intended, roll_back() restores the state; keep the child ids in the new version."
    )
    _report(servers[0].kernel, f"a reload stopped {names}, which the new version does not contain", advice)


def check_restore(kernel: Kernel, snapshot: Mapping[str, Any], *, strict: bool) -> str | None:
    """Report the states that `snapshot` lacks, and describe those in it that were not restored, if any.

    Raise `StartFailed` if a child's classes do not fit its state; with `strict`, if it has failed for any reason.
    """
    dropped = {path: in_words(error) for path, error in kernel.dropped_children.items()}
    for path in kernel.saved_states:
        if snapshot["states"][path] != _NO_STATE:
            dropped.setdefault(path, "the application did not start a child with this id")
    reasons = [f"process {path_name(path)!r} could not be restored: {why}" for path, why in dropped.items()]
    for reason in reasons[: len(kernel.dropped_children)]:
        if strict or UNFIT in reason:
            raise StartFailed(reason)

    for path, why in snapshot["skipped"].items():
        origin = "an older state" if path in snapshot["states"] else "its initial state"
        reason = f"process {path_name(path)!r} restarted from {origin}, as it could not be saved: {why}"
        _report(kernel, reason, unsaved_advice(why))
    return cut("; ".join(reasons)) or None


def expect_background(kernel: Kernel, expected: Collection[str]) -> None:
    """Report the `background_work` of a checkpoint that the restored actor does not recreate soon."""
    if expected:
        missing = set(expected).difference(background_work(kernel))
        kernel.loop.call_later(_GRACE, check_background, kernel, missing, "restored")


def report_failed_start(kernel: Kernel, why: str) -> None:
    """Report that the start hook of a restored or reloaded actor has failed."""
    advice = "The actor keeps its attributes and serves calls. Fix the cause, then restart or reload it."
    _report(kernel, f"its background work was not restarted, as __actor_start__ failed ({why})", advice)


def report_survivors(kernel: Kernel, survivors: Collection[str]) -> None:
    """Report background work that continues with the code from before a reload."""
    if survivors:
        reason = f"its {', '.join(sorted(survivors))} survived a reload with the old code, and may change old objects"
        advice = "Restart the sandbox to end that work; threads cannot be cancelled."
        detail = {"risk": "survivors", "advice": advice, "until_restart": True}
        kernel.record("state_at_risk", reason=reason, detail=detail)


def actor_of(kernel: Kernel) -> ClassHost | None:
    """Return the server of the sandbox's actor, if it runs one."""
    for process in kernel.processes.values():
        if isinstance(process, ServerProcess) and isinstance(process.server, ClassHost):
            return process.server
    return None


def background_work(kernel: Kernel) -> list[str]:
    """Describe the resources that the sandbox's actor, if any, has outside its state."""
    actor = actor_of(kernel)
    return [] if actor is None else actor.background_work()


def check_background(kernel: Kernel, expected: Collection[str], how: str) -> None:
    """Report the `background_work` that an actor lacks after it was "restored" or "reloaded"."""
    lost = sorted(set(expected).difference(background_work(kernel)))
    if lost:
        is_shard = any(
            type(getattr(process, "state", None)) is Shard for process in kernel.processes.values()
        )
        reason = f"the {'shard' if is_shard else 'actor'} was {how} without its {', '.join(lost)}"
        _report(kernel, reason, advice_for(lost, of_entities=is_shard))


def _report(kernel: Kernel, reason: str, advice: str) -> None:
    kernel.record("state_lost", reason=reason, detail={"advice": advice})
