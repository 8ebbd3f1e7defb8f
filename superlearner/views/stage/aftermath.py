"""What failures and migrations leave behind on the stage: old instances, restores, and former values."""

from collections.abc import Mapping
from dataclasses import field, replace
from typing import Literal

from superlearner._util.immutable import immutable
from superlearner.core.history import Event
from superlearner.core.info import ProcessInfo
from superlearner.core.link_faults import frozen, silencing
from superlearner.core.reason_codes import GRACEFUL
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.snapshot.trees import Path, Tree
from superlearner.views.stage.payloads import Fate, OldInstanceRow
from superlearner.views.text.sentences import was_intended

#: The maximum number of processes shown of an old instance, and of dead ones remembered for a sandbox.
MAX_PROCESSES = 6
#: Seconds for which a dashboard says how a sandbox was restored or migrated.
ARRIVAL_SECONDS = 60.0


@immutable
class OldInstance:
    """An instance that no longer owns its sandbox."""

    node: str
    epoch: int
    fate: Fate
    #: Its processes, as last reported.
    tree: Tree = field(default_factory=dict)

    def row(self) -> OldInstanceRow:
        """Return it as a row of the stage."""
        workers = [one for one in self.tree.values() if one.type != "supervisor"][:MAX_PROCESSES]
        values = [[one.name or one.id, one.value] for one in workers]
        return {"node": self.node, "epoch": self.epoch, "fate": self.fate, "values": values}


@immutable
class Aftermath:
    """The traces of past events. A dashboard lets them go after a recovery; in a lesson they are `lasting`."""

    lasting: bool = False
    #: The last old instance of each sandbox.
    left: Mapping[str, OldInstance] = field(default_factory=dict)
    #: The last restart or migration of each sandbox.
    arrivals: Mapping[str, Event] = field(default_factory=dict)
    #: The nodes that were killed on purpose, until they rejoin.
    killed: frozenset[str] = frozenset()
    #: If `lasting`: what last happened to each node, which is ``killed``, ``lost``, ``frozen`` or ``cut off``.
    outages: Mapping[str, str] = field(default_factory=dict)
    #: If `lasting`: processes as they were when they last exited, by sandbox, with the status ``died`` or ``stopped``.
    exited: Mapping[str, Mapping[Path, ProcessInfo]] = field(default_factory=dict)

    def arrival(self, sandbox: str, now: float) -> Event | None:
        """Return the event that says how a sandbox came to run, while it is worth showing."""
        event = self.arrivals.get(sandbox)
        return event if event and (self.lasting or now - event.at < ARRIVAL_SECONDS) else None

    def after(self, event: Event, before: ClusterSnapshot) -> Aftermath:
        """Apply an event; `before` is the snapshot that precedes it."""
        if event.kind in {"run_ended", "cluster_stopped"}:
            return Aftermath(self.lasting)
        if event.sandbox is not None:
            return self._of_sandbox(event.sandbox, event, before)
        return self if event.node is None else self._of_node(event.node, event, before)

    def _of_node(self, node: str, event: Event, before: ClusterSnapshot) -> Aftermath:
        match event.kind:
            case "fault_injected" if event.detail.get("signal") == "SIGKILL":
                return replace(self, killed=self.killed | {node}, left=self._silence_ended(node, "lost"))
            case "node_lost" if event.reason_code in GRACEFUL:
                later = self._instances_ended(node, "stopped", before)
                return replace(later, outages=without(self.outages, node))
            case "node_lost":
                return self._node_lost(node, before)
            case "node_fenced":
                return replace(self, left=self._silence_ended(node, "fenced"))
            case "node_joined" if self.lasting:
                return replace(self, killed=self.killed - {node})
            case "node_joined" | "node_forgotten":
                left = {id: old for id, old in self.left.items() if old.node != node}
                return replace(
                    self, killed=self.killed - {node}, left=left, outages=without(self.outages, node)
                )
        return self

    def _node_lost(self, node: str, before: ClusterSnapshot) -> Aftermath:
        outage = "lost"
        if node in self.killed:
            outage = "killed"
        elif silencing(node, before.faults):
            outage = "frozen" if frozen(node, before.faults) else "cut off"
        fate: Literal["lost", "silent"] = "lost" if outage in {"killed", "lost"} else "silent"
        later = self._instances_ended(node, fate, before)
        return replace(later, outages={**self.outages, node: outage} if self.lasting else {})

    def _instances_ended(self, node: str, fate: Fate, before: ClusterSnapshot) -> Aftermath:
        ended = {
            row.id: OldInstance(node, row.epoch, fate, before.tree_rows.get(row.id, {}))
            for row in before.sandboxes(node=node)
        }
        return replace(
            self,
            left={**self.left, **ended},
            exited={id: processes for id, processes in self.exited.items() if id not in ended},
        )

    def _silence_ended(self, node: str, fate: Literal["lost", "fenced"]) -> dict[str, OldInstance]:
        return {
            id: replace(old, fate=fate) if (old.node, old.fate) == (node, "silent") else old
            for id, old in self.left.items()
        }

    def _of_sandbox(self, id: str, event: Event, before: ClusterSnapshot) -> Aftermath:
        tree = before.tree_rows.get(id, {})
        match event.kind:
            case "sandbox_destroyed":
                return replace(
                    self,
                    left=without(self.left, id),
                    arrivals=without(self.arrivals, id),
                    exited=without(self.exited, id),
                )
            case "sandbox_moved" if self.lasting and (row := before.sandbox_rows.get(id)):
                old = OldInstance(event.detail["source"], row.epoch, "moved")
                arrivals = {**self.arrivals, id: event}
                return replace(
                    self, left={**self.left, id: old}, arrivals=arrivals, exited=without(self.exited, id)
                )
            case "sandbox_restarted" | "sandbox_moved" | "move_completed" | "move_rolled_back":
                return replace(self, arrivals={**self.arrivals, id: event})
            case "sandbox_started" if id in self.arrivals:
                return replace(self, arrivals=without(self.arrivals, id))
            case "host_exited" if self.lasting:
                return self._note_exits(id, {path: one for path, one in tree.items() if one.value}, "stopped")
            case "process_exited" if self.lasting and event.detail.get("path"):
                path = tuple(map(str, event.detail["path"]))
                status = "stopped" if was_intended(event) else "died"
                if path in tree and tree[path].pid == event.pid:
                    return self._note_exits(id, {path: tree[path]}, status)
                if path not in tree and path[:-1] in tree:  # a busy sandbox has reported its new tree first
                    process = ProcessInfo(path[-1], event.pid, event.name, "worker", status, path=path)
                    return self._note_exits(id, {path: process}, status)
        return self

    def _note_exits(self, id: str, processes: Tree, status: str) -> Aftermath:
        fresh = {path: replace(one, status=status) for path, one in processes.items()}
        newest = list({**self.exited.get(id, {}), **fresh}.items())[-MAX_PROCESSES:]
        return replace(self, exited={**self.exited, id: dict(newest)})


def without[T](mapping: Mapping[str, T], key: str) -> dict[str, T]:
    """Return a copy without a key."""
    return {other: value for other, value in mapping.items() if other != key}
