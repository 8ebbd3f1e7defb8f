"""Suspends the processes of a node's sandboxes while its lease is expired: another node may take them over.

The fork server does this, because it shares a GIL with neither the worker nor the hosts, and its hosts die with it.
"""

from collections.abc import Callable, Hashable, Iterable

from superlearner.sandbox.spawn.shared_lease import SharedLease

#: Seconds between checks of an expired lease.
POLL = 0.02


class Suspension[Process: Hashable]:
    """Stops and continues processes as `lease` requires; those that were stopped before remain so.

    `running` returns the processes of sandboxes that are not stopped.
    """

    def __init__(
        self,
        lease: SharedLease,
        running: Callable[[], Iterable[Process]],
        stop: Callable[[Process], object],
        resume: Callable[[Process], object],
    ) -> None:
        self.lease = lease
        self._running = running
        self._stop = stop
        self._resume = resume
        #: The processes that it has stopped; None while the lease is valid.
        self.stopped: dict[Process, None] | None = None

    def check(self, now: float, *, changed: bool = True) -> float:
        """Suspend or resume; return the seconds until the next check. `changed`: a process may have begun to run."""
        if (left := self.lease.until - now) > 0:
            if self.stopped is not None:
                stopped = self.stopped
                self.stopped = None
                for process in stopped:
                    self._resume(process)
                self.lease.resumed(now)
            return left
        if self.stopped is None:
            self.stopped = {}
            changed = True
            self.lease.suspended(now)
        while changed:  # a process may have forked before it stopped
            known = len(self.stopped)
            for process in self._running():
                self._stop(process)
                self.stopped[process] = None
            changed = len(self.stopped) > known
        return POLL
