"""A simulated cluster with the interface of a real one; virtual time passes only during requests."""

import itertools
from collections.abc import Coroutine, Sequence
from typing import Any

from superlearner._util.durations import Duration, in_seconds
from superlearner.core.info import Migration, SandboxInfo
from superlearner.core.spec import SandboxSpec
from superlearner.errors import CallTimeout, InvalidSpec, NoProcess, NoSandbox
from tests.support.model.cluster import Parts, SimulatedCluster
from tests.support.model.instance import WriteResult
from tests.support.model.schedule import CLIENTS, NODES, Schedule

#: The name of the process in every simulated sandbox, and its only request.
PROCESS = "counter"
REQUEST = "increment"
#: Timeout of requests to the control plane, in virtual seconds.
REQUEST_TIMEOUT = 60.0
#: Virtual seconds until a killed node is restarted.
RESTART_AFTER = 1.0


class SimulatedManager:
    """The simulated part of `superlearner.Cluster`, with the same names and errors.

    Every sandbox runs one process, ``counter``, which counts its ``increment`` requests and replies with the count.

    >>> manager = SimulatedManager()
    >>> manager.create_sandbox("shop", node="alpha").status
    'running'
    >>> manager.call("shop/counter", "increment"), manager.call("shop/counter", "increment")
    (1, 2)
    >>> manager.migrate_sandbox("shop", node="beta").target
    'beta'

    Parameters
    ----------
    nodes
        The nodes' names.
    seed
        The seed of delays and clocks.
    parts
        Replacements for parts of the real system; see `Parts`.
    """

    def __init__(self, nodes: Sequence[str] = NODES[:3], seed: int = 0, parts: Parts | None = None) -> None:
        self._cluster = SimulatedCluster(Schedule(seed, tuple(nodes)), parts)
        self._client = self._cluster.clients[CLIENTS[0]]
        self._calls = itertools.count(1)
        self.chaos = SimulatedChaos(self._cluster)
        self._cluster.play(lambda: len(self._cluster.plane.state.nodes) == len(nodes), REQUEST_TIMEOUT)

    @property
    def now(self) -> float:
        """Virtual seconds since the start."""
        return self._cluster.virtual_time.now

    def sleep(self, seconds: Duration) -> None:
        """Advance virtual time by `seconds`."""
        self._cluster.play(lambda: False, seconds)

    # -- Sandboxes --

    def create_sandbox(self, id: str, **options: Any) -> SandboxInfo:
        """Create a sandbox, with the options of a real one."""
        self._ask("create", SandboxSpec(id, **options))
        return self.info(id)

    def destroy_sandbox(self, id: str) -> None:
        """Destroy a sandbox with everything that belongs to it."""
        self._ask("destroy", id)

    def restart_sandbox(self, id: str) -> SandboxInfo:
        """Restart a sandbox."""
        self._ask("restart", id)
        return self.info(id)

    def migrate_sandbox(self, id: str, node: str = "auto") -> Migration:
        """Migrate a sandbox with its state."""
        moved: Migration = self._ask("move", id, node)
        return moved

    def sandboxes(self) -> list[SandboxInfo]:
        """Return all sandboxes, sorted by id."""
        return [record.info() for _, record in sorted(self._cluster.plane.state.sandboxes.items())]

    def info(self, id: str) -> SandboxInfo:
        """Return one sandbox."""
        record = self._cluster.plane.state.sandboxes.get(id)
        if record is None:
            raise NoSandbox(id)
        return record.info()

    def call(
        self, target: str, request: str = REQUEST, timeout: Duration = 5.0, *, request_id: str | None = None
    ) -> int:
        """Increment the counter and return its value; a repeated call with the same request id returns the first reply.

        Raises
        ------
        CallTimeout
            No reply within `timeout` virtual seconds.
        """
        timeout = in_seconds(timeout, "timeout")
        sandbox, _, process = target.partition("/")
        if request != REQUEST:
            raise InvalidSpec(f"A simulated {PROCESS} accepts only {REQUEST!r}; {request!r} was not sent.")
        if process != PROCESS and sandbox in self._cluster.plane.state.sandboxes:
            raise NoProcess(target)
        call = f"call-{next(self._calls)}" if request_id is None else f"{request_id}*"
        record = self._cluster.plane.state.sandboxes.get(sandbox)
        durable = record is not None and record.spec.checkpoint.durability == "reply"
        work = self._client.call(sandbox, call, durable=durable, timeout=timeout)
        try:
            written: WriteResult = self._run(work, timeout + 1.0)
        except TimeoutError:
            raise CallTimeout(target, timeout) from None
        return written.value

    # -- Internals --

    def _ask(self, verb: str, *words: Any) -> Any:
        return self._run(self._client.request(verb, *words), REQUEST_TIMEOUT)

    def _run(self, work: Coroutine[Any, None, Any], seconds: float) -> Any:
        task = self._client.process.spawn(work)
        self._cluster.play(lambda: task.done, seconds)
        return task.value()


class SimulatedChaos:
    """Faults that can be injected on request; schedules support more."""

    def __init__(self, cluster: SimulatedCluster) -> None:
        self._cluster = cluster

    def kill_sandbox(self, id: str) -> None:
        """Kill the OS process of a sandbox."""
        self._cluster.faults.kill_sandbox(id)

    def kill_node(self, node: str) -> None:
        """Kill a node's worker process; the next one starts after a second."""
        self._cluster.faults.kill_node(node, RESTART_AFTER)
