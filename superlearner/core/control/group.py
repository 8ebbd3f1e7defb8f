"""One group: sandboxes under a supervisor of the cluster, with OTP's strategies.

`SupervisorState` decides, as it does for the processes in a sandbox. The group executes its instructions one at
a time, over many events: a stop is complete when the member's instance is gone, a start when it serves requests.
Events for the supervisor wait in the inbox meanwhile. Two rules are the cluster's own:

- the loss of a node does not count against the intensity;
- a member that no node can take is ``lost``; the supervisor continues, and starts it when a node can take it.
"""

from collections import deque
from dataclasses import dataclass
from typing import Any, Literal, NamedTuple, TypeAlias

from superlearner.core.childspec import ChildSpec, SupervisorSpec
from superlearner.core.control.events import ControlEvent
from superlearner.core.control.facts import DestroyCommand, GroupStopCommand
from superlearner.core.control.instruction_buffer import InstructionBuffer
from superlearner.core.control.instructions import (
    ForgetGroup,
    Refuse,
    Reply,
    SaveGroup,
    SaveSandbox,
    StartInstance,
)
from superlearner.core.control.migrations import Migrations
from superlearner.core.control.records import OWNED, SandboxEntry, Waiter
from superlearner.core.control.registry import Registry
from superlearner.core.control.sandboxes import Sandboxes, explain
from superlearner.core.control.saved_registry import SavedGroup, SavedSandbox
from superlearner.core.control.standalone import StandaloneRestarter
from superlearner.core.control.transitions import Lifecycle
from superlearner.core.info import GroupInfo
from superlearner.core.scheduling.placement import Placement
from superlearner.core.spec import GroupSpec, SandboxSpec
from superlearner.core.supervision import events
from superlearner.core.supervision import instructions as decisions
from superlearner.core.supervision.restart import should_restart
from superlearner.core.supervision.strategy import SupervisorState
from superlearner.errors import GroupFailed, NoGroup, StartFailed, SuperlearnerError, is_state_lost
from superlearner.errors.sandboxes import needs_reload


class Remove(NamedTuple):
    """Destroy a member, and wait until it is gone."""

    key: str


class Pending(NamedTuple):
    """An event that the supervisor has not handled yet."""

    event: events.SupervisorEvent
    cause: str
    #: For an exit, the number of the start that it belongs to: the member may have restarted since.
    start: int | None = None


GroupAction: TypeAlias = decisions.Instruction | Remove


@dataclass(eq=False, repr=False)
class Group:
    """A group, and the `Restarter` of its members."""

    spec: GroupSpec
    _registry: Registry
    _sandboxes: Sandboxes
    _migrations: Migrations
    _lifecycle: Lifecycle
    _output: InstructionBuffer
    #: The restarter of members that leave.
    _standalone: StandaloneRestarter
    #: The ids of the groups that may have work, in the order in which they were woken.
    _awake: dict[str, None]

    def __post_init__(self) -> None:
        self.sup = supervisor_of(self.spec)
        #: The ids of its sandboxes, in start order.
        self.members: dict[str, None] = {}
        #: The supervisor's instructions that have not been executed yet.
        self.actions: deque[GroupAction] = deque()
        self.inbox: deque[Pending] = deque()
        #: The members whose instance is starting.
        self.starts: dict[str, None] = {}
        #: The member whose instances must be gone before the next action.
        self.awaiting_stop: str | None = None
        #: The epochs of the members that are finishing their work before a requested restart.
        self.winding_down: dict[str, int] = {}
        #: Numbers the successful starts.
        self.serial = 0
        #: The cause of the actions in progress.
        self.cause = ""
        self.status: Literal["running", "failed"] = "running"
        self.reason: Any = None
        #: The member that `reason` is about.
        self._culprit = ""
        self.restarts = 0
        #: The two stages of a requested restart. A member that cannot start aborts the second.
        self.stopping = False
        self.starting = False
        self.destroying = False
        self.gone = False
        #: The causes of the pending requests.
        self.restart_requests: list[str] = []
        self.destroy_requests: list[str] = []

    @property
    def in_order(self) -> bool:
        """Whether each member must start before the next; under one_for_one, only in a restart of the whole group."""
        return self.starting or self.spec.strategy != "one_for_one"

    @property
    def saved(self) -> SavedGroup:
        """The group as it is saved for the next run of the control plane."""
        return SavedGroup(self.spec, tuple(self.members), self.status == "failed", self.reason)

    @property
    def info(self) -> GroupInfo:
        """The group as users see it."""
        spec = self.spec
        return GroupInfo(
            spec.id,
            spec.strategy,
            spec.max_restarts,
            spec.max_seconds,
            self.status,
            tuple(self.members),
            self.restarts,
            self.reason,
        )

    @property
    def failure(self) -> str:
        """Why the members of a failed group are down."""
        id = self.spec.id
        return f"its group {id!r} has given up; restart_group({id!r}) starts all its members again"

    def wake(self) -> None:
        """Schedule `step` before the end of the current event."""
        self._awake[self.spec.id] = None

    def _enqueue(self, queued: events.SupervisorEvent, event: ControlEvent, start: int | None = None) -> None:
        self.inbox.append(Pending(queued, event.cause, start))
        self.wake()

    def save(self) -> None:
        """Save the group for the next run of the control plane."""
        if not self.destroying:
            self._output.add(SaveGroup(self.saved))

    # -- Requests for the whole group --

    def resume(self, down: frozenset[str], event: ControlEvent) -> None:
        """Restart the members of an earlier run, except those that are `down`."""
        self.cause = event.cause
        children = (child_of(self._registry.entries[id].record.spec) for id in self.members)
        self.sup = supervisor_of(self.spec, tuple(children))
        self.actions.extend(self.sup.handle(events.Resume(down)))
        self.wake()

    def restart(self, event: ControlEvent) -> None:
        """Restart all members; a request during a restart waits for that same restart."""
        self.restart_requests.append(event.cause)
        if not self.starting and len(self.restart_requests) == 1:
            self._enqueue(events.StopRequested("shutdown"), event)

    def destroy(self, event: ControlEvent) -> None:
        """Destroy the members in reverse order, then the group."""
        self.destroy_requests.append(event.cause)
        if self.destroying:
            return
        self.cause = event.cause
        self.destroying = True
        self._reply_to_restarts(NoGroup(self.spec.id))
        self.inbox.clear()
        self.starts.clear()
        self.winding_down.clear()
        self.awaiting_stop = None
        self.actions.clear()
        self.actions.extend(Remove(key) for key in reversed(self.members))
        self.wake()

    # -- As the restarter of its members --

    def created(self, entry: SandboxEntry, event: ControlEvent, placement: Placement) -> None:
        """Start a new member in its turn."""
        self.members[entry.id] = None
        self.save()
        self._registry.set(entry, "held")
        self._enqueue(events.StartRequested(child_of(entry.record.spec)), event)

    def restart_requested(self, entry: SandboxEntry, event: ControlEvent, waiter: Waiter) -> None:
        """Start a member that is down in its turn, unless the group has failed or no node can take it."""
        placement = self._sandboxes.choose_node(entry)
        if self.status == "failed":
            self._output.add(Refuse(event.cause, GroupFailed(self.spec.id, self.reason)))
        elif placement.node is None:
            self._output.add(Refuse(event.cause, self._sandboxes.no_node(entry, placement)))
        elif entry.phase == "lost":
            entry.waiters.append(waiter)
            self.start_due(entry, event)
        else:
            entry.waiters.append(waiter)
            self._registry.set(entry, "held", reason="it was asked for")
            self._enqueue(events.RestartRequested(entry.id), event)

    def replace_instance(self, entry: SandboxEntry, event: ControlEvent) -> None:
        """Restart the group, whose members stop and start in order."""
        self.restart(event)

    def start_due(self, entry: SandboxEntry, event: ControlEvent) -> None:
        """Queue the restart of a member, unless it is lost and still fits on no node."""
        lost = entry.phase == "lost"
        if lost and self._sandboxes.choose_node(entry).node is None:
            return
        self._registry.set(entry, "held")
        self._enqueue(events.RetryDue(entry.id, at=event.at, counts=not lost), event)

    def started(self, entry: SandboxEntry, event: ControlEvent) -> None:
        """Continue with the next member."""
        self.starts.pop(entry.id, None)
        entry.avoid.clear()
        self.serial += 1
        self.sup.handle(events.ChildStarted(entry.id, self.serial))
        self.wake()

    def exited(self, entry: SandboxEntry, event: ControlEvent, reason: Any) -> None:
        """Pass the exit to the supervisor."""
        self._registry.set(entry, "held")
        if entry.id in self.starts:
            self._start_failed(entry, event, reason)
        else:
            self._exited(entry, event, reason, counts=True)

    def node_lost(self, entry: SandboxEntry, event: ControlEvent, reason: Any) -> None:
        """Pass the exit to the supervisor; retry a start in progress on another node."""
        self._registry.set(entry, "held")
        if entry.id in self.starts:
            del self.starts[entry.id]
            self._start(entry, event)
        else:
            self._exited(entry, event, reason, counts=False)

    def owner_lost_in_migration(
        self, entry: SandboxEntry, event: ControlEvent, reason: Any, *, node_lost: bool
    ) -> None:
        """Roll back the migration: the supervisor must decide before anything starts."""
        node = str(entry.record.node)
        self._migrations.roll_back(entry, event, reason, resume=False)
        self._sandboxes.leave_node(entry, reason, "held", code="node_lost" if node_lost else None)
        entry.prefer = node
        self._exited(entry, event, reason, counts=not node_lost)

    def instance_gone(self, entry: SandboxEntry, event: ControlEvent) -> None:
        """Continue with the action that may be waiting for this."""
        self.wake()

    def destroyed(self, entry: SandboxEntry, event: ControlEvent) -> None:
        """Forget a member, with its pending actions and events."""
        id = entry.id
        del self.members[id]
        self.save()
        self.starts.pop(id, None)
        self.winding_down.pop(id, None)
        if self.awaiting_stop == id:
            self.awaiting_stop = None
        about_one = (decisions.StartChild, decisions.StopChild, decisions.Retry, Remove)
        self.actions = deque(a for a in self.actions if not (isinstance(a, about_one) and a.key == id))
        self.inbox = deque(pending for pending in self.inbox if _member_of(pending) != id)
        if id in self.sup.children:
            self.sup.handle(events.ChildStopped(id))
            self.sup.handle(events.DeleteRequested(id))
        self.wake()

    # -- Steps --

    def step(self, event: ControlEvent) -> bool:
        """Execute the next action unless one is still in progress; return whether another may follow immediately."""
        if any(self._is_owner(key, epoch) for key, epoch in self.winding_down.items()):
            return False
        self.winding_down.clear()
        if self.awaiting_stop is not None:
            entry = self._registry.entries.get(self.awaiting_stop)
            if entry is not None and entry.stopping:
                return False
            key = self.awaiting_stop
            self.awaiting_stop = None
            self._stopped(key, ControlEvent(cause=self.cause, at=event.at))
            return True
        if self.starts and self.in_order:
            return False
        if self.actions:
            # Actions keep the cause of the event that began them, not of the report that unblocks them.
            self._do(self.actions.popleft(), ControlEvent(cause=self.cause, at=event.at))
            return True
        if self.inbox:
            if self.starts and isinstance(self.inbox[0].event, events.StopRequested):
                return False  # a restart of the group waits for the starts in progress
            pending = self.inbox.popleft()
            self.cause = pending.cause
            self._handle(pending, ControlEvent(cause=self.cause, at=event.at))
            return True
        return False if self.starts else self._on_idle(event)

    def _is_owner(self, key: str, epoch: int) -> bool:
        entry = self._registry.entries[key]
        return entry.phase in OWNED and entry.record.epoch == epoch

    def _do(self, step: GroupAction, event: ControlEvent) -> None:
        entries = self._registry.entries
        match step:
            case decisions.StopChild(key):
                stop = GroupStopCommand(f"group {self.spec.id!r} restarts", keep=self.stopping)
                self._lifecycle.apply(entries[str(key)], stop, event)
                self.awaiting_stop = str(key)
            case decisions.StartChild(key):
                self._start(entries[str(key)], event)
            case decisions.Retry(key):
                self._retry(entries[str(key)], event)
            case decisions.RecordEvent("restart_scheduled", key, reason, detail):
                self.restarts += 1
                detail = {"group": self.spec.id, "member": key, **detail}
                self._output.record("group_restarting", event, reason=reason, detail=detail)
            case decisions.RecordEvent("supervisor_gave_up", key, reason):
                budget = f"{self.spec.max_restarts} restarts in {self.spec.max_seconds:g} s"
                self.reason = f"{key!r} ended once more than {budget} allow: {reason}"
                self._culprit = str(key)
            case decisions.Refuse(error):
                self._start_refused(error, event)
            case decisions.GiveUp() | decisions.ExitSupervisor():
                self._end(step, event)
            case Remove(key):
                self._lifecycle.apply(entries[key], DestroyCommand("its group was destroyed"), event)
                self.awaiting_stop = key
            case _:
                pass  # other records of the supervisor repeat the events of the members

    def _handle(self, pending: Pending, event: ControlEvent) -> None:
        match pending.event:
            case events.StopRequested():
                self._begin_restart(event)
            case events.ChildExited(key, reason):
                child = self.sup.children.get(key)
                if child is None or child.pid != pending.start:
                    return  # stopped or restarted since
                self.actions.extend(self.sup.handle(pending.event))
                self._leave_down(self._registry.entries[str(key)], event, reason)
            case events.RetryDue(key) if self._registry.entries[str(key)].phase != "held":
                pass  # restarted with a sibling since
            case other:
                self.actions.extend(self.sup.handle(other))

    def _on_idle(self, event: ControlEvent) -> bool:
        """Reply to the pending requests, and start the members that nothing else will start."""
        if self.destroying:
            self.gone = True
            self._output.record("group_destroyed", event, detail={"group": self.spec.id})
            self._output.add(ForgetGroup(self.spec.id))
            for cause in self.destroy_requests:
                self._output.add(Reply(cause))
            return False
        self.starting = False
        self._reply_to_restarts()
        if not self._registry.held:
            return False  # the usual case
        phases = {key: self._registry.entries[key].phase for key in self.members}
        held = [key for key, phase in phases.items() if phase == "held"]
        others_come_first = self.in_order and not {"waiting", "lost"}.isdisjoint(phases.values())
        if not held or others_come_first:
            return False
        # The members that they waited for have left the group, or have failed.
        self.sup.handle(events.ChildStartFailed(held[0], None))
        self.inbox.append(Pending(events.RetryDue(held[0], at=event.at, counts=False), event.cause))
        return True

    # -- Steps about one member --

    def _exited(self, entry: SandboxEntry, event: ControlEvent, reason: Any, *, counts: bool) -> None:
        child = self.sup.children[entry.id]
        self._enqueue(events.ChildExited(entry.id, reason, event.at, counts), event, child.pid)

    def _stopped(self, key: str, event: ControlEvent) -> None:
        """Continue after the awaited instance is gone."""
        if key not in self.sup.children:
            return
        self.sup.handle(events.ChildStopped(key))
        entry = self._registry.entries[key]
        if key not in self.sup.children and not entry.fresh:  # a temporary member is not restarted
            self._retire(entry)
            reason = f"group {self.spec.id!r} restarts"
            self._sandboxes.leave_down(entry, event, reason, failed=False)

    def _retire(self, entry: SandboxEntry) -> None:
        """Remove a member that is permanently down from the group."""
        del self.members[entry.id]
        self._registry.set(entry, spec=entry.record.spec.without_group())
        entry.restarter = self._standalone
        self.save()

    def _start(self, entry: SandboxEntry, event: ControlEvent) -> None:
        placement = self._sandboxes.choose_node(entry)
        if placement.node is None:
            self._no_node(entry, event, placement)
            return
        self.starts[entry.id] = None
        if entry.fresh:
            self._sandboxes.start(entry, event, placement)
            self._output.record("sandbox_created", event, entry, detail=explain(placement))
        else:
            self._sandboxes.restart(entry, event, placement)

    def _no_node(self, entry: SandboxEntry, event: ControlEvent, placement: Placement) -> None:
        if entry.fresh:
            error = self._sandboxes.no_node(entry, placement)
            detail = explain(placement)
            self._output.record("placement_refused", event, entry, reason=error.what(), detail=detail)
            self._sandboxes.refuse_creation(entry, event, error)
            return
        why = self._sandboxes.lose(entry, event, placement)
        self._start_failed(entry, event, why)

    def _start_failed(self, entry: SandboxEntry, event: ControlEvent, reason: Any) -> None:
        """Handle the failed start of a member, and cancel the starts that depend on it."""
        self.starts.pop(entry.id, None)
        out = self.sup.handle(events.ChildStartFailed(entry.id, reason))
        if self.in_order:
            self.actions.clear()
        self.actions.extendleft(reversed(out))
        self.wake()

    def _start_refused(self, error: SuperlearnerError, event: ControlEvent) -> None:
        """Handle the failure of a requested start."""
        if not isinstance(error, StartFailed):
            return  # it is already running
        if self.starting:
            self.reason = f"{error.what_failed!r} could not start: {error.reason}"
            self._culprit = str(error.what_failed)
            self.actions.extend(self.sup.handle(events.StopRequested("shutdown")))
        else:
            entry = self._registry.entries[str(error.what_failed)]
            self._sandboxes.leave_down(entry, event, error.reason, failed=True)

    def _retry(self, entry: SandboxEntry, event: ControlEvent) -> None:
        """Restart a member after a backoff; a lost one waits for a node instead."""
        if entry.phase == "lost":
            return
        intensity = self.sup.intensity
        delay = self._registry.policy.backoff.wait(len(intensity.restarts))
        if delay:
            self._sandboxes.wait(entry, event, delay, intensity)
        else:
            self.inbox.append(Pending(events.RetryDue(entry.id, at=event.at), event.cause))

    def _leave_down(self, entry: SandboxEntry, event: ControlEvent, reason: Any) -> None:
        """Leave a member down if its restart type says so; a temporary one leaves the group."""
        restart = entry.record.spec.restart
        if should_restart(restart, reason):
            return
        if restart == "temporary":
            self._retire(entry)
        failed = restart == "temporary" and should_restart("transient", reason)
        self._sandboxes.leave_down(entry, event, reason, failed=failed)

    # -- Steps about all members --

    def _begin_restart(self, event: ControlEvent) -> None:
        """Stop all members that are not down, then start all."""
        if self.status == "failed":
            self._start_all(event)
        else:
            self.stopping = True
            # All finish their work before the first one stops, since any member may need any other for that.
            for key in self.members:
                entry = self._registry.entries[key]
                if entry.phase in OWNED:
                    self.winding_down[key] = entry.record.epoch
                    self._sandboxes.wind_down(entry, event)
            self.actions.extend(self.sup.handle(events.StopRequested("shutdown")))

    def _start_all(self, event: ControlEvent) -> None:
        """Start all members in their order, with a new supervisor."""
        self.sup = supervisor_of(self.spec)
        self.sup.handle(events.Begin())
        self.status = "running"
        self.reason = None
        self.stopping = False
        self.starting = True
        self.save()
        self.inbox.clear()
        detail = {"group": self.spec.id, "starts": list(self.members)}
        self._output.record("group_restarting", event, reason="it was asked for", detail=detail)
        for key in self.members:
            entry = self._registry.entries[key]
            self._registry.set(entry, "held")
            if not entry.fresh:
                self._output.add(SaveSandbox(SavedSandbox(entry.record.spec, entry.highest_epoch)))
            entry.avoid.clear()
            self.inbox.append(Pending(events.StartRequested(child_of(entry.record.spec)), event.cause))

    def _end(self, step: GroupAction, event: ControlEvent) -> None:
        """Restart all members or fail, now that the supervisor has stopped them."""
        for key in reversed(self.members):
            entry = self._registry.entries[key]
            if entry.phase in OWNED:  # it was starting, so the supervisor did not stop it
                self.starts.pop(key, None)
                self._lifecycle.apply(entry, GroupStopCommand(f"group {self.spec.id!r} has given up"), event)
                self.awaiting_stop = key
                self.actions.appendleft(step)
                return
        if self.stopping:
            self._start_all(event)
        else:
            self._fail(event)

    def _fail(self, event: ControlEvent) -> None:
        """Leave all members down until a client restarts the group."""
        self.status = "failed"
        self.starting = False
        # Of the queued events, only a restart of the group still applies.
        self.inbox = deque(p for p in self.inbox if isinstance(p.event, events.StopRequested))
        error = GroupFailed(self.spec.id, self.reason)
        error.culprit = self._culprit
        self._output.record("group_failed", event, reason=self.reason, detail={"group": self.spec.id})
        for key in list(self.members):
            entry = self._registry.entries[key]
            if entry.fresh:
                self._sandboxes.refuse_creation(entry, event, error)
            elif entry.phase not in ("stopped", "failed"):
                own = entry.record.reason
                reason = own if is_state_lost(own) or needs_reload(own) else self.failure
                self._sandboxes.leave_down(entry, event, reason, failed=True)
        self.save()
        if not self.inbox:
            self._reply_to_restarts(error)

    def _reply_to_restarts(self, error: SuperlearnerError | None = None) -> None:
        causes = self.restart_requests
        self.restart_requests = []
        for cause in causes:
            self._output.add(Reply(cause, self.info) if error is None else Refuse(cause, error))


def supervisor_of(spec: GroupSpec, children: tuple[ChildSpec, ...] = ()) -> SupervisorState:
    """Return a new supervisor for a group."""
    return SupervisorState(
        SupervisorSpec(
            children,
            id=spec.id,
            strategy=spec.strategy,
            max_restarts=spec.max_restarts,
            max_seconds=spec.max_seconds,
        )
    )


def child_of(spec: SandboxSpec) -> ChildSpec:
    """Return the child spec of a sandbox, for the supervisor of its group."""
    return ChildSpec(spec.id, StartInstance, restart=spec.restart)


def _member_of(pending: Pending) -> Any:
    spec = getattr(pending.event, "spec", None)
    return getattr(pending.event, "key", None) if spec is None else spec.id
