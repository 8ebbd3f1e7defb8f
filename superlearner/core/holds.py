"""Holds a sandbox's migration or failover between its steps, by delaying the messages of the control plane.

======  ======================================================  ===================
step    the message that waits                                  held in
======  ======================================================  ===================
start   the order to start the new instance                     migration, failover
switch  the report of that start, which makes it serve calls    migration, failover
stop    the order to stop the old instance                      migration
======  ======================================================  ===================

The control machine knows nothing of this: to it, a held message is a slow one. The order to quiesce is never held,
because it could then arrive after a rollback, and nothing would resume the sandbox.
"""

from dataclasses import dataclass
from typing import TypeAlias

from superlearner.core.control.events import ControlEvent, InstanceStarted
from superlearner.core.control.instructions import (
    AbandonNode,
    DropCheckpoints,
    Instruction,
    RecordEvent,
    StartInstance,
    StopInstance,
)
from superlearner.core.history import Event
from superlearner.core.info import HeldStep, StepName

Message: TypeAlias = StartInstance | InstanceStarted | StopInstance
_STEPS: dict[type[Message], StepName] = {
    StartInstance: "start",
    InstanceStarted: "switch",
    StopInstance: "stop",
}


@dataclass(slots=True)
class _Hold:
    #: The node and the epoch of the new instance; None before the first start, and once that instance is gone.
    node: str | None = None
    epoch: int | None = None
    message: Message | None = None

    def forget_instance(self) -> list[Instruction]:
        """Drop a message about the new instance, which is gone; return a held order to stop its predecessor.

        That order must be sent now: a destruction or a restart waits until all old instances have stopped.
        """
        message = self.message
        self.node = self.epoch = self.message = None
        return [message] if isinstance(message, StopInstance) else []


class Holds:
    """The held sandboxes; each has at most one message waiting."""

    def __init__(self) -> None:
        self._holds: dict[str, _Hold] = {}

    @property
    def sandboxes(self) -> list[str]:
        """The ids of the held sandboxes."""
        return list(self._holds)

    def begin(self, sandbox: str) -> None:
        """Hold the next steps of a sandbox."""
        self._holds.setdefault(sandbox, _Hold())

    def end(self, sandbox: str) -> None:
        """Hold no further steps; `release` the waiting one first."""
        self._holds.pop(sandbox, None)

    def step(self, sandbox: str) -> HeldStep | None:
        """Return the step that waits, if any."""
        hold = self._holds.get(sandbox)
        if hold is None or hold.message is None:
            return None
        return HeldStep(_STEPS[type(hold.message)], hold.message.node, hold.message.epoch)

    def release(self, sandbox: str) -> Message | None:
        """Return the message that waits, for the caller to deliver."""
        hold = self._holds.get(sandbox, _Hold())
        message = hold.message
        hold.message = None
        return message

    def hold_report(self, report: InstanceStarted) -> list[Instruction]:
        """Keep the report of a new instance's start, and return what to record; nothing if it is not held."""
        hold = self._holds.get(report.sandbox)
        if hold is None or hold.epoch != report.epoch:
            return []
        return self._keep(report.sandbox, report, report)

    def hold_orders(self, event: ControlEvent, instructions: list[Instruction]) -> list[Instruction]:
        """Return what to execute now of the machine's response to an event."""
        if not self._holds:
            return instructions
        due = [now for instruction in instructions for now in self._instead_of(instruction, event)]
        # A held step is recorded last: after its cause, and with the snapshot's new rows.
        return sorted(due, key=lambda one: isinstance(one, RecordEvent) and one.event.kind == "step_held")

    def _instead_of(self, order: Instruction, event: ControlEvent) -> list[Instruction]:
        match order:
            case StartInstance(spec=spec) if hold := self._holds.get(spec.id):
                overdue = hold.forget_instance()
                hold.node = order.node
                hold.epoch = order.epoch
                return [*overdue, *self._keep(spec.id, order, event)]
            case StopInstance(sandbox=sandbox) if hold := self._holds.get(sandbox):
                # Only a migration's switch stops an older instance in response to a start.
                if (
                    isinstance(event, InstanceStarted)
                    and event.sandbox == sandbox
                    and order.epoch < event.epoch
                ):
                    hold.node = event.node
                    hold.epoch = event.epoch
                    return self._keep(sandbox, order, event)
                return [*hold.forget_instance(), order] if order.epoch == hold.epoch else [order]
            case AbandonNode(node=node):
                return [order, *self._node_lost(node)]
            case DropCheckpoints(sandbox=sandbox):  # it is destroyed, and a successor with its id is not held
                self.end(sandbox)
        return [order]

    def _node_lost(self, node: str) -> list[Instruction]:
        overdue = []
        for hold in self._holds.values():
            if hold.message is not None and hold.message.node == node:
                hold.message = None
            if hold.node == node:
                overdue += hold.forget_instance()
        return overdue

    def _keep(self, sandbox: str, message: Message, event: ControlEvent) -> list[Instruction]:
        self._holds[sandbox].message = message
        return [step_event("step_held", sandbox, message, event.at)]


def step_event(kind: str, sandbox: str, message: Message, at: float) -> RecordEvent:
    """Return the instruction to record that a message was held or released."""
    detail = {"step": _STEPS[type(message)]}
    return RecordEvent(
        Event(
            kind,
            at=at,
            sandbox=sandbox,
            node=message.node,
            epoch=message.epoch,
            cause=message.cause,
            detail=detail,
        )
    )
