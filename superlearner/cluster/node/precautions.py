"""Saves the sandboxes of a node that may be about to be killed, without stopping them.

`superlearner.cluster.control.worker_kills` says when that happens.
"""

import asyncio
from functools import partial

from superlearner.cluster.node.node import Node
from superlearner.cluster.node.replicator import Replicator
from superlearner.cluster.node.sandbox_actor import SandboxActor
from superlearner.core.node_reports import SandboxExposedReport
from superlearner.errors import CheckpointFailed

#: Seconds between two attempts to save a busy sandbox.
_RETRY_DELAY = 0.5


class Precautions:
    """For a while after `take`, the checkpoints of `node` outlive all workers, and later changes are reported."""

    def __init__(self, node: Node, replicator: Replicator) -> None:
        self._node = node
        self._replicator = replicator
        #: Ends the precautions; None while there are none.
        self._timer: asyncio.TimerHandle | None = None
        #: The saves in progress. One that takes too long continues, since it may still finish before the kill.
        self._saves: set[asyncio.Task[bool]] = set()

    async def take(self, seconds: float, timeout: float) -> list[str]:
        """Begin precautions that last `seconds`, and checkpoint every sandbox; return those saved within `timeout`."""
        self.end()
        self._timer = asyncio.get_running_loop().call_later(seconds, self.end)
        self._replicator.on_exposed = self._report
        instances = list(self._node.instances.values())
        for instance in instances:  # first, so that no message falls between a checkpoint and the watch
            self.watch(instance)
        saves = {
            instance.spec.id: asyncio.create_task(self._save(instance, seconds)) for instance in instances
        }
        for save in saves.values():
            self._saves.add(save)
            save.add_done_callback(self._saves.discard)
        if saves:
            await asyncio.wait(saves.values(), timeout=timeout)
        return [id for id, save in saves.items() if save.done() and save.result()]

    def watch(self, instance: SandboxActor) -> None:
        """During precautions, report the next message to an instance whose replies do not wait for a checkpoint."""
        if self._timer is not None and instance.spec.checkpoint.durability != "reply":
            instance.before_next_message = partial(self._report, instance.spec.id)

    def end(self) -> None:
        """End the precautions, if there are any."""
        if self._timer is not None:
            self._timer.cancel()
        self._timer = None
        self._replicator.on_exposed = None
        for instance in self._node.instances.values():
            instance.before_next_message = None

    async def _save(self, instance: SandboxActor, seconds: float) -> bool:
        is_durable = instance.spec.checkpoint.durability == "reply"
        while self._timer is not None and instance.status == "running":
            try:
                if await instance.checkpoint_backlog(seconds) or is_durable:
                    return is_durable or not instance.has_own_work
            except CheckpointFailed:
                break
            if not is_durable and instance.before_next_message is None:
                break  # it is still being called, so it would never catch up
            await asyncio.sleep(_RETRY_DELAY)
        return False

    def _report(self, sandbox: str) -> None:
        self._node.report(SandboxExposedReport(sandbox=sandbox, node=self._node.node))
