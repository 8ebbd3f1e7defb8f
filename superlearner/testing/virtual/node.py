"""A simulated node: the real node agent on a simulated process."""

import asyncio
import math
from collections.abc import Awaitable, Callable, Iterable, Mapping
from functools import partial
from types import SimpleNamespace
from typing import Any

from superlearner import setting
from superlearner.cluster.node.agent import RENEWER_OP, NodeAgent
from superlearner.cluster.node.node import Measure
from superlearner.cluster.wire.link_faults import Endpoint
from superlearner.core.link_faults import SCHEDULER
from superlearner.core.scheduling.lease import RenewerHeartbeat, renewed_until, renewer_due, request_number
from superlearner.sandbox.spawn.forkserver import ForkServer
from superlearner.sandbox.spawn.shared_lease import SharedLease
from superlearner.sandbox.state_files import StateFolder
from superlearner.testing.virtual.comm import SCHEME, VirtualComm, VirtualNetwork
from superlearner.testing.virtual.event_loop import VirtualLoop
from superlearner.testing.virtual.hosts import HOST_MEMORY, VirtualForkServer
from superlearner.testing.virtual.world import World

#: The nominal memory in bytes and CPU count of a simulated node.
NODE_MEMORY = 2**30
NODE_CPUS = 1
#: Seconds within which a node must reach its scheduler.
_CONNECT_TIMEOUT = 5.0
#: Where the scheduler listens.
SCHEDULER_PLACE = "scheduler:1"
#: The handler of a node's stream of reports to the scheduler; the next message is the node's address.
STREAM_OP = "superlearner_stream"


class VirtualAgent(NodeAgent):
    """The agent of one worker process of a simulated node."""

    memory_limit = NODE_MEMORY
    cpus = NODE_CPUS
    has_sockets = False

    def __init__(self, world: World, loop: VirtualLoop, labels: Mapping[str, str]) -> None:
        fenced = setting.get("partition") == "quorum"
        super().__init__(setting.get("telemetry.interval"), setting.get("lease"), fenced=fenced)
        self.pid = next(world.pids)
        self.endpoint = Endpoint(loop.process.name)
        self._world = world
        self._virtual_loop = loop
        self._given_labels = labels

    @property
    def can_renew_lease(self) -> bool:
        """Whether it is neither frozen nor cut off from the scheduler."""
        links = (self.endpoint.name, SCHEDULER), (SCHEDULER, self.endpoint.name)
        is_cut_off = any(self._world.cable.rule(*link).cut for link in links)
        return not (is_cut_off or self._virtual_loop.process.frozen)

    def make_fork_server(self, directory: str) -> ForkServer:
        """Return the simulated fork server."""
        return VirtualForkServer(self._world, self._virtual_loop)

    def make_shared_lease(self) -> SharedLease:
        """Return a lease in ordinary memory, which all simulated processes share."""
        return SharedLease()

    def make_state_folder(self, directory: str) -> StateFolder | None:
        """Return None: simulated nodes have no files."""
        return None

    def output_log(self, sandbox: str) -> Callable[[bytes], None] | None:
        """Return a function that passes a host's output to the notebook, if there is one."""
        show = self._world.on_output
        return None if show is None else partial(show, sandbox)

    def read_labels(self) -> Mapping[str, str]:
        """Return the labels that the node was given."""
        return self._given_labels

    def signal(self, number: int) -> None:
        """Refuse: only the simulator signals a simulated process."""
        raise ProcessLookupError

    def meter(self) -> Measure:
        """Return a function that reports the nominal usage of the node and its hosts."""
        began = self._virtual_loop.time()

        async def measure(own: Iterable[int], hosts: Mapping[str, int]) -> dict[str, Any]:
            used = HOST_MEMORY * (1 + len(hosts))
            return {
                "at": self._virtual_loop.unix_time(),
                "memory": used,
                "memory_used": used,
                "memory_total": self.memory_limit,
                "own_limit": None,
                "machine": used / self.memory_limit,
                "cpu": 0.0,
                "network": 0.0,
                "uptime": self._virtual_loop.time() - began,
                "sandboxes": {id: {"memory": HOST_MEMORY, "cpu": 0.0} for id in hosts},
            }

        return measure


async def run_node(agent: VirtualAgent, network: VirtualNetwork, place: str, close: asyncio.Event) -> None:
    """Run a node's agent as a Dask worker does, until `close` is set, its process dies or the scheduler exits."""
    address = f"{SCHEME}://{place}"
    stream = await network.open(f"{SCHEME}://{SCHEDULER_PLACE}", _CONNECT_TIMEOUT)
    stream.write_plain({"op": STREAM_OP})
    stream.write_plain(address)
    worker = SimpleNamespace(
        name=agent.endpoint.name,
        address=address,
        nanny=None,
        local_directory=None,
        connection_args={"network": network},
        listeners=(),
        scheduler=SimpleNamespace(address=f"{SCHEME}://{SCHEDULER_PLACE}"),
        handlers={},
        stream_handlers={},
        batched_send=stream.write_plain,
        batched_stream=SimpleNamespace(next_deadline=None),
    )
    network.listen(place, serving(worker.handlers))
    await agent.setup(worker)
    async with asyncio.TaskGroup() as tasks:
        orders = tasks.create_task(_follow_orders(stream, worker.stream_handlers))
        await close.wait()
        await agent.teardown(worker)
        orders.cancel()  # only now, since a closing node still needs its lease


async def _follow_orders(stream: VirtualComm, handlers: Mapping[str, Callable[..., object]]) -> None:
    while True:
        order = await stream.read()
        handler = handlers[order.pop("op")]
        handler(**order)


async def run_renewer(agent: VirtualAgent, network: VirtualNetwork) -> None:
    """Renew the lease of a blocked node, as `superlearner.cluster.node.renewer_main` does."""
    loop = asyncio.get_running_loop()
    lease = agent.shared_lease
    length = agent.lease_length
    asked = -math.inf
    if length is None:
        return
    comm = await network.open(f"{SCHEME}://{SCHEDULER_PLACE}", _CONNECT_TIMEOUT)
    comm.write_plain({"op": RENEWER_OP})
    while True:
        try:
            async with asyncio.timeout_at(renewer_due(lease.until, asked, length)):
                lease.renew(renewed_until(await comm.read(), length))
        except TimeoutError:
            asked = loop.time()
            comm.write_plain(
                RenewerHeartbeat(agent.node, agent.worker.address, lease.incarnation, request_number(asked))
            )


def serving(
    handlers: Mapping[str, Callable[[VirtualComm], Awaitable[None]]],
) -> Callable[[VirtualComm], Awaitable[None]]:
    """Return a function that dispatches a comm to the handler named by its first message."""

    async def serve(comm: VirtualComm) -> None:
        try:
            first = await comm.read()
        except OSError:
            return
        comm.op = first["op"]
        await handlers[comm.op](comm)

    return serve
