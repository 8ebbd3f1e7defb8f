"""`Cluster` and `connect`: start a local cluster, find the running one, or use any Dask cluster.

This process imports Dask, which takes a second, while the cluster starts.
"""

from __future__ import annotations

import asyncio
import functools
import logging
import os
import sys
from collections.abc import Mapping
from functools import partial
from numbers import Integral
from typing import TYPE_CHECKING, Any, Literal, NoReturn, cast, overload

from superlearner import setting
from superlearner._util.call_mode import Async, Blocking, Mode, awaitable_if_async
from superlearner._util.cpython_compat.event_loops import running_loop
from superlearner._util.durations import Duration, in_seconds
from superlearner._util.node_names import GREEK
from superlearner._util.os_compat.files import path_for_cluster
from superlearner._util.paths import local_path
from superlearner.cluster.client.adapt import Adaptation
from superlearner.cluster.client.connection.calling_context import in_sandbox, this_worker
from superlearner.cluster.client.connection.current_session import scheduler_of, session_of
from superlearner.cluster.client.connection.session import Session
from superlearner.cluster.client.manager import ABOUT_DASHBOARD, Manager
from superlearner.cluster.local import async_launch
from superlearner.cluster.local.launch import stop_daemon
from superlearner.cluster.local.persistent_session import PersistentSession
from superlearner.cluster.storage.connection_file import SchedulerAddress, find_connection
from superlearner.cluster.wire.addresses import is_gateway
from superlearner.cluster.wire.names import NodesWanted, node_labels, node_names
from superlearner.errors import ClusterNotFound, InvalidSpec
from superlearner.otp.lowlevel import refuse_simulated_connection

if TYPE_CHECKING:
    from distributed import Client, Security
    from distributed.deploy.cluster import Cluster as DaskCluster

    from superlearner.cluster.client.actors.proxy import Actor
    from superlearner.cluster.control.install import StateChoice

logger = logging.getLogger(__name__)


class _Link(str):
    """A URL that says what to write if it is mistaken for a method."""

    __slots__ = ()

    def __call__(self, *_: object, **__: object) -> NoReturn:
        raise TypeError(f"cluster.dashboard is the URL of Dask's dashboard, not a method. {ABOUT_DASHBOARD}")

    def __reduce__(self) -> tuple[type[str], tuple[str]]:
        return str, (str(self),)


@functools.cache
def _explain_missing_link() -> None:
    """Warn once, before a possible call: programs may test for None, and calling that explains nothing."""
    logger.warning(
        "superlearner: cluster.dashboard is None: like dashboard_link, it is the URL of Dask's dashboard, which this "
        "cluster does not serve. %s",
        ABOUT_DASHBOARD,
    )


class Cluster(Manager[Mode]):
    """A cluster of nodes that run sandboxes.

    ``Cluster(nodes=3)`` starts one on this machine: OS processes that communicate over TLS. It stops on `close`, at
    the end of the ``with`` block, or when this process exits. `superlearner.connect` returns a `Cluster` for a
    cluster that is already running; `close` then closes only the connection.

    With ``asynchronous=True`` every method returns an awaitable, and the object itself is awaited or used
    in ``async with``. Type checkers see it as ``Cluster[Literal[True]]``. A cluster can be passed to Dask's client:
    ``Client(cluster)``.

    Parameters
    ----------
    nodes
        Number of nodes, their names, or their names with labels, such as ``{"alpha": {"zone": "a"}}``; by default
        the setting ``superlearner.nodes`` (3).
    asynchronous
        Whether the methods return awaitables.
    dashboard
        Whether to serve Dask's dashboard on loopback, or its port; by default the setting ``superlearner.dashboard``.
    n_workers
        An alias of `nodes`, for compatibility with Dask.
    state_dir
        A directory in which the named actors, the other sandboxes and the groups are kept when the cluster stops. The
        next cluster with this directory restores them before it is returned, waiting up to the setting
        ``start-timeout``, and logs a warning for each one that it cannot run. By default they are deleted.

    Raises
    ------
    InvalidSpec
        An argument is invalid, or `state_dir` is in use or cannot be used; nothing was started.

    Examples
    --------
    >>> import superlearner as sl
    >>> class Counter:
    ...     count = 0
    ...     def increment(self):
    ...         self.count += 1
    ...         return self.count
    >>> with sl.Cluster(nodes=3) as cluster:  # doctest: +SKIP
    ...     counter = cluster.actor(Counter)
    ...     counter.increment().result()
    1
    """

    #: The Dask cluster passed to `connect`, to which scaling is delegated.
    _dask: DaskCluster | None = None

    @overload
    def __init__(
        self: Cluster[Blocking],
        nodes: NodesWanted | None = None,
        *,
        asynchronous: Blocking = False,
        dashboard: bool | int | None = None,
        n_workers: int | None = None,
        state_dir: str | os.PathLike[str] | None = None,
    ) -> None: ...
    @overload
    def __init__(
        self: Cluster[Async],
        nodes: NodesWanted | None = None,
        *,
        asynchronous: Async,
        dashboard: bool | int | None = None,
        n_workers: int | None = None,
        state_dir: str | os.PathLike[str] | None = None,
    ) -> None: ...
    @overload
    def __init__(
        self: Cluster[bool],
        nodes: NodesWanted | None = None,
        *,
        asynchronous: bool,
        dashboard: bool | int | None = None,
        n_workers: int | None = None,
        state_dir: str | os.PathLike[str] | None = None,
    ) -> None: ...
    def __init__(
        self,
        nodes: NodesWanted | None = None,
        *,
        asynchronous: bool = False,
        dashboard: bool | int | None = None,
        n_workers: int | None = None,
        state_dir: str | os.PathLike[str] | None = None,
    ) -> None:
        if nodes is not None and n_workers is not None:
            raise InvalidSpec("nodes= and n_workers= are aliases; nothing was started. Pass only one.")
        names, labels = _names_and_labels(n_workers if nodes is None else nodes)
        start = partial(async_launch.start, names, detached=False, dashboard=dashboard, labels=labels)
        if state_dir is None:
            self._begin(Session(start, asynchronous=asynchronous, stop=stop_daemon))
        else:
            self._begin(PersistentSession(start, state_dir, asynchronous=asynchronous))

    if TYPE_CHECKING:

        def awaited(self) -> Cluster[Async]: ...  # noqa: D102 - narrows the inherited return type
        def blocking(self) -> Cluster[Blocking]: ...  # noqa: D102

    # -- Dask's cluster interface ---------------------------------------------------------------------

    @property
    def scheduler_address(self) -> str:
        """The scheduler's address, for any Dask client."""
        return self.address

    @property
    def security(self) -> Security:
        """Dask's security object, for ``Client(cluster.address, security=cluster.security)``."""
        return self._session.connection_info.security

    @property
    def dashboard_link(self) -> str | None:
        """The URL of Dask's dashboard, if it is served; formatted by the setting ``distributed.dashboard.link``."""
        served = self._session.connection_info.dashboard
        if served is None or isinstance(self._session.connection_info, SchedulerAddress):
            return served
        from superlearner.cluster.dask_compat.clients import dashboard_link

        return dashboard_link(served)

    @property
    def dashboard(self) -> str | None:
        """An alias of `dashboard_link`."""
        if (link := self.dashboard_link) is None:
            _explain_missing_link()
            return None
        return _Link(link)

    def get_client(self) -> Client:
        """Return a Dask client for running tasks on this cluster; with ``asynchronous=True``, await it."""
        from superlearner.cluster.client.dask_client import ClusterClient

        return ClusterClient(self, asynchronous=self.asynchronous)

    @awaitable_if_async
    def scale(self, n: int) -> None:
        """Scale to `n` nodes and turn off `adapt`; sandboxes migrate off the nodes that stop.

        Raises
        ------
        Unsupported
            Another system started the cluster and controls its size.
        """
        if self._dask is not None:
            if not isinstance(n, Integral) or n < 0:
                raise InvalidSpec(f"n={n!r} must be a non-negative integer; nothing was changed.")
            return self._dask.scale(n)
        number = len(node_names(n))

        async def scale() -> None:
            self._session.adapting.cancel()
            await self._scale(number)

        return self._session.run(scale())

    def adapt(
        self,
        minimum: int = 1,
        maximum: int | None = None,
        *,
        interval: Duration = "1s",
        wait_count: int = 3,
        **options: Any,
    ) -> Any:
        """Scale automatically with Dask's task load, until `scale` or `close`; nodes with sandboxes are kept.

        A Dask cluster that was passed to `connect` uses its own ``adapt``, which receives the `options`.

        Parameters
        ----------
        minimum, maximum
            The bounds on the number of nodes.
        interval
            The time between checks.
        wait_count
            How many consecutive checks must find too many nodes before one is stopped.

        Raises
        ------
        Unsupported
            Another system started the cluster and controls its size; nothing was changed.
        """
        if self._dask is not None:
            known = {"minimum": minimum, "maximum": maximum, "interval": interval, "wait_count": wait_count}
            given = {key: value for key, value in known.items() if value is not None}
            if "interval" in given:  # passed as a number, because Dask reads ".5s" as 1.5 s
                given["interval"] = in_seconds(interval, "interval", "nothing was changed")
            if is_gateway(self.address):  # its server decides how often to check
                given = {key: given[key] for key in given.keys() & {"minimum", "maximum"}}
            return self._dask.adapt(**given, **options)
        if options:
            raise InvalidSpec(f"A local cluster does not support {', '.join(options)}; nothing was changed.")
        pause = in_seconds(interval, "interval", "nothing was changed")
        adaptation = Adaptation(minimum, maximum, pause, wait_count)

        async def adapt() -> None:
            transport = self._session.transport
            await transport.ask("check_scalable")
            self._session.adapting.cancel()
            work = adaptation.run(self.address, self.security, partial(transport.ask, "nodes"), self._scale)
            self._session.adapting = asyncio.create_task(work, name="superlearner-adapt")

        return self._session.run(adapt())

    @awaitable_if_async
    def uninstall(self) -> None:
        """Remove superlearner's plugins from a Dask cluster, whose scheduler and workers keep running.

        Sandboxes are saved to the ``state_dir`` and stopped; connecting again with that directory restores them. The
        connections of all clients end, including this one.

        Raises
        ------
        Unsupported
            There are sandboxes but no ``state_dir``, or superlearner started the cluster; nothing was changed.
        """
        from superlearner.cluster.control.install import uninstall

        return self._session.run(uninstall(self.address, self.security))

    @awaitable_if_async
    def backup(self, path: str | os.PathLike[str]) -> dict[str, str]:
        """Copy the state directory to the new directory `path` on the scheduler's machine, while the cluster runs.

        The copy is the state of one moment, with every change that was acknowledged before this call. It opens as a
        ``state_dir``. Durable replies wait for up to 2 s at a time. `path` appears only when the copy is whole.

        Returns
        -------
        dict
            Empty, unless a sandbox's newest state cannot be saved: then the reason, by id. Each is logged too.

        Raises
        ------
        InvalidSpec
            `path` exists, or is inside the state directory; no backup was made.
        Unsupported
            The cluster has no state directory, or uses object storage; no backup was made.
        """
        if not isinstance(path, str | os.PathLike) or not os.fspath(path):
            raise InvalidSpec(f"{path!r} is not the path of a new directory; no backup was made.")
        target = path_for_cluster(local_path(path, "The backup's path").expanduser())

        async def back_up() -> dict[str, str]:
            unsaved: dict[str, str] = await self._session.transport.ask("backup", path=target)
            for id, why in unsaved.items():
                logger.warning("superlearner: the backup lacks the newest state of %r: %s", id, why)
            return unsaved

        return self._session.run(back_up())

    async def _find_actor(self, name: str) -> Actor:
        actor = await super()._find_actor(name)
        if isinstance(self._session, PersistentSession):
            await self._session.check_again(name)
        return actor

    async def _scale(self, n: int) -> None:
        ask = self._session.transport.ask
        nodes = {node.name: node for node in await ask("nodes")}
        free = [name for name in GREEK if name not in nodes]
        await asyncio.gather(*(ask("add_node", node=name) for name in free[: max(0, n - len(nodes))]))
        # Drain the nodes with the fewest sandboxes; among ties, the last.
        order = sorted(nodes, key=lambda name: (-len(nodes[name].sandboxes), list(nodes).index(name)))
        for name in order[n:]:
            await ask("drain", node=name)


@overload
def connect(
    target: str | Client | DaskCluster | None = None,
    *,
    security: Security | None = None,
    nodes: NodesWanted | None = None,
    asynchronous: Blocking = False,
    state_dir: str | os.PathLike[str] | Literal[False] | None = None,
    storage_options: Mapping[str, Any] | None = None,
) -> Cluster[Blocking]: ...
@overload
def connect(
    target: str | Client | DaskCluster | None = None,
    *,
    security: Security | None = None,
    nodes: NodesWanted | None = None,
    asynchronous: Async,
    state_dir: str | os.PathLike[str] | Literal[False] | None = None,
    storage_options: Mapping[str, Any] | None = None,
) -> Cluster[Async]: ...
@overload
def connect(
    target: str | Client | DaskCluster | None = None,
    *,
    security: Security | None = None,
    nodes: NodesWanted | None = None,
    asynchronous: bool,
    state_dir: str | os.PathLike[str] | Literal[False] | None = None,
    storage_options: Mapping[str, Any] | None = None,
) -> Cluster[bool]: ...
def connect(
    target: str | Client | DaskCluster | None = None,
    *,
    security: Security | None = None,
    nodes: NodesWanted | None = None,
    asynchronous: bool = False,
    state_dir: str | os.PathLike[str] | Literal[False] | None = None,
    storage_options: Mapping[str, Any] | None = None,
) -> Cluster[Any]:
    """Connect to a cluster.

    Parameters
    ----------
    target
        None: the local cluster of this machine; if none is running, a new one is started, which outlives this process
        (``superlearner stop`` stops it), except from a sandbox. In a Dask task, None
        is the task's own cluster. A scheduler's address, a Dask client or a Dask cluster such as ``LocalCluster`` or
        ``GatewayCluster``: that cluster, whose scheduler and workers need superlearner installed.
    security
        Dask's security object, for a TLS address.
    nodes
        Nodes of a new local cluster, if one is started: their number, names, or names with labels.
    asynchronous
        Whether the methods of the cluster object return awaitables.
    state_dir
        For an existing Dask cluster: a directory shared by the scheduler and all workers, or ``"s3://bucket/prefix"``;
        no other cluster may use it. It stores sandboxes and checkpoints, so that they recover after the scheduler or
        the whole cluster stops, once a client connects with the same location. False accepts that they are lost when
        the scheduler stops. Until a client has chosen one or the other, the cluster refuses named durable actors,
        collections and durable sandboxes. A cluster without sandboxes can adopt a directory at any time.
    storage_options
        For an ``s3://`` location: ``key``, ``secret``, ``token``, ``endpoint_url`` and ``region_name`` as in Dask, or
        the options of obstore's ``S3Store``. What is omitted comes from the ``AWS_*`` variables or the role of each
        machine.

    Raises
    ------
    ClusterNotFound
        No scheduler responds at the address.
    Unsupported
        The scheduler, or every worker, lacks superlearner or has an incompatible version; nothing was changed there.
    InvalidSpec
        The arguments conflict, or `state_dir` is in use or cannot be used; nothing was changed.

    Notes
    -----
    In an actor's method, ``connect()`` reaches this machine's local cluster. To use another one there, pass its
    ``scheduler_address`` to the actor.

    Of Dask's ``storage_options``, these are supported:

    - ``key``, ``secret``, ``token``, ``anon``, ``endpoint_url``, ``requester_pays`` and ``use_ssl``;
    - in ``client_kwargs``: ``endpoint_url``, ``region_name``, the keys and ``verify``;
    - in ``config_kwargs``: ``s3.addressing_style``, ``proxies``, ``connect_timeout``, ``read_timeout`` and
      ``signature_version="s3v4"``;
    - in ``s3_additional_kwargs``: ``ServerSideEncryption``, ``SSEKMSKeyId``, ``BucketKeyEnabled``,
      ``SSECustomerKey``, ``ChecksumAlgorithm`` and ``RequestPayer``.

    The cache, block, pool and retry options of s3fs and botocore are ignored. For any other option, such as
    ``profile``, ``client_cert`` or ``ACL``, ``connect`` raises ``InvalidSpec`` and names it.

    The endpoint's scheme decides whether TLS is used; without an endpoint, it always is. ``use_ssl=True`` with an
    ``http://`` endpoint is refused. A path in ``verify`` must exist on the scheduler and the workers, and its
    certificates are trusted in addition to the system's. A long ``read_timeout`` applies only once a request has
    timed out.

    Examples
    --------
    Use the local cluster of this machine, and start it if necessary:

    >>> import superlearner as sl
    >>> cluster = sl.connect()  # doctest: +SKIP

    Use an existing Dask cluster, with state that survives its restart:

    >>> from distributed import Client
    >>> client = Client("tcp://scheduler:8786")  # doctest: +SKIP
    >>> cluster = sl.connect(client, state_dir="/shared/superlearner")  # doctest: +SKIP
    """
    refuse_simulated_connection()
    directory: StateChoice = False if state_dir is False else None
    if storage_options or (target is not None and state_dir not in (None, False)):
        from superlearner.cluster.storage.bucket import state_location

        directory = state_location(None if state_dir is False else state_dir, storage_options)
    if target is None:
        return _connect_here(nodes, asynchronous=asynchronous, state_dir=state_dir)
    from distributed import Client, Security
    from distributed.deploy.cluster import Cluster as DaskCluster

    from superlearner.cluster.control import install as foreign

    # Dask Gateway's clusters have the interface of Dask's, but not their base class.
    gateway_cluster = getattr(sys.modules.get("dask_gateway"), "GatewayCluster", DaskCluster)
    dask = cast("DaskCluster", target) if isinstance(target, (DaskCluster, gateway_cluster)) else None
    if dask is not None:
        if dask.scheduler_address in {None, "", "<Not Connected>"}:
            raise InvalidSpec(f"{target!r} has not been started; nothing was changed. Await it first.")
        address = str(dask.scheduler_address)
        keys = security or dask.security or Security()
    elif isinstance(target, Client):
        if target.asynchronous and not asynchronous:
            raise InvalidSpec(
                "This Dask client is asynchronous, and its event loop would be blocked; nothing was changed. Use "
                "await connect(client, asynchronous=True)."
            )
        address = str(target.scheduler.address)
        keys = target.security
    else:
        keys = security or Security()
        address = foreign.check_address(target, keys)
    join = partial(foreign.install, address, keys, directory)
    cluster: Cluster[Any] = Cluster.of(Session(join, asynchronous=asynchronous))
    cluster._dask = dask  # noqa: SLF001 - created here
    return cluster


def _connect_here(nodes: NodesWanted | None, *, asynchronous: bool, state_dir: object) -> Cluster[Any]:
    """Connect to the cluster of the running Dask task, or to the local cluster of this machine."""
    if state_dir is not None:
        raise InvalidSpec(
            "state_dir= is only for an existing Dask cluster; nothing was started. The local cluster has "
            "its own: set SUPERLEARNER_STATE_DIR to move it. For a cluster of your own, use Cluster(state_dir=...)."
        )
    if (worker := this_worker()) is not None:
        from superlearner.cluster.control import install as foreign

        there = scheduler_of(worker)
        join = partial(foreign.install, there.address, there.security)
        if asynchronous:
            return Cluster.of(Session(join, asynchronous=True))
        if running_loop() is not None:
            raise InvalidSpec(
                "connect() would block the event loop of this Dask worker; nothing was done. Use "
                "await connect(asynchronous=True)."
            )
        return Cluster.of(session_of(worker, join))
    if in_sandbox() and find_connection() is None:
        error = ClusterNotFound("No local cluster is running, and connect() cannot start one from a sandbox.")
        error.advice = (
            "Pass cluster.scheduler_address to the sandbox and connect to it; call actors through proxies."
        )
        raise error
    find = partial(async_launch.find_or_start, *_names_and_labels(nodes))
    return Cluster.of(Session(find, asynchronous=asynchronous))


def _names_and_labels(nodes: NodesWanted | None) -> tuple[list[str] | None, dict[str, dict[str, str]]]:
    """Return the names and labels of the nodes to start; None if the daemon should read them from the settings."""
    if nodes is None and not setting.is_loaded():
        return None, {}
    wanted = setting.get("nodes") if nodes is None else nodes
    return node_names(wanted), node_labels(wanted)
