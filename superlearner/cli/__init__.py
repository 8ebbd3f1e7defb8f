"""The ``superlearner`` command: a thin CLI over the library.

A command's module is imported when it runs, so that ``superlearner --help`` is fast. `main` is imported lazily too,
because sandboxes import `superlearner.cli.demo_app`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from superlearner.cli.app import main

__all__ = ["main"]


def __getattr__(name: str) -> Any:
    if name != "main":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from superlearner.cli.app import main

    return main
