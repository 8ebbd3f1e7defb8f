"""A handler that is stopped before it begins leaves no coroutine for Python to warn about."""

import inspect

from superlearner._util.coroutines import close_unstarted


async def wrap(inner):
    await inner


def test_the_coroutines_that_a_handler_wraps_are_closed_with_it():
    inner = wrap(None)
    close_unstarted([wrap(wrap(inner))])
    assert inspect.getcoroutinestate(inner) == inspect.CORO_CLOSED
