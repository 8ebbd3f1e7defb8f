"""What the buttons do to a cluster."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Any

from superlearner.core.health.alerts import by_cause
from superlearner.core.info import Migration
from superlearner.errors import CallTimeout, CheckpointFailed, MoveFailed, NoAlert, SuperlearnerError
from superlearner.views.controls import actions as act
from superlearner.views.controls.subjects import ControlledCluster, ControlledSandbox
from superlearner.views.stage.headline import names
from superlearner.views.text.alerts import active
from superlearner.views.text.numbers import count, seconds, size

#: Seconds from which a running call may be hanging.
LONG_CALL = 1.0


def execute(
    cluster: ControlledCluster, sandbox: str, action: act.Action, choice: str, *, who: str = ""
) -> str | act.Confirmation:
    """Execute an action and return a remark on its outcome, or a request for confirmation.

    `sandbox` is the selected sandbox, `choice` the selected option, and `who` the user, by default the OS user.
    """
    target = action.target
    match action.name:
        case "add_node":
            return f"{cluster.add_node().name} has joined. Rebalance migrates sandboxes to it."
        case "kill_process":
            cluster.sandbox(sandbox).kill(target)
        case "suspend":
            cluster.sandbox(sandbox).suspend(target)
            return "Its messages are queued until it is resumed."
        case "resume":
            cluster.sandbox(sandbox).resume(target)
        case "checkpoint":
            with _naming_long_call(cluster.sandbox(target)):
                return _stored(cluster.sandbox(target).checkpoint())
        case "restore":
            epoch, seq = map(int, choice.split("-"))
            cluster.sandbox(target).restore(epoch, seq)
        case "restart":
            return _restart(cluster, action)
        case "restart_now":
            cluster.sandbox(target).restart(skip_call=choice == act.SKIP)
        case "move":
            with _naming_long_call(cluster.sandbox(target)):
                moved: Migration = cluster.sandbox(target).migrate(choice or "auto")
            return f"Now running on {moved.target}; {size(moved.bytes)} copied, callers waited {seconds(moved.pause)}."
        case "kill_sandbox":
            cluster.chaos.kill_sandbox(target)
        case "destroy":
            cluster.destroy_sandbox(target)
        case "kill_node":
            cluster.chaos.kill_node(target)
        case "drain":
            return _drain(cluster, target)
        case "rebalance":
            return act.plan(action, cluster.rebalance(dry_run=True))
        case "rebalance_now":
            return f"Migrated {act.moves(cluster.rebalance(dry_run=False))}."
        case "pause_node":
            cluster.chaos.pause_node(target, float(choice) if choice else None)
        case "partition":
            nodes = [info.name for info in cluster.nodes()]
            cluster.chaos.partition(act.groups(choice, target, nodes))
        case "heal":
            return f"{count(len(cluster.chaos.heal()), 'fault')} reverted."
        case "revert":
            ended = [fault.revert() for fault in cluster.chaos.faults() if fault.id == target]
            return "" if any(ended) else "The fault was no longer active."
        case "acknowledge":
            from superlearner.arsenal.ops import user

            return _acknowledge(cluster, target, who or user())
        case _:
            raise AssertionError(f"{action.name} is not a cluster action")
    return ""


def _restart(cluster: ControlledCluster, action: act.Action) -> str | act.Confirmation:
    """Restart a sandbox, but ask first if that could lose state, or repeat the call in which it hangs."""
    sandbox = cluster.sandbox(action.target)
    info = cluster.live_snapshot.snapshot.sandbox(action.target)
    if info.status == "running":
        try:
            busy = _long_call(sandbox)
            repeats = bool(busy) and sandbox._is_in_stored_call()  # noqa: SLF001
        except SuperlearnerError:
            busy = f"{info.id} is not responding."
            repeats = False
        if repeats or (busy and not info.durable):
            return act.forced_restart(action, info, busy, repeats=repeats)
    sandbox.restart()
    return ""


def _long_call(sandbox: ControlledSandbox) -> str:
    """Say which call keeps a sandbox from being saved; return an empty string if none does."""
    found = sandbox.inspect(None, ())
    for call in found.running if found.kind != "task" else ():
        name = f"{call.name}()" if found.kind == "actor" and call.seconds is not None else call.name
        if call.seconds is None:
            return f"{sandbox.id} is busy ({name})."
        if call.seconds >= LONG_CALL:
            return f"{sandbox.id} has been running {name} for {seconds(call.seconds)}."
    return ""


@contextmanager
def _naming_long_call(sandbox: ControlledSandbox) -> Iterator[None]:
    """Let the error of an action that must save a sandbox name the call that was in its way."""
    try:
        yield
    except (CallTimeout, CheckpointFailed, MoveFailed) as error:
        with suppress(SuperlearnerError):
            if busy := _long_call(sandbox):
                error.advice = f"{busy} Wait for that call, or press Restart to end it."
        raise


def _stored(checkpoint: Mapping[str, Any]) -> str:
    """Describe a new checkpoint, and what it lacks."""
    text = f"Checkpoint {checkpoint['epoch']}-{checkpoint['seq']} has {size(checkpoint['size'])}."
    warnings = [f"Warning: {checkpoint[key]}" for key in ("incomplete", "trouble") if checkpoint.get(key)]
    return " ".join([text, *warnings])


def _acknowledge(cluster: ControlledCluster, alert: str, who: str) -> str:
    """Acknowledge an alert, and those with the same cause."""
    groups = by_cause(active(cluster.alerts()))
    group = next((group for group in groups if alert in {one.id for one in group}), ())
    for other in group:
        if other.id != alert and other.acknowledged is None:
            with suppress(NoAlert):  # it has just been resolved
                cluster.acknowledge_alert(other.id, who)
    cluster.acknowledge_alert(alert, who)
    return "The alert stays active until its cause is resolved."


def _drain(cluster: ControlledCluster, node: str) -> str:
    """Drain a node and report where its sandboxes went."""
    moved = set(cluster.drain(node))
    homes: dict[str | None, list[str]] = {}
    for info in cluster.sandboxes():
        if info.id in moved:
            homes.setdefault(info.node, []).append(info.id)
    went = [f"{names(ids)} to {home}" for home, ids in homes.items()]
    return f"{'Migrated ' + ', '.join(went) if went else 'It hosted no sandboxes'}; its worker was retired."
