"""Helpers for cluster tests: waiting for an event, running a coroutine, and starting a Dask cluster manually."""

import asyncio
import os
import re
import subprocess
import sys
import threading
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

import psutil
import pytest
from distributed import Client, Nanny

import superlearner as sl
from superlearner.cluster.storage.connection_file import ConnectionInfo
from tests.support.pace import scaled

#: For the scheduler of a plain Dask cluster with TLS. Without it, some builds of Python lose a worker as it
#: registers, before superlearner is there to prevent that; `superlearner.cluster.wire.tls` says why.
TLS_PRELOAD = "from superlearner.cluster.wire.tls import keep_errors_apart_in as dask_setup"


@contextmanager
def awaiting(
    cluster: sl.Cluster, kind: str, timeout: float = 20.0, **fields: object
) -> Iterator[Callable[[], sl.Event]]:
    """Subscribe to an event; yield a function that waits for it for at most `timeout` seconds.

    `fields` must match fields of the event or of its detail.
    """
    seen: deque[sl.Event] = deque()
    news = threading.Event()

    def take(event: sl.Event) -> None:
        seen.append(event)
        news.set()

    stop = cluster.subscribe(take, kind)

    def wait() -> sl.Event:
        while True:
            news.clear()
            while seen:
                event = seen.popleft()
                if all(
                    getattr(event, name, event.detail.get(name)) == value for name, value in fields.items()
                ):
                    return event
            assert cluster.wait(news, scaled(timeout)), f"no {kind} of {fields} came"

    try:
        yield wait
    finally:
        stop()


def run(work):
    """Run a coroutine in a new loop; on a timeout, report where each task is waiting."""
    with asyncio.Runner() as runner:
        try:
            return runner.run(work)
        except pytest.fail.Exception as end:
            if "Timeout" in str(end):
                end.add_note("\n".join(map(waits_at, asyncio.all_tasks(runner.get_loop()))))
            raise


def waits_at(task):
    """Return a task's name and the lines in which it waits, outermost first."""
    lines, awaited = [task.get_name()], task.get_coro()
    while awaited is not None:
        frame = getattr(awaited, "cr_frame", None) or getattr(awaited, "gi_frame", None)
        if frame is not None:
            lines.append(f"  {frame.f_code.co_filename}:{frame.f_lineno} in {frame.f_code.co_qualname}")
        awaited = getattr(awaited, "cr_await", None) or getattr(awaited, "gi_yieldfrom", None)
    return "\n".join(lines)


def end(processes: Sequence[subprocess.Popen[str]]) -> None:
    """Stop Dask's commands gracefully and in order, so that a worker can unregister from its scheduler.

    A process that takes too long is killed.
    """
    for process in processes:
        process.terminate()
        try:
            process.wait(timeout=10)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


DASK = [sys.executable, "-m", "dask"]


def _on_loopback(_name: str | None) -> tuple[str, list[str]]:
    return "127.0.0.1", []


def start_worker(
    folder: Path,
    address: str,
    name: str | None,
    options: Sequence[str] = (),
    *,
    where: Callable[[str], tuple[str, list[str]]] = _on_loopback,
    env: Mapping[str, str] | None = None,
) -> subprocess.Popen[str]:
    """Run a `dask worker` with its nanny; `where` is as for `dask_by_hand`."""
    host, before = where(name)
    named = [] if name is None else ["--name", name]
    command = [*before, *DASK, "worker", address, *named, "--nthreads", "1", "--host", host]
    command += ["--no-dashboard", "--local-directory", str(folder), *options]
    env = {**os.environ, **(env or {})}
    return subprocess.Popen(command, stderr=subprocess.DEVNULL, text=True, cwd=folder, env=env)


@contextmanager
def dask_by_hand(
    folder: Path,
    names: Sequence[str | None],
    *,
    scheduler: Sequence[str] = (),
    worker: Sequence[str] = (),
    where: Callable[[str], tuple[str, list[str]]] = _on_loopback,
    env: Mapping[str, str] | None = None,
) -> Iterator[str]:
    """Run `dask scheduler`, and a `dask worker` with a nanny for each name; yield the address.

    `where` maps a name, or ``"scheduler"``, to the host's address and a prefix for the command.
    """
    host, before = where("scheduler")
    command = [*before, *DASK, "scheduler", "--host", host, "--port", "0", "--dashboard-address", f"{host}:0"]
    first = subprocess.Popen(
        [*command, "--no-dashboard", *scheduler],
        stderr=subprocess.PIPE,
        text=True,
        cwd=folder,
        env={**os.environ, **(env or {})},
    )
    processes = [first]
    try:
        address = next(
            m[1] for line in first.stderr if (m := re.search(r"Scheduler at:\s+(\S+://\S+)", line))
        )
        processes += (start_worker(folder, address, name, worker, where=where, env=env) for name in names)
        yield address
    finally:
        end(processes[::-1])
        first.stderr.close()


def children_of(connection: ConnectionInfo) -> tuple[psutil.Process, psutil.Process]:
    """A local cluster's scheduler, and its guardian's other child: the template, or with spawn, a sentinel."""
    guardian = psutil.Process(connection.pid)
    first, second = guardian.children()
    return (first, second) if first.name() == "sl-scheduler" else (second, first)


def destroy_all(cluster: sl.Cluster) -> None:
    """Destroy every sandbox; an unnamed actor may be released before its turn."""
    for sandbox in cluster.sandboxes():
        with suppress(sl.NoSandbox):
            cluster.destroy_sandbox(sandbox.id)


def wait_for_nodes(cluster: sl.Cluster, number: int) -> None:
    """Wait until this many nodes have joined and their nannies know it; until then, Dask would not restart them."""
    with awaiting(cluster, "node_joined") as joined:
        while sum(node.status == "up" for node in cluster.nodes()) < number:
            joined()

    async def started(dask_worker: Nanny) -> None:
        await dask_worker

    with Client(cluster.address, security=cluster.security, set_as_default=False) as client:
        client.run(started, nanny=True)
