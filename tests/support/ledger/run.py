"""Executes a plan, and records everything that its clients are told."""

import asyncio
import math
import os
import re
import tempfile
import warnings
from collections import defaultdict
from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple
from unittest import mock

import superlearner as sl
from superlearner.errors import DurabilityWarning, GroupFailed, SuperlearnerError
from superlearner.testing import VirtualCluster
from tests.support.ledger.books import application, outcome_of
from tests.support.ledger.deployments import Simulated
from tests.support.ledger.plans import ACTORS, box_of
from tests.support.ledger.reports import Reports

#: Seconds after which something counts as hanging.
PATIENCE = 120
#: Seconds within which a node reports dropped messages.
REPORT_DELAY = 2.5
#: Seconds before which no stop cuts off an async handler.
HANDLER_DEADLINE = 2.5
#: A busy machine must not look like a crash.
TOLERANT = {"superlearner.lease": 30, "distributed.deploy.lost-worker-timeout": "120s"}


def play(plan, kind=Simulated):
    """Run a plan on a new deployment of this kind; return the `Run`."""
    if kind is Simulated:
        with VirtualCluster(nodes=3, seed=plan.seed) as cluster:
            return cluster.run(Run(plan, Simulated(cluster)).play())

    import dask.config
    import distributed  # noqa: F401 - loads its defaults, which leaving `config.set` would otherwise remove

    async def on_real_processes(folder):
        async with kind(folder) as deployment, asyncio.timeout(5 * PATIENCE):
            return await Run(plan, deployment).play()

    with (
        tempfile.TemporaryDirectory() as folder,
        mock.patch.dict(
            os.environ,
            SUPERLEARNER_RUNTIME_DIR=f"{folder}/run",
            SUPERLEARNER_STATE_DIR=f"{folder}/state",
            DASK_SUPERLEARNER__LEASE=str(TOLERANT["superlearner.lease"]),
        ),
        dask.config.set(TOLERANT),
        warnings.catch_warnings(action="ignore", category=DurabilityWarning),
    ):
        return asyncio.run(on_real_processes(folder))


def now():
    return asyncio.get_running_loop().time()


@dataclass
class Sent:
    """What the sender knows about a message or an operation."""

    began: float
    ended: float = math.inf
    outcome: str = "unknown"
    error: str = ""


class Rewind(NamedTuple):
    """The times between which a restore or a re-creation may remove messages, and between which it must."""

    kept_until: float
    removed_from: float
    removed_until: float
    kept_from: float


class Run:
    def __init__(self, plan, deployment):
        self.plan = plan
        self.deployment = deployment
        self.boxes = {box.name: box for box in plan.boxes}
        self.reports = Reports()
        #: By stream and number.
        self.sent = {}
        #: A line for each operation.
        self.history = []
        #: Hangs and foreign exceptions, as (rule, explanation).
        self.broken = []
        #: The sandboxes that a kill may have hit.
        self.crashed = set()
        self.group_failed = False
        #: The number of operations that may have lasted until `HANDLER_DEADLINE`.
        self.long_stops = 0
        self.rewinds = defaultdict(list)
        #: The releases of each sandbox's code; None if the outcome of a reload is unknown.
        self.releases = {name: [0] for name in self.boxes}
        #: The final release and entries of each book.
        self.books = {}
        self._proxies = {}
        #: Keeps apart the operations whose overlap has no defined result.
        self._busy = defaultdict(asyncio.Lock)
        self._is_open = asyncio.Event()
        #: One node must stay, with the replicas.
        self._spare_nodes = 2 - sum(op.crash == "kill_node" for op in plan.ops)

    @property
    def clients(self):
        return self.deployment.clients

    async def play(self):
        with self.reports.reading_warnings():
            self._unsubscribe = self.clients[0].subscribe(self.reports.on_event)
            await self.prepare()
            self._is_open.set()
            streams = [self.play_stream(id, stream) for id, stream in enumerate(self.plan.streams)]
            await asyncio.gather(*streams, self.play_ops(0), self.play_ops(1))
            if error := (await self.attempt("the final read", self.read_books())).error:
                self.broken.append(("hang", f"the final read raised {error}"))
                self.books = {}
            self._unsubscribe()
        return self

    async def prepare(self):
        cluster = self.clients[0]
        nodes = await self.deployment.first_nodes()
        if "restart_group" in self.plan.verbs:
            await cluster.create_group("all")
        for box in self.plan.boxes:
            await self.create(cluster, box, node=nodes[box.node])
        for id, stream in enumerate(self.plan.streams):  # opens the connections
            await self.send(f"warm-up {id}", stream, 0, "call")
        await asyncio.sleep(1)

    async def create(self, cluster, box, **options):
        if "restart_group" in self.plan.verbs:
            options["group"] = "all"
        if box.kind in ACTORS:
            options["durable"] = box.durable
            # More than a plan sends, so that actors that await each other always have a free slot.
            options["max_concurrency"] = 200 if box.kind == "concurrent_actor" else 1
            await cluster.actor(application(box, 0), box.work, box.large, name=box.name, **options)
        else:
            policy = sl.Checkpoint(durability="reply" if box.durable else "interval")
            await cluster.create_sandbox(box.name, application(box, 0), checkpoint=policy, **options)
        await self.find_actor(box)

    async def find_actor(self, box):
        if box.kind in ACTORS:
            for number, client in enumerate(self.clients):
                self._proxies[number, box.name] = await client.actor(box.name)

    async def attempt(self, what, work, success="ok"):
        sent = Sent(now())
        try:
            async with asyncio.timeout(PATIENCE) as limit:
                await work
            sent.outcome = success
        except Exception as error:
            sent.outcome = outcome_of(error)
            sent.error = f"{type(error).__name__}: {error}"[:200]
            if limit.expired():
                self.broken.append(("hang", what))
            elif not isinstance(error, SuperlearnerError):
                self.broken.append(("error", f"{what} raised {sent.error}"))
        sent.ended = now()
        return sent

    async def read_books(self):
        """Read until nothing has changed for as long as nodes take to report."""
        if "retire" in self.plan.verbs:  # it returns early, so a read may join a backlog that is then dropped
            reads = (self.read(box, book) for box in self.plan.boxes for book in box.books)
            await asyncio.gather(*reads, return_exceptions=True)
        while True:
            before = self.books
            self.books = {book: await self.read(box, book) for box in self.plan.boxes for book in box.books}
            if self.books == before:
                return
            await asyncio.sleep(REPORT_DELAY)

    def read(self, box, book):
        if box.kind in ACTORS:
            return self._proxies[0, box.name].read()
        return self.clients[0].call(book, "read", PATIENCE)

    # -- Messages

    async def play_stream(self, id, stream):
        async def one(number, verb):
            work = self.send(id, stream, number, verb)
            success = "sent" if verb == "cast" else "ok"
            self.sent[id, number] = await self.attempt(f"{verb} to {stream.box}", work, success)

        async with asyncio.TaskGroup() as calls:
            for number in range(1 if stream.verb == "timer" else stream.count):
                await self._is_open.wait()
                if stream.verb in ("cast", "mixed"):
                    await one(number, "call" if stream.verb == "mixed" and number % 5 == 4 else "cast")
                else:
                    calls.create_task(one(number, stream.verb))
                await asyncio.sleep(stream.gap)

    async def send(self, id, stream, number, verb):
        if self.boxes[stream.box].kind in ACTORS:
            actor = self._proxies[stream.client, stream.box]
            message = id, number, stream.hop, self._proxies.get((stream.client, box_of(stream.peer)))
            await (actor.repeat(message, stream.count, stream.gap) if verb == "timer" else actor.put(message))
            return
        sandbox = self.clients[stream.client].sandbox(stream.box)
        message = id, number, stream.hop, stream.peer.removeprefix(f"{stream.box}/")
        if verb == "cast":
            await sandbox.cast("front", message)
        else:
            request = ("repeat", message, stream.count, stream.gap) if verb == "timer" else message
            request_id = f"{id}.{number}" if verb == "once" else None
            await sandbox.call("front", request, 2 * PATIENCE, request_id=request_id)

    # -- Operations

    async def play_ops(self, client):
        start = now()
        for op in self.plan.ops:
            if op.client != client:
                continue
            await asyncio.sleep(max(0, start + op.at - now()))
            await self._is_open.wait()
            what = f"{op.verb}({op.box})"
            done, _ = await asyncio.gather(
                self.attempt(what, self.operate(op)), self.attempt(op.crash, self.crash(op))
            )
            # `retire_workers` returns before the worker has stopped.
            self.long_stops += op.verb == "retire" or done.ended - done.began >= HANDLER_DEADLINE
            self.history.append(f"{done.began - start:.3f}-{done.ended - start:.3f} {what} {done.error}")

    async def crash(self, op):
        cluster = self.clients[op.client]
        if op.crash == "kill_sandbox":
            await asyncio.sleep(op.crash_after)
            self.crashed.add(op.box)
            await cluster.chaos.kill_sandbox(op.box)
        elif op.crash == "kill_node" and (node := await self.node_of(cluster, op.box)):
            await asyncio.sleep(op.crash_after)
            self.crashed.update(self.boxes)
            await cluster.chaos.kill_node(node.name)

    async def node_of(self, cluster, name):
        return next((node for node in await cluster.nodes() if name in node.sandboxes), None)

    async def operate(self, op):
        cluster = self.clients[op.client]
        sandbox = cluster.sandbox(op.box)
        match op.verb:
            case "restart" | "migrate" | "checkpoint":
                await getattr(sandbox, op.verb)()
            case "promote":
                await cluster.promote(op.box)
            case "restart_group":
                await self.restart_group(cluster)
            case "rebalance":
                await cluster.rebalance(dry_run=False)
            case "add_node":
                await cluster.add_node(f"extra{self.plan.ops.index(op)}")
                self._spare_nodes += 1
            case "drain" | "remove_node" | "retire" if self._spare_nodes:
                self._spare_nodes -= 1
                if node := await self.node_of(cluster, op.box):
                    await self.deployment.take_away(cluster, op.verb, node)
            case "client_restart":
                await self.deployment.restart_workers()
            case "reopen" if self._is_open.is_set():
                await self.reopen()
            case "reload" | "roll_back":
                async with self._busy[op.box]:
                    await self.change_code(sandbox, op)
            case "restore":
                async with self._busy[op.box]:
                    await self.restore(sandbox)
            case "recreate":
                async with self._busy[op.box], self._busy["existence"]:
                    await self.recreate(self.clients[op.client], self.boxes[op.box])

    async def restart_group(self, cluster):
        try:
            await cluster.restart_group("all")
        except GroupFailed as error:
            # A group fails if a member is killed during its start, or has no quorum. Follow the error's advice.
            if self.crashed and re.search("could not start: (killed|.*no quorum)", str(error)):
                self.group_failed = True
                await asyncio.sleep(10)
                await cluster.restart_group("all")
            raise

    async def reopen(self):
        async with self._busy["existence"]:
            self._is_open.clear()
            try:
                with self.reports.closing():
                    self.reports.read(await self.deployment.close())
                await self.deployment.open()
                self._unsubscribe = self.clients[0].subscribe(self.reports.on_event)
                for box in self.plan.boxes:
                    await self.find_actor(box)
            finally:
                self._is_open.set()

    async def change_code(self, sandbox, op):
        release = 1 + self.plan.ops.index(op)
        try:
            await sandbox.reload(application(self.boxes[op.box], release))
            self.releases[op.box].append(release)
            if op.verb == "roll_back":
                await sandbox.roll_back()
                self.releases[op.box].pop()
        except Exception as error:
            if outcome_of(error) == "unknown":
                self.releases[op.box].append(None)
            raise

    async def restore(self, sandbox):
        kept_until = now()
        saved = await sandbox.checkpoint()
        removed_from = now()
        await asyncio.sleep(0.03)
        removed_until = now()
        try:
            await sandbox.restore(saved["epoch"], saved["seq"])
        except SuperlearnerError:
            removed_until = -math.inf
            raise
        finally:
            self.rewinds[sandbox.id].append(Rewind(kept_until, removed_from, removed_until, now()))

    async def recreate(self, cluster, box):
        removed_until = now()
        try:
            await cluster.destroy_sandbox(box.name)
            self.releases[box.name] = [0]
            await self.create(cluster, box)
        except SuperlearnerError:  # for example while its node leaves; the final read needs the sandbox
            removed_until = -math.inf
            await asyncio.sleep(15 if self.crashed else 5)  # a failed group is restarted first
            with suppress(SuperlearnerError):
                await self.create(cluster, box)
            raise
        finally:
            self.rewinds[box.name].append(Rewind(-math.inf, -math.inf, removed_until, now()))
