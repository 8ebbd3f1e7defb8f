"""Injects the faults of an exploration at an exact step of the simulation, and heals them."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from superlearner import setting
from superlearner._util.signal_numbers import SIGKILL
from superlearner.cluster.client.chaos import Chaos
from superlearner.cluster.client.chaos_schedule import ScheduleRunner
from superlearner.core.checking.fault_plans import PlannedFault
from superlearner.core.history import Event
from superlearner.errors import SuperlearnerError
from superlearner.testing.exploration.boundaries import address, workers

if TYPE_CHECKING:
    from superlearner.testing.virtual.cluster import Simulation
    from superlearner.testing.virtual.comm import VirtualComm
    from superlearner.testing.virtual.host_loop import HostLoop

#: A freeze or a partition lasts this many leases, so that the node's sandboxes fail over meanwhile.
_LEASES = 2
#: Seconds by which slow replication delays each replica.
_REPLICA_DELAY = 0.5
#: Seconds between two checks for recovery, and the longest wait for it.
_POLL = 0.1
_RECOVERY_LIMIT = 30.0
_NODE_FAULTS = ("kill_node", "pause_node", "partition")
_RECOVERING = frozenset({"starting", "migrating", "restarting", "lost"})


class _DirectSession:
    """Lets `Chaos` call the control plane's handlers directly: a message would arrive some steps too late."""

    asynchronous = True

    def __init__(self, requests: Any) -> None:
        self.transport = self
        self._requests = requests

    def run(self, work: Any) -> Any:
        return work

    def ask_exempt(self, verb: str, **arguments: Any) -> Any:
        return getattr(self._requests, verb)(**arguments)

    def migrate_sandbox(self, id: str) -> Any:
        return self._requests.move(id, "auto")


class Injector:
    """Translates the faults of `explore` into steps for a `ScheduleRunner` on the scheduler.

    The runner cannot strike a process, a host or a single message in time: its requests reach a node by a message.
    """

    def __init__(self, simulation: Simulation, nodes: list[str]) -> None:
        self._world = simulation.world
        self._plane = simulation.plane
        self._scheduler = simulation.scheduler
        direct: Any = _DirectSession(self._plane.requests)
        self._runner = ScheduleRunner(direct, 0, Chaos(direct), direct, loop=self._scheduler)
        self._nodes = nodes
        #: The nodes whose replication is slow.
        self._slow: set[str] = set()
        #: Whether a node has not yet recovered from a fault.
        self._node_impaired = False
        self._tasks: list[asyncio.Task[None]] = []

    def applicable(self) -> list[PlannedFault]:
        """Return the faults that can strike now. One node at a time is impaired, as that is what replicas survive."""
        hosts = self._serving()
        names = (address(worker) for host in hosts.values() for worker in workers(host))
        faults = [PlannedFault("kill_process", name) for name in dict.fromkeys(names)]
        faults += [PlannedFault("kill_sandbox", sandbox) for sandbox in hosts]
        if len(self._nodes) > 1:
            busy = dict.fromkeys(host.node for host in hosts.values())
            faults += [PlannedFault("migrate", sandbox) for sandbox in hosts]
            faults += [PlannedFault("slow_replication", node) for node in busy if node not in self._slow]
        if not self._node_impaired:
            faults += [PlannedFault(kind, node) for kind in _NODE_FAULTS for node in self._nodes]
        return faults

    def inject(self, fault: PlannedFault, reply: VirtualComm | None) -> None:
        """Inject an applicable fault; `reply` is the connection with the reply in flight, if there is one."""
        kind, target = fault
        match kind:
            case "kill_process":
                host = self._serving()[target.partition("/")[0]]
                worker = next(one for one in workers(host) if address(one) == target)
                host.call_first(worker.signal, worker.kernel.outside, "kill")
            case "kill_sandbox":
                host = self._serving()[target]
                self._record({"signal": "SIGKILL", "pid": host.pid}, node=host.node, sandbox=target)
                self._world.hosts[host].signal(SIGKILL)
            case "migrate":
                self._start(self._runner.do("migrate_sandbox", target))
            case "slow_replication":
                self._record({"fault": kind, "seconds": _REPLICA_DELAY}, node=target)
                self._slow.add(target)
            case "lose_reply":
                assert reply is not None
                self._record({"fault": kind}, node=target)
                reply.abort()
            case "lose_message" | "duplicate_message":  # the frame was filtered when it was written
                self._record({"fault": kind}, sandbox=target)
            case _:
                self._node_impaired = True
                self._start(self._impair(kind, target))

    def replicating(self, comm: VirtualComm) -> None:
        """Delay the replica that is about to be sent, if its node's replication is slow."""
        if comm.end.process.name in self._slow:
            comm.end.hold(_REPLICA_DELAY)

    def heal(self) -> asyncio.Task[None]:
        """End all faults; the returned task is done once the cluster has recovered."""
        in_flight = _REPLICA_DELAY if self._slow else 0.0
        self._slow.clear()
        return self._scheduler.create_task(self._heal(in_flight))

    def _serving(self) -> dict[str, HostLoop]:
        """Return the newest host of each sandbox."""
        return {host.kernel.sandbox: host for host in self._world.hosts if host.kernel is not None}

    def _start(self, work: Coroutine[Any, Any, Any]) -> None:
        """Start work on the scheduler, and run its first step before any other process continues."""

        async def attempt() -> None:
            with suppress(SuperlearnerError):  # such as a migration that another fault rolls back
                await work

        self._tasks.append(self._scheduler.create_task(attempt()))
        self._scheduler.take_turn_now()

    def _record(self, detail: dict[str, Any], node: str | None = None, sandbox: str | None = None) -> None:
        event = Event(
            "fault_injected", at=self._scheduler.unix_time(), node=node, sandbox=sandbox, detail=detail
        )
        self._scheduler.call_soon(self._plane.record, event)
        self._scheduler.take_turn_now()

    async def _impair(self, kind: str, node: str) -> None:
        """Kill, freeze or isolate a node, and wait until the cluster has recovered."""
        duration = _LEASES * setting.get("lease")
        try:
            if kind == "kill_node":
                await self._runner.do(kind, node, lasts=None)
            elif kind == "pause_node":
                with_sandboxes = True
                await self._runner.do(kind, node, None, with_sandboxes, lasts=duration)
            else:
                others = ["scheduler", *(name for name in self._nodes if name != node)]
                await self._runner.do(kind, [[node], others], lasts=duration)
            await self._recovered()
        finally:
            self._node_impaired = False

    async def _heal(self, in_flight: float) -> None:
        """End the faults, and wait for them and for the replicas that are delayed by `in_flight` seconds."""
        tasks = self._tasks
        self._tasks = []
        self._runner.healing.set()
        await asyncio.gather(*tasks, asyncio.sleep(in_flight))
        self._runner.healing.clear()
        await self._recovered()

    async def _recovered(self) -> None:
        """Wait until all nodes are up and no sandbox is starting, migrating or lost."""
        requests = self._plane.requests
        for _ in range(int(_RECOVERY_LIMIT / _POLL)):
            await asyncio.sleep(_POLL)
            if any(node.status != "up" for node in await requests.nodes()):
                continue
            if not any(sandbox.status in _RECOVERING for sandbox in await requests.sandboxes()):
                return
