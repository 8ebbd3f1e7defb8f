"""Facts: what an event means for one sandbox. ``transitions`` maps each fact and phase to a transition.

An event may be stale, and may concern many sandboxes or none. A fact concerns one, and is true when it is applied.
"""

from typing import Any, NamedTuple, TypeAlias

from superlearner.core.reason_codes import SandboxDownCode


class Started(NamedTuple):
    """The awaited instance is serving requests."""

    pid: int | None
    #: The (epoch, seq) of the checkpoint that it started from, if any.
    restored: tuple[int, int] | None
    restored_at: float | None
    restored_from: str | None = None


class FailedToStart(NamedTuple):
    """The awaited instance could not start, and has been cleaned up."""

    reason: Any
    reason_code: SandboxDownCode | None = None


class HostRestarted(NamedTuple):
    """The owner has restarted its OS process."""

    pid: int | None
    reason: Any
    restored: tuple[int, int] | None
    restored_at: float | None
    restored_from: str | None = None


class OwnerExited(NamedTuple):
    """The owner has exited, and will not restart automatically."""

    reason: Any
    #: Whether its OS process exceeded the restart intensity on this node.
    gave_up: bool


class OwnerQuiesced(NamedTuple):
    """The owner accepts no more requests, and is ready to migrate."""

    #: The (epoch, seq) of its final checkpoint, and the size in bytes.
    version: tuple[int, int]
    size: int


class FailedToQuiesce(NamedTuple):
    """The owner could not be quiesced for its migration."""

    reason: Any


class InstanceGone(NamedTuple):
    """An instance that was ordered to stop is gone."""

    epoch: int


class OwnerLost(NamedTuple):
    """The node of the owner was lost."""

    reason: str


class TargetLost(NamedTuple):
    """The target node of the migration was lost."""

    reason: str


class NodeAvailable(NamedTuple):
    """A node may have room for a lost sandbox."""


class BackoffElapsed(NamedTuple):
    """The backoff before the next start has elapsed."""


class RestartCommand(NamedTuple):
    """A client requested a restart."""


class MigrateCommand(NamedTuple):
    """A client or a drain requested a migration."""

    #: A node's name, or ``"auto"``.
    node: str


class DestroyCommand(NamedTuple):
    """A client requested that the sandbox, or its group, be destroyed."""

    reason: str


class GroupStopCommand(NamedTuple):
    """The sandbox's group stops it, to restart it later or to give up."""

    reason: str
    #: Whether it takes a final checkpoint: the restart was requested, and not caused by a failure.
    keep: bool = False


Fact: TypeAlias = (
    Started
    | FailedToStart
    | HostRestarted
    | OwnerExited
    | OwnerQuiesced
    | FailedToQuiesce
    | InstanceGone
    | OwnerLost
    | TargetLost
    | NodeAvailable
    | BackoffElapsed
    | RestartCommand
    | MigrateCommand
    | DestroyCommand
    | GroupStopCommand
)
