"""Requests for one sandbox: create, destroy, restart, reset or migrate it. Each gets exactly one reply."""

from dataclasses import dataclass, replace

from superlearner.core.control.events import (
    CreateRequested,
    DestroyRequested,
    MigrationRequested,
    RegistryRestored,
    ResetRequested,
    RespecifyRequested,
    RestartRequested,
)
from superlearner.core.control.facts import DestroyCommand, MigrateCommand, RestartCommand
from superlearner.core.control.groups import Groups
from superlearner.core.control.instruction_buffer import InstructionBuffer
from superlearner.core.control.instructions import Refuse, SaveSandbox
from superlearner.core.control.nodes import Nodes
from superlearner.core.control.records import SandboxEntry, SandboxRecord, Waiter
from superlearner.core.control.registry import Registry
from superlearner.core.control.sandboxes import Sandboxes, explain
from superlearner.core.control.saved_registry import SavedSandbox
from superlearner.core.control.standalone import StandaloneRestarter
from superlearner.core.control.transitions import Lifecycle
from superlearner.errors import (
    InvalidSpec,
    NoPlacement,
    NoSandbox,
    SandboxDown,
    SandboxExists,
    SuperlearnerError,
)


@dataclass(eq=False, repr=False)
class Requests:
    """The handlers of requests for one sandbox."""

    _registry: Registry
    _nodes: Nodes
    _sandboxes: Sandboxes
    _lifecycle: Lifecycle
    _groups: Groups
    _standalone: StandaloneRestarter
    _output: InstructionBuffer

    def create(self, event: CreateRequested) -> None:
        """Create a sandbox on a node that can take it now, or reject the request."""
        spec = event.spec
        if spec.id in self._registry.entries:
            error: SuperlearnerError = SandboxExists(spec.id, self._registry.sandboxes[spec.id].node)
            self._output.add(Refuse(event.cause, error))
            return
        if (refusal := self._groups.refusal(spec) or self._nodes.no_quorum) is not None:
            self._output.record("placement_refused", event, sandbox=spec.id, reason=refusal.what())
            self._output.add(Refuse(event.cause, refusal))
            return
        wanted = None if spec.node == "auto" else spec.node
        placement = self._nodes.place(spec, wanted)
        if placement.node is None:
            error = NoPlacement(spec.id, placement.refusals)
            if wanted is not None and wanted not in self._nodes.records:
                error = self._nodes.unknown(wanted)
            detail = explain(placement)
            self._output.record(
                "placement_refused", event, sandbox=spec.id, reason=error.what(), detail=detail
            )
            self._output.add(Refuse(event.cause, error))
            return
        entry = self._register(event)
        entry.restarter.created(entry, event, placement)

    def _register(self, event: CreateRequested) -> SandboxEntry:
        """Add a sandbox to the registry, with an epoch above that of any destroyed sandbox with its id."""
        spec = event.spec
        seed = event.checkpoint
        before = above = self._registry.last_epoch(spec.id)
        if seed is not None:
            # It gets an epoch of its own before the first instance's, so that no store rejects it as stale.
            before = max(before + 1, seed.epoch)
            seed = replace(seed, sandbox=spec.id, epoch=before)
        record = SandboxRecord(spec.id, spec, "starting", None, None, before, created_at=event.at)
        restarter = self._standalone if spec.group is None else self._groups.by_id[spec.group]
        intensity = self._sandboxes.new_intensity()
        entry = SandboxEntry(record, "waiting", intensity, before, restarter, above=above, seed=seed)
        entry.waiters.append(Waiter("create", event.cause))
        self._registry.add(entry)
        return entry

    def destroy(self, event: DestroyRequested) -> None:
        """Destroy a sandbox; a second request waits for the first."""
        entry = self._registry.entries.get(event.sandbox)
        if entry is None:
            self._output.add(Refuse(event.cause, NoSandbox(event.sandbox)))
            return
        entry.waiters.append(Waiter("destroy", event.cause))
        self._lifecycle.apply(entry, DestroyCommand("it was destroyed"), event)

    def restart(self, event: RestartRequested) -> None:
        """Restart a sandbox, whether it runs or is down."""
        if entry := self._existing(event):
            self._lifecycle.apply(entry, RestartCommand(), event)

    def respecify(self, event: RespecifyRequested) -> None:
        """Give a sandbox another spec, and a new instance: each keeps the spec it started with."""
        if (entry := self._existing(event)) is None:
            return
        if entry.phase not in ("running", "failed", "stopped", "lost"):
            self._output.add(Refuse(event.cause, SandboxDown(entry.id, entry.status)))
            return
        with self._registry.without_reservation(entry, event.at):
            placement = self._nodes.place(event.spec)
            if placement.node is None:
                self._output.add(Refuse(event.cause, self._sandboxes.no_node(entry, placement)))
                return
            self._registry.set(entry, entry.phase, spec=event.spec)
        saved = SavedSandbox(event.spec, entry.highest_epoch)
        if entry.phase in ("failed", "stopped"):
            saved = saved._replace(down=entry.phase, reason=entry.record.reason)
        self._output.add(SaveSandbox(saved))
        if entry.phase == "running":
            entry.restarter.replace_instance(entry, event)
        else:
            self._start_again(entry, event)

    def reset(self, event: ResetRequested) -> None:
        """Start a sandbox that is down from scratch, or from a chosen checkpoint; restart its group if that failed."""
        if (entry := self._existing(event)) is None:
            return
        if entry.phase not in ("failed", "stopped"):
            error = InvalidSpec(
                f"The sandbox {entry.id!r} is {entry.status}, and only a failed or stopped one can be reset; "
                "nothing was changed. To discard its state anyway, destroy it and create it again."
            )
            self._output.add(Refuse(event.cause, error))
            return
        placement = self._sandboxes.choose_node(entry)
        if placement.node is None:
            self._output.add(Refuse(event.cause, self._sandboxes.no_node(entry, placement)))
            return
        entry.chosen = event.checkpoint
        if event.checkpoint is None:
            self._sandboxes.discard_state(entry, event)
        self._start_again(entry, event)

    def _start_again(self, entry: SandboxEntry, event: RespecifyRequested | ResetRequested) -> None:
        """Start a sandbox that is down; restart its group if that failed."""
        group = None if entry.group is None else self._groups.by_id[entry.group]
        if group is not None and group.status == "failed":
            group.restart(event)
        else:
            self._lifecycle.apply(entry, RestartCommand(), event)

    def migrate(self, event: MigrationRequested) -> None:
        """Migrate a running sandbox."""
        if (entry := self._existing(event)) is None:
            return
        if (refusal := self._nodes.no_quorum) is not None:
            self._output.add(Refuse(event.cause, refusal))
        else:
            self._lifecycle.apply(entry, MigrateCommand(event.node), event)

    def _existing(
        self, event: RestartRequested | RespecifyRequested | ResetRequested | MigrationRequested
    ) -> SandboxEntry | None:
        """Return the sandbox of a request; refuse the request if there is none, or it is being destroyed."""
        entry = self._registry.entries.get(event.sandbox)
        if entry is not None and entry.phase != "destroying":
            return entry
        self._output.add(Refuse(event.cause, NoSandbox(event.sandbox)))
        return None

    def restore(self, event: RegistryRestored) -> None:
        """Restore the groups of an earlier run with their members, then the other sandboxes; skip known ones."""
        new = {
            saved.spec.id: saved for saved in event.sandboxes if saved.spec.id not in self._registry.entries
        }
        for group in event.groups:
            if group.spec.id not in self._groups.by_id:
                members = [saved for saved in new.values() if saved.spec.group == group.spec.id]
                for saved in members:
                    del new[saved.spec.id]
                self._groups.restore(group, members, event)
        for saved in new.values():
            entry = self._sandboxes.restore(
                saved._replace(spec=saved.spec.without_group()), event, self._standalone
            )
            if saved.down is None:
                self._standalone.start_due(entry, event)
