"""The sandboxes and groups that are saved for the next run of the control plane."""

from __future__ import annotations

from typing import Any, Literal, NamedTuple

from superlearner.core.spec import GroupSpec, SandboxSpec


class KeptSandbox(NamedTuple):
    """A sandbox, as the next run brings it back."""

    #: The spec that it was created with, and its newest application.
    spec: SandboxSpec
    #: The highest epoch that it had.
    epoch: int
    #: How it had ended for good. None: it is to run.
    down: Literal["stopped", "failed"] | None = None
    #: Why it was down.
    reason: Any = None


class KeptGroup(NamedTuple):
    """A group, as the next run brings it back."""

    spec: GroupSpec
    #: The ids of its sandboxes, in start order.
    members: tuple[str, ...] = ()
    #: It had given up.
    failed: bool = False
    #: Why it had.
    reason: Any = None
