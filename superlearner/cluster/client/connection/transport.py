"""A client's transport: one channel to the control plane, and one to each node that it calls.

``core/retry.py`` has the retry rules. A request that certainly had no effect (no connection, a stale epoch, a migrating
sandbox) is retried at the sandbox's current address until its timeout. One that was sent but got no response may have
taken effect, so it is retried only if it is idempotent or has a request id.
"""

import asyncio
import math
import os
from collections.abc import Callable
from contextlib import suppress
from typing import Any, NamedTuple, Protocol

from superlearner import setting
from superlearner._util.clocks import unix_time
from superlearner._util.protocol_version import PROTOCOL_VERSION
from superlearner._util.requester import requester
from superlearner._util.running_cell import CellLogger
from superlearner.cluster.client.connection.call_reports import report_retry
from superlearner.cluster.client.connection.cancelled_calls import is_cancelled, queued_in_client
from superlearner.cluster.client.connection.event_handlers import EventHandler, EventHandlers
from superlearner.cluster.client.connection.long_waits import LongWaits
from superlearner.cluster.client.connection.offer_handlers import OfferHandler, OfferHandlers
from superlearner.cluster.client.connection.origin import returned_by
from superlearner.cluster.client.connection.patience import dask_timeout
from superlearner.cluster.client.connection.routes import NodeRoutes
from superlearner.cluster.client.connection.send_order import Lane, OncePosition, Position
from superlearner.cluster.client.connection.unreachable_nodes import UnreachableNodes
from superlearner.cluster.client.output.output_streams import OutputStreams
from superlearner.cluster.client.output.sandbox_output import SandboxOutput
from superlearner.cluster.wire.addresses import EXEMPT, can_break, location
from superlearner.cluster.wire.certificates import raise_if_expired, why_expired
from superlearner.cluster.wire.channel import (
    CHANNEL_OP,
    CONTROL_OP,
    Channel,
    ChannelClosed,
    NotSent,
    Response,
    Waiter,
    has_control_plane,
)
from superlearner.cluster.wire.pool import ChannelPool
from superlearner.core.attribution import ATTRIBUTED_REQUESTS
from superlearner.core.durability.stamps import Stamps
from superlearner.core.health.links import Reading
from superlearner.core.history import Event
from superlearner.core.offers import Offer
from superlearner.core.retry import ambiguous_error, decide, is_ambiguous
from superlearner.core.snapshot.rows import ENDED, RECONNECTED, RECONNECTING
from superlearner.core.snapshot.serialization import event_from_plain
from superlearner.errors import (
    CallTimeout,
    ClusterClosed,
    ClusterNotFound,
    ClusterSilent,
    NoConnection,
    NoSandbox,
    SandboxDown,
    SuperlearnerError,
    Unsupported,
)
from superlearner.sandbox.payloads import payload
from superlearner.sandbox.payloads.parcel import Payload
from superlearner.sandbox.protocol.responses import outcome, unpack, unpack_reply
from superlearner.sandbox.protocol.statuses import OK

#: The verbs of the requests that a program sends to a process, as opposed to commands.
_CALLS = frozenset({"call", "once"})
logger = CellLogger(__name__)
#: Initial and maximum seconds between reconnects; the delay doubles while the scheduler has no control plane.
_RECONNECT_DELAY = 0.05
_MAX_RECONNECT_DELAY = 2.0
#: The fraction of a call's timeout for which the control plane may wait for a quorum, so that `NoQuorum` arrives first.
QUORUM_PATIENCE = 0.8
#: Requests that the control plane handles without waiting, so a timeout means that it is frozen.
_READ_VERBS = frozenset(
    {
        "hello",
        "status",
        "nodes",
        "sandboxes",
        "sandbox",
        "application",
        "outboxes",
        "spec",
        "events",
        "story",
        "snapshot",
        "recent_history",
        "metrics",
        "explain",
        "why_unplaced",
        "alerts",
        "health",
        "bottlenecks",
        "offers",
    }
)


class InstanceAddress(NamedTuple):
    """Where an instance of a sandbox runs."""

    #: The address of its node.
    address: str
    epoch: int


class NodeChannel(Protocol):
    """Carries requests to one node: a `Channel`, or direct calls within this process."""

    def post(self, verb: str, *fields: Any) -> None:
        """Send a message without a response; raise `ChannelClosed` if it cannot arrive."""

    async def request(
        self, verb: str, *fields: Any, deadline: float | None = None, limit: float | None = None
    ) -> Response:
        """Send a request and return its status and payload; raise `ChannelClosed` if the channel closes first."""


class NodeChannels(Protocol):
    """One channel per address."""

    def ready(self, address: str) -> NodeChannel | None:
        """Return the channel to `address` if it is open."""

    async def get(self, address: str) -> NodeChannel:
        """Return the open channel to `address`; raise OSError if it cannot be opened."""

    def prepare(self, address: str) -> None:
        """Open the channel to `address` in advance."""

    def abandon(self, address: str) -> None:
        """Abort the channel to a lost node immediately."""

    async def close(self) -> None:
        """Close every channel."""


class ClusterTransport:
    """The transport of `superlearner.Cluster`; it receives these `kinds` of events, by default all.

    A `persistent` transport waits for a busy or restarting control plane for as long as it takes. Any other gives up
    according to the setting ``connect-timeout``, or ``start-timeout`` while `is_guarded` says that it will be back.
    To a remote scheduler it reconnects for at least as long as Dask's client does.
    """

    def __init__(
        self,
        address: str,
        connection_args: dict[str, Any],
        nodes: NodeChannels | None = None,
        *,
        kinds: tuple[str, ...] | None = None,
        persistent: bool = False,
        is_guarded: Callable[[], bool] = lambda: False,
    ) -> None:
        self.address = self._exempt_address = address
        self._persistent = persistent
        self._is_guarded = is_guarded
        self._args = connection_args
        self._control: Channel | None = None
        #: The id of the cluster, once connected; None for local managers and simulations.
        self.cluster_id: str | None = None
        self._routes = NodeRoutes(address)
        self._unreachable: UnreachableNodes | None = None
        if nodes is None:
            nodes = ChannelPool(CHANNEL_OP, {"network": self._routes, **connection_args}, self._on_output)
            self._unreachable = UnreachableNodes(nodes, self._report_unreachable)
        self._nodes: NodeChannels = nodes
        self._output: OutputStreams | None = None
        self._long_waits = LongWaits(self.ask, self._routes.failures)
        self._kinds = kinds
        #: The last list of sandboxes, and the response body it was decoded from: the next one is often the same.
        self._listed: list[Any] = []
        self._listed_body: Any = None
        self._instance_addresses: dict[str, InstanceAddress] = {}
        self._lanes: dict[str, Lane] = {}
        #: The sandboxes that are being traced, once for each recording.
        self._traced: list[str] = []
        self.stamps = Stamps(os.urandom(8))
        #: Addresses of lost nodes, which a stale lookup response may still name.
        self._lost: set[str] = set()
        self._handlers = EventHandlers()
        self._offer_handlers = OfferHandlers()
        #: True once permanently closed: by `close`, a cluster stop, or a failed reconnect.
        self._ended = False
        #: Whether the scheduler responds, but has no control plane.
        self._uninstalled = False
        #: Whether a network or a tunnel may lie between this client and a Dask scheduler.
        self._is_remote = False
        self._reconnected = asyncio.Event()
        self._reconnecting: asyncio.Task[None] | None = None
        #: Last delivered event, and events buffered until the gap before them is filled.
        self._seq = 0
        self._buffered: list[Event] | None = None

    async def open(self) -> None:
        """Connect to the control plane; raise `ClusterNotFound` if it does not respond."""
        while True:
            try:
                await self._connect(setting.get("connect-timeout"))
                break
            except (OSError, TimeoutError) as error:
                if self._ended or not self._persistent:
                    raise_if_expired(self.address, error)
                    raise ClusterNotFound(
                        f"No superlearner cluster responds at {self.address} ({error}). "
                        "Check the address, and that the cluster is running."
                    ) from error
            await asyncio.sleep(_RECONNECT_DELAY)
        self._reconnecting = asyncio.create_task(self._keep_connected(), name="superlearner-link")

    async def _connect(self, timeout: float) -> None:
        control = await Channel.open(
            self.address, CONTROL_OP, self._args, timeout=timeout, on_push=self._on_push
        )
        try:
            async with asyncio.timeout(timeout):
                await self._on_hello(unpack(*await control.request("hello", payload.dumps({}))))
                # The control plane keeps this client's unnamed actors until its last attempt to reconnect is over.
                grace = self._patience() + timeout if self._is_remote else None
                await control.request("subscribe", self._kinds, grace)
        except BaseException:
            await control.close()
            raise
        self._control = control
        self._reconnected.set()

    async def _on_hello(self, hello: dict[str, Any]) -> None:
        """Check the control plane's protocol, and record its cluster's identity."""
        if hello.get("protocol") != PROTOCOL_VERSION:
            error = Unsupported(
                f"The cluster at {self.address} runs superlearner {hello.get('version')}, whose protocol is "
                "incompatible with this client's; nothing was changed."
            )
            if hello.get("protocol", 0) > PROTOCOL_VERSION:
                error.advice = f"Upgrade this client to superlearner {hello.get('version')}, then restart it."
            else:
                error.advice = (
                    "Restart the cluster with this client's version: for the local cluster, run "
                    "`superlearner stop --keep`, then connect again."
                )
            raise error
        if self.cluster_id not in {None, hello.get("cluster")}:
            # Before the id changes, so that the requests in flight notice the change.
            await self._nodes.close()
            self._seq = 0
        self.cluster_id = hello.get("cluster")
        self.stamps.era = hello.get("era", 0)
        self._routes.learn(hello)
        self._long_waits.enabled = hello.get("external", False)
        is_forwarded = self.cluster_id is not None and location(hello["address"]) != location(self.address)
        self._is_remote = hello.get("external", False) or is_forwarded
        # The same server, through a comm backend with exempt connections.
        if can_break(hello["address"]):
            scheme, _, _ = hello["address"].partition("://")
            self._exempt_address = f"{scheme}://{location(self.address)}"

    async def close(self) -> None:
        """Close every channel."""
        self._ended = True
        if self._unreachable is not None:
            self._unreachable.close()
        if self._reconnecting is not None:
            self._reconnecting.cancel()
            await asyncio.gather(self._reconnecting, return_exceptions=True)
        self._reconnected.set()  # no reconnect follows, so the requests that wait for one must fail
        await self._offer_handlers.close()
        if self._output is not None:
            await self._output.close()
        await self._nodes.close()
        if self._control is not None:
            await self._control.close()

    # -- Reconnecting to a restarted control plane ----------------------------------------------------

    async def _keep_connected(self) -> None:
        """Reconnect each time the control plane is restarted; it keeps its address and keys."""
        while not self._ended and self._control is not None:
            await self._control.wait_closed()
            self._reconnected.clear()
            self._instance_addresses.clear()
            self._buffered = []
            self._notify(RECONNECTING)
            self._ended = self._ended or not await self._reconnect()
            self._reconnected.set()
            if self._ended:
                self._notify(ENDED)
            else:
                await self._deliver_missed_events()
                await self._register_offers_again()
                self._notify(RECONNECTED)

    def _notify(self, kind: str) -> None:
        """Dispatch a connection state event."""
        self._handlers.dispatch(Event(kind, at=unix_time()))

    def _patience(self) -> float:
        """Return the seconds for which to try to reconnect."""
        own: float = 2 * setting.get("connect-timeout")
        return max(own, dask_timeout()) if self._is_remote else own

    async def _reconnect(self) -> bool:
        """Retry for as long as an outage or a restart of the control plane may take; return whether it succeeded."""
        timeout = setting.get("connect-timeout")
        loop = asyncio.get_running_loop()
        deadline = math.inf if self._persistent else loop.time() + self._patience()
        guarded_deadline = loop.time() + setting.get("start-timeout")
        pause = _RECONNECT_DELAY
        expired = None
        is_restoring = False
        attempted = loop.time()
        while not self._ended:
            # Dask's backoff within an attempt can miss a tunnel's return, so the last one begins after the deadline.
            is_late = (attempted if self._is_remote else loop.time()) >= deadline
            if is_late and (loop.time() >= guarded_deadline or not (is_restoring or self._is_guarded())):
                break
            attempted = loop.time()
            is_restoring = False
            try:
                left = deadline - attempted
                limit = left if self._is_remote and 0 < left < timeout else timeout
                self._uninstalled = not await self._has_control_plane(limit)
                if not self._uninstalled:
                    is_restoring = self._is_remote  # it serves no client until the old leases have expired
                    await self._connect(timeout)
                    return True
                pause = min(2 * pause, _MAX_RECONNECT_DELAY)
            except (OSError, TimeoutError) as error:
                pause = _RECONNECT_DELAY
                if expired is None and (expired := why_expired(error, self.address)):
                    logger.warning("superlearner: cannot reconnect to %s: %s", self.address, expired)
            except Unsupported as error:  # the cluster was upgraded
                logger.warning("superlearner: %s", error)
                return False
            await asyncio.sleep(pause)  # no event signals that it is back
        return False

    async def _has_control_plane(self, timeout: float) -> bool:
        # On a custom network, a scheduler always has a control plane.
        return "network" in self._args or await has_control_plane(self.address, self._args, timeout=timeout)

    async def _deliver_missed_events(self) -> None:
        """Fetch and deliver the events missed while disconnected, then the buffered ones."""
        assert self._control is not None
        try:
            # Not `ask`: it would wait for the reconnect that this is part of.
            answer = await self._control.request("events", payload.dumps({"since": self._seq}))
            missed: list[Event] = unpack(*answer)
        except ChannelClosed:
            return  # disconnected again: the next reconnect delivers the buffered events too
        except SuperlearnerError:
            missed = []
        held = self._buffered or []
        self._buffered = None
        wanted = (e for e in missed if self._kinds is None or e.kind in self._kinds)
        for event in sorted((*wanted, *held), key=lambda event: event.seq):
            if event.seq > self._seq:
                self._deliver(event)

    # -- The control plane ---------------------------------------------------------------------------

    @property
    def connected(self) -> bool:
        """Whether the channel to the control plane is open."""
        return self._control is not None and not self._control.closed

    @property
    def why_silent(self) -> str:
        """The message for an unresponsive control plane."""
        if self._uninstalled:
            return (
                f"the scheduler at {self.address} was restarted, and runs no sandboxes until a client "
                "connects to it with superlearner.connect()"
            )
        return f"the scheduler at {self.address} is not responding"

    def _closed_error(self) -> ClusterClosed:
        why = f": {self.why_silent}" if self._uninstalled else ""
        return ClusterClosed(f"The connection to the cluster at {self.address} is closed{why}.")

    async def ask(self, verb: str, **kwargs: Any) -> Any:
        """Send a request to the control plane; wait for its restart if it was killed."""
        if verb in ATTRIBUTED_REQUESTS:
            kwargs["by"] = requester.get()
        if verb == "create":  # it waits for the cluster's first worker
            with self._long_waits.watch(kwargs["spec"].id):
                return await self._ask(verb, kwargs)
        return await self._ask(verb, kwargs)

    async def _ask(self, verb: str, kwargs: dict[str, Any]) -> Any:
        while True:
            if not self.connected and not self._ended:
                await self._reconnected.wait()
            if self._ended or self._control is None:
                raise self._closed_error()
            limit = setting.get("connect-timeout") if verb in _READ_VERBS else None
            try:
                async with asyncio.timeout(limit):
                    status, body = await self._control.request(verb, payload.dumps(kwargs))
            except ChannelClosed as closed:
                self._reconnected.clear()
                _raise_local_error(closed, f"the control plane at {self.address}")
                if verb in _READ_VERBS or verb == "lookup":
                    continue  # reads can be repeated safely
                raise NoConnection(f"the control plane at {self.address}", "it has exited") from None
            except TimeoutError:
                raise ClusterSilent(
                    f"The control plane at {self.address} did not respond within {limit:g} s: "
                    "it is busy or frozen, or the machine is overloaded."
                ) from None
            if verb != "sandboxes" or status != OK:
                return unpack(status, body)
            if self._listed_body != body:
                self._listed = unpack(status, body)
                self._listed_body = body
            return list(self._listed)

    async def ask_exempt(self, verb: str, **kwargs: Any) -> Any:
        """Send a request to the control plane over a separate connection that is exempt from faults."""
        if self._ended:
            raise self._closed_error()
        try:
            channel = await Channel.open(
                self._exempt_address,
                CONTROL_OP,
                {**self._args, **EXEMPT},
                timeout=setting.get("connect-timeout"),
            )
            try:
                status, body = await channel.request(verb, payload.dumps(kwargs))
            finally:
                await channel.close()
        except OSError as error:
            raise NoConnection(f"the control plane at {self.address}", error) from None
        return unpack(status, body)

    def subscribe(self, handler: EventHandler, kind: str | None) -> Callable[[], None]:
        """Call `handler` with every new event; return a function that unsubscribes it."""
        return self._handlers.add(handler, kind)

    # -- Offers -----------------------------------------------------------------------------------------

    async def offer(self, offer: Offer, work: OfferHandler, *, replace: bool) -> None:
        """Register an offer, again after each reconnect; raise `OfferTaken` if another client has its name or place."""
        before = self._offer_handlers.keep(offer, work)  # first: a request may arrive immediately
        try:
            await self.ask("offer", by=self._offer_handlers.by, offer=offer, replace=replace)
        except BaseException:
            self._offer_handlers.forget(offer.name, before)
            raise

    async def _register_offers_again(self) -> None:
        for offer in self._offer_handlers:
            fields = {"by": self._offer_handlers.by, "offer": offer, "replace": False}
            try:
                assert self._control is not None
                unpack(*await self._control.request("offer", payload.dumps(fields)))
            except ChannelClosed:
                return  # disconnected again: the next reconnect registers them
            except SuperlearnerError as error:  # another client has taken the name or place
                logger.warning("superlearner: %s is no longer offered: %s", offer.name, error)
                self._offer_handlers.forget(offer.name)

    async def withdraw(self, name: str) -> None:
        """Withdraw an offer."""
        self._offer_handlers.forget(name)
        await self.ask("withdraw_offer", by=self._offer_handlers.by, name=name)

    def _on_push(self, message: tuple[str, Any]) -> None:
        kind, plain = message
        if kind == "carry_out" and self._control is not None:
            self._offer_handlers.carry_out(self._control, *plain)
        elif kind == "event":
            self.on_event(event_from_plain(plain))
        elif kind == "era":
            self.stamps.era = plain

    def on_event(self, event: Event) -> None:
        """Deliver a new event, once those before it are delivered."""
        if self._buffered is not None:
            self._buffered.append(event)
        else:
            self._deliver(event)

    def _deliver(self, event: Event) -> None:
        self._seq = max(self._seq, event.seq)
        if event.kind == "cluster_stopped":
            self._ended = True
        elif event.kind == "node_lost":
            self._abandon(event.detail.get("address"))
        elif event.kind == "node_joined":
            self._lost.discard(str(event.detail.get("address")))
        if event.sandbox is not None and event.epoch is not None:
            place = self._instance_addresses.get(event.sandbox)
            if place is not None and place.epoch < event.epoch:
                del self._instance_addresses[event.sandbox]
        self._handlers.dispatch(event)

    def _abandon(self, address: Any) -> None:
        """Abort the channel to a lost node, so that no call waits for a timeout."""
        self._lost.add(address)
        self._nodes.abandon(address)
        for sandbox, place in list(self._instance_addresses.items()):
            if place.address == address:
                del self._instance_addresses[sandbox]

    def _report_unreachable(self, readings: dict[str, Reading]) -> None:
        if self._control is not None and self.connected:  # the next reading repeats it
            self._control.post("unreachable", [(address, *reading) for address, reading in readings.items()])

    # -- Sandboxes -------------------------------------------------------------------------------------

    def send_output_to(self, output: SandboxOutput) -> None:
        """Deliver what is printed by the sandboxes that `output` follows."""
        self._output = output.streams = OutputStreams(
            output, self.ask, self._nodes.get, self._instance_addresses
        )
        self.subscribe(self._output.on_event, None)

    def _on_output(self, message: tuple[str, str, int, bytes]) -> None:
        assert self._output is not None  # nodes push only on request
        self._output.receive(*message)

    def start_tracing(self, sandbox: str) -> None:
        """Ask a sandbox to report its messages, ahead of this client's next one."""
        self._traced.append(sandbox)
        place = self._instance_addresses.get(sandbox)
        if place is not None and (channel := self._nodes.ready(place.address)) is not None:
            self._post_trace(sandbox, place, channel)

    def stop_tracing(self, sandbox: str) -> None:
        """Undo `start_tracing`; the sandbox stops when the request expires."""
        self._traced.remove(sandbox)

    def _post_trace(self, sandbox: str, place: InstanceAddress, channel: NodeChannel) -> None:
        with suppress(ChannelClosed):  # the next connection repeats it
            channel.post("instance", sandbox, place.epoch, "trace", b"", None)

    def _position(self, verb: str, sandbox: str, target: Any) -> Position:
        if verb == "once":
            return OncePosition(self._lanes, sandbox, target, self.stamps)
        return Position(self._lanes, sandbox, target)

    def submit(self, waiter: Waiter, verb: str, sandbox: str, target: Any, body: Payload) -> Position:
        """Try to send a request now, once and without a timeout; if that fails, its position has no `place`."""
        position = self._position(verb, sandbox, target)
        place = self._instance_addresses.get(sandbox)
        channel = None if place is None else self._nodes.ready(place.address)
        if place is not None and isinstance(channel, Channel) and position.take(place):
            channel.submit(waiter, verb, sandbox, place.epoch, position.target, body, None)
        else:
            position.queue()
        return position

    async def request(
        self,
        verb: str,
        sandbox: str,
        target: Any,
        body: Payload,
        *,
        timeout: float | None,
        idempotent: bool = False,
        position: Position | None = None,
        attempt: Response | BaseException | None = None,
    ) -> Any:
        """Send a request to a sandbox at its current address, and return the response.

        Requests to one sandbox arrive in order. To continue one from `submit`, pass its `position`, and the outcome of
        its `attempt` if it was sent.

        Raises `CallTimeout` after `timeout` seconds (None: no limit), `NoConnection` if the connection broke after the
        request was sent, or any error from the sandbox or the called process.
        """
        deadline = None if timeout is None else asyncio.get_running_loop().time() + timeout
        stale: InstanceAddress | None = None
        first = attempt is None
        doubt = False
        deaths = 0
        position = position or self._position(verb, sandbox, target)
        try:
            while True:
                # Fast path: address and channel are known, so only the response is awaited.
                place = None if stale is not None else self._instance_addresses.get(sandbox)
                channel = None if place is None else self._nodes.ready(place.address)
                try:
                    if attempt is not None:
                        place = position.place
                        response = attempt
                        attempt = None
                        if isinstance(response, BaseException):
                            raise response
                        status, answer = response
                    elif first and place is not None and channel is not None and position.take(place):
                        first = False
                        status, answer = await channel.request(
                            verb, sandbox, place.epoch, position.target, body, timeout, limit=timeout
                        )
                    else:
                        first = False
                        async with asyncio.timeout_at(deadline):
                            patience = None if timeout is None else QUORUM_PATIENCE * timeout
                            with queued_in_client(may_have_run=doubt):
                                place, channel = await self._connect_in_turn(
                                    position, sandbox, stale, patience
                                )
                        status, answer = await channel.request(
                            verb, sandbox, place.epoch, position.target, body, timeout, deadline=deadline
                        )
                except NotSent:
                    stale = place  # safe to send elsewhere
                    continue
                except ChannelClosed as closed:
                    _raise_local_error(closed, _named(sandbox, target))
                    stale = place
                    doubt = True
                    position.failed("closed")
                    if decide("closed", idempotent=idempotent and not is_cancelled()) == "unknown":
                        raise NoConnection(_named(sandbox, target), self._why_closed(place)) from None
                    report_retry()
                    continue
                except TimeoutError as error:
                    if isinstance(error, SuperlearnerError):
                        raise
                    raise CallTimeout(_named(sandbox, target), timeout) from None
                if status == OK:
                    return self._unpack(verb, OK, answer, sandbox, None)
                ended = outcome(status, answer)
                position.failed(ended)
                doubt = doubt or is_ambiguous(ended)
                if ended == "died":
                    deaths += 1
                match decide(ended, idempotent=idempotent and not is_cancelled(), deaths=deaths):
                    case "elsewhere":
                        stale = place
                    case "again":  # the node holds the request until the new OS process runs
                        stale = None
                    case _:
                        return self._unpack(verb, status, answer, sandbox, _named(sandbox, target))
                if is_ambiguous(ended):
                    report_retry()
        except SuperlearnerError as error:
            if doubt and error.definite:
                raise ambiguous_error(error, _named(sandbox, target)) from error
            raise
        finally:
            position.finish()

    def _unpack(self, verb: str, status: int, body: Any, sandbox: str, target: str | None) -> Any:
        if verb in _CALLS:
            return returned_by(self, unpack_reply, status, body, sandbox, target)
        return returned_by(self, unpack, status, body, target)

    async def _connect_in_turn(
        self, position: Position, sandbox: str, stale: InstanceAddress | None, patience: float | None
    ) -> tuple[InstanceAddress, NodeChannel]:
        """Connect as `connect_to_sandbox` does, and wait until the request would overtake no earlier one."""
        position.queue()
        cluster = self.cluster_id
        place, channel = await self.connect_to_sandbox(sandbox, stale, patience)
        while not position.take(place):
            if self._instance_addresses.get(sandbox) == place:
                with self._long_waits.watch(sandbox):
                    await position.wait()
            if self.cluster_id != cluster:
                raise cluster_replaced(sandbox)
            if self._instance_addresses.get(sandbox) != place:
                place, channel = await self.connect_to_sandbox(sandbox, None, patience)
        return place, channel

    async def post(self, verb: str, sandbox: str, target: Any, body: Payload) -> None:
        """Send a message without a response to a sandbox at its current address.

        Raises `NoQuorum`, `SandboxDown` or `NoConnection` if it could not be sent within ``superlearner.call-timeout``.
        """
        stale: InstanceAddress | None = None
        deadline: float | None = None
        while True:
            place = None if stale is not None else self._instance_addresses.get(sandbox)
            channel = None if place is None else self._nodes.ready(place.address)
            if place is None or channel is None:
                limit = setting.get("call-timeout")
                deadline = deadline or asyncio.get_running_loop().time() + limit
                try:
                    async with asyncio.timeout_at(deadline):
                        place, channel = await self.connect_to_sandbox(
                            sandbox, stale, QUORUM_PATIENCE * limit
                        )
                except TimeoutError:
                    raise await self._not_sent(sandbox, target, limit) from None
            try:
                channel.post(verb, sandbox, place.epoch, target, body, None)
            except ChannelClosed:
                stale = place
            else:
                return

    def _why_closed(self, place: InstanceAddress | None) -> str:
        if self._ended:
            return "the connection to the cluster was closed"
        if place is not None and place.address in self._lost:
            return "its node is gone"
        return "the network or its node failed"

    async def _not_sent(self, sandbox: str, target: Any, limit: float) -> SuperlearnerError:
        status = (await self.ask("sandbox", sandbox=sandbox)).status
        if status not in {"running", "suspended"}:
            return SandboxDown(sandbox, status)
        error = NoConnection(_named(sandbox, target), f"its node cannot be reached within {limit:g} s")
        error.definite = True
        error.advice = "Nothing was sent."
        return error

    async def connect_to_sandbox(
        self, sandbox: str, stale: InstanceAddress | None, patience: float | None = None
    ) -> tuple[InstanceAddress, NodeChannel]:
        """Return the address of a sandbox, other than `stale`, and the open channel to its node.

        `patience`: seconds for which the control plane may wait for a quorum.
        """
        cluster = self.cluster_id
        with self._long_waits.watch(sandbox):
            while True:
                place = await self._locate(sandbox, stale, patience)
                if self.cluster_id != cluster:
                    raise cluster_replaced(sandbox)
                try:
                    channel = await self._nodes.get(place.address)
                except OSError:
                    stale = place
                    continue
                if sandbox in self._traced:
                    self._post_trace(sandbox, place, channel)
                return place, channel

    async def _locate(
        self, sandbox: str, stale: InstanceAddress | None, patience: float | None
    ) -> InstanceAddress:
        if stale is not None:
            if self._instance_addresses.get(sandbox) == stale:
                del self._instance_addresses[sandbox]
        elif (known := self._instance_addresses.get(sandbox)) is not None:
            return known
        while True:
            # A plain tuple: the control plane may run another release, which cannot unpickle this class.
            found = await self.ask("lookup", sandbox=sandbox, stale=stale and tuple(stale), patience=patience)
            _, address, epoch, *_, standby_nodes = found
            stale = InstanceAddress(address, epoch)
            if address not in self._lost:
                for standby in standby_nodes:
                    if standby not in self._lost:
                        self._nodes.prepare(standby)
                self._instance_addresses[sandbox] = stale
                if self._output is not None:
                    self._output.open(sandbox, address)
                return stale


def cluster_replaced(sandbox: str) -> NoSandbox:
    """Return the error for a call to a sandbox whose cluster is no longer the one at the scheduler's address."""
    error = NoSandbox(sandbox)
    error.advice = (
        "Its cluster is gone: the scheduler was restarted without its state_dir, or the address now leads to another "
        "cluster. Use cluster.actor(...) to get a proxy for the new cluster."
    )
    return error


def _raise_local_error(closed: ChannelClosed, target: str) -> None:
    """Raise if this process could not handle what it received: a retry would fail in the same way."""
    if (error := closed.__cause__) is not None:
        raise NoConnection(target, f"this process could not handle a message: {error!r}") from error


def _named(sandbox: str, target: Any) -> str:
    return sandbox if target is None else f"{sandbox}/{target}"
