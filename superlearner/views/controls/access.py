"""What the user of a view may do, and how that is recorded."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass


@dataclass
class Call:
    """One call of an operation."""

    #: ``ok``, or the code of an error that was not raised.
    outcome: str = "ok"


class Access:
    """A notebook holds the cluster's credentials, so it may do everything. A server overrides both methods."""

    def refusal(self, operation: str) -> str:
        """Return why the user may not call an operation of the arsenal; empty if it is allowed."""
        return ""

    @contextmanager
    def calling(self, operation: str, **recorded: object) -> Iterator[Call]:
        """Run a block as a call of an operation; only `recorded` may enter the event log."""
        yield Call()
