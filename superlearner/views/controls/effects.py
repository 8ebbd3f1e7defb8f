"""What the buttons do to a cluster."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from superlearner.core.health.alerts import by_cause
from superlearner.core.history import Event
from superlearner.core.info import Migration
from superlearner.errors import NoAlert
from superlearner.otp.messages import safe_repr
from superlearner.views.controls import actions as act
from superlearner.views.text.alerts import active
from superlearner.views.text.numbers import count, seconds, shorten, size
from superlearner.views.text.sentences import crash_details, why
from superlearner.views.text.summary import names


def execute(
    cluster: Any, sandbox: str, action: act.Action, choice: str, *, who: str = ""
) -> str | act.Confirmation:
    """Execute an action and return a remark on its outcome, or a request for confirmation.

    `sandbox` is the selected sandbox, `choice` the selected option, and `who` the user, by default the OS user.
    """
    target = action.target
    match action.name:
        case "create":
            return _create(cluster)
        case "kill_process":
            cluster.sandbox(sandbox).kill(target)
        case "suspend":
            cluster.sandbox(sandbox).suspend(target)
            return "Its messages are queued until it is resumed."
        case "resume":
            cluster.sandbox(sandbox).resume(target)
        case "look":
            return f"Its state is {shorten(safe_repr(cluster.sandbox(sandbox).get_state(target)), 300)}."
        case "output":
            if cluster.sandbox(target).info().status in act.DOWN:
                return _final_output(cluster.story(target))
            return _last_lines(cluster.sandbox(target).logs())
        case "restart":
            cluster.sandbox(target).restart()
        case "move":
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


def _last_lines(output: str, most: int = 15) -> str:
    r"""Return the last lines of a sandbox's output.

    >>> _last_lines("one\ntwo\nthree\n", most=2)
    'Recent output:\ntwo\nthree'
    >>> _last_lines("")
    'No output.'
    """
    lines = output.rstrip().splitlines()[-most:]
    return "\n".join(["Recent output:", *(shorten(line, 200) for line in lines)]) if lines else "No output."


def _final_output(story: Sequence[Event]) -> str:
    """Return the last output or the traceback of a sandbox that has exited."""
    for event in reversed(story):
        if output := event.detail.get("output"):
            return _last_lines(str(output))
        if steps := crash_details(event):
            return "\n".join([f"It failed{why(event)}:", *steps])
    return _last_lines("")


def _acknowledge(cluster: Any, alert: str, who: str) -> str:
    """Acknowledge an alert, and those with the same cause."""
    groups = by_cause(active(cluster.alerts()))
    group = next((group for group in groups if alert in {one.id for one in group}), ())
    for other in group:
        if other.id != alert and other.acknowledged is None:
            with suppress(NoAlert):  # it has just been resolved
                cluster.acknowledge_alert(other.id, who)
    cluster.acknowledge_alert(alert, who)
    return "The alert stays active until its cause is resolved."


def _drain(cluster: Any, node: str) -> str:
    """Drain a node and report where its sandboxes went."""
    moved = set(cluster.drain(node))
    homes: dict[str | None, list[str]] = {}
    for info in cluster.sandboxes():
        if info.id in moved:
            homes.setdefault(info.node, []).append(info.id)
    went = [f"{names(ids)} to {home}" for home, ids in homes.items()]
    return f"{'Migrated ' + ', '.join(went) if went else 'It hosted no sandboxes'}; its worker was retired."


def _create(cluster: Any) -> str:
    from superlearner.views.controls import sample_app

    taken = {info.id for info in cluster.sandboxes()}
    names = ("shop", *(f"shop-{number}" for number in range(2, len(taken) + 3)))
    id = next(name for name in names if name not in taken)
    cluster.create_sandbox(id, sample_app.shop())
    return f"Its id is {id}."
