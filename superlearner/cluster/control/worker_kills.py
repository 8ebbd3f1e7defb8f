"""Saves every sandbox before a cluster object in another process kills some of its workers.

``SSHCluster`` and ``SubprocessCluster`` first wait for a ``retire_workers`` request, but it has their own names for
the workers, which the scheduler does not know. Any worker may be next and any may stay, so no sandbox is stopped.

A worker that exits more than 10 s after these checkpoints, or beyond the announced number, counts as crashed.
"""

import asyncio
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Protocol

from superlearner.cluster.control.alert_monitor import AlertMonitor
from superlearner.cluster.control.protocols import ClusterView
from superlearner.cluster.node.commands import NodeClient
from superlearner.core.health.final_checkpoints import FinalCheckpoints

#: Seconds after the response to the request within which the workers are killed.
KILLED_WITHIN = 10.0
#: The share of the time for saving after which a node responds, even if some of its sandboxes are still busy.
_NODES_SHARE = 0.9


class KillableCluster(ClusterView, Protocol):
    """What `WorkerKills` needs of the control plane."""

    alert_monitor: AlertMonitor
    nodes: NodeClient

    @property
    def keeps_state(self) -> bool:
        """Whether there is a state directory or an object store."""


class WorkerKills:
    """Adds the sandboxes that the kills would set back to `unsaved`; `store` tells the next scheduler about them."""

    def __init__(
        self, plane: KillableCluster, unsaved: FinalCheckpoints, store: Callable[[Iterable[str]], None]
    ) -> None:
        self._plane = plane
        self._unsaved = unsaved
        self._store = store
        #: How many workers have yet to be killed.
        self._expected = 0
        #: The node of each sandbox that was added to `unsaved`, while that node's worker is connected.
        self._exposed: dict[str, str] = {}
        #: The sandboxes that were added since the latest request began.
        self._newly_exposed: set[str] = set()
        #: Ends the period in which kills are expected; None outside of one.
        self._timer: asyncio.TimerHandle | None = None

    @property
    def are_expected(self) -> bool:
        """Whether the sandboxes have been saved, and not all of the announced kills have been seen yet."""
        return self._expected > 0

    async def prepare(self, workers: int, timeout: float) -> None:
        """Save every sandbox within `timeout` seconds, as this many workers are about to be killed."""
        plane = self._plane
        longest = timeout + KILLED_WITHIN
        patience = timeout * _NODES_SHARE
        self._end_after(longest)
        self._newly_exposed.clear()
        unsaved = {record.id: record.node for record in plane.state.sandboxes.values()}

        async def save(address: str) -> None:
            with suppress(OSError):  # it has exited
                for sandbox in await plane.nodes.ask(address, "take_precautions", longest, patience):
                    unsaved.pop(sandbox, None)

        with suppress(TimeoutError):
            async with asyncio.timeout(timeout):
                await asyncio.gather(*(save(node.address) for node in plane.state.nodes.values()))
        for sandbox, node in unsaved.items():
            record = plane.state.sandboxes.get(sandbox)
            if node is not None and record is not None and record.node == node:
                self.expose(sandbox, node)
        self._spare(self._exposed.keys() - self._newly_exposed - unsaved.keys())  # saved again
        self._expected += workers  # only now: a worker that exits before the response has crashed
        self._end_after(KILLED_WITHIN)

    def expose(self, sandbox: str, node: str) -> None:
        """Record that a sandbox would lose changes if its node were killed."""
        record = self._plane.state.sandboxes.get(sandbox)
        if self._timer is None or record is None:
            return
        if record.spec.checkpoint.durability == "reply" and self._plane.keeps_state:
            return
        if node not in self._plane.state.nodes:  # the kernel has reported the exit before this arrived
            self._unsaved.restore([sandbox])
        elif record.node == node:
            self._unsaved.expose(sandbox, node)
            self._exposed[sandbox] = node
            self._newly_exposed.add(sandbox)
        self._store([sandbox])

    def disconnected(self, node: str) -> None:
        """Count the exit of a node's worker as planned, if a kill is still expected; its sandboxes stay unsaved."""
        self._exposed = {sandbox: where for sandbox, where in self._exposed.items() if where != node}
        planned = self._plane.alert_monitor.planned
        if self._expected and node in self._plane.state.nodes and node not in planned.nodes:
            self._expected -= 1
            planned.expect(node)

    def close(self) -> None:
        """Stop the timer."""
        if self._timer is not None:
            self._timer.cancel()
        self._timer = None

    def _end_after(self, seconds: float) -> None:
        self.close()
        self._timer = asyncio.get_running_loop().call_later(seconds, self._end)

    def _end(self) -> None:
        self._spare(set(self._exposed))
        self._expected = 0
        self._timer = None

    def _spare(self, sandboxes: set[str]) -> None:
        """Undo `expose`, except in batch jobs, where a sandbox is unsaved for as long as it runs."""
        nodes = {name for name, node in self._plane.state.nodes.items() if not node.domain.job}
        self._store(self._unsaved.spare(sandboxes, nodes))
        for sandbox in sandboxes:
            del self._exposed[sandbox]
