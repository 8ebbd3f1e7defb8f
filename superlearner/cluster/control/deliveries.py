"""Follows the stored calls of all actors, for alerts, warnings and ``wait_for_deliveries``."""

import asyncio
from collections.abc import Callable, Collection
from contextlib import suppress
from typing import Protocol

from superlearner.cluster.control.protocols import ClusterView, EventSink
from superlearner.cluster.node.commands import NodeClient
from superlearner.core.control.records import SandboxRecord
from superlearner.core.health.deliveries import (
    Intervention,
    OutboxStatus,
    Sweep,
    after_intervention,
    obstacles,
)
from superlearner.core.history import Event
from superlearner.core.node_reports import OutboxReport
from superlearner.sandbox.actors.server import UNNAMED_ACTOR

#: Seconds that a node has to respond in a sweep, and between the sweeps of an actor that is being released.
_NODE_TIMEOUT = 2.0
_POLL_INTERVAL = 0.1


class DeliveriesHost(ClusterView, EventSink, Protocol):
    """What `Deliveries` needs of the control plane."""

    nodes: NodeClient


class Deliveries:
    """What one control plane knows of stored calls. Their delivery does not depend on it."""

    def __init__(self, plane: DeliveriesHost) -> None:
        self._plane = plane
        #: Called when an alert should begin or end.
        self.check_alerts: Callable[[], None] = lambda: None
        #: The last report of each actor that has used stored calls.
        self.statuses: dict[str, OutboxStatus] = {}
        #: The actors that an earlier control plane's alerts are about, until they report to this one.
        self.awaited: set[str | None] = set()
        self._unnamed: set[str] = set()
        #: The actors that continue under another control plane, so that destroying them here loses nothing.
        self.promoted: set[str] = set()
        #: The sandboxes that have run under this control plane, and so would have reported.
        self._started: set[str | None] = set()

    def on_report(self, report: OutboxReport) -> None:
        """Handle the report of an instance."""
        sandbox = report.sandbox
        record = self._plane.state.sandboxes.get(sandbox)
        if record is None or report.epoch < record.epoch:
            return
        self._started.add(sandbox)
        if sandbox in self.awaited:
            self.awaited.remove(sandbox)
            self.check_alerts()
        if report.status is None and sandbox not in self.statuses:
            return
        if UNNAMED_ACTOR in record.spec.labels:
            self._unnamed.add(sandbox)
        before = self.statuses.get(sandbox, OutboxStatus())
        now = self.statuses[sandbox] = report.status or OutboxStatus()
        if (now.overdue, now.failed, now.retrying) != (before.overdue, before.failed, before.retrying):
            self.check_alerts()

    def note(self, event: Event) -> None:
        """Warn if an actor that has used stored calls is destroyed."""
        if event.kind in ("sandbox_started", "sandbox_restarted"):
            self._started.add(event.sandbox)
        elif event.kind == "sandbox_destroyed" and (actor := event.sandbox) is not None:
            status = self.statuses.pop(actor, None)
            # An unnamed actor ends with its program or proxy, which is no news.
            is_news = status is not None and (
                status.pending or status.delayed or status.failed or actor not in self._unnamed
            )
            if is_news and actor not in self.promoted:
                # After this event, which resolves the sandbox's alerts.
                asyncio.get_running_loop().call_soon(self.warn, actor, "destroyed", status)
            self._unnamed.discard(actor)
            self.promoted.discard(actor)
            self.awaited.discard(actor)
            self._started.discard(actor)

    def warn(
        self, actor: str, what: Intervention, before: OutboxStatus | None, after: OutboxStatus | None = None
    ) -> None:
        """Report an intervention, unless the actor had never used stored calls, and has lost no step."""
        if before is not None and (
            event := after_intervention(actor, what, before, self._plane.now(), after)
        ):
            self._plane.record(event)

    async def warn_of_restore(self, actor: str, before: OutboxStatus | None) -> None:
        """As `warn`, after a restore, which may also have revived failed calls."""
        if before is not None:
            status = (await self.sweep([actor], saves=False)).get(actor)
            self.warn(actor, "restored", before, status if isinstance(status, OutboxStatus) else None)

    async def status_of(self, actor: str) -> OutboxStatus | None:
        """Return an actor's status now, or its last report if it is not running."""
        if actor not in self.statuses:
            return None
        # Without a new checkpoint, which could evict the one that is about to be restored.
        status = (await self.sweep([actor], saves=False)).get(actor)
        return status if isinstance(status, OutboxStatus) else self.statuses.get(actor)

    async def drain(self, actor: str) -> None:
        """Wait until an actor has no pending calls."""
        while obstacles(await self.sweep([actor])):  # noqa: ASYNC110 - it polls a node
            await asyncio.sleep(_POLL_INTERVAL)

    async def sweep(self, only: Collection[str] | None = None, *, saves: bool = True) -> Sweep:
        """Read the status of the durable sandboxes from their nodes; if it `saves`, senders save their answers."""
        known = self._plane.state.sandboxes
        records = known.values() if only is None else [known[id] for id in only if id in known]
        durable = [record for record in records if record.spec.checkpoint.durability == "reply"]
        addresses = sorted({str(record.address) for record in durable if record.status == "running"})
        replies = await asyncio.gather(*(self._ask(address, only, saves) for address in addresses))
        running = {instance: status for reply in replies for instance, status in reply.items()}

        found: dict[str, OutboxStatus | str] = {}
        for record in durable:
            instance = record.id, record.epoch
            if record.status == "running" and instance in running:
                if (status := running[instance]) is not None:
                    found[record.id] = status
            elif self._may_have_calls(record):
                state = "not responding" if record.status == "running" else record.status
                found[record.id] = "it has failed" if state == "failed" else f"it is {state}"
        return found

    def _may_have_calls(self, record: SandboxRecord) -> bool:
        """Return whether to wait for a sandbox that cannot be read. One that is recovering will soon tell."""
        stays_down = record.status in ("failed", "stopped")
        return not stays_down or record.id in self.statuses or record.id not in self._started

    async def _ask(
        self, address: str, only: Collection[str] | None, saves: bool
    ) -> dict[tuple[str, int], OutboxStatus | None]:
        with suppress(OSError):  # includes the timeout
            async with asyncio.timeout(_NODE_TIMEOUT):
                return await self._plane.nodes.ask(address, "outboxes", only, saves)
        return {}
