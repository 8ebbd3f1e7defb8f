"""Supervisor instructions, which the runtime executes in order."""

from collections.abc import Hashable, Mapping
from dataclasses import field
from typing import Any, TypeAlias

from superlearner._util.immutable import immutable
from superlearner.core.childspec import AnySpec
from superlearner.errors import SuperlearnerError


@immutable
class StartChild:
    """Start a child, and report `ChildStarted` or `ChildStartFailed` before the next instruction."""

    key: Hashable
    spec: AnySpec
    #: The number of the restart; 0 for the first start.
    restart: int = 0


@immutable
class StopChild:
    """Stop a child according to its ``shutdown``, and report `ChildStopped` before the next instruction."""

    key: Hashable
    spec: AnySpec


@immutable
class StopTogether:
    """Stop a dynamic supervisor's children concurrently, and report `ChildStopped` for each."""

    children: tuple[StopChild, ...]


@immutable
class Retry:
    """Report `RetryDue` after the messages that are already queued."""

    key: Hashable


@immutable
class Decide:
    """Report `DecisionDue` as a separate message, for a child that exited during a pause."""

    key: Hashable


@immutable
class GiveUp:
    """Exit: the intensity is exceeded, and all children are stopped."""

    reason: Any = "shutdown"


@immutable
class ExitSupervisor:
    """Exit as requested; all children are stopped."""

    reason: Any


@immutable
class Refuse:
    """Reject the request; nothing was changed."""

    error: SuperlearnerError


@immutable
class RecordEvent:
    """Log an event; without a `key`, it is about the supervisor itself."""

    kind: str
    key: Hashable = None
    reason: Any = None
    detail: Mapping[str, Any] = field(default_factory=dict)


Instruction: TypeAlias = (
    StartChild | StopChild | StopTogether | Retry | Decide | GiveUp | ExitSupervisor | Refuse | RecordEvent
)
