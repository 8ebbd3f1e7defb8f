"""Destroys unnamed actors whose client disappeared without releasing them."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress

#: Seconds that a client has to reconnect if it may be asleep, or if the scheduler was restarted.
LONG_GRACE = 300.0


class UnnamedActors:
    """Tracks the sandboxes that live only while their client is connected, even if it is paused.

    `destroy` must ignore an actor that is gone. `spawn` runs a coroutine in the background.
    """

    def __init__(self, destroy: Callable[[str], Awaitable[None]], spawn: Callable[..., object]) -> None:
        self._destroy = destroy
        self._spawn = spawn
        #: The connected client of each actor, and the expiry time of each actor without one.
        self._owners: dict[str, object] = {}
        self._until: dict[str, float] = {}
        self._changed = asyncio.Event()
        self._checking = False

    def keep(self, sandboxes: Iterable[str], client: object) -> None:
        """Keep these actors until `client` disconnects."""
        for sandbox in sandboxes:
            self._until.pop(sandbox, None)
            self._owners[sandbox] = client
        self._watch()

    def forget(self, sandbox: str) -> None:
        """Stop tracking an actor that its client has released."""
        self._owners.pop(sandbox, None)
        self._changed.set()

    def disconnected(self, client: object, grace: float) -> None:
        """Expire the actors of a client that has disconnected."""
        self.expire([id for id, owner in self._owners.items() if owner is client], grace)

    def expire(self, sandboxes: Iterable[str], grace: float = LONG_GRACE) -> None:
        """Destroy these actors unless a client keeps them within `grace` seconds."""
        until = asyncio.get_running_loop().time() + grace
        for sandbox in sandboxes:
            self._owners.pop(sandbox, None)
            self._until[sandbox] = until
        self._watch()

    def _watch(self) -> None:
        self._changed.set()
        if (self._owners or self._until) and not self._checking:
            self._checking = True
            self._spawn(self._check())

    async def _check(self) -> None:
        """Destroy actors as they expire, until none is left."""
        loop = asyncio.get_running_loop()
        while self._owners or self._until:
            self._changed.clear()
            with suppress(TimeoutError):
                async with asyncio.timeout_at(min(self._until.values(), default=None)):
                    await self._changed.wait()
            for sandbox in [id for id, until in self._until.items() if until <= loop.time()]:
                del self._until[sandbox]
                await self._destroy(sandbox)
        self._checking = False
