"""Checks of a simulated run that find a bug even if a retry or a spare replica has hidden it from the clients."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

from superlearner.core.checking.verdicts import Verdict
from superlearner.core.history import Event
from superlearner.core.link_faults import SCHEDULER
from superlearner.testing.nemesis.workload import POISONED

if TYPE_CHECKING:
    from superlearner.testing.virtual.node import VirtualAgent
    from superlearner.testing.virtual.plane import VirtualPlane

REPLICAS_EXIST = "every replica that the control plane counts on was stored"
STARTS = "a start fails only if a fault keeps its node from every replica"
#: Seconds between two checks; less than any fault lasts, and than a node takes to restart.
_INTERVAL = 0.1


async def replicas_exist(plane: VirtualPlane, stop: asyncio.Event) -> Verdict:
    """Compare the registry with the nodes' memory until `stop` is set."""
    agents: dict[VirtualAgent, None] = {}  # including dead ones, whose loss may not have been reported yet
    while not stop.is_set():
        await asyncio.sleep(_INTERVAL)
        agents |= dict.fromkeys(one for one in plane.launcher.agents.values() if hasattr(one, "checkpoints"))
        for id, record in plane.state.sandboxes.items():
            counted = record.checkpoint
            if counted is None:
                continue
            version = counted.epoch, counted.seq
            holders = {agent.node for agent in agents if _holds(agent, id, version)}
            if missing := sorted(set(counted.nodes) - holders):
                why = f"{missing[0]} never had checkpoint {counted.seq} of epoch {counted.epoch} of {id}"
                return Verdict(REPLICAS_EXIST, holds=False, why=why)
    return Verdict(REPLICAS_EXIST, holds=True)


def _holds(agent: VirtualAgent, sandbox: str, version: tuple[int, int]) -> bool:
    """Return whether a node has this checkpoint of a sandbox, or a newer one."""
    return any(stored.version >= version for stored in agent.checkpoints.newest(sandbox))


def starts_succeed(events: Iterable[Event]) -> Verdict:
    """Check that a fault explains each failed start, after a failover or in a migration."""
    #: By fault or lost node: the nodes, links and sandboxes that it affects.
    active: dict[Any, set[Any]] = {}
    #: By sandbox: the nodes that got its last checkpoint, and were not lost since.
    stored: dict[Any, list[Any]] = {}
    #: By sandbox that is starting: its node, the holders of its checkpoint, and what faults have affected since.
    starts: dict[Any, tuple[Any, list[Any], set[Any]]] = {}
    for event in events:
        id = event.sandbox
        node = event.node
        detail = event.detail
        match event.kind:
            case "fault_injected" | "node_lost":
                links = {tuple(link) for link in detail.get("links", ())}
                cut_from_scheduler = {end for link in links if SCHEDULER in link for end in link}
                affected = {id or node, *links, *cut_from_scheduler}
                for _, _, struck in starts.values():
                    struck.update(affected)
                if id is None or "id" in detail:  # a killed host is restarted immediately
                    active[detail.get("id", node)] = affected
                if event.kind == "node_lost":
                    stored = {key: [one for one in nodes if one != node] for key, nodes in stored.items()}
            case "fault_reverted" | "node_joined":
                active.pop(detail.get("id", node), None)
            case "checkpoint_stored":
                stored[id] = [one for one in detail["nodes"] if one not in active]
            case "sandbox_restarting" if id in stored:
                starts[id] = node, stored[id], set().union(*active.values())
            case "sandbox_copying":
                starts[id] = detail["target"], [node], set().union(*active.values())
            case "sandbox_started" | "sandbox_restarted" | "sandbox_moved":
                starts.pop(id, None)
            case "start_failed" | "move_rolled_back" if id in starts:
                target, holders, struck = starts.pop(id)
                near = [
                    one for one in holders if not struck & {id, target, one, (one, target), (target, one)}
                ]
                if near and POISONED not in str(event.reason):
                    why = f"{id} did not start on {target}, which could reach {near[0]}: {event.reason}"
                    return Verdict(STARTS, holds=False, why=why)
    return Verdict(STARTS, holds=True)
