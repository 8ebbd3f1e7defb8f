"""The nemesis's `DurableDict`: a durable actor changes it, and a client makes the same changes to a plain dict.

Its values are large enough that a new base is being written most of the time, so most crashes interrupt one.
"""

import asyncio
import random
import zlib
from collections.abc import MutableMapping
from typing import Any

from superlearner.core.checking.verdicts import Verdict
from superlearner.errors import SuperlearnerError
from superlearner.pickling.objects.durable_dict import DurableDict
from superlearner.testing.nemesis.workload import PATIENCE, RESTARTS, Workload

SAME_AS_DICT = "a DurableDict equals a plain dict after every restore"
#: The number of keys, and the size of a value in bytes.
KEYS = 80
VALUE = 6000


class Table:
    """Applies numbered changes to `rows`; each number determines its change."""

    def __init__(self, rows: MutableMapping[int, Any]) -> None:
        self.rows = rows
        self.changes = 0
        self.current = list[int]()
        rows.update((key, [[], random.Random(key).randbytes(VALUE)]) for key in range(KEYS))

    def change(self) -> None:
        """Replace a value, and then change one in place, delete it, or share a part of it."""
        self.changes += 1
        chance = random.Random(-self.changes)
        rows = self.rows
        rows[chance.randrange(KEYS)] = [[], chance.randbytes(VALUE)]
        self.current.append(self.changes)
        key, other = chance.sample(list(rows), 2)
        match chance.choice(["append", "append", "delete", "select", "share"]):
            case "append":
                rows[key][0].append(self.changes)
            case "delete":
                del rows[key]
            case "select":
                self.current = rows[key][0]
            case _:
                rows[key][0] = rows[other][0]

    def digest(self) -> int:
        """Return a checksum of the items and their order."""
        items = [(key, numbers, zlib.crc32(data)) for key, (numbers, data) in self.rows.items()]
        return zlib.crc32(repr((items, self.current)).encode())


class DurableTable(Table):
    """The actor. It reads all values only after a restore, as reading could mask an untracked change."""

    def __init__(self) -> None:
        rows = DurableDict[int, Any]()
        super().__init__(rows)
        self.durable = rows
        self.restored = False

    def __getstate__(self) -> dict[str, Any]:
        return vars(self) | {"restored": True}

    async def step(self) -> tuple[int, int | None, bool]:
        """Make a change; return its number, the digest if just restored, and whether a base is still unfinished."""
        self.change()
        digest = self.digest() if self.restored else None
        self.restored = False
        return self.changes, digest, self.durable._log.pieces_left > 1  # noqa: SLF001 - for the report


class TableClient(Workload):
    """Calls a `DurableTable`, and compares it with a `Table` on a plain dict."""

    sandbox = "table"
    interval = 0.02

    def __init__(self, cluster: Any) -> None:
        super().__init__(cluster)
        self._plain = Table({})
        self._sent = 0
        #: How often the actor was restored, and how often that interrupted the writing of a base.
        self._restores = 0
        self._interrupted = 0
        self._writing = False
        self._wrong: list[str] = []

    async def create(self) -> None:
        """Create the actor."""
        await self._cluster.actor(DurableTable, name=self.sandbox, **RESTARTS)

    async def step(self, patience: float = PATIENCE) -> None:
        """Make a change in both."""
        self._sent += 1
        async with asyncio.timeout(patience):
            table = await self._cluster.actor(self.sandbox)
            number, digest, writing = await table.step()

        if not self._plain.changes < number <= self._sent:
            self._wrong.append(f"call {self._sent} made change {number}, after change {self._plain.changes}")
        while self._plain.changes < min(number, self._sent):
            self._plain.change()
        if digest is not None:
            self._restores += 1
            if self._writing:
                self._interrupted += 1
            if digest != self._plain.digest():
                self._wrong.append(f"it differs after change {number}")
        self._writing = writing

    async def judge(self) -> Verdict:
        """Restore the actor once more, and compare it."""
        try:
            await self._cluster.restart_sandbox(self.sandbox)
            await self.step(10 * PATIENCE)
        except (SuperlearnerError, TimeoutError) as error:
            return Verdict(
                SAME_AS_DICT, holds=False if self._wrong else None, why=f"it cannot be read: {error!r}"
            )
        why = f"changes: {self._plain.changes}, restores: {self._restores}, amid a new base: {self._interrupted}"
        return Verdict(SAME_AS_DICT, holds=not self._wrong, why="; ".join([why, *self._wrong[:3]]))
