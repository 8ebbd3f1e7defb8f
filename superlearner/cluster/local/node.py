"""The single node of a local manager: this process, with its own fork server."""

import asyncio
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from superlearner import setting
from superlearner._util.running_cell import CellLogger
from superlearner.cluster.dask_compat.helpers import CPU_COUNT, MEMORY_LIMIT
from superlearner.cluster.node.checkpoint_writer import CheckpointWriter
from superlearner.cluster.node.commands import Commands
from superlearner.cluster.node.locators import LocalLocator, Lookup
from superlearner.cluster.node.message_router import MessageRouter
from superlearner.cluster.node.node import Node
from superlearner.cluster.storage.checkpoint_files import CheckpointFiles
from superlearner.core.durability.checkpoints import CheckpointStore, CheckpointVersion
from superlearner.core.durability.replies import Replication
from superlearner.core.health.close_losses import losses_at_close
from superlearner.core.history import Event
from superlearner.core.node_reports import EventsReport, NodeReport
from superlearner.core.spec import SandboxSpec, validate_labels
from superlearner.errors import CheckpointFailed
from superlearner.sandbox.instance.services import Peer
from superlearner.sandbox.spawn.spawnserver import new_server

logger = CellLogger(__name__)
#: The name and address of the node.
LOCAL = "local"
#: Seconds for which closing runs stop hooks one at a time; the remaining ones then run together.
_ONE_BY_ONE = 5.0
#: Receives a report and the node's address.
Reporter = Callable[[NodeReport, str], None]


class LocalNode(Node):
    """Implements `superlearner.sandbox.instance.services.NodeServices` in the process of a local manager."""

    node = LOCAL
    memory_limit = MEMORY_LIMIT
    cpus = CPU_COUNT

    def __init__(self, reporter: Reporter, state: Path | None, lookup: Lookup) -> None:
        self._reporter = reporter
        self._lookup = lookup
        #: Called with a sandbox and each piece of its output.
        self.on_output: Callable[[str, bytes], None] = lambda _sandbox, _data: None
        self.checkpoints = CheckpointStore()
        if state is not None:
            self.writer = CheckpointWriter(self, CheckpointFiles(state), setting.get("telemetry.interval"))
        self.fork_server = new_server()
        self._telemetry: asyncio.Task[None] | None = None
        #: The events of closing, which the control plane no longer passes on; None before.
        self._last_events: list[Event] | None = None

    def output_log(self, sandbox: str) -> Callable[[bytes], None]:
        """Return a function that passes a host's output to `on_output`, even if that is set later."""
        return lambda data: self.on_output(sandbox, data)

    async def start(self) -> None:
        """Start the fork server, and report that the node is ready."""
        self.prepare()
        self.message_router = MessageRouter(
            self.find,
            lambda: True,
            lambda _: LocalLocator(self._lookup),
            backlog=self.backlog,
            dropped=self.undelivered,
        )
        await self.fork_server.start()
        self.ready(LOCAL, validate_labels(setting.get("labels"), "superlearner.labels"))
        # Measure only the sandboxes: this process runs the user's code too.
        self._telemetry = asyncio.create_task(self.sample((), setting.get("telemetry.interval")))

    async def close(self) -> None:
        """Stop every sandbox, then the fork server; with a state directory, take their final checkpoints first."""
        if self._telemetry is not None:
            self._telemetry.cancel()
            await asyncio.gather(self._telemetry, return_exceptions=True)
            keep = self.writer is not None
            self._last_events = []
            self.stop_together()
            await self._stop_those_with_hooks(keep=keep)
            await self.end_instances(keep=keep)
            self.undelivered.update(await self.message_router.close())
            if keep:
                self.report_refusals()
                for warning in losses_at_close(self._last_events).values():
                    logger.warning("superlearner: %s", warning)
        if self.writer is not None:
            await self.writer.close()
        await self.fork_server.close()

    async def _stop_those_with_hooks(self, *, keep: bool) -> None:
        """Run stop hooks, then ``terminate``, while others still reply; the newest first, as it may use older ones."""
        if keep:
            await self.wind_down()
        newest_first = list(reversed(self.instances.values()))
        with_hooks = [instance for instance in newest_first if instance.has_stop_hook]
        with_hooks += [one for one in newest_first if one.has_terminate and not one.has_stop_hook]
        deadline = self._loop.time() + _ONE_BY_ONE
        stops = []
        for instance in with_hooks:
            stops.append(asyncio.create_task(instance.stop("the node is closing", keep)))
            await asyncio.wait(stops[-1:], timeout=max(0.0, deadline - self._loop.time()))
        await asyncio.gather(*stops, return_exceptions=True)

    # -- NodeServices ----------------------------------------------------------------------------

    def report(self, report: NodeReport) -> None:
        """Pass a report to the control plane, synchronously."""
        if self._last_events is not None and isinstance(report, EventsReport):
            self._last_events += map(Event.from_dict, report.events)
        self._reporter(report, LOCAL)

    async def settled(self, patience: float) -> bool:
        """Return True: reports are handled synchronously, so none is pending."""
        return True

    async def replicate(
        self,
        version: CheckpointVersion,
        peers: Sequence[Peer],
        *,
        replies_wait: bool = False,
        written: bool = True,
    ) -> Replication:
        """Write a checkpoint to the state directory, if there is one; there are no peers."""
        if self.writer is None:
            return Replication()
        return await self.writer.write(version, self.policy_of(version))

    async def fetch(self, sandbox: str, sources: Sequence[Peer]) -> list[CheckpointVersion]:
        """Return the stored checkpoints of a sandbox, newest first."""
        return await self._with_stored(sandbox, self.checkpoints.newest(sandbox))

    def load(self, spec: SandboxSpec) -> None:
        """Load the intact checkpoints of an earlier run, so that they are listed with the new ones."""
        assert self.writer is not None
        for version in sorted(self.writer.files.others(spec.id, ())):
            if version.intact:
                self.checkpoints.put(version, spec.checkpoint.keep)


def _require_stored(sandbox: str, stored: dict[str, Any]) -> None:
    """Raise if a requested checkpoint is not in the state directory, since there are no replicas."""
    if "trouble" in stored:
        raise CheckpointFailed(sandbox, stored["trouble"])


class LocalNodeClient:
    """Runs the control plane's commands on the local node by direct calls."""

    def __init__(self, node: LocalNode) -> None:
        self._commands = Commands(node)

    async def ask(self, address: str, command: str, *args: Any) -> Any:
        """Run a command on the node."""
        result = await self._commands.run(command, *args)
        if command == "instance" and args[2] == "checkpoint":
            _require_stored(args[0], result)
        return result

    def prepare(self, address: str) -> None:
        """Do nothing: no connection is needed."""

    def abandon(self, address: str) -> None:
        """Do nothing: the node cannot be lost alone."""

    async def close(self) -> None:
        """Do nothing: no connection is open."""
