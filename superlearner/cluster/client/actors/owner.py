"""The client's part in the lifetime of actors: calls in flight, and keeping and releasing unnamed actors."""

import asyncio
import math
import os
import sys
import weakref
from collections.abc import Collection
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from typing import Any

from superlearner._util.interrupts import wait_for_result, wait_until_done
from superlearner._util.running_cell import CellLogger
from superlearner.cluster.client.actors.future import ActorFuture
from superlearner.cluster.client.actors.unread_errors import dismiss_unanswered
from superlearner.cluster.client.connection.session import Session
from superlearner.core.snapshot.rows import RECONNECTED
from superlearner.errors import NoSandbox, SuperlearnerError
from superlearner.sandbox.actors.held_actors import CREATOR, held_actors
from superlearner.sandbox.actors.server import UNNAMED_ACTOR

logger = CellLogger(__name__)
#: Seconds that closing a connection waits for the next reply, and then for idle unnamed actors to be destroyed.
CLOSE_TIMEOUT = 5.0
#: Seconds that it waits for all replies after Ctrl-C.
_INTERRUPTED_TIMEOUT = 0.5
#: Seconds to hand busy actors over to the control plane.
_HANDOVER_TIMEOUT = 1.0
_CLOSED = (
    "superlearner: the connection was closed with %s unfinished, which may or may not take effect; wait for results "
    "before closing."
)
_INTERRUPTED = (
    "superlearner: the program was interrupted with %s unfinished, which may or may not take effect; check the state "
    "before you repeat a call."
)


class ActorOwner:
    """Owns the unnamed actors that one session has created."""

    def __init__(self, session: Session, in_flight: Collection[ActorFuture[Any]]) -> None:
        self._session = session
        self._in_flight = in_flight
        self._pid = os.getpid()
        self._closing = False
        #: The actors that depend on this session's connection.
        self._owned: set[str] = set()
        self._keeping: asyncio.Task[None] | None = None
        self._releasing: set[asyncio.Task[None]] = set()

    async def register(self, actor: str) -> dict[str, str]:
        """Ensure that an actor is collected even if this process dies while creating it; return its labels."""
        ask = self._session.transport.ask
        if held_actors.sandbox is not None:
            with suppress(NoSandbox):  # a sandbox of another cluster is an ordinary client
                await ask("sandbox", sandbox=held_actors.sandbox)
                return {UNNAMED_ACTOR: "yes", CREATOR: held_actors.sandbox}
        await ask("keep", sandboxes=[actor])
        self._owned.add(actor)
        if self._keeping is None:
            self._keeping = asyncio.create_task(
                self._keep_after_reconnects(), name="superlearner-unnamed-actors"
            )
        return {UNNAMED_ACTOR: "yes"}

    def release_with(self, proxy: object, actor: str) -> None:
        """Release a registered actor when its proxy is garbage collected."""
        if actor in self._owned:
            weakref.finalize(proxy, self._on_dropped, actor).atexit = False
        else:
            held_actors.release_early(held_actors.reference(actor), partial(self._on_dropped, actor))

    def release(self, actor: str, reason: str) -> None:
        """Have the control plane destroy an actor after the calls that it has received."""
        self._owned.discard(actor)
        if not self._session.closed:
            task = asyncio.create_task(self._release(actor, reason))
            self._releasing.add(task)
            task.add_done_callback(self._releasing.discard)

    async def close(self, *, release: bool = True) -> None:
        """Wait for calls in flight, and release the actors unless the cluster is about to stop."""
        waited = self._closing
        self._closing = True
        calls = list(
            self._in_flight
        )  # held until the report, so that no error is logged when its future is dropped
        if not waited:
            await self._wait_for_calls(calls)
        self._report_unfinished()
        if release:
            for actor in sorted(self._owned):
                self.release(actor, "the program that created it closed its connection")
            if self._releasing:
                is_hurried = bool(self._in_flight) or self._session.is_interrupted
                await asyncio.wait(
                    self._releasing, timeout=_HANDOVER_TIMEOUT if is_hurried else CLOSE_TIMEOUT
                )
        tasks = [*self._releasing, *filter(None, [self._keeping])]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    def close_at_exit(self) -> None:
        """Run `close` from outside the event loop."""
        if os.getpid() != self._pid:
            return
        self._session.is_interrupted = isinstance(getattr(sys, "last_value", None), KeyboardInterrupt)
        try:
            if (self._keeping or self._in_flight) and self._session.loop.is_running():
                self._wait_for_close()
        except KeyboardInterrupt:
            self._session.is_interrupted = True
        self._report_unfinished()

    def _wait_for_close(self) -> None:
        closing = asyncio.run_coroutine_threadsafe(self.close(), self._session.loop)
        before = math.inf
        while (remaining := len(self._in_flight)) < before:  # the loop may be blocked for good
            before = remaining
            if wait_until_done(closing, 2 * CLOSE_TIMEOUT):
                wait_for_result(closing)
                return

    def _report_unfinished(self) -> None:
        """Log one sentence about the calls without a reply, in place of the error of each."""
        if not self._session.real:
            return
        calls = [call for call in list(self._in_flight) if not call._is_reported]  # noqa: SLF001
        for call in calls:
            call._is_reported = True  # noqa: SLF001 - internal to this package
        count = len(calls)
        if self._session.is_interrupted:  # Ctrl-C may have reached the cluster too, which then fails calls
            count += dismiss_unanswered(self._session.loop)
        if count:
            unfinished = "1 actor call" if count == 1 else f"{count} actor calls"
            logger.warning(_INTERRUPTED if self._session.is_interrupted else _CLOSED, unfinished)

    async def _wait_for_calls(self, calls: list[ActorFuture[Any]]) -> None:
        """Wait as long as calls keep finishing; only briefly if the program is interrupted."""
        is_interrupted = self._session.is_interrupted
        finished = asyncio.Semaphore(0)

        def on_done(_: Future[Any]) -> None:  # on the event loop, which completes the calls
            finished.release()

        for call in calls:
            call.add_done_callback(on_done)
        with suppress(TimeoutError):
            async with asyncio.timeout(_INTERRUPTED_TIMEOUT if is_interrupted else CLOSE_TIMEOUT) as limit:
                for _ in calls:
                    await finished.acquire()
                    if not is_interrupted and not limit.expired():
                        limit.reschedule(self._session.loop.time() + CLOSE_TIMEOUT)

    def _on_dropped(self, actor: str) -> None:
        """Release an actor; the garbage collector may call this in any thread."""
        if not self._session.closed and os.getpid() == self._pid:
            with suppress(RuntimeError):  # the loop is closed
                self._session.loop.call_soon_threadsafe(self.release, actor, "its creator dropped its proxy")

    async def _release(self, actor: str, reason: str) -> None:
        with suppress(SuperlearnerError):  # then it expires with the connection
            await self._session.transport.ask("release", sandbox=actor, reason=reason)

    async def _keep_after_reconnects(self) -> None:
        transport = self._session.transport
        reconnected = asyncio.Event()
        unsubscribe = transport.subscribe(lambda _: reconnected.set(), RECONNECTED)
        try:
            while True:
                await reconnected.wait()
                reconnected.clear()
                if not self._owned:
                    return
                with suppress(SuperlearnerError):  # retried after the next reconnect
                    await transport.ask("keep", sandboxes=sorted(self._owned))
        finally:
            self._keeping = None
            unsubscribe()
