"""The nemesis: injects faults into a cluster while clients work; then heals it, waits, and checks the history.

It works as in Jepsen. The same seed gives the same schedule and the same requests of each client. On a real cluster,
their interleaving depends on the operating system; only a simulated run is reproduced exactly.

Faults follow a `FaultSchedule`, at fixed times, or a script: a coroutine function that gets the `Run`, injects faults
with `Run.do`, and waits for their effects with `Run.first`.
"""

import asyncio
import itertools
import time
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack, nullcontext, suppress
from dataclasses import replace
from typing import Any

import dask.config

from superlearner import setting
from superlearner._util.call_mode import Async
from superlearner.cluster.client.chaos_schedule import ScheduleRunner
from superlearner.cluster.client.connection.session import Session
from superlearner.cluster.client.manager import Manager
from superlearner.cluster.local.cluster import Cluster
from superlearner.cluster.storage.connection_file import ConnectionInfo
from superlearner.core.checking.linearizability import Counter, Register, linearizable
from superlearner.core.checking.operations import Operation
from superlearner.core.checking.shrinking import shrink
from superlearner.core.checking.verdicts import (
    Verdict,
    availability,
    effects,
    faults_in,
    never_backwards,
    one_owner,
    recoveries,
)
from superlearner.core.fault_kinds import Step
from superlearner.core.history import Event
from superlearner.errors import NoConnection, SuperlearnerError
from superlearner.testing import leftovers
from superlearner.testing.exploration.run import Scenario, play
from superlearner.testing.nemesis import workload
from superlearner.testing.nemesis.fault_schedule import REQUEST_AGE, FaultSchedule
from superlearner.testing.nemesis.feed import FeedClient
from superlearner.testing.nemesis.invariants import replicas_exist, starts_succeed
from superlearner.testing.nemesis.ledger import LedgerClient
from superlearner.testing.nemesis.relay import RelayClient
from superlearner.testing.nemesis.reminders import RemindersClient
from superlearner.testing.nemesis.report import NemesisReport
from superlearner.testing.nemesis.state_faults import StateFaults
from superlearner.testing.nemesis.stressors import LargeState, SmallDisk, SteppedClock
from superlearner.testing.nemesis.table import TableClient
from superlearner.testing.nemesis.workload import ACTOR, COUNTER, REGISTER, SUBJECTS, Client, Workload

LIVENESS = "once faults end, every node and every sandbox recovers"
LEFT = "a destroyed sandbox leaves nothing behind"
CLOSED = "a closed cluster leaves nothing behind"
READABLE = "the final state can be read"
FINISHES = "the run finishes without an unexpected error"
#: Length of the lease in seconds; short, so that frozen and disconnected nodes are replaced during the run.
LEASE = 1.0
#: A digest lasts up to a second longer than its setting, and must not hide a retry whose id is forgotten.
_SETTINGS = {"lease": LEASE, "request-ids.age": REQUEST_AGE, "request-ids.digest-age": REQUEST_AGE - 1}
CLIENTS = ("ann", "bob", "cleo", "dan")
#: Maximum seconds until everything must run again after the faults have ended, and seconds between two checks.
SETTLE = 60.0
_POLL = 0.1
#: Additional workloads of each run with the durable actor. They also get the `SHARED_FAULTS` aimed at it.
WORKLOADS: tuple[Callable[[Any], Workload], ...] = (
    LedgerClient,
    RemindersClient,
    TableClient,
    FeedClient,
    RelayClient,
)
SHARED_FAULTS = frozenset({"kill_sandbox", "pause_sandbox", "migrate_sandbox", "restart_sandbox"})


async def run_nemesis(
    schedule: FaultSchedule | int, *, state: int = 0, disk: SmallDisk | None = None
) -> NemesisReport:
    """Run a schedule, or the one for a seed, on a new local cluster, and check the result.

    `state` is the state size in bytes of an extra sandbox that changes constantly; 0 for no such sandbox. `disk` holds
    the cluster's files, and is required by a schedule that fills it.
    """
    if isinstance(schedule, int):
        schedule = FaultSchedule.generate(schedule)
    clock = SteppedClock()
    with (
        dask.config.set({f"superlearner.{name}": value for name, value in _SETTINGS.items()}),
        clock.in_use(),
        nullcontext() if disk is None else disk.in_use(),
    ):
        async with Cluster(schedule.nodes, asynchronous=True) as cluster:
            large = LargeState(cluster, state) if state else None
            run = Run(schedule, cluster, large, disk, clock, subjects=SUBJECTS)
            trial = await run.play()
            connection = run.connection
            assert connection is not None
            were = leftovers.processes(connection)
    if left := leftovers.after_the_end(connection, were):
        trial = replace(trial, verdicts=(*trial.verdicts, Verdict(CLOSED, holds=False, why="; ".join(left))))
    return trial


def simulate_nemesis(schedule: FaultSchedule) -> NemesisReport:
    """Run a schedule on a `VirtualCluster`, and check the result; the same schedule gives the same report."""
    reports = []

    async def scenario(cluster: Any) -> None:
        stop = asyncio.Event()
        replicas = asyncio.create_task(replicas_exist(cluster._session.simulation.plane, stop))  # noqa: SLF001
        report = await Run(schedule, cluster, subjects=SUBJECTS).play()
        stop.set()
        verdicts = (*report.verdicts, await replicas, starts_succeed(report.events))
        reports.append(replace(report, verdicts=verdicts))

    nodes: dict[str, dict[str, str]] = {name: {} for name in schedule.nodes}
    with setting.overridden(_SETTINGS):
        failure = play(Scenario(scenario, nodes, schedule.seed, schedule.seconds + 5 * SETTLE), ()).failure
    if failure is None:
        return reports[0]
    return NemesisReport(schedule, (Verdict(FINISHES, holds=False, why=failure.details),))


def shrunk(report: NemesisReport) -> NemesisReport:
    """Remove steps from a simulated run while its first violated guarantee is still violated."""
    first = next(verdict for verdict in report.verdicts if verdict.holds is report.verdict)

    def fails(steps: tuple[Step, ...]) -> bool:
        nonlocal report
        tried = simulate_nemesis(replace(report.schedule, steps=steps))
        same = any((one.promise, one.holds) == (first.promise, first.holds) for one in tried.verdicts)
        if same:
            report = tried
        return same

    if not fails(()):
        shrink(report.schedule.steps, fails)
    return report


class Run:
    """One run on one cluster.

    `cluster` is local or simulated, with ``asynchronous=True``. `large`, `disk` and `clock` are optional stressors; a
    schedule that fills the disk or steps the clock needs them. `subjects` are the sandboxes that the clients call; the
    durable actor adds the `WORKLOADS`.
    """

    def __init__(
        self,
        schedule: FaultSchedule,
        cluster: Manager[Async],
        large: LargeState | None = None,
        disk: SmallDisk | None = None,
        clock: SteppedClock | None = None,
        *,
        subjects: tuple[str, ...] = (REGISTER, COUNTER),
    ) -> None:
        self._schedule = schedule
        self.cluster = cluster
        self._subjects = subjects
        self._disk = disk
        self._clock = clock
        self._state_faults = StateFaults(cluster, schedule.nodes)
        self._shared = [make(cluster) for make in WORKLOADS] if ACTOR in subjects else []
        self._extras = self._shared if large is None else [large, *self._shared]
        self._session = cluster._session  # noqa: SLF001 - for other connections, and requests without a method
        found = self._session.connection_info if cluster.real else None
        #: How to reach a real cluster; None for a simulated one.
        self.connection = found if isinstance(found, ConnectionInfo) else None
        #: The clients' finished operations, in order of completion.
        self.operations: list[Operation] = []
        #: The events of the cluster so far.
        self.events: list[Event] = []
        self._news = asyncio.Event()
        self._numbers = itertools.count(1)

    async def play(self, script: Callable[[Run], Awaitable[None]] | None = None) -> NemesisReport:
        """Run clients while the script or the schedule injects faults; then heal, wait, and check."""
        async with AsyncExitStack() as stack:
            stack.callback(self.cluster.subscribe(self._heard))
            if self.connection is not None:
                self._open = await asyncio.to_thread(leftovers.descriptors, self.connection)
            for name in self._subjects:
                await workload.create(self.cluster, name)
            for extra in self._extras:
                await extra.create()

            seed = self._schedule.seed
            stop = asyncio.Event()
            clients = [
                Client(name, await self._connect(stack), seed, self._numbers.__next__, self._ended)
                for name in CLIENTS
            ]
            # The same moment on both clocks. Read now, as the wall clock may have been set since the import.
            self._began = time.monotonic()
            self._began_at = time.time()
            others = (self.cluster, self._state_faults, self._disk, self._clock, self)
            self._runner = ScheduleRunner(self._session.transport, seed, self.cluster.chaos, *others)

            working = [asyncio.create_task(client.work(stop, self._subjects)) for client in clients]
            working += [asyncio.create_task(extra.work(stop)) for extra in self._extras]
            try:
                if script is None:
                    await self._follow_schedule()
                else:
                    await script(self)
                unanswered = await self._heal()
                liveness = await self._settle(unanswered)
            finally:
                stop.set()
                await asyncio.gather(*working)

            applied = await self._look(clients[0])
            workloads = [await extra.judge() for extra in self._extras]
            nothing_left = await self._destroy()
            return self._judge([liveness, *workloads, nothing_left], applied)

    async def first[T](self, find: Callable[[], T | None]) -> T:
        """Wait until `find` returns a value other than None; it is called after each new event and operation."""
        while (found := find()) is None:
            self._news.clear()
            await self._news.wait()
        return found

    def _heard(self, event: Event) -> None:
        if self._clock is not None and self._clock.stepped:
            event = replace(event, at=time.time())
        self.events.append(event)
        self._news.set()

    def _ended(self, operation: Operation) -> None:
        self.operations.append(operation)
        self._news.set()

    async def _connect(self, stack: AsyncExitStack) -> Manager[Async]:
        """Open a connection for one client; the clients of a simulated cluster share one."""
        connection = self.connection
        if connection is None:
            return self.cluster

        async def find() -> ConnectionInfo:
            return connection

        return await stack.enter_async_context(Cluster.of(Session(find, asynchronous=True)))

    # -- Faults

    async def do(self, verb: str, *args: Any) -> Any:
        """Inject a fault, or migrate or restart a sandbox; record it as a step, and return its result."""
        return await self._runner.do(verb, *args)

    async def pause_client(self, seconds: float) -> None:
        """Pause the client of the feed, if this run has one."""
        for extra in self._extras:
            if isinstance(extra, FeedClient):
                await extra.pause_client(seconds)

    async def _follow_schedule(self) -> None:
        steps = self._schedule.steps
        shared = [step for step in steps if step.verb in SHARED_FAULTS and step.args[0] == ACTOR]
        twins = [replace(step, args=(one.sandbox, *step.args[1:])) for step in shared for one in self._shared]
        await self._runner.run([*steps, *twins], overlap=True)
        await asyncio.sleep(self._schedule.seconds - self._runner.elapsed)

    async def _heal(self) -> list[Step]:
        """Revert all faults; return the steps that get no reply even then."""
        while True:
            try:
                return await self._runner.heal(SETTLE)
            except NoConnection:  # the scheduler was killed and is being restarted
                await self.cluster.status()

    async def _settle(self, silent: list[Step]) -> Verdict:
        """Wait until all nodes and sandboxes run again."""
        missing = ""
        try:
            async with asyncio.timeout(SETTLE):
                while missing := await self._missing():
                    await self._state_faults.restart_failed()
                    await asyncio.sleep(_POLL)
        except TimeoutError:
            return Verdict(LIVENESS, holds=False, why=f"after {SETTLE:g} s: {missing}")
        if silent:
            why = "; ".join(f"{step.verb}{step.args} never got a reply" for step in silent)
            return Verdict(LIVENESS, holds=False, why=why)
        healed = max((e.at for e in self.events if e.kind == "healed"), default=time.time())
        return Verdict(
            LIVENESS, holds=True, why=f"{time.time() - healed:.2f} s after the last fault was healed"
        )

    async def _missing(self) -> str:
        """Describe what is not running; empty if everything is."""
        status = await self.cluster.status()
        nodes = await self.cluster.nodes()
        boxes = await self.cluster.sandboxes()
        down = [f"node {node.name} is {node.status}" for node in nodes if node.status != "up"]
        down += [f"node {name} is missing" for name in set(self._schedule.nodes) - set(status.nodes)]
        down += [f"sandbox {box.id} is {box.status}" for box in boxes if box.status != "running"]
        down += [f"sandbox {name} is missing" for name in {*self._subjects} - {box.id for box in boxes}]
        return "; ".join(down if status.quorum else ["there is no quorum", *down])

    # -- Checks

    async def _look(self, client: Client) -> dict[str, list[int]]:
        """Read the final states, and the numbers of the operations that changed them."""
        applied = {}
        for name in self._subjects:
            await client.once(name, "read")
            with suppress(SuperlearnerError):  # no final state, so no verdict
                numbers, _ = await workload.ask(self.cluster, name, "applied", 0, None, patience=10.0)
                applied[name] = list(numbers)
        return applied

    async def _destroy(self) -> Verdict:
        """Destroy the sandboxes, and search for leftovers, both in the cluster's own records and on this machine."""
        for sandbox in await self.cluster.sandboxes():
            await self.cluster.destroy_sandbox(sandbox.id)
        inventory = await self._session.ask("inventory")
        left = []
        for where, contents in inventory.items():
            left += [f"{what} of {where}: {', '.join(names)}" for what, names in contents.items() if names]
        checked = f"checked {len(inventory) - 1} nodes and the scheduler"
        if self.connection is not None:
            left += await asyncio.to_thread(leftovers.of_sandboxes, self.connection)
            left += await asyncio.to_thread(leftovers.opened, self.connection, self._open)
            checked += ", and the machine"
        return Verdict(LEFT, holds=not left, why="; ".join(left) or checked)

    def _judge(self, verdicts: list[Verdict], applied: dict[str, list[int]]) -> NemesisReport:
        in_order = sorted(self.operations, key=lambda operation: operation.invoked)
        operations = [_since(self._began, operation) for operation in in_order]

        judged = []
        for name in self._subjects:
            theirs = [o for o in operations if o.subject == name]
            verdict = linearizable(theirs, Register() if name == REGISTER else Counter())
            judged.append(replace(verdict, promise=f"the {name} is linearizable"))
        judged.append(never_backwards(o for o in operations if o.subject != REGISTER))
        judged.append(one_owner(operations, self.events))
        judged += effects(operations, applied, workload.CHANGES)
        if len(applied) < len(self._subjects):
            holds = None if self.cluster.real else False  # a real machine may just be slow
            judged.append(Verdict(READABLE, holds=holds, why=f"only for {', '.join(applied)}"))

        faults = [(at - self._began_at, what) for at, what in faults_in(self.events)]
        return NemesisReport(
            schedule=self._schedule,
            verdicts=(*judged, *verdicts),
            done=tuple(sorted(self._runner.done, key=lambda done: done.at)),
            began=self._began_at,
            operations=tuple(operations),
            events=tuple(self.events),
            recoveries=tuple(recoveries(operations, faults)),
            windows=tuple(availability(operations)),
        )


def _since(began: float, operation: Operation) -> Operation:
    """Return an operation with its times counted from `began`."""
    completed = None if operation.completed is None else operation.completed - began
    return replace(operation, invoked=operation.invoked - began, completed=completed)
