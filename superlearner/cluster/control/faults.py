"""Fault injection in the control plane: manages the active faults and applies them to the nodes.

Each fault is recorded before it acts. It is reverted by id, by `FaultControl.heal`, or after its duration. Rules and
signals are sent to the nodes over separate connections that are exempt from faults, so healing always works.

A concealed fault acts like any other, but its events are withheld until `FaultControl.reveal`. It is numbered
separately, and no visible fault is refused because of it or ends it.
"""

import asyncio
import itertools
from collections.abc import Callable, Coroutine
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Protocol

from superlearner._util.signal_numbers import SIGCONT, SIGSTOP, signal_name
from superlearner.cluster.control.link_rules import LinkRulePublisher
from superlearner.cluster.control.protocols import ClusterView, EventSink, NodeLauncher
from superlearner.cluster.control.snapshot_publisher import SnapshotPublisher
from superlearner.cluster.node.commands import InstanceGone, NodeClient
from superlearner.core.concealment import revelations
from superlearner.core.fault_kinds import check_arguments
from superlearner.core.history import Event
from superlearner.core.holds import Holds
from superlearner.core.link_faults import CLEAR, FaultRecord, Link, LinkRule, link_fault, rules_of
from superlearner.errors import InvalidSpec, NoConnection, NoSandbox, UnknownNode, Unsupported

#: Timeout in seconds for a node to send a signal to a sandbox.
SIGNAL_TIMEOUT = 10.0


class FaultTarget(ClusterView, EventSink, Protocol):
    """What fault injection needs of the control plane."""

    snapshots: SnapshotPublisher
    holds: Holds

    @property
    def launcher(self) -> NodeLauncher | None:
        """Signals nodes from outside; None if superlearner did not start them."""

    def not_up(self, node: str) -> UnknownNode:
        """Return the error for a node that is down or unknown."""

    def release_step(self, sandbox: str, *, is_last: bool = False) -> None:
        """Deliver the held message of a sandbox; if it `is_last`, hold no further ones."""


@dataclass(eq=False)
class ActiveFault:
    """A fault's record and runtime state."""

    record: FaultRecord
    concealed: bool = False
    links: tuple[Link, ...] = ()
    rule: LinkRule = CLEAR
    #: Reverts the fault's effect, apart from its links.
    undo: Callable[[], Coroutine[Any, Any, None]] | None = None
    #: The task that drives the fault or waits for its end.
    task: asyncio.Task[None] | None = None
    #: Resumes the sandboxes that were frozen with their node.
    thaw: Callable[[], None] = lambda: None


class FaultControl:
    """Injects and ends the faults of one cluster; the connections of `nodes` are exempt from them."""

    def __init__(self, plane: FaultTarget, nodes: NodeClient, *, prefix: str = "") -> None:
        self._plane = plane
        self._nodes = nodes
        self._prefix = prefix
        self._active: dict[str, ActiveFault] = {}
        self._ids = itertools.count(1)
        self._concealed_ids = itertools.count(1)
        #: The events of concealed faults, oldest first.
        self._withheld: list[Event] = []
        self.is_closed = False
        self.rules = LinkRulePublisher(plane, nodes)

    # -- Requests ------------------------------------------------------------------------------------

    async def inject(self, kind: str, detail: dict[str, Any], *, concealed: bool = False) -> FaultRecord:
        """Inject a fault; return once it is in effect."""
        check_arguments(kind, detail)
        if concealed and kind == "hold":
            raise Unsupported(
                "A hold cannot be concealed, because the snapshot shows each held step; no fault was injected. "
                "Use cluster.chaos.hold()."
            )
        return (await self._start(kind, detail, concealed=concealed)).record

    async def _start(self, kind: str, detail: dict[str, Any], *, concealed: bool) -> ActiveFault:
        match kind:
            case "pause_node":
                return await self._pause_node(**detail, concealed=concealed)
            case "pause_sandbox":
                return await self._pause_sandbox(**detail, concealed=concealed)
            case "hold":
                return self._hold(**detail)
        return await self._break(kind, detail, concealed=concealed)

    async def revert(self, id: str) -> bool:
        """End one fault; return once it has no effect. False if it was not active."""
        active = self._active.pop(id, None)
        if active is None:
            return False
        self._record("fault_reverted", active)
        await self._undo([active])
        return True

    async def heal(self, *, concealed: bool = False) -> list[str]:
        """End all visible faults, or all `concealed` ones, and return their ids once none has an effect."""
        ids = [fault.id for fault in self.active(concealed=concealed)]
        ended = [self._active.pop(id) for id in ids]
        if concealed:
            for active in ended:
                self._record("fault_reverted", active)
        else:
            self._show()
            cause = self._plane.new_cause("heal")
            self._plane.record(Event("healed", at=self._plane.now(), cause=cause, detail={"faults": ids}))
        await self._undo(ended)
        return ids

    def active(self, *, concealed: bool = False) -> list[FaultRecord]:
        """Return the visible faults that are active, or the `concealed` ones, oldest first."""
        return [active.record for active in self._active.values() if active.concealed == concealed]

    async def reveal(self) -> list[Event]:
        """End the concealed faults, and reveal them in the log; return their withheld events."""
        await self.heal(concealed=True)
        withheld = self._withheld
        self._withheld = []
        if withheld:
            self._plane.record(*revelations(withheld, self._plane.now()))
        return withheld

    # -- For the control plane -----------------------------------------------------------------------

    def note_signal(
        self,
        number: int,
        *,
        node: str | None,
        pid: int | None,
        sandbox: str | None = None,
        concealed: bool = False,
    ) -> None:
        """Record a signal before it is sent."""
        detail = {"signal": signal_name(number), "pid": pid}
        cause = self._concealed_id("chaos") if concealed else self._plane.new_cause("chaos")
        now = self._plane.now()
        event = Event("fault_injected", at=now, sandbox=sandbox, node=node, cause=cause, detail=detail)
        self._log(event, concealed=concealed)

    async def signal_node(self, node: str, number: int) -> None:
        """Send a signal to a node's worker process: from outside if there is a launcher, else by the node itself.

        A frozen process can only be signalled from outside.
        """
        if self._plane.launcher is not None:
            self._plane.launcher.signal(node, number)
            return
        with suppress(OSError):  # the process may die before it responds
            await self._nodes.ask(self._plane.known_nodes[node].address, "signal", number)

    async def signal_sandbox(self, address: str, sandbox: str, epoch: int, number: int) -> None:
        """Let a node send a signal to a sandbox's OS process; after SIGKILL, wait until its exit is detected."""
        try:
            async with asyncio.timeout(SIGNAL_TIMEOUT):
                await self._nodes.ask(address, "signal", number, sandbox, epoch)
        except (OSError, InstanceGone) as error:
            raise NoConnection(sandbox, "its node is not responding") from error

    def ended(self, node: str, address: str, notify: Callable[[], None]) -> None:
        """Handle the exit of a node's process; call `notify` once the scheduler may know of it."""
        for id, active in list(self._active.items()):
            if active.record.kind == "pause_node" and active.record.detail["node"] == node:
                del self._active[id]  # the paused process is gone
                self._show()
                _cancel(active)
                active.thaw()
        self.rules.ended(node, address, notify)

    def destroyed(self, sandbox: str) -> None:
        """Revert the holds of a sandbox that no longer exists."""
        for id in self._holds_of(sandbox):
            self.rules.spawn(self.revert(id))

    async def close(self) -> None:
        """End all faults, so that everything can be stopped."""
        self.is_closed = True
        await self.reveal()
        if self._active:
            await self.heal()
        await self.rules.close()

    # -- Links ---------------------------------------------------------------------------------------

    async def _break(self, kind: str, detail: dict[str, Any], *, concealed: bool) -> ActiveFault:
        links, rule = link_fault(kind, detail, sorted(self._plane.known_nodes))
        self.rules.check_breakable()
        active = self._begin(kind, {**detail, "links": [list(link) for link in links]}, concealed=concealed)
        active.links = links
        active.rule = rule
        named = await self._publish()
        if unnamed := sorted(node for node, name in named.items() if name != node):
            await self.revert(active.record.id)
            raise Unsupported(
                f"The nodes {', '.join(unnamed)} do not know their names, so their links could not be identified; "
                "the fault was reverted. Start the scheduler and workers with --preload superlearner.cluster.preload."
            )
        if kind == "flap":
            active.task = self.rules.spawn(self._flap(active, detail["cut_for"], detail["open_for"]))
        return active

    async def _flap(self, active: ActiveFault, cut_for: float, open_for: float) -> None:
        """Alternately cut and open the links, starting cut."""
        cut = active.rule
        while True:
            for rule, lasts in ((cut, cut_for), (CLEAR, open_for)):
                if active.rule != rule:
                    active.rule = rule
                    await self._publish()
                await asyncio.sleep(lasts)

    async def _publish(self, waking: str | None = None) -> dict[str, str]:
        """Apply the rules of the active faults on all endpoints."""
        rules = rules_of((active.links, active.rule) for active in self._active.values())
        frozen = {a.record.detail["node"] for a in self._active.values() if a.record.kind == "pause_node"}
        return await self.rules.publish(rules, frozen=frozen, waking=waking)

    # -- Pauses --------------------------------------------------------------------------------------

    async def _pause_node(
        self, node: str, seconds: float | None = None, *, sandboxes: bool = False, concealed: bool
    ) -> ActiveFault:
        known = self._plane.known_nodes.get(node)
        if known is None or not known.is_up:
            raise self._plane.not_up(node)
        if self._plane.launcher is None:
            raise Unsupported(
                "A paused node can only be resumed from outside, and superlearner did not start this cluster's nodes; "
                "nothing was paused. To pause nodes, use a cluster started by superlearner.Cluster()."
            )
        for other in self._pauses("pause_node", known.pid):
            if other.concealed == concealed:
                raise InvalidSpec(
                    f"The node {node!r} is already paused by {other.record.id}; nothing was done."
                )
        detail = {"node": node, "seconds": seconds, "pid": known.pid}
        active = self._begin(
            "pause_node", detail | {"sandboxes": True} if sandboxes else detail, concealed=concealed
        )
        launcher = self._plane.launcher
        if sandboxes:
            pids = [one.pid for one in self._plane.state.sandboxes.values() if one.node == node and one.pid]
            active.thaw = launcher.freeze_hosts(node, pids)

        async def resume() -> None:
            if others := self._pauses("pause_node", known.pid):
                _thaw_with(others[0], active.thaw)
                return
            active.thaw()
            launcher.signal(node, SIGCONT)
            await self._publish(waking=node)  # the node may have missed rules while it was frozen

        active.undo = resume
        await launcher.pause(node)
        self._end_after(active, seconds)
        return active

    async def _pause_sandbox(
        self, sandbox: str, seconds: float | None = None, *, concealed: bool
    ) -> ActiveFault:
        found = self._plane.state.sandboxes.get(sandbox)
        if found is None or found.address is None or found.node is None:
            raise NoSandbox(sandbox)
        address = found.address
        epoch = found.epoch
        detail = {"sandbox": sandbox, "seconds": seconds, "pid": found.pid}
        active = self._begin("pause_sandbox", detail, node=found.node, concealed=concealed)

        async def resume() -> None:
            if any(other.concealed != concealed for other in self._pauses("pause_sandbox", detail["pid"])):
                return
            with suppress(NoConnection):  # the sandbox has exited
                await self.signal_sandbox(address, sandbox, epoch, SIGCONT)

        active.undo = resume
        try:
            await self.signal_sandbox(address, sandbox, epoch, SIGSTOP)
        except NoConnection:
            await self.revert(active.record.id)
            raise
        self._end_after(active, seconds)
        return active

    def _pauses(self, kind: str, pid: object) -> list[ActiveFault]:
        """Return the pauses of a process. A visible and a concealed one may overlap; the last to end resumes it."""
        return [
            one
            for one in self._active.values()
            if one.record.kind == kind and one.record.detail["pid"] == pid
        ]

    # -- Holds ---------------------------------------------------------------------------------------

    def _hold(self, sandbox: str, seconds: float) -> ActiveFault:
        if sandbox not in self._plane.state.sandboxes:
            raise NoSandbox(sandbox)
        active = self._begin("hold", {"sandbox": sandbox, "seconds": seconds})
        self._plane.holds.begin(sandbox)

        async def end() -> None:
            if not self._holds_of(sandbox):  # holds may overlap, so that a later one extends an earlier one
                self._plane.release_step(sandbox, is_last=True)

        active.undo = end
        self._end_after(active, seconds)
        return active

    def _holds_of(self, sandbox: str) -> list[str]:
        return [one.id for one in self.active() if one.kind == "hold" and one.detail["sandbox"] == sandbox]

    # -- Helpers -------------------------------------------------------------------------------------

    def _end_after(self, active: ActiveFault, seconds: float | None) -> None:
        if seconds is None:
            return

        async def end() -> None:
            await asyncio.sleep(seconds)
            await self.revert(active.record.id)

        active.task = self.rules.spawn(end())

    def _begin(
        self, kind: str, detail: dict[str, Any], *, node: str | None = None, concealed: bool = False
    ) -> ActiveFault:
        """Record a fault before it takes effect."""
        id = self._concealed_id(kind) if concealed else f"{self._prefix}{kind}-{next(self._ids)}"
        active = self._active[id] = ActiveFault(FaultRecord(id, kind, detail, self._plane.now()), concealed)
        self._record("fault_injected", active, node)
        return active

    def _concealed_id(self, kind: str) -> str:
        return f"concealed-{kind}-{next(self._concealed_ids)}"

    def _show(self) -> None:
        """Show the active faults in the snapshot; the next event carries the change."""
        self._plane.snapshots.faults = tuple(self.active())

    def _record(self, kind: str, active: ActiveFault, node: str | None = None) -> None:
        self._show()
        fault = active.record
        node = node or fault.detail.get("node")
        sandbox = fault.detail.get("sandbox")
        detail = {"fault": fault.kind, "id": fault.id, **fault.detail}
        event = Event(kind, at=self._plane.now(), sandbox=sandbox, node=node, cause=fault.id, detail=detail)
        self._log(event, concealed=active.concealed)

    def _log(self, event: Event, *, concealed: bool) -> None:
        if concealed:
            self._withheld.append(event)
        else:
            self._plane.record(event)

    async def _undo(self, ended: list[ActiveFault]) -> None:
        """Revert faults; this completes even if the caller is cancelled."""
        work: list[asyncio.Task[Any]] = []
        for active in ended:
            _cancel(active)
            if active.undo is not None:
                work.append(self.rules.spawn(active.undo()))
        if any(active.links for active in ended):
            work.append(self.rules.spawn(self._publish()))
        if work:
            await asyncio.wait(work)


def _thaw_with(active: ActiveFault, thaw: Callable[[], None]) -> None:
    """Have a pause also resume the sandboxes that another one has frozen."""
    own = active.thaw

    def both() -> None:
        own()
        thaw()

    active.thaw = both


def _cancel(active: ActiveFault) -> None:
    if active.task is not None and active.task is not asyncio.current_task():
        active.task.cancel()
