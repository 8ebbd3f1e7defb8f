"""The nemesis's faults that target state: crashing handlers, unloadable checkpoints, the loss of all nodes."""

import asyncio
import tempfile
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from superlearner.errors import SuperlearnerError
from superlearner.testing.nemesis import workload


class StateFaults:
    """Injects faults into the workload of a cluster with ``asynchronous=True``."""

    def __init__(self, cluster: Any, nodes: Sequence[str]) -> None:
        self._cluster = cluster
        self._nodes = nodes
        #: The sandboxes that had unloadable checkpoints: they may fail rather than lose state.
        self._poisoned: set[str] = set()

    async def crash_process(self, sandbox: str) -> None:
        """Make a handler raise an exception."""
        await self._cluster.sandbox(sandbox).cast(sandbox, "crash")

    async def kill_all_nodes(self) -> None:
        """Kill every worker that is running, concurrently."""

        async def kill(node: str) -> None:
            with suppress(SuperlearnerError):
                await self._cluster.chaos.kill_node(node)

        await asyncio.gather(*map(kill, self._nodes))

    async def poison_checkpoints(self, sandbox: str, then: str, seconds: float) -> None:
        """Make a sandbox's new checkpoints unloadable for a while, `then` ``"kill"`` or ``"migrate"`` it."""
        self._poisoned.add(sandbox)
        with tempfile.NamedTemporaryFile(prefix="poison-") as marker:
            await workload.ask(self._cluster, sandbox, "poison", marker.name, marker.name)
            strike = self._cluster.chaos.kill_sandbox if then == "kill" else self._cluster.migrate_sandbox
            await strike(sandbox)
            await asyncio.sleep(seconds)
        await self.restart_failed()

    async def restart_failed(self) -> None:
        """Restart the poisoned sandboxes that have failed, as an operator would."""
        for sandbox in sorted(self._poisoned):
            with suppress(SuperlearnerError):
                if (await self._cluster.sandbox(sandbox).info()).status == "failed":
                    await self._cluster.restart_sandbox(sandbox)
