"""Destroys unnamed actors whose client disappeared without releasing them."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress


class UnnamedActors:
    """Tracks the sandboxes that live only while their client sends heartbeats.

    An actor stays for `grace` seconds after its client's last heartbeat. `destroy` must ignore one that is gone.
    `spawn` runs a coroutine in the background.
    """

    def __init__(
        self, destroy: Callable[[str], Awaitable[None]], spawn: Callable[..., object], grace: float = 300.0
    ) -> None:
        self._destroy = destroy
        self._spawn = spawn
        self._grace = grace
        #: Each actor's expiry time and client.
        self._until: dict[str, tuple[float, object]] = {}
        self._changed = asyncio.Event()
        self._checking = False

    def keep(self, sandboxes: Iterable[str], client: object = None) -> None:
        """Renew these actors."""
        until = asyncio.get_running_loop().time() + self._grace
        self._until |= dict.fromkeys(sandboxes, (until, client))
        if self._until and not self._checking:
            self._checking = True
            self._spawn(self._check())

    def disconnected(self, client: object, grace: float) -> None:
        """Expire a disconnected client's actors unless it renews them within `grace` seconds."""
        until = asyncio.get_running_loop().time() + grace
        self._until |= {id: (until, None) for id, (_, owner) in self._until.items() if owner is client}
        self._changed.set()

    async def _check(self) -> None:
        """Destroy actors as they expire, until none is left."""
        loop = asyncio.get_running_loop()
        while self._until:
            self._changed.clear()
            with suppress(TimeoutError):
                async with asyncio.timeout_at(min(until for until, _ in self._until.values())):
                    await self._changed.wait()
            for sandbox in [id for id, (until, _) in self._until.items() if until <= loop.time()]:
                del self._until[sandbox]
                await self._destroy(sandbox)
        self._checking = False
