"""`Deployment`: the members of a `Network` in sandboxes of a cluster."""

from __future__ import annotations

import asyncio
import logging
import random
import secrets
import shutil
import tempfile
from collections import Counter
from collections.abc import Callable, Coroutine, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from itertools import count
from math import inf
from typing import TYPE_CHECKING, Any, Self

from superlearner._util.durations import Duration, in_seconds, optional_timeout
from superlearner._util.paths import state_dir
from superlearner.core.checking.operations import Operation
from superlearner.core.checking.protocol_trace import Frame, ProtocolTrace
from superlearner.core.history import Event
from superlearner.core.link_faults import Link, link_fault
from superlearner.core.spec import Checkpoint, validate_id
from superlearner.errors import (
    ClusterClosed,
    InvalidSpec,
    NoSandbox,
    SandboxDown,
    SandboxExists,
    StartFailed,
    SuperlearnerError,
)
from superlearner.otp import child
from superlearner.otp.messages import one_line
from superlearner.testing.network.deployment.deployed_member import Command, MemberHost
from superlearner.testing.network.deployment.step_log import TICK, MemberLog, Position, merge
from superlearner.testing.network.simulation.clients import operation

if TYPE_CHECKING:
    from superlearner._util.call_mode import Blocking
    from superlearner.cluster.client.manager import Manager, Sandbox
    from superlearner.testing.network.simulation.spec import Network

logger = logging.getLogger(__name__)

#: Seconds between two readings of a member's log.
_POLL_INTERVAL = 0.2
#: Seconds that one reading may take, and that a member may take to start.
_POLL_TIMEOUT = 1.0
_START_TIMEOUT = 30.0
#: Nothing is checkpointed, and a sandbox is restarted however often it is killed; it then waits for a command.
_OPTIONS = {
    "checkpoint": Checkpoint(every=None, copies=0),
    "max_restarts": 1000,
    "max_seconds": 1.0,
    "shutdown": 1.0,
}


@dataclass
class _Member:
    name: str
    node: str
    sandbox: Sandbox[Any]
    log: MemberLog
    #: Whether to start it when its sandbox is found idle.
    wanted: bool = False
    #: How often it has started, and the token of the OS process of the last start.
    starts: int = 0
    token: str = ""
    destroyed: bool = False

    @property
    def last_start(self) -> int:
        """The number of its last start, counted from 0."""
        return self.starts - 1


class Deployment:
    """A protocol that runs on a cluster, with one sandbox for each member and client; see `Network.deploy`.

    A notebook shows its recording in the debugger.
    """

    def __init__(
        self, network: Network, cluster: Manager[Blocking], prefix: str, create: Callable[..., Any] | None
    ) -> None:
        if getattr(cluster, "asynchronous", True):
            raise InvalidSpec(
                f"deploy needs a cluster with blocking methods, not {cluster!r}; nothing was started. Pass the result "
                "of sl.Cluster(), sl.connect() or VirtualCluster()."
            )
        #: The clients' operations, in the order in which they began.
        self.history: list[Operation] = []
        self._network = network
        self._cluster = cluster
        self._awaited = cluster.awaited()
        self._members: dict[str, _Member] = {}
        self._tasks: list[asyncio.Task[None]] = []
        self._closed = False
        #: The links that each active fault cuts, and a frame for each change of the groups that these leave.
        self._cuts: dict[str, tuple[Link, ...]] = {}
        self._partitions: list[Frame] = []

        names = [*network.classes, *network.clients]
        nodes = cluster.nodes()
        ids = {name: validate_id(f"{prefix}{name}", "sandbox id") for name in names}
        if create is None:
            _refuse_clashes(ids.values(), cluster)

        self._nodes = [node.name for node in nodes]
        self._scratch = None if cluster.real else tempfile.TemporaryDirectory(prefix="superlearner-")
        self._id = secrets.token_hex(8)
        root = "deployments" if self._scratch is None else self._scratch.name
        folder = f"{root}/{self._id}"
        self._began = cluster.time()
        self._unsubscribe: Callable[[], None] = lambda: None

        def create_sandbox(app: Any, name: str, **options: Any) -> Sandbox[Any]:
            return cluster.create_sandbox(ids[name], app, **options)

        create = create or create_sandbox
        running_nodes = [node.name for node in nodes if node.status == "up"]
        try:
            for name, node in _placement(names, running_nodes).items():
                is_client = name in network.clients
                arguments = network.start(name, ...)
                app = child(MemberHost, name, arguments, folder, is_client, id=name, name=name, recover=True)
                sandbox = create(app, name, node=node, workers=[node], **_OPTIONS)
                log = MemberLog(name, network.clients.get(name) or network.classes[name])
                self._members[name] = _Member(name, node, sandbox, log)
            cluster.run(self._start())
        except BaseException:
            self.close()
            raise

    def call(self, name: str, request: Any, timeout: Duration | None = None) -> Any:
        """Call a member and return its reply, as `Sandbox.call` does. A member that is down raises `NoProcess`."""
        return self.sandbox(name).call(name, request, timeout)

    def cast(self, name: str, message: Any) -> None:
        """Send a message to a member's ``handle_cast``."""
        self.sandbox(name).cast(name, message)

    def request(self, client: str, method: str, *arguments: Any, timeout: Duration | None = None) -> Any:
        """Run a method of a client, add the operation to `history`, and return its result.

        After `timeout` seconds (5 by default) it raises `CallTimeout`; the operation may still take effect.
        """
        timeout = optional_timeout(timeout)
        member = self._member(client, self._network.clients, "client")
        if not callable(getattr(self._network.clients[client], str(method), None)):
            raise InvalidSpec(f"The client {client!r} has no method {method!r}; nothing was sent.")
        return self._cluster.run(self._request(member, (method, *arguments), timeout))

    @contextmanager
    def workload(self, pause: Duration = 0.05) -> Iterator[None]:
        """Let each client make requests of the network's workload during the block, `pause` seconds apart.

        Leaving the block waits for the operations in flight, up to the network's deadline.
        """
        pause = in_seconds(pause, "pause")
        draw = self._network.workload
        clients = [self._member(name) for name in self._network.clients]
        if draw is None or not clients:
            raise InvalidSpec("This Network needs clients= and workload= for that; nothing was sent.")
        chance = random.Random(0)
        numbers = count(1)
        serving = True
        tasks: list[asyncio.Task[None]] = []

        async def keep_asking(client: _Member) -> None:
            while serving:
                request = draw(chance, next(numbers))
                if not isinstance(request, tuple):
                    request = (request,)
                with suppress(SuperlearnerError, TimeoutError):  # the history records the error
                    await self._request(client, request, inf)
                await asyncio.sleep(pause)

        async def start() -> None:
            tasks.extend(asyncio.create_task(keep_asking(client)) for client in clients)
            self._tasks += tasks

        async def finish() -> None:
            await asyncio.wait(tasks, timeout=self._network.deadline)
            for task in tasks:
                if task.done():
                    task.result()  # raises an error of the workload
                else:
                    task.cancel()

        self._cluster.run(start())
        try:
            yield
        finally:
            serving = False
        self._cluster.run(finish())

    def kill(self, name: str) -> None:
        """Kill a member's OS process with SIGKILL. The member stays down until `restart`."""
        self._cluster.run(self._kill(self._member(name)))

    def restart(self, name: str) -> None:
        """Start a member from ``init`` in a new OS process, with only its disk; kill it first if it is running."""
        self._cluster.run(self._restart(self._member(name)))

    def sandbox(self, name: str) -> Sandbox[Any]:
        """Return the sandbox of a member or client; its process has the same name."""
        return self._member(name).sandbox

    @property
    def time(self) -> float:
        """Seconds since the start, as in `history`."""
        return self._cluster.time() - self._began

    @property
    def trace(self) -> ProtocolTrace:
        """The recording of the latest steps; it is still available after `close`."""
        if not self._closed:
            with suppress(ClusterClosed):
                return self._cluster.run(self._read_trace())
        return self._trace()

    def close(self) -> None:
        """Stop the members, and delete their sandboxes and disks."""
        if self._closed:
            return
        self._closed = True
        try:
            self._cluster.run(self._close())
        except ClusterClosed:
            if self._cluster.real:  # the nodes of a local cluster have used this directory
                shutil.rmtree(state_dir() / "deployments" / self._id, ignore_errors=True)
        finally:
            self._unsubscribe()
            if self._scratch is not None:
                self._scratch.cleanup()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __repr__(self) -> str:
        places = ", ".join(f"{name} on {member.node}" for name, member in self._members.items())
        return f"<Deployment{', closed' if self._closed else ''}: {places}>"

    def _repr_mimebundle_(self, include: Any = None, exclude: Any = None) -> dict[str, Any]:
        """Display the recording in a notebook."""
        from superlearner.views.debugger.display import displayed

        return displayed(self.trace)

    def _member(self, name: str, among: Iterable[str] | None = None, what: str = "member") -> _Member:
        if self._closed:
            raise InvalidSpec("This deployment is closed; nothing was done. Deploy the network again.")
        names = list(self._members if among is None else among)
        if name not in names:
            known = ", ".join(names) or "none"
            raise InvalidSpec(f"There is no {what} {name!r}; nothing was done. The {what}s are: {known}.")
        if self._members[name].destroyed:
            raise NoSandbox(self._members[name].sandbox.id)
        return self._members[name]

    # -- On the cluster's event loop

    def _sandbox_of(self, member: _Member) -> Sandbox[Any]:
        return type(member.sandbox)(self._awaited._session, member.sandbox.id)  # noqa: SLF001

    async def _command(self, member: _Member, method: str, *args: Any, timeout: float = _POLL_TIMEOUT) -> Any:
        command = Command(self._id, method, args)
        try:
            # Not `call`, which would report each poll to the views and lessons that watch the user's calls.
            return await self._sandbox_of(member)._request("call", member.name, command, timeout)  # noqa: SLF001
        except NoSandbox:
            member.destroyed = True
            raise

    async def _request(self, client: _Member, request: tuple[Any, ...], timeout: float | None) -> Any:
        number = len(self.history)
        begun = operation(client.name, *request, invoked=self.time, number=number)
        self.history.append(begun)
        try:
            value, error = await self._sandbox_of(client).call(client.name, request, timeout)
        except SuperlearnerError as failure:
            value = None
            error = failure
        if error is not None:
            self.history[number] = replace(begun, reason=one_line(error))
            raise error
        self.history[number] = replace(begun, completed=self.time, outcome="ok", value=value)
        return value

    async def _for_all(self, work: Callable[[_Member], Coroutine[Any, Any, Any]]) -> None:
        """Run something for all members concurrently, skipping those that cannot be reached."""

        async def attempt(member: _Member) -> None:
            with suppress(SuperlearnerError):
                await work(member)

        await asyncio.gather(*(attempt(member) for member in self._members.values() if not member.destroyed))

    async def _start(self) -> None:
        self._began = self._cluster.time()
        self._unsubscribe = self._cluster.subscribe(self._on_event)
        for fault in await self._awaited.chaos.faults():
            detail = {"fault": fault.kind, "id": fault.id, **fault.detail}
            self._on_event(Event("fault_injected", detail=detail))

        members = self._members.values()
        for error in await asyncio.gather(*map(self._restart, members), return_exceptions=True):
            if error is not None:
                raise error
        self._tasks = [asyncio.create_task(self._supervise(member)) for member in members]

    async def _supervise(self, member: _Member) -> None:
        """Read a member's log, and start the member again after a fault, until its sandbox is gone."""
        while True:
            await self._await_next_poll(member)
            try:
                status, token = await self._poll_status(member, [member])
                if status == "idle" and member.wanted:
                    await self._start_member(member, token)
            except NoSandbox, ClusterClosed:
                return
            except StartFailed as error:
                self._warn(str(error))
            except SuperlearnerError:
                continue

    async def _await_next_poll(self, member: _Member) -> None:
        await asyncio.sleep(_POLL_INTERVAL)

    async def _read(self, member: _Member, now: float, positions: Mapping[str, Position]) -> Any:
        return await self._command(member, "poll", now, positions)

    def _warn(self, problem: str) -> None:
        logger.warning("superlearner: %s", problem)

    async def _poll_status(self, member: _Member, owners: Iterable[_Member]) -> tuple[str, str]:
        """Have a member read the logs of `owners`; return its status and the token of its OS process."""
        positions = {owner.name: owner.log.position for owner in owners}
        starts = member.starts
        asked_at = self.time
        status, token, logs = await self._read(member, asked_at, positions)

        for name, pieces in logs.items():
            log = self._members[name].log
            crashed = log.crash
            for piece in pieces:
                log.add(*piece)
            if log.crash and not crashed and self._tasks:
                self._warn(f"{name} has crashed, and stays down:\n{log.crash}")

        killed = member.log.killed
        if token != member.token:
            if starts == member.starts:  # otherwise the reply is older than the last start
                self._note_killed(member)
        elif killed.get(member.last_start, inf) < asked_at:
            del killed[member.last_start]  # it is alive, so a late event was about its predecessor
        return status, token

    async def _start_member(self, member: _Member, token: str) -> None:
        if token != member.token:  # a start whose reply was lost is repeated under the same number
            member.starts += 1
            member.token = token

        log = member.log
        after = max(self.time, *log.last_steps[-1:], *log.killed.values(), 0.0) + TICK
        ids = {name: other.sandbox.id for name, other in self._members.items()}
        error = await self._command(
            member, "start", token, member.last_start, after, ids, timeout=_START_TIMEOUT
        )
        if error is not None:
            await self._poll_status(member, [member])
            error.add_note(log.crash)
            raise error

    async def _kill(self, member: _Member) -> None:
        member.wanted = False
        with suppress(SandboxDown):
            await self._awaited.chaos.kill_sandbox(member.sandbox.id)
        self._note_killed(member)

    async def _restart(self, member: _Member) -> None:
        member.wanted = False
        deadline = self.time + _START_TIMEOUT
        if member.starts and member.last_start not in member.log.killed:
            await self._kill(member)
        while True:
            try:
                status, token = await self._poll_status(member, [member])
                if status == "idle":
                    break
                await self._kill(member)
            except SuperlearnerError as error:
                if self.time > deadline or isinstance(error, NoSandbox | ClusterClosed):
                    raise
                await asyncio.sleep(_POLL_INTERVAL)
        await self._start_member(member, token)
        member.wanted = "restart" in self._network.allowed

    async def _close(self) -> None:
        for task in self._tasks:
            task.cancel()
        await self._for_all(lambda member: self._command(member, "stop"))
        await self._read_trace()
        await self._for_all(lambda member: self._command(member, "remove"))
        self._unsubscribe()
        await self._for_all(lambda member: self._awaited.destroy_sandbox(member.sandbox.id))

    # -- The recording

    def _note_killed(self, member: _Member) -> None:
        if member.starts:
            member.log.killed.setdefault(member.last_start, self.time)

    def _on_event(self, event: Event) -> None:
        detail = event.detail
        killed = event.kind == "fault_injected" and detail.get("signal") == "SIGKILL"
        if killed or event.kind == "sandbox_lost":
            for member in self._members.values():
                if event.sandbox == member.sandbox.id or (not event.sandbox and event.node == member.node):
                    self._note_killed(member)

        match event.kind:
            case "fault_injected" if detail.get("fault") in ("partition", "cut"):
                with suppress(SuperlearnerError):  # it names a node that has joined since
                    self._cuts[detail["id"]] = link_fault(detail["fault"], detail, self._nodes)[0]
            case "fault_reverted":
                self._cuts.pop(detail["id"], None)
            case "healed":
                self._cuts.clear()
            case _:
                return
        self._note_groups()

    def _note_groups(self) -> None:
        """Add a frame if the cut links now split the members into different groups."""
        cut = {frozenset(link) for links in self._cuts.values() for link in links}
        members = self._members.values()

        def reached_by(member: _Member) -> tuple[str, ...]:
            return tuple(other.name for other in members if {member.node, other.node} not in cut)

        groups = tuple(dict.fromkeys(map(reached_by, members)))
        overlap = sum(map(len, groups)) > len(members)
        if overlap or len(groups) == 1:  # not a partition
            groups = ()
        previous = self._partitions[-1].groups if self._partitions else ()
        if groups != previous:
            self._partitions.append(Frame("partition" if groups else "heal", self.time, groups=groups))

    async def _read_trace(self) -> ProtocolTrace:
        # A member also reads the logs of others on its machine, which may be out of reach.
        await self._for_all(lambda member: self._poll_status(member, self._members.values()))
        return self._trace()

    def _trace(self) -> ProtocolTrace:
        network = self._network
        logs = {name: member.log for name, member in self._members.items()}
        trace = ProtocolTrace(tuple(network.classes), tuple(network.clients), real=self._cluster.real)
        trace.note = (
            "Properties are not checked, because a deployment has no global state. Of the network's faults, only "
            "partitions are shown."
        )
        merge(logs, self._partitions, trace)
        return trace


def _refuse_clashes(ids: Iterable[str], cluster: Manager[Any]) -> None:
    taken = {sandbox.id for sandbox in cluster.sandboxes()}.intersection(ids)
    if taken:
        error = SandboxExists(min(taken))
        error.advice = (
            'Close the earlier deployment, or pass a prefix, as in deploy(cluster, prefix="second-").'
        )
        raise error


def _placement(names: list[str], nodes: list[str]) -> dict[str, str]:
    """Give each member the node of its own name, or else the one that has the fewest members.

    >>> _placement(["ann", "beta", "bob"], ["alpha", "beta"])
    {'ann': 'alpha', 'beta': 'beta', 'bob': 'alpha'}
    """
    if not nodes:
        raise InvalidSpec("The cluster has no running node; nothing was started. Add one, and deploy again.")
    load = Counter(name for name in names if name in nodes)
    places = {}
    for name in names:
        if name in nodes:
            places[name] = name
        else:
            places[name] = min(nodes, key=lambda node: load[node])
            load[places[name]] += 1
    return places
