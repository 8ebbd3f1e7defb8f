"""Shows the progress of an exploration, or of another series of simulated runs."""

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
        #: The notebook's display, and the length of the text that is shown.
        self._handle: Any = None
        self._width = 0

    def __call__(self, report: Exploration) -> None:
        """Show how far an exploration has got."""
        covered = report.coverage
        if report.steps:  # only the search of a `Network` counts steps
            doing = "Exploring" if report.ok else "Shrinking a failure after"
            self.update(f"{doing} {report.runs:,} runs, {report.steps:,} steps, {report.seconds:.0f} s")
            return
        self.update(
            f"Exploring: {covered.tried:,} of {covered.possible:,} single faults, {covered.pairs:,} pairs, "
            f"{report.seconds:.0f} s"
        )

    def update(self, text: str) -> None:
        """Replace the line, if an update is due."""
        if wall_clock() - self._updated >= _UPDATE_INTERVAL:
            self._updated = wall_clock()
            self.show(text)

    def show(self, text: str, html: str = "") -> None:
        """Replace the line now. A notebook prefers the `html`."""
        bundle = {"text/plain": text} | ({"text/html": html} if html else {})
        if self._handle is not None:
            self._handle.update(bundle, raw=True)
        elif in_notebook():
            from IPython.display import display

            self._handle = display(bundle, raw=True, display_id=True)
        elif on_terminal():
            sys.stderr.write(f"\r{text:<{self._width}}\r")
            sys.stderr.flush()
        self._width = len(text)

    def leave(self, text: str, html: str = "") -> None:
        """Replace the line with something that `close` does not remove."""
        self.show(text, html)
        self._width = 0

    def close(self) -> None:
        """Remove the line."""
        if self._width:
            self.show("")


def on_terminal() -> bool:
    """Return whether this program's standard error is a terminal."""
    return sys.stderr is not None and sys.stderr.isatty()


def in_notebook() -> bool:
    """Return whether this interpreter is the kernel of a notebook."""
    get_shell = getattr(sys.modules.get("IPython"), "get_ipython", None)
    return get_shell is not None and getattr(get_shell(), "kernel", None) is not None
