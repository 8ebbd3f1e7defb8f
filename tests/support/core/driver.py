"""A tiny cluster that executes the control machine's instructions late, out of order, twice, or not at all.

It uses only the machine's public interface, so it can drive any machine with the same events. The checks are in
`core_sim`, and the random schedules in `random_schedules`.
"""

import itertools
from collections import Counter
from dataclasses import dataclass, replace
from typing import Any

from superlearner.core.control.events import (
    CheckpointStored,
    CreateRequested,
    DestroyRequested,
    DrainRequested,
    GroupCreateRequested,
    GroupDestroyRequested,
    GroupRestartRequested,
    InstanceExited,
    InstanceRestarted,
    InstanceStarted,
    InstanceStartFailed,
    InstanceStopped,
    InstanceWoundDown,
    MigrationRequested,
    NodeJoined,
    NodeLost,
    NodeSampled,
    Quiesced,
    QuiesceFailed,
    RegistryRestored,
    ResetRequested,
    RespecifyRequested,
    RestartRequested,
    TimerFired,
)
from superlearner.core.control.instructions import (
    AbandonNode,
    DropCheckpoints,
    ForgetGroup,
    GrantLease,
    QuiesceInstance,
    RecordEvent,
    Refuse,
    Rejoin,
    Reply,
    RestartInstance,
    ResumeInstance,
    SaveGroup,
    SaveSandbox,
    SetPeers,
    SetTimer,
    StartInstance,
    StopInstance,
    WindDownInstance,
)
from superlearner.core.control.machine import ControlState
from superlearner.core.control.saved_registry import SavedGroup, SavedSandbox
from superlearner.core.spec import GroupSpec, SandboxSpec

REQUESTS = (
    CreateRequested,
    DestroyRequested,
    ResetRequested,
    RespecifyRequested,
    RestartRequested,
    MigrationRequested,
    DrainRequested,
    GroupCreateRequested,
    GroupDestroyRequested,
    GroupRestartRequested,
)


@dataclass
class Living:
    """An instance on a node."""

    node: str
    status: str = "serving"
    peers: tuple = ()
    seq: int = 0
    #: It stores nothing until it is told its peers.
    tentative: bool = False


class Driver:
    """The nodes, the instances, and the messages in flight between them and the machine."""

    def __init__(self, state: ControlState | None = None):
        self.state = state or ControlState()
        self.now = 0.0
        self.count = itertools.count(1)
        self.nodes: dict[str, str] = {}
        self.instances: dict[tuple[str, int], Living] = {}
        #: Orders that have not started, and reports that have not arrived.
        self.orders: list[Any] = []
        self.reports: list[Any] = []
        self.timers: list[str] = []
        self.dropped: list[Any] = []
        self.asked: list[str] = []
        self.answers: Counter[str] = Counter()
        self.values: dict[str, Any] = {}
        self.records: list[Any] = []
        #: What the next run of the control plane will know.
        self.kept: dict[str, SavedSandbox] = {}
        self.kept_groups: dict[str, SavedGroup] = {}

    # -- The machine --

    def tell(self, event):
        """Pass an event to the machine, and execute the instructions that take effect immediately."""
        if isinstance(event, REQUESTS):
            self.asked.append(event.cause)
        out = self.state.handle(event)
        for instruction in out:
            self._take(instruction)
        return out

    def _take(self, instruction):
        match instruction:
            case RecordEvent(event):
                self.records.append(event)
            case Reply(cause, value) | Refuse(cause, value):
                self.answers[cause] += 1
                self.values[cause] = value
            case SetTimer(token, _delay):
                self.timers.append(token)
            case ResumeInstance():
                # The old instance is resumed in order, before anything that was ordered later.
                living = self.instances.get((instruction.sandbox, instruction.epoch))
                if living is not None and living.status == "quiesced":
                    living.status = "serving"
                self.orders = [
                    o
                    for o in self.orders
                    if not (
                        isinstance(o, QuiesceInstance)
                        and (o.sandbox, o.epoch) == (instruction.sandbox, instruction.epoch)
                    )
                ]
            case SetPeers():
                living = self.instances.get((instruction.sandbox, instruction.epoch))
                if living is not None:
                    living.peers, living.tentative = instruction.peers, False
            case DropCheckpoints():
                self.dropped.append(instruction)
                self.kept.pop(instruction.sandbox, None)
            case SaveSandbox(kept):
                self.kept[kept.spec.id] = kept
            case SaveGroup(kept):
                self.kept_groups[kept.spec.id] = kept
            case ForgetGroup(group):
                del self.kept_groups[group]
            case StartInstance():
                spec = self.state.sandboxes[instruction.spec.id].spec
                self.kept[spec.id] = SavedSandbox(spec, instruction.epoch)
                self.orders.append(instruction)
            case AbandonNode() | GrantLease() | Rejoin():
                pass  # nothing is in flight to a node here
            case StopInstance() | RestartInstance() | QuiesceInstance() | WindDownInstance():
                self.orders.append(instruction)
            case _:
                raise AssertionError(instruction)

    def at(self):
        self.now += 0.01
        return self.now

    def cause(self):
        return f"c{next(self.count)}"

    # -- Requests --

    def create(self, sandbox, **options):
        cause = self.cause()
        self.tell(CreateRequested(SandboxSpec(sandbox, **options), cause=cause, at=self.at()))
        return cause

    def destroy(self, sandbox):
        self.tell(DestroyRequested(sandbox, cause=self.cause(), at=self.at()))

    def restart(self, sandbox):
        self.tell(RestartRequested(sandbox, cause=self.cause(), at=self.at()))

    def make_durable(self, sandbox, **options):
        record = self.state.sandboxes.get(sandbox)
        spec = SandboxSpec(sandbox) if record is None else record.spec
        spec = replace(spec, checkpoint=replace(spec.checkpoint, durability="reply"), **options)
        self.tell(RespecifyRequested(sandbox, spec, cause=self.cause(), at=self.at()))

    def reset(self, sandbox, checkpoint=None):
        cause = self.cause()
        self.tell(ResetRequested(sandbox, checkpoint, cause=cause, at=self.at()))
        return cause

    def move(self, sandbox, node="auto"):
        self.tell(MigrationRequested(sandbox, node, cause=self.cause(), at=self.at()))

    def drain(self, node):
        cause = self.cause()
        self.tell(DrainRequested(node, cause=cause, at=self.at()))
        return cause

    def group(self, id, **options):
        self.tell(GroupCreateRequested(GroupSpec(id, **options), cause=self.cause(), at=self.at()))

    def destroy_group(self, id):
        self.tell(GroupDestroyRequested(id, cause=self.cause(), at=self.at()))

    def restart_group(self, id):
        self.tell(GroupRestartRequested(id, cause=self.cause(), at=self.at()))

    # -- Nodes --

    def join(self, name):
        """A node joins, or rejoins under a new address before its loss was noticed."""
        self._vanish(name)
        self.nodes[name] = f"tcp://{name}:{next(self.count)}"
        self.tell(NodeJoined(name, self.nodes[name], cause=self.cause(), at=self.at()))

    def lose(self, name, code=None):
        address = self.nodes[name]
        self._vanish(name)
        del self.nodes[name]
        self.tell(NodeLost(name, address, reason_code=code, cause=self.cause(), at=self.at()))

    def crash(self, checkpointed=frozenset()):
        """Kill the control plane and all nodes; the next control plane gets what was stored."""
        self.instances, self.orders, self.reports, self.timers = {}, [], [], []
        self.asked = [cause for cause in self.asked if self.answers[cause]]  # the others know nothing
        self.state = type(self.state)(self.state.policy)
        for name in list(self.nodes):
            self.join(name)
        remembered = tuple(self.kept.values()), tuple(self.kept_groups.values())
        self.tell(RegistryRestored(*remembered, checkpointed, cause=self.cause(), at=self.at()))

    def sample(self, name, **measured):
        self.tell(NodeSampled(name, **measured, cause=self.cause(), at=self.at()))

    def _vanish(self, name):
        address = self.nodes.get(name)
        self.instances = {key: living for key, living in self.instances.items() if living.node != name}
        self.orders = [order for order in self.orders if order.address != address]

    # -- Effects: each takes an order or a report by its place in the queue --

    def perform(self, index, *, well=True, cancelled=True):
        """Execute one order; `cancelled` is whether a stop may cancel a start that has not begun."""
        order = self.orders.pop(index)
        node = order.node
        common = {"cause": order.cause, "at": self.at()}
        match order:
            case StartInstance() if well:
                key = (order.spec.id, order.epoch)
                assert key not in self.instances, "an epoch was used twice"
                self.instances[key] = Living(node, peers=order.peers, tentative=order.tentative)
                self.reports.append(InstanceStarted(*self._who(order), pid=next(self.count), **common))
            case StartInstance():
                self.reports.append(InstanceStartFailed(*self._who(order), "no luck", **common))
            case StopInstance():
                key = (order.sandbox, order.epoch)
                self.instances.pop(key, None)
                if cancelled:
                    self.orders = [
                        o
                        for o in self.orders
                        if not (isinstance(o, StartInstance) and (o.spec.id, o.epoch) == key)
                    ]
                self.reports.append(InstanceStopped(*key, **common))
            case WindDownInstance():
                if (
                    living := self.instances.get((order.sandbox, order.epoch))
                ) and living.status == "serving":
                    living.status = "wound down"
                self.reports.append(InstanceWoundDown(order.sandbox, order.epoch, **common))
            case RestartInstance() if (order.sandbox, order.epoch) in self.instances:
                living = self.instances[order.sandbox, order.epoch]
                if well and living.status != "ended":
                    living.status = "serving"
                    self.reports.append(
                        InstanceRestarted(order.sandbox, order.epoch, next(self.count), "restart", **common)
                    )
                else:
                    living.status = "ended"
                    self.reports.append(
                        InstanceStartFailed(order.sandbox, node, order.epoch, "no luck", **common)
                    )
            case QuiesceInstance() if (order.sandbox, order.epoch) in self.instances:
                living = self.instances[order.sandbox, order.epoch]
                if well and living.status == "serving":
                    living.status = "quiesced"
                    self.reports.append(Quiesced(order.sandbox, order.epoch, 1, 10, **common))
                else:
                    self.reports.append(QuiesceFailed(order.sandbox, order.epoch, "no luck", **common))
            case _:  # its instance has been stopped meanwhile
                pass

    def _who(self, order):
        return order.spec.id, order.node, order.epoch

    def deliver(self, index, *, again=False):
        """Deliver one report; `again` keeps it, to be delivered once more."""
        report = self.reports[index] if again else self.reports.pop(index)
        self.tell(report)

    def fire(self, index):
        self.now += 0.1
        self.tell(TimerFired(self.timers.pop(index), cause=self.cause(), at=self.now))

    def exit(self, key, *, gave_up=False, reason="crash"):
        """An instance exits on its own; it keeps its place until it is stopped."""
        self.instances[key].status = "ended"
        self.reports.append(InstanceExited(*key, reason, gave_up, cause=self.cause(), at=self.at()))

    def reboot(self, key):
        """An instance restarts its OS process."""
        self.reports.append(
            InstanceRestarted(*key, next(self.count), "crash", cause=self.cause(), at=self.at())
        )

    def checkpoint(self, key):
        living = self.instances[key]
        if living.tentative:
            return
        living.seq += 1
        nodes = (living.node, *(peer for peer, _address in living.peers))
        self.reports.append(CheckpointStored(*key, living.seq, 10, nodes, cause=self.cause(), at=self.at()))

    def rest(self):
        """Run everything that does not wait for a timer."""
        while self.orders or self.reports:
            if self.orders:
                self.perform(0)
            else:
                self.deliver(0)

    # -- The end --

    def settle(self):
        """Heal all faults, and run until nothing is left to do."""
        for name in ("alpha", "beta", "gamma"):
            if name not in self.nodes:
                self.join(name)
        for _ in range(10_000):
            if self.reports:
                self.deliver(0)
            elif self.orders:
                self.perform(0)
            elif self.timers:
                self.fire(0)
            else:
                break
        else:
            raise AssertionError("it never comes to rest")
