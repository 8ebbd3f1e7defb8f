"""Interfaces that several parts of the control plane share.

Each part declares what it needs of the driver as a protocol in its own module, so no part imports the driver.
"""

from collections import deque
from collections.abc import Callable, Collection, Mapping
from typing import Any, Protocol

from superlearner.cluster.control.known_node import KnownNode
from superlearner.cluster.wire.link_faults import Endpoint
from superlearner.core.control.machine import ControlState
from superlearner.core.history import Event, EventLog


class ClusterView(Protocol):
    """The current state of the cluster."""

    state: ControlState
    #: By name, including the lost ones.
    known_nodes: dict[str, KnownNode]
    #: The address at which clients reach the control plane.
    address: str
    endpoint: Endpoint
    #: The newest samples of each node, oldest first.
    samples: dict[str, deque[dict[str, Any]]]

    @property
    def log(self) -> EventLog:
        """The events in memory."""

    def now(self) -> float:
        """Return the current Unix time."""


class EventSink(Protocol):
    """Records events."""

    def new_cause(self, what: str) -> str:
        """Return a unique id for a request or a report."""

    def record(self, *events: Event) -> None:
        """Log and publish events."""


class NodeLauncher(Protocol):
    """Starts and stops nodes on this machine."""

    async def add(self, name: str, labels: Mapping[str, str] | None = None) -> None:
        """Start a node with these labels."""

    async def remove(self, name: str) -> None:
        """Stop a node permanently."""

    def signal(self, name: str, number: int) -> None:
        """Send a signal to a node's worker process, if it runs."""

    async def pause(self, name: str) -> None:
        """Stop a node's worker process with SIGSTOP; return once it has stopped."""

    def freeze_hosts(self, name: str, pids: Collection[int]) -> Callable[[], None]:
        """Freeze those of a node's host processes that are running; return a function that resumes them."""
