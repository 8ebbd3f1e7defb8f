"""The storage interfaces of the control plane and the nodes, implemented by a directory or a bucket."""

import os
from collections.abc import Container
from typing import Protocol

from superlearner.core.control.saved_registry import SavedGroup, SavedSandbox
from superlearner.core.durability.checkpoints import CheckpointVersion
from superlearner.core.durability.retention import Version
from superlearner.core.info import CheckpointInfo
from superlearner.errors import InvalidSpec

Location = str | os.PathLike[str]


class InUse(InvalidSpec):
    """Another process holds the state directory or the bucket."""


class Registry(Protocol):
    """The sandboxes and groups, as the control plane saves them for its next run."""

    #: Whether this machine went down during the last run, so that unsynced writes may be missing.
    rebooted: bool
    #: Sandboxes and groups that cannot be restored, as (id, reason); their data is kept.
    unreadable: list[tuple[str, str]]
    unreadable_groups: list[tuple[str, str]]
    #: Applications of sandboxes whose newer application could not be written, by id.
    outdated: dict[str, bytes]
    #: Sandboxes whose checkpoints have all disappeared.
    without_state: list[str]

    @property
    def path(self) -> Location:
        """Its path or URL."""

    def lock(self) -> None:
        """Acquire exclusive use; raise `InUse` if it is in use, and `InvalidSpec` if it is unusable."""

    def close(self) -> None:
        """Wait until all changes are durable, and unlock it."""

    def cluster_id(self) -> str:
        """Return the id of the cluster, which stays the same from run to run."""

    def load_sandboxes(self) -> list[SavedSandbox]:
        """Return the stored sandboxes, by id."""

    def load_groups(self) -> list[SavedGroup]:
        """Return the stored groups, by id."""

    def ids(self) -> list[str]:
        """Return the ids of all stored sandboxes, including unreadable ones."""

    def folder(self, sandbox: str) -> Location:
        """Return where a sandbox's data is."""

    def stored_at(self, sandbox: str) -> float | None:
        """Return when a sandbox's newest checkpoint was stored; None if there is none."""

    def checkpoints(self, sandbox: str) -> list[CheckpointInfo]:
        """List a sandbox's checkpoints, newest first, without reading their states; blocking and thread-safe."""

    def save_sandbox(self, kept: SavedSandbox) -> None:
        """Store a sandbox's spec, epoch and status."""

    def save_group(self, kept: SavedGroup) -> None:
        """Store a group's spec, members and status."""

    def forget(self, sandbox: str, epoch: int | None) -> None:
        """Delete a sandbox with its checkpoints, unless an epoch later than `epoch` has begun."""

    def forget_group(self, group: str) -> None:
        """Delete a group."""

    def set_aside(self, sandbox: str) -> Location | None:
        """Preserve an unreadable sandbox's data when its id is reused; return its new location, if there is any."""

    def unsynced(self) -> dict[tuple[type[SavedSandbox | SavedGroup], str], OSError]:
        """Return the sandboxes and groups that have to be saved again, with the reason."""


class Checkpoints(Protocol):
    """The checkpoints, as nodes read and write them; methods may block, and may be called from any thread."""

    #: Its path or URL.
    path: str
    #: Whether every write crosses a network, and is durable when it returns.
    remote: bool

    def put(self, version: CheckpointVersion, keep: int, *, sync: bool = False) -> None:
        """Write a version with its segments, and keep the newest `keep`; raise `StaleEpoch` or `OSError` if refused."""

    def is_quick(self, version: CheckpointVersion) -> bool:
        """Return whether `put` only has to write the version's payload to a local file."""

    def sync(self, sandbox: str) -> None:
        """Do the background work that follows writes."""

    def trim(self, sandbox: str, keep: int) -> None:
        """Delete the data that an idle sandbox no longer needs."""

    def has_spec(self, sandbox: str) -> bool:
        """Return whether the next run can restore a sandbox."""

    def newest(self, sandbox: str) -> Version | None:
        """Return the (epoch, seq) of a sandbox's newest version, quickly."""

    def others(self, sandbox: str, known: Container[Version]) -> list[CheckpointVersion]:
        """Return the versions of a sandbox that are not in `known`; a damaged one has a wrong checksum."""
