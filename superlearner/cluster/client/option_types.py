"""The signature that editors show for `Manager.create_sandbox`.

The method itself takes ``**keywords``, because it must know which options were passed.
"""

# ruff: noqa: D102 - a docstring here would hide the method's docstring

from collections.abc import Iterable, Mapping
from typing import Any, Protocol

from superlearner._util.durations import Duration
from superlearner.cluster.client.sandboxes.options import IfExists
from superlearner.core.spec import Checkpoint, OnUnresponsive, PlacementStrategy, Resources
from superlearner.core.supervision.restart import Restart


class Declarations(Protocol):
    """Only its signature is used."""

    def create_sandbox(
        self: Any,
        /,
        id: str,
        app: Any,
        *,
        durable: bool = ...,
        node: str = ...,
        placement: PlacementStrategy = ...,
        resources: Resources | Mapping[str, float] | None = ...,
        checkpoint: Checkpoint = ...,
        restart: Restart = ...,
        max_restarts: int = ...,
        max_seconds: Duration = ...,
        start_timeout: Duration = ...,
        shutdown: Duration = ...,
        labels: Mapping[str, str] | None = ...,
        node_selector: Mapping[str, str] | None = ...,
        anti_affinity: Mapping[str, str] | None = ...,
        group: str | None = ...,
        on_unresponsive: OnUnresponsive = ...,
        unresponsive_after: Duration = ...,
        if_exists: IfExists | None = ...,
        accept_edits: Iterable[type | str] = ...,
        workers: Iterable[str] | None = ...,
        worker_resources: Mapping[str, float] | None = ...,
        env: Mapping[str, str] | None = ...,
    ) -> None: ...
