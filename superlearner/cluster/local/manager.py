"""`LocalSandboxManager`: sandboxes as OS processes of this machine, without a cluster."""

import os
from typing import overload

from superlearner._util.call_mode import Async, Blocking, Mode
from superlearner.cluster.client.actors.future import register_with_dask
from superlearner.cluster.client.connection.session import Session
from superlearner.cluster.client.manager import Manager
from superlearner.cluster.local.plane import LocalPlane
from superlearner.cluster.local.transport import LocalTransport
from superlearner.cluster.storage.state_dir import StateDirectory

register_with_dask()


class LocalSession(Session):
    """A session with a local control plane; without a `directory`, sandboxes are lost when it closes."""

    def __init__(self, directory: StateDirectory | None, *, asynchronous: bool) -> None:
        super().__init__(asynchronous=asynchronous)
        self._directory = directory

    async def connect(self) -> LocalTransport:
        """Return a transport whose control plane is not started yet."""
        return LocalTransport(LocalPlane(self._directory))


class LocalSandboxManager(Manager[Mode]):
    """Runs sandboxes as OS processes of this machine, without Dask's scheduler or workers.

    The interface is that of `superlearner.Cluster`, and the same rules govern restarts and checkpoints. There
    is one node, ``"local"``: methods that need more, such as `migrate_sandbox`, raise `Unsupported`. The sandboxes
    stop when you call `close`, leave the ``with`` block, or exit this process.

    Parameters
    ----------
    state_dir
        A directory that keeps the sandboxes and their checkpoints across runs. A new manager with the same directory
        restores them with their state. `close` takes a final checkpoint of each; if the process exits without it,
        changes after the newest checkpoint are lost. None: checkpoints are kept in memory.
    asynchronous
        Whether the methods return awaitables.

    Raises
    ------
    InvalidSpec
        The directory cannot be used, or another manager uses it.

    >>> with LocalSandboxManager() as manager:                         # doctest: +SKIP
    ...     shop = manager.create_sandbox("shop", Counter)
    ...     shop.call("Counter", "increment")
    1
    """

    @overload
    def __init__(
        self: LocalSandboxManager[Blocking],
        state_dir: str | os.PathLike[str] | None = None,
        *,
        asynchronous: Blocking = False,
    ) -> None: ...
    @overload
    def __init__(
        self: LocalSandboxManager[Async],
        state_dir: str | os.PathLike[str] | None = None,
        *,
        asynchronous: Async,
    ) -> None: ...
    @overload
    def __init__(
        self: LocalSandboxManager[bool],
        state_dir: str | os.PathLike[str] | None = None,
        *,
        asynchronous: bool,
    ) -> None: ...
    def __init__(
        self,
        state_dir: str | os.PathLike[str] | None = None,
        *,
        asynchronous: bool = False,
    ) -> None:
        directory = None if state_dir is None else StateDirectory(state_dir)
        self._begin(LocalSession(directory, asynchronous=asynchronous))
