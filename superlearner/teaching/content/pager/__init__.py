"""The pager: nights on call, in which a learner meets only the symptom of a hidden cause."""

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from superlearner.teaching.content.pager.manual import handbook
    from superlearner.teaching.content.pager.panel import Pager

__all__ = ["Pager", "handbook"]


def __getattr__(name: str) -> Any:
    """Import the widgets on first use: each sandbox of the shop imports this package."""
    if name == "Pager":
        return import_module(f"{__name__}.panel").Pager
    if name == "handbook":
        return import_module(f"{__name__}.manual").handbook
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
