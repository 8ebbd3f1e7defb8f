"""The equivalent of `distributed.Client.run` from a worker to its scheduler or nanny."""

from __future__ import annotations

import asyncio
import pickle
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any

from superlearner import setting

if TYPE_CHECKING:
    from distributed import Worker


async def run_on_scheduler(worker: Worker, function: Callable[..., Any], *args: Any) -> Any:
    """Call a function in the process of a worker's scheduler; raise OSError if that fails."""
    return await _run(worker.scheduler.run_function, function, args)


async def ask_scheduler(worker: Worker, op: str, **fields: Any) -> Any:
    """Call a handler of a worker's scheduler, and wait for as long as that is busy."""
    return await getattr(worker.scheduler, op)(**fields)


async def run_on_nanny(worker: Worker, function: Callable[..., Any], *args: Any) -> Any:
    """Call a function in the process of a worker's nanny; raise OSError if that fails."""
    return await _run(worker.rpc(worker.nanny).run, function, args)


async def _run(
    handler: Callable[..., Awaitable[Any]], function: Callable[..., Any], args: tuple[Any, ...]
) -> Any:
    timeout = setting.get("connect-timeout")
    try:
        async with asyncio.timeout(timeout):
            response = await handler(function=pickle.dumps(function), args=pickle.dumps(args))
    except TimeoutError:
        raise TimeoutError(f"Dask did not respond within {timeout:g} s") from None
    if response["status"] != "OK":
        raise OSError(response["exception_text"])
    return response["result"]
