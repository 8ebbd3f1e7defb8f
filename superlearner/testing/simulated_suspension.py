"""Suspends the simulated hosts of a node while its lease is expired, as its fork server does."""

from collections.abc import Callable, Collection

from superlearner.sandbox.spawn.shared_lease import SharedLease
from superlearner.sandbox.spawn.suspension import Suspension
from superlearner.testing.virtual_time import SimulatedProcess, Timer

#: Minimum lateness of a timer in seconds, so that rounding never makes it early.
_LATE = 1e-6


class SimulatedSuspension:
    """Runs the real `Suspension` in a process of its own, which a frozen `worker` does not affect."""

    def __init__(
        self, worker: SimulatedProcess, lease: SharedLease, hosts: Callable[[], Collection[SimulatedProcess]]
    ) -> None:
        self._process = SimulatedProcess(worker.virtual_time, worker.name, worker.clock)
        self._hosts = hosts
        self._suspension = Suspension(
            lease,
            lambda: [host for host in hosts() if not host.frozen],
            SimulatedProcess.freeze,
            self._resume,
        )
        self._timer: Timer | None = None
        lease.on_change = self.check
        worker.on_death.append(self._process.die)

    @property
    def suspended(self) -> Collection[SimulatedProcess]:
        """The hosts that it has stopped."""
        return self._suspension.stopped or ()

    def check(self) -> None:
        """Suspend or resume the hosts; call it when one has started."""
        if self._process.alive and (self._timer is None or self._suspension.stopped is not None):
            self._check()

    def _check(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        wait = self._suspension.check(self._process.time())
        self._timer = None
        # Lease extensions trigger a check, so only a host frozen by a fault, which may thaw, needs polling.
        if self._suspension.stopped is None or any(host not in self.suspended for host in self._hosts()):
            self._timer = self._process.call_later(wait + _LATE, self._check)

    def _resume(self, host: SimulatedProcess) -> None:
        self._process.call_later(0.0, host.thaw)
