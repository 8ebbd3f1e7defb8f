"""A symbol, a word and a tone for each status, so that no meaning depends on colour alone."""

from typing import Literal, NamedTuple

Tone = Literal["good", "busy", "warn", "bad", "quiet"]


class StatusMark(NamedTuple):
    """How one status looks."""

    symbol: str
    word: str
    tone: Tone


_MARKS: dict[str, StatusMark] = {
    # processes; a "waiting" process is healthy and has an empty mailbox
    "waiting": StatusMark("●", "waiting", "good"),
    "running": StatusMark("▶", "running", "good"),
    "starting": StatusMark("◔", "starting", "busy"),
    "suspended": StatusMark("‖", "suspended", "warn"),
    "restarting": StatusMark("↻", "restarting", "warn"),
    "stopping": StatusMark("◌", "stopping", "quiet"),
    "exited": StatusMark("✕", "exited", "bad"),
    # sandboxes
    "migrating": StatusMark("⇄", "migrating", "busy"),
    "stopped": StatusMark("■", "stopped", "quiet"),
    "failed": StatusMark("✕", "failed", "bad"),
    "lost": StatusMark("?", "lost", "bad"),
    # nodes
    "joining": StatusMark("◔", "joining", "busy"),
    "up": StatusMark("●", "up", "good"),
    "suspected": StatusMark("?", "suspected", "warn"),
    "draining": StatusMark("⇄", "draining", "busy"),
    "down": StatusMark("✕", "down", "bad"),
    # health
    "healthy": StatusMark("●", "healthy", "good"),
    "degraded": StatusMark("▲", "degraded", "warn"),
    "warning": StatusMark("▲", "warning", "warn"),
    "critical": StatusMark("✕", "critical", "bad"),
}


def mark(status: str) -> StatusMark:
    """Return the mark of `status`; an unknown status keeps its own word, in a quiet tone.

    >>> mark("restarting")
    StatusMark(symbol='↻', word='restarting', tone='warn')
    >>> mark("dreaming")
    StatusMark(symbol='·', word='dreaming', tone='quiet')
    """
    return _MARKS.get(status, StatusMark("·", str(status), "quiet"))


def origin(real: bool) -> str:
    """Return the label that every view carries.

    >>> origin(True), origin(False)
    ('real', 'simulated')
    """
    return "real" if real else "simulated"
