"""Detects sandboxes whose batch job has ended before their final checkpoint.

A batch system kills all processes of a job together, so the job cannot report that. Instead, a sandbox counts as
unsaved from its start until its node has left in an orderly way.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import UTC, datetime

from superlearner.core.history import Event

#: `SavedSandbox.reason` of such a sandbox, which tells the next scheduler.
UNSAVED = "its job ended without a confirmed final checkpoint"
_ADVICE = (
    "Use durable=True, or have workers exit before the time limit with --lifetime. To end jobs yourself, "
    "use the cluster's scale() or close()."
)


class FinalCheckpoints:
    """The sandboxes that lack a final checkpoint.

    >>> unsaved = FinalCheckpoints()
    >>> unsaved.note(Event("sandbox_started", sandbox="shop", node="alpha"), exposed=True)
    >>> unsaved.note(Event("node_lost", node="alpha"))
    >>> unsaved.note(Event("sandbox_restarted", sandbox="shop", node="beta", detail={"restored": None})).kind
    'state_lost'
    """

    def __init__(self) -> None:
        #: The node of each sandbox that would lose changes with its job.
        self._running: dict[str, str | None] = {}
        #: Those of them that their node has not saved, even if it leaves in an orderly way.
        self._failed: set[str] = set()
        #: The sandboxes whose job has ended, until their next start.
        self._interrupted: set[str] = set()

    def __contains__(self, sandbox: str) -> bool:
        return sandbox in self._running or sandbox in self._interrupted

    def restore(self, sandboxes: Iterable[str]) -> None:
        """Add the sandboxes that an earlier run has left unsaved."""
        self._interrupted.update(sandboxes)

    def left(self, node: str) -> list[str]:
        """Record that a node has stopped its sandboxes and reported all failures; return those that it has saved."""
        saved = [id for id in self._on(node) if id not in self._failed]
        for id in saved:
            del self._running[id]
        return saved

    def note(self, event: Event, *, exposed: bool = False) -> Event | None:
        """Return the ``state_lost`` event that follows from this one, if any.

        `exposed` is whether the event's sandbox is in a job, and not durable.
        """
        id = str(event.sandbox)
        match event.kind:
            case "sandbox_started" | "sandbox_restarted" | "sandbox_moved":
                loss = _loss(event) if id in self._interrupted and "restored" in event.detail else None
                self._forget(id)
                if exposed:
                    self._running[id] = event.node
                return loss
            case "host_exited" if id in self._running and event.reason == "killed (SIGTERM)":
                self._interrupted.add(id)  # its node may restart it just before it gets the signal too
            case "host_exited" if id in self._running:
                self._failed.add(id)
            case "checkpoint_failed" if id in self._running and event.detail.get("final"):
                self._failed.add(id)
            case "node_lost":
                self._interrupted.update(self._on(event.node))
            case "sandbox_exited":
                self._running.pop(id, None)
            case "sandbox_destroyed" | "sandbox_reset":
                self._forget(id)
        return None

    def _on(self, node: str | None) -> list[str]:
        return [id for id, where in self._running.items() if where == node]

    def _forget(self, id: str) -> None:
        self._running.pop(id, None)
        self._failed.discard(id)
        self._interrupted.discard(id)


def _loss(start: Event) -> Event:
    reason = UNSAVED
    if taken := start.detail.get("restored_at"):
        reason += (
            f", so any changes after {datetime.fromtimestamp(taken, UTC):%Y-%m-%d %H:%M:%S} UTC are lost"
        )
    detail = {"restored": start.detail["restored"], "certain": False, "advice": _ADVICE}
    return Event("state_lost", at=start.at, sandbox=start.sandbox, reason=reason, detail=detail)
