"""What the views need of the things that they show. The client's classes provide it, but no view names them."""
# ruff: noqa: D102

from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Protocol, runtime_checkable

from superlearner.core.history import Event
from superlearner.core.snapshot.cluster import ClusterSnapshot


class LiveState(Protocol):
    """The state of a cluster that keeps itself up to date; `LiveSnapshot` documents the members."""

    @property
    def snapshot(self) -> ClusterSnapshot: ...
    @property
    def events(self) -> Sequence[Event]: ...
    @property
    def samples(self) -> Mapping[str, Iterable[Mapping[str, Any]]]: ...
    @property
    def silence(self) -> float: ...
    @property
    def is_closed(self) -> bool: ...
    def recent_history(self) -> tuple[ClusterSnapshot, list[Event]] | None: ...
    def watch(self, changed: Callable[[], None]) -> Callable[[], None]: ...


class LiveCluster(Protocol):
    """A real or simulated cluster that a view only reads."""

    @property
    def address(self) -> str: ...
    @property
    def real(self) -> bool: ...
    @property
    def live_snapshot(self) -> LiveState: ...


@runtime_checkable
class SandboxOf[Cluster_co](Protocol):
    """A handle to one sandbox of a cluster."""

    @property
    def id(self) -> str: ...
    @property
    def cluster(self) -> Cluster_co: ...


@runtime_checkable
class RecordedRun(Protocol):
    """The journal of a cluster, as `superlearner.open_history` returns it."""

    @property
    def path(self) -> Path: ...
    def events(self) -> list[Event]: ...
    def metrics(self) -> dict[str, list[dict[str, Any]]]: ...
