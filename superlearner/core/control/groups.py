"""All groups: handles the requests about them, and advances them after each event."""

from collections.abc import Iterable
from dataclasses import dataclass

from superlearner.core.control.events import (
    ControlEvent,
    GroupCreateRequested,
    GroupDestroyRequested,
    GroupRestartRequested,
    InstanceWoundDown,
)
from superlearner.core.control.group import Group
from superlearner.core.control.instruction_buffer import InstructionBuffer
from superlearner.core.control.instructions import Refuse, Reply
from superlearner.core.control.migrations import Migrations
from superlearner.core.control.nodes import Nodes
from superlearner.core.control.registry import Registry
from superlearner.core.control.sandboxes import Sandboxes
from superlearner.core.control.saved_registry import SavedGroup, SavedSandbox
from superlearner.core.control.standalone import StandaloneRestarter
from superlearner.core.control.transitions import Lifecycle
from superlearner.core.spec import GroupSpec, SandboxSpec
from superlearner.core.supervision.events import Begin
from superlearner.errors import GroupExists, GroupFailed, NoGroup, SuperlearnerError


@dataclass(eq=False, repr=False)
class Groups:
    """All groups by id."""

    _registry: Registry
    _nodes: Nodes
    _sandboxes: Sandboxes
    _migrations: Migrations
    _lifecycle: Lifecycle
    _output: InstructionBuffer
    _standalone: StandaloneRestarter

    def __post_init__(self) -> None:
        self.by_id: dict[str, Group] = {}
        #: Groups that may have changed since `ControlState.take_changes`.
        self.changed: set[str] = set()
        #: The groups that may have work.
        self._awake: dict[str, None] = {}

    def run(self, event: ControlEvent) -> None:
        """Advance each woken group as far as it can go."""
        while self._awake:
            id = next(iter(self._awake))
            del self._awake[id]
            self.changed.add(id)
            group = self.by_id.get(id)
            while group is not None and group.step(event):
                pass
            if group is not None and group.gone:
                del self.by_id[id]

    def refusal(self, spec: SandboxSpec) -> SuperlearnerError | None:
        """Return why a new sandbox cannot become a member of the group that its spec names."""
        if spec.group is None:
            return None
        group = self.by_id.get(spec.group)
        if group is None or group.destroying:
            return NoGroup(spec.group)
        return GroupFailed(spec.group, group.reason) if group.status == "failed" else None

    def restarts_on(self, node: str) -> bool:
        """Return whether a group with a member on this node is being restarted on request."""
        groups = (group for group in self.by_id.values() if group.stopping or group.starting)
        members = (self._registry.entries[id] for group in groups for id in group.members)
        return any(node in (entry.record.node, entry.prefer) for entry in members)

    # -- Requests --

    def create(self, event: GroupCreateRequested) -> None:
        """Create a group without members."""
        spec = event.spec
        if spec.id in self.by_id:
            self._output.add(Refuse(event.cause, GroupExists(spec.id)))
            return
        group = self._new(spec)
        group.sup.handle(Begin())
        detail = {"group": spec.id, "strategy": spec.strategy}
        self._output.record("group_created", event, detail=detail)
        group.save()
        self._output.add(Reply(event.cause, group.info))

    def destroy(self, event: GroupDestroyRequested) -> None:
        """Destroy a group with its members; a second request waits for the first."""
        group = self.by_id.get(event.group)
        if group is None:
            self._output.add(Refuse(event.cause, NoGroup(event.group)))
        else:
            group.destroy(event)

    def restart(self, event: GroupRestartRequested) -> None:
        """Restart all members of a group."""
        group = self.by_id.get(event.group)
        if group is None or group.destroying:
            self._output.add(Refuse(event.cause, NoGroup(event.group)))
        elif (refusal := self._nodes.no_quorum) is not None:
            self._output.add(Refuse(event.cause, refusal))  # stopped members could not restart
        else:
            group.restart(event)

    def wound_down(self, event: InstanceWoundDown) -> None:
        """Continue the restart that waits for this instance."""
        for group in self.by_id.values():
            if group.winding_down.get(event.sandbox) == event.epoch:
                del group.winding_down[event.sandbox]
                group.wake()

    # -- An earlier run --

    def restore(self, saved: SavedGroup, sandboxes: Iterable[SavedSandbox], event: ControlEvent) -> None:
        """Restore a group of an earlier run of the control plane, and start the members that were running."""
        spec = saved.spec
        group = self._new(spec)
        group.cause = event.cause
        if saved.failed:
            group.status = "failed"
            group.reason = saved.reason
        places = {id: place for place, id in enumerate(saved.members)}
        down = set()
        for sandbox in sorted(sandboxes, key=lambda sandbox: places.get(sandbox.spec.id, len(places))):
            known = sandbox
            if known.down is None and saved.failed:
                known = sandbox._replace(down="failed", reason=group.failure)
            elif known.down is None and known.spec.restart == "temporary":
                # It exited with the earlier run and is not restarted, as after the loss of its node.
                ended = SavedSandbox(
                    known.spec.without_group(), known.epoch, "failed", "the control plane ended"
                )
                self._sandboxes.restore(ended, event, self._standalone)
                continue
            group.members[known.spec.id] = None
            self._sandboxes.restore(known, event, group, "held")
            if known.down is not None:
                down.add(known.spec.id)
        detail = {"group": spec.id, "strategy": spec.strategy, "status": group.status}
        self._output.record("group_restored", event, reason=group.reason, detail=detail)
        group.save()
        if not saved.failed:
            group.resume(frozenset(down), event)

    def _new(self, spec: GroupSpec) -> Group:
        self.changed.add(spec.id)
        group = self.by_id[spec.id] = Group(
            spec,
            self._registry,
            self._sandboxes,
            self._migrations,
            self._lifecycle,
            self._output,
            self._standalone,
            self._awake,
        )
        return group
