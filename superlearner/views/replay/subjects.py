"""What a recording needs of its cluster. `Manager` documents the members."""
# ruff: noqa: D102

from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, Protocol

from superlearner.cluster.client.connection.session import Session
from superlearner.core.history import Event
from superlearner.core.snapshot.cluster import ClusterSnapshot
from superlearner.views.subjects import LiveCluster


class AwaitedSnapshots(Protocol):
    """The same cluster, for the event loop of its connection."""

    def snapshot(self) -> Awaitable[ClusterSnapshot]: ...


class ObservedCluster(LiveCluster, Protocol):
    """A real or simulated cluster with blocking methods."""

    @property
    def _session(self) -> Session: ...
    def subscribe(self, handler: Callable[[Event], None], kind: str | None = None) -> Callable[[], None]: ...
    def snapshot(self) -> ClusterSnapshot: ...
    def awaited(self) -> AwaitedSnapshots: ...
    def run(self, work: Coroutine[Any, Any, object]) -> object: ...
