"""What the control plane knows of a node beyond the control machine's record."""

from dataclasses import dataclass
from typing import Any

from superlearner.core.node_reports import NodeReadyReport
from superlearner.core.reason_codes import ReasonCode


@dataclass
class KnownNode:
    """A node that has joined. It stays known after its loss, until it is removed."""

    #: The report with which it joined last.
    ready: NodeReadyReport
    #: In Unix time.
    joined_at: float
    #: Whether the kernel will report the exit of its process.
    is_watched: bool = False
    is_up: bool = True
    #: Why it was lost.
    reason: Any = None
    reason_code: ReasonCode | None = None
    #: Its distance from the control plane, if that may have to hold its checkpoints.
    distance: int | None = None

    @property
    def address(self) -> str:
        """The address of its worker."""
        return self.ready.address

    @property
    def pid(self) -> int:
        """The process id of its worker."""
        return self.ready.pid
