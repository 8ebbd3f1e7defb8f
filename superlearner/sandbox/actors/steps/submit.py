"""`submit`: hands work to Dask as a durable step."""

import math
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from functools import partial
from numbers import Real
from typing import Any, Never

from superlearner.errors import InvalidSpec, NotInProcess
from superlearner.sandbox.actors.steps.task import Task, new_id
from superlearner.sandbox.actors.timers import (
    TimerHandle,
    as_actor,
    how_to_test,
    is_proxy_method,
    timers_here,
)

_NOT_SUBMITTED = "no step was submitted"


def submit(
    fn: Callable[..., Any],
    /,
    *args: Any,
    then: Callable[..., Any],
    retries: int = 0,
    priority: float = 0,
    resources: Mapping[str, float] | None = None,
    **unknown: Never,
) -> TimerHandle:
    """Run ``fn(*args)`` as a Dask task, and then call a method of this durable actor or entity with its result.

    This *step* is saved and undone as a timer is. The task runs at least once, and `then` changes the state exactly
    once, through crashes, migrations, reloads and restarts of the cluster. Meanwhile the actor serves other calls.

    Parameters
    ----------
    fn
        A plain or async function. For keyword arguments, wrap it in `functools.partial`.
    *args
        Its arguments, which are copied now.
    then
        A method of the actor, which gets the result as its last positional argument. To tell it which job that is,
        pass ``partial(self.done, job)``.
    retries
        How often Dask runs the task again if it raises.
    priority
        Dask starts tasks with a higher priority first.
    resources
        What the task needs of Dask's worker resources, such as ``{"GPU": 1}``.

    Returns
    -------
    TimerHandle
        Until `then` has begun, its ``cancel()`` keeps that from running. It cannot interrupt a running task.

    Raises
    ------
    InvalidSpec
        An argument is invalid, the actor is not durable, or a step is not possible here. No step was submitted.
    NotSerializable, MessageTooLarge
        The function and the arguments cannot be stored. No step was submitted.
    NotInProcess
        The calling code does not run in an actor.

    Notes
    -----
    A step fails if its task raises or keeps killing its worker, or if `then` fails as a timer can. It is then in the
    cluster's ``failed_calls()``, without its result: a retry runs the task again. ``wait_for_deliveries`` waits for all
    steps. Read-only methods, ``__setstate__`` and the start and stop hooks cannot submit one.

    Examples
    --------
    >>> from functools import partial
    >>> class Squares:
    ...     def add(self, number):
    ...         submit(pow, number, 2, then=partial(self.done, number))
    ...     def done(self, number, square):
    ...         self.latest = number, square
    """
    _check_options(retries, priority, resources, unknown)
    bound = then if type(then) is partial else partial(then)
    name = _checked_name(fn, getattr(bound.func, "__self__", None))
    needs = {key: float(amount) for key, amount in (resources or {}).items()}

    def add() -> TimerHandle:
        if (timers := timers_here()) is None:
            error = NotInProcess(f"submit() works only inside a durable actor; {_NOT_SUBMITTED}.")
            error.advice = f"Create the object with cluster.actor(). {how_to_test('submit')}"
            raise error
        task = Task(name, args, fn, new_id(name), retries, float(priority), needs)
        return timers.submit(bound.func, (*bound.args, task), bound.keywords)

    return as_actor(add)


def _check_options(retries: Any, priority: Any, resources: Any, unknown: Mapping[str, Any]) -> None:
    if "workers" in unknown:
        raise InvalidSpec(
            f"A step cannot choose workers=, as it would wait forever once they have restarted; {_NOT_SUBMITTED}. "
            "Use resources= instead."
        )
    if unknown:
        name = next(iter(unknown))
        raise InvalidSpec(
            f"submit() has no option {name!r}; {_NOT_SUBMITTED}. If it is a keyword of the function, pass "
            f"functools.partial(fn, {name}=...)."
        )
    if type(retries) is not int or not 0 <= retries < 2**63:
        raise InvalidSpec(f"retries={retries!r} must be an integer of 0 or more; {_NOT_SUBMITTED}.")
    if not _is_number(priority):
        raise InvalidSpec(f"priority={priority!r} must be a finite number; {_NOT_SUBMITTED}.")
    if resources is not None and not _are_amounts(resources):
        raise InvalidSpec(
            f'resources={resources!r} must map names to positive numbers, as in {{"GPU": 1}}; {_NOT_SUBMITTED}.'
        )


def _is_number(value: Any) -> bool:
    return isinstance(value, Real) and math.isfinite(value)


def _are_amounts(resources: Any) -> bool:
    return isinstance(resources, Mapping) and all(
        type(name) is str and _is_number(amount) and amount > 0 for name, amount in resources.items()
    )


def _checked_name(fn: Any, actor: Any) -> str:
    """Return the name of a task's function; raise if a worker cannot run it."""
    function = fn.func if type(fn) is partial else fn
    if isinstance(function, Future) or not callable(function):
        raise InvalidSpec(
            f"submit() was given a {type(function).__name__} instead of a function; {_NOT_SUBMITTED}. Pass the "
            "function and its arguments separately: submit(fn, *args, then=self.method)."
        )
    name = str(getattr(function, "__name__", type(function).__name__))
    if is_proxy_method(function):
        raise InvalidSpec(
            f"{name}() is the method of a proxy, so it is no task for Dask; {_NOT_SUBMITTED}. For a stored call, use "
            f"call_later(0, other.{name}, *args)."
        )
    if actor is not None and getattr(function, "__self__", None) is actor:
        raise InvalidSpec(
            f"{name}() is a method of the actor, so a worker would run it on a copy, and its changes would be lost; "
            f"{_NOT_SUBMITTED}. Make it a function or a static method, and pass it the data that it needs."
        )
    return name
