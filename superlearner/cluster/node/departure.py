"""Saves and stops the sandboxes of a node that is shutting down."""

import asyncio
import sys
from contextlib import suppress
from typing import Any

from superlearner.cluster.node.client_server import ClientServer
from superlearner.cluster.node.lease import Lease
from superlearner.cluster.node.node import Node
from superlearner.cluster.node.replicator import MAX_LEFT_SIZE
from superlearner.cluster.node.sandbox_actor import SandboxActor
from superlearner.core.health.close_losses import LOSS_KINDS
from superlearner.core.health.lost_calls import orphaned_calls
from superlearner.core.node_reports import CheckpointLeftReport

#: Seconds that the last checkpoint of a sandbox may take: a nanny kills a worker that takes more than four to close.
_SAVE_TIMEOUT = 3.0
#: The same for a retired worker, which is not killed.
_RETIRED_SAVE_TIMEOUT = 8.0


class Departure:
    """The orderly shutdown of `node`.

    The other nodes may be shutting down too, so the last checkpoints go to the state directory, or else to the control
    plane. They are reported immediately, as there may be little time. The control plane asks for those of a retired
    worker, because Dask no longer accepts its reports, and likewise for its `losses`.
    """

    def __init__(self, node: Node, lease: Lease, clients: ClientServer) -> None:
        self._node = node
        self._lease = lease
        self._clients = clients
        self._task: asyncio.Task[list[dict[str, Any]]] | None = None
        #: Whether the worker was retired, which leaves more time.
        self._retired = False
        #: The events about lost state and dropped messages since the shutdown began.
        self.losses: list[dict[str, Any]] = []

    @property
    def started(self) -> bool:
        """Whether the node is shutting down."""
        return self._task is not None

    def note(self, events: list[dict[str, Any]]) -> None:
        """Keep those of the node's events that belong in `losses`."""
        if self.started:
            self.losses += [event for event in events if event["kind"] in LOSS_KINDS]

    async def leave(self, *, retired: bool) -> list[dict[str, Any]]:
        """Start the shutdown, or wait for the one in progress; return the checkpoints that are stored nowhere else."""
        self._retired |= retired
        if self._task is None:
            self._task = asyncio.create_task(self._leave(), name="superlearner-leave")
        return await asyncio.shield(self._task)

    async def _leave(self) -> list[dict[str, Any]]:
        node = self._node
        if not self._lease.holds:  # suspended hosts can neither save nor stop
            self._lease.end(now=True)
            for sandbox in await node.fence_instances():
                node.record("checkpoint_failed", sandbox, {"final": True}, "its node's lease had expired")
        node.stop_together()
        left = await asyncio.gather(*map(self._save, list(node.instances.values())))
        self._lease.end()
        await node.end_instances()
        # After this, every remaining caller has been refused and retries elsewhere.
        await asyncio.gather(self._clients.leave(), node.message_router.leave())
        if node.writer is not None:
            await node.writer.close()
        for (caller, receiver), count in node.message_router.orphaned_calls().items():
            loss = orphaned_calls(receiver, count)
            node.record("messages_dropped", caller, loss.detail, loss.reason)
        node.undelivered.update(await node.message_router.close())
        node.report_refusals()
        return [version for version in left if version is not None]

    async def _save(self, instance: SandboxActor) -> dict[str, Any] | None:
        """Take the last checkpoint of an instance; return it unless the state directory has it."""
        # The state directory has no size limit. `_keep` writes to it, including a checkpoint taken earlier.
        saving = asyncio.create_task(
            instance.leave(MAX_LEFT_SIZE if self._node.writer is None else sys.maxsize, retired=self._retired)
        )
        try:
            done, _ = await asyncio.wait((saving,), timeout=_SAVE_TIMEOUT)
            if not done and self._retired:
                await self._keep(instance)
                await asyncio.wait((saving,), timeout=_RETIRED_SAVE_TIMEOUT - _SAVE_TIMEOUT)
        finally:
            # Before `_keep`, which would miss a checkpoint that arrives while it writes. Stopping reports the outcome.
            saving.cancel()
            await asyncio.gather(saving, return_exceptions=True)
        return await self._keep(instance)

    async def _keep(self, instance: SandboxActor) -> dict[str, Any] | None:
        """Write the newest checkpoint of an instance to the state directory, or else report and return it."""
        id = instance.spec.id
        writer = self._node.writer
        newest = next(iter(self._node.checkpoints.newest(id)), None)
        if newest is None or newest.epoch != instance.epoch:
            return None
        with suppress(OSError):  # the write then reports it, and the control plane gets the checkpoint
            if writer is not None and writer.files.newest(id) == newest.version:
                return None
        written = writer is not None and (await writer.write(newest, instance.spec.checkpoint)).in_directory
        if written or newest.total_size > MAX_LEFT_SIZE:
            return None
        version = newest.plain()
        self._node.report(CheckpointLeftReport(version=version, number=None))
        return version
