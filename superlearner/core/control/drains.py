"""Drains: a node migrates all its sandboxes away, a few at a time, before it is retired.

A draining node gets no new sandboxes. Those that are starting migrate once they run. If one cannot migrate, the drain
fails: the node accepts sandboxes again, and nothing is lost.

A drain pauses during the requested restart of a group. The members restart on the node, which has their final
checkpoints and their undelivered messages, and migrate afterwards.
"""

from dataclasses import dataclass, field, replace
from itertools import islice

from superlearner.core.control.events import ControlEvent, DrainRequested, NodeLost
from superlearner.core.control.facts import MigrateCommand
from superlearner.core.control.groups import Groups
from superlearner.core.control.instruction_buffer import InstructionBuffer
from superlearner.core.control.instructions import Refuse, Reply
from superlearner.core.control.nodes import Nodes
from superlearner.core.control.records import Drain
from superlearner.core.control.registry import Registry
from superlearner.core.control.transitions import Lifecycle
from superlearner.core.reason_codes import GRACEFUL
from superlearner.errors import DrainFailed

#: The maximum concurrent migrations from one node, and attempts for one sandbox.
MAX_CONCURRENT = 4
MAX_ATTEMPTS = 3


@dataclass(eq=False, repr=False)
class Drains:
    """The nodes that are being drained."""

    _registry: Registry
    _nodes: Nodes
    _groups: Groups
    _lifecycle: Lifecycle
    _output: InstructionBuffer
    _active: dict[str, Drain] = field(default_factory=dict)

    def begin(self, event: DrainRequested) -> None:
        """Begin to drain a node, or reject the request without changing anything."""
        node = self._nodes.records.get(event.node)
        if node is None:
            self._output.add(Refuse(event.cause, self._nodes.unknown(event.node)))
        elif event.node in self._active:
            self._output.add(Refuse(event.cause, DrainFailed(event.node, "it is being drained already")))
        elif (refusal := self._nodes.no_quorum) is not None:
            self._output.add(Refuse(event.cause, refusal))
        else:
            self._mark(event.node, draining=True)
            self._active[event.node] = Drain(event.cause)
            here = len(self._registry.by_node.at(event.node))
            self._output.record("node_draining", event, node=event.node, detail={"sandboxes": here})

    def run(self, event: ControlEvent) -> None:
        """Start the next migrations from each draining node, or complete its drain."""
        # Mark all first, so that no sandbox migrates to a node whose drain is about to continue.
        paused = set(filter(self._groups.restarts_on, self._active))
        for name in self._active:
            self._mark(name, draining=name not in paused)
        for name, drain in list(self._active.items()):
            here = self._registry.by_node.at(name)
            if name not in self._nodes.records:
                has_left = isinstance(event, NodeLost) and event.reason_code in GRACEFUL
                self._fail(name, event, "it has left meanwhile" if has_left else "it was lost meanwhile")
            elif name in paused:
                continue
            elif not here and not self._registry.by_target.at(name):
                del self._active[name]
                self._output.record("node_drained", event, node=name, detail={"moved": list(drain.attempts)})
                self._output.add(Reply(drain.cause, tuple(drain.attempts)))
            else:
                self._migrate_away(name, drain, here, event)

    def _migrate_away(self, name: str, drain: Drain, here: list[str], event: ControlEvent) -> None:
        entries = self._registry.entries
        migrating = (sandbox for sandbox in here if entries[sandbox].migration is not None)
        moving = len(list(islice(migrating, MAX_CONCURRENT)))  # the oldest migrate first, so few are visited
        for sandbox in here:
            if moving == MAX_CONCURRENT:
                return
            entry = entries[sandbox]
            if entry.phase != "running":
                continue
            drain.attempts[sandbox] = drain.attempts.get(sandbox, 0) + 1
            if drain.attempts[sandbox] <= MAX_ATTEMPTS:
                cause = f"{drain.cause} {sandbox}#{drain.attempts[sandbox]}"
                self._lifecycle.apply(entry, MigrateCommand("auto"), ControlEvent(cause=cause, at=event.at))
                moving += 1
            if entry.migration is None:
                reason = f"its sandbox {sandbox!r} could not be moved away: {entry.migration_failure}"
                self._fail(name, event, reason)
                return

    def _fail(self, name: str, event: ControlEvent, reason: str) -> None:
        drain = self._active.pop(name)
        self._mark(name, draining=False)
        self._output.record("drain_failed", event, node=name, reason=reason)
        self._output.add(Refuse(drain.cause, DrainFailed(name, reason, name in self._nodes.records)))

    def _mark(self, name: str, *, draining: bool) -> None:
        node = self._nodes.records.get(name)
        if node is not None and node.load.draining != draining:
            self._nodes.put(replace(node, load=replace(node.load, draining=draining)))
