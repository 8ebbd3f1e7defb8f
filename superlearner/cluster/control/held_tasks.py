"""Holds the Dask tasks of all actors' steps; see `superlearner.core.durability.steps`."""

import asyncio
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Protocol

from superlearner.cluster.control.protocols import ClusterView
from superlearner.core.durability import steps
from superlearner.core.durability.steps import SWEEP_INTERVAL, Claim, TaskOrder, TaskOutcome
from superlearner.core.durability.stored_calls import PATIENCE
from superlearner.core.health.alerts import Condition
from superlearner.core.history import Event


class TaskFuture(Protocol):
    """A task that Dask has been given."""

    async def wait(self) -> int:
        """Wait until it has ended or is released; return the bytes of its result."""

    async def outcome(self) -> TaskOutcome | None:
        """Fetch its outcome; None if Dask has cancelled it."""

    def release(self) -> None:
        """Let Dask forget it."""


class Workers(Protocol):
    """Runs tasks: Dask, or its simulation."""

    def submit(self, sandbox: str, order: TaskOrder) -> TaskFuture:
        """Start the task of a sandbox."""

    def can_run(self, resources: Mapping[str, float]) -> bool:
        """Return whether any worker has these resources."""


@dataclass(eq=False)
class _Held:
    future: TaskFuture
    claim: Claim
    #: What it needs, until it has ended; and the loop's time of its submission.
    resources: Mapping[str, float]
    since: float


@dataclass
class _SandboxTasks:
    held: dict[str, _Held] = field(default_factory=dict)
    #: The host that has last ordered a task.
    claim: Claim = (None, None)
    #: The bytes of each result that this host has got, and not released; and their sum.
    sent: dict[str, int] = field(default_factory=dict)
    in_use: int = 0
    #: Results queue for the lock, and its holder waits until there is room.
    line: asyncio.Lock = field(default_factory=asyncio.Lock)
    has_changed: asyncio.Event = field(default_factory=asyncio.Event)
    #: The tasks that the last sweep has found unclaimed.
    unclaimed: set[str] = field(default_factory=set)


class HeldTasks:
    """The tasks of one control plane, by sandbox."""

    def __init__(self, plane: ClusterView) -> None:
        self._plane = plane
        #: Called when `conditions` has changed.
        self.check_alerts: Callable[[], None] = lambda: None
        self._loop = asyncio.get_running_loop()
        #: Set before the first node joins. The node of a manager without Dask orders no task.
        self.workers: Workers
        self._sandboxes: dict[str, _SandboxTasks] = {}
        self._next_sweep: asyncio.TimerHandle | None = None
        self._is_closed = False
        #: For the actors whose tasks no worker can run.
        self.conditions: list[Condition] = []

    async def run(self, sandbox: str, claim: Claim, order: TaskOrder) -> TaskOutcome | None:
        """Return the outcome of a task, which is submitted unless it is held; None if the host is to ask again."""
        record = self._plane.state.sandboxes.get(sandbox)
        is_stale = record is None or record.node != claim[0]  # it could start a finished task again
        if is_stale or self._is_closed:
            return None
        tasks, held = self._hold(sandbox, claim, order)

        def is_wanted() -> bool:
            return tasks.held.get(order.id) is held and tasks.claim == claim

        size = await held.future.wait()
        held.resources = {}
        async with tasks.line:
            while is_wanted() and order.id not in tasks.sent and not steps.has_room(tasks.in_use, size):
                tasks.has_changed.clear()
                await tasks.has_changed.wait()
        if not is_wanted():
            return None
        if order.id not in tasks.sent:  # otherwise the response was lost
            tasks.sent[order.id] = size
            tasks.in_use += size

        outcome = await held.future.outcome()
        if outcome is None and is_wanted():
            self.release(sandbox, [order.id])
        return outcome

    def _hold(self, sandbox: str, claim: Claim, order: TaskOrder) -> tuple[_SandboxTasks, _Held]:
        tasks = self._sandboxes.get(sandbox) or self._sandboxes.setdefault(sandbox, _SandboxTasks())
        if tasks.claim != claim:  # the results have died with the earlier host
            tasks.claim = claim
            tasks.sent.clear()
            tasks.in_use = 0
            tasks.has_changed.set()
        if order.id not in tasks.held:
            future = self.workers.submit(sandbox, order)
            tasks.held[order.id] = _Held(future, claim, order.resources, self._loop.time())
        held = tasks.held[order.id]
        held.claim = claim
        if self._next_sweep is None:
            self._next_sweep = self._loop.call_later(SWEEP_INTERVAL, self._sweep)
        return tasks, held

    def release(self, sandbox: str, ids: Iterable[str]) -> None:
        """Let Dask forget those of these tasks that are held."""
        if (tasks := self._sandboxes.get(sandbox)) is None:
            return
        for id in ids:
            if (held := tasks.held.pop(id, None)) is not None:
                held.future.release()
                tasks.in_use -= tasks.sent.pop(id, 0)
        tasks.has_changed.set()
        if not tasks.held:
            del self._sandboxes[sandbox]

    def note(self, event: Event) -> None:
        """Release the tasks of a sandbox that is destroyed."""
        if (
            event.kind == "sandbox_destroyed"
            and (tasks := self._sandboxes.get(str(event.sandbox))) is not None
        ):
            self.release(str(event.sandbox), list(tasks.held))
            self._update_conditions()

    def _sweep(self) -> None:
        """Release the tasks that are unclaimed for the second time: a new host needs a moment to order its own."""
        for sandbox, tasks in list(self._sandboxes.items()):
            record = self._plane.state.sandboxes.get(sandbox)
            running = (record.node, record.pid) if record is not None and record.status == "running" else None
            earlier = tasks.unclaimed
            tasks.unclaimed = steps.unclaimed({id: held.claim for id, held in tasks.held.items()}, running)
            self.release(sandbox, sorted(earlier & tasks.unclaimed))
        self._update_conditions()
        self._next_sweep = self._loop.call_later(SWEEP_INTERVAL, self._sweep) if self._sandboxes else None

    def _update_conditions(self) -> None:
        conditions = [
            steps.starving_condition(sandbox, resources)
            for sandbox, tasks in self._sandboxes.items()
            if (resources := self._lacking(tasks))
        ]
        if conditions != self.conditions:
            self.conditions = conditions
            self.check_alerts()

    def _lacking(self, tasks: _SandboxTasks) -> Mapping[str, float]:
        """Return the resources of the first task that has waited long for them, if there is one."""
        long_ago = self._loop.time() - PATIENCE
        needs = {
            tuple(held.resources.items()): None for held in tasks.held.values() if held.since <= long_ago
        }
        return next((need for need in map(dict, needs) if need and not self.workers.can_run(need)), {})

    def close(self) -> None:
        """Release all tasks."""
        self._is_closed = True
        if self._next_sweep is not None:
            self._next_sweep.cancel()
        for sandbox, tasks in list(self._sandboxes.items()):
            self.release(sandbox, list(tasks.held))
