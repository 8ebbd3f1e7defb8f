"""Probes the channels of a pool that carry traffic; `superlearner.core.health.links` judges the readings."""

import asyncio
from dataclasses import dataclass, field
from functools import partial

from superlearner.cluster.wire.channel import Channel
from superlearner.cluster.wire.pool import ChannelPool
from superlearner.core.health.links import SLOW, Reading, RoundTrips


@dataclass
class _Link:
    #: None while no channel has been open.
    channel: Channel | None
    trips: RoundTrips = field(default_factory=RoundTrips)


class LinkMeter:
    """Sends one probe for each reading on every channel that was used since the last.

    A link whose round trip takes `slow` seconds is probed continuously, even without traffic, until it has recovered.
    """

    def __init__(self, pool: ChannelPool, slow: float = SLOW) -> None:
        self._pool = pool
        self._slow = slow
        #: The links that have been probed since the last reading, by address.
        self._links: dict[str, _Link] = {}

    @property
    def is_idle(self) -> bool:
        """Whether there is nothing to read until the pool is used again."""
        return not self._links

    def read(self) -> list[tuple[str, Reading]]:
        """Return the address and the reading of each probed link, and send the next probes."""
        now = asyncio.get_running_loop().time()
        used = self._pool.take_used()
        readings = []
        for address in sorted(used | self._links.keys()):
            channel = self._pool.ready(address)
            link = self._links.pop(address, None)
            if channel is None and address not in used and not self._pool.is_opening(address):
                continue
            if link is None or channel not in (None, link.channel):  # a new channel has lost the old probe
                link = _Link(channel)
            else:
                readings.append((address, link.trips.read(now)))
                if address not in used and not link.trips.is_waiting:
                    continue
            self._links[address] = link
            if not link.trips.is_waiting:
                self._probe(link)
        return readings

    def _probe(self, link: _Link) -> None:
        link.trips.note_probe(asyncio.get_running_loop().time())
        if link.channel is not None:
            link.channel.probe(partial(self._on_echo, link))

    def _on_echo(self, link: _Link) -> None:
        link.trips.note_echo(asyncio.get_running_loop().time())
        # At once, so that the next reading can tell a slow link from one that has just recovered.
        if link.trips.latest >= self._slow:
            self._probe(link)
