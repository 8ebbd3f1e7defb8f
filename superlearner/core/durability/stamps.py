"""Stamps: how a sandbox recognises the retry of a request whose id it may have forgotten.

A client stamps each request that has an id, and its automatic retries repeat that stamp. A client's stamps increase,
so a sandbox only needs the highest one that it has forgotten: a retry above it whose id is unknown has had no effect.
Nor has one that the checkpoint lists as in flight.

To bound the number of clients, a stamp begins with an *era*: the sandbox's epoch, and a count that the control plane
increases as clients connect. The clients of old eras are replaced by one lower limit. No clock is involved, and an
outdated era can only get a retry refused, never executed twice.
"""

import struct
from collections.abc import Mapping

#: Epoch, count of eras, number and client; big-endian, so that stamps compare as their fields do.
Stamp = bytes
_LAYOUT = struct.Struct(">QIQ8s")
_ERA = slice(None, 12)
_CLIENT = slice(-8, None)
#: The control plane begins a new era after this many connections.
CONNECTIONS_PER_ERA = 100
#: A sandbox distinguishes this many clients, or all those of the newest era.
MAX_CLIENTS = 256

#: The lower limit, and the highest forgotten stamp of each client.
SavedHorizon = tuple[bytes, Mapping[bytes, Stamp]]


class Stamps:
    """Issues the stamps of one `client`, which is identified by eight random bytes."""

    def __init__(self, client: bytes) -> None:
        self._client = client
        self._issued = 0
        #: The count that the control plane has last announced.
        self.era = 0

    def issue(self, epoch: int) -> Stamp:
        """Return a new stamp for a request to the instance with this epoch."""
        self._issued += 1
        return _LAYOUT.pack(epoch, self.era, self._issued, self._client)


def split(stamps: bytes) -> list[Stamp]:
    """Return the stamps of a concatenation."""
    return [stamps[start : start + _LAYOUT.size] for start in range(0, len(stamps), _LAYOUT.size)]


def highest_per_client(stamps: bytes) -> list[Stamp]:
    """Return the highest stamp of each client in a concatenation."""
    return list({stamp[_CLIENT]: stamp for stamp in sorted(split(stamps))}.values())


class Horizon:
    """A bounded superset of the stamps that a sandbox has forgotten.

    >>> laptop, worker = Stamps(b"laptop"), Stamps(b"worker")
    >>> charge, horizon = laptop.issue(epoch=1), Horizon()
    >>> horizon.add(worker.issue(epoch=1))
    >>> charge in horizon
    False
    >>> horizon.add(charge)
    >>> charge in horizon, laptop.issue(epoch=1) in horizon
    (True, False)
    """

    def __init__(self, floor: bytes = b"", highest: Mapping[bytes, Stamp] | None = None) -> None:
        #: Every stamp of this era or an earlier one counts as forgotten.
        self._floor = floor
        self._highest = dict(highest or {})

    def __bool__(self) -> bool:
        return bool(self._highest)

    def __contains__(self, stamp: Stamp) -> bool:
        return stamp[_ERA] <= self._floor or stamp <= self._highest.get(stamp[_CLIENT], b"")

    def add(self, stamp: Stamp) -> None:
        """Record that the request with this stamp is forgotten."""
        if stamp in self:
            return
        self._highest[stamp[_CLIENT]] = stamp
        if len(self._highest) > MAX_CLIENTS:
            self._drop_oldest_era()

    def _drop_oldest_era(self) -> None:
        oldest = min(self._highest.values())[_ERA]
        if oldest < max(self._highest.values())[_ERA]:
            self._floor = oldest
            self._highest = {client: one for client, one in self._highest.items() if one[_ERA] > oldest}

    def snapshot(self) -> SavedHorizon:
        """Return what a checkpoint stores: the arguments of an equal `Horizon`."""
        return self._floor, dict(self._highest)
