"""Finds what a local cluster or its sandboxes have left on this machine, as reported by the operating system.

This complements the cluster's own ``inventory``, which cannot contain what the cluster has lost track of.
"""

from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path

import psutil

from superlearner.cluster.storage.connection_file import ConnectionInfo

#: Number of descriptors that a process may have open in addition to those it had at first: pooled connections.
POOLED = 24


def processes(connection: ConnectionInfo) -> list[psutil.Process]:
    """Return the live processes of a cluster."""
    try:
        guardian = psutil.Process(connection.pid)
        return [p for p in (guardian, *guardian.children(recursive=True)) if _alive(p)]
    except psutil.NoSuchProcess:
        return []


def of_sandboxes(connection: ConnectionInfo) -> list[str]:
    """List the processes and files of sandboxes."""
    assert connection.directory is not None, "a local cluster has a directory"
    directory = Path(connection.directory)
    spawn_servers = _spawn_servers(connection)
    servers = {} if spawn_servers else _fork_servers(connection)
    return [
        *_hosts(servers.values()),
        *(left for root, server in spawn_servers.items() for left in _beyond_the_spare(root, server)),
        *(
            f"file {root}"
            for root in directory.glob("**/superlearner-*")
            if root not in servers and root.resolve() not in spawn_servers
        ),
        *(f"file {left}" for root in servers for left in root.iterdir()),
        *(f"file {left}" for left in directory.glob("state/sandboxes/*")),
        *(f"file {left}" for left in directory.glob("**/states-*/*")),
    ]


def _fork_servers(connection: ConnectionInfo) -> dict[Path, psutil.Process]:
    """Return the live fork servers of a cluster by their directories, which contain those of their hosts."""
    found: dict[Path, psutil.Process] = {}
    for process in processes(connection):
        with suppress(OSError):  # it has exited
            for descriptor in Path(f"/proc/{process.pid}/fd").iterdir():
                with suppress(OSError):  # it has been closed
                    # A fork server keeps its directory open.
                    directory = descriptor.readlink()
                    if (
                        directory.name.startswith("superlearner-")
                        and Path(str(connection.directory)) in directory.parents
                    ):
                        found[directory] = process
    return found


def _spawn_servers(connection: ConnectionInfo) -> dict[Path, psutil.Process]:
    """Return the live spawn servers of a cluster by their directories."""
    found = {}
    for process in processes(connection):
        with suppress(psutil.Error):
            match process.cmdline():
                case [*_, "superlearner.sandbox.spawn.spawnserver_main", root]:
                    found[Path(root).resolve()] = process
    return found


def _beyond_the_spare(root: Path, server: psutil.Process) -> Iterator[str]:
    """Yield a spawn server's hosts and their files, except for one spare. Linux also shows which host has a sandbox."""
    hosts = []
    with suppress(psutil.NoSuchProcess):
        for child in server.children():
            with suppress(psutil.Error):
                if "superlearner.sandbox.spawn.spawned_host_main" in child.cmdline():
                    hosts.append((child.pid, child.name()))
    for pid, name in hosts:
        if len(hosts) > 1 or name.startswith("sl:"):
            yield f"process {pid} under the fork server {server.pid}"
    folders = list(root.iterdir())
    yield from (f"file {left}" for left in (folders if len(folders) > 1 else root.glob("*/*")))


def _hosts(servers: Iterable[psutil.Process]) -> Iterator[str]:
    for server in servers:
        try:
            hosts = server.children(recursive=True)
        except psutil.NoSuchProcess:
            continue
        yield from (f"process {host.pid} under the fork server {server.pid}" for host in hosts)


def descriptors(connection: ConnectionInfo) -> Counter[int]:
    """Count the open descriptors of each process of a cluster, by pid; on Windows, only sockets."""
    found: Counter[int] = Counter()
    for process in processes(connection):
        try:
            found[process.pid] = process.num_fds() if psutil.POSIX else len(process.net_connections())
        except psutil.NoSuchProcess:
            continue
    return found


def opened(connection: ConnectionInfo, before: Counter[int]) -> list[str]:
    """List the processes with many more open descriptors than `before`."""
    now = descriptors(connection)
    return [
        f"{now[pid] - had} descriptors more than before in process {pid}"
        for pid, had in sorted(before.items())
        if now[pid] > had + POOLED
    ]


def after_the_end(connection: ConnectionInfo, were: list[psutil.Process]) -> list[str]:
    """List the leftovers of a closed cluster, given the processes that it had."""
    left = [f"process {process.pid}" for process in were if _alive(process)]
    if connection.directory is not None and Path(connection.directory).exists():
        left.append(f"file {connection.directory}")
    return left


def _alive(process: psutil.Process) -> bool:
    try:
        return process.is_running() and process.status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False
