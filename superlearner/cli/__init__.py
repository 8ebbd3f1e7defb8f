"""The ``superlearner`` command: a thin CLI over the library.

Modules are imported when their command runs, so that ``superlearner --help`` answers at once. The command itself is
imported when it is asked for: sandboxes import `superlearner.cli.demo_app` from here.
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
