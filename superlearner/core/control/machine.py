"""The cluster's state machine: events in, instructions out. It never waits and does no I/O.

::

    event ──► its handler (the table below) ──► facts about sandboxes ──► a row of the table in ``transitions``
                                                                                     │
    instructions ◄─── a buffer ◄─── the steps in ``sandboxes`` and ``migrations`` ◄──┘

==================  ==============================================================================================
topic               modules
==================  ==============================================================================================
messages            ``events`` (in), ``instructions`` (out), ``facts`` (between them)
handlers            ``requests`` of clients, ``reports`` of instances, ``node_events``, ``groups``
decisions           ``transitions``: the table; ``standalone`` and ``group``: restarts; ``leases``; ``drains``
actions             ``sandboxes``: start, stop, destroy; ``migrations``; ``replicas`` of checkpoints
state               ``registry``: the sandboxes; ``nodes``; ``records``; ``instruction_buffer``
==================  ==============================================================================================

Invariants:

- **One owner.** A sandbox has at most one owner, named by its record: node and epoch. Every other instance
  that reports is stopped.
- **Epochs only grow**, also across destruction and rolled-back migrations. Each new instance has the
  next one; only a restart of the OS process inside a live instance keeps it.
- **Reports of another epoch are stale** and change nothing.
- **A node is its newest worker process.** A join of a process that has exited or was replaced is stale too.
- **Every change is recorded** with its cause, and **every request gets exactly one reply**.
"""

from collections.abc import Callable
from collections.abc import Set as AbstractSet
from typing import Any

from superlearner.core.control import events
from superlearner.core.control.drains import Drains
from superlearner.core.control.facts import BackoffElapsed
from superlearner.core.control.groups import Groups
from superlearner.core.control.instruction_buffer import InstructionBuffer
from superlearner.core.control.instructions import Addresses, Instruction
from superlearner.core.control.leases import Leases
from superlearner.core.control.migrations import Migrations, migration_info
from superlearner.core.control.node_events import NodeEvents
from superlearner.core.control.nodes import Nodes
from superlearner.core.control.records import ControlPolicy, NodeRecord, SandboxRecord
from superlearner.core.control.registry import Registry
from superlearner.core.control.replicas import Replicas
from superlearner.core.control.reports import Reports
from superlearner.core.control.requests import Requests
from superlearner.core.control.sandboxes import Sandboxes
from superlearner.core.control.standalone import StandaloneRestarter
from superlearner.core.control.story import DecisionLog
from superlearner.core.control.transitions import Lifecycle
from superlearner.core.control.validate import check
from superlearner.core.info import GroupInfo, LeaseInfo, MoveInfo
from superlearner.core.scheduling.placement import Placement
from superlearner.core.spec import SandboxSpec
from superlearner.errors import InvalidTransition, NoQuorum

#: How many lost sandboxes are retried when another one frees resources.
RETRIES = 8


class ControlState:
    """The registry of a cluster and every decision about it.

    >>> from superlearner.core.control.instructions import Reply, StartInstance
    >>> from superlearner.core.spec import SandboxSpec
    >>> state = ControlState()
    >>> _ = state.handle(events.NodeJoined("alpha", "tcp://10.0.0.1:1", cause="join", at=0.0))
    >>> got = state.handle(events.CreateRequested(SandboxSpec("shop"), cause="ask", at=1.0))
    >>> got[0] == StartInstance.match(node="alpha", epoch=1)
    True
    >>> got = state.handle(events.InstanceStarted("shop", "alpha", 1, pid=4711, cause="ask", at=1.2))
    >>> got[-1] == Reply.match(cause="ask"), state.sandboxes["shop"].status
    (True, 'running')
    """

    def __init__(self, policy: ControlPolicy | None = None) -> None:
        self.policy = policy = policy or ControlPolicy()
        self._story = DecisionLog(policy.story)
        self._output = output = InstructionBuffer()
        self._nodes = nodes = Nodes(policy)
        self._registry = registry = Registry(policy, nodes)
        self._replicas = replicas = Replicas(registry, nodes, output)
        self._sandboxes = sandboxes = Sandboxes(registry, nodes, replicas, output)
        self._migrations = migrations = Migrations(registry, nodes, replicas, sandboxes, output)
        self._lifecycle = lifecycle = Lifecycle(registry, nodes, replicas, sandboxes, migrations, output)
        standalone = StandaloneRestarter(policy, sandboxes, migrations, output)
        self._groups = groups = Groups(registry, nodes, sandboxes, migrations, lifecycle, output, standalone)
        self._drains = drains = Drains(registry, nodes, groups, lifecycle, output)
        self._leases = leases = Leases(policy, nodes, output)
        self._node_events = node_events = NodeEvents(registry, nodes, replicas, leases, lifecycle, output)
        reports = Reports(registry, nodes, replicas, sandboxes, migrations, lifecycle, output)
        requests = Requests(registry, nodes, sandboxes, lifecycle, groups, standalone, output)
        #: Read-only: the live nodes, the sandboxes, and every node that counts for the quorum, alive or not.
        self.nodes: dict[str, NodeRecord] = nodes.records
        self.sandboxes: dict[str, SandboxRecord] = registry.sandboxes
        self.members = nodes.members
        self._handlers: dict[type[events.ControlEvent], Callable[[Any], None]] = {
            events.NodeJoined: node_events.joined,
            events.HeartbeatReceived: node_events.heartbeat_received,
            events.WorkerRemoved: node_events.removed,
            events.NodeForgotten: node_events.forgotten,
            events.NodeLost: node_events.lost,
            events.NodeSampled: node_events.sampled,
            events.CreateRequested: requests.create,
            events.DestroyRequested: requests.destroy,
            events.RestartRequested: requests.restart,
            events.RespecifyRequested: requests.respecify,
            events.ResetRequested: requests.reset,
            events.MigrationRequested: requests.migrate,
            events.RegistryRestored: requests.restore,
            events.DrainRequested: drains.begin,
            events.GroupCreateRequested: groups.create,
            events.GroupDestroyRequested: groups.destroy,
            events.GroupRestartRequested: groups.restart,
            events.InstanceStarted: reports.started,
            events.InstanceStartFailed: reports.start_failed,
            events.InstanceRestarted: reports.restarted,
            events.InstanceExited: reports.exited,
            events.InstanceStopped: reports.stopped,
            events.InstanceWoundDown: groups.wound_down,
            events.Quiesced: reports.quiesced,
            events.QuiesceFailed: reports.quiesce_failed,
            events.CheckpointStored: reports.checkpoint_stored,
            events.ApplicationReplaced: reports.application_replaced,
            events.TimerFired: self._timer_fired,
        }

    def handle(self, event: events.ControlEvent) -> list[Instruction]:
        """Handle an event and return the instructions, in order. `InvalidTransition` indicates a bug."""
        handler = self._handlers.get(type(event))
        if handler is None:
            raise InvalidTransition(f"There is no handler for {event!r}.\n{self.story()}\n")
        waited_for = self.why_waiting if self._registry.lost else None
        try:
            handler(event)
            self._groups.run(event)
            if self._nodes.freed:
                self._nodes.freed = False
                self._lifecycle.start_lost(event, RETRIES)
                self._groups.run(event)
            self._drains.run(event)
            if waited_for is not None and waited_for != self.why_waiting:
                self._registry.changed.update(self._registry.lost)
        except InvalidTransition as error:
            raise InvalidTransition(f"{error.what()}\n{self.story()}\n{event!r}\n") from error
        finally:
            out = self._output.take()
            self._story.add(event, out)
        return out

    def _timer_fired(self, event: events.TimerFired) -> None:
        """Start a sandbox whose backoff has elapsed, or check a lease; an obsolete timer changes nothing."""
        sandbox = self._registry.timers.get(event.token)
        if sandbox is not None:
            self._lifecycle.apply(self._registry.entries[sandbox], BackoffElapsed(), event)
        else:
            self._node_events.lease_timer(event)

    # -- Reading --

    def take_changes(self) -> tuple[set[str], set[str], set[str]]:
        """Return the nodes, sandboxes and groups that may have changed since the last call."""
        changes = self._nodes.changed, self._registry.changed, self._groups.changed
        self._nodes.changed = set()
        self._registry.changed = set()
        self._groups.changed = set()
        return changes

    @property
    def changed_sandboxes(self) -> AbstractSet[str]:
        """The sandboxes that `take_changes` would return."""
        return self._registry.changed

    def group(self, id: str) -> GroupInfo | None:
        """Return a group, or None."""
        group = self._groups.by_id.get(id)
        return None if group is None else group.info

    @property
    def groups(self) -> dict[str, GroupInfo]:
        """The groups by id."""
        return {id: group.info for id, group in self._groups.by_id.items()}

    @property
    def starting(self) -> int:
        """How many sandboxes wait for an instance to start."""
        return self._registry.starting

    @property
    def reach(self) -> tuple[int, int]:
        """The numbers of reachable nodes and of known nodes."""
        return self._nodes.reach

    @property
    def no_quorum(self) -> NoQuorum | None:
        """The error for requests while there is no quorum; None while there is one."""
        return self._nodes.no_quorum

    @property
    def why_waiting(self) -> str:
        """Why a sandbox without a place has none now; the record of a lost one has the original reason."""
        return self._sandboxes.why_waiting

    def has_exited(self, node: str, began: float | None) -> bool:
        """Return whether the worker process of a node that started at `began` has exited."""
        return self._nodes.has_exited(node, began)

    def explain(self, spec: SandboxSpec) -> Placement:
        """Return where a sandbox like this one would be placed now, and why not elsewhere."""
        return self._nodes.place(spec, None if spec.node == "auto" else spec.node, among=None)

    def standby_nodes(self, sandbox: str) -> Addresses:
        """Return the nodes that get a sandbox's replicas, one of which takes over if its node is lost."""
        return self._nodes.addresses(self._registry.entries[sandbox].peers)

    def discarded(self, sandbox: str) -> int:
        """Return the epoch up to which a reset has discarded a sandbox's checkpoints; 0 if there was none."""
        return self._registry.entries[sandbox].above

    def migration_target(self, sandbox: str, node: str) -> str | None:
        """Return the address of the node to which a sandbox would migrate now, if any."""
        entry = self._registry.entries.get(sandbox)
        if entry is None or node not in {"auto", *self._nodes.records}:
            return None
        target = self._migrations.place(entry, node).node
        return None if target is None else self._nodes.records[target].address

    def migration_of(self, sandbox: str) -> MoveInfo | None:
        """Return the progress of a sandbox's migration, if any."""
        entry = self._registry.entries.get(sandbox)
        return None if entry is None else migration_info(entry)

    def is_stopping(self, sandbox: str) -> bool:
        """Return whether a sandbox's owner is stopping its host as planned, and may still serve other sandboxes."""
        return self._registry.entries[sandbox].phase in ("quiescing", "rebooting")

    def joins_after_restart(self, sandbox: str) -> bool:
        """Return whether the creation of a sandbox waits until the members of its group have stopped."""
        entry = self._registry.entries[sandbox]
        return entry.fresh and entry.phase == "held" and self._groups.by_id[str(entry.group)].stopping

    def failed_starts(self, sandbox: str) -> int:
        """Return how many restarts of a sandbox have failed."""
        entry = self._registry.entries.get(sandbox)
        return 0 if entry is None else entry.failed_starts

    def lease_of(self, node: str) -> LeaseInfo | None:
        """Return a node's lease, if it has one."""
        return self._leases.info(node)

    # -- Checking --

    def validate(self) -> None:
        """Raise `InvalidTransition` if an invariant is violated. It visits all state, so only tests call it."""
        for sandbox, violation in check(self._registry, self._nodes, self._replicas, self._groups):
            raise InvalidTransition(f"{violation}\n{self.story(sandbox)}\n")

    def story(self, sandbox: str | None = None) -> str:
        """Return the latest events with their instructions, one per line: all, or those of one sandbox."""
        return self._story.text(sandbox)
