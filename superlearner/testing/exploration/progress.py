"""Shows the progress of an exploration."""

from __future__ import annotations

import sys
from time import monotonic as wall_clock
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from superlearner.testing.exploration.report import Exploration

#: Seconds between two updates of the progress line.
_UPDATE_INTERVAL = 0.5


class ProgressLine:
    """One line that counts the runs: in a notebook or on a terminal, and nowhere else."""

    def __init__(self) -> None:
        self._updated = wall_clock()
        self._handle: Any = None
        self._width = 0

    def __call__(self, report: Exploration) -> None:
        """Update the line, if it is due."""
        if wall_clock() - self._updated >= _UPDATE_INTERVAL:
            self._updated, covered = wall_clock(), report.coverage
            self._show(
                f"Exploring: {covered.tried:,} of {covered.possible:,} single faults, {covered.pairs:,} pairs, "
                f"{report.seconds:.0f} s"
            )

    def close(self) -> None:
        """Remove the line."""
        if self._width:
            self._show("")

    def _show(self, text: str) -> None:
        if self._handle is not None:
            self._handle.update({"text/plain": text}, raw=True)
        elif in_notebook():
            from IPython.display import display

            self._handle = display({"text/plain": text}, raw=True, display_id=True)
        elif sys.stderr is not None and sys.stderr.isatty():
            sys.stderr.write(f"\r{text:<{self._width}}\r")
            sys.stderr.flush()
        self._width = len(text)


def in_notebook() -> bool:
    """Return whether this interpreter is the kernel of a notebook."""
    get_shell = getattr(sys.modules.get("IPython"), "get_ipython", None)
    return get_shell is not None and getattr(get_shell(), "kernel", None) is not None
