"""Commands that the control plane and other nodes send to a node, over one channel per pair.

A command is a method of `Commands`. Arguments and results are sent as payloads.
"""

from __future__ import annotations

import asyncio
from collections.abc import Container
from typing import TYPE_CHECKING, Any, Protocol

from superlearner.cluster.node.state_copies import changed_block, segment_of, state_of
from superlearner.cluster.wire.channel import NODE_OP, Response, ServedChannel
from superlearner.cluster.wire.pool import ChannelPool
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.durability.segments import SegmentId
from superlearner.core.durability.set_aside import list_carried
from superlearner.core.health.deliveries import OutboxStatus
from superlearner.core.info import CheckpointInfo
from superlearner.core.spec import SandboxSpec
from superlearner.errors import SuperlearnerError
from superlearner.sandbox.payloads import payload
from superlearner.sandbox.protocol.statuses import ERROR, OK
from superlearner.sandbox.state_files import StateFile

if TYPE_CHECKING:
    from distributed.comm import Comm

    from superlearner.cluster.node.node import Node

#: The methods of an instance that the `instance` command may call.
INSTANCE_METHODS = frozenset(
    {
        "stop",
        "restart",
        "quiesce",
        "wind_down",
        "resume",
        "set_peers",
        "checkpoint",
        "reload",
        "restore",
        "renew_trace",
    }
)


class InstanceGone(LookupError):
    """The instance is not, or no longer, on this node."""


class NodeClient(Protocol):
    """Sends commands to nodes: `ChannelNodeClient`, or direct calls within a process."""

    async def ask(self, address: str, command: str, *args: Any) -> Any:
        """Run a command on a node; return its result or raise its error."""

    def prepare(self, address: str) -> None:
        """Open the connection to a node in advance."""

    def abandon(self, address: str) -> None:
        """Fail all requests to a lost node immediately."""

    async def close(self) -> None:
        """Close all connections."""


class ChannelNodeClient(ChannelPool):
    """Sends commands over one channel per node, opened on first use."""

    def __init__(self, connection_args: dict[str, Any]) -> None:
        super().__init__(NODE_OP, connection_args)

    async def ask(self, address: str, command: str, *args: Any) -> Any:
        """Run a command on a node; return its result or raise its error.

        Raises `OSError` if the node is unreachable or lost, and `InstanceGone` if it does not have the instance.
        """
        channel = await self.get(address)
        return self.result(await channel.request(command, payload.dumps(args)))

    def start_request(
        self, address: str, command: str, args: bytes, *, limit: float
    ) -> asyncio.Future[Response]:
        """Send a command with serialised arguments; decode the response with `result`. Fails after `limit` seconds."""
        channel = self.ready(address)
        if channel is not None:
            return channel.start_request(command, args, limit=limit)
        # Not in the task: `abandon` may be called before that runs.
        opening = self.start_opening(address)

        async def ask() -> Response:
            async with asyncio.timeout(limit):
                channel = await self.wait_open(address, opening)
                return await channel.request(command, args)

        return asyncio.create_task(ask())

    @staticmethod
    def result(response: Response) -> Any:
        """Return the result in a response, or raise its error."""
        status, body = response
        value = payload.loads(body, "the reply")
        if status != OK:
            try:
                raise value
            finally:
                del value  # break the reference cycle through its traceback
        return value


class Commands:
    """Runs the commands that a node receives."""

    def __init__(self, agent: Node) -> None:
        self._agent = agent

    async def run(self, command: str, *args: Any) -> Any:
        """Run one command."""
        return await getattr(self, command)(*args)

    async def serve(self, comm: Comm) -> None:
        """Serve one client until it disconnects; commands start in order and run concurrently."""
        channel = ServedChannel(comm)

        def handle(message: tuple[Any, ...]) -> None:
            command, id, body = message
            if command == "store":  # never blocks, and replies wait for it, so it needs no task
                channel.answer(id, OK, payload.dumps(self._store(*payload.loads(body))))
            else:
                channel.spawn(self._answer(channel, id, command, body))

        await channel.serve(handle)

    async def _answer(self, channel: ServedChannel, id: int, command: str, body: bytes) -> None:
        try:
            value = await self.run(command, *payload.loads(body))
            answer = OK, payload.dumps(value, "the reply")
        except (SuperlearnerError, InstanceGone) as error:
            answer = ERROR, payload.dumps(error, "the error")  # expected errors are sent without a traceback
        except Exception as error:
            answer = ERROR, payload.dumps_error(error)
        channel.answer(id, *answer)

    # -- Commands ------------------------------------------------------------------------------------

    async def instance(self, sandbox: str, epoch: int, method: str, *args: Any) -> Any:
        """Call a method of an instance."""
        instance = self._agent.instances.get((sandbox, epoch))
        if instance is None or method not in INSTANCE_METHODS:
            raise InstanceGone(sandbox, epoch, method)
        return await getattr(instance, method)(*args)

    async def request(self, sandbox: str, epoch: int, verb: str, target: str, body: bytes) -> list[Any]:
        """Send a call or command of the control plane to a sandbox; return the status and body of its response."""
        instance = self._agent.instances.get((sandbox, epoch))
        if instance is None:
            raise InstanceGone(sandbox, epoch, verb)
        responses: asyncio.Queue[list[Any]] = asyncio.Queue()
        instance.request([verb, 1, epoch, target, body, None], responses.put_nowait)
        _, status, result = await responses.get()
        return [status, result]

    async def signal(self, number: int, sandbox: str | None = None, epoch: int = 0) -> None:
        """Send a signal to this node's worker, or to the OS process of one of its sandboxes."""
        if sandbox is None:
            self._agent.signal(number)
        elif (instance := self._agent.instances.get((sandbox, epoch))) is not None:
            await instance.signal(number)

    async def hold_writes(self, seconds: float) -> None:
        """Let writes to the state directory wait for this long; 0 releases them."""
        if self._agent.writer is not None:
            self._agent.writer.hold(seconds)

    async def follow(self, version: int, rules: list[list[Any]]) -> str:
        """Apply new link rules; return the name of this endpoint."""
        self._agent.endpoint.adopt(version, rules)
        return self._agent.endpoint.name

    async def store(self, version: dict[str, Any], keep: int) -> str | None:
        """Store a peer's checkpoint; return the reason if it is refused."""
        return self._store(version, keep)

    def _store(self, version: dict[str, Any], keep: int) -> str | None:
        if not self._agent.checkpoints.newest(version["sandbox"]):
            self._agent.fork_server.adjust_spares()
        try:
            self._agent.checkpoints.put(CheckpointVersion(**version), keep)
        except SuperlearnerError as refusal:
            return str(refusal)
        return None

    async def copy(self, head: dict[str, Any], keep: int, address: str) -> str | None:
        """Copy a peer's checkpoint with a large state or segments from `address`; return why it is refused."""
        if head["epoch"] < self._agent.checkpoints.epoch(head["sandbox"]):
            return "its epoch is stale"
        return self._store(await self._agent.copy_contents(head, address), keep)

    async def read(
        self, sandbox: str, version: tuple[int, int], offset: int, known: tuple[int, int, int] | None
    ) -> bytes | None:
        """Return a block of a large state; None if it is the same in the version (epoch, seq, checksum) `known`."""
        held = self._offered(sandbox)
        state = state_of(held, version)
        if state is None:
            raise FileNotFoundError(f"checkpoint {version} of {sandbox!r} is no longer on this node")
        before = None
        if known is not None:
            epoch, seq, checksum = known
            if (base := state_of(held, (epoch, seq))) is not None and base.checksum == checksum:
                before = base
        return await asyncio.to_thread(changed_block, state, before, offset)

    async def segment(self, sandbox: str, id: SegmentId, offset: int | None = None) -> bytes | str:
        """Return a segment's bytes; for a file, its path, or the block at `offset` if given."""
        content = segment_of(self._offered(sandbox), id)
        if not isinstance(content, StateFile):
            return bytes(content)
        return content.path if offset is None else await asyncio.to_thread(content.read, offset)

    def _offered(self, sandbox: str) -> list[CheckpointVersion]:
        copying = [version for version in self._agent.copying.values() if version.sandbox == sandbox]
        return [*copying, *self._agent.checkpoints.newest(sandbox)]

    async def fetch(self, sandbox: str, known: frozenset[tuple[int, int]]) -> list[dict[str, Any]]:
        """Return the stored checkpoints of a sandbox, except the `known` versions, by `CheckpointVersion.head`."""
        held = self._agent.checkpoints.newest(sandbox)
        return [version.head() for version in held if version.version not in known]

    async def expect(self, spec: SandboxSpec, peers: tuple[str, ...]) -> None:
        """Prepare for a sandbox that will arrive soon, see `Node.expect`."""
        await self._agent.expect(spec, peers)

    async def drop(self, sandbox: str, epoch: int) -> None:
        """Delete the checkpoints of a sandbox up to an epoch, and the spare host that was kept for it."""
        self._agent.checkpoints.drop(sandbox, epoch)
        await self._agent.fork_server.trim_spares()

    async def wind_down(self, tentative: bool) -> None:
        """Prepare for `leave`, as all nodes are about to shut down."""
        await self._agent.wind_down(tentative=tentative)

    async def cancel_wind_down(self) -> None:
        """Serve again after a tentative `wind_down`."""
        await self._agent.cancel_wind_down()

    async def leave(self) -> tuple[list[dict[str, Any]], list[dict[str, Any]]]:
        """Save and stop every sandbox of this node, which is retired; return their last checkpoints and losses."""
        return await self._agent.leave(retired=True), self._agent.last_losses

    async def take_precautions(self, seconds: float, timeout: float) -> list[str]:
        """Save every sandbox, as this node may be killed within `seconds`; return those saved within `timeout`."""
        return await self._agent.take_precautions(seconds, timeout)

    async def lease(self, verb: str, number: int) -> None:
        """Handle a lease response that can no longer be delivered through Dask."""
        self._agent.on_lease(verb, number)

    async def confirmed(self, number: int) -> None:
        """Handle the confirmation of a report that can no longer be delivered through Dask."""
        self._agent.on_confirmed(number)

    async def inventory(self) -> dict[str, Any]:
        """Return everything that this node holds of any sandbox."""
        return self._agent.inventory()

    async def running(self) -> dict[str, int]:
        """Return the sandboxes with an instance on this node, and their epochs."""
        return dict(sorted(self._agent.instances))

    async def outboxes(
        self, only: Container[str] | None, saves: bool
    ) -> dict[tuple[str, int], OutboxStatus | None]:
        """Return the status of the stored calls of all running instances, or `only` some, by sandbox and epoch."""
        if saves and only is None:  # a client waits for all deliveries
            for instance in self._agent.instances.values():
                instance.end_hold()
        return {
            (sandbox, epoch): instance.poll_outbox() if saves else instance.outbox
            for (sandbox, epoch), instance in self._agent.instances.items()
            if instance.status == "running" and (only is None or sandbox in only)
        }

    async def renew_holds(self) -> None:
        """Let the actors from a reopened state directory go on holding their timers."""
        for instance in self._agent.instances.values():
            instance.renew_hold()

    async def held(self, sandbox: str) -> list[CheckpointInfo]:
        """List a sandbox's valid checkpoints on this node, followed by those that are set aside."""
        intact = [version for version in self._agent.checkpoints.newest(sandbox) if version.intact]
        found = [CheckpointInfo(*version.version, version.size, version.at) for version in intact]
        return found + list_carried(intact[0]) if intact else []
