"""The transport of a local manager: the retry rules of `ClusterTransport`, with direct calls instead of channels."""

import asyncio
from collections.abc import Coroutine
from typing import Any

from superlearner._util.requester import requester
from superlearner.cluster.client.connection.offer_handlers import OfferHandler
from superlearner.cluster.client.connection.transport import ClusterTransport
from superlearner.cluster.client.output.sandbox_output import SandboxOutput
from superlearner.cluster.local.node import LocalNode
from superlearner.cluster.local.plane import LocalPlane
from superlearner.cluster.wire.channel import ChannelClosed, Response
from superlearner.core.attribution import ATTRIBUTED_REQUESTS
from superlearner.core.offers import Offer
from superlearner.errors import ClusterClosed, StaleEpoch
from superlearner.sandbox.protocol.statuses import REFUSED, Refusal


class LocalChannel:
    """Carries requests to the instances of the node in this process."""

    def __init__(self, node: LocalNode) -> None:
        self._node = node
        self._loop = asyncio.get_running_loop()
        self._pending: set[asyncio.Future[Response]] = set()
        self._tasks: set[asyncio.Task[None]] = set()
        #: True once no request can be sent.
        self.closed = False

    def post(self, verb: str, *fields: Any) -> None:
        """Pass a message to its instance; raise `ChannelClosed` if it runs elsewhere or is migrating."""
        if self.closed:
            raise ChannelClosed
        refusals: list[list[Any]] = []
        self._node.take((verb, 1, *fields), refusals.append, self._spawn)
        for _, status, body in refusals:
            if status == REFUSED and Refusal.of(body).code == StaleEpoch.code:
                raise ChannelClosed

    async def request(
        self, verb: str, *fields: Any, deadline: float | None = None, limit: float | None = None
    ) -> Response:
        """Pass a request to its instance, before the first suspension, and return its status and payload."""
        if self.closed:
            raise ChannelClosed
        future: asyncio.Future[Response] = self._loop.create_future()
        self._pending.add(future)

        def answer(reply: list[Any]) -> None:
            if not future.done():
                _, status, body = reply
                future.set_result((status, body))

        def expire() -> None:
            if not future.done():
                future.set_exception(TimeoutError())

        if limit is not None:
            deadline = self._loop.time() + limit
        self._node.take((verb, 1, *fields), answer, self._spawn)
        timer = None if deadline is None else self._loop.call_at(deadline, expire)
        try:
            return await future
        finally:
            self._pending.discard(future)
            if timer is not None:
                timer.cancel()

    def _spawn(self, work: Coroutine[Any, Any, None]) -> None:
        task = self._loop.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def close(self) -> None:
        """Close the channel; requests in flight fail with `ChannelClosed`."""
        self.closed = True
        for future in self._pending:
            if not future.done():
                future.set_exception(ChannelClosed())
                future.exception()  # avoid a warning if the waiter was just cancelled
        for task in list(self._tasks):
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)


class LocalChannels:
    """A pool with the channel to the only node."""

    def __init__(self) -> None:
        self._channel: LocalChannel | None = None

    def open(self, node: LocalNode) -> None:
        """Open the channel to the node."""
        self._channel = LocalChannel(node)

    def ready(self, address: str) -> LocalChannel | None:
        """Return the channel if it is open."""
        return None if self._channel is None or self._channel.closed else self._channel

    async def get(self, address: str) -> LocalChannel:
        """Return the channel; raise `ClusterClosed` if it is closed."""
        channel = self.ready(address)
        if channel is None:
            raise ClusterClosed("This manager has been closed.")
        return channel

    def prepare(self, address: str) -> None:
        """Do nothing: there is no other node."""

    def abandon(self, address: str) -> None:
        """Do nothing: the node cannot be lost alone."""

    async def close(self) -> None:
        """Close the channel."""
        if self._channel is not None:
            await self._channel.close()


class LocalTransport(ClusterTransport):
    """A transport that starts and stops its other end: the control plane and the node of a local manager."""

    def __init__(self, plane: LocalPlane) -> None:
        self._channels = LocalChannels()
        super().__init__(plane.address, {}, self._channels)
        self.plane = plane
        self._asked: set[asyncio.Task[Any]] = set()
        self._opened = self._closed = False

    async def open(self) -> None:
        """Start the control plane and its node; stop everything if that fails."""
        await self.plane.open()
        self._opened = True
        self.plane.requests.listener = self.on_event
        self._channels.open(self.plane.node)

    async def close(self) -> None:
        """Cancel all requests, then stop every sandbox."""
        self._closed = True
        for task in self._asked:
            task.cancel()
        await self._channels.close()
        if self._opened:
            await self.plane.close()

    async def ask(self, verb: str, **kwargs: Any) -> Any:
        """Send a request to the local control plane."""
        if self._closed:
            raise ClusterClosed("This manager has been closed.")
        if verb in ATTRIBUTED_REQUESTS:
            kwargs["by"] = requester.get()
        task = asyncio.ensure_future(self.plane.requests.run(verb, kwargs))
        self._asked.add(task)
        task.add_done_callback(self._asked.discard)
        try:
            return await task
        except asyncio.CancelledError:
            if self._closed and task.cancelled():
                raise ClusterClosed("This manager was closed before it could respond.") from None
            raise

    async def ask_exempt(self, verb: str, **kwargs: Any) -> Any:
        """Send a request to the local control plane; link faults cannot affect it."""
        return await self.ask(verb, **kwargs)

    def send_output_to(self, output: SandboxOutput) -> None:
        """Deliver what is printed by the sandboxes that `output` follows."""
        self.plane.node.on_output = output.show

    async def offer(self, offer: Offer, work: OfferHandler, *, replace: bool) -> None:
        """Do nothing: no other client could call it."""

    async def withdraw(self, name: str) -> None:
        """Do nothing: nothing is registered."""

    def holds(self, sandbox: str) -> bool:
        """Return whether the sandbox exists here."""
        return sandbox in self.plane.state.sandboxes
