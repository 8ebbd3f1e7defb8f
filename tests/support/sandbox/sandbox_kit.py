"""A small real node for tests: with its own fork server and store, and simulated peers."""

import asyncio
import collections
import dataclasses
import functools
import os
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from typing import Any

from superlearner.core.control.instructions import StartInstance
from superlearner.core.durability.checkpoints import CheckpointStore, CheckpointVersion
from superlearner.core.durability.replies import Replication
from superlearner.core.durability.stamps import Stamps
from superlearner.core.health.latency import CallDurations
from superlearner.core.node_reports import EventsReport, NodeReport
from superlearner.core.spec import SandboxSpec
from superlearner.errors import NoSandbox, SuperlearnerError
from superlearner.otp import GenServer, Reply, Stop, child, supervisor
from superlearner.sandbox.instance.backlog import Backlog
from superlearner.sandbox.instance.lifecycle import Instance
from superlearner.sandbox.instance.services import NodeServices, ResponseCallback
from superlearner.sandbox.payloads.payload import dumps, dumps_error, loads
from superlearner.sandbox.protocol.frames import Envelope
from superlearner.sandbox.spawn.forkserver import ForkServer
from superlearner.sandbox.spawn.spawnserver import SpawnServer
from superlearner.sandbox.spawn.start_method import spawns
from superlearner.sandbox.state_files import StateFolder
from tests.support.pace import scaled

#: Seconds that a call to a neighbour may take while two CPUs also run the misbehaving sandbox and other work.
PATIENCE = scaled(5.0)


class Counter(GenServer):
    def init(self, start=0):
        return start

    def handle_call(self, request, sender, state):
        match request:
            case "increment":
                return Reply(state + 1, state + 1)
            case "value":
                return Reply(state, state)
            case ("do", function):
                return Reply(function(), state)
            case ("set", value):
                return Reply(None, value)
            case "finish":
                return Stop("normal", reply="bye")

    def handle_cast(self, message, state):
        return state + message


def counter_app(**options: Any) -> Any:
    return supervisor([child(Counter, 0, id="counter", name="counter")], **options)


class Refused(SuperlearnerError):
    """A refusal, which a client would convert to the error with this code."""

    @property
    def why(self) -> list[Any]:
        return self.args[0]


class Box:
    """One instance, with a client's interface."""

    def __init__(self, instance: Instance) -> None:
        self.instance = instance

    def ask(
        self,
        verb: str,
        target: Any,
        value: Any,
        *,
        timeout: float | None = PATIENCE,
        epoch: int | None = None,
    ):
        answered = asyncio.get_running_loop().create_future()
        epoch = self.instance.epoch if epoch is None else epoch
        frame = [verb, 7, epoch, target, value if isinstance(value, bytes) else dumps(value), timeout]
        self.instance.request(frame, answered.set_result)
        return answered

    async def call(self, request: Any, target: Any = "counter", **options: Any) -> Any:
        return open_answer(await self.ask("call", target, request, **options))

    async def do(self, function: Any, **options: Any) -> Any:
        return await self.call(("do", function), **options)

    async def command(self, verb: str, *arguments: Any, **keywords: Any) -> Any:
        return open_answer(await self.ask("command", verb, (arguments, keywords)))


def open_answer(answer: list[Any]) -> Any:
    call_id, status, payload = answer
    assert call_id == 7
    if status == 0:
        return loads(payload)
    if status == 1:
        raise loads(payload)
    raise Refused(payload)


class Ways:
    """Sends messages of one host directly to the other sandboxes of the test's node."""

    def __init__(self, instances: dict[str, Instance], answer: ResponseCallback) -> None:
        self._instances, self._answer = instances, answer
        self._keys: dict[int, Instance] = {}
        #: The kinds of the messages that came from the host.
        self.taken: list[str] = []
        self.closed = False

    def after(self, sandbox: str, then: Callable[[], None]) -> None:
        then()

    def take(self, frame: list[Any]) -> None:
        verb, number, sandbox, target, payload, timeout = frame
        self.taken.append(verb)
        if verb == "drop":
            watched = self._keys.pop(number, None)
            if watched is not None:
                watched.request(["unwatch", None, watched.epoch, number, b"", None], self._answer)
            return
        instance = self._instances.get(sandbox)
        if instance is None:
            self._answer([number, 1, dumps_error(NoSandbox(sandbox))])
            return
        if verb == "once":
            target = first_attempt(target)
        if verb == "watch":
            payload = number
            self._keys[number] = instance
        instance.request([verb, number or None, instance.epoch, target, payload, timeout], self._answer)

    def set_urgent(self, urgent: bool) -> None:
        pass

    def press(self, hops: int) -> None:
        pass

    def has_arrived(self, *, answered: bool = False) -> bool:
        return True

    def retries(self) -> list[Any]:
        return []

    def withdraw(self) -> collections.Counter[str]:
        return collections.Counter()

    def close(self) -> None:
        self.closed = True

    def hand_over(self, epoch: int, reported: Any) -> None:
        self.close()


def first_attempt(target: Any) -> Envelope:
    stamp = Stamps(os.urandom(8)).issue(epoch=1)
    return Envelope(target, series=stamp, stamp=stamp, retry=False)


def descriptors() -> set[str]:
    """Return the open descriptors of this process."""
    return {entry.name for entry in Path("/proc/self/fd").iterdir()}


def new_server() -> ForkServer:
    """Return a server of the configured start method, without spare hosts."""
    return SpawnServer() if spawns() else ForkServer()


class Node(NodeServices):
    def __init__(self, name: str = "alpha", shared: ForkServer | None = None) -> None:
        self.node = name
        self._shared = shared
        #: The shared one; a test may replace it before it starts anything.
        self.fork_server = shared or new_server()
        self.checkpoints = CheckpointStore()
        self.backlog = Backlog()
        self.durations = CallDurations()
        self.states: StateFolder | None = None
        self.reports: list[NodeReport] = []
        self.copies: list[tuple[str, CheckpointVersion]] = []
        self.ways: list[Ways] = []
        #: What its peers hold, and how often they were asked for it.
        self.elsewhere: list[CheckpointVersion] = []
        self.fetched = 0
        self._boxes: list[Box] = []
        self._news = asyncio.Event()

    def report(self, report: NodeReport) -> None:
        self.reports.append(report)
        self._news.set()

    async def settled(self, patience: float) -> bool:
        return True

    async def replicate(
        self,
        version: CheckpointVersion,
        peers: Sequence[tuple[str, str]],
        *,
        replies_wait: bool = False,
        written: bool = True,
    ) -> Replication:
        self.copies += [(node, version) for node, _ in peers]
        return Replication(tuple(node for node, _ in peers))

    async def fetch(self, sandbox: str, sources: Sequence[tuple[str, str]]) -> list[CheckpointVersion]:
        self.fetched += 1
        return sorted([*self.checkpoints.newest(sandbox), *self.elsewhere], reverse=True)

    def outgoing(self, sandbox: str, answer: ResponseCallback, wait: Any) -> Ways:
        ways = Ways({box.instance.spec.id: box.instance for box in self._boxes}, answer)
        self.ways.append(ways)
        return ways

    # -- For the tests

    async def start(self, app: Any = None, **options: Any) -> Box:
        box = self.box(app, **options)
        await box.instance.start()
        return box

    def box(
        self,
        app: Any = None,
        *,
        id: str = "shop",
        epoch: int = 1,
        peers: Any = (),
        tentative: bool = False,
        above: int = 0,
        expects: tuple[int, int] | None = None,
        **options: Any,
    ) -> Box:
        spec = SandboxSpec(id, dumps(counter_app() if app is None else app), **options)
        order = StartInstance(
            spec, self.node, "", epoch, peers=peers, tentative=tentative, above=above, expects=expects
        )
        box = Box(Instance(order, self))
        self._boxes.append(box)
        return box

    async def heard(self, kind: str, count: int = 1) -> dict[str, Any]:
        """Wait for a report, or an event in a report, and return its fields."""
        async with asyncio.timeout(scaled(20)):
            while len(found := self.told(kind)) < count:
                self._news.clear()
                await self._news.wait()
        return found[count - 1]

    def told(self, kind: str) -> list[dict[str, Any]]:
        reports = [report for report in self.reports if report.kind == kind]
        found = [
            {field.name: getattr(one, field.name) for field in dataclasses.fields(one)} for one in reports
        ]
        return found + [event for event in self.events() if event["kind"] == kind]

    def events(self) -> list[dict[str, Any]]:
        return [event for one in self.reports if isinstance(one, EventsReport) for event in one.events]

    async def close(self) -> None:
        for box in self._boxes:
            await box.instance.stop("end of test")
        if self.fork_server is not self._shared:
            await self.fork_server.close()


async def beside_a_neighbour(node, abuse):
    """Run `abuse` while a neighbour sandbox is called repeatedly; afterwards the neighbour has lost nothing."""
    neighbour = await node.start(id="neighbour")
    host = (await neighbour.instance.info())["pid"]
    task = asyncio.ensure_future(abuse)
    answered = 0
    while not task.done():
        answered += 1
        assert await neighbour.call("increment", timeout=PATIENCE) == answered
    assert await neighbour.call("value") == answered
    assert (await neighbour.instance.info())["pid"] == host
    return await task


class SharedLoop:
    """The event loop and the fork server shared by a module's tests, as starting the server takes long."""

    def __init__(self) -> None:
        self._runner: asyncio.Runner | None = None

    def run(self, test: Callable[[Node], Awaitable[None]]) -> None:
        """Run a test with a new node; after a failure, the event loop and the fork server are replaced."""
        if self._runner is None:
            self._runner, self._server = asyncio.Runner(), new_server()
        try:
            self._runner.run(self._try(test))
        except BaseException:
            self.close()
            raise

    async def _try(self, test: Callable[[Node], Awaitable[None]]) -> None:
        node = Node(shared=self._server)
        try:
            await test(node)
        finally:
            await node.close()
        await _cancel_the_rest()

    def close(self) -> None:
        """Cancel the remaining tasks, and stop the fork server."""
        if self._runner is not None:
            with self._runner as runner:
                self._runner = None
                runner.run(self._end())

    async def _end(self) -> None:
        await _cancel_the_rest()
        await self._server.close()


async def _cancel_the_rest() -> None:
    """Cancel all tasks except this one and those of the fork server, as `asyncio.run` does."""
    tasks = asyncio.all_tasks() - {asyncio.current_task()}
    tasks = {task for task in tasks if not task.get_name().startswith("fork server")}
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)


shared_loop = SharedLoop()


def on_a_node(test):
    """Run an async test with a node of its own, and close the node after it."""

    @functools.wraps(test)
    def run() -> None:
        shared_loop.run(test)

    # pytest would take the parameter of the wrapped function for a fixture.
    del run.__wrapped__
    return run
