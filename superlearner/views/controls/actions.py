"""The dashboard's actions, each with its target and, if it is disabled, the reason. This module does no I/O."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Literal, NamedTuple

from superlearner._util.immutable import immutable
from superlearner.core.health.alerts import Alert
from superlearner.core.info import ACTOR_PROCESS, NodeInfo, ProcessInfo, SandboxInfo
from superlearner.core.link_faults import SCHEDULER, FaultRecord, frozen
from superlearner.core.scheduling.rebalance import Suggestion
from superlearner.views.stage.headline import names
from superlearner.views.text import numbers as fmt
from superlearner.views.text.alerts import active
from superlearner.views.text.faults import describe_fault
from superlearner.views.text.sandboxes import moving
from superlearner.views.text.status_marks import mark

ActionName = Literal[
    "kill_process", "suspend", "resume", "checkpoint", "restore", "restart", "restart_now", "move", "kill_sandbox",
    "destroy", "pause_node", "partition", "drain", "kill_node", "rebalance", "rebalance_now", "heal",
    "revert", "acknowledge", "add_node", "connect",
]  # fmt: skip

#: In these states a sandbox's tree is current, not just the last one known.
HAS_LIVE_TREE: frozenset[str] = frozenset({"running", "suspended", "migrating"})

#: In these states a sandbox has exited, and its last output is in its events.
DOWN: frozenset[str] = frozenset({"failed", "stopped"})

#: Irreversible actions, which always need a confirming click. Others need one if they may lose state.
DANGEROUS: frozenset[str] = frozenset({"destroy", "drain", "kill_node", "restore"})

#: Idempotent actions that are accepted even while another one is running.
URGENT: frozenset[str] = frozenset({"heal", "revert", "acknowledge"})
#: The groups whose buttons appear next to their target instead of in the toolbar.
INLINE_GROUPS: frozenset[str] = frozenset({"Fault", "Alert"})

#: The choice with which a restart skips the stored call or timer that is running.
SKIP = "skip"
#: The value and label of each duration of a freeze, the default first.
PAUSES = (("5", "for 5 s"), ("2", "for 2 s"), ("10", "for 10 s"), ("30", "for 30 s"), ("", "until healed"))


@immutable
class Action:
    """One button."""

    name: ActionName
    #: Its heading: Process, Sandbox, Node, Cluster, Fault or Alert.
    group: str
    label: str
    #: The id of what it acts on, if anything.
    target: str
    #: What the status line says while it runs: "Killing node beta".
    doing: str
    #: The tooltip.
    title: str
    #: Why it is disabled; empty if it is enabled.
    reason: str = ""
    #: The target's display name, if that differs from `target`.
    shown: str = ""
    #: The value and label of each option in the button's menu, the default first.
    choices: tuple[tuple[str, str], ...] = ()
    #: The sandboxes that would migrate or may lose state. A confirmation covers only these.
    affected: tuple[str, ...] = ()
    #: While it awaits confirmation: the option that was chosen.
    choice: str = ""

    @property
    def dangerous(self) -> bool:
        """Whether it asks for a second, confirming click."""
        return self.name in DANGEROUS or bool(self.affected)

    @property
    def urgent(self) -> bool:
        """Whether it is accepted while another action is running."""
        return self.name in URGENT


@immutable
class Selection:
    """What is selected on the stage."""

    process: ProcessInfo | None = None
    sandbox: SandboxInfo | None = None
    node: NodeInfo | None = None
    #: The sandboxes on that node.
    hosted: Sequence[SandboxInfo] = ()


def actions(
    chosen: Selection,
    nodes: Sequence[NodeInfo],
    *,
    faults: Sequence[FaultRecord] = (),
    alerts: Sequence[Alert] = (),
    unreachable: str = "",
    ended: bool = False,
) -> tuple[Action, ...]:
    """Return the toolbar's buttons in order, followed by one for each fault and unacknowledged alert.

    `unreachable` is the reason why the cluster cannot be reached, if any; it disables all but the urgent actions.
    A cluster that has `ended` offers only Reconnect.
    """
    if ended:
        doing = "Connecting"
        title = "Connect to the cluster running on this machine, or start one"
        return (Action("connect", "Cluster", "Reconnect", "", doing, title),)
    up = sorted((node for node in nodes if node.status == "up"), key=lambda node: node.name)
    toolbar = (
        *_process_actions(chosen),
        *_sandbox_actions(chosen.sandbox, up),
        *_node_actions(chosen, nodes, faults),
        *_cluster_actions(nodes, up, faults),
    )
    if unreachable:
        toolbar = tuple(
            action if action.urgent else replace(action, reason=unreachable) for action in toolbar
        )
    reverts = (
        Action(
            "revert",
            "Fault",
            "Revert",
            fault.id,
            f"Reverting {fault.id}",
            f"Revert this fault: {describe_fault(fault)}",
        )
        for fault in faults
    )
    acknowledgements = (
        Action("acknowledge", "Alert", "Acknowledge", alert.id, f"Acknowledging {alert.id}", alert.summary)
        for alert in active(alerts)
        if alert.acknowledged is None
    )
    return (*toolbar, *reverts, *acknowledgements)


def _process_actions(chosen: Selection) -> tuple[Action, ...]:
    process = chosen.process
    sandbox = chosen.sandbox
    name = "" if process is None else process.name or process.id
    if sandbox is None:
        why = "Select a sandbox first."
    elif process is None:
        why = "Select a process in the tree first."
    elif sandbox.status not in HAS_LIVE_TREE:
        why = f"{sandbox.id} is {sandbox.status}."
    elif process.pid is None:
        why = f"{name} is not running: it is {mark(process.status).word}."
    else:
        why = ""
    target = (process.pid or "") if process else ""
    # An actor's process always restarts with its state.
    lost = (sandbox.id,) if sandbox and process and process.name != ACTOR_PROCESS else ()
    note = ". Its state is lost, unless it was started with recover=True" if lost else ""
    return (
        Action("kill_process", "Process", "Kill", target, f"Killing process {name} {target}".rstrip(),
               f"This terminates it with reason kill{note}", why, name, affected=lost),
        Action("resume", "Process", "Resume", target, f"Resuming {name}", "Resume handling messages", why, name)
        if process is not None and process.status == "suspended" else
        Action("suspend", "Process", "Suspend", target, f"Suspending {name}", "Pause message handling", why, name),
    )  # fmt: skip


def _sandbox_actions(sandbox: SandboxInfo | None, up: Sequence[NodeInfo]) -> tuple[Action, ...]:
    target = sandbox.id if sandbox else ""
    none = "" if sandbox else "Select a sandbox first."
    idle = none or (
        "" if sandbox and sandbox.status == "running" else f"{target} is {sandbox and sandbox.status}."
    )
    others = [node for node in up if sandbox is None or node.name != sandbox.node]
    lost, loss = _at_risk([sandbox] if sandbox else [])
    return (
        Action("move", "Sandbox", "Migrate", target, f"Migrating {target}", "Migrate it to another node with its state",
               idle or ("" if others else NO_OTHER_NODE),
               choices=(("auto", "to any node"), *((node.name, f"to {node.name}") for node in others))),
        Action("checkpoint", "Sandbox", "Checkpoint", target, f"Checkpointing {target}", "Save its state now", idle),
        Action("restore", "Sandbox", "Restore", target, f"Restoring {target}",
               "It restarts from that checkpoint, without the changes since", none),
        Action("restart", "Sandbox", "Restart", target, f"Restarting {target}",
               "Restart its OS process from the latest checkpoint", none),
        Action("kill_sandbox", "Sandbox", "Kill", target, f"Killing sandbox {target}",
               f"Its OS process is killed immediately; the cluster restarts it{loss}", idle, affected=lost),
        Action("destroy", "Sandbox", "Destroy", target, f"Destroying {target}",
               _destruction_notice(sandbox.collection if sandbox else None), none),
    )  # fmt: skip


def _destruction_notice(collection: str | None) -> str:
    if collection is None:
        return "This permanently deletes it, with its state and checkpoints"
    return (
        f"This permanently deletes all entities in this shard, and breaks the collection {collection}: calls for their "
        f"keys fail, and no program can declare or look up {collection} until it is restored from a backup or replaced"
    )


def _node_actions(
    chosen: Selection, nodes: Sequence[NodeInfo], faults: Sequence[FaultRecord]
) -> tuple[Action, ...]:
    node = chosen.node
    target = node.name if node else ""
    down = f"{target} is already down." if node and node.status == "down" else ""
    why = down if node else "Select a node first."
    paused = f"{target} is already frozen." if node and frozen(target, faults) else ""
    others = [other for other in nodes if other.name != target]
    alone = "" if others else NO_OTHER_NODE
    draining = f"{target} is already draining." if node and node.status == "draining" else ""
    free = "" if any(other.status == "up" for other in others) else NO_OTHER_NODE
    lost, loss = _at_risk(chosen.hosted)
    return (
        Action("pause_node", "Node", "Freeze", target, f"Freezing node {target}",
               f"Its worker process is frozen (SIGSTOP); its sandboxes fail over if its lease expires{loss}",
               paused or why, choices=PAUSES, affected=lost),
        Action("partition", "Node", "Partition", target, f"Cutting node {target} off",
               f"Traffic between the groups is blocked until healed; sandboxes may fail over{loss}", why or alone,
               choices=sides(target), affected=lost),
        Action("drain", "Node", "Drain", target, f"Draining node {target}",
               f"{_migration_notice(node)}; then its worker is permanently retired", why or draining or free,
               affected=node.sandboxes if node else ()),
        Action("kill_node", "Node", "Kill", target, f"Killing node {target}",
               f"Its OS process is killed immediately; its sandboxes fail over{loss}", why, affected=lost),
    )  # fmt: skip


def _at_risk(sandboxes: Sequence[SandboxInfo]) -> tuple[tuple[str, ...], str]:
    """Return the sandboxes that may lose state in a crash, and a warning to append to a sentence."""
    exposed = [info for info in sandboxes if not info.durable or info.unsaved]
    warning = ""
    if ids := [info.id for info in exposed if info.checkpoint is not None]:
        warning += f". {names(ids)} would lose any changes since the last checkpoint"
    if ids := [info.id for info in exposed if info.checkpoint is None]:
        warning += f". {names(ids)} would lose all state: there is no checkpoint"
    return tuple(info.id for info in exposed), warning


def _migration_notice(node: NodeInfo | None) -> str:
    hosted = node.sandboxes if node else ()
    return f"{', '.join(hosted)} will migrate to other nodes" if hosted else "It has no sandboxes to migrate"


def _cluster_actions(
    nodes: Sequence[NodeInfo], up: Sequence[NodeInfo], faults: Sequence[FaultRecord]
) -> tuple[Action, ...]:
    return (
        # First, so that its position never changes.
        Action("heal", "Cluster", "Heal", "", "Healing", "Revert all faults, including those injected by other clients",
               "" if faults else "There are no active faults."),
        Action("add_node", "Cluster", "Add node", "", "Adding a node", "Start another node of a local cluster"),
        Action("rebalance", "Cluster", "Rebalance", "", "Planning migrations",
               "Show the migrations that would balance the nodes, then ask for confirmation",
               "" if len(up) > 1 else NO_OTHER_NODE, shown=fmt.count(len(nodes), "node")),
    )  # fmt: skip


NO_OTHER_NODE = "No other node is up."


def sides(node: str) -> tuple[tuple[str, str], ...]:
    """Return the value and label of each way to partition the cluster at a node."""
    return (
        ("alone", f"{node or 'node'} | the rest"),
        ("scheduler", f"{node or 'node'}, scheduler | the rest"),
        ("each", "each node alone"),
    )


def groups(side: str, node: str, nodes: Sequence[str]) -> list[list[str]]:
    """Return the groups for ``chaos.partition``; `side` is a value from `sides`.

    >>> groups("alone", "beta", ["alpha", "beta", "gamma"])
    [['beta'], ['scheduler', 'alpha', 'gamma']]
    >>> groups("scheduler", "beta", ["alpha", "beta", "gamma"])
    [['beta', 'scheduler'], ['alpha', 'gamma']]
    >>> groups("each", "beta", ["alpha", "beta", "gamma"])
    [['beta', 'scheduler'], ['alpha'], ['gamma']]
    """
    others = [name for name in nodes if name != node]
    match side:
        case "scheduler":
            return [[node, SCHEDULER], others]
        case "each":
            return [[node, SCHEDULER], *([name] for name in others)]
        case _:
            return [[node], [SCHEDULER, *others]]


class Confirmation(NamedTuple):
    """A confirmation that an action asks for."""

    text: str
    then: Action


def moves(plan: Sequence[Suggestion]) -> str:
    """List the migrations of a plan; more than two between the same nodes are only counted.

    >>> moves([Suggestion("shop", "alpha", "beta", "alpha is 20% full and beta 0%")])
    'shop from alpha to beta'
    >>> moves([Suggestion(id, "alpha", "beta", "") for id in ("hall", "kiosk", "shop")])
    '3 sandboxes from alpha to beta'
    """
    ways: dict[str, list[str]] = {}
    for move in plan:
        ways.setdefault(f"from {move.source} to {move.target}", []).append(move.sandbox)
    return ", ".join(f"{names(ids)} {way}" for way, ids in ways.items()) or "nothing"


def plan(action: Action, suggested: Sequence[Suggestion]) -> str | Confirmation:
    """Ask whether to apply the migrations of a dry run, or report that there are none."""
    if not suggested:
        return "The nodes are balanced; nothing needs to migrate."
    now = replace(action, name="rebalance_now", label="Migrate", target="", doing="Rebalancing")
    return Confirmation(f"Migrate {moves(suggested)}? {suggested[0].reason}.", now)


def forced_restart(action: Action, sandbox: SandboxInfo, busy: str, *, repeats: bool) -> Confirmation:
    """Ask whether to restart a sandbox that is `busy`, as a sentence; it `repeats` a stored call or a timer."""
    now = replace(action, name="restart_now")
    loss = "" if sandbox.durable else " Any changes since its last checkpoint are lost."
    if not repeats:
        return Confirmation(f"{busy} Restart it anyway?{loss}", now)
    fate = "goes to Failed calls" if sandbox.durable else "is dropped"
    choices = ((SKIP, "Skip the call and restart"), ("repeat", "Restart only"))
    text = f"{busy} A restart runs this stored call or timer again; a skipped one {fate}.{loss}"
    return Confirmation(text, replace(now, choices=choices))


def progress(action: Action, nodes: Sequence[NodeInfo], sandboxes: Sequence[SandboxInfo]) -> str:
    """Describe the progress of a running action, where it is observable."""
    match action.name:
        case "drain":
            left = [len(node.sandboxes) for node in nodes if node.name == action.target]
            return (
                f"{fmt.count(left[0], 'sandbox', 'sandboxes')} remaining" if left else "its worker has exited"
            )
        case "move":
            return "".join(
                moving(info.move, info.held) for info in sandboxes if info.id == action.target and info.move
            )
        case "rebalance_now":
            return "; ".join(f"{info.id} {moving(info.move, info.held)}" for info in sandboxes if info.move)
        case _:
            return ""
