"""What `distributed.Client.run` does, for a worker that asks its scheduler or its nanny."""

from __future__ import annotations

import asyncio
import pickle
from collections.abc import Awaitable, Callable
from typing import Any

from superlearner import setting


async def run_on(handler: Callable[..., Awaitable[Any]], function: Callable[..., Any], *args: Any) -> Any:
    """Call a function in another Dask process, through its RPC `handler`; raise OSError if that fails."""
    timeout = setting.get("connect-timeout")
    try:
        async with asyncio.timeout(timeout):
            response = await handler(function=pickle.dumps(function), args=pickle.dumps(args))
    except TimeoutError:
        raise TimeoutError(f"Dask did not respond within {timeout:g} s") from None
    if response["status"] != "OK":
        raise OSError(response["exception_text"])
    return response["result"]
