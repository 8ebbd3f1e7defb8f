"""A whole cluster in virtual time: the control machine, leases and stores are real, everything else is simulated."""

import random
from collections.abc import Callable
from functools import partial
from typing import Any

from superlearner._util.durations import Duration, in_seconds
from superlearner._util.immutable import immutable
from superlearner.core.control.machine import ControlState
from superlearner.core.control.records import ControlPolicy
from superlearner.core.durability.checkpoints import CheckpointStore
from superlearner.core.durability.replies import ReplyGate
from superlearner.core.durability.request_ids import RequestMemory
from superlearner.core.scheduling.lease import HeldLease
from superlearner.testing.connections import Connections
from superlearner.testing.virtual_time import Clock, VirtualTime
from tests.support.model.client import SimulatedClient
from tests.support.model.instance import SimulatedInstance
from tests.support.model.invariants import Checks, Violation
from tests.support.model.node import SimulatedNode
from tests.support.model.plane import SimulatedPlane
from tests.support.model.schedule import CLIENTS, Schedule
from tests.support.model.steps import Faults

#: Maximum seconds after the last step until the cluster must be stable.
SETTLE_TIMEOUT = 120.0
#: Seconds after the last step by which all faults have ended.
_LONGEST_FAULT = 12
#: Seconds until the exit of a watched worker process is reported.
_EXIT_REPORT_DELAY = 0.002
#: Maximum number of events per node and sandbox in one run; more indicate an endless loop.
MAX_STEPS = 10_000


@immutable
class Parts:
    """The real parts of the simulation; tests replace them to prove that the checks find mistakes."""

    machine: Callable[[ControlPolicy], ControlState] = ControlState
    store: Callable[[], CheckpointStore] = CheckpointStore
    #: The node's view of its lease.
    lease: Callable[[float | None], HeldLease] = HeldLease
    #: How long the control plane waits for a silent node, given the length of its lease.
    patience: Callable[[float], float] = float
    #: The gate for durable replies, and the memory of request ids, given its size and maximum age.
    gate: Callable[[], ReplyGate[Any]] = ReplyGate
    memory: Callable[[int, float], RequestMemory] = RequestMemory
    #: Checks the invariants.
    checks: Callable[[SimulatedCluster], Checks] = Checks


class SimulatedCluster:
    """The fast model of a cluster, which `simulate` runs to test superlearner's own control plane.

    It runs none of your code. The manual's "simulated cluster", which does, is `VirtualCluster`.

    An instance is one run of a `schedule`; `parts` replaces parts of the real system.

    >>> from tests.support.model.schedule import Schedule, Step
    >>> create = Step(1.0, "create", ("ann", "shop", "auto", "permanent", 2))
    >>> cluster = SimulatedCluster(Schedule(seed=1, steps=(create,)))
    >>> cluster.run()
    >>> cluster.plane.state.sandboxes["shop"].status
    'running'
    """

    def __init__(self, schedule: Schedule, parts: Parts | None = None) -> None:
        self.schedule = schedule
        self.parts = parts or Parts()
        self.virtual_time = VirtualTime()
        self.network = Connections(self.virtual_time, schedule.seed)
        #: By sandbox: its instances with a live OS process.
        self.hosts: dict[str, dict[SimulatedInstance, None]] = {}
        #: Sandboxes with several such instances.
        self.duplicated: dict[str, None] = {}
        self.checks = self.parts.checks(self)
        self.plane = SimulatedPlane(self)
        self.clients = {name: SimulatedClient(self, name) for name in CLIENTS}
        self._clocks = {name: self.clock(name) for name in schedule.nodes}
        self._lives = dict.fromkeys(schedule.nodes, 0)
        #: By machine: the name of its node, which changes when the machine is replaced.
        self.names = {name: name for name in schedule.nodes}
        #: The newest worker process of each machine.
        self.nodes: dict[str, SimulatedNode] = {}
        for name in schedule.nodes:
            self._start_node(name)
        self.faults = Faults(self)
        #: Number of events so far.
        self.steps = 0

    def clock(self, name: str) -> Clock:
        """Return the clock of a machine, with a random offset and up to 1% drift."""
        rng = random.Random(f"{self.schedule.seed} clock of {name}")
        rate = rng.choice((0.99, 1.01, rng.uniform(0.99, 1.01)))
        return Clock(rate, rng.uniform(0.0, 1000.0))

    # -- Running --

    def run(self) -> None:
        """Play the schedule, end all faults, and wait until the cluster is stable; or raise a `Violation`."""
        for step in self.schedule.steps:
            self.virtual_time.at(step.at, getattr(self.faults, step.verb), *step.args)
        last = max((step.at for step in self.schedule.steps), default=0.0)
        self._play(until=last)

        self.network.doubling = 0.0
        complaint = None
        for second in range(int(SETTLE_TIMEOUT)):
            self._play(until=last + second + 1)
            complaint = self.checks.unsettled()
            if complaint is None and second >= _LONGEST_FAULT:
                self.plane.check_registry()
                return
        assert complaint is not None
        raise complaint

    def _play(self, until: float) -> None:
        while self.virtual_time.step(until):
            self.checks.after_step()
            self.steps += 1
            if self.steps > MAX_STEPS * (len(self.nodes) + len(self.hosts)):
                raise Violation("the cluster becomes stable", f"it is still active after {self.steps} steps")

    def play(self, done: Callable[[], bool], seconds: Duration) -> None:
        """Advance time until `done` returns True, by at most `seconds`; or raise a `Violation`."""
        seconds = in_seconds(seconds, "seconds")
        until = self.virtual_time.now + seconds
        while not done() and self.virtual_time.step(until):
            self.checks.after_step()

    def later(self, seconds: Duration, run: Callable[[], object]) -> None:
        """Call a function after `seconds` of true time."""
        seconds = in_seconds(seconds, "seconds")
        self.virtual_time.at(self.virtual_time.now + seconds, run)

    # -- Nodes and hosts --

    def _start_node(self, name: str) -> None:
        self._lives[name] += 1
        self.nodes[name] = SimulatedNode(self, name, self._lives[name], self._clocks[name])

    def end_node(self, node: SimulatedNode, restart_after: Duration) -> None:
        """Kill a worker process and everything on it; its nanny starts the next one."""
        restart_after = in_seconds(restart_after, "restart_after")
        if not node.process.alive:
            return
        node.process.die()
        if self.schedule.watched:
            report = partial(self.plane.process.run, self.plane.node_ended, node.name, node.address)
            self.later(_EXIT_REPORT_DELAY, report)
        self.later(restart_after, partial(self._start_node, node.machine))

    def find_node(self, address: str) -> SimulatedNode | None:
        """Return the live worker process at this address, if any."""
        node = self.nodes[address.split(":", maxsplit=1)[0]]
        return node if node.address == address and node.process.alive else None

    def add_host(self, instance: SimulatedInstance) -> None:
        """Record that an instance has started an OS process."""
        hosts = self.hosts.setdefault(instance.spec.id, {})
        hosts[instance] = None
        if len(hosts) > 1:
            self.duplicated[instance.spec.id] = None

    def remove_host(self, instance: SimulatedInstance) -> None:
        """Record that an instance's OS process has exited."""
        hosts = self.hosts.get(instance.spec.id, {})
        hosts.pop(instance, None)
        if len(hosts) < 2:
            self.duplicated.pop(instance.spec.id, None)
