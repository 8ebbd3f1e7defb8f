"""`DualSandboxManager`: runs sandboxes in a cluster if one is available, otherwise on this machine."""

import asyncio
import os
from typing import Any, TypeAlias, overload

from distributed import Client, Security

from superlearner import setting
from superlearner._util.call_mode import Async, Blocking, Mode, awaitable_if_async
from superlearner.cluster.client.connection.session import Session
from superlearner.cluster.client.manager import Manager
from superlearner.cluster.client.sandboxes.names import id_in
from superlearner.cluster.control.install import install
from superlearner.cluster.dask_compat.helpers import get_address_host_port
from superlearner.cluster.local.cluster import Cluster
from superlearner.cluster.local.dual_transport import DualTransport
from superlearner.cluster.local.plane import LocalPlane
from superlearner.cluster.local.transport import LocalTransport
from superlearner.cluster.storage.connection_file import ConnectionInfo, SchedulerAddress, find_connection
from superlearner.cluster.storage.state_dir import StateDirectory
from superlearner.core.info import Migration
from superlearner.core.sandbox_references import SandboxLike
from superlearner.errors import ClusterNotFound, InvalidSpec

#: The ways to specify a cluster.
Target: TypeAlias = Cluster[Any] | Client | str | None


class DualSession(Session):
    """A session with a local control plane, and with a cluster if one is available; see `DualSandboxManager`."""

    def __init__(
        self,
        target: Target,
        security: Security | None,
        directory: StateDirectory | None,
        *,
        asynchronous: bool,
    ) -> None:
        # Read a Dask client's address here: on the session's loop the client could not be used.
        self._target = _address(target, security)
        self._is_ours = isinstance(target, Cluster)
        super().__init__(asynchronous=asynchronous)
        self._directory = directory

    async def connect(self) -> DualTransport:
        """Return a transport to both."""
        return DualTransport(LocalTransport(LocalPlane(self._directory)), self._find)

    async def _find(self) -> ConnectionInfo | SchedulerAddress:
        if self._target is None:
            running = find_connection()
            if running is None:
                raise ClusterNotFound("No local cluster is running on this machine.")
            return running
        await _probe(self._target.address)
        if self._is_ours:  # its control plane is installed already
            return self._target
        return await install(self._target.address, self._target.security)


class DualSandboxManager(Manager[Mode]):
    """Runs sandboxes in a cluster if one is available, otherwise on this machine, with one interface for both.

    `create_sandbox` prefers the cluster. If none responds, or it has no quorum, the sandbox starts on this machine,
    as with `superlearner.LocalSandboxManager`, and the event ``sandbox_kept_local`` says why. ``node="local"``
    always starts it here. `promote` migrates it into the cluster later. Handles stay valid throughout.

    Parameters
    ----------
    cluster
        A `Cluster`, a scheduler's address or a Dask client. None: the local cluster of this machine, if running;
        none is started.
    security
        Dask's security object, for a TLS address.
    state_dir
        A directory that keeps the local sandboxes and their checkpoints after `close`, as for `LocalSandboxManager`.
    asynchronous
        Whether the methods return awaitables.

    >>> with DualSandboxManager() as manager:                          # doctest: +SKIP
    ...     shop = manager.create_sandbox("shop", Counter)
    ...     manager.promote("shop")
    """

    @overload
    def __init__(
        self: DualSandboxManager[Blocking],
        cluster: Target = None,
        *,
        security: Security | None = None,
        state_dir: str | os.PathLike[str] | None = None,
        asynchronous: Blocking = False,
    ) -> None: ...
    @overload
    def __init__(
        self: DualSandboxManager[Async],
        cluster: Target = None,
        *,
        security: Security | None = None,
        state_dir: str | os.PathLike[str] | None = None,
        asynchronous: Async,
    ) -> None: ...
    @overload
    def __init__(
        self: DualSandboxManager[bool],
        cluster: Target = None,
        *,
        security: Security | None = None,
        state_dir: str | os.PathLike[str] | None = None,
        asynchronous: bool,
    ) -> None: ...
    def __init__(
        self,
        cluster: Target = None,
        *,
        security: Security | None = None,
        state_dir: str | os.PathLike[str] | None = None,
        asynchronous: bool = False,
    ) -> None:
        directory = None if state_dir is None else StateDirectory(state_dir)
        self._begin(DualSession(cluster, security, directory, asynchronous=asynchronous))

    @awaitable_if_async
    def promote(self, id: SandboxLike, node: str = "auto") -> Migration:
        """Migrate a local sandbox and its state into the cluster; calls wait until the migration is complete.

        Parameters
        ----------
        id
            The id of the sandbox.
        node
            A node of the cluster; ``"auto"``: the cluster chooses.

        Raises
        ------
        NoSandbox
            There is no sandbox with that id.
        MoveFailed
            The sandbox keeps running here; the error says why, for example that no cluster responds.
        """
        return self._session.ask("promote", sandbox=id_in(self._session, id), node=node)


def _address(target: Target, security: Security | None) -> SchedulerAddress | None:
    match target:
        case None:
            return None
        case Cluster():
            return SchedulerAddress(target.address, target.security)
        case Client():
            return SchedulerAddress(str(target.scheduler.address), target.security)
        case str():
            return SchedulerAddress(target, security or Security())
    raise InvalidSpec(
        f"cluster={target!r} is not a valid cluster: pass a Cluster, a scheduler address, a Dask client, or None for "
        "the local cluster of this machine."
    )


async def _probe(address: str) -> None:
    """Fail fast with `ClusterNotFound` if nothing listens at the address; Dask would retry until its timeout."""
    try:
        host, port = get_address_host_port(address)
    except ValueError:  # not a host address: left to Dask
        return
    try:
        async with asyncio.timeout(setting.get("connect-timeout")):
            _, writer = await asyncio.open_connection(host, port)
    except (OSError, TimeoutError) as error:
        raise ClusterNotFound(f"No Dask scheduler is responding at {address} ({error}).") from error
    writer.close()
