"""Connects to a running cluster, without starting or installing anything."""

from superlearner import setting
from superlearner._util.call_mode import Async
from superlearner.cluster.client.connection.session import Session
from superlearner.cluster.client.output.sandbox_output import own_program
from superlearner.cluster.local.cluster import Cluster
from superlearner.cluster.local.not_found import not_found
from superlearner.cluster.storage.connection_file import ConnectionInfo, SchedulerAddress, find_connection
from superlearner.cluster.wire.certificates import raise_if_expired
from superlearner.cluster.wire.channel import has_control_plane
from superlearner.errors import ClusterNotFound


async def connect(scheduler: SchedulerAddress | None = None) -> Cluster[Async]:
    """Return the cluster of `scheduler`, or the local one, connected and asynchronous; or raise `ClusterNotFound`."""

    async def find() -> ConnectionInfo | SchedulerAddress:
        if scheduler is not None:
            await _require_control_plane(scheduler)
            return scheduler
        found = find_connection()
        if found is None:
            raise not_found()
        return found

    with own_program():
        cluster: Cluster[Async] = Cluster.of(Session(find, asynchronous=True))
    try:
        await cluster
    except BaseException:
        await cluster.close()
        raise
    return cluster


async def _require_control_plane(scheduler: SchedulerAddress) -> None:
    args = scheduler.security.get_connection_args("client")
    timeout = setting.get("connect-timeout")
    try:
        if await has_control_plane(scheduler.address, args, timeout=timeout):
            return
        error = ClusterNotFound(
            f"The Dask scheduler at {scheduler.address} has no superlearner control plane."
        )
        error.advice = "Install it by calling superlearner.connect() with that address."
    except OSError as cause:
        raise_if_expired(scheduler.address, cause, scheduler.security)
        reason = str(cause) or f"timed out after {timeout:g} s"
        error = ClusterNotFound(f"No Dask scheduler is responding at {scheduler.address} ({reason}).")
        error.advice = "Check the address and the TLS keys."
    raise error
