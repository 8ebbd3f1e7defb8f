"""Converts reports of the nodes to events of the control machine."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from superlearner.cluster.control.alert_monitor import FULL_NETWORK
from superlearner.core.control.events import (
    ApplicationReplaced,
    CheckpointStored,
    ControlEvent,
    HeartbeatReceived,
    InstanceExited,
    InstanceRestarted,
    InstanceStarted,
    NodeJoined,
    NodeSampled,
)
from superlearner.core.scheduling.placement import Domain
from superlearner.errors import InvalidTransition


def control_event(kind: str, fields: Mapping[str, Any], cause: str, at: float) -> ControlEvent:
    """Convert a report to an event.

    >>> fields = {"sandbox": "shop", "epoch": 1, "reason": "normal", "gave_up": False}
    >>> control_event("instance_exited", fields, cause="c1", at=2.0)
    InstanceExited(cause='c1', at=2.0, sandbox='shop', epoch=1, reason='normal', gave_up=False)
    """

    def of(*names: str) -> list[Any]:
        return [fields[name] for name in names]

    values: list[Any]
    match kind:
        case "node_ready":
            who = of("node", "address", "memory", "cpus", "labels", "incarnation", "began")
            who.append(fields.get("domain", Domain()))
            return NodeJoined(*who, cause=cause, at=at)
        case "node_heard" | "renewer_heard":
            who = [*of("node", "address", "incarnation", "number"), kind == "renewer_heard"]
            return HeartbeatReceived(*who, cause=cause, at=at)
        case "node_sampled":
            cpu = _fraction(fields["cpu"], 100)
            network = _fraction(fields["network"], FULL_NETWORK)
            values = [*of("node", "memory_used", "memory_total"), cpu, network]
            return NodeSampled(*values, cause=cause, at=at)
        case "instance_started":
            values = [*of("sandbox", "node", "epoch", "pid"), *restored(fields)]
            return InstanceStarted(*values, cause=fields["cause"], at=at)
        case "instance_restarted":
            values = [*of("sandbox", "epoch", "pid", "reason"), *restored(fields)]
            return InstanceRestarted(*values, cause=cause, at=at)
        case "instance_exited":
            return InstanceExited(*of("sandbox", "epoch", "reason", "gave_up"), cause=cause, at=at)
        case "checkpoint_stored":
            values = [*of("sandbox", "epoch", "seq", "size"), tuple(fields["nodes"]), "trouble" not in fields]
            values.append(fields.get("addresses", {}))
            return CheckpointStored(*values, cause=cause, at=fields["at"])
        case "application_replaced":
            return ApplicationReplaced(*of("sandbox", "epoch", "application"), cause=cause, at=at)
    raise InvalidTransition(f"No event stands for the report {kind!r}.")


def _fraction(value: float | None, whole: float) -> float | None:
    return None if value is None else min(1.0, value / whole)


def restored(started: Mapping[str, Any]) -> tuple[tuple[int, int] | None, float | None, str | None]:
    """Return the (epoch, seq), the time and the source of the checkpoint that a host restored.

    >>> restored({"pid": 7, "restored": [1, 5], "restored_at": 2.0, "restored_from": "beta"})
    ((1, 5), 2.0, 'beta')
    """
    version = started["restored"]
    return (
        None if version is None else (version[0], version[1]),
        started["restored_at"],
        started.get("restored_from"),
    )
