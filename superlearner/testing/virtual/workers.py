"""The Dask workers of a virtual cluster, as far as the tasks of steps need them."""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from superlearner._util.forwarding_stream import ForwardingStream
from superlearner.core.durability.steps import TaskOrder, TaskOutcome
from superlearner.sandbox.actors.steps.task import killed_workers, run_task
from superlearner.testing.virtual.world import World

if TYPE_CHECKING:
    from superlearner.testing.virtual.plane import Nodes

#: Virtual seconds that a task takes, besides those that it sleeps.
_DURATION = 0.1
#: As by Dask's default, a task is given up when this many of its workers have died.
_MAX_DEATHS = 4
#: Seconds between two looks at a node that cannot be reached.
_POLL = 0.1


class VirtualWorkers:
    """Implements `superlearner.cluster.control.held_tasks.Workers`. A node runs any number of tasks at once.

    Each run of a task gets a simulated process of its own, which dies with its node.
    """

    def __init__(self, world: World, nodes: Nodes) -> None:
        self._world = world
        self._nodes = nodes
        self._turns = itertools.count()

    def submit(self, sandbox: str, order: TaskOrder) -> _VirtualFuture:
        """Start a task."""
        return _VirtualFuture(asyncio.create_task(self._run(sandbox, order)))

    def can_run(self, resources: Mapping[str, float]) -> bool:
        """Return True: resources are not simulated."""
        return True

    async def _run(self, sandbox: str, order: TaskOrder) -> TaskOutcome:
        retries = order.retries
        deaths = 0
        while deaths < _MAX_DEATHS:
            outcome = await self._run_once(sandbox, order, await self._next_node())
            if outcome is None:
                deaths += 1
            elif outcome.is_error and retries:
                retries -= 1
            else:
                return outcome
        return killed_workers(deaths)

    async def _next_node(self) -> str:
        while not (nodes := self._nodes.reachable()):  # noqa: ASYNC110 - it looks into other processes
            await asyncio.sleep(_POLL)
        return nodes[next(self._turns) % len(nodes)]

    async def _run_once(self, sandbox: str, order: TaskOrder, node: str) -> TaskOutcome | None:
        """Run a task on a node; return None if that dies before the scheduler has the outcome."""
        worker = self._world.start_host(node, ForwardingStream(partial(self._show, sandbox)))
        node_process = self._nodes.process_of(node)
        node_process.on_death.append(worker.process.die)
        self._world.workers[worker] = sandbox
        has_ended = asyncio.Event()
        worker.process.on_death.append(has_ended.set)

        async def work() -> TaskOutcome:
            outcome = await worker.run_in_executor(None, run_task, order.work)
            self._mark(f"a task of {sandbox} has run on node {node}")
            await asyncio.sleep(_DURATION)
            return outcome

        running = worker.create_task(work())
        running.add_done_callback(lambda _: has_ended.set())
        try:
            await has_ended.wait()
            while worker.process.alive and node not in self._nodes.reachable():  # noqa: ASYNC110 - as above
                await asyncio.sleep(_POLL)
            if not worker.process.alive:
                return None
            self._mark(f"the scheduler has the outcome of a task of {sandbox}")
            return running.result()
        finally:
            del self._world.workers[worker]
            with suppress(ValueError):
                node_process.on_death.remove(worker.process.die)
            self._world.time.post(0.0, worker.process.die)

    def _show(self, sandbox: str, text: str) -> None:
        if self._world.on_output is not None:
            self._world.on_output(sandbox, text.encode(errors="replace"))

    def _mark(self, description: str) -> None:
        if self._world.watcher is not None:
            self._world.watcher.mark(description)


class _VirtualFuture:
    def __init__(self, running: asyncio.Task[TaskOutcome]) -> None:
        self._running = running

    async def wait(self) -> int:
        await asyncio.wait([self._running])
        outcome = await self.outcome()
        return 0 if outcome is None else len(outcome.body)

    async def outcome(self) -> TaskOutcome | None:
        return None if self._running.cancelled() else self._running.result()

    def release(self) -> None:
        self._running.cancel()
