"""The interface that decides whether, when and where a sandbox restarts: `StandaloneRestarter`, or its `Group`."""

from typing import Any, Protocol

from superlearner.core.control.events import ControlEvent
from superlearner.core.control.records import SandboxEntry, Waiter
from superlearner.core.scheduling.placement import Placement


class Restarter(Protocol):
    """The restart policy of one sandbox. The events supply the cause and the time."""

    def created(self, entry: SandboxEntry, event: ControlEvent, placement: Placement) -> None:
        """Start a new sandbox, for which a node was found."""

    def restart_requested(self, entry: SandboxEntry, event: ControlEvent, waiter: Waiter) -> None:
        """Handle a client's request to start a stopped, failed or lost sandbox."""

    def replace_instance(self, entry: SandboxEntry, event: ControlEvent) -> None:
        """Stop a running instance after a final checkpoint, start the next one from that, and then reply."""

    def start_due(self, entry: SandboxEntry, event: ControlEvent) -> None:
        """Handle the end of a backoff, or a node that may have room for a lost sandbox."""

    def started(self, entry: SandboxEntry, event: ControlEvent) -> None:
        """Handle a successful start."""

    def exited(self, entry: SandboxEntry, event: ControlEvent, reason: Any) -> None:
        """Handle an exit or a failed start; the sandbox is on no node."""

    def node_lost(self, entry: SandboxEntry, event: ControlEvent, reason: Any) -> None:
        """Handle the loss of the instance's node; the sandbox is on no node."""

    def owner_lost_in_migration(
        self, entry: SandboxEntry, event: ControlEvent, reason: Any, *, node_lost: bool
    ) -> None:
        """Handle the exit or loss of the owner while the new instance of a migration is starting."""

    def instance_gone(self, entry: SandboxEntry, event: ControlEvent) -> None:
        """Handle the removal of an instance that was ordered to stop."""

    def destroyed(self, entry: SandboxEntry, event: ControlEvent) -> None:
        """Forget a sandbox that is about to be destroyed."""
