"""Starts a local cluster from an event loop; a cancelled start leaves no processes."""

import asyncio
import threading
from collections.abc import Mapping, Sequence
from contextvars import copy_context
from functools import partial
from pathlib import Path

from superlearner.cluster.client.actors.future import register_with_dask
from superlearner.cluster.local.hub_servers import server_of_kernel
from superlearner.cluster.local.launch import AlreadyRuns, start_daemon, stop_daemon
from superlearner.cluster.storage.connection_file import ConnectionInfo, find_connection


async def start(
    nodes: Sequence[str] | None,
    *,
    detached: bool,
    dashboard: bool | int | None = None,
    labels: Mapping[str, Mapping[str, str]] | None = None,
    state: Path | None = None,
) -> ConnectionInfo:
    """Run `start_daemon` in a thread; when cancelled, abort the start and wait until its processes are gone.

    Threads cannot be cancelled, so without the abort it would start an ownerless cluster.
    """
    abort = threading.Event()
    work = partial(
        start_daemon,
        nodes,
        detached=detached,
        server=server_of_kernel() if detached else None,
        dashboard=dashboard,
        labels=labels,
        state=state,
        abort=abort,
        meanwhile=_prepare_connection,
    )
    starting = asyncio.get_running_loop().run_in_executor(None, copy_context().run, work)
    while not starting.done():
        try:
            await asyncio.wait([starting])
        except asyncio.CancelledError:  # repeated cancellation must not interrupt the clean-up
            abort.set()
    if not abort.is_set():
        return starting.result()
    if starting.exception() is None:  # the start finished before the abort arrived
        stop_daemon(starting.result(), keep=True)
    raise asyncio.CancelledError


def _prepare_connection() -> None:
    """Import Dask and warm up TLS while the cluster starts."""
    from superlearner.cluster.wire.tls import make_unused_defaults

    register_with_dask()
    make_unused_defaults()


async def find_or_start(
    nodes: Sequence[str] | None, labels: Mapping[str, Mapping[str, str]] | None = None
) -> ConnectionInfo:
    """Return the running shared local cluster, or start it."""
    running = find_connection()
    if running is None:
        try:
            return await start(nodes, detached=True, labels=labels)
        except AlreadyRuns:  # another process has started it meanwhile
            running = find_connection()
            if running is None:
                raise
    return running
