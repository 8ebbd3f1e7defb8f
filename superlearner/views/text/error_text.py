"""Explains why an action failed, and why a view may be stale."""

from superlearner.errors import SuperlearnerError
from superlearner.views.subjects import LiveState
from superlearner.views.text.numbers import clock

#: Seconds without an update after which a view is marked as stale; each node sends a sample every 2 s.
SILENCE = 6.0


def explain(error: BaseException) -> str:
    """Return what happened, whether it may have taken effect, and what to do."""
    if not isinstance(error, SuperlearnerError):
        return f"{type(error).__name__}: {error}"
    advice = error.next_step()
    effect = "" if error.definite or "may have taken effect" in advice else "It may have taken effect."
    return " ".join(filter(None, (error.what(), effect, advice)))


def stopped(*, external: bool) -> tuple[str, str]:
    """Return what to say of a cluster that has ended, and what to do."""
    if external:
        return (
            "The cluster has stopped, or is unreachable.",
            "Restart its Dask scheduler if it has exited, then call superlearner.connect(address).",
        )
    return "The cluster has stopped.", "Run superlearner start to start one."


def stale_headline(live: LiveState) -> str:
    """Return what replaces the headline of a snapshot that is no longer current; empty if nothing does."""
    if live.snapshot.ended:
        return ""  # its own headline says so
    if live.is_closed:
        return "The connection to the cluster is closed."
    if live.snapshot.cluster.control_plane == "reconnecting":
        return "The connection to the scheduler is lost. Reconnecting …"
    return "The scheduler is not responding." if live.silence > SILENCE else ""


def stale_reason(live: LiveState) -> str:
    """Return why a snapshot may be stale; empty if it is current."""
    snapshot = live.snapshot
    if snapshot.ended:
        _, advice = stopped(external=snapshot.cluster.external)
        what = "The connection ended" if snapshot.cluster.external else "The cluster stopped"
        return f"{what} at {clock(snapshot.at)}. {advice}"
    if live.is_closed:
        return "This is the last known state. Connect again for a live view."
    if snapshot.cluster.control_plane == "reconnecting":
        return f"This is the last known state: the scheduler was lost at {clock(snapshot.at)}."
    if live.silence > SILENCE:
        return f"This is the last known state: no update from the scheduler for {live.silence:.0f} s."
    return ""
