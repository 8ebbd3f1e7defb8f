"""The interface to sandboxes, groups and nodes that all managers share."""

from __future__ import annotations

import asyncio
import itertools
import threading
from collections.abc import Callable, Coroutine, Generator, Mapping
from contextlib import suppress
from functools import cached_property
from typing import TYPE_CHECKING, Any, NoReturn, Self, TypeAlias, cast, get_args, overload

from superlearner import setting
from superlearner._util.call_mode import Async, Blocking, HasMode, Mode, awaitable_if_async
from superlearner._util.durations import Duration, in_seconds, optional_timeout, wait_seconds
from superlearner._util.node_names import GREEK
from superlearner._util.signatures import shows, typed_as
from superlearner.cluster.client.actors import deliveries
from superlearner.cluster.client.actors import options as actor_options
from superlearner.cluster.client.actors.collection import Collection, Entity
from superlearner.cluster.client.actors.collection_declaration import CollectionDeclaration, new_shard
from superlearner.cluster.client.actors.entity_access import EntityAccess
from superlearner.cluster.client.actors.failed_calls import (
    FailedCalls,
    Holders,
    find,
    find_all,
    find_and_retry,
)
from superlearner.cluster.client.actors.new_actor import NewActor
from superlearner.cluster.client.actors.proxy import Actor
from superlearner.cluster.client.actors.session_calls import SessionCalls
from superlearner.cluster.client.chaos import Chaos
from superlearner.cluster.client.connection import validation
from superlearner.cluster.client.connection.call_reports import report_creation
from superlearner.cluster.client.connection.session import Session, Steps
from superlearner.cluster.client.connection.validation import split_target
from superlearner.cluster.client.live_snapshot import LiveSnapshot
from superlearner.cluster.client.offers import Offers
from superlearner.cluster.client.option_types import Declarations
from superlearner.cluster.client.sandboxes import options as sandbox_options
from superlearner.cluster.client.sandboxes.declaration import Declaration
from superlearner.cluster.client.sandboxes.first_shard import FirstShard
from superlearner.cluster.client.sandboxes.handle import SandboxHandle
from superlearner.cluster.client.sandboxes.names import Filters, find_shards, id_in
from superlearner.cluster.client.sandboxes.options import (
    accepted_of,
    if_exists_of,
    sandbox_spec,
    spec_options,
)
from superlearner.cluster.wire.addresses import location, plain_address
from superlearner.core.childspec import Strategy, choice
from superlearner.core.durability.failed_calls import NO_END, Cursor
from superlearner.core.durability.shards import EntityFilter, validate_shards
from superlearner.core.event_kinds import validate_filter, validate_kind
from superlearner.core.health.alerts import Alert, AlertState
from superlearner.core.health.bottlenecks import Bottlenecks
from superlearner.core.health.scores import ClusterScore
from superlearner.core.history import Event, Story
from superlearner.core.info import (
    ClusterStatus,
    GroupInfo,
    Location,
    Migration,
    NodeInfo,
    NodeSurvey,
    PlacementRow,
    SandboxInfo,
    SandboxStatus,
)
from superlearner.core.message_reports import TRACED
from superlearner.core.sandbox_references import Referent, SandboxLike
from superlearner.core.scheduling.rebalance import Suggestion
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.spec import GroupSpec, Resources, validate_id
from superlearner.errors import (
    InvalidSpec,
    NoProcess,
    NotDurable,
    SandboxExists,
    SuperlearnerError,
)
from superlearner.otp import as_application
from superlearner.otp.application import to_send
from superlearner.sandbox.actors.held_actors import held_actors
from superlearner.sandbox.actors.server import ActorClass, Describe, described_by
from superlearner.sandbox.payloads import payload

if TYPE_CHECKING:
    from superlearner.arsenal import Ops
    from superlearner.views.replay.recording import Recording

#: None, without making callers test for it; as in typeshed.
MaybeNone: TypeAlias = Any
#: Seconds to wait for an actor to describe itself before falling back to its stored application.
_DESCRIBED_WITHIN = 1.0
ABOUT_DASHBOARD = "For the live view in a notebook, write sl.dashboard(cluster)."


class Sandbox(SandboxHandle[Mode]):
    """A handle to one sandbox, returned by a manager's `create_sandbox` and `sandbox`.

    It stores only the id, so it stays valid when the sandbox is restarted or migrated. Processes are addressed by
    registered name or by pid.

    >>> sandbox = cluster.sandbox("shop")            # doctest: +SKIP
    >>> sandbox.call("counter", "increment")         # doctest: +SKIP
    1
    """

    @property
    def cluster(self) -> Manager[Mode]:
        """The sandbox's cluster or other manager, over the same connection."""
        manager: type[Manager[Mode]] = self._session.manager
        return manager.of(self._session)

    def __sandbox__(self) -> Referent:
        session = self._session.original
        address = None if session.closed else location(session.transport.address)
        return Referent(self.id, session.cluster_id, address)


class Manager(HasMode[Mode]):
    """Manages sandboxes; the base of `Cluster`, `LocalSandboxManager` and `DualSandboxManager`."""

    #: Whether its nodes and sandboxes are OS processes, not simulated ones.
    real = True
    #: For the layers below, which know the manager's class only through its session.
    _handle_class = Sandbox

    @classmethod
    def of(cls, session: Session) -> Self:
        """Create a manager for an existing session; user code calls `superlearner.connect`."""
        manager = cls.__new__(cls)
        manager._begin(session)  # noqa: SLF001
        return manager

    def _begin(self, session: Session) -> None:
        self._session = session
        session.manager = type(self)
        #: Fault injection: `superlearner.cluster.client.chaos.Chaos`.
        self.chaos: Chaos[Mode] = Chaos(session)
        #: Handlers that clients run for each other: `superlearner.cluster.client.offers.Offers`.
        self.offers = Offers(session)
        #: The snapshot that all views share: `superlearner.cluster.client.live_snapshot.LiveSnapshot`.
        self.live_snapshot: LiveSnapshot = session.live_snapshot or LiveSnapshot(session)
        session.live_snapshot = self.live_snapshot
        if not session.asynchronous:
            session.open_blocking()

    # -- Connection -------------------------------------------------------------------------------

    @property
    def asynchronous(self) -> bool:
        """Whether the methods return awaitables."""
        return self._session.asynchronous

    @property
    def address(self) -> str:
        """The scheduler's address, for any Dask client; without a scheduler, a unique name of this manager."""
        return plain_address(self._session.transport.address)

    @property
    def dashboard(self) -> str | None:
        """Only a `Cluster` has this link. For the live view of any manager, use `superlearner.dashboard`."""
        raise AttributeError(f"A {type(self).__name__} has no attribute 'dashboard'. {ABOUT_DASHBOARD}")

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self._session}>"

    def _repr_mimebundle_(self, include: Any = None, exclude: Any = None) -> dict[str, Any]:
        """Display the live dashboard in a notebook."""
        from superlearner.views.cluster_display import displayed

        return displayed(self)

    def __reduce__(self) -> NoReturn:
        name = type(self).__name__
        raise TypeError(
            f"a {name} cannot be sent to another process: pass an actor's proxy instead; to create actors there, "
            "connect with sl.connect(get_client()); in a GenServer, use call('sandbox/process', ...)"
        )

    def __await__(self) -> Generator[Any, None, Self]:
        return self.__aenter__().__await__()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    async def __aenter__(self) -> Self:
        await self._session.open()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._session.close()

    @awaitable_if_async
    def close(self) -> None:
        """Close the connection. If this object started a local cluster, stop it and all its sandboxes."""
        return cast("None", self._session.close()) if self.asynchronous else self._session.close_blocking()

    # -- Monitoring ----------------------------------------------------------------------------------

    @awaitable_if_async
    def status(self) -> ClusterStatus:
        """Return a summary: nodes, health, quorum, findings and firing alerts. Print it to see what is wrong."""
        return self._session.ask("status")

    @awaitable_if_async
    def snapshot(self) -> ClusterSnapshot:
        """Return a snapshot of the whole cluster: nodes, sandboxes, process trees, groups, faults and alerts.

        It has the same read-only methods as `Cluster`. To keep it current, call ``snapshot.after(event)`` with each
        event that `subscribe` delivers from now on.

        >>> snapshot = cluster.snapshot()                              # doctest: +SKIP
        >>> snapshot.tree("shop").children[0].status                   # doctest: +SKIP
        'waiting'
        """
        return self._session.ask("snapshot")

    @awaitable_if_async
    def nodes(self) -> list[NodeInfo]:
        """Return all nodes sorted by name, including those that are down.

        Examples
        --------
        >>> [node.name for node in cluster.nodes()]                             # doctest: +SKIP
        ['alpha', 'beta', 'gamma']
        """
        return self._session.ask("nodes")

    @awaitable_if_async
    def sandboxes(self, node: str | None = None, status: str | None = None) -> list[SandboxInfo]:
        """Return the sandboxes sorted by id, optionally filtered by node or status; an unknown node logs a warning.

        Parameters
        ----------
        node
            The name of a node.
        status
            A status such as ``"running"`` or ``"failed"``.

        Raises
        ------
        InvalidSpec
            There is no such status.

        Examples
        --------
        >>> [info.id for info in cluster.sandboxes(node="alpha")]               # doctest: +SKIP
        ['shop']
        """
        if status is not None:
            choice(status, "status", get_args(SandboxStatus))
        return self._session.run(Filters(self._session).ask("sandboxes", node=node, status=status))

    def sandbox(self, id: SandboxLike) -> Sandbox[Mode]:
        """Return a handle to a sandbox; its methods raise `NoSandbox` if there is none with that id.

        Parameters
        ----------
        id
            The id or handle of a sandbox, or the name or proxy of an actor.

        Examples
        --------
        >>> cluster.sandbox("shop").info().status                               # doctest: +SKIP
        'running'
        """
        id = id_in(self._session, id)
        if not isinstance(id, str):
            raise InvalidSpec(f"The sandbox id {id!r} is not valid: pass a string such as 'shop-1'.")
        self._session.state_warnings.watch(id)
        self._session.state_warnings.release_edits(id)
        return Sandbox(self._session, id)

    @awaitable_if_async
    def whereis(self, target: SandboxLike | Entity) -> Location | MaybeNone:
        """Return the location of a sandbox or of a named process; None if it is not running.

        Parameters
        ----------
        target
            A sandbox's id, handle or proxy, or ``"sandbox/process"`` for a process with a registered name. The proxy
            of an entity stands for its shard.

        Returns
        -------
        Location or None
            Its ``node``, ``epoch`` and ``pid``. For a sandbox, ``pid`` is the id of its OS process.

        Raises
        ------
        InvalidSpec
            It is a collection, whose shards each have their own location.

        Examples
        --------
        >>> cluster.whereis("shop/counter").node                                # doctest: +SKIP
        'alpha'
        >>> cluster.whereis("shop/unknown") is None                             # doctest: +SKIP
        True
        """
        if isinstance(target, Entity):
            target = target._collection._shard_for(target._key)  # noqa: SLF001
        target = id_in(self._session, target)
        if not isinstance(target, str):
            raise InvalidSpec(f'{target!r} is not a valid name: use "sandbox" or "sandbox/process".')
        return self._session.run(self._whereis(target))

    @awaitable_if_async
    def explain_placement(self, /, what: Any = None, **options: Any) -> list[PlacementRow]:
        """Return the placement score that each node would get for a sandbox now, best first.

        Parameters
        ----------
        what
            An application or `Resources`; None for a sandbox without requirements.
        **options
            The options of `create_sandbox`, such as ``placement="uniform"``.
        """
        if isinstance(what, Resources):
            options["resources"] = what
        elif what is not None and not isinstance(what, str):
            as_application(what)  # raises the same error as create_sandbox
        return self._session.ask("explain", spec=sandbox_spec("explained", b"", spec_options(options)))

    @awaitable_if_async
    def events(
        self,
        since: int = 0,
        kind: str | None = None,
        sandbox: SandboxLike | None = None,
        *,
        node: str | None = None,
        limit: int | None = None,
    ) -> list[Event]:
        """Return events from the cluster's event log, oldest first.

        Parameters
        ----------
        since
            Return only events with a higher sequence number (``seq``).
        kind, sandbox, node
            Return only events of this kind, of this sandbox, or on this node.
        limit
            Return at most this many: the oldest that match.

        Raises
        ------
        InvalidSpec
            There is no such kind of event.

        Examples
        --------
        >>> [event.sandbox for event in cluster.events(kind="sandbox_started")] # doctest: +SKIP
        ['shop']
        """
        validate_filter(since, kind, limit)
        id = id_in(self._session, sandbox)
        return self._session.run(
            Filters(self._session).ask("events", since=since, kind=kind, sandbox=id, node=node, limit=limit)
        )

    @awaitable_if_async
    def story(self, sandbox: SandboxLike) -> Story:
        """Return a sandbox's events and their causes in time order; print the result to read it.

        Parameters
        ----------
        sandbox
            The id or handle of a sandbox, or the name or proxy of an actor.

        Examples
        --------
        >>> print(cluster.story("shop"))                                        # doctest: +SKIP
           +0.000 s  sandbox_created           alpha:1
           ...
           +0.150 s  sandbox_started           alpha:1
        """
        return self._session.run(self._story(self.sandbox(sandbox).id))

    @awaitable_if_async
    def survey(self, timeout: Duration = 3.0) -> dict[str, NodeSurvey]:
        """Query all nodes concurrently for what they run; nodes that do not respond in time are marked."""
        return self._session.ask("survey", timeout=wait_seconds(timeout))

    @awaitable_if_async
    def metrics(self) -> dict[str, list[dict[str, Any]]]:
        """Return the newest samples of each node, oldest first (by default 100, one every 2 s).

        Notes
        -----
        A sample's ``"sandboxes"`` has these metrics of each sandbox's calls, besides its ``memory`` and ``cpu``:

        - ``answered`` and ``errors``: totals since it started on this node; ``calls`` and ``error_rate``: per second;
        - ``p50``, ``p99`` and the maximum ``latency`` since the previous sample, in seconds;
        - ``queue``: messages that have not started, and ``blocking``: the method that they wait behind;
        - ``in_flight``: calls without a reply, and ``oldest``: the age of the first, in seconds;
        - while timers are running, ``timer_age``: the seconds since the first of them began;
        - if it has used stored calls or steps, ``outbox``: how many are pending, ``outbox_steps`` of them steps; and of
          the oldest, ``outbox_call``, ``outbox_age`` in seconds and the last ``outbox_error``.
        """
        return self._session.ask("metrics")

    @awaitable_if_async
    def health(self) -> ClusterScore:
        """Return health scores from 0 to 100 for the cluster, its nodes and its sandboxes, with advice."""
        return self._session.ask("health")

    @awaitable_if_async
    def bottlenecks(self) -> Bottlenecks:
        """Return the resources of nodes and sandboxes that are nearly exhausted or have a queue."""
        return self._session.ask("bottlenecks")

    @awaitable_if_async
    def alerts(self, state: AlertState | None = None) -> list[Alert]:
        """Return the alerts that are pending or firing, then the most recently resolved ones.

        Alerts cover lost and unsaved state, unreachable nodes, exhausted resources, full queues, failed sandboxes, and
        repeated failures. To receive them as they fire, subscribe to the events:
        ``cluster.subscribe(handler, kind="alert_firing")``.

        Parameters
        ----------
        state
            Return only the alerts that are ``"pending"``, ``"firing"`` or ``"resolved"``.

        Notes
        -----
        ``unsaved_state`` fires when:

        - a state cannot be pickled, or would not load;
        - a GenServer keeps data on ``self`` instead of in its state;
        - the state directory cannot be written or synced;
        - the changes of finished calls are unsaved for 10 s, or five times the checkpoint interval if that is longer;
        - a thread or task survives a reload.

        ``lost_state`` fires when:

        - a sandbox falls back to older or fresh state;
        - a process restarts fresh in a durable sandbox;
        - a reload stops a process that has a state, or a restore does not start it;
        - an actor loses data outside its state, one of its hooks fails, or it drops a timer that has failed;
        - an actor is destroyed, reset or restored with pending or failed calls, or deletes failed calls at its limit;
        - an actor restarts after a long method has kept the changes of earlier calls unsaved for more than the
          checkpoint interval plus 1 s;
        - a durable sandbox with ``fsync=False`` is restored after a power cut;
        - a sandbox of an earlier run cannot be restored, or only with the code from before its last reload.

        An alert fires after its rule's waiting period, and again if it escalates from warning to critical. A planned
        worker shutdown raises one only if a node or a sandbox still has no worker after 30 s. The state directory
        raises a warning below 200 MiB of free space, and a critical alert once writes fail.

        Examples
        --------
        >>> from superlearner.testing import VirtualCluster
        >>> with VirtualCluster() as cluster:
        ...     _ = cluster.chaos.pause_node("alpha")
        ...     cluster.sleep(10)
        ...     [(alert.rule, alert.about) for alert in cluster.alerts("firing")]
        [('node_failure', 'alpha')]
        """
        if state is not None:
            choice(state, "state", get_args(AlertState))
        return self._session.run(self._alerts(state))

    @awaitable_if_async
    def acknowledge_alert(self, id: str, by: str, note: str | None = None) -> Alert:
        """Acknowledge an alert; it keeps firing while its cause lasts.

        Raises
        ------
        NoAlert
            The alert is not pending or firing; nothing was changed.
        """
        return self._session.ask("acknowledge", alert=id, by=by, note=note)

    def subscribe(self, handler: Callable[[Event], None], kind: str | None = None) -> Callable[[], None]:
        """Call `handler` with each new event, optionally of one kind; return a function that unsubscribes it.

        The handler runs on the thread (or loop) that serves the connection. It must not block or call blocking
        methods of the cluster; put the event on a queue instead.
        """
        if not callable(handler):
            raise InvalidSpec(f"{handler!r} is not callable; nothing was subscribed.")
        validate_kind(kind)
        return self._session.transport.subscribe(handler, kind)

    def record(self) -> Recording:
        """Return a context manager that records its block; a notebook shows it live, and then as a replay.

        The sandboxes that the block creates or calls are traced until about ten seconds after it. Its end waits a few
        seconds for unanswered calls and for the last events. An exception is raised as usual, below the replay.

        Raises
        ------
        InvalidSpec
            The cluster is asynchronous; nothing is recorded.

        Examples
        --------
        >>> with cluster.record() as run:                                       # doctest: +SKIP
        ...     bank.deposit(5).result()
        >>> print(run)                                                          # doctest: +SKIP
        """
        from superlearner.views.replay.block_recording import BlockRecording

        return BlockRecording(cast("Manager[Blocking]", self))  # it refuses an asynchronous one

    def wait(self, happened: threading.Event, timeout: Duration) -> bool:
        """Wait until a handler given to `subscribe` has set `happened`; return False after `timeout` seconds.

        Unlike ``happened.wait(timeout)`` this also advances the virtual time of a simulated cluster.
        """
        if timeout is not None:
            timeout = in_seconds(timeout, "timeout", "no time has passed")
        return self._session.runner.wait(happened, timeout)

    def time(self) -> float:
        """Return the cluster's monotonic time in seconds (virtual in a simulation); never an awaitable."""
        return self._session.time()

    def clock(self) -> float:
        """An alias of `time`."""
        return self.time()

    @awaitable_if_async
    def sleep(self, seconds: Duration) -> None:
        """Let the cluster run for a duration; a simulated cluster advances its virtual time instead of waiting.

        Parameters
        ----------
        seconds
            A number of seconds, a string with a unit, or a ``timedelta``.

        Examples
        --------
        >>> cluster.sleep(0.5)                                                  # doctest: +SKIP
        >>> cluster.sleep("500ms")                                              # doctest: +SKIP
        """
        return self._session.sleep(seconds)

    @awaitable_if_async
    def wait_for_deliveries(self, timeout: Duration | None = None) -> None:
        """Wait until every stored call and step in the cluster has run, including those that they cause.

        It first waits for this connection's unfinished calls to durable actors, which may store more. It does not wait
        for a call whose delay has yet to end. A call that has raised or was dropped counts as done; see `failed_calls`.

        Parameters
        ----------
        timeout
            Seconds, a string with a unit, or a ``timedelta``; None means no limit.

        Raises
        ------
        CallTimeout
            Calls are still pending, or a sender is down; the message says which. Their delivery continues.

        Examples
        --------
        >>> ann.pay(bob, 30)  # it calls sl.call_later(0, bob.deposit, 30)      # doctest: +SKIP
        >>> cluster.wait_for_deliveries(timeout=10)                             # doctest: +SKIP
        """
        in_flight = self._actor_calls().in_flight
        return self._session.run(deliveries.wait_for_all(self._session, in_flight, optional_timeout(timeout)))

    @awaitable_if_async
    def failed_calls(
        self, actor: SandboxLike | Collection | Entity | None = None, *, skip_unreadable: bool = False
    ) -> FailedCalls[Mode]:
        """List the stored calls, steps and timers of durable actors that have raised, were skipped or were dropped.

        Each has ``retry()`` and ``discard()``, and the list's own ``retry()`` retries all that are safe to repeat.
        Listing also works while a holder hangs.

        Parameters
        ----------
        actor
            Only the calls that this actor or collection holds: those that have failed in it, and those that it has
            dropped. For an entity: the calls to and from it, whichever actor holds them.
        skip_unreadable
            Whether to leave out the actors that cannot be read now, and name them in the list's ``unreadable``.

        Raises
        ------
        NoSandbox
            There is no such actor.
        SandboxDown
            An actor that may hold failed calls could not be read within 5 s.

        Examples
        --------
        >>> cluster.failed_calls("mailer").retry()                              # doctest: +SKIP
        <Retries: 30 retried, 0 skipped>
        """
        holders: Holders = None
        wanted = None
        if isinstance(actor, Entity):
            wanted = EntityFilter(actor._collection._name, actor._key)  # noqa: SLF001
        elif isinstance(actor, Collection):
            holders = actor._shard_ids()  # noqa: SLF001
        elif actor is not None:
            id = self.sandbox(actor).id
            holders = id if isinstance(actor, str) else [id]  # only a name also stands for a collection
        return self._session.run(find_all(self._session, holders, wanted, skip_unreadable=skip_unreadable))

    @property
    def _entities(self) -> EntityAccess:
        return EntityAccess(self._session)

    def _some_failed_calls(
        self, actor: str | None, cursor: Cursor, limit: int, max_size: int, entities: EntityFilter | None
    ) -> Any:
        return self._session.run(find(self._session, actor, cursor, limit, max_size, entities))

    def _retry_failed_calls(
        self, actor: str | None, end: int = NO_END, entities: EntityFilter | None = None
    ) -> Any:
        return self._session.run(find_and_retry(self._session, actor, end, entities))

    # -- Operations ------------------------------------------------------------------------------------

    @cached_property
    def ops(self) -> Ops[Mode]:
        """Every operation of the arsenal as a method: `superlearner.arsenal.Ops`."""
        from superlearner.arsenal import Ops  # loads pydantic, so imported only on use

        return Ops(self)

    def awaited(self) -> Manager[Async]:
        """Return the same manager with awaitable methods, for code that runs on its loop."""
        return cast("Manager[Async]", self.of(self._session.awaited()))

    def blocking(self) -> Manager[Blocking]:
        """Return the same open manager with blocking methods, for threads other than its event loop's."""
        return cast("Manager[Blocking]", self.of(self._session.blocking()))

    @overload
    def run[T](self: Manager[Blocking], work: Coroutine[Any, Any, T]) -> T: ...
    @overload
    def run[T](self: Manager[Async], work: Coroutine[Any, Any, T]) -> Coroutine[Any, Any, T]: ...
    @overload
    def run[T](self, work: Coroutine[Any, Any, T]) -> Any: ...
    def run(self, work: Coroutine[Any, Any, Any]) -> Any:
        """Run a coroutine, which may use `awaited`, on this manager's loop; an asynchronous manager returns it."""
        return self._session.run(work)

    @awaitable_if_async
    def note(self, event: Event) -> None:
        """Add an operation's event to the event log."""
        return self._session.ask("note", event=event)

    # -- Sandboxes ---------------------------------------------------------------------------------------

    @awaitable_if_async
    @typed_as(Declarations.create_sandbox)
    @shows(sandbox_options.OPTIONS)
    def create_sandbox(self, /, id: str, app: Any, **options: Any) -> Sandbox[Mode]:
        """Start an application in a new sandbox; return once it is running.

        Parameters
        ----------
        id
            A unique id: letters, digits, ``_`` and ``-``.
        app
            A supervisor spec, a behaviour class, or an import path ``"package.module:name"``. Code defined in a
            notebook cell, or in a module beside the notebook, is sent by value.
        durable
            Whether a reply waits until its effect is stored: short for ``Checkpoint(durability="reply")``.
        if_exists
            What to do if the id is in use, instead of raising `SandboxExists`. ``"replace"`` validates the new spec,
            then deletes the old sandbox with its state. ``"reload"`` keeps the state, and applies the code and the
            options that differ, as for `actor`.
        accept_edits
            With ``if_exists="reload"``: the classes whose edits are meant, as for `SandboxHandle.reload`.
        **options
            ``node="auto"``, ``placement="least_loaded"``, ``resources=Resources(...)``,
            ``checkpoint=Checkpoint(...)``, ``restart="permanent"``, ``max_restarts=3``, ``max_seconds=5.0``,
            ``start_timeout=30.0``, ``shutdown=5.0``, ``labels={}``, ``node_selector={}``, ``anti_affinity={}``,
            ``group=None``, ``on_unresponsive="report"`` (or ``"restart"``), ``unresponsive_after=5.0``,
            ``workers=None``, ``worker_resources=None``, ``env=None``: see `superlearner.core.spec.SandboxSpec`.

        Returns
        -------
        Sandbox
            A handle that stays valid when the sandbox restarts or migrates.

        Raises
        ------
        InvalidSpec, SandboxExists, UnknownNode, NoPlacement, StartFailed
            Nothing was created.

        Examples
        --------
        >>> app = sl.supervisor([sl.child(Counter, name="counter")])            # doctest: +SKIP
        >>> shop = cluster.create_sandbox("shop", app, node="alpha")            # doctest: +SKIP
        >>> shop.call("counter", "increment")                                   # doctest: +SKIP
        1
        """
        validate_id(id, "sandbox id")
        application = to_send(app)
        fields = spec_options(options)
        spec = sandbox_spec(id, validation.serialized_application(application), fields)
        declaration = Declaration(
            self._session,
            spec,
            application,
            options.keys(),
            if_exists_of(options),
            accepted=accepted_of(options),
        )
        return self._session.run_steps(self._declare_sandbox(declaration, fields))

    @awaitable_if_async
    def destroy_sandbox(self, id: SandboxLike) -> None:
        """Stop a sandbox permanently and delete its checkpoints; return once cleanup is complete.

        Parameters
        ----------
        id
            The id or handle of a sandbox, or the name or proxy of an actor.

        Examples
        --------
        >>> cluster.destroy_sandbox("shop")                                     # doctest: +SKIP
        """
        id = id_in(self._session, id)
        self._session.state_warnings.watch(id)
        return self._session.ask("destroy", sandbox=id)

    @awaitable_if_async
    def restart_sandbox(self, id: SandboxLike) -> SandboxInfo:
        """Restart a sandbox's OS process from its newest checkpoint; this also starts one that has failed."""
        return self._session.ask("restart", sandbox=id_in(self._session, id))

    @awaitable_if_async
    def migrate_sandbox(self, id: SandboxLike, node: str = "auto") -> Migration:
        """Migrate a sandbox with its state. On failure it keeps running on its node, and `MoveFailed` is raised.

        Parameters
        ----------
        id
            The id or handle of a sandbox, or the name or proxy of an actor.
        node
            The name of the target node, or ``"auto"`` to choose one by the sandbox's placement strategy.

        Returns
        -------
        Migration
            Its ``source`` and ``target``, and the seconds for which callers had to ``pause``.

        Notes
        -----
        For an async handler of a GenServer, the migration waits 20 s for the reply. After that it proceeds, and the
        call raises. It does the same for a deferred reply, or a method with ``__checkpoint_at_await__``, but gives it
        5 s.

        Examples
        --------
        >>> cluster.migrate_sandbox("shop", "beta").target                      # doctest: +SKIP
        'beta'
        """
        return self._session.ask("move", sandbox=id_in(self._session, id), node=node)

    @awaitable_if_async
    def call(
        self,
        target: str,
        request: Any,
        timeout: Duration | None = None,
        *,
        idempotent: bool = False,
        request_id: str | None = None,
    ) -> Any:
        """Call a process named ``"sandbox/process"``: `Sandbox.call`.

        Parameters
        ----------
        target
            The sandbox's id and the process's registered name, joined by a slash.
        request, timeout, idempotent, request_id
            As for `Sandbox.call`.

        Examples
        --------
        >>> cluster.call("shop/counter", "increment")                           # doctest: +SKIP
        1
        """
        sandbox, process = split_target(target)
        return self.sandbox(sandbox).call(
            process, request, timeout, idempotent=idempotent, request_id=request_id
        )

    @awaitable_if_async
    def cast(self, target: str, message: Any) -> None:
        """Cast to a process named ``"sandbox/process"``: `Sandbox.cast`.

        Parameters
        ----------
        target
            The sandbox's id and the process's registered name, joined by a slash.
        message
            The argument of its ``handle_cast``.

        Examples
        --------
        >>> cluster.cast("shop/counter", "reset")                               # doctest: +SKIP
        """
        sandbox, process = split_target(target)
        return self.sandbox(sandbox).cast(process, message)

    # -- Actors ------------------------------------------------------------------------------------------

    @awaitable_if_async
    @typed_as(actor_options.Signature.actor)
    @shows(actor_options.DEFAULTS, keeps=True)
    def actor(self, what: Any, /, *args: Any, **keywords: Any) -> Actor:
        """Create an actor from an ordinary class, or look one up by name; return its `Actor` proxy.

        An actor is a sandbox with one process that runs an object of the class. By default its methods run one
        at a time; plain ones in a thread, so that they may block. An exception reaches the caller, and the actor keeps
        running. If its OS process or its node dies, it recovers from its last checkpoint without running ``__init__``
        again. By default it is durable: that checkpoint has the effect of every call that has returned.

        Parameters
        ----------
        what
            A class, a function that returns the object, or the name of an existing actor. With a
            ``functools.partial``, all `keywords` are options.
        *args
            Positional arguments for the class.
        **keywords
            Keyword arguments for the class: all keywords that are not options. The main options follow; the others
            include those of `create_sandbox`, such as ``checkpoint``, ``resources`` and ``node``.
        name
            Its name, which is also its sandbox's id. An unnamed actor lives while its creator holds the proxy, and
            until the calls sent to it are done; a named one stays until ``destroy_sandbox(name)``.
        durable
            Whether a result is returned only once its effect is durably stored. A call whose connection breaks
            is then retried, and takes effect once; otherwise it raises, and may have taken effect.
            It is True unless ``checkpoint`` sets ``every``, ``messages`` or ``durability="interval"``.
            Without a ``state_dir`` all replicas can be lost; calls then raise `StateLost`.
        max_concurrency
            How many calls may run concurrently. Above 1, async methods interleave at their ``await``, and checkpoints
            wait until none is running. It requires ``durable=False``.
        get_if_exists
            Whether to return the actor called `name` as it is, if there is one. A warning names the code, options and
            literal arguments that differ. With ``durable=True``, one that is not durable raises `InvalidSpec`.
        if_exists
            ``"replace"`` deletes an actor of that name with its state, and starts afresh. ``"reload"`` keeps its
            state, and reloads its code if that differs, without running ``__init__``; so other arguments raise
            `ReloadFailed`. It restarts the actor to apply the options that are passed and differ, except ``node``.
            Another ``group``, or giving up durability, raises `InvalidSpec`. Reload only in the one program that owns
            the actor.
        accept_edits
            With ``if_exists="reload"``: the classes whose edits are meant, as for `SandboxHandle.reload`, and the
            parameters whose new arguments are only to be recorded.

        Returns
        -------
        Actor
            A proxy: method calls return futures, and attribute reads return values.

        Raises
        ------
        InvalidSpec, SandboxExists, NoPlacement
            Nothing was created. An exception from ``__init__`` is re-raised here, after cleanup.
        StartFailed
            ``__init__`` timed out; nothing was created.
        NoSandbox, NoProcess
            There is no actor with that name.

        Notes
        -----
        ``__init__`` may take ``start_timeout`` seconds, 300 by default. As in Dask, ``workers=`` also takes addresses
        and host names, ``allow_other_workers=True`` makes it a preference, and ``resources={"GPU": 1}`` reserves worker
        resources. To reserve those and also limit the actor with ``resources=Resources(...)``, pass them as
        ``worker_resources``.

        A keyword that could be meant for either the actor or the class, such as ``name``, raises ``InvalidSpec``: bind
        the class's arguments with ``functools.partial``. A few options, such as ``env`` and ``workers``, instead go to
        a class that has a parameter of that name.

        A client program has at most 250 calls in flight to a durable actor and queues the rest; raise
        ``request-ids.limit`` if more than four programs call one actor at that rate.

        Examples
        --------
        >>> counter = cluster.actor(Counter, 41, name="counter")                # doctest: +SKIP
        >>> counter.increment().result()                                        # doctest: +SKIP
        42
        >>> cluster.actor("counter").n                                          # doctest: +SKIP
        42
        """
        if isinstance(what, str) and not args and not keywords:
            return self._session.run(self._find_actor(what))
        new = NewActor.of(what, args, keywords)
        return self._session.run_steps(self._declare_actor(new))

    @awaitable_if_async
    def actors(
        self, what: type | str, /, *, name: str | None = None, shards: int | None = None, **options: Any
    ) -> Collection:
        """Declare a collection, with one durable object for each key, or look one up by name; return its proxy.

        The objects, or *entities*, share a fixed number of durable actors, the *shards*. A shard holds its entities in
        memory. Each entity runs one method at a time, and the others run while that is at an ``await``. An entity
        reaches the others only through stored calls; see `superlearner.collection`.

        Parameters
        ----------
        what
            A class, or the name of an existing collection. The first call of an entity runs ``what(key)``.
        name
            The collection's name, of up to 52 characters. It stays until its ``destroy()``.
        shards
            The number of shards, from 1 to 256; by default 8, or that of the existing collection. It cannot change.
        **options
            ``if_exists``, ``accept_edits`` and ``get_if_exists``, as for `actor`. Its other options, such as
            ``resources``, apply to each shard. A reload is tried on all shards, and then goes shard by shard. It
            is never rolled back; declaring again finishes it.

        Returns
        -------
        Collection
            ``collection[key]`` is the proxy of an entity. A key is a string or an integer.

        Raises
        ------
        InvalidSpec
            The class has a hook or does not take a key, or the collection has another number of shards.
        SandboxExists
            The name is taken, and there is neither ``if_exists`` nor ``get_if_exists``.
        NoSandbox
            There is no such collection, or one of its shards was destroyed.

        Examples
        --------
        >>> carts = cluster.actors(Cart, name="carts", shards=8)                # doctest: +SKIP
        >>> carts["ann@example.org"].add("tea").result()                        # doctest: +SKIP
        1
        """
        if isinstance(what, str) and name is None and not options:
            validate_shards(shards)
            return self._session.run(self._collection(what, shards).find())
        new = new_shard(what, name, shards, options)
        return self._session.run_steps(self._collection(new.id, shards).apply(new))

    # -- Groups ------------------------------------------------------------------------------------------

    @awaitable_if_async
    def create_group(
        self,
        id: str,
        strategy: Strategy = "one_for_one",
        *,
        max_restarts: int = 3,
        max_seconds: Duration = 60.0,
    ) -> GroupInfo:
        """Create a group: sandboxes that are supervised together, as the children of a supervisor are.

        ``create_sandbox(..., group=id)`` adds members; they start in the order of their creation. When a member
        exits or its node is lost, the strategy decides which other members stop, in reverse order, and which restart,
        in order, from their newest checkpoints. The group handles every exit of an OS process, so the
        members' own ``max_restarts`` do not apply.

        Parameters
        ----------
        id
            A unique id.
        strategy
            ``"one_for_one"``, ``"one_for_all"`` or ``"rest_for_one"``.
        max_restarts, max_seconds
            The group's restart intensity. Beyond it the group gives up: all members are stopped and ``failed`` until
            `restart_group`. Lost nodes do not count.

        Raises
        ------
        InvalidSpec, GroupExists
            Nothing was created.
        """
        spec = GroupSpec(id, strategy, max_restarts, max_seconds)
        return self._session.ask("create_group", spec=spec)

    @awaitable_if_async
    def groups(self) -> list[GroupInfo]:
        """Return all groups sorted by id, each with its members in start order."""
        return self._session.ask("groups")

    @awaitable_if_async
    def group(self, id: str) -> GroupInfo:
        """Return one group; raise `NoGroup` if there is none with that id."""
        return self._session.ask("group", group=id)

    @awaitable_if_async
    def restart_group(self, id: str) -> GroupInfo:
        """Stop all members and start them in order; this also starts a group that has failed.

        Returns once all are running. If one cannot start, the group fails and `GroupFailed` is raised.
        """
        return self._session.ask("restart_group", group=id)

    @awaitable_if_async
    def destroy_group(self, id: str) -> None:
        """Destroy the members of a group in reverse order, then the group; return once cleanup is complete."""
        return self._session.ask("destroy_group", group=id)

    # -- Nodes -------------------------------------------------------------------------------------------

    @awaitable_if_async
    def add_node(self, name: str | None = None, labels: Mapping[str, str] | None = None) -> NodeInfo:
        """Start another node of a local cluster, optionally with labels; return once it has joined.

        By default, it is named after the first free letter of the Greek alphabet.
        """
        return self._session.run(self._add_node(name, labels))

    @awaitable_if_async
    def remove_node(self, name: str) -> None:
        """Stop a node of a local cluster permanently; its sandboxes are checkpointed and restart elsewhere.

        Callers wait meanwhile. A call that takes more than 2 s is aborted; `drain` waits for it instead.
        A node that is down can be removed from any cluster, so that it no longer counts for the quorum.
        """
        return self._session.ask("remove_node", node=name)

    @awaitable_if_async
    def drain(self, name: str) -> list[str]:
        """Migrate all sandboxes off a node, then stop it permanently; return the ids of the migrated sandboxes.

        Without this, Dask refuses to retire a worker that holds actors.

        Parameters
        ----------
        name
            The name of the node.

        Raises
        ------
        UnknownNode, NoQuorum
            Nothing was changed.
        DrainFailed
            A sandbox could not be migrated. The node keeps running; completed migrations are not undone.

        Examples
        --------
        >>> cluster.drain("alpha")                                              # doctest: +SKIP
        ['shop']
        """
        return self._session.ask("drain", node=name)

    @awaitable_if_async
    def rebalance(self, *, dry_run: bool = True) -> list[Suggestion]:
        """Return the migrations that would balance the load across nodes; with ``dry_run=False``, execute them.

        Raises
        ------
        MoveFailed, NoPlacement, NoQuorum
            A migration failed: the earlier ones are complete, and the later ones were not attempted.
        """
        return self._session.ask("rebalance", dry_run=dry_run)

    # -- Implementation ---------------------------------------------------------------------------------

    async def _add_node(self, name: str | None, labels: Mapping[str, str] | None) -> Any:
        ask = self._session.transport.ask
        if name is None:
            taken = {node.name for node in await ask("nodes")}
            numbered = (f"node-{number}" for number in itertools.count(len(GREEK) + 1))
            name = next(free for free in itertools.chain(GREEK, numbered) if free not in taken)
        return await ask("add_node", node=name, labels=labels)

    def _declare_sandbox(self, declaration: Declaration, options: dict[str, Any]) -> Steps[Sandbox[Mode]]:
        spec = declaration.spec
        yield from declaration.apply(lambda: self._create_sandbox(spec.id, spec.application, options))
        return Sandbox(self._session, spec.id)

    def _declare_actor(self, new: NewActor, first_shard: FirstShard | None = None) -> Steps[Actor]:
        new = yield new.resolved(self._session.transport.ask)
        application = new.application()
        spec = sandbox_spec(new.id, validation.serialized_application(application), new.options)
        declaration = Declaration(
            self._session,
            spec,
            application,
            new.passed,
            new.if_exists,
            first_shard,
            new.accepted,
            requires_durable=new.durable and not new.is_durable_by_default,
        )
        actor = yield from declaration.apply(lambda: self._make_actor(new, spec.application))
        if actor is None:
            actor = yield self._find_actor(new.id)
        return actor

    def _collection(self, name: str, shards: int | None) -> CollectionDeclaration:
        return CollectionDeclaration(self._session, name, shards, self._declare_actor, self._find_actor)

    async def _create_sandbox(
        self, id: str, application: bytes, options: dict[str, Any], *, expects_state_dir: bool = True
    ) -> Sandbox[Mode]:
        spec = sandbox_spec(id, application, options)
        if expects_state_dir:
            await self._session.state_warnings.check_state_dir(spec, self._session.transport.ask)
        await self._session.state_warnings.check_limits(spec, self._session.transport.ask)
        self._session.state_warnings.watch(id)
        await report_creation(self._session.transport, spec.id)
        self._session.output.follow_new(id, is_traced=TRACED in spec.labels)
        try:
            await self._session.transport.ask("create", spec=spec)
        except SandboxExists:
            await self._session.state_warnings.recall_loss(id, self._session.transport.ask)
            raise
        finally:
            await self._session.output.catch_up(id)
        return Sandbox(self._session, id)

    async def _make_actor(self, new: NewActor, application: bytes) -> Actor:
        if new.must_exist:
            raise SandboxExists(new.id)
        if new.named:
            return await self._start_actor(new, application, {})
        owner = self._actor_calls().owner
        reference = held_actors.reference(new.id)  # stands in for the proxy while __init__ runs
        try:
            actor = await self._start_actor(new, application, await owner.register(new.id))
        except BaseException:
            owner.release(new.id, "its creation failed")
            raise
        finally:
            del reference
        owner.release_with(actor, new.id)
        return actor

    async def _start_actor(self, new: NewActor, application: bytes, labels: Mapping[str, str]) -> Actor:
        labels = {**new.options.get("labels", {}), **labels}
        options = {**new.options, "start_timeout": new.start_timeout, "labels": labels}
        try:
            await self._create_sandbox(
                new.id, application, options, expects_state_dir=not new.is_durable_by_default
            )
        except SandboxExists as error:
            error.advice = new.advice_if_taken()
            raise
        try:
            return await self._running_actor(new.id)
        except BaseException as error:
            with suppress(NotDurable):  # keep the original error
                await asyncio.shield(self._session.transport.ask("destroy", sandbox=new.id))
            if isinstance(error, NotDurable):
                error.definite = True
                error.advice = new.advice_if_unsaved(error.reason)
            raise

    async def _find_actor(self, name: str) -> Actor:
        """Return an actor's proxy, even while it is busy or cannot run."""
        self._session.output.follow(name)
        running = asyncio.create_task(self._running_actor(name))
        try:
            done, _ = await asyncio.wait([running], timeout=_DESCRIBED_WITHIN)
            described = None if done else await self._stored_description(name)
            actor = await running if described is None else self._proxy(name, described)
        except NoProcess as error:
            if error.code == NoProcess.code:  # the sandbox exists
                error.hint = (
                    f"Sandbox {name!r} does not run an actor. cluster.sandbox({name!r}) returns its handle."
                )
            raise
        finally:
            running.cancel()
        await self._session.state_warnings.catch_up(name, self._session.transport.ask)
        return actor

    async def _running_actor(self, name: str) -> Actor:
        """Return an actor's proxy once it responds, or re-raise the error from its ``__init__``."""
        kind, body, *_ = await self._actor_calls().call_actor(name, Describe(), None)
        described = payload.loads(body, "the actor")
        if kind == "error":
            raise described
        return self._proxy(name, described)

    async def _stored_description(self, name: str) -> ActorClass | None:
        """Describe an actor from its stored application; None if it is not an actor or cannot be loaded here."""
        application = await self._session.transport.ask("application", sandbox=name)
        try:
            return described_by(payload.loads(application, "the application"))
        except Exception:
            return None

    def _proxy(self, name: str, described: ActorClass) -> Actor:
        calls = self._actor_calls()
        return Actor(name, described, location(self._session.transport.address), calls, calls.cluster_id)

    def _actor_calls(self) -> SessionCalls:
        return SessionCalls.of(self._session)

    async def _whereis(self, target: str) -> Location | None:
        sandbox, slash, process = target.partition("/")
        try:
            info = await self._session.transport.ask("sandbox", sandbox=sandbox)
            if not slash:
                return Location(info.node, info.epoch, info.pid) if info.node else None
            body = payload.dumps(((process,), {}))
            pid = await self._session.transport.request(
                "command", sandbox, "whereis", body, timeout=setting.get("call-timeout")
            )
        except SuperlearnerError as error:
            if error.code == "no_sandbox" and (shards := await find_shards(self._session, sandbox)):
                raise InvalidSpec(
                    f"{sandbox!r} is a collection, whose shards each have their own location. Pass the id of one, "
                    f"such as {str(shards[0])!r}, or the proxy of an entity."
                ) from None
            if error.code in {"no_sandbox", "sandbox_failed", "no_process"}:
                return None
            raise
        return None if pid is None else Location(info.node, info.epoch, str(pid))

    async def _alerts(self, state: AlertState | None) -> list[Alert]:
        found = await self._session.transport.ask("alerts")
        return [alert for alert in found if state in {None, alert.state}]

    async def _story(self, sandbox: str) -> Story:
        return Story(await Filters(self._session).ask("story", sandbox=sandbox))
