"""Lets a declaration reload a durable actor that hangs in a stored call or timer.

The reload would wait for that call, and an ordinary restart would repeat it with the old code. So the actor is
restarted with its stored calls and timers paused. The pause is a lease, which expires if this program dies.
"""

import asyncio
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any, cast

from superlearner import setting
from superlearner.cluster.client.connection.session import Session, Steps
from superlearner.core.durability.stored_calls import MAX_BACKOFF
from superlearner.errors import ReloadFailed, SuperlearnerError
from superlearner.sandbox.payloads import payload

Work = Coroutine[Any, Any, Any]
#: Seconds that a pause lasts unless it is renewed.
PAUSE_LEASE = 20.0
#: Seconds between two renewals, and between two checks of an actor that has kept a reload waiting.
_INTERVAL = 1.0
#: Seconds for a sender to repeat the interrupted call. The bug may be in a class that only its arguments have.
_RESEND_WAIT = MAX_BACKOFF + 1.0
#: Seconds that the actor's node has to respond.
_TIMEOUT = 10.0


class Hanging(Exception):
    """The actor was still in a stored call or timer after ``move-timeout``."""


class HangingCalls:
    """Runs the steps that reload one actor."""

    def __init__(self, session: Session, actor: str) -> None:
        self._transport = session.transport
        self._actor = actor
        #: Whether the actor is known to be durable, and to need a reload. Until then, it is never restarted.
        self.blocks_a_fix = False
        self._deadline: float | None = None

    def watched[T](self, steps: Steps[T]) -> Steps[T]:
        """Take the steps; raise `Hanging` if the actor keeps them waiting."""
        return _wrapped(steps, self._unless_hanging)

    def after_restart[T](self, steps: Steps[T]) -> Steps[T]:
        """Restart the actor, and take the steps before it gets any stored call or timer."""
        yield self._ask("pause_stored_calls", PAUSE_LEASE)
        try:
            yield self._renewing(self._restart())
            result = yield from _wrapped(steps, self._renewing)
        except Exception:  # not `finally`: after an interrupt, no further step is taken
            yield self._pause_for(0.0)
            raise
        yield self._pause_for(0.0)
        return result

    async def is_in_stored_call(self) -> bool:
        """Return whether the actor is known to be running a stored call or a timer."""
        with suppress(SuperlearnerError):  # its next request reports why it does not respond
            return bool(await self._ask("is_in_stored_call"))
        return False

    async def _restart(self) -> None:
        await self._transport.ask("restart", sandbox=self._actor)
        await asyncio.sleep(_RESEND_WAIT)

    async def _unless_hanging(self, work: Work) -> Any:
        if not self.blocks_a_fix:
            return await work
        now = asyncio.get_running_loop().time
        if self._deadline is None:
            self._deadline = now() + setting.get("move-timeout")
        try:
            return await _meanwhile(work, self._check, first=max(self._deadline - now(), _INTERVAL))
        except ReloadFailed:
            if now() >= self._deadline:  # the actor has given up waiting, just before the check
                await self._check()
            raise

    async def _check(self) -> None:
        if await self.is_in_stored_call():
            raise Hanging

    async def _renewing(self, work: Work) -> Any:
        return await _meanwhile(work, lambda: self._pause_for(PAUSE_LEASE), first=0.0)

    async def _pause_for(self, seconds: float) -> None:
        with suppress(SuperlearnerError):  # a pause ends with its lease, or with its instance
            await self._ask("pause_stored_calls", seconds)

    def _ask(self, query: str, *args: Any) -> Work:
        body = payload.dumps((args, {}))
        return self._transport.request(
            "instance", self._actor, query, body, timeout=_TIMEOUT, idempotent=True
        )


async def _meanwhile(work: Work, repeated: Callable[[], Work], *, first: float) -> Any:
    """Return the result of `work`; while it runs, await `repeated` after `first` seconds, and then at intervals."""
    task = asyncio.create_task(work)
    try:
        await asyncio.wait((task,), timeout=first)
        while not task.done():
            await repeated()
            await asyncio.wait((task,), timeout=_INTERVAL)
        return task.result()
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


def _wrapped[T](steps: Steps[T], wrap: Callable[[Work], Work]) -> Steps[T]:
    """Take the steps, with each of their coroutines passed through `wrap`."""
    try:
        work = next(steps)
        while True:
            try:
                result = yield wrap(work)
            except Exception as error:
                work = steps.throw(error)
            else:
                work = steps.send(result)
    except StopIteration as stop:
        return cast("T", stop.value)
