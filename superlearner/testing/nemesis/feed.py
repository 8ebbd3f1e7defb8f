"""The nemesis's feed: a durable counter whose client pipelines calls with request ids, and can be paused.

A paused client loses the replies to its calls in flight, as a laptop that sleeps loses its connections. It retries
them when it resumes, which may be after the sandbox has forgotten their ids.
"""

import asyncio
import itertools
from collections import Counter
from typing import Any

from superlearner.cluster.client.connection.transport import ClusterTransport
from superlearner.cluster.wire.channel import CHANNEL_OP, Channel, ChannelClosed, Response
from superlearner.cluster.wire.pool import ChannelPool
from superlearner.core.checking.verdicts import Verdict
from superlearner.core.spec import Checkpoint
from superlearner.errors import RequestExpired, SuperlearnerError
from superlearner.sandbox.payloads import payload
from superlearner.testing.nemesis.workload import COUNTER, PATIENCE, RESTARTS, Workload, counter

ONCE_IN_ORDER = "a client's calls take effect once and in order, even if it is paused"
#: Calls per burst, and the seconds between two of them.
BURST = 4
_GAP = 0.001
#: Timeout of a call in seconds; longer than any pause.
_TIMEOUT = 10 * PATIENCE


class _PausablePool(ChannelPool):
    """Channels that lose the responses that arrive while `paused` is locked."""

    def __init__(self, connection_args: dict[str, Any], paused: asyncio.Lock) -> None:
        super().__init__(CHANNEL_OP, connection_args)
        self._paused = paused

    def ready(self, address: str) -> Any:
        channel = super().ready(address)
        return channel and _PausableChannel(channel, self._paused)

    async def get(self, address: str) -> Any:
        return _PausableChannel(await super().get(address), self._paused)


class _PausableChannel:
    def __init__(self, channel: Channel, paused: asyncio.Lock) -> None:
        self._channel = channel
        self._paused = paused

    async def request(self, *fields: Any, **limits: Any) -> Response:
        response = await self._channel.request(*fields, **limits)
        if not self._paused.locked():
            return response
        async with self._paused:
            self._channel.abort()
            raise ChannelClosed


class FeedClient(Workload):
    """Sends bursts of numbered increments over its own connection."""

    sandbox = "feed"
    interval = 0.02

    def __init__(self, cluster: Any) -> None:
        super().__init__(cluster)
        self._numbers = itertools.count(1)
        self._paused = asyncio.Lock()
        self._acknowledged: set[int] = set()
        self._expired = 0

    async def create(self) -> None:
        """Create the sandbox."""
        durable = Checkpoint(durability="reply")
        await self._cluster.create_sandbox(self.sandbox, counter, checkpoint=durable, **RESTARTS)

    async def work(self, stop: asyncio.Event) -> None:
        """Connect, and take steps until `stop` is set."""
        shared = self._cluster._session.transport  # noqa: SLF001 - to connect in the same way
        args = shared._args  # noqa: SLF001
        self._transport = ClusterTransport(
            shared.address, args, _PausablePool(args, self._paused), persistent=True
        )
        try:
            await self._transport.open()
            await super().work(stop)
        finally:
            await self._transport.close()

    async def pause_client(self, seconds: float) -> None:
        """Pause this client."""
        async with self._paused:
            await asyncio.sleep(seconds)

    async def step(self) -> None:
        """Send a burst."""
        async with asyncio.TaskGroup() as burst:
            for _ in range(BURST):
                burst.create_task(self._increment(next(self._numbers)))
                await asyncio.sleep(_GAP)

    async def _increment(self, number: int) -> None:
        body = payload.dumps((None, f"item-{number}", ("increment", number, None)))
        try:
            await self._transport.request(
                "once", self.sandbox, COUNTER, body, timeout=_TIMEOUT, idempotent=True
            )
        except RequestExpired:
            self._expired += 1
        except SuperlearnerError:
            pass
        else:
            self._acknowledged.add(number)

    async def judge(self) -> Verdict:
        """Compare the applied increments with the acknowledged ones."""
        why = f"{len(self._acknowledged)} calls acknowledged, {self._expired} retries refused as expired"
        feed = self._cluster.sandbox(self.sandbox)
        try:
            applied, _ = await feed.call(COUNTER, ("applied", 0, None), timeout=_TIMEOUT, idempotent=True)
        except SuperlearnerError as error:
            return Verdict(ONCE_IN_ORDER, holds=None, why=f"{why}; the final read failed: {error!r}")
        acknowledged = (number for number in applied if number in self._acknowledged)
        problems = {
            "applied twice": [number for number, times in Counter(applied).items() if times > 1],
            "lost": sorted(self._acknowledged.difference(applied)),
            "overtaken": [late for early, late in itertools.pairwise(acknowledged) if late < early],
        }
        found = [f"{problem}: {numbers}" for problem, numbers in problems.items() if numbers]
        return Verdict(ONCE_IN_ORDER, holds=not found, why="; ".join([why, *found]))
