"""The registry of which instance owns which sandbox, indexed so that an event touches only what it affects.

An event touches only the sandboxes on a node, or moving to it; never all. ``validate`` checks every index.
"""

from __future__ import annotations

from collections import OrderedDict
from dataclasses import replace
from typing import Any

from superlearner.core.control.index import Index
from superlearner.core.control.nodes import Nodes
from superlearner.core.control.records import OWNED, ControlPolicy, Phase, SandboxRecord, Work
from superlearner.errors import InvalidTransition, is_state_lost


class Registry:
    """The sandboxes and their indexes. It decides nothing."""

    def __init__(self, policy: ControlPolicy, nodes: Nodes) -> None:
        self.policy = policy
        self._nodes = nodes
        #: The sandboxes as everybody may read them.
        self.sandboxes: dict[str, SandboxRecord] = {}
        #: The same sandboxes, with their phase and what is under way for them.
        self.work: dict[str, Work] = {}
        #: Node -> the sandboxes whose owner is there.
        self.by_node = Index()
        #: Node -> the sandboxes that are moving to it.
        self.by_target = Index()
        #: Node -> the (sandbox, epoch) that are being stopped there.
        self.by_stop = Index()
        #: Sandboxes that no node can take, the longest waiting first.
        self.lost: dict[str, None] = {}
        #: Sandboxes outside of groups that failed because their state is lost; a joining node may have a replica.
        self.without_state: dict[str, None] = {}
        #: Owned sandboxes with fewer peers than their spec asks for, the longest waiting first.
        self.short: dict[str, None] = {}
        #: Token of a back-off timer -> its sandbox.
        self.timers: dict[str, str] = {}
        #: Sandboxes that have changed, come or gone since `ControlState.take_changes`.
        self.changed: set[str] = set()
        #: How many sandboxes are in the phase ``starting``.
        self.starting = 0
        #: How many sandboxes wait for their turn in a group, in the phase ``held``.
        self.held = 0
        #: Destroyed sandbox -> its highest epoch.
        self.tombstones: OrderedDict[str, int] = OrderedDict()
        #: The highest epoch among the tombstones that were dropped.
        self._floor = 0

    def last_epoch(self, sandbox: str) -> int:
        """Return an epoch that no destroyed sandbox of this id was above; 0 when there was none."""
        return max(self.tombstones.get(sandbox, 0), self._floor)

    def enter(self, work: Work) -> None:
        """Add a sandbox."""
        self.work[work.id] = work
        self.held += work.phase == "held"
        self.sandboxes[work.id] = work.record
        self.changed.add(work.id)
        self.tombstones.pop(work.id, None)

    def leave(self, work: Work) -> None:
        """Remove a sandbox; its highest epoch stays known."""
        del self.work[work.id], self.sandboxes[work.id]
        self.changed.add(work.id)
        self.tombstones[work.id] = work.highest
        while len(self.tombstones) > self.policy.tombstones:
            _sandbox, epoch = self.tombstones.popitem(last=False)
            self._floor = max(self._floor, epoch)

    def set(self, work: Work, phase: Phase | None = None, **changes: Any) -> None:
        """Change the phase and the record of a sandbox: the only place where either changes."""
        if "epoch" in changes and changes["epoch"] < work.record.epoch:
            raise InvalidTransition(f"The epoch of {work.id!r} would go down to {changes['epoch']}.")
        if phase is not None:
            if work.phase == "lost" and phase != "lost":
                del self.lost[work.id]
            if work.timer is not None:
                del self.timers[work.timer]
                work.timer = None
            if phase == "lost":
                self.lost[work.id] = None
            self.starting += (phase == "starting") - (work.phase == "starting")
            self.held += (phase == "held") - (work.phase == "held")
            work.phase = phase
            self.mark_short(work)
        work.record = self.sandboxes[work.id] = replace(work.record, status=work.status, **changes)
        if work.phase == "failed" and work.group is None and is_state_lost(work.record.reason):
            self.without_state[work.id] = None
        else:
            self.without_state.pop(work.id, None)
        self.changed.add(work.id)

    def mark_short(self, work: Work) -> None:
        """Index a sandbox by whether it has fewer peers than it should have."""
        if work.phase in OWNED and len(work.peers) < self.policy.copies(work.record.spec):
            self.short[work.id] = None
        else:
            self.short.pop(work.id, None)

    def own(self, work: Work, node: str, at: float) -> None:
        """Index the owner's node and reserve what the sandbox needs there; `set` follows.

        Raises
        ------
        InvalidTransition
            Another instance owns the sandbox: a bug of the machine.
        """
        if work.phase in OWNED:
            raise InvalidTransition(
                f"{work.id!r} would start on {node!r} while {work.record.node!r} owns it."
            )
        self.by_node.add(node, work.id)
        work.placed_at = at
        self._nodes.reserve(node, work.record.spec)

    def disown(self, work: Work) -> None:
        """Undo `own`; the record still names the node until `set` follows."""
        node = str(work.record.node)
        self.by_node.remove(node, work.id)
        self._nodes.release(node, work.record.spec, work.placed_at)
