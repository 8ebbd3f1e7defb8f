"""Every invariant of the machine, checked from scratch; only tests call it, after each event."""

from collections.abc import Iterator, Mapping
from typing import Any

from superlearner.core.control.group import Group
from superlearner.core.control.groups import Groups
from superlearner.core.control.index import Index
from superlearner.core.control.nodes import Nodes
from superlearner.core.control.records import OWNED, SandboxEntry
from superlearner.core.control.registry import Registry
from superlearner.core.control.replicas import Replicas
from superlearner.core.scheduling.node_loads import Ranking

#: A sandbox's id, or None for the cluster, and a description.
Violation = tuple[str | None, str]


def check(registry: Registry, nodes: Nodes, replicas: Replicas, groups: Groups) -> Iterator[Violation]:
    """Yield each broken invariant."""
    for entry in registry.entries.values():
        for violation in (*_check_record(registry, nodes, replicas, entry), *_check_entry(entry)):
            yield entry.id, f"Sandbox {entry.id!r} {violation}."
    yield from _check_indexes(registry, nodes, replicas)
    yield from _check_loads(registry, nodes)
    yield from _check_members(registry, groups)
    for group in groups.by_id.values():
        for violation in _check_group(registry, group):
            yield None, f"Group {group.spec.id!r} {violation}."


def _check_record(registry: Registry, nodes: Nodes, replicas: Replicas, entry: SandboxEntry) -> Iterator[str]:
    record = entry.record
    if registry.sandboxes.get(entry.id) is not record:
        yield "has another record in the registry"
    if record.status != entry.status:
        yield f"shows status {record.status!r} in the phase {entry.phase!r}"
    if entry.phase in OWNED:
        node = nodes.records.get(str(record.node))
        if node is None or node.address != record.address:
            yield f"is owned by {record.node!r} at {record.address!r}, which is not a known node"
    elif (record.node, record.address, record.pid) != (None, None, None):
        yield f"has no owner in the phase {entry.phase!r}, but has a location"
    if record.checkpoint != replicas.newest(entry):
        yield "shows a checkpoint that is not its newest"
    if entry.id in registry.tombstones:
        yield "is registered, but has a tombstone"


def _check_entry(entry: SandboxEntry) -> Iterator[str]:
    least = 0 if entry.fresh and entry.phase in ("held", "destroying") else 1
    if not least <= entry.record.epoch <= entry.highest_epoch:
        yield f"has epoch {entry.record.epoch}, above {entry.highest_epoch}"
    if entry.phase in OWNED and entry.record.epoch in entry.stopping:
        yield "has an owner that is being stopped"
    if (entry.phase == "waiting") != (entry.timer is not None):
        yield f"has timer {entry.timer!r} in the phase {entry.phase!r}"
    if (entry.phase in ("quiescing", "moving") and entry.migration is None) or (
        entry.phase not in ("quiescing", "moving", "starting") and entry.migration is not None
    ):
        yield f"has the migration {entry.migration!r} in the phase {entry.phase!r}"
    if entry.phase == "destroying" and not entry.stopping:
        yield "is being destroyed, with nothing left to wait for"
    if entry.early and entry.phase not in ("starting", "moving"):
        yield f"keeps early reports in the phase {entry.phase!r}"
    if entry.waiters and entry.phase in ("running", "stopped", "failed"):
        yield f"has unanswered requests in the phase {entry.phase!r}"
    if entry.fresh and entry.phase not in ("starting", "held", "destroying"):
        yield f"has never served and is in the phase {entry.phase!r}"


def _check_indexes(registry: Registry, nodes: Nodes, replicas: Replicas) -> Iterator[Violation]:
    entries = registry.entries.values()
    moving: list[tuple[str, Any]] = [
        (e.migration.target, e.id) for e in entries if e.migration and e.phase in ("quiescing", "moving")
    ]
    expected: dict[str, tuple[Index, list[tuple[str, Any]]]] = {
        "by_node": (registry.by_node, [(str(e.record.node), e.id) for e in entries if e.phase in OWNED]),
        "by_target": (registry.by_target, moving),
        "by_peer": (replicas.by_peer, [(peer, e.id) for e in entries for peer in e.peers]),
        "by_holder": (replicas.by_holder, [(node, e.id) for e in entries for node in e.replicas]),
        "by_stop": (
            registry.by_stop,
            [(node, (e.id, epoch)) for e in entries for epoch, node in e.stopping.items()],
        ),
    }
    for name, (index, pairs) in expected.items():
        found = index.pairs()
        if found != sorted(pairs):
            yield None, f"The index {name} holds {found}, not {sorted(pairs)}."
        if gone := {node for node, _key in found} - set(nodes.records):
            yield None, f"The index {name} names unknown nodes: {sorted(gone)}."
    ranking = Ranking(node.load for node in nodes.records.values())
    under_replicated = {
        e.id
        for e in entries
        if e.phase in OWNED and len(e.peers) < registry.policy.replica_count(e.record.spec)
    }
    rows: dict[str, tuple[Any, Any]] = {
        "short": (set(registry.under_replicated), under_replicated),
        "count of starts": ({registry.starting}, {sum(e.phase == "starting" for e in entries)}),
        "count of those held": ({registry.held}, {sum(e.phase == "held" for e in entries)}),
        "ranks": (list(nodes.ranking), list(ranking)),
        "suspected": (nodes.suspected, {name for name, node in nodes.records.items() if node.suspected}),
        "lost": (set(registry.lost), {e.id for e in entries if e.phase == "lost"}),
        "timers": (set(registry.timers.items()), {(e.timer, e.id) for e in entries if e.timer}),
        "sandboxes": (set(registry.sandboxes), {e.id for e in entries}),
    }
    for name, (has, wants) in rows.items():
        if has != wants:
            yield None, f"The registry's {name} are {has}, not {wants}."


def _check_loads(registry: Registry, nodes: Nodes) -> Iterator[Violation]:
    if gone := {node for node, _ in nodes.labels.entries()} - set(nodes.records):
        yield None, f"There are labels on unknown nodes: {sorted(gone)}."
    for name, node in nodes.records.items():
        here = [*registry.by_node.at(name), *registry.by_target.at(name)]
        specs = [registry.sandboxes[sandbox].spec for sandbox in here]
        labelled = {(name, spec.id) for spec in specs if spec.labels or spec.anti_affinity}
        known = {entry for entry in nodes.labels.entries() if entry[0] == name}
        if known != labelled:
            yield None, f"Node {name!r} carries labels of {sorted(known)}, not of {sorted(labelled)}."
        memory = sum(spec.resources.memory_bytes or 0 for spec in specs)
        cpu = sum(spec.resources.cpu for spec in specs)
        load = node.load
        expected = f"{len(here)} sandboxes, {memory} bytes, {cpu} cores"
        same_cpu = abs(load.reserved_cpu - cpu) <= 1e-6
        if (load.sandboxes, load.reserved_memory) != (len(here), memory) or not same_cpu:
            yield None, f"Node {name!r} reserves {load}, not {expected}."


def _check_members(registry: Registry, groups: Groups) -> Iterator[Violation]:
    for entry in registry.entries.values():
        group = groups.by_id.get(entry.group or "")
        is_member = group is not None and entry.id in group.members
        if is_member != (entry.group is not None and entry.phase != "destroying"):
            yield (
                entry.id,
                f"Sandbox {entry.id!r} in the phase {entry.phase!r} names the group {entry.group!r}.",
            )
        if entry.phase == "held" and not is_member and not entry.stopping:
            yield entry.id, f"Sandbox {entry.id!r} waits for a group that it is not in."


#: The status that an idle supervisor has for a member in each phase.
_CHILD_STATUS = {
    "starting": "starting",
    "waiting": "restarting",
    "lost": "restarting",
    "stopped": "stopped",
    "failed": "stopped",
} | dict.fromkeys(("running", "rebooting", "quiescing", "moving"), "running")


def _check_group(registry: Registry, group: Group) -> Iterator[str]:
    phases = {id: registry.entries[id].phase for id in group.members if id in registry.entries}
    if missing := set(group.members) - set(phases):
        yield f"has unknown members: {missing}"
    if (group.actions or group.inbox) and not (group.awaiting_stop or group.starts or group.winding_down):
        yield "has pending work, but is idle"
    if wrong := [id for id in group.starts if phases.get(id) != "starting"]:
        yield f"waits for starts that are not in progress: {wrong}"
    if group.actions or group.inbox or group.awaiting_stop or group.starts or group.destroying:
        return
    if group.restart_requests:
        yield "has unanswered restart requests"
    if group.status == "failed":
        if up := {id: phase for id, phase in phases.items() if phase not in ("failed", "stopped")}:
            yield f"has failed, with members that are not down: {up}"
    elif set(group.sup.children) != set(phases):
        yield f"supervises {list(group.sup.children)}, not its members {list(phases)}"
    else:
        yield from _check_child_statuses(group, phases)


def _check_child_statuses(group: Group, phases: Mapping[str, str]) -> Iterator[str]:
    """Yield each member whose phase disagrees with its status in the idle supervisor."""
    # A member that restarts together with a waiting one may be held, waiting or lost.
    pending = "waiting" in phases.values() or "lost" in phases.values()
    for id, phase in phases.items():
        status = group.sup.children[id].status
        if status != _CHILD_STATUS.get(phase) and not (pending and phase in ("held", "waiting", "lost")):
            yield f"thinks that {id!r} is {status} in the phase {phase!r}"
