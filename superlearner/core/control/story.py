"""The machine's latest events with the instructions that they caused, for error messages."""

from collections import deque
from dataclasses import fields
from typing import Any

from superlearner.core.control.events import ControlEvent
from superlearner.core.control.instructions import Instruction, RecordEvent
from superlearner.core.spec import SandboxSpec


class DecisionLog:
    """The last `length` events."""

    def __init__(self, length: int) -> None:
        self._steps: deque[tuple[ControlEvent, list[Instruction]]] = deque(maxlen=length)

    def add(self, event: ControlEvent, out: list[Instruction]) -> None:
        """Add an event with its instructions."""
        self._steps.append((event, out))

    def text(self, sandbox: str | None = None) -> str:
        """Return one line for each event: all, or those that concern one sandbox."""
        lines = []
        for event, out in self._steps:
            if sandbox is None or _concerns(event, sandbox) or any(_concerns(i, sandbox) for i in out):
                lines.append(f"{event.at:.3f} {_brief(event)} -> {', '.join(map(_brief, out)) or 'nothing'}")
        return "\n".join(lines)


def _concerns(item: Any, sandbox: str) -> bool:
    """Return whether an event or an instruction is about that sandbox."""
    spec = getattr(item, "spec", None)
    logged = getattr(item, "event", None)
    return sandbox in (
        getattr(item, "sandbox", None),
        getattr(spec, "id", None),
        getattr(logged, "sandbox", None),
    )


def _brief(item: Any) -> str:
    """Return an event or an instruction with the fields that differ from their defaults, a spec as its id."""
    if isinstance(item, RecordEvent):
        return f"RecordEvent({item.event.kind})"
    words = []
    for field in fields(item):
        value = getattr(item, field.name)
        if field.name not in ("at", "value") and value != field.default:
            words.append(f"{field.name}={value.id if isinstance(value, SandboxSpec) else value!r}")
    return f"{type(item).__name__}({', '.join(words)})"
