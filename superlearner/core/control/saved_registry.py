"""The sandboxes and groups that are saved for the next run of the control plane."""

from typing import Any, Literal, NamedTuple

from superlearner.core.spec import GroupSpec, SandboxSpec


class SavedSandbox(NamedTuple):
    """A saved sandbox."""

    #: The spec that it was created with, and its newest application.
    spec: SandboxSpec
    #: The highest epoch that it had.
    epoch: int
    #: Its status if it was permanently down; None if it should run.
    down: Literal["stopped", "failed"] | None = None
    reason: Any = None


class SavedGroup(NamedTuple):
    """A saved group."""

    spec: GroupSpec
    #: The ids of its sandboxes, in start order.
    members: tuple[str, ...] = ()
    failed: bool = False
    reason: Any = None
