"""The transport of a dual manager: sends each request to the cluster or to this machine.

A request goes where its sandbox runs. While a sandbox is promoted, its requests wait, and then go to the cluster.
The events of both are merged into one log with its own sequence numbers.
"""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Any

from superlearner.cluster.client.connection.event_handlers import EventHandler
from superlearner.cluster.client.connection.offer_handlers import OfferHandler
from superlearner.cluster.client.connection.transport import ClusterTransport
from superlearner.cluster.client.output.sandbox_output import SandboxOutput
from superlearner.cluster.local.node import LOCAL
from superlearner.cluster.local.promotion import Promotion
from superlearner.cluster.local.transport import LocalTransport
from superlearner.cluster.local.transport_pair import TransportPair
from superlearner.cluster.storage.connection_file import ConnectionInfo, SchedulerAddress
from superlearner.core.history import Event
from superlearner.core.info import ClusterStatus, Migration, SandboxInfo
from superlearner.core.offers import Offer
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.spec import SandboxSpec
from superlearner.errors import (
    CallTimeout,
    ClusterClosed,
    ClusterNotFound,
    MoveFailed,
    NoConnection,
    NoQuorum,
    NoSandbox,
    SandboxExists,
)
from superlearner.sandbox.payloads.parcel import Payload


class DualTransport:
    """The transport of a `DualSandboxManager`; `find` raises `ClusterNotFound` if no cluster responds."""

    #: Its sandboxes migrate between this machine and the cluster, so their proxies are not bound to either.
    cluster_id = None

    def __init__(
        self, local: LocalTransport, find: Callable[[], Awaitable[ConnectionInfo | SchedulerAddress]]
    ) -> None:
        self._transports = TransportPair(local, find)
        self._local = local
        self._promotions = self._transports.promotions
        #: Sandboxes that were promoted from here and now run in the cluster.
        self._promoted: set[str] = set()
        self._creating: set[str] = set()

    @property
    def address(self) -> str:
        """The last known address of the cluster; until one is found, that of the local manager."""
        return self._transports.address

    @property
    def why_silent(self) -> str:
        """The message for an unresponsive control plane."""
        return f"the cluster at {self.address} is not responding"

    async def open(self) -> None:
        """Start the local manager, and connect to the cluster if it is reachable."""
        await self._transports.open()

    async def close(self) -> None:
        """Stop the local sandboxes, and close the connection to the cluster."""
        await self._transports.close()

    def subscribe(self, handler: EventHandler, kind: str | None) -> Callable[[], None]:
        """Call `handler` with every new event of both; return a function that unsubscribes it."""
        return self._transports.handlers.add(handler, kind)

    def send_output_to(self, output: SandboxOutput) -> None:
        """Deliver what is printed by the sandboxes that `output` follows."""
        self._transports.send_output_to(output)

    # -- Locating sandboxes ----------------------------------------------------------------------------

    def _is_local(self, sandbox: str) -> bool:
        """Return whether a sandbox runs here; after its promotion the local copy exists until it has stopped."""
        return self._local.holds(sandbox) and sandbox not in self._promoted

    async def _wait_promoted(self, sandbox: str) -> None:
        while (finished := self._promotions.get(sandbox)) is not None:
            await finished.wait()

    async def _transport_to(self, sandbox: str) -> ClusterTransport:
        """Return the transport to a sandbox; wait for its promotion to end."""
        await self._wait_promoted(sandbox)
        if self._is_local(sandbox):
            return self._local
        may_be_there = (
            self._transports.known or sandbox in self._local.plane.undecided or sandbox in self._promoted
        )
        remote = await self._transports.cluster(retry=True)
        if remote is not None:
            return self._local if self._is_local(sandbox) else remote
        if may_be_there:
            raise ClusterNotFound(
                f"There is no sandbox {sandbox!r} on this machine, and the cluster that may have it is not "
                f"responding: {self._transports.missing}"
            )
        raise NoSandbox(sandbox)

    def _moved_since(self, sandbox: str, transport: ClusterTransport | None) -> bool:
        """Return whether a sandbox that was not found through `transport` is being promoted, or has been."""
        return transport is self._local and (sandbox in self._promoted or sandbox in self._promotions)

    # -- Messages --------------------------------------------------------------------------------------

    async def request(
        self,
        verb: str,
        sandbox: str,
        target: Any,
        body: Payload,
        *,
        timeout: float | None,
        idempotent: bool = False,
    ) -> Any:
        """Like `ClusterTransport.request`, routed to wherever the sandbox runs."""
        loop = asyncio.get_running_loop()
        began = loop.time()
        while True:
            left = None if timeout is None else max(0.0, began + timeout - loop.time())
            transport = None
            try:
                async with asyncio.timeout(left):
                    transport = await self._transport_to(sandbox)
                left = None if timeout is None else max(0.0, began + timeout - loop.time())
                return await transport.request(
                    verb, sandbox, target, body, timeout=left, idempotent=idempotent
                )
            except NoSandbox:
                if not self._moved_since(sandbox, transport):
                    raise
            except CallTimeout as error:
                raise CallTimeout(error.target, timeout) from error.__cause__
            except TimeoutError:
                raise CallTimeout(f"{sandbox}/{target}", timeout) from None

    async def post(self, verb: str, sandbox: str, target: Any, body: Payload) -> None:
        """Send a one-way message to wherever the sandbox runs."""
        await self._ask_owner(sandbox, lambda transport: transport.post(verb, sandbox, target, body))

    # -- Requests to the control planes ----------------------------------------------------------------

    async def ask(self, verb: str, **kwargs: Any) -> Any:
        """Send a request to the control plane that it concerns, or to both."""
        match verb:
            case "create":
                return await self._create(**kwargs)
            case "promote":
                return await self._promote(**kwargs)
            case "events":
                return self._transports.log.since(kwargs.pop("since", 0), **kwargs)
            case "story":
                events = [event for answer in await self._ask_both(verb, **kwargs) for event in answer]
                return sorted(events, key=lambda event: event.at)
            case "status":
                return _status(*await self._ask_both(verb))
            case "snapshot":
                return await self._snapshot()
            case "alerts":
                return [alert for answer in await self._ask_both(verb) for alert in answer]
            case "acknowledge" if str(kwargs["alert"]).startswith(f"{LOCAL}-"):
                return await self._local.ask(verb, **kwargs)
            case "nodes":
                return [node for answer in reversed(await self._ask_both(verb)) for node in answer]
            case "metrics" | "outboxes":
                answers = await self._ask_both(verb, **kwargs)
                return {key: value for answer in answers for key, value in answer.items()}
            case "sandboxes":
                return await self._sandboxes(**kwargs)
        if "sandbox" not in kwargs:
            return await ((await self._transports.cluster()) or self._local).ask(verb, **kwargs)
        return await self._ask_owner(kwargs["sandbox"], lambda transport: transport.ask(verb, **kwargs))

    async def ask_exempt(self, verb: str, **kwargs: Any) -> Any:
        """Send a request to the control plane that it concerns, or to both, exempt from faults."""
        remote = await self._transports.cluster()
        if verb in {"heal", "faults"} and "concealment" not in kwargs:
            sides = [self._local] if remote is None else [self._local, remote]
            return [each for side in sides for each in await side.ask_exempt(verb)]
        sandbox = kwargs.get("sandbox") or kwargs.get("detail", {}).get("sandbox")
        if sandbox is not None:
            return await self._ask_owner(sandbox, lambda transport: transport.ask_exempt(verb, **kwargs))
        mine = remote is None or str(kwargs.get("id", "")).startswith(f"{LOCAL}-")
        return await (self._local if mine or remote is None else remote).ask_exempt(verb, **kwargs)

    async def offer(self, offer: Offer, work: OfferHandler, *, replace: bool) -> None:
        """Register an offer in the cluster, if it is reachable."""
        await ((await self._transports.cluster()) or self._local).offer(offer, work, replace=replace)

    async def withdraw(self, name: str) -> None:
        """Withdraw an offer."""
        await ((await self._transports.cluster()) or self._local).withdraw(name)

    async def _ask_owner(self, sandbox: str, ask: Callable[[ClusterTransport], Awaitable[Any]]) -> Any:
        """Send a request to the sandbox's control plane; retry if the sandbox was promoted meanwhile."""
        while True:
            transport = await self._transport_to(sandbox)
            try:
                return await ask(transport)
            except NoSandbox:
                if not self._moved_since(sandbox, transport):
                    raise

    async def _ask_both(self, verb: str, **kwargs: Any) -> list[Any]:
        """Return the responses of the local control plane and, if reachable, the cluster's."""
        answers = [await self._local.ask(verb, **kwargs)]
        remote = await self._transports.cluster()
        if remote is not None:
            try:
                answers.append(await remote.ask(verb, **kwargs))
            except (NoConnection, ClusterClosed) as error:  # just lost: the next request reconnects
                self._transports.missing = error.what()
        return answers

    async def _snapshot(self) -> ClusterSnapshot:
        local, *remote = await self._ask_both("snapshot")
        merged: ClusterSnapshot = remote[0].beside(local) if remote else local
        shown = {info.id: info for info in await self._sandboxes()}
        gone = dict.fromkeys(id for id in merged.sandbox_rows if id not in shown)
        return replace(
            merged,
            seq=self._transports.log.last_seq,
            sandbox_rows=merged.sandbox_rows.after({**gone, **shown}),
        )

    async def _sandboxes(self, **kwargs: Any) -> list[Any]:
        local, *remote = await self._ask_both("sandboxes", **kwargs)
        mine = [info for info in local if info.id not in self._promoted]
        # Until its promotion is complete, the local sandbox is the one to list.
        theirs = [info for answer in remote for info in answer if info.id not in self._promotions]
        return sorted(mine + theirs, key=lambda info: info.id)

    # -- Creation and promotion ------------------------------------------------------------------------

    async def _create(self, spec: SandboxSpec, checkpoint: Any = None) -> Any:
        """Create a sandbox in the cluster, or locally if the cluster is unreachable or has no quorum."""
        if spec.id in self._creating or self._is_local(spec.id):
            raise SandboxExists(spec.id, LOCAL)
        self._creating.add(spec.id)
        try:
            remote = LOCAL if spec.node == LOCAL else await self._ready_cluster()
            if isinstance(remote, ClusterTransport):
                try:
                    return await remote.ask("create", spec=spec, checkpoint=checkpoint)
                except NoQuorum as error:
                    return await self._create_locally(spec, checkpoint, error.what())
            why = "its spec names this node" if spec.node == LOCAL else remote
            return await self._create_locally(spec, checkpoint, why)
        finally:
            self._creating.discard(spec.id)

    async def _create_locally(self, spec: SandboxSpec, checkpoint: Any, why: str) -> SandboxInfo:
        there = await self._find_in_cluster(spec.id)
        if there is not None:
            raise SandboxExists(spec.id, there.node)
        made: SandboxInfo = await self._local.ask("create", spec=spec, checkpoint=checkpoint)
        self._promoted.discard(spec.id)
        fields: dict[str, Any] = {"sandbox": spec.id, "node": LOCAL, "epoch": made.epoch}
        self._local.plane.record(
            Event("sandbox_kept_local", at=self._local.plane.now(), reason=why, **fields)
        )
        return made

    async def _ready_cluster(self) -> ClusterTransport | str:
        """Return the transport to a cluster that can create sandboxes, or the reason why there is none."""
        remote = await self._transports.cluster(retry=True)
        if remote is not None:
            try:
                status: ClusterStatus = await remote.ask("status")
            except (NoConnection, ClusterClosed) as error:
                self._transports.missing = error.what()
            else:
                return remote if status.quorum else "the cluster has no quorum"
        return f"no cluster is responding: {self._transports.missing}"

    async def _promote(self, sandbox: str, node: str) -> Migration:
        await self._wait_promoted(sandbox)
        if not self._is_local(sandbox):
            if sandbox in self._promoted or await self._find_in_cluster(sandbox) is not None:
                raise MoveFailed(sandbox, "it is already running in the cluster")
            raise NoSandbox(sandbox)
        finished = self._promotions[sandbox] = asyncio.Event()
        try:
            remote = await self._ready_cluster()
            if not isinstance(remote, ClusterTransport):
                raise MoveFailed(sandbox, remote.rstrip("."))
            promotion = Promotion(self._local, remote, sandbox, node)
            moved = await promotion.run()
            self._promoted.add(sandbox)
        finally:
            del self._promotions[sandbox]
            finished.set()
        await promotion.leave()
        return moved

    async def _find_in_cluster(self, sandbox: str) -> SandboxInfo | None:
        """Return the cluster's info about a sandbox; None if it is unknown or the cluster is unreachable."""
        remote = await self._transports.cluster()
        if remote is None:
            return None
        try:
            found: SandboxInfo = await remote.ask("sandbox", sandbox=sandbox)
        except NoSandbox, NoConnection, ClusterClosed:
            return None
        return found


def _status(local: ClusterStatus, remote: ClusterStatus | None = None) -> ClusterStatus:
    """Merge both summaries; health and quorum are the cluster's, if there is one."""
    if remote is None:
        return local
    return replace(
        remote,
        nodes=remote.nodes + local.nodes,
        total_nodes=remote.total_nodes + local.total_nodes,
        healthy_nodes=remote.healthy_nodes + local.healthy_nodes,
        reachable_nodes=remote.reachable_nodes + local.reachable_nodes,
        sandboxes=remote.sandboxes + local.sandboxes,
        findings=remote.findings + local.findings,
        alerts=remote.alerts + local.alerts,
    )
