"""Dask's scheduler and nanny as the daemon of a local cluster runs them."""

import asyncio
import socket
import time
from typing import Any

from distributed import Nanny, Scheduler, Status, nanny, utils, versions

from superlearner.cluster.dask_compat.features import FAST_NANNY, QUIET_SCHEDULER, SHARED_IMPORTS, SLEEP_GRACE

#: Seconds between a worker's reports of its memory and tasks; Dask uses 0.5 s.
_HEARTBEAT = 5.0
#: Seconds in which an overdue worker can still send a heartbeat.
_GRACE = 30
#: Seconds between a nanny's checks whether its worker has started. Dask's 50 ms would delay each start.
_POLL_INTERVAL = 0.01


def runner() -> asyncio.Runner:
    """Return a runner with the event loop of the setting ``distributed.admin.event-loop``, which workers use too."""
    from distributed.config import get_loop_factory

    return asyncio.Runner(loop_factory=get_loop_factory())


class QuietScheduler(Scheduler):
    """Serves inherited sockets, and asks for fewer heartbeats: each node's lease shows whether it is alive.

    `listener` is the socket for Dask's protocol, and `pages` the one for HTTP.
    """

    def __init__(self, listener: socket.socket, pages: socket.socket, **settings: Any) -> None:
        #: For `superlearner.cluster.wire.faulty`.
        self.listening_socket = listener
        self._pages = pages
        super().__init__(**settings)
        if QUIET_SCHEDULER.available:
            # Dask checks these timeouts four times a second, even if they are disabled.
            for unused in ("idle-timeout", "no-workers-timeout"):
                self.periodic_callbacks.pop(unused, None)

    def start_http_server(self, *args: Any, **settings: Any) -> None:
        """Serve HTTP on the same socket as the previous scheduler: Dask would open a new one."""
        super().start_http_server(*args, **settings)
        self.http_server.stop()
        self.http_server.add_sockets([self._pages])
        self.http_server.address, self.http_server.port = self._pages.getsockname()

    async def check_worker_ttl(self) -> None:
        """Restart silent workers, but first give them time for a heartbeat.

        Dask measures silence by the wall clock, so every worker is overdue when a laptop wakes up.
        """
        # In steps, so that another sleep of the machine uses up only one of them.
        for _ in range(_GRACE if SLEEP_GRACE.available else 0):
            if all(time.time() - worker.last_seen <= self.worker_ttl for worker in self.workers.values()):
                return
            await asyncio.sleep(1)
        await super().check_worker_ttl()

    def heartbeat_worker(self, **measured: Any) -> dict[str, Any]:
        """Handle a worker's heartbeat; the response says when to send the next."""
        response: dict[str, Any] = super().heartbeat_worker(**measured)
        if not QUIET_SCHEDULER.available:
            return response
        return response | {"heartbeat-interval": max(_HEARTBEAT, response.get("heartbeat-interval", 0.0))}

    def address_of(self, name: str) -> str | None:
        """Return the address of the registered worker with this name, if there is one."""
        address: str | None = self.aliases.get(name)
        return address if address in self.workers else None


class HookedNanny(Nanny):
    """A nanny that awaits `before_restart` before it reports and restarts a dead worker."""

    #: Whether a signal killed the worker before the nanny saw it run. Dask does not restart such a worker.
    killed_early = False

    async def before_restart(self) -> None:
        """Wait until the worker may be restarted."""

    def reach_scheduler_at(self, address: str) -> None:
        """Use a cheaper address for the nanny's own requests, if possible; its worker keeps the original one."""
        if FAST_NANNY.available:
            self.scheduler = self.rpc(address)

    def _on_worker_exit_sync(self, exitcode: int) -> None:
        self.killed_early = self.status == Status.init and exitcode < 0
        super()._on_worker_exit_sync(exitcode)

    async def _on_worker_exit(self, exitcode: Any) -> None:
        if self.status == Status.running:  # else the nanny is closing and restarts nothing
            await self.before_restart()
        await super()._on_worker_exit(exitcode)


def poll_workers_faster() -> None:
    """Make all nannies of this process notice sooner that their workers have started."""
    if FAST_NANNY.available:
        nanny.WorkerProcess._init_msg_interval = _POLL_INTERVAL  # noqa: SLF001


def cache_versions() -> None:
    """Have Dask look up its package versions now, so that forked processes do not repeat it."""
    if SHARED_IMPORTS.available:
        versions.get_versions()


def limit_preload(modules: list[str]) -> None:
    """Make the workers' fork server import only `modules`.

    Dask's list adds NumPy, pandas and others if they are installed: tens of megabytes for each node.
    """
    if not SHARED_IMPORTS.available:
        return
    packages = versions.optional_packages.copy()
    # Creating the context imports these packages. The list is restored afterwards, for Dask's version report.
    versions.optional_packages.clear()
    context = utils.get_mp_context()
    versions.optional_packages.extend(packages)
    context.set_forkserver_preload(modules)
