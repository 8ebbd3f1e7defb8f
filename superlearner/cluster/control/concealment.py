"""Concealments: periods in which one client's faults act in secret, and after which the nodes are as they were.

`FaultControl` withholds the faults. This module decides when a concealment ends: on request, or when the client that
began it is gone.
"""

import asyncio
import uuid

from superlearner import setting
from superlearner.cluster.control.node_restoration import NodeRestoration, RestoredPlane
from superlearner.core.concealment import ConcealmentRecord
from superlearner.core.history import Event
from superlearner.errors import InvalidSpec, Unsupported

#: How many ended concealments still know their events.
_ENDINGS_KEPT = 100


class Concealments:
    """Begins and ends the concealments of one cluster, one at a time."""

    def __init__(self, plane: RestoredPlane) -> None:
        self._plane = plane
        #: It stays active until its nodes are restored.
        self.active: ConcealmentRecord | None = None
        self._over = asyncio.Event()
        #: Ends the active concealment if its client dies before it attends.
        self._expiry: asyncio.TimerHandle | None = None
        #: By id: the tasks that end concealments, and the events that these have revealed.
        self._endings: dict[str, asyncio.Task[None]] = {}
        self._revealed: dict[str, list[Event]] = {}
        self.restoration = NodeRestoration(plane)

    def begin(self) -> ConcealmentRecord:
        """Begin a concealment; its client must `attend` it next."""
        if self._plane.launcher is None:
            raise Unsupported(
                "A concealment restores the nodes at its end, and superlearner did not start this cluster's nodes; "
                "nothing was concealed. Use a cluster started by superlearner.Cluster()."
            )
        if self.active is not None:
            raise InvalidSpec(
                "A concealment is already active, so no second one was begun. "
                "End it first: cluster.chaos.concealment().end()"
            )
        nodes = {name: dict(known.ready.labels) for name, known in self._plane.known_nodes.items()}
        record = self.active = ConcealmentRecord(uuid.uuid4().hex, nodes)
        self._over = asyncio.Event()
        patience = 2 * setting.get("connect-timeout")
        self._expiry = asyncio.get_running_loop().call_later(patience, self._abandon, record)
        return record

    async def attend(self, id: str) -> None:
        """Wait until a concealment is over. It ends if this is cancelled, as when its client's connection closes."""
        record = self.active
        if record is None or record.id != id:
            return
        self._cancel_expiry()
        try:
            await self._over.wait()
        except asyncio.CancelledError:
            # Not immediately: a simulated scheduler that dies also cancels this, and can start no task.
            asyncio.get_running_loop().call_soon(self._abandon, record)
            raise

    def require(self, id: str | None) -> bool:
        """Return whether a request belongs to a concealment; raise if that one has ended."""
        if id is not None and (self.active is None or self.active.id != id or id in self._endings):
            raise InvalidSpec(
                "This concealment has ended, so nothing was done. Begin another one with cluster.chaos.conceal()."
            )
        return id is not None

    async def end(self, record: ConcealmentRecord) -> list[Event]:
        """End a concealment, even if the caller is cancelled; return its events once its nodes are up."""
        ending = self._endings.get(record.id)
        if ending is None or (ending.done() and ending.exception() is not None):
            # It may also be a failed attempt, or have begun under a scheduler that was killed since.
            if self.active not in (None, record):
                return self._revealed.get(record.id, [])  # the nodes now belong to a later concealment
            ending = self._start_ending(record)
        await asyncio.shield(ending)
        return self._revealed[record.id]

    def _abandon(self, record: ConcealmentRecord) -> None:
        if self.active == record and record.id not in self._endings and not self._plane.faults.is_closed:
            self._start_ending(record)

    def _start_ending(self, record: ConcealmentRecord) -> asyncio.Task[None]:
        self._cancel_expiry()
        self.active = record
        self._revealed.setdefault(record.id, [])
        ending = self._endings[record.id] = self._plane.faults.rules.spawn(self._end(record))
        if len(self._endings) > _ENDINGS_KEPT:
            oldest = next(iter(self._endings))
            del self._endings[oldest], self._revealed[oldest]
        return ending

    async def _end(self, record: ConcealmentRecord) -> None:
        try:
            self._revealed[record.id] += await self._plane.faults.reveal()
            await self.restoration.restore(record.nodes)
        finally:
            self.active = None
            self._over.set()

    def _cancel_expiry(self) -> None:
        if self._expiry is not None:
            self._expiry.cancel()
