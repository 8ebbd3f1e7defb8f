"""What a learner can do in any place where the course runs."""

from typing import Any, Protocol


class Place(Protocol):
    """At most one notebook is open, and it has a kernel of its own. Paths are relative to the learner's folder."""

    def erase(self) -> None:
        """While stopped: become a new machine, or a new browser, with no work."""

    def publish(self, edition: int) -> None:
        """While stopped: install this edition of the lesson."""

    def start(self) -> str | None:
        """Start the course, and return the notebook that it opens first, if any. No notebook stays open."""

    def stop(self) -> None:
        """Press Ctrl-C, or close the site's tab, a few seconds after the last act and without saving."""

    def open(self, path: str) -> None:
        """Open a notebook, with a new kernel."""

    def close(self) -> None:
        """Save and close the open notebook, and stop its kernel."""

    def write(self, cell: str, source: str, *, above: str) -> None:
        """Replace the cell that contains `cell`. If it is gone, insert one above the cell that contains `above`."""

    def delete(self, cell: str) -> None:
        """Delete the cell that contains this text."""

    def run(self, cell: str) -> str:
        """Run the cell that contains this text, and return its output as text."""

    def take_fresh_copy(self) -> None:
        """Press the button for a fresh copy, which the lesson's first cell has just shown."""

    def rename(self, path: str, new: str) -> None:
        """Rename or move a notebook, which may be open."""

    def is_refused(self, path: str, taken: str) -> bool:
        """Try to give a notebook the name of another, and return whether JupyterLab would now ask "Overwrite file?"."""

    def overwrite(self, content: bytes) -> None:
        """Replace the open notebook's saved file from outside the page, and wait until the page has dealt with that."""

    def remove(self, path: str) -> None:
        """Delete a notebook that is not open."""

    def restore(self) -> None:
        """Click the lesson, which has no notebook, and accept a fresh copy. It does not stay open."""

    def duplicate(self, path: str, new: str) -> None:
        """Copy a notebook that is not open."""

    def download(self) -> dict[str, bytes]:
        """Press "Download my work", and return the archive's files."""

    def import_(self, files: dict[str, bytes]) -> str:
        """Import an archive with these files, and return the message."""

    def notebooks(self) -> dict[str, Any]:
        """Return the stored copies of the ledger's lesson as JSON, by path."""

    def my_code(self, stage: str) -> str:
        """Return the text of ``q.my_code``, in a process that has checked nothing."""

    def continued(self) -> str:
        """Return the path that Continue opens. The open notebook, if any, stays the same."""
