"""The task of a step, as checkpoints have it, and as a worker runs it."""

import asyncio
import inspect
import uuid
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from superlearner.core.durability.steps import MAX_RESULT, TaskOutcome
from superlearner.errors import MessageTooLarge, SuperlearnerError
from superlearner.sandbox.payloads.payload import dumps, dumps_error, loads


class Task(NamedTuple):
    """Stands for the result among the arguments of ``then``. A new field needs a default."""

    #: The name of the function.
    name: str
    args: tuple[Any, ...]
    fn: Callable[..., Any]
    #: Its key in Dask; see `new_id`.
    id: str
    retries: int
    priority: float
    resources: dict[str, float]
    #: The bytes of the whole step when it was submitted.
    size: int = 0
    #: Of a retry: the step's `Past`.
    past: tuple[Any, ...] = ()

    def __repr__(self) -> str:
        return f"<result of {self.name}()>"


def new_id(name: str) -> str:
    """Return a key for one attempt. It is random, as a crash or a restore reuses the numbers of timers."""
    return f"{name.strip('<>')}-{uuid.uuid4().hex}"


def task_in(args: Sequence[Any]) -> Task | None:
    """Return the task among the arguments of a timer; None unless it is a step."""
    return args[-1] if args and type(args[-1]) is Task else None


def run_task(work: bytes) -> TaskOutcome:
    """Run a `TaskOrder.work` in a worker's thread."""
    try:
        fn, args = loads(work, "the step")
        result = fn(*args)
        if inspect.iscoroutine(result):
            result = asyncio.run(result)
        body = dumps(result, "the step's result")
    except (Exception, SystemExit, asyncio.CancelledError) as error:
        return TaskOutcome(is_error=True, body=dumps_error(error))

    if len(body) > MAX_RESULT:
        too_large = MessageTooLarge("the step's result", len(body), MAX_RESULT)
        too_large.definite = False
        too_large.advice = "The task has run. Let it write the result to storage, and return where it is."
        return TaskOutcome(is_error=True, body=dumps_error(too_large))
    return TaskOutcome(is_error=False, body=body)


def killed_workers(count: int) -> TaskOutcome:
    """Return the outcome of a task that was given up, as that many of its workers have died."""
    error = SuperlearnerError(
        f"The task was given up, as {count} workers died while they had it. Look in their logs for a crash or a lack "
        "of memory, which may be that of another task."
    )
    return TaskOutcome(is_error=True, body=dumps_error(error))
