"""Garbage collection of unnamed actors: destroys each once its creator no longer holds it and its calls are done.

A client reports that itself, or loses its connection (`superlearner.cluster.control.unnamed_actors`). A creator
that is a sandbox is polled instead, so that no crash or migration on either side can lose a notification.
"""

import asyncio
import re
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any, Protocol

from superlearner.cluster.control.deliveries import Deliveries
from superlearner.cluster.control.protocols import ClusterView, EventSink
from superlearner.cluster.node.commands import InstanceGone, NodeClient
from superlearner.core.control.events import ControlEvent, DestroyRequested
from superlearner.core.history import Event
from superlearner.errors import NoSandbox, SuperlearnerError
from superlearner.sandbox.actors.held_actors import CREATOR
from superlearner.sandbox.actors.server import PROCESS, Describe
from superlearner.sandbox.payloads import payload
from superlearner.sandbox.protocol.responses import unpack

#: Seconds between two polls of a creator, and the limit of the backoff after failures.
POLL_INTERVAL = 2.0
MAX_BACKOFF = 30.0
#: Seconds that a released actor has to finish the calls it has received, and to deliver those it has stored.
DRAIN_TIMEOUT = 300.0
_REASONS_KEPT = 10_000
_GENERATED_ID = re.compile(r"\w+-[0-9a-f]{12}")
_FAILURES = (SuperlearnerError, OSError, InstanceGone)


class SandboxRequests(Protocol):
    """The client requests that the collector makes."""

    async def lookup(self, sandbox: str) -> tuple[Any, ...]:
        """Return the location of a sandbox, starting with its node, address and epoch."""

    async def checkpoint(self, sandbox: str) -> dict[str, Any]:
        """Take a checkpoint."""


class CollectorHost(ClusterView, EventSink, Protocol):
    """What the collector needs of the control plane."""

    nodes: NodeClient
    deliveries: Deliveries

    @property
    def requests(self) -> SandboxRequests:
        """The request handlers."""

    async def ask(self, event: ControlEvent) -> Any:
        """Pass a request to the control machine and return its result."""


class ActorCollector:
    """Destroys the unnamed actors of one control plane; `spawn` starts a task that is cancelled when that stops."""

    def __init__(
        self, plane: CollectorHost, spawn: Callable[[Coroutine[Any, Any, None]], asyncio.Task[None]]
    ) -> None:
        self._plane = plane
        self._spawn = spawn
        #: The actors that each sandbox has created.
        self._children: dict[str, set[str]] = {}
        #: Why the most recently released actors were destroyed.
        self._reasons: dict[str, str] = {}

    def note(self, event: Event) -> None:
        """Start polling the creator of an actor that has started."""
        if event.kind in {"sandbox_started", "sandbox_restarted"} and event.sandbox is not None:
            self._track(event.sandbox)

    async def expire(self, actor: str) -> None:
        """Release an actor that no connected client keeps, unless a sandbox created it."""
        if not self._track(actor):
            self.release(actor, "the program that created it exited or lost its connection")

    def release(self, actor: str, reason: str) -> asyncio.Task[None]:
        """Destroy an actor in the background, after the calls that it has received."""
        if actor in self._plane.state.sandboxes:
            self._reasons.setdefault(actor, reason)
            if len(self._reasons) > _REASONS_KEPT:
                del self._reasons[next(iter(self._reasons))]
        return self._spawn(self._destroy(actor))

    def not_found(self, sandbox: Any) -> NoSandbox:
        """Return the error for a sandbox that does not exist; for an unnamed actor it says why."""
        if not _GENERATED_ID.fullmatch(str(sandbox)):
            return NoSandbox(sandbox, self._plane.state.sandboxes)
        error = NoSandbox(sandbox)
        reason = self._reasons.get(sandbox)
        error.advice = (f"It was destroyed because {reason}. " if reason else "") + (
            "An unnamed actor lives only while its creator holds the proxy; copies do not keep it alive. "
            "Keep the original proxy, or give the actor a name."
        )
        return error

    def _track(self, actor: str) -> bool:
        """Poll the sandbox that created an actor; return False if there is none."""
        record = self._plane.state.sandboxes.get(actor)
        if record is None or (creator := record.spec.labels.get(CREATOR)) is None:
            return False
        if creator not in self._children:
            self._children[creator] = set()
            self._spawn(self._poll(creator, self._children[creator]))
        self._children[creator].add(actor)
        return True

    async def _poll(self, creator: str, children: set[str]) -> None:
        delay = POLL_INTERVAL
        while children:
            await asyncio.sleep(delay)
            children -= {actor for actor in children if actor not in self._plane.state.sandboxes}
            try:
                dropped = await self._dropped(creator, set(children))
                what = "no longer held its proxy"
            except NoSandbox:
                dropped = set(children)
                what = "was destroyed"
            except _FAILURES:  # even a failed creator keeps its actors: it can be restarted
                delay = min(2 * delay, MAX_BACKOFF)
                continue
            delay = POLL_INTERVAL
            children -= dropped
            for actor in sorted(dropped):
                self.release(actor, f"its creator {creator!r} {what}")
        del self._children[creator]

    async def _dropped(self, creator: str, actors: set[str]) -> set[str]:
        """Return the actors that neither the creator nor its latest checkpoint holds."""
        request: tuple[str, str, Any] = "command", "held_actors", ((sorted(actors),), {})
        if dropped := actors.difference(await self._request(creator, *request)):
            await self._plane.requests.checkpoint(creator)
            # Ask again: it may have restarted from an earlier checkpoint in between.
            dropped.difference_update(await self._request(creator, *request))
        return dropped

    async def _destroy(self, actor: str) -> None:
        plane = self._plane
        if (record := plane.state.sandboxes.get(actor)) is not None and record.status != "lost":
            with suppress(*_FAILURES):
                async with asyncio.timeout(DRAIN_TIMEOUT):
                    await self._request(actor, "call", PROCESS, Describe())  # calls are handled in order
                    await plane.deliveries.drain(actor)
        while actor in plane.state.sandboxes:
            try:
                await plane.ask(DestroyRequested(actor, cause=plane.new_cause("unnamed"), at=plane.now()))
            except SuperlearnerError:
                await asyncio.sleep(POLL_INTERVAL)

    async def _request(self, sandbox: str, verb: str, target: str, message: Any) -> Any:
        _, address, epoch, *_ = await self._plane.requests.lookup(sandbox)
        body = payload.dumps(message)
        return unpack(*await self._plane.nodes.ask(address, "request", sandbox, epoch, verb, target, body))
