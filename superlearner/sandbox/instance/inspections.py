"""Passes inspections to a host. They bypass the request queue, so they also work when that is full or held."""

import asyncio
import contextlib
import itertools
from collections.abc import Callable
from typing import Any

from superlearner.sandbox.limits.limits import SHOW_BLOCKING
from superlearner.sandbox.protocol import inspection_files
from superlearner.sandbox.protocol.inspection import Inspect, Inspected
from superlearner.sandbox.spawn.forkserver import HostProcess

#: Seconds without a response after which the host's event loop counts as blocked.
_BLOCKED_AFTER = 0.25
#: Seconds between checks for the response of a blocked host.
_POLL = 0.02


class Inspections:
    """The inspections of one host, one at a time; `write` sends it a frame."""

    def __init__(self, process: HostProcess, write: Callable[[Inspect], None]) -> None:
        self._process = process
        self._write = write
        self._turn = asyncio.Lock()
        self._numbers = itertools.count()
        self._waiting: dict[int, asyncio.Future[tuple[int, bytes]]] = {}
        #: Whether the host has yet to read a frame. No more are sent meanwhile, or it would have to catch up on all.
        self._is_behind = False

    async def ask(self, request: bytes) -> tuple[int, bytes]:
        """Return the status and the payload of the host's response; the caller sets a timeout."""
        async with self._turn:
            number = next(self._numbers)
            response: asyncio.Future[tuple[int, bytes]] = asyncio.get_running_loop().create_future()
            self._waiting[number] = response
            try:
                await self._deliver(Inspect(number=number, request=request), response)
                return response.result()
            finally:
                del self._waiting[number]

    async def _deliver(self, request: Inspect, response: asyncio.Future[Any]) -> None:
        directory = self._process.directory
        signalled = False
        while not response.done():
            if not self._is_behind:
                self._is_behind = True
                self._write(request)
                await asyncio.wait([response], timeout=_BLOCKED_AFTER)
            elif not signalled:
                signalled = True
                # Once the host has exited, its pid may belong to another process.
                is_alive = not self._process.exited.done()
                if is_alive and inspection_files.put(directory, request):
                    with contextlib.suppress(ProcessLookupError):
                        self._process.signal(SHOW_BLOCKING)
            else:
                await asyncio.wait([response], timeout=_POLL)
                if (frame := inspection_files.take(directory, Inspected)) is not None:
                    self._resolve(frame)

    def on_response(self, frame: Inspected) -> None:
        """Handle the response to a frame."""
        self._is_behind = False
        self._resolve(frame)

    def _resolve(self, frame: Inspected) -> None:
        response = self._waiting.get(frame.number)
        if response is not None and not response.done():
            response.set_result((frame.status, frame.payload))
