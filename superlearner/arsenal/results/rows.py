"""Sandboxes and nodes in the results of operations; exit reasons, which may be any object, become text."""

from dataclasses import field
from typing import Any, Self

from superlearner._util.fast_dataclass import copy_as
from superlearner._util.immutable import immutable
from superlearner.arsenal.json_output import plain_text
from superlearner.arsenal.operation import Field, Params
from superlearner.core.info import NodeInfo, SandboxInfo

#: The path of the operations on `OneSandbox`.
SANDBOX = "/distributed/sandboxes/{id}"


class OneSandbox(Params):
    """One sandbox."""

    id: str = Field(description="The sandbox's id.", min_length=1, max_length=63)


def _reason(info: SandboxInfo | NodeInfo) -> str | None:
    return None if info.reason is None else plain_text(info.reason)


@immutable
class SandboxRow(SandboxInfo):
    """One sandbox, according to the registry and the last telemetry."""

    #: Why it is not running, if it is not.
    reason: str | None = None

    @classmethod
    def of(cls, info: SandboxInfo, **more: Any) -> Self:
        """Return the row of a sandbox."""
        return copy_as(cls, info, reason=_reason(info), **more)


@immutable
class NodeRow(NodeInfo):
    """One node, according to its last report and the scheduler."""

    #: The ids of the sandboxes on it.
    sandboxes: list[str] = field(default_factory=list)  # type: ignore[assignment]  # released as a list
    #: Why it is down, if it is.
    reason: str | None = None

    @classmethod
    def of(cls, info: NodeInfo) -> Self:
        """Return the row of a node."""
        return copy_as(cls, info, reason=_reason(info), sandboxes=list(info.sandboxes))
