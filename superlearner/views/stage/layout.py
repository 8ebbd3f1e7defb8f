"""Lays out a cluster snapshot as nodes, sandboxes and process trees, in plain data and as text.

>>> from superlearner.core.snapshot.rows import ClusterRow, Rows
>>> alpha = NodeInfo("alpha", "tls://a", 1, "up", "healthy")
>>> rows = Rows(at=9.0, cluster=ClusterRow(reachable=1, known=1), nodes={"alpha": alpha})
>>> print(text(stage(ClusterSnapshot().changed(rows, 1))))
All is well.
alpha: up
scheduler: reaches 1 of 1 nodes
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, cast

from superlearner.core.health.alerts import Alert, by_cause
from superlearner.core.health.deliveries import count_pending
from superlearner.core.health.findings import STALL_WINDOW
from superlearner.core.health.kept_calls import SETTLE_FAILED
from superlearner.core.history import Event
from superlearner.core.info import ACTOR_PROCESS, NodeInfo, ProcessInfo, SandboxInfo
from superlearner.core.link_faults import SCHEDULER, cut_off, frozen
from superlearner.core.reason_codes import GRACEFUL
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.snapshot.trees import Tree
from superlearner.views.stage import captions
from superlearner.views.stage.aftermath import OldInstance
from superlearner.views.stage.checkpoints import replicas, restore
from superlearner.views.stage.headline import Facts, problems, summarise
from superlearner.views.stage.network import cut_links, faulty_links, sides, troubled_links
from superlearner.views.stage.payloads import (
    AlertRow,
    Arrival,
    Callers,
    NodeRow,
    NodeStatus,
    OldInstanceRow,
    Outbox,
    ProcessRow,
    ProcessStatus,
    SandboxRow,
    SandboxStatus,
    State,
)
from superlearner.views.stage.recent import RecentEvents, place_of
from superlearner.views.text.alerts import PAST_RULE, active
from superlearner.views.text.faults import describe_fault, endpoints
from superlearner.views.text.nodes import is_withheld
from superlearner.views.text.numbers import seconds, size
from superlearner.views.text.sentences import reason

#: A cache of process rows by sandbox, with the inputs from which they were built.
RowCache = dict[str, tuple[tuple[object, ...], dict[str, ProcessRow]]]
#: The maximum number of other subjects with the same cause that an alert lists by name.
MAX_NAMED = 5
#: Seconds without a reply from which a call is shown as waiting.
LONG_WAIT = 0.5


class ListedProcess(ProcessRow):
    """A process as the text version and the still image list it."""

    note: str
    #: Its tooltip; empty if that is its label.
    description: str


def stage(
    snapshot: ClusterSnapshot,
    recent: RecentEvents | None = None,
    *,
    only: str | None = None,
    known: RowCache | None = None,
) -> State:
    """Return a snapshot as plain data; `only` restricts it to one sandbox, and `known` is a cache to reuse."""
    recent = recent or RecentEvents()
    shown = [row for id, row in sorted(snapshot.sandbox_rows.items()) if only in {None, id}]
    nodes = {row.name: _node(row, snapshot, recent) for row in snapshot.nodes()}
    dead = {name for name, node in nodes.items() if node["status"] == "down" and "unheard" not in node}
    split = sides(list(nodes), snapshot.faults, dead=dead, known=snapshot.cluster.known)
    sandboxes = {row.id: _sandbox(row, snapshot, recent, nodes) for row in shown}
    reach = _reach(snapshot, nodes)
    troubled = troubled_links(link for links in snapshot.links_by_node().values() for link in links)
    state: State = {
        "at": snapshot.at,
        "ended": snapshot.ended,
        "nodes": nodes,
        "reach": list(reach),
        "callers": dict(_waiting(shown, snapshot, nodes)),
        "sides": split,
        "links": [*faulty_links(snapshot.faults, split), *troubled],
        "sandboxes": sandboxes,
        "left": {row.id: old for row in shown if (old := _old_instance(row, recent))},
        "faults": [{"key": fault.id, "text": describe_fault(fault)} for fault in snapshot.faults],
        "alerts": [
            _alert(group)
            for group in by_cause(
                alert
                for alert in active(snapshot.alerts)
                # Node alerts concern every sandbox.
                if alert.state == "firing" and (only is None or alert.sandbox in {None, only})
            )
        ],
        "processes": _processes(snapshot, sandboxes, recent, {} if known is None else known),
    }
    facts: Facts = {
        **state,
        "recent": recent.summary(snapshot.at, sandboxes),
        "findings": [one for one in snapshot.findings() if only in {None, one.sandbox}],
        "has_bad_link": bool(troubled),
        "external": snapshot.cluster.external,
        "erring": [row.id for row in shown if _metrics(row, snapshot).get("error_rate")],
        "in_long_timer": [
            row.id for row in shown if _metrics(row, snapshot).get("timer_age", 0) > STALL_WINDOW
        ],
    }
    glance = summarise(facts, *reach)
    return state | {"glance": glance, "problems": [] if snapshot.ended else problems(facts)}


def _reach(snapshot: ClusterSnapshot, nodes: Mapping[str, NodeRow]) -> tuple[int, int]:
    """Return the numbers of reachable and of known nodes.

    Of simultaneous events only the last changes the snapshot, so the stage may know of a lost node first.
    """
    gone = [
        nodes[row.name] for row in snapshot.nodes() if row.reachable and nodes[row.name]["status"] == "down"
    ]
    has_left = sum("has_left" in node for node in gone)
    return max(0, snapshot.cluster.reachable - len(gone)), max(0, snapshot.cluster.known - has_left)


def sandbox_tables(
    id: str, snapshot: ClusterSnapshot, recent: RecentEvents, nodes: Mapping[str, NodeRow], known: RowCache
) -> State:
    """Return only the rows of one sandbox and its processes, for a stage that has these `nodes`."""
    sandboxes = {id: _sandbox(snapshot.sandbox_rows[id], snapshot, recent, nodes)}
    processes = _processes(snapshot, sandboxes, recent, known)
    return {"nodes": {}, "sandboxes": sandboxes, "processes": processes, "left": {}}


def _old_instance(row: SandboxInfo, recent: RecentEvents) -> OldInstanceRow | None:
    if row.held is not None and row.held.name == "stop":
        return OldInstance(row.held.node, row.held.epoch, "paused").row()
    old = recent.aftermath.left.get(row.id)
    return old.row() if old and (old.node, old.epoch) != (row.node, row.epoch) else None


def _metrics(row: SandboxInfo, snapshot: ClusterSnapshot) -> Mapping[str, Any]:
    """Return a sandbox's part of its node's last sample."""
    metrics: Mapping[str, Any] = (
        snapshot.measured.get(row.node or "", {}).get("sandboxes", {}).get(row.id, {})
    )
    return metrics


def _waiting(
    shown: Iterable[SandboxInfo], snapshot: ClusterSnapshot, nodes: Mapping[str, NodeRow]
) -> Iterator[tuple[str, Callers]]:
    """Yield the sandboxes whose calls were waiting at their node's last sample."""
    for row in shown:
        if row.status == "migrating":
            continue  # most of its callers wait in their clients, where no node counts them
        metrics = _metrics(row, snapshot)
        if (metrics.get("oldest") or 0) >= LONG_WAIT and "unheard" not in nodes.get(row.node or "", ()):
            yield row.id, {"waiting": metrics["in_flight"], "waited": round(metrics["oldest"], 1)}


def _alert(group: Sequence[Alert]) -> AlertRow:
    """Return the row of alerts with one cause."""
    first = group[0]
    others = [alert.about for alert in group[1:]]
    more = f" and {len(others) - MAX_NAMED} more" if len(others) > MAX_NAMED else ""
    also = f" Also: {', '.join(others[:MAX_NAMED])}{more}." if others else ""
    known = first.acknowledged.by if first.acknowledged else None
    row: AlertRow = {"key": first.id, "text": f"{first.summary}{also}", "known": known}
    if first.rule == PAST_RULE:
        row["past"] = True
    elif first.rule == "failed_calls":
        held, has_advice, _ = first.summary.partition(SETTLE_FAILED)  # the tab shows the failures
        row["text"] = f"{held}Retry or discard each." if has_advice else held
        row["tab"] = "Failed calls"
    if first.sandbox or first.node:
        row["about"] = first.sandbox or f"@{first.node}"
    if others:
        row["also"] = [alert.sandbox or f"@{alert.node}" for alert in group[1:]]
    return row


def _node(row: NodeInfo, snapshot: ClusterSnapshot, recent: RecentEvents) -> NodeRow:
    is_frozen = frozen(row.name, snapshot.faults)
    apart = cut_off(row.name, snapshot.faults)
    status: NodeStatus = "fenced" if recent.gone.get(row.name) == "fenced" else row.status
    if row.name in recent.gone and status != "fenced":
        status = "down"
    fields: NodeRow = {"status": status}
    if row.name in recent.aftermath.killed:
        fields["killed"] = True
    elif is_frozen or status == "suspected" or (row.name, SCHEDULER) in cut_links(snapshot.faults):
        fields["unheard"] = True
    elif row.name in recent.aftermath.outages:
        fields["outage"] = recent.aftermath.outages[row.name]
    if is_frozen:
        fields["frozen"] = True
    if apart:
        fields["cut"] = list(apart)
        fields["apart"] = endpoints(apart)
    if status == "down":
        if "unheard" in fields and row.reason_code == "lease_expired":
            fields["expired"] = True
        if row.reason_code in GRACEFUL or recent.gone.get(row.name) == "left":
            fields["has_left"] = True
    elif row.lease is not None and (is_frozen or row.lease.suspected):
        fields["lease"] = [row.lease.heard_at, row.lease.ends_at]
    elif row.lease is not None and is_withheld(row.lease):
        fields["expired"] = True
    if row.reason is not None and row.reason_code != "left":  # which would only repeat its status
        fields["why"] = str(row.reason)
    return fields


def _sandbox(
    row: SandboxInfo, snapshot: ClusterSnapshot, recent: RecentEvents, nodes: Mapping[str, NodeRow]
) -> SandboxRow:
    status: SandboxStatus = row.status
    if status == "running":
        # If it hung before the first known event, only the latest sample shows that. A sample without processes
        # predates the sandbox's start.
        metrics = _metrics(row, snapshot)
        stuck = row.id in recent.stuck or (metrics.get("responsive") is False and metrics.get("processes"))
        if row.id in recent.hosts:
            status = "ended"
        elif stuck:
            status = "stuck"
    if (old := recent.aftermath.left.get(row.id)) and (old.node, old.epoch) == (row.node, row.epoch):
        # Its node has just gone down, and it has no other yet.
        status = "stopped" if old.fate == "stopped" else "gone"
    fields: SandboxRow = {"node": row.node, "epoch": row.epoch, "status": status}
    if _is_actor(snapshot.tree_rows.get(row.id, {})):
        fields["actor"] = True
    if row.collection is not None:
        fields["collection"] = row.collection
    if status == "running" and (outbox := _outbox(row, snapshot)):
        fields["outbox"] = outbox
    if row.restarts:
        fields["restarts"] = row.restarts
    if row.held is not None:
        fields["held"] = row.held.name
    # If the source is lost, the target becomes its node, and the migration ends as a failover.
    if row.move is not None and row.node != row.move.target:
        fields |= {"phase": row.move.phase, "source": row.move.source, "target": row.move.target}
        if row.move.bytes:
            fields["size"] = size(row.move.bytes)
    if any(one.kind == "pause_sandbox" and one.detail.get("sandbox") == row.id for one in snapshot.faults):
        fields["frozen"] = True
    if row.id in recent.failures and recent.failing(row.id, snapshot.at):
        fields["crashing"] = True
    if saved := replicas(row, snapshot, nodes):
        fields["saved"] = saved
    if status == "running" and (event := recent.aftermath.arrival(row.id, snapshot.at)):
        fields = {**fields, **_arrival(event, snapshot)}
    if row.reason is not None and row.status not in {"running", "migrating"}:
        fields["why"] = str(row.reason)
    return fields


def _outbox(row: SandboxInfo, snapshot: ClusterSnapshot) -> Outbox | None:
    """Describe an actor's pending stored calls, briefly and in full, unless they are only passing through."""
    metrics = _metrics(row, snapshot)
    if metrics.get("outbox_age", 0) < LONG_WAIT:
        return None
    steps = metrics.get("outbox_steps", 0)
    pending = count_pending(metrics["outbox"], steps)
    text = f"{pending} pending; {metrics['outbox_call']}() has waited {seconds(metrics['outbox_age'])}"
    if error := metrics["outbox_error"]:
        text += f": {error}"
    return {"brief": f"{metrics['outbox']:,} {'pending' if steps else 'to deliver'}", "text": text}


def _is_actor(tree: Tree) -> bool:
    """Return whether a tree is only an actor, below the supervisor that every actor gets and that restarts nothing."""
    if len(tree) != 2 or () not in tree or tree[()].max_restarts != 0:
        return False
    return any(process.name == ACTOR_PROCESS for process in tree.values())


def _arrival(event: Event, snapshot: ClusterSnapshot) -> Arrival:
    """Return the fields that say how a sandbox came to run where it does."""
    detail = event.detail
    if event.kind == "sandbox_restarted":
        return (
            {"restored": restore(event, snapshot)}
            if "restored" in detail and not detail.get("unused")
            else {}
        )
    if event.kind == "move_rolled_back":
        return {
            "moved": f"migration to {detail.get('target')} rolled back: {reason(event.reason)}",
            "rolled_back": True,
        }
    words = [f"migrated from {detail.get('source')} with its state"]
    if detail.get("pause"):
        words.append(f"paused for {seconds(detail['pause'])}")
    return {"moved": ", ".join(words)}


#: The status of every process while its sandbox is in this state.
_INHERITED_STATUS = {
    "starting": "starting",
    "restarting": "starting",
    "ended": "gone",
    "gone": "gone",
    "stopped": "exited",
    "failed": "exited",
    "lost": "exited",
}


def _processes(
    snapshot: ClusterSnapshot, sandboxes: Mapping[str, SandboxRow], recent: RecentEvents, known: RowCache
) -> dict[str, ProcessRow]:
    rows: dict[str, ProcessRow] = {}
    for id, sandbox in sandboxes.items():
        whole = _INHERITED_STATUS.get(sandbox["status"])
        if whole == "starting" and "held" in sandbox:
            if sandbox["held"] == "start":
                continue  # there is no instance yet
            whole = None
        exits = recent.exits.get(id) or {}
        tree = snapshot.tree_rows.get(id, {})
        of = (tree, whole, exits)
        before, cached = known.get(id, ((None, None, None), {}))
        if before[0] is not tree or before[1:] != of[1:]:
            cached = _tree(id, tree, whole, exits, before, cached)
            known[id] = of, cached
        rows |= cached
        for path, process in recent.aftermath.exited.get(id, {}).items():
            _add_exit(rows, f"{id}/{place_of(path)}", process)
    return rows


def _add_exit(rows: dict[str, ProcessRow], key: str, exited: ProcessInfo) -> None:
    """Show what a process had when it exited, and keep one that died and was not replaced."""
    if key in rows and exited.value:
        rows[key] = rows[key] | {"was": exited.value}
    elif key not in rows and exited.status == "died":
        rows[key] = _process(exited, None)


def _tree(
    id: str,
    tree: Tree,
    whole: str | None,
    exits: Mapping[str, str],
    before: tuple[Any, ...],
    cached: Mapping[str, ProcessRow],
) -> dict[str, ProcessRow]:
    """Return the rows of one tree, reusing the objects of unchanged processes."""
    same = before[0] or {} if before[1] == whole else {}
    rows: dict[str, ProcessRow] = {}
    for path, process in tree.items():
        place = place_of(path)
        key = f"{id}/{place}"
        how = whole or exits.get(place)
        old = same.get(path) is process and (before[2] or {}).get(place) == exits.get(place)
        rows[key] = cached[key] if old else _process(process, how)
    return rows


def _process(process: ProcessInfo, how: str | None) -> ProcessRow:
    status = how or process.status
    fields: ProcessRow = {"name": process.name or process.id, "status": stage_status(status)}
    if process.pid:
        fields["pid"] = process.pid
    if process.strategy:
        fields["strategy"] = process.strategy
    if process.restarts:
        fields["restarts"] = process.restarts
    if process.value:
        fields["value"] = process.value
    if process.type != "worker":
        fields["type"] = process.type
    if process.mailbox > 1:
        fields["mailbox"] = process.mailbox
    return fields


def stage_status(status: str) -> ProcessStatus:
    """Return a process's status as the stage shows it: an idle and a busy process are both ``up``."""
    return "up" if status in {"waiting", "running"} else cast("ProcessStatus", status)


def trees(state: State) -> dict[str, list[tuple[int, ListedProcess]]]:
    """Return the processes of each sandbox with their depth, parents before their children."""
    below: dict[str, list[str]] = {}
    for key in state["processes"]:
        id, _, path = key.partition("/")
        parent = f"{id}/{path.rpartition('/')[0]}" if path else id
        below.setdefault(parent, []).append(key)

    def walk(key: str, depth: int) -> Iterator[tuple[int, ListedProcess]]:
        for child in below.get(key, ()):
            process: ListedProcess = {
                **state["processes"][child],
                "note": captions.note(state, child),
                "description": "",
            }
            is_actor = state["sandboxes"][child.partition("/")[0]].get("actor")
            has_supervisors = captions.shows(state, "supervisors") and not is_actor
            shown = process.get("type") != "supervisor" or has_supervisors
            if shown:
                yield depth, process
            yield from walk(child, depth + shown)

    return {id: list(walk(id, 0)) for id in state["sandboxes"]}


def text(state: State, now: float | None = None) -> str:
    """Return the stage as text."""
    headline = state["glance"]
    lines = []
    now = state["at"] if now is None else now
    left = max(0, round((headline.get("until") or now) - now))
    lines.append(headline["text"].replace("{left}", f"{left} s"))
    if headline.get("advice"):
        lines.append(f"→ {headline['advice']}")
    processes = trees(state)
    for name, node in state["nodes"].items():
        words = [
            captions.status_label(node),
            captions.lease(state, node, now),
            node.get("apart") and f"cut off from {node['apart']}",
            node.get("why"),
            captions.note(state, f"@{name}"),
        ]
        lines.append(f"{name}: {', '.join(filter(None, words))}")
        lines += [_old_text(state, id, old) for id, old in state["left"].items() if old["node"] == name]
        for id, sandbox in state["sandboxes"].items():
            if sandbox["node"] == name:
                lines += _sandbox_text(state, id, processes[id], now)
        lines += [f"  {mark}" for mark in captions.checkpoint_marks(state, name, now)]
    if unplaced := [
        id for id, sandbox in state["sandboxes"].items() if sandbox["node"] not in state["nodes"]
    ]:
        lines.append("not placed:")
        lines += [line for id in unplaced for line in _sandbox_text(state, id, processes[id], now)]
    return "\n".join([*lines, *_network_text(state)])


def _network_text(state: State) -> Iterator[str]:
    if reach := captions.reach(state):
        yield f"scheduler: {'; '.join(filter(None, [captions.registry(state), reach]))}"
    for number, side in enumerate(state.get("sides", ()), 1):
        members = endpoints([*side["nodes"], *([SCHEDULER] if side["scheduler"] else [])])
        yield f"side {number}, with {members}: {side['count']}, {side['verdict']}"
    yield from map(captions.link, state.get("links", ()))
    yield from captions.migrations(state)
    yield from captions.shared_stores(state)


def _epoch(state: State, instance: SandboxRow | OldInstanceRow) -> str:
    return f", epoch {instance['epoch']}" if captions.shows(state, "epochs") else ""


def _old_text(state: State, id: str, old: OldInstanceRow) -> str:
    values = "".join(f", {name} had {value}" for name, value in old.get("values", ()) if value)
    return f"  old instance of {captions.label(state, id)}: {captions.fate(old)}{_epoch(state, old)}{values}"


def _sandbox_text(
    state: State, id: str, processes: Iterable[tuple[int, ListedProcess]], now: float
) -> list[str]:
    sandbox = state["sandboxes"][id]
    why = f" ({sandbox['why']})" if sandbox.get("why") else ""
    lines = [
        f"  {captions.label(state, id)}: {captions.sandbox_status(sandbox)}{why}{_epoch(state, sandbox)}"
    ]
    for depth, process in processes:
        words = [
            process.get("strategy"),
            process["status"] if process["status"] != "up" else process.get("value", "running"),
            f"restarted {process['restarts']}×" if process.get("restarts") else "",
            process.get("was") and f"was {process['was']}",
            process["note"],
            process.get("pid"),
        ]
        lines.append(f"    {'  ' * depth}{process['name']}: {', '.join(filter(None, words))}")
    notes = [*captions.sandbox_notes(state, id), captions.callers(state, id, now)]
    return lines + [f"    {note}" for note in notes if note]
