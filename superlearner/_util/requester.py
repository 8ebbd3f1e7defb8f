"""On whose behalf a client asks for a restart, a migration or a reload; the events of that request say so."""

from contextvars import ContextVar

#: A client that holds the cluster's keys has no name of its own.
PYTHON_CLIENT = "a Python client"
#: Set it for a block, as in ``with requester.set(token_name)``.
requester: ContextVar[str] = ContextVar("requester", default=PYTHON_CLIENT)
