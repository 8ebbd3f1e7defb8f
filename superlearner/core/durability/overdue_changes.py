"""Decides when a sandbox's unsaved changes are much older than its checkpoint policy allows."""

#: Changes are overdue after this many checkpoint intervals, but not before this many seconds.
INTERVALS = 5
MINIMUM = 10.0


def overdue_after(every: float | None) -> float:
    """Return the seconds after which changes are overdue, given the checkpoint interval."""
    return max(MINIMUM, INTERVALS * (every or 0))


class OverdueChanges:
    """Tracks the age of the oldest change that is in no stored checkpoint.

    >>> changes = OverdueChanges(every=1.0)
    >>> changes.unsaved("the disk is full", at=100.0)
    >>> changes.check(at=109.0), changes.check(at=110.0)
    (None, 'changes have not been saved for more than 10 s: the disk is full')
    """

    def __init__(self, every: float | None) -> None:
        self._limit = overdue_after(every)
        self._since: float | None = None
        self._cause = ""
        self._reported = False

    def unsaved(self, cause: str, at: float) -> None:
        """Record that there are unsaved changes; an empty `cause` keeps the previous one."""
        self._cause = cause or self._cause
        if self._since is None:
            self._since = at

    def saved(self) -> bool:
        """Record that a checkpoint was stored; return whether the changes had been reported as overdue."""
        reported = self._reported
        self._since = None
        self._cause = ""
        self._reported = False
        return reported

    def check(self, at: float) -> str | None:
        """Return a description, once, when the changes have become overdue."""
        if self._reported or self._since is None or at - self._since < self._limit:
            return None
        self._reported = True
        cause = self._cause or "the sandbox is too busy to take a checkpoint"
        return f"changes have not been saved for more than {self._limit:g} s: {cause}"
