"""The registry: which instance owns which sandbox, indexed so that an event visits only the sandboxes it affects."""

from collections import OrderedDict
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

from superlearner.core.control.index import Index
from superlearner.core.control.nodes import Nodes
from superlearner.core.control.records import OWNED, ControlPolicy, Phase, SandboxEntry, SandboxRecord
from superlearner.errors import InvalidTransition, is_state_lost


class Registry:
    """The sandboxes and their indexes. It decides nothing."""

    def __init__(self, policy: ControlPolicy, nodes: Nodes) -> None:
        self.policy = policy
        self._nodes = nodes
        #: The public records, and the state of the same sandboxes.
        self.sandboxes: dict[str, SandboxRecord] = {}
        self.entries: dict[str, SandboxEntry] = {}
        #: Node -> the sandboxes whose owner is there.
        self.by_node = Index()
        #: Node -> the sandboxes that are migrating to it.
        self.by_target = Index()
        #: Node -> the (sandbox, epoch) that are being stopped there.
        self.by_stop = Index()
        #: Sandboxes that no node can take, the longest waiting first.
        self.lost: dict[str, None] = {}
        #: Sandboxes outside of groups that failed because their state is lost; a joining node may have a replica.
        self.without_state: dict[str, None] = {}
        #: Owned sandboxes with fewer peers than their spec asks for, the longest waiting first.
        self.under_replicated: dict[str, None] = {}
        #: Token of a backoff timer -> its sandbox.
        self.timers: dict[str, str] = {}
        #: Sandboxes that have changed since `ControlState.take_changes`.
        self.changed: set[str] = set()
        #: The numbers of sandboxes in these two phases.
        self.starting = 0
        self.held = 0
        #: Destroyed sandbox -> its highest epoch.
        self.tombstones: OrderedDict[str, int] = OrderedDict()
        #: The highest epoch among the tombstones that were dropped.
        self._floor = 0

    def last_epoch(self, sandbox: str) -> int:
        """Return an upper bound on the epochs of destroyed sandboxes with this id; 0 if there were none."""
        return max(self.tombstones.get(sandbox, 0), self._floor)

    def add(self, entry: SandboxEntry) -> None:
        """Add a sandbox."""
        self.entries[entry.id] = entry
        if entry.phase == "held":
            self.held += 1
        self.sandboxes[entry.id] = entry.record
        self.changed.add(entry.id)
        self.tombstones.pop(entry.id, None)

    def remove(self, entry: SandboxEntry) -> None:
        """Remove a sandbox; its highest epoch stays known."""
        del self.entries[entry.id], self.sandboxes[entry.id]
        self.changed.add(entry.id)
        self.tombstones[entry.id] = entry.highest_epoch
        while len(self.tombstones) > self.policy.tombstones:
            _sandbox, epoch = self.tombstones.popitem(last=False)
            self._floor = max(self._floor, epoch)

    def set(self, entry: SandboxEntry, phase: Phase | None = None, **changes: Any) -> None:
        """Change the phase and the record of a sandbox: the only place where either changes."""
        if "epoch" in changes and changes["epoch"] < entry.record.epoch:
            raise InvalidTransition(f"The epoch of {entry.id!r} would go down to {changes['epoch']}.")
        if "reason" in changes:
            changes.setdefault("reason_code", None)
        if phase is not None:
            if entry.phase == "lost" and phase != "lost":
                del self.lost[entry.id]
            if entry.timer is not None:
                del self.timers[entry.timer]
                entry.timer = None
            if phase == "lost":
                self.lost[entry.id] = None
            self._count(entry.phase, -1)
            self._count(phase, 1)
            entry.phase = phase
            self.index_peers(entry)
        entry.record = self.sandboxes[entry.id] = replace(entry.record, status=entry.status, **changes)
        if entry.phase == "failed" and entry.group is None and is_state_lost(entry.record.reason):
            self.without_state[entry.id] = None
        else:
            self.without_state.pop(entry.id, None)
        self.changed.add(entry.id)

    def _count(self, phase: Phase, change: int) -> None:
        """Adjust the number of sandboxes in `phase`, if that phase is counted."""
        if phase == "starting":
            self.starting += change
        elif phase == "held":
            self.held += change

    def index_peers(self, entry: SandboxEntry) -> None:
        """Index a sandbox by whether it has fewer peers than it should have."""
        if entry.phase in OWNED and len(entry.peers) < self.policy.replica_count(entry.record.spec):
            self.under_replicated[entry.id] = None
        else:
            self.under_replicated.pop(entry.id, None)

    def own(self, entry: SandboxEntry, node: str, at: float) -> None:
        """Index the owner's node and reserve resources there; `set` must follow."""
        if entry.phase in OWNED:
            raise InvalidTransition(
                f"{entry.id!r} would start on {node!r} while {entry.record.node!r} owns it."
            )
        self.by_node.add(node, entry.id)
        entry.placed_at = at
        self._nodes.reserve(node, entry.record.spec)

    @contextmanager
    def without_reservation(self, entry: SandboxEntry, at: float) -> Iterator[None]:
        """Release what a sandbox has reserved on its node, if any; afterwards, reserve what its spec then asks for."""
        if entry.phase not in OWNED:
            yield
            return
        node = str(entry.record.node)
        self._nodes.release(node, entry.record.spec, entry.placed_at)
        yield
        entry.placed_at = at
        self._nodes.reserve(node, entry.record.spec)

    def disown(self, entry: SandboxEntry) -> None:
        """Undo `own`; the record still names the node until `set` follows."""
        node = str(entry.record.node)
        self.by_node.remove(node, entry.id)
        self._nodes.release(node, entry.record.spec, entry.placed_at)
