"""Collects the instructions that an event causes, in order."""

from collections.abc import Mapping
from typing import Any

from superlearner.core.control.events import ControlEvent
from superlearner.core.control.instructions import Instruction, RecordEvent, Refuse, Reply, SetTimer
from superlearner.core.control.records import SandboxEntry
from superlearner.core.history import Event
from superlearner.errors import SuperlearnerError


class InstructionBuffer:
    """Every part of the machine adds its instructions here; `ControlState.handle` returns them."""

    def __init__(self) -> None:
        self._instructions: list[Instruction] = []
        self._timer_count = 0

    def take(self) -> list[Instruction]:
        """Return the instructions added since the last call."""
        taken = self._instructions
        self._instructions = []
        return taken

    def add(self, instruction: Instruction) -> None:
        """Add one instruction."""
        self._instructions.append(instruction)

    def record(
        self, kind: str, event: ControlEvent, entry: SandboxEntry | None = None, **fields: Any
    ) -> None:
        """Add an event for the log; its node and epoch are those of the sandbox's record unless given."""
        if entry is not None:
            fields.setdefault("node", entry.record.node)
            fields.setdefault("epoch", entry.record.epoch)
            fields["sandbox"] = entry.id
        self.add(RecordEvent(Event(kind, at=event.at, cause=event.cause, **fields)))

    def reply(self, entry: SandboxEntry, value: Any = None) -> None:
        """Reply to all requests that wait for this sandbox."""
        waiters = entry.waiters
        entry.waiters = []
        for waiter in waiters:
            self.add(Reply(waiter.cause, value))

    def refuse(self, entry: SandboxEntry, errors: Mapping[str, SuperlearnerError]) -> None:
        """Fail the waiting requests that have an error for their verb; the others keep waiting."""
        waiters = entry.waiters
        entry.waiters = [w for w in entry.waiters if w.verb not in errors]
        for waiter in waiters:
            if waiter.verb in errors:
                self.add(Refuse(waiter.cause, errors[waiter.verb]))

    def set_timer(self, name: str, delay: float) -> str:
        """Set a timer and return its unique token."""
        self._timer_count += 1
        token = f"{name}#{self._timer_count}"
        self.add(SetTimer(token, delay))
        return token
