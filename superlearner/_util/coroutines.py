"""Closes coroutines that will never be awaited, so that Python does not warn about them."""

import inspect
from collections.abc import Iterable


def close_unstarted(values: Iterable[object]) -> None:
    """Close those values that are coroutines and have not run, with the coroutines that they were given to await."""
    for value in list(values):
        if inspect.iscoroutine(value) and inspect.getcoroutinestate(value) == inspect.CORO_CREATED:
            close_unstarted(inspect.getcoroutinelocals(value).values())
            value.close()
