"""Supervisor input events. Those that can spend intensity carry the time `at`."""

from collections.abc import Hashable
from typing import Any, TypeAlias

from superlearner._util.immutable import immutable
from superlearner.core.childspec import AnySpec, Strategy, SupervisorSpec


@immutable
class Begin:
    """The supervisor starts its children."""


@immutable
class Resume:
    """The supervisor has been restored: it restarts its children, and retries any that fail to start."""

    #: The children that were stopped before, and stay stopped.
    down: frozenset[Hashable] = frozenset()


@immutable
class ChildStarted:
    """A `StartChild` succeeded; a `pid` of None means that the child chose not to run (OTP's ``ignore``)."""

    key: Hashable
    pid: Any


@immutable
class ChildStartFailed:
    """A `StartChild` failed; the instructions after it were dropped."""

    key: Hashable
    reason: Any


@immutable
class ChildExited:
    """A child exited without being asked to."""

    key: Hashable
    reason: Any
    at: float = 0.0
    #: Whether the restart counts against the intensity; the loss of a node does not.
    counts: bool = True


@immutable
class ChildStopped:
    """A `StopChild` is done."""

    key: Hashable


@immutable
class RetryDue:
    """The retry that `Retry` scheduled is due."""

    key: Hashable
    cause: str = ""
    at: float = 0.0
    #: As for `ChildExited`.
    counts: bool = True


@immutable
class StartRequested:
    """start_child: add this child and start it. `key` is given when a restored child keeps its own."""

    spec: AnySpec
    key: Hashable | None = None


@immutable
class TerminateRequested:
    """terminate_child."""

    key: Hashable


@immutable
class RestartRequested:
    """restart_child: start a child that was terminated."""

    key: Hashable


@immutable
class DeleteRequested:
    """delete_child: forget a child that is not running."""

    key: Hashable


@immutable
class StopRequested:
    """The supervisor itself must stop."""

    reason: Any = "shutdown"


@immutable
class SpecChanged:
    """A reload brings new options and children. Remaining children keep their pids; removed ones wait for `Prune`."""

    spec: SupervisorSpec
    #: Whether the options differ from the application's, as when a failed reload restores them.
    adjusted: bool = False


@immutable
class Prune:
    """The reload has succeeded: stop the children that the new spec lacks."""


@immutable
class OptionsChanged:
    """Change the strategy or the intensity; None keeps an option."""

    strategy: Strategy | None = None
    max_restarts: int | None = None
    max_seconds: float | None = None


@immutable
class Paused:
    """Ignore the exits of children until `Unpaused`."""


@immutable
class Unpaused:
    """Resume supervision, starting with the children that exited during the pause."""


@immutable
class DecisionDue:
    """The decision that `Decide` scheduled is due."""

    key: Hashable
    cause: str = ""
    at: float = 0.0


SupervisorEvent: TypeAlias = (
    Begin
    | Resume
    | ChildStarted
    | ChildStartFailed
    | ChildExited
    | ChildStopped
    | RetryDue
    | StartRequested
    | TerminateRequested
    | RestartRequested
    | DeleteRequested
    | StopRequested
    | SpecChanged
    | Prune
    | OptionsChanged
    | Paused
    | Unpaused
    | DecisionDue
)
