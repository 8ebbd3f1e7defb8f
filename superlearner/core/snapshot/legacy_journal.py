"""Derives rows for the events of old journals, which carry none.

The events show the location and status of nodes and sandboxes, and the processes that started or exited while the
journal was written. Leases, metrics and checkpoints are unknown.
"""

from dataclasses import replace

from superlearner.core.history import Event
from superlearner.core.info import NodeInfo, NodeStatus, ProcessInfo, SandboxInfo, SandboxStatus
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.snapshot.rows import ClusterRow, Rows
from superlearner.core.snapshot.trees import TreeRows

_NODES: dict[str, NodeStatus] = {
    "node_joined": "up",
    "node_recovered": "up",
    "node_suspected": "suspected",
    "node_draining": "draining",
    "node_lost": "down",
}
_SANDBOXES: dict[str, SandboxStatus] = {
    "sandbox_created": "starting",
    "sandbox_started": "running",
    "sandbox_restarted": "running",
    "sandbox_restarting": "restarting",
    "sandbox_moving": "migrating",
    "sandbox_moved": "running",
    "move_rolled_back": "running",
    "sandbox_lost": "lost",
    "sandbox_failed": "failed",
    "sandbox_stopped": "stopped",
}
_PROCESSES = {"process_started": "waiting", "process_exited": "exited", "restart_scheduled": "restarting"}


def rows_for(snapshot: ClusterSnapshot, event: Event) -> Rows:
    """Return the changes that an event without rows implies.

    >>> joined = Event("node_joined", seq=1, at=5.0, node="alpha", detail={"address": "tls://a"})
    >>> rows_for(ClusterSnapshot(), joined).nodes["alpha"].status
    'up'
    """
    rows = Rows(at=event.at)
    if event.kind == "cluster_started":
        cluster = ClusterRow(run=event.at, address=str(event.detail.get("address", "")))
        return replace(rows, complete=True, cluster=cluster)
    if event.kind == "cluster_stopped":
        return replace(rows, cluster=replace(snapshot.cluster, control_plane="ended"))
    if event.node is not None and event.kind in {"node_forgotten", "node_drained"}:
        return _count(snapshot, replace(rows, nodes={event.node: None}))
    if event.node is not None and event.kind in _NODES:
        return _count(snapshot, replace(rows, nodes={event.node: _node(snapshot, event)}))
    if event.sandbox is None:
        return rows
    if event.kind == "sandbox_destroyed":
        return replace(rows, sandboxes={event.sandbox: None}, trees={event.sandbox: None})
    if event.kind in _SANDBOXES:
        return replace(rows, sandboxes={event.sandbox: _sandbox(snapshot, event)})
    if event.kind in _PROCESSES and "path" in event.detail:
        return replace(rows, trees={event.sandbox: TreeRows((_process(event),))})
    return rows


def _count(snapshot: ClusterSnapshot, rows: Rows) -> Rows:
    nodes = snapshot.node_rows.after(rows.nodes)
    heard = sum(node.reachable for node in nodes.values())
    return replace(rows, cluster=replace(snapshot.cluster, reachable=heard, known=len(nodes)))


def _node(snapshot: ClusterSnapshot, event: Event) -> NodeInfo:
    name = str(event.node)
    status = _NODES[event.kind]
    known = snapshot.node_rows.get(name) or NodeInfo(name, "", None, status, "healthy")
    if event.kind == "node_joined":
        known = replace(known, address=str(event.detail.get("address", "")), joined_at=event.at)
    if status == "down":
        return replace(known, status=status, reason=event.reason, reason_code=event.reason_code)
    return replace(known, status=status, reason=None, reason_code=None)


def _sandbox(snapshot: ClusterSnapshot, event: Event) -> SandboxInfo:
    id = str(event.sandbox)
    status = _SANDBOXES[event.kind]
    known = snapshot.sandbox_rows.get(id) or SandboxInfo(id, status, created_at=event.at)
    return replace(
        known,
        status=status,
        node=event.node if status in {"starting", "running", "migrating"} else None,
        epoch=event.epoch or known.epoch,
        restarts=known.restarts + 1 if event.kind == "sandbox_restarted" else known.restarts,
        reason=None if status == "running" else event.reason,
    )


def _process(event: Event) -> ProcessInfo:
    path = tuple(map(str, event.detail["path"]))
    detail = event.detail
    status = _PROCESSES[event.kind]
    return ProcessInfo(
        id=path[-1] if path else "root",
        pid=event.pid if status == "waiting" else None,
        name=event.name,
        type=str(detail.get("type", "worker")),
        status=status,
        restarts=int(detail.get("restart") or 0),
        behaviour=str(detail.get("behaviour", "")),
        path=path,
    )
