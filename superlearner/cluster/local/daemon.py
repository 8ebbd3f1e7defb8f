"""The daemon of a local cluster: Dask's scheduler with the control plane, and a nanny for each node.

The guardian forks or spawns it, see `superlearner.cluster.local.guardian`.
"""

import asyncio
import contextlib
import functools
import importlib
import importlib.util
import json
import logging
import os
import signal
import sys
import time
from collections.abc import Callable, Collection, Mapping
from dataclasses import asdict
from pathlib import Path
from typing import Any

import dask
import psutil
from distributed import Nanny, Scheduler, Security

from superlearner import setting
from superlearner._util.os_compat.signals import is_stopped, send_signal
from superlearner._util.paths import full_disk, recreate_private
from superlearner._util.signal_numbers import SIGCONT, SIGSTOP
from superlearner.cluster.control import scheduler_log
from superlearner.cluster.control.plane import ControlPlane
from superlearner.cluster.dask_compat import local_cluster
from superlearner.cluster.local import fork_server, snapshot_socket
from superlearner.cluster.local.base_guardian import REPORT
from superlearner.cluster.local.launch import REFUSED
from superlearner.cluster.local.locks import LockHeld, locked
from superlearner.cluster.local.not_found import refused
from superlearner.cluster.node import worker_log
from superlearner.cluster.storage.connection_file import ConnectionInfo, security_from
from superlearner.cluster.wire.link_faults import Endpoint
from superlearner.cluster.wire.names import node_labels, node_names
from superlearner.cluster.wire.processes import identity
from superlearner.cluster.wire.tls import make_unused_defaults
from superlearner.errors import InvalidSpec, SuperlearnerError
from superlearner.sandbox.limits.prctl import PR_SET_NAME, prctl
from superlearner.sandbox.spawn.parent_pipe import when_closed
from superlearner.sandbox.spawn.start_method import spawns

_DASK_SETTINGS = {
    "distributed.worker.daemon": True,
    "distributed.admin.tick.limit": "30s",
    "distributed.comm.timeouts.connect": "10s",
    # Override site settings: this scheduler is in use while sandboxes run, and a node may be paused for a while.
    "distributed.scheduler.idle-timeout": None,
    "distributed.scheduler.no-workers-timeout": None,
    "distributed.scheduler.worker-ttl": "5 minutes",
    # Dask's default of 100 ms accounts for a third of an idle cluster's CPU time.
    "distributed.worker.memory.monitor-interval": "500ms",
}
#: Dask samples each process up to 100 times a second for its dashboard, even if nobody has that open. That would
#: dominate an idle cluster's CPU use. With the dashboard, the user's own configuration overrides these.
_WITH_DASHBOARD = {
    "distributed.admin.tick.interval": "2s",
    "distributed.admin.tick.cycle": "10s",
    "distributed.admin.system-monitor.interval": "5s",
    "distributed.worker.profile.enabled": False,
}
_WITHOUT_DASHBOARD = {
    "distributed.admin.tick.interval": "10s",
    "distributed.admin.tick.cycle": "1 minute",
    "distributed.admin.system-monitor.interval": "15s",
    "distributed.worker.profile.enabled": False,
    # Any local user can read these pages. The omitted ones expose logs, calls and task arguments.
    "distributed.scheduler.http.routes": ["distributed.http.scheduler.prometheus", "distributed.http.health"],
}

#: Preloaded so that nodes need not import them after the fork.
_IMPORTED_BY_NODES = [
    "distributed.http.worker.prometheus",
    "superlearner.cluster.node.telemetry",
    "superlearner.cluster.preload",
]
#: Preloaded only by the workers' fork server, while the scheduler starts. Dask reseeds the RNG in each worker.
_IMPORTED_BY_WORKERS = ["numpy.random"]
#: Preloaded so that schedulers need not import them after the fork.
_IMPORTED_BY_SCHEDULERS = [
    "distributed.http.health",
    "distributed.http.scheduler.prometheus",
    "prometheus_client",
    "tornado.platform.asyncio",
]
#: The name in `ps` and `top`; all processes of a cluster have the same command line.
PROCESS_NAME = b"sl-scheduler"
#: TLS with fault injection; see `superlearner.cluster.wire.faulty`.
PROTOCOL = "faulty+tls"
#: Maximum seconds that a killed worker's restart waits for its sandboxes to fail over.
_RESTART_DELAY = 5.0
#: Seconds for a worker to register with a running cluster, which could hang on a lossy link.
_REGISTRATION_TIMEOUT = 30.0
#: Seconds between attempts to start a node.
_RETRY = 1.0
#: Seconds that a nanny waits for its worker to close.
_CLOSE_TIMEOUT = 5


class _DelayedRestartNanny(local_cluster.HookedNanny):
    """Restarts a killed worker only after its sandboxes have failed over.

    A starting worker uses most of a core for half a second, which would double their downtime on a small machine.
    """

    plane: ControlPlane

    @functools.cached_property
    def endpoint(self) -> Endpoint:
        """The nanny's link endpoint: named after its node, so that the worker can always reach it."""
        return Endpoint(self.name, ignores_rules=True)

    async def before_restart(self) -> None:
        """Wait for the failover."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_RESTART_DELAY):
                await self.plane.wait_recovered(self.name)
        # A cut link of the node must hide the nanny's report too.
        await self.plane.faults.rules.wait_visible(self.name)
        _repair_fork_server()


class LocalNodes:
    """The nodes of this machine: one nanny each. The control plane adds and removes nodes through it."""

    def __init__(self, scheduler: local_cluster.QuietScheduler, security: Security, directory: str) -> None:
        #: Set before the first node is added.
        self.plane: ControlPlane
        self._scheduler = scheduler
        self._security = security
        self._directory = directory
        self._registration_timeout = _REGISTRATION_TIMEOUT
        self._nannies: dict[str, Nanny] = {}
        self._labels: dict[str, dict[str, str]] = {}
        self._restart_tasks: dict[str, asyncio.Task[None]] = {}

    async def add(
        self, name: str, labels: Mapping[str, str] | None = None, timeout: float | None = None
    ) -> None:
        """Start a node and keep it running; its agent reports when it is ready, with its labels."""
        began = time.monotonic()
        nanny = await self._start(name, labels, timeout)
        if spawns():  # each later start repeats the imports, however long they take on this machine
            self._registration_timeout = _REGISTRATION_TIMEOUT + 2 * (time.monotonic() - began)
        self._labels[name] = dict(labels or {})
        self._restart_tasks[name] = asyncio.create_task(self._restart_when_finished(name, labels, nanny))
        self._save()

    async def _restart_when_finished(self, name: str, labels: Mapping[str, str] | None, nanny: Nanny) -> None:
        """Start a new nanny whenever the node's nanny exits.

        A nanny restarts a worker that died, but not one that lost the scheduler or failed to start. Here the
        scheduler is running, so only a link to it was broken.
        """
        while True:
            await nanny.finished()
            # A worker stays registered if the connection broke before it got the response.
            if (stale := self._scheduler.address_of(name)) is not None:
                await self._scheduler.remove_worker(stale, stimulus_id=f"superlearner-{name}-again")
            with contextlib.suppress(Exception):  # Dask has logged the error; the link is still broken
                nanny = await self._start(name, labels)
                continue
            await asyncio.sleep(_RETRY)

    async def _start(
        self, name: str, labels: Mapping[str, str] | None, timeout: float | None = None
    ) -> Nanny:
        if timeout is None:
            timeout = self._registration_timeout
        while True:
            _repair_fork_server()
            nanny = self._nanny(name, labels, timeout)
            try:
                return await nanny
            except RuntimeError:
                if not nanny.killed_early:
                    raise

    def _nanny(self, name: str, labels: Mapping[str, str] | None, timeout: float) -> _DelayedRestartNanny:
        self._nannies[name] = nanny = _DelayedRestartNanny(
            self._scheduler.address,
            name=name,
            nthreads=1,
            host="127.0.0.1",
            protocol=PROTOCOL,
            preload=["superlearner.cluster.preload"],
            security=self._security,
            memory_limit=0,  # sandboxes have limits of their own; a node is never killed for its memory use
            local_directory=self._directory,
            silence_logs=logging.ERROR,
            dashboard=False,
            # A restarted worker keeps the labels.
            config={"superlearner.labels": dict(labels)} if labels else None,
            death_timeout=timeout,
        )
        nanny.plane = self.plane
        # Without TLS, as nothing leaves this process.
        nanny.reach_scheduler_at(self.plane.client.scheduler.address)
        return nanny

    def _save(self) -> None:
        """Store the nodes' names and labels for the next daemon."""
        nodes = {name: self._labels.get(name, {}) for name in self._nannies}
        recreate_private(Path(self._directory))
        _nodes_file(self._directory).write_text(json.dumps(nodes), encoding="utf-8")

    async def remove(self, name: str) -> None:
        """Stop a node permanently."""
        restart_task = self._restart_tasks.pop(name, None)
        nanny = self._nannies.pop(name, None)
        if restart_task is not None:
            restart_task.cancel()
            await asyncio.gather(restart_task, return_exceptions=True)
        if nanny is not None:
            self._save()
            await nanny.close(timeout=_CLOSE_TIMEOUT)

    def signal(self, name: str, number: int) -> None:
        """Send a signal to a node's worker process, if it runs."""
        nanny = self._nannies.get(name)
        if nanny is not None and nanny.pid is not None:
            with contextlib.suppress(ProcessLookupError):
                send_signal(nanny.pid, number)

    async def pause(self, name: str) -> None:
        """Stop a node's worker process; return once it has stopped, which the kernel signals only to its parent."""
        self.signal(name, SIGSTOP)
        nanny = self._nannies.get(name)
        if nanny is None or nanny.pid is None:
            return
        pid = nanny.pid
        for _ in range(1000):  # usually stops within one time slice
            if is_stopped(pid) or not psutil.pid_exists(pid):
                return
            await asyncio.sleep(0.001)

    def freeze_hosts(self, name: str, pids: Collection[int]) -> Callable[[], None]:
        """Freeze those of a node's host processes that are running; return a function that resumes them."""
        frozen: list[psutil.Process] = []  # unlike a pid, it never refers to a later process
        for pid in pids if name in self._nannies else ():
            with contextlib.suppress(psutil.NoSuchProcess, ProcessLookupError):
                process = psutil.Process(pid)
                if not is_stopped(pid):
                    send_signal(pid, SIGSTOP)
                    frozen.append(process)

        def resume() -> None:
            for process in frozen:
                with contextlib.suppress(ProcessLookupError):
                    if process.is_running():
                        send_signal(process.pid, SIGCONT)

        return resume

    async def close(self) -> None:
        """Stop all nodes."""
        restart_tasks = self._restart_tasks
        self._restart_tasks = {}
        for restart_task in restart_tasks.values():
            restart_task.cancel()
        await asyncio.gather(*restart_tasks.values(), return_exceptions=True)
        nannies = self._nannies
        self._nannies = {}
        await asyncio.gather(*(nanny.close(timeout=_CLOSE_TIMEOUT) for nanny in nannies.values()))


def _nodes_file(directory: str) -> Path:
    return Path(directory) / "nodes.json"


def _has_own_state_dir(settings: dict[str, Any]) -> bool:
    """Return whether this is the cluster of one program, started with ``Cluster(state_dir=...)``."""
    return bool(settings["state"]) and not settings["path"]


def _stop_event(settings: dict[str, Any]) -> asyncio.Event:
    """Return an event that is set on SIGTERM, SIGINT, or when the guardian closes the pipe."""
    stop = asyncio.Event()
    loop = asyncio.get_running_loop()

    def request_stop(*_: object) -> None:
        with contextlib.suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(stop.set)

    if settings["spawns"]:
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, request_stop)
        when_closed(request_stop)
        return stop

    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stop.set)

    def guardian_ended() -> None:
        loop.remove_reader(settings["guardian"])  # the closed pipe stays readable
        stop.set()

    loop.add_reader(settings["guardian"], guardian_ended)  # nothing is written there: readable means closed
    return stop


async def run(settings: dict[str, Any]) -> None:
    """Run a cluster until it is told to stop."""
    prctl(PR_SET_NAME, PROCESS_NAME)
    stop = _stop_event(settings)
    directory = settings["directory"]
    security = security_from(settings["tls"])
    if settings["takes_over"] and _nodes_file(directory).exists():  # else the folder was cleaned
        settings["labels"] = json.loads(_nodes_file(directory).read_text(encoding="utf-8"))
        settings["nodes"] = list(settings["labels"])
    dask.config.set({"temporary-directory": directory})  # also for the scheduler's scratch space
    served = settings["dashboard"] and importlib.util.find_spec("bokeh") is not None
    host, port = settings["listener"].getsockname()
    async with local_cluster.QuietScheduler(
        settings["listener"],
        settings["pages"],
        host=host,
        port=port,
        protocol=PROTOCOL,
        security=security,
        dashboard=served,
        dashboard_address="127.0.0.1:0",  # ":0" would listen on every interface
    ) as scheduler:
        nodes = LocalNodes(scheduler, security, directory)
        journal = settings["journal"] or str(Path(directory) / "journal.sqlite")
        state = settings["state"] or str(Path(directory) / "state")
        plane = nodes.plane = ControlPlane(journal, nodes, state, takes_over=settings["takes_over"])
        plane.must_save = _has_own_state_dir(settings)
        plane.is_scratch = not settings["state"]
        await plane.start(scheduler)
        scheduler.add_plugin(plane)
        serving = asyncio.create_task(_serve(settings, scheduler, plane, nodes, served=served))
        stopping = asyncio.create_task(stop.wait())
        try:
            await asyncio.wait([serving, stopping], return_when=asyncio.FIRST_COMPLETED)
            if serving.done():
                serving.result()  # raises the error: `_serve` does not return
        finally:
            serving.cancel()
            stopping.cancel()
            await asyncio.gather(serving, stopping, return_exceptions=True)
            plane.stop()
            await plane.faults.close()  # nodes could not close over a broken link
            if not plane.is_scratch:
                await plane.save_all()
            await nodes.close()


async def _serve(
    settings: dict[str, Any], scheduler: Scheduler, plane: ControlPlane, nodes: LocalNodes, *, served: bool
) -> None:
    """Start the nodes, report that the cluster is ready, and serve until cancelled."""
    # This can take minutes when a whole class starts clusters on one machine.
    labels = settings["labels"]
    patience = setting.get("start-timeout")
    await asyncio.gather(*(nodes.add(name, labels.get(name), patience) for name in settings["nodes"]))
    await plane.wait_for_nodes(settings["nodes"])
    plane.restore(clients_are_gone=_has_own_state_dir(settings) and not settings["takes_over"])
    # Only the cluster with a connection file is known to other programs.
    async with snapshot_socket.served(plane.snapshots.now) if settings["path"] else contextlib.nullcontext():
        _report_ready(settings, scheduler, served=served)
        await asyncio.Event().wait()


def _report_ready(settings: dict[str, Any], scheduler: Scheduler, *, served: bool) -> None:
    """Write the connection file, and send the same data to the process that started the cluster."""
    connection = ConnectionInfo(
        address=scheduler.address,
        pid=os.getppid(),  # the guardian, which outlives this daemon
        started=psutil.Process(os.getppid()).create_time(),
        nodes=tuple(settings["nodes"]),
        tls=settings["tls"],
        dashboard=f"http://127.0.0.1:{settings['pages'].getsockname()[1]}/status" if served else None,
        path=settings["path"],
        directory=settings["directory"],
        state=settings["state"],
        identity=identity(os.getppid()),
    )
    if settings["path"]:
        connection.save(Path(settings["path"]))
    with os.fdopen(settings["ready"], "w", encoding="utf-8") as ready:
        ready.write(f"{REPORT}{json.dumps(asdict(connection))}\n")


def import_all() -> None:
    """Do the imports and one-time Dask setup that every forked daemon and node would repeat."""
    for module in (*_IMPORTED_BY_NODES, *_IMPORTED_BY_SCHEDULERS):
        with contextlib.suppress(ImportError):  # optional packages
            importlib.import_module(module)
    local_cluster.cache_versions()
    make_unused_defaults()


def _start_fork_server(directory: str) -> None:
    """Have workers forked from a server that has imported everything: they start sooner, and share memory."""
    local_cluster.limit_preload([*_IMPORTED_BY_NODES, *_IMPORTED_BY_WORKERS])
    local_cluster.poll_workers_faster()
    fork_server.start(directory)


def _repair_fork_server() -> None:
    if not spawns():
        fork_server.repair()


def _lock_journal(journal: str | None) -> contextlib.AbstractContextManager[None]:
    # Users know the cluster by its guardian's pid.
    return locked(Path(f"{journal}.lock"), holder=os.getppid()) if journal else contextlib.nullcontext()


def complete(settings: dict[str, Any]) -> None:
    """Fill in the settings that the launching process did not read; exit if one is invalid."""
    try:
        if settings["config"] is None:
            settings["config"] = setting.everything()
        if settings["dashboard"] is None:
            settings["dashboard"] = settings["config"]["dashboard"]
        if settings["nodes"] is None:
            wanted = settings["config"]["nodes"]
            settings |= {"nodes": node_names(wanted), "labels": node_labels(wanted)}
    except InvalidSpec as error:
        sys.exit(f"{REFUSED}{error}")


def _dashboard_settings(*, served: bool) -> dict[str, object]:
    if not served:
        return _WITHOUT_DASHBOARD
    configured = dask.config.collect()  # from files and the environment, without Dask's defaults
    return {key: dask.config.get(key, value, config=configured) for key, value in _WITH_DASHBOARD.items()}


def _set_log_levels() -> None:
    """Print only errors, but keep our own records for ``get_worker_logs`` and ``get_scheduler_logs``.

    Forked workers inherit the levels.
    """
    dask_logger = logging.getLogger("distributed")
    dask_logger.setLevel(logging.ERROR)
    for handler in dask_logger.handlers:
        handler.setLevel(logging.ERROR)
    scheduler_log.logger.setLevel(logging.INFO)
    worker_log.logger.setLevel(logging.INFO)


def main(settings: dict[str, Any]) -> None:
    """Run the daemon."""
    _set_log_levels()
    try:
        dask_settings = _DASK_SETTINGS | _dashboard_settings(served=bool(settings["dashboard"]))
        dask_settings["distributed.worker.multiprocessing-method"] = (
            "spawn" if settings["spawns"] else "forkserver"
        )
        with dask.config.set({**dask_settings, "superlearner": settings["config"]}):
            if not settings["spawns"]:
                _start_fork_server(settings["directory"])
            with _lock_journal(settings["journal"]), local_cluster.runner() as runner:
                runner.run(run(settings))
    except LockHeld as error:
        sys.exit(f"{REFUSED}{refused(settings['journal'], error)}")
    except SuperlearnerError as error:
        sys.exit(f"{REFUSED}The local cluster could not start. {error.what()} {error.next_step()}".rstrip())
    except Exception as error:
        if (full := full_disk(error)) is None:
            raise
        sys.exit(f"{REFUSED}The local cluster could not start: {full}.")
