"""Fault injection on a simulated cluster: the faults of a real one, blocked processes and unreliable messages."""

from __future__ import annotations

import asyncio
import random
from typing import TYPE_CHECKING, Any, cast

from superlearner._util.call_mode import Mode
from superlearner._util.durations import Duration
from superlearner.cluster.client.chaos import Chaos, Concealment, Fault
from superlearner.cluster.control.faults import ActiveFault, FaultControl
from superlearner.testing.virtual.message_faults import COPIES, MessageRule

if TYPE_CHECKING:
    from superlearner.cluster.client.connection.session import Session
    from superlearner.core.concealment import ConcealmentRecord
    from superlearner.testing.virtual.event_loop import VirtualLoop
    from superlearner.testing.virtual.world import World

#: Delay in seconds before the scheduler is blocked, so that it responds to the request first.
_SOON = 1e-6


class VirtualChaos(Chaos[Mode]):
    """``cluster.chaos`` of a `VirtualCluster`.

    A real cluster delivers a message at most once, and loses it only together with its connection. `lose_messages` and
    `duplicate_messages` are for testing protocols that must not rely on that.
    """

    def __init__(self, session: Session, world: World) -> None:
        super().__init__(session)
        self._world = world

    def explored(self) -> Any:
        """Return a context manager for the block in which `superlearner.testing.explore` injects faults."""
        block = self._world.explored_block
        return super().explored() if block is None else block

    def lose_messages(self, source: str, target: str, probability: float = 1.0, *, seed: int = 0) -> Fault:
        """Silently drop casts, sends, calls and replies from one sandbox to another; ``"*"`` matches any sandbox."""
        return self._inject("lose_messages", source=source, target=target, probability=probability, seed=seed)

    def duplicate_messages(
        self, source: str, target: str, probability: float = 1.0, *, seed: int = 0
    ) -> Fault:
        """Deliver casts, sends and calls from one sandbox to another twice; ``"*"`` matches any sandbox."""
        return self._inject(
            "duplicate_messages", source=source, target=target, probability=probability, seed=seed
        )

    def block_node(self, node: str, seconds: Duration) -> Fault:
        """Block a node's worker, as a task that holds the GIL does. Unlike a paused node, it keeps its lease."""
        return self._inject("block_node", node=node, seconds=seconds)

    def block_scheduler(self, seconds: Duration) -> Fault:
        """Block the scheduler, as a large graph does. Sandboxes are suspended while their leases are expired."""
        return self._inject("block_scheduler", seconds=seconds)

    def _concealment_of(self, record: ConcealmentRecord) -> Concealment[Mode]:
        return VirtualConcealment(self._session, record, self._world)


class VirtualConcealment(Concealment[Mode], VirtualChaos[Mode]):
    """A concealment on a `VirtualCluster`, with the faults that only a simulation has."""

    def __init__(self, session: Session, record: ConcealmentRecord, world: World) -> None:
        VirtualChaos.__init__(self, session, world)
        self._record = record


class VirtualFaults(FaultControl):
    """The control plane's faults, with those that only a simulation can inject."""

    def __init__(self, plane: Any, nodes: Any, world: World) -> None:
        super().__init__(plane, nodes)
        self._world = world
        self._launcher = plane.launcher

    async def _start(self, kind: str, detail: dict[str, Any], *, concealed: bool) -> ActiveFault:
        if kind in ("block_node", "block_scheduler"):
            return self._block(kind, detail, concealed=concealed)
        if kind not in COPIES:
            return await super()._start(kind, detail, concealed=concealed)
        source = detail["source"]
        target = detail["target"]
        rules = self._world.message_rules
        chance = random.Random(f"{self._world.seed} {detail['seed']} {kind} {source} {target}")
        rule = MessageRule(source, target, COPIES[kind], detail["probability"], chance)

        async def undo() -> None:
            rules.remove(rule)

        active = self._begin(kind, detail, concealed=concealed)
        active.undo = undo
        rules.append(rule)
        return active

    def _block(self, kind: str, detail: dict[str, Any], *, concealed: bool) -> ActiveFault:
        seconds = detail["seconds"]
        node = detail.get("node")
        time = self._world.time
        if kind == "block_node" and node not in self._plane.state.nodes:
            raise self._plane.not_up(str(node))
        active = self._begin(kind, detail, concealed=concealed)
        if node is None:
            scheduler = cast("VirtualLoop", asyncio.get_running_loop()).process
            time.post(time.now + _SOON, scheduler.freeze)
            time.post(time.now + _SOON + seconds, scheduler.thaw)
        else:
            unblock = self._launcher.block(node)

            async def undo() -> None:
                unblock()

            active.undo = undo
        self._end_after(active, seconds)
        return active
