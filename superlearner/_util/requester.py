"""On whose behalf a client asks for a restart, a migration or a reload; the events of that request say so."""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

#: A client that holds the cluster's keys has no name of its own.
PYTHON_CLIENT = "a Python client"
requester: ContextVar[str] = ContextVar("requester", default=PYTHON_CLIENT)


@contextmanager
def asking_as(name: str) -> Iterator[None]:
    """Attribute the requests of a block to `name`, such as that of a token.

    >>> with asking_as("ci"):
    ...     requester.get()
    'ci'
    """
    outer = requester.set(name)
    try:
        yield
    finally:
        requester.reset(outer)
