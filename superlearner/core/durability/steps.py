"""Steps: a durable actor has Dask run a task at least once, and takes its result exactly once.

A step is a timer that waits for a result instead of a deadline; see `superlearner.sandbox.actors.steps`. Once a stored
checkpoint has it, the host orders its task from the control plane, which holds the task's future until a stored
checkpoint no longer has the step. So the task outlives the actor's host and its node, and so does Dask's count of the
workers that it has killed. Each new host orders all its tasks again, and finds those that are held by their ids.
"""

from collections.abc import Mapping
from typing import NamedTuple

from superlearner.core.health.alerts import Condition, Subject

#: Maximum bytes of a pickled result.
MAX_RESULT = 128 * 2**20
#: A host gets no further result while it has this many bytes of results that it has not finished with.
RESULT_WINDOW = 64 * 2**20
#: Seconds between two searches for the tasks that no host has ordered again.
SWEEP_INTERVAL = 15.0

#: The node and the pid of the host that has ordered a task.
Claim = tuple[str | None, int | None]


class TaskOrder(NamedTuple):
    """The task of a step, as it travels from the host to Dask. Only a worker loads its code."""

    #: Its key in Dask.
    id: str
    #: ``(fn, args)``, serialised.
    work: bytes
    retries: int
    priority: float
    resources: dict[str, float]


class TaskOutcome(NamedTuple):
    """How a task has ended."""

    is_error: bool
    #: The result or the exception, serialised.
    body: bytes


def has_room(in_use: int, size: int) -> bool:
    """Return whether a host that has `in_use` bytes of results gets another one. Any result fits an empty window.

    >>> has_room(0, MAX_RESULT), has_room(1, RESULT_WINDOW), has_room(1, RESULT_WINDOW - 1)
    (True, False, True)
    """
    return not in_use or in_use + size <= RESULT_WINDOW


def unclaimed(claims: Mapping[str, Claim], running: Claim | None) -> set[str]:
    """Return the tasks of a sandbox that its `running` host has not ordered; none while no host runs.

    Their steps were lost in a restore, or the host that had finished with them died before it could say so.

    >>> claims = {"old": ("alpha", 7), "new": ("alpha", 8)}
    >>> unclaimed(claims, ("alpha", 8)), unclaimed(claims, None)
    ({'old'}, set())
    """
    return set() if running is None else {id for id, claim in claims.items() if claim != running}


def starving_condition(actor: str, resources: Mapping[str, float]) -> Condition:
    """Return the condition for an actor whose task needs resources that no worker has.

    >>> starving_condition("jobs", {"GPU": 1}).subject.rule
    'undelivered_calls'
    """
    return Condition(
        Subject("undelivered_calls", sandbox=actor),
        "warning",
        f"Actor {actor} has a step that needs the resources {dict(resources)}, which no worker has. The step is kept: "
        "start a worker that has them, or cancel it.",
    )
