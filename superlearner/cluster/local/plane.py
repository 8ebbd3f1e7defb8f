"""The control plane of a local manager, with one node in the same process."""

import itertools
import os
from collections.abc import Callable
from functools import partial
from typing import Any

from superlearner.cluster.control.driver import ControlDriver
from superlearner.cluster.control.faults import FaultControl
from superlearner.cluster.control.requests import REQUESTS, Requests
from superlearner.cluster.local.node import LOCAL, LocalNode, LocalNodeClient
from superlearner.cluster.node.sandbox_actor import SandboxActor
from superlearner.cluster.storage.state_dir import StateDirectory, UnfinishedMove
from superlearner.core.control.instructions import StartInstance
from superlearner.core.control.records import ControlPolicy
from superlearner.core.control.saved_registry import SavedSandbox
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.history import Event
from superlearner.core.info import SandboxInfo
from superlearner.core.link_faults import FaultRecord
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.core.snapshot.rows import MEASURED, without_rows
from superlearner.core.spec import SandboxSpec
from superlearner.errors import SandboxExists, Unsupported

_NUMBERS = itertools.count(1)
_ONE_NODE = "A local manager has one node, this machine: "
_WITH_A_CLUSTER = (
    " Use Cluster(nodes=3) for more nodes; DualSandboxManager.promote() migrates a sandbox to a cluster."
)
#: Requests that need more than one node, each with the message of the error.
UNSUPPORTED = {
    "move": f"{_ONE_NODE}there is nowhere to migrate a sandbox to; it keeps running here.{_WITH_A_CLUSTER}",
    "drain": f"{_ONE_NODE}its sandboxes have nowhere else to go; nothing was changed.{_WITH_A_CLUSTER}",
    "add_node": f"{_ONE_NODE}no node can be added.{_WITH_A_CLUSTER}",
    "remove_node": f"{_ONE_NODE}it stops when you call close(); nothing was removed.",
    "conceal": f"{_ONE_NODE}a concealment needs a cluster; nothing was concealed. Use Cluster(nodes=3).",
    "signal_scheduler": f"{_ONE_NODE}there is no scheduler; nothing was done.",
    "signal_node": f"{_ONE_NODE}killing or pausing it would kill or pause your own program; nothing was done.",
}


class LocalPlane(ControlDriver):
    """Runs the control machine with `LocalNode` as its only node; without a `directory`, all state is in memory."""

    requests: LocalRequests
    must_save = True
    has_disks = True
    prefix = f"{LOCAL}-"
    _directory: StateDirectory | None

    def __init__(self, directory: StateDirectory | None = None) -> None:
        super().__init__(directory)
        #: Unique among the local managers of this machine.
        self.address = f"{LOCAL}:{os.getpid()}.{next(_NUMBERS)}"
        #: Promotions whose outcome is unknown, by sandbox.
        self.unfinished_moves: dict[str, UnfinishedMove] = {}
        #: Sandboxes that may run in a cluster; they must not start here until that is known.
        self.undecided: dict[str, SavedSandbox] = {}

    async def open(self) -> None:
        """Start the node, then the sandboxes in the state directory; stop everything if that fails."""
        if self._directory is not None:
            self._directory.lock()
        self.begin(ControlPolicy())
        self.requests = LocalRequests(self)
        self.node = LocalNode(self.on_report, self.state_dir, partial(self.requests.lookup, for_sandbox=True))
        self.nodes = LocalNodeClient(self.node)
        self.faults = FaultControl(self, self.nodes, prefix=f"{LOCAL}-")
        try:
            await self.node.start()
        except BaseException:
            await self.close()
            raise
        if self._directory is not None:
            self._restore_all(self._directory)

    def _restore_all(self, directory: StateDirectory) -> None:
        """Start the sandboxes of an earlier run; requests to them wait until they run."""
        self.unfinished_moves = directory.unfinished_moves()
        certain = []
        for kept in directory.load_sandboxes():
            self.node.load(kept.spec)
            move = self.unfinished_moves.get(kept.spec.id)
            if move is not None and move.state == "open":
                self.undecided[kept.spec.id] = kept
                reason = "it was migrating into a cluster, and only the cluster knows whether the migration completed"
                self.not_restored(kept.spec.id, reason)
            else:
                certain.append(kept)
        self.restore_sandboxes(certain, directory.load_groups())
        self.report_unreadable(directory)

    def mark_move(self, sandbox: str, move: UnfinishedMove | None) -> None:
        """Store the state of a sandbox's unfinished promotion; None marks it finished."""
        if move is None:
            self.unfinished_moves.pop(sandbox, None)
        else:
            self.unfinished_moves[sandbox] = move
        if self._directory is not None and (move or self._directory.folder(sandbox).exists()):
            self._directory.mark_move(sandbox, move)

    def resolve_move(self, sandbox: str, *, start: bool) -> None:
        """Start a sandbox whose promotion is resolved, or delete it if it runs in the cluster."""
        kept = self.undecided.pop(sandbox)
        self.mark_move(sandbox, None)
        if start:
            self.restore_sandboxes([kept])
        else:
            self.node.checkpoints.forget(sandbox)
            assert self._directory is not None
            self._directory.forget(sandbox, None)

    async def close(self) -> None:
        """Stop every sandbox; with a state directory, take a last checkpoint of each first."""
        await self.end()
        await self.node.close()
        await self.close_directory()

    async def send_start(self, i: StartInstance) -> None:
        """Create the instance; it starts in the background and reports the outcome."""
        if self.node.writer is not None and self.node.writer.files.newest(i.spec.id) is None:
            await self.node.writer.write_newest(i.spec.id, i.spec.checkpoint)  # an imported state
        SandboxActor(i, self.node)


class LocalRequests(Requests):
    """The request handlers of a local manager, called directly."""

    def __init__(self, plane: LocalPlane) -> None:
        super().__init__(plane)
        self._buffered = plane.undecided
        #: Receives every event.
        self.listener: Callable[[Event], None] | None = None
        self._followed = False

    def push_event(self, event: Event) -> None:
        """Pass an event to the listener."""
        if self.listener is not None and (self._followed or event.kind != MEASURED):
            self.listener(event if self._followed else without_rows(event))

    async def snapshot(self) -> ClusterSnapshot:
        """Return the current snapshot, and from now on attach rows to events."""
        self._followed = True
        return await super().snapshot()

    async def create(self, spec: SandboxSpec, checkpoint: CheckpointVersion | None = None) -> SandboxInfo:
        """Create a sandbox, unless one with that id may run in a cluster."""
        if spec.id in self._buffered:
            raise SandboxExists(spec.id)
        return await super().create(spec, checkpoint)

    async def inject(self, kind: str, detail: dict[str, Any], concealment: str | None = None) -> FaultRecord:
        """Inject a fault; pausing the only node would freeze this process, so that is refused."""
        if kind == "pause_node":
            raise Unsupported(UNSUPPORTED["signal_node"])
        return await super().inject(kind, detail, concealment)

    async def run(self, verb: str, kwargs: dict[str, Any]) -> Any:
        """Handle a request; raise `Unsupported` if it needs more than one node, or a cluster."""
        if verb in UNSUPPORTED:
            raise Unsupported(UNSUPPORTED[verb])
        if verb not in REQUESTS:
            raise Unsupported(f"A local manager does not support {verb!r}; use a Cluster.")
        return await getattr(self, verb)(**kwargs)
