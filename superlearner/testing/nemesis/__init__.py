"""The nemesis: injects real faults into a local cluster under load, then checks its guarantees. See `run_nemesis`."""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from superlearner.testing.nemesis.runner import Run, run_nemesis

__all__ = ["Run", "run_nemesis"]


def __getattr__(name: str) -> Any:
    """Import the runner on first use: it needs Dask, and sandboxes import ``workload`` from this package."""
    if name not in __all__:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(import_module(f"{__name__}.runner"), name)
