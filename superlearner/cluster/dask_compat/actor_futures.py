"""Makes Dask's ``wait``, ``gather`` and ``as_completed`` wait for the futures of superlearner's actors.

Dask takes any future that is not a task's for a plain value, even those of its own actors, and has no hook for others.
So three of its coroutines are wrapped. A call without one of our futures goes to the original.
"""

import asyncio
import functools
from collections.abc import Callable, Coroutine
from concurrent.futures import ALL_COMPLETED, FIRST_COMPLETED, CancelledError, Future
from typing import Any

from superlearner._util.wakeups import Wakeup
from superlearner.cluster.dask_compat.features import ACTOR_FUTURES

Original = Callable[..., Coroutine[Any, Any, Any]]
#: The containers in which Dask looks for futures.
_CONTAINERS = (dict, frozenset, list, set, tuple)


@functools.cache
def register(kind: type[Future[Any]]) -> None:
    """Let Dask wait for the futures of this class, and accept them where it does those of its own actors."""
    from distributed import client
    from distributed.actor import BaseActorFuture

    BaseActorFuture.register(kind)
    if ACTOR_FUTURES.available:
        _wrap(client, "_wait", _wait, kind)
        _wrap(client.Client, "_gather", _gather, kind)
        _wrap(client.as_completed, "_track_future", _track_future, kind)


def _wrap(owner: Any, name: str, wrapper: Original, kind: type) -> None:
    original = getattr(owner, name)

    @functools.wraps(original)
    async def wrapped(*args: Any, **kwargs: Any) -> Any:
        return await wrapper(original, kind, *args, **kwargs)

    setattr(owner, name, wrapped)


async def _wait(
    original: Original, kind: type, fs: Any, timeout: Any = None, return_when: str = ALL_COMPLETED
) -> Any:
    from distributed import client

    if not (calls := _calls_in(fs, kind)):
        return await original(fs, timeout, return_when)
    await original([], timeout)  # refuses a future in place of the timeout
    if return_when not in (ALL_COMPLETED, FIRST_COMPLETED):
        raise NotImplementedError(f"return_when={return_when!r} needs concurrent.futures.wait.")

    waits = [*map(_until_done, calls)]
    if tasks := client.futures_of(fs):
        waits.append(asyncio.ensure_future(original(tasks, None, return_when)))
    try:
        async with asyncio.timeout(timeout):
            ended, _ = await asyncio.wait(waits, return_when=return_when)
    finally:
        for one in waits:
            one.cancel()
    for one in ended:
        one.result()  # Dask raises for a cancelled task
    futures = {*calls, *tasks}
    done = {future for future in futures if future.done()}
    return client.DoneAndNotDoneFutures(done, futures - done)


async def _gather(
    original: Original,
    kind: type,
    client: Any,
    futures: Any,
    errors: str = "raise",
    *args: Any,
    **kwargs: Any,
) -> Any:
    calls = _calls_in(futures, kind)
    gathered = await original(client, futures, errors, *args, **kwargs)
    if not calls:
        return gathered

    results = {}
    for call in calls:
        await _until_done(call)
        if errors != "skip" or not (call.cancelled() or call.exception() is not None):
            results[call] = call.result()
    if errors == "skip" and type(gathered) is list:  # as for tasks; elsewhere, a failed one becomes None
        gathered = [item for item in gathered if type(item) is not kind or item in results]
    return _with_results(gathered, kind, results)


async def _track_future(original: Original, kind: type, completed: Any, future: Any) -> None:
    """Queue a call with its result. Without results, the original only needs `_wait`."""
    if type(future) is not kind or not completed.with_results:
        await original(completed, future)
        return

    call: Any = future
    await _until_done(call)
    # Dask reads the status to decide whether to raise the result.
    try:
        result = call.result()
        call.status = "finished"
    except CancelledError as error:
        result = error
        call.status = "cancelled"
    except BaseException as error:  # the consumer gets it; this task has no one to raise it to
        call.status = "error"
        result = type(error), error, error.__traceback__
    with completed.lock:
        if call not in completed.futures:  # it was cleared
            return
        completed.queue.put_nowait((call, result))
        completed.futures[call] -= 1
        if not completed.futures[call]:
            del completed.futures[call]
    async with completed.condition:
        completed.condition.notify()
    with completed.thread_condition:
        completed.thread_condition.notify()


def _until_done(call: Future[Any]) -> asyncio.Future[None]:
    """Return a future that ends with a call; cancelling it leaves the call alone."""
    wakeup = Wakeup(asyncio.get_running_loop())
    call.add_done_callback(wakeup)
    return wakeup.future


def _calls_in(value: Any, kind: type) -> list[Any]:
    if type(value) is kind:
        return [value]
    if type(value) not in _CONTAINERS:
        return []
    items = value.values() if type(value) is dict else value
    return [call for item in items for call in _calls_in(item, kind)]


def _with_results(value: Any, kind: type, results: dict[Any, Any]) -> Any:
    if type(value) is kind:
        return results.get(value)
    if type(value) is dict:
        return {key: _with_results(item, kind, results) for key, item in value.items()}
    if type(value) in _CONTAINERS:
        return type(value)(_with_results(item, kind, results) for item in value)
    return value
