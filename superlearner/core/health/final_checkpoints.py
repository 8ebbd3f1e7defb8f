"""Detects sandboxes whose batch job or worker has ended before their final checkpoint.

A batch system kills all processes of a job together, so the job cannot report that. Instead, a sandbox counts as
unsaved from its start until its node has left in an orderly way. Outside a job, that begins when its worker or
the scheduler starts to close.
"""

from collections.abc import Container, Iterable
from datetime import UTC, datetime

from superlearner.core.history import Event
from superlearner.core.reason_codes import killed_by

#: `SavedSandbox.reason` of such a sandbox, which tells the next scheduler. It is stored, so it must not change.
UNSAVED = "no final checkpoint"
_REASON = "its job ended, or its process was killed, without a confirmed final checkpoint"
_ADVICE = (
    "Use durable=True. Or let its calls finish, and end jobs and workers in a way that saves: with the cluster's "
    "scale() or close(), or with Dask's --lifetime before a time limit."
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
        #: Those whose newest checkpoint is missing from the state directory.
        self._unwritten: set[str] = set()
        #: The sandboxes whose job has ended, until their next start.
        self._interrupted: set[str] = set()
        #: The nodes that have left, until they are lost or join again.
        self._left: set[str | None] = set()

    def __contains__(self, sandbox: str) -> bool:
        return sandbox in self._running or sandbox in self._interrupted

    def restore(self, sandboxes: Iterable[str]) -> None:
        """Add the sandboxes that an earlier run has left unsaved."""
        self._interrupted.update(sandboxes)

    def expose(self, sandbox: str, node: str) -> None:
        """Add a sandbox with unsaved changes on a node that is in no job, but may be about to be killed."""
        if node not in self._left:  # otherwise nothing would confirm the final checkpoint again
            self._running[sandbox] = node

    def awaits(self, node: str) -> bool:
        """Return whether a node has yet to leave, and runs a sandbox that is unsaved until then."""
        return node not in self._left and node in self._running.values()

    def spare(self, sandboxes: Iterable[str], nodes: Container[str | None]) -> list[str]:
        """Undo `expose` for those of the sandboxes that run on these nodes, which were not killed; return them."""
        spared = [id for id in sandboxes if self._running.get(id) in nodes]
        for id in spared:
            self._forget(id)
        return spared

    def left(self, node: str) -> list[str]:
        """Record that a node has stopped its sandboxes and reported all failures; return those that it has saved."""
        self._left.add(node)
        saved = [id for id in self._on(node) if id not in self._failed and id not in self._unwritten]
        for id in saved:
            del self._running[id]
        return saved

    def note(self, event: Event, *, exposed: bool = False) -> Event | None:
        """Return the ``state_lost`` event that follows from this one, if any.

        `exposed` is whether the event's sandbox is in a job, and not durable.
        """
        id = str(event.sandbox)
        is_owner = id in self._running and self._running[id] == event.node
        match event.kind:
            case "sandbox_started" | "sandbox_restarted" | "sandbox_moved":
                loss = _loss(event) if id in self._interrupted and "restored" in event.detail else None
                self._forget(id)
                if exposed:
                    self._running[id] = event.node
                return loss
            case "host_exited" if is_owner and event.reason == killed_by("SIGTERM"):
                self._interrupted.add(id)  # its node may restart it just before it gets the signal too
            case "host_exited" if is_owner:
                self._failed.add(id)
            case "checkpoint_failed" if is_owner and event.detail.get("final"):
                self._failed.add(id)
            case "checkpoint_failed" if is_owner and "in" in event.detail:
                self._unwritten.add(id)
            case "checkpoint_written":
                self._unwritten.discard(id)
            case "node_lost":
                self._interrupted.update(self._on(event.node))
                self._left.discard(event.node)
            case "node_joined":
                self._left.discard(event.node)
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
        self._unwritten.discard(id)
        self._interrupted.discard(id)


def _loss(start: Event) -> Event:
    reason = _REASON
    if taken := start.detail.get("restored_at"):
        reason += f", so any changes between {_clock(taken)} and its restart at {_clock(start.at)} are lost"
    detail = {"restored": start.detail["restored"], "certain": False, "advice": _ADVICE}
    return Event("state_lost", at=start.at, sandbox=start.sandbox, reason=reason, detail=detail)


def _clock(at: float) -> str:
    return f"{datetime.fromtimestamp(at, UTC):%Y-%m-%d %H:%M:%S} UTC"
