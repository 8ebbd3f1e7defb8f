"""Finds the connection of this process to a cluster: its own, or that of the Dask worker it is."""

from __future__ import annotations

import sys
import threading
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING

from superlearner.cluster.client.session import Session, location, open_sessions
from superlearner.cluster.storage.connection_file import SchedulerAddress, as_client
from superlearner.errors import NoConnection
from superlearner.otp._process import current

if TYPE_CHECKING:
    from distributed import Worker

#: The connection that the tasks of each worker share; it ends with the worker's process.
_of_workers: dict[str, Session] = {}
_opening = threading.Lock()


def this_worker() -> Worker | None:
    """Return the Dask worker whose task is running."""
    if "distributed" not in sys.modules:
        return None
    from distributed import get_worker

    try:
        return get_worker()
    except ValueError:
        return None


def in_sandbox() -> bool:
    """Return whether a process of a sandbox is running, such as an actor's method."""
    process = current.get(None)
    return process is not None and process.kernel.gateway is not None


def scheduler_of(worker: Worker) -> SchedulerAddress:
    """Return the address of a worker's scheduler, with the worker's own keys."""
    return SchedulerAddress(worker.scheduler.address, as_client(worker.security))


def session_to(address: str) -> Session:
    """Return an open session to the cluster whose control plane is at `address`, a `location`.

    Raises
    ------
    NoConnection
        This process has none, and is no worker of that cluster.
    """
    worker = this_worker()
    if worker is not None and location(worker.scheduler.address) == address:
        # What the task itself or another has opened may be closed before this one ends.
        return session_of(worker)
    for session in reversed(open_sessions()):
        if location(session.transport.address) == address:
            return session
    error = NoConnection(f"the cluster at {address}", "this process is not connected to it")
    error.definite, error.advice = True, "Nothing was sent. Call superlearner.connect(...) here first."
    raise error


def session_of(worker: Worker, finder: Callable[[], Awaitable[SchedulerAddress]] | None = None) -> Session:
    """Return the open session that the tasks of a worker share; `finder` finds the control plane for the first."""

    async def find() -> SchedulerAddress:
        return scheduler_of(worker)

    with _opening:
        session = _of_workers.get(worker.address)
        if session is None:
            session = SharedSession(finder or find, asynchronous=False)
            session.open_blocking()
            _of_workers[worker.address] = session
    return session


class SharedSession(Session):
    """A session that stays open when one of its users closes it."""

    async def close(self) -> None:
        """Leave the connection to the other tasks."""

    def close_blocking(self) -> None:
        """Leave the connection to the other tasks."""
