"""Makes the searches of a check twenty times as long, as ``q.check(..., thorough=True)`` does."""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, NamedTuple

#: How many times as many runs a thorough check searches.
THOROUGH_FACTOR = 20


class Effort(NamedTuple):
    """How long the current check searches, and where."""

    factor: int = 1
    #: The real cluster that shares the additional runs of a protocol; None: they are played in this process.
    cluster: Any = None


effort: ContextVar[Effort] = ContextVar("effort", default=Effort())  # noqa: B039 - a tuple is immutable


@contextmanager
def thoroughly(cluster: Any = None) -> Iterator[None]:
    """Make the checks in this block thorough. Their verdicts do not depend on the cluster."""
    is_usable = cluster is not None and cluster.real and not cluster.asynchronous
    token = effort.set(Effort(THOROUGH_FACTOR, cluster if is_usable else None))
    try:
        yield
    finally:
        effort.reset(token)
