"""Warns once when a server keeps data on ``self`` instead of in its state: checkpoints do not contain it.

Attributes set by `init` are harmless unless a handler changes them, as `init` runs at every start. The server is not
instrumented: its attributes are compared between messages, less and less often. A durable call that changes
them is refused instead; see `superlearner.pickling.savepoints.outside_data`.
"""

from __future__ import annotations

import logging
import math
from collections import deque
from typing import TYPE_CHECKING

from superlearner.otp._processes.class_host import ClassHost
from superlearner.pickling.savepoints.outside_data import transient_names

if TYPE_CHECKING:
    from superlearner.otp._processes.server import ServerProcess

logger = logging.getLogger(__name__)

_WARNING = (
    "%s keeps %s outside of its state%s. That data is reset when the state is restored from a checkpoint, such as "
    "after a migration. Keep it in the state."
)
#: Built-in containers: a changed length shows a change in place.
_CONTAINERS = (list, dict, set, deque, bytearray)
#: Up to this number of messages, attributes are compared after each; then whenever the number has doubled.
_MAX_EVERY = 100


class AttributeCheck:
    """Compares a server's attributes with those that it had when it started."""

    __slots__ = ("_checked_at", "_initial", "_lengths", "_process", "due")

    def __init__(self, process: ServerProcess) -> None:
        self._process = process
        self._initial = vars(process.server).copy()
        self._lengths = {name: len(it) for name, it in self._initial.items() if isinstance(it, _CONTAINERS)}
        self._checked_at = process.handled
        #: The message count at which the next comparison is due; never for an actor, whose object is its state.
        self.due: float = math.inf if isinstance(process.server, ClassHost) else process.handled

    def check(self) -> None:
        """Compare the attributes, and report only the first change."""
        if self.due == math.inf:
            return
        process = self._process
        handled = self._process.handled
        changed = [name for name, value in vars(process.server).items() if self._has_changed(name, value)]
        if changed:
            changed = [name for name in changed if name not in transient_names(type(process.server))]
        if changed:
            # After several messages it is unknown which of them changed the attributes.
            handler = process.current if handled <= self._checked_at + 1 else None
            self._report(changed, handler)
            self.due = math.inf
            self._initial = {}
            self._lengths = {}
        else:
            self._checked_at = handled
            self.due = handled + 1 if handled < _MAX_EVERY else 2 * handled

    def _has_changed(self, name: str, value: object) -> bool:
        if name not in self._initial or self._initial[name] is not value:
            return True
        return isinstance(value, _CONTAINERS) and len(value) != self._lengths.get(name)

    def _report(self, names: list[str], handler: str | None) -> None:
        process = self._process
        detail = {"class": process.behaviour, "attributes": names, "handler": handler}
        process.kernel.record("state_on_self", process, detail=detail)
        if process.behaviour not in process.kernel.warned_classes:
            process.kernel.warned_classes.add(process.behaviour)
            after = "" if handler is None else f", as detected after {handler}"
            attributes = ", ".join(f"self.{name}" for name in names)
            logger.warning(_WARNING, process.behaviour, attributes, after)
