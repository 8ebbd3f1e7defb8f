"""``demo --chaos``: a nemesis run with a fixed sequence of faults, reported step by step.

A migration under load, a frozen node, a partition, a lost majority and a killed scheduler. The clients, the history
and the checks are those of `superlearner.testing.nemesis.runner`. Clients measure every time, from just before a fault
until the first reply that shows the recovery.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, TypeVar

import dask.config
import psutil

from superlearner.cli.demo.steps import STEP_TIMEOUT, DemoFailed, DemoLog
from superlearner.cli.history import event_table
from superlearner.cli.output import echo
from superlearner.cluster.local.cluster import Cluster
from superlearner.core.checking.operations import Operation
from superlearner.core.checking.verdicts import NOTHING_LOST, ONCE, ONE_OWNER
from superlearner.core.history import Event
from superlearner.core.info import SandboxInfo
from superlearner.core.scheduling.lease import safe_expiry
from superlearner.core.scheduling.quorum import has_quorum
from superlearner.errors import NoQuorum, SuperlearnerError
from superlearner.testing.nemesis.fault_schedule import FaultSchedule
from superlearner.testing.nemesis.report import NemesisReport
from superlearner.testing.nemesis.runner import Run
from superlearner.testing.nemesis.workload import COUNTER, REGISTER
from superlearner.views.text import numbers as fmt
from superlearner.views.text.sentences import describe
from superlearner.views.text.story import story

T = TypeVar("T")
#: The lease, in seconds: shorter than the default, to shorten the demonstration.
LEASE = 2.0
#: The number of replies to wait for before a migration, and after it.
CALLS = 50
#: The events that are printed as they happen; the others are in the log.
SHOWN = frozenset(
    {
        "fault_injected", "fault_reverted", "healed", "node_suspected", "node_recovered", "node_lost", "node_fenced",
        "node_joined", "sandbox_moving", "sandbox_copying", "sandbox_moved", "sandbox_restarting", "sandbox_restarted",
        "sandbox_lost",
    }
)  # fmt: skip


async def _nodes_up(cluster: Any, wanted: int) -> list[str]:
    """Like `superlearner.cli.demo.recovery.nodes_up`, for an asynchronous cluster."""
    deadline = time.monotonic() + STEP_TIMEOUT
    while True:
        names = [node.name for node in await cluster.nodes() if node.status == "up"]
        if len(names) == wanted or time.monotonic() >= deadline:
            return names
        await asyncio.sleep(0.05)


async def perform(log: DemoLog, nodes: int) -> None:
    """Run all steps on a temporary cluster."""
    began = log.begin(f"starting {nodes} nodes")
    with dask.config.set({"superlearner.lease": LEASE, "superlearner.partition": "quorum"}):
        async with Cluster(nodes, asynchronous=True) as cluster:
            names = await _nodes_up(cluster, nodes)
            got = f"{', '.join(names)}; the lease is {LEASE:g} s, the policy is quorum"
            log.verify(
                "the nodes are ready", began, f"{nodes} nodes up", got, ok=len(names) == nodes, timing="start"
            )
            script = _Script(log)
            trial = await Run(FaultSchedule(seed=0, nodes=tuple(names)), cluster).play(script)
            judge(log, trial, script.ended)
            family = psutil.Process().children(recursive=True)
            closing = time.monotonic()
        log.nothing_left(family, closing)
    log.timings["total"] = round(time.monotonic() - began, 4)


class _Script:
    """The faults in their order, each with a check of its effect."""

    def __init__(self, log: DemoLog) -> None:
        self._log = log
        #: When the last fault was over, on the monotonic clock.
        self.ended = 0.0

    async def __call__(self, run: Run) -> None:
        """Inject all faults; keep the events and the story even after a failure."""
        self._run = run
        self._cluster = run.cluster
        unsubscribe = self._cluster.subscribe(self._show)
        try:
            await self._migrate()
            await self._freeze()
            await self._partition()
            await self._kill_scheduler()
        finally:
            with suppress(SuperlearnerError):  # a cluster that was interrupted may not answer
                self._log.events = list(await self._cluster.events())
                self._log.story = story(await self._cluster.story(REGISTER), title=REGISTER, real=True)
            unsubscribe()
        self.ended = self._log.begin("checking the client history")

    async def _migrate(self) -> None:
        """Migrate a sandbox while clients call it."""
        began = self._log.begin(
            f"clients call {REGISTER} and {COUNTER} continuously while {REGISTER} migrates"
        )
        await self._replies(CALLS)
        asked = time.monotonic()
        moved = await self._run.do("migrate_sandbox", REGISTER)
        done = time.monotonic()
        await self._replies(CALLS, after=done)
        calls = [o for o in self._run.operations if o.subject == REGISTER]
        failed = [o for o in calls if o.outcome != "ok"]
        longest = max(
            (
                o.completed - o.invoked
                for o in calls
                if o.completed and o.completed > asked and o.invoked < done
            ),
            default=0.0,
        )
        self._log.counts["calls_during_the_move_and_around_it"] = len(calls)
        self._log.verify(
            "a sandbox migrates under load",
            began,
            "every call gets a reply",
            f"{moved.source} -> {moved.target}, {len(calls)} calls, {len(failed)} failed; "
            f"{fmt.size(moved.bytes)} of state, the longest call took {fmt.seconds(longest)}",
            ok=not failed and moved.source != moved.target,
            timing="move_step",
        )
        self._log.timings["move_pause"] = round(longest, 4)

    async def _freeze(self) -> None:
        """Freeze the sandbox's node: it is suspected, replaced when its lease expires, and fenced when it wakes."""
        before = await self._info(REGISTER)
        mark = len(self._run.events)
        home = str(before.node)
        process = _process(before)
        began = self._log.begin(
            f"freezing {home}, which runs {REGISTER}: it holds its lease for up to {LEASE:g} s"
        )
        fault = await self._run.do("pause_node", home)
        suspected = await self._event(mark, ["node_suspected"], home)
        answered = await self._reply_from_successor(before, began)
        after = await self._info(REGISTER)
        # The node renews its lease four times within its length, so the last renewal may be a quarter of it ago.
        earliest_expiry = safe_expiry(LEASE) - LEASE / 4
        tolerance = 0.1
        early = answered - began < earliest_expiry - tolerance
        self._log.verify(
            "a frozen node is replaced",
            began,
            f"another node replies, in a higher epoch, only after the lease of {LEASE:g} s has expired",
            f"suspected after {suspected.detail['silent']:.1f} s of silence; {after.node} replies, epoch "
            f"{after.epoch}; before: {home}, epoch {before.epoch}",
            ok=after.node != home and after.epoch > before.epoch and not early,
            timing="frozen_replaced",
            ended=answered,
        )
        mark = len(self._run.events)
        began = self._log.begin(f"waking {home}")
        await fault.revert()
        await self._event(mark, ["node_fenced"], home)
        await self._event(mark, ["node_joined"], home)
        gone = await _wait_exited(process)
        self._log.verify(
            "it is fenced when it wakes",
            began,
            "the old instance is gone",
            f"{home} fenced itself and rejoined; OS process {process.pid} of epoch {before.epoch} has "
            + ("ended" if gone else "not exited"),
            ok=gone,
            timing="fenced",
        )

    async def _partition(self) -> None:
        """Cut the sandbox's node off; then one more, so that no majority is left; then heal."""
        minority = str((await self._info(REGISTER)).node)
        if (await self._info(COUNTER)).node == minority:
            await self._run.do("migrate_sandbox", COUNTER)
        before = await self._info(REGISTER)
        process = _process(before)
        others = [node.name for node in await self._cluster.nodes() if node.name != minority]
        began = self._log.begin(f"cutting {minority}, which runs {REGISTER}, off from all others")
        await self._run.do("partition", [[minority], ["scheduler", *others]])
        served = await self._reply(COUNTER, began)
        answered = await self._reply_from_successor(before, began)
        after = await self._info(REGISTER)
        status = process.status() if process.is_running() else "gone"
        self._log.verify(
            "a minority is cut off",
            began,
            "the majority keeps serving, the minority stops",
            f"{', '.join(others)} keep serving ({COUNTER} replies in {fmt.seconds(served - began)}); {minority} "
            f"has suspended {REGISTER} (OS process {process.pid} is {status}), and {after.node} runs it",
            ok=after.node in others and status == psutil.STATUS_STOPPED,
            timing="minority_replaced",
            ended=answered,
        )
        home = (await self._info(COUNTER)).node
        await self._lose_majority([name for name in others if name != home])
        await self._heal(minority)

    async def _lose_majority(self, spare: Sequence[str]) -> None:
        """Cut off nodes until the quorum is lost: nothing is scheduled, but leaseholders keep serving."""
        status = await self._cluster.status()
        reachable = status.reachable_nodes
        total = status.total_nodes
        cut = spare[: next(n for n in range(len(spare) + 1) if not has_quorum(reachable - n, total))]
        mark = len(self._run.events)
        began = self._log.begin(f"cutting {', '.join(cut)} off as well")
        for name in cut:
            await self._run.do("cut", name, "*")
        for name in cut:
            await self._event(mark, ["node_suspected", "node_lost"], name)
        refused = ""
        try:
            await self._cluster.create_sandbox("extra", f"superlearner.testing.nemesis.workload:{COUNTER}")
        except NoQuorum as error:
            refused = error.what()
        await self._reply(COUNTER, time.monotonic())
        quorum = (await self._cluster.status()).quorum
        made = [info.id for info in await self._cluster.sandboxes() if info.id == "extra"]
        self._log.verify(
            "without a majority nothing is scheduled",
            began,
            "NoQuorum for a new sandbox",
            f"{refused or 'nothing was rejected'} {COUNTER}, which holds its lease, still replies",
            ok=bool(refused) and not made and not quorum,
            timing="no_quorum_told",
        )

    async def _heal(self, minority: str) -> None:
        """Heal everything: all nodes are back, and with them the quorum."""
        mark = len(self._run.events)
        began = self._log.begin("healing")
        ended = await self._cluster.chaos.heal()
        await self._event(mark, ["node_joined"], minority)
        while True:
            mark = len(self._run.events)
            status = await self._cluster.status()
            if status.reachable_nodes == status.total_nodes:
                break
            await self._event(mark, ["node_joined", "node_recovered"])
        self._log.verify(
            "the partition is healed",
            began,
            "all nodes back, no active faults",
            f"{len(ended)} faults healed, {status.reachable_nodes} of {status.total_nodes} nodes reachable",
            ok=status.quorum and not await self._cluster.chaos.faults(),
            timing="healed",
        )

    async def _kill_scheduler(self) -> None:
        """Kill the scheduler, and with it every node: its successor restores everything from disk."""
        for name in (REGISTER, COUNTER):
            await self._reply(name, time.monotonic())  # it runs again, after the partition
        before = [await self._info(name) for name in (REGISTER, COUNTER)]
        began = self._log.begin("killing the scheduler: all nodes die with it")
        await self._run.do("kill_scheduler")
        back = await self._reply_from_successor(before[0], began)
        after = [await self._info(name) for name in (REGISTER, COUNTER)]
        answered = await self._reply(COUNTER, max(back, began))
        raised = [
            f"{new.id} epoch {old.epoch} -> {new.epoch}" for old, new in zip(before, after, strict=True)
        ]
        self._log.verify(
            "a killed scheduler is replaced and its state restored",
            began,
            "both sandboxes reply, in higher epochs",
            ", ".join(raised),
            ok=all(new.epoch > old.epoch for old, new in zip(before, after, strict=True)),
            timing="scheduler_back",
            ended=answered,
        )

    def _show(self, event: Event) -> None:
        if event.kind in SHOWN:
            sentence = describe(event)
            self._log.echo(f"                  {sentence.symbol} {sentence.text}")

    # -- Waiting

    async def _info(self, id: str) -> SandboxInfo:
        info: SandboxInfo = await self._cluster.sandbox(id).info()
        return info

    async def _first(self, find: Callable[[], T | None], what: str) -> T:
        try:
            async with asyncio.timeout(STEP_TIMEOUT):
                return await self._run.first(find)
        except TimeoutError:
            raise DemoFailed(f"{what} within {STEP_TIMEOUT:g} s.") from None

    async def _event(self, after: int, kinds: Sequence[str], node: str | None = None) -> Event:
        """Wait for an event of one of these kinds, skipping the first `after` events."""

        def find() -> Event | None:
            events = self._run.events[after:]
            return next((e for e in events if e.kind in kinds and node in {None, e.node}), None)

        return await self._first(find, f"no {' or '.join(kinds)} of {node or 'any node'}")

    async def _replies(self, number: int, after: float = 0.0) -> None:
        """Wait for `number` replies of the register to calls that began after the time `after`."""

        def find() -> bool | None:
            return len([o for o in self._run.operations if _is_reply(o, REGISTER, after)]) >= number or None

        await self._first(find, f"{REGISTER} did not reply to {number} calls")

    async def _reply(self, id: str, after: float) -> float:
        """Return the time of a sandbox's first reply to a call that began after the time `after`."""
        return await self._first(
            lambda: next((o.completed for o in self._run.operations if _is_reply(o, id, after)), None),
            f"{id} did not reply",
        )

    async def _reply_from_successor(self, old: SandboxInfo, after: float) -> float:
        """Return the time of the first reply from an instance of the register other than `old`."""
        by = f"{old.node} {old.pid}"

        def find() -> float | None:
            answers = (o for o in self._run.operations if _is_reply(o, REGISTER) and o.by != by)
            return next((o.completed for o in answers if o.completed and o.completed > after), None)

        return await self._first(find, f"no other instance of {REGISTER} replied")


def judge(log: DemoLog, trial: NemesisReport, began: float) -> None:
    """Verify that the checks of the nemesis hold for the history of all clients."""
    verdicts = {verdict.promise: verdict for verdict in trial.verdicts}
    changes = [o for o in trial.operations if o.outcome == "ok" and o.kind != "read"]
    wrong = {
        "lost": verdicts[NOTHING_LOST].broken,
        "doubled": verdicts[ONCE].broken,
        "out_of_order": sum(
            verdict.holds is False for promise, verdict in verdicts.items() if "linearizable" in promise
        ),
        "two_owners": int(verdicts[ONE_OWNER].holds is False),
    }
    # These sandboxes store every write before they reply.
    log.counts |= {"acknowledged": len(changes), "stored": len(changes), **wrong}
    counts = ", ".join(f"{number} {name.replace('_', ' ')}" for name, number in wrong.items())
    broken = "".join(f"; {verdict}" for verdict in trial.verdicts if not verdict.holds)
    log.verify(
        "the client history is consistent",
        began,
        "all history checks pass",
        f"{len(trial.operations)} calls, {len(changes)} writes acknowledged as stored; {counts}{broken}",
        ok=trial.verdict is True,
        timing="compare",
    )


def _is_reply(operation: Operation, subject: str, after: float = 0.0) -> bool:
    return operation.subject == subject and operation.outcome == "ok" and operation.invoked > after


def _process(info: SandboxInfo) -> psutil.Process:
    assert info.pid is not None, f"{info.id} runs, so it has an OS process"
    return psutil.Process(info.pid)


async def _wait_exited(process: psutil.Process) -> bool:
    """Wait for a process that is not a child of this one; return whether it has exited."""
    with suppress(psutil.TimeoutExpired):
        await asyncio.to_thread(process.wait, timeout=STEP_TIMEOUT)
        return True
    return False


def show(log: DemoLog) -> None:
    """Print the story and the timings."""
    echo(f"\n{log.story or event_table(log.events)}")
    echo("\nMeasured by the clients:")
    for name, meaning in TIMINGS.items():
        echo(f"  {meaning:<58}{fmt.seconds(log.timings.get(name)):>8}")


#: The label of each timing.
TIMINGS = {
    "move_pause": "longest call during the migration",
    "frozen_replaced": f"node frozen -> failed over (lease {LEASE:g} s)",
    "fenced": "node woken -> fenced and rejoined",
    "minority_replaced": f"node cut off -> failed over (lease {LEASE:g} s)",
    "no_quorum_told": "majority cut off -> NoQuorum raised",
    "healed": "healed -> all nodes back",
    "scheduler_back": "scheduler killed -> both sandboxes reply with state",
    "total": "total, including startup and shutdown",
}
