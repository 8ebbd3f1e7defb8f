"""The control plane of a virtual cluster, and the launcher of its nodes."""

import asyncio
import pickle
from collections.abc import Awaitable, Callable, Collection, Mapping
from contextlib import suppress
from functools import partial
from typing import Any

from superlearner import setting
from superlearner._util.signal_numbers import SIGCONT, SIGSTOP
from superlearner.cluster.control.driver import ControlDriver
from superlearner.cluster.control.requests import Requests
from superlearner.cluster.node.agent import RENEWER_OP, START_OP
from superlearner.cluster.node.commands import ChannelNodeClient
from superlearner.cluster.wire.addresses import EXEMPT
from superlearner.cluster.wire.channel import CONTROL_OP
from superlearner.cluster.wire.reports import REPORT_OP, unpack_report
from superlearner.core.control.instructions import StartInstance
from superlearner.core.control.records import ControlPolicy
from superlearner.core.history import Event
from superlearner.core.node_reports import NodeReadyReport
from superlearner.errors import Unsupported
from superlearner.testing.virtual.chaos import VirtualFaults
from superlearner.testing.virtual.comm import SCHEME, VirtualComm, VirtualNetwork
from superlearner.testing.virtual.event_loop import VirtualLoop
from superlearner.testing.virtual.node import (
    SCHEDULER_PLACE,
    STREAM_OP,
    VirtualAgent,
    run_node,
    run_renewer,
    serving,
)
from superlearner.testing.virtual.workers import VirtualWorkers
from superlearner.testing.virtual.world import World
from superlearner.testing.virtual_time import SimulatedProcess

#: Seconds until a process's exit is reported, and until a killed node restarts. As on a single machine, its connections
#: are seen to close before the exit is reported.
_EXIT_REPORT_DELAY = 0.02
_RESTART_DELAY = 0.8
#: Seconds after which a nanny kills a worker that it has asked to close.
_CLOSE_TIMEOUT = 4.0


class VirtualPlane(ControlDriver):
    """The control machine with its real driver, on the loop of a simulated scheduler."""

    address = f"{SCHEME}://{SCHEDULER_PLACE}"
    launcher: Nodes
    requests: Requests

    def __init__(self, nodes: Nodes, world: World, loop: VirtualLoop) -> None:
        super().__init__()
        self.launcher = nodes
        self.endpoint = world.cable
        self._network = VirtualNetwork(world, loop)
        self._world = world
        self._streams: dict[str, VirtualComm] = {}

    async def start(self) -> None:
        """Serve clients and nodes."""
        self.begin(ControlPolicy(lease=setting.get("lease"), partition=setting.get("partition")))
        self.requests = VirtualRequests(self)
        self.held_tasks.workers = VirtualWorkers(self._world, self.launcher)
        args = {"network": self._network}
        self.nodes = ChannelNodeClient(args)
        self.faults = VirtualFaults(self, ChannelNodeClient({**args, **EXEMPT}), self._world)
        self.record(Event("cluster_started", at=self.now(), detail={"address": self.address}))
        handlers: dict[str, Callable[[Any], Awaitable[None]]] = {
            CONTROL_OP: self.requests.serve,
            STREAM_OP: self._follow,
            RENEWER_OP: self.grants.serve,
        }
        self._network.listen(SCHEDULER_PLACE, serving(handlers))

    async def _follow(self, stream: VirtualComm) -> None:
        address = await stream.read()
        self._streams[address] = stream
        try:
            while True:
                message = await stream.read()
                assert message["op"] == REPORT_OP
                self.on_report(unpack_report(message["report"]), address)
        except OSError:
            del self._streams[address]

    def record(self, *events: Event) -> None:
        """Also look for a process that has crashed because it needs Dask."""
        for event in events:
            self._world.note_error(str(event.reason))
        super().record(*events)

    # -- The `ControlDriver` interface

    async def send_start(self, i: StartInstance) -> None:
        """Order the node to create the instance."""
        self.send_to_node(i.address, START_OP, orders=[(i.spec.id, i.epoch, i.cause, pickle.dumps(i))])

    def send_to_node(self, to: str, op: str, **fields: Any) -> None:
        """Send a message without a response to a node."""
        stream = self._streams.get(to)
        if stream is not None and not stream.closed():
            stream.write_plain({"op": op, **fields})

    def watch(self, ready: NodeReadyReport) -> bool:
        """Subscribe to the exit of a node's process, which a real kernel would report."""
        node = ready.node
        address = ready.address
        ended = partial(self._node_ended, node, address, "its process has ended")
        notify = partial(self.faults.ended, node, address, ended)
        self.launcher.when_ended(node, lambda: self._loop.call_later(_EXIT_REPORT_DELAY, notify))
        return True

    async def retire(self, node: str, address: str) -> None:
        """Stop a drained node."""
        await self.launcher.remove(node)


class VirtualRequests(Requests):
    """Client requests; those that need a real OS process are refused."""

    async def signal_scheduler(self, number: int) -> int:
        """Raise `Unsupported`."""
        raise Unsupported(
            "The scheduler of this simulated cluster cannot be killed; nothing was done. "
            "Use a real cluster: superlearner.Cluster()."
        )


class Nodes:
    """Starts, stops and signals simulated nodes: the launcher of the control plane."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._labels: dict[str, dict[str, str]] = {}
        self._processes: dict[str, SimulatedProcess] = {}
        self._close_requests: dict[str, asyncio.Event] = {}
        #: The agent of each node's latest process.
        self.agents: dict[str, VirtualAgent] = {}
        self._lives = 0

    async def add(self, name: str, labels: Mapping[str, str] | None = None) -> None:
        """Start a node, and restart it whenever it dies."""
        self._labels[name] = dict(labels or {})
        self._start(name)

    def _start(self, name: str) -> None:
        self._lives += 1
        loop = self._world.start_process(name)
        process = self._processes[name] = loop.process
        process.on_death.append(partial(self._restart_later, name, process))
        place = f"{name}:{self._lives}"
        labels = self._labels[name]
        close = self._close_requests[name] = asyncio.Event()

        async def live() -> None:
            agent = self.agents[name] = VirtualAgent(self._world, loop, labels)
            await run_node(agent, VirtualNetwork(self._world, loop), place, close)

        loop.create_task(live()).add_done_callback(partial(_on_node_done, process))

    def _restart_later(self, name: str, dead: SimulatedProcess) -> None:
        def restart() -> None:
            # Otherwise it was removed, and perhaps added again.
            if name in self._labels and self._processes[name] is dead:
                self._start(name)

        self._world.time.at(self._world.time.now + _RESTART_DELAY, restart)

    async def remove(self, name: str) -> None:
        """Stop a node permanently, as a nanny does: ask it to close, and kill it if that takes too long."""
        process = self._processes[name]
        if self._labels.pop(name, None) is None or not process.alive:
            return
        exited = asyncio.Event()
        process.on_death.append(exited.set)
        self._close_requests[name].set()
        with suppress(TimeoutError):
            await asyncio.wait_for(exited.wait(), _CLOSE_TIMEOUT)
        with self._world.guard:
            process.die()

    def signal(self, name: str, number: int) -> None:
        """Kill, stop or continue a node's process."""
        process = self._processes[name]
        if number == SIGSTOP:
            process.freeze()
        elif number == SIGCONT:
            process.thaw()
        else:
            with self._world.guard:
                process.die()

    async def pause(self, name: str) -> None:
        """Freeze a node."""
        self.signal(name, SIGSTOP)

    def block(self, name: str) -> Callable[[], None]:
        """Block a node's worker, and run its renewer meanwhile; return a function that unblocks it."""
        worker = self._processes[name]
        loop = self._world.start_process(name)

        async def renew() -> None:
            with suppress(OSError):  # a fault has broken its connection
                await run_renewer(self.agents[name], VirtualNetwork(self._world, loop))

        def unblock() -> None:
            self._world.time.post(0.0, loop.process.die)
            self._world.time.post(0.0, worker.thaw)

        worker.freeze()
        worker.on_death.append(loop.process.die)
        loop.create_task(renew())
        return unblock

    def freeze_hosts(self, name: str, pids: Collection[int]) -> Callable[[], None]:
        """Freeze all hosts of a node, including those that are starting; return a function to resume them."""
        frozen = [host.process for host in self._world.hosts if host.node == name and not host.process.frozen]
        for process in frozen:
            process.freeze()

        def resume() -> None:
            for process in frozen:
                self._world.time.post(0.0, process.thaw)

        return resume

    def process_of(self, name: str) -> SimulatedProcess:
        """Return the latest process of a node."""
        return self._processes[name]

    def reachable(self) -> list[str]:
        """Return the nodes that are running, and can exchange messages with the scheduler."""
        alive = (name for name in self._labels if self._processes[name].alive and name in self.agents)
        return [name for name in alive if self.agents[name].can_renew_lease]

    def when_ended(self, name: str, then: Callable[[], object]) -> None:
        """Call a function when the current process of a node exits."""
        self._processes[name].on_death.append(then)


def _on_node_done(process: SimulatedProcess, life: asyncio.Task[None]) -> None:
    """Kill the process of a node whose agent has exited: it was closed, lost the scheduler, or could not start."""
    if not life.cancelled():
        life.exception()  # marks it as retrieved, so that asyncio does not log it
    process.die()
